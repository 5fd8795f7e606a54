/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/prepare/digests.h"

#include "base/alloc.h"
#include "fleetd/scheduler/prepare/requests.h"
#include "raftstore/registry/images/digests.h"

/* The first digest that was reported for a unit file, until the registry has one. */
struct digest_offer {
    char hash[UNIT_HASH_SIZE], digest[QUADLET_DIGEST_SIZE];
    struct strlist units; /* Those whose machines have reported. */
    UT_hash_handle hh;
};

void scheduler_take_digest(struct scheduler *scheduler, struct host *host, const char *name,
                           const Fleet__ImageDigest *resolved)
{
    const struct registry_unit *unit = resolved != NULL ? registry_unit(scheduler->registry, name) : NULL;
    const struct registry_content *content =
        unit != NULL ? registry_find_content(scheduler->registry, unit, resolved->hash) : NULL;
    const struct requirements *requirements = content != NULL ? registry_requirements(unit, content) : NULL;
    struct digest_offer *offer;

    if (requirements == NULL || !quadlet_has_tag(requirements->quadlet) ||
        !quadlet_digest_is_valid(resolved->digest))
        return;
    if (registry_digest_of(content, requirements)[0] != '\0') { /* The report has crossed the digest. */
        scheduler_mark_on(scheduler, name, host)->environment = true;
        prepare_request_repeat(scheduler, host, name);
        return;
    }
    HASH_FIND_STR(scheduler->digest_offers, content->hash, offer);
    if (offer == NULL) {
        offer = NEW0(struct digest_offer);
        memcpy(offer->hash, content->hash, sizeof offer->hash);
        memcpy(offer->digest, resolved->digest, sizeof offer->digest);
        HASH_ADD_STR(scheduler->digest_offers, hash, offer);
    }
    if (!strlist_has(&offer->units, name))
        strlist_add(&offer->units, name);
}

static void offer_free(struct scheduler *scheduler, struct digest_offer *offer)
{
    HASH_DEL(scheduler->digest_offers, offer);
    strlist_done(&offer->units);
    free(offer);
}

/* Also the replicas whose machines are still pulling by the tag, or fail to. */
static void send_again(struct scheduler *scheduler, const struct digest_offer *offer)
{
    const struct registry_unit *marked = NULL, *instance;

    for (size_t i = 0; i < offer->units.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, offer->units.items[i]),
                                   *owner = unit != NULL ? registry_history_owner(scheduler->registry, unit)
                                                         : marked;

        for (size_t j = 0;
             owner != marked && (instance = registry_rollout_instance(scheduler->registry, owner, j)) != NULL;
             j++)
            scheduler_mark(scheduler, instance->name)->environment = true;
        marked = owner;
    }
    prepare_requests_repeat(scheduler);
}

static void propose_offers(struct scheduler *scheduler, struct effects *out)
{
    Fleet__Command *command = scheduler_propose(scheduler, PROPOSAL_DIGESTS, out);
    Fleet__PinImages *body = NEW0(Fleet__PinImages);

    fleet__pin_images__init(body);
    for (const struct digest_offer *offer = scheduler->digest_offers;
         offer != NULL && body->n_images < CHANGES_PER_COMMAND_MAX; offer = offer->hh.next) {
        Fleet__ImageDigest *image = NEW0(Fleet__ImageDigest);

        fleet__image_digest__init(image);
        image->hash = xstrdup(offer->hash);
        image->digest = xstrdup(offer->digest);
        PROPOSAL_APPEND(body, images) = image;
    }
    command->body_case = FLEET__COMMAND__BODY_PIN_IMAGES;
    command->pin_images = body;
}

void scheduler_review_digests(struct scheduler *scheduler, struct effects *out)
{
    struct digest_offer *offer, *next;

    HASH_ITER (hh, scheduler->digest_offers, offer, next) {
        const struct registry_content *content = registry_content_by_hash(scheduler->registry, offer->hash);

        if (content != NULL && content->digest[0] == '\0')
            continue;
        if (content != NULL)
            send_again(scheduler, offer);
        offer_free(scheduler, offer);
    }
    if (scheduler_digests_deadline_ms(scheduler) <= scheduler->now_ms)
        propose_offers(scheduler, out);
}

uint64_t scheduler_digests_deadline_ms(const struct scheduler *scheduler)
{
    return scheduler->digest_offers != NULL ? proposal_next_ms(&scheduler->proposals[PROPOSAL_DIGESTS])
                                            : UINT64_MAX;
}

void scheduler_forget_digests(struct scheduler *scheduler)
{
    while (scheduler->digest_offers != NULL)
        offer_free(scheduler, scheduler->digest_offers);
}
