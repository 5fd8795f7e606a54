/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/prepare/digests.h"

#include "base/alloc.h"
#include "fleetd/scheduler/images/inquiry.h"
#include "fleetd/scheduler/prepare/requests.h"
#include "raftstore/registry/images/digests.h"

#define QUERIES_MAX 8u      /* Pulls that are awaited at a time. */
#define REVIEW_MS   1000u   /* Also the shortest time between two queries to a machine about one unit file. */
#define PULL_MS     600000u /* A pull that takes longer has failed. */

/* The inquiry about a unit file. */
struct digest_offer {
    const char *hash; /* Its name in the map. */
    struct inquiry inquiry;
    struct strlist units; /* Those whose machines have reported. */
    size_t recorded;      /* The number of the file's resolutions that the inquiry has. */
    uint64_t due_ms;      /* Of the next review. */
    bool is_unrecorded; /* The registry lacks its result, or the digest of a machine that waits no longer. */
};

/* ---- answers ---- */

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
    if (registry_digest_on(content, requirements, host->id)[0] != '\0') { /* The report has crossed it. */
        scheduler_mark_on(scheduler, name, host)->environment = true;
        prepare_request_repeat(scheduler, host, name);
        return;
    }
    offer = NAME_MAP_ENSURE(&scheduler->digest_offers, content->hash, struct digest_offer);
    offer->hash = name_map_name(offer);
    if (!strlist_has(&offer->units, name))
        strlist_add(&offer->units, name);
    inquiry_take(&offer->inquiry, host->id, resolved->digest, scheduler->now_ms)->is_waiting = true;
    offer->due_ms = 0;
}

void scheduler_take_pull_reply(struct scheduler *scheduler, const char *machine_id, const char *hash,
                               const Fleet__HostReply *reply)
{
    struct digest_offer *offer = name_map_get(&scheduler->digest_offers, hash);
    struct inquiry_answer *answer = offer != NULL ? inquiry_find(&offer->inquiry, machine_id) : NULL;

    if (answer == NULL || answer->state != ANSWER_AWAITED)
        return;
    inquiry_read_reply(answer, reply);
    answer->query_ms = scheduler->now_ms + REVIEW_MS;
    if (answer->state != ANSWER_AWAITED)
        offer->due_ms = 0;
}

/* ---- the registry has a digest ---- */

static void offer_free(struct scheduler *scheduler, struct digest_offer *offer)
{
    inquiry_done(&offer->inquiry);
    strlist_done(&offer->units);
    name_map_remove(&scheduler->digest_offers, offer);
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

/* The resolutions are answers, too: of this inquiry, or of an earlier one. */
static void read_resolutions(struct scheduler *scheduler, struct digest_offer *offer,
                             const struct registry_content *content)
{
    if (offer->recorded == content->resolution_count)
        return;
    if (offer->recorded > content->resolution_count) /* The file was removed, and stored again. */
        offer->recorded = 0;
    for (; offer->recorded < content->resolution_count; offer->recorded++) {
        const struct registry_resolution *resolution = &content->resolutions[offer->recorded];

        inquiry_take(&offer->inquiry, resolution->machine_id, resolution->digest, scheduler->now_ms)
            ->is_waiting = false;
    }
    offer->due_ms = 0;
    send_again(scheduler, offer);
}

/* ---- inquiries ---- */

/* False: no unit has the file any more. */
static bool find_subject(const struct scheduler *scheduler, const struct digest_offer *offer,
                         struct inquiry_subject *ret)
{
    for (size_t i = 0; i < offer->units.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, offer->units.items[i]);
        const struct registry_content *content =
            unit != NULL ? registry_find_content(scheduler->registry, unit, offer->hash) : NULL;

        if (content != NULL) {
            *ret =
                (struct inquiry_subject){scheduler, scheduler->registry, unit,
                                         registry_requirements(unit, content), .now_ms = scheduler->now_ms};
            return true;
        }
    }
    return false;
}

static unsigned count_queries(const struct scheduler *scheduler)
{
    unsigned count = 0;

    NAME_MAP_FOREACH (const struct digest_offer, offer, &scheduler->digest_offers)
        for (size_t i = 0; i < offer->inquiry.count; i++)
            count += offer->inquiry.answers[i].state == ANSWER_AWAITED &&
                     scheduler->now_ms < offer->inquiry.answers[i].since_ms + INQUIRY_PATIENCE_MS;
    return count;
}

static void query(const struct inquiry_subject *subject, const struct digest_offer *offer,
                  struct inquiry_answer *answer, struct effects *out)
{
    struct effect *effect;

    if (subject->now_ms >= answer->since_ms + PULL_MS)
        answer->state = ANSWER_FAILED;
    if (answer->state != ANSWER_AWAITED || subject->now_ms < answer->query_ms ||
        scheduler_machine_state(subject->scheduler, answer->machine_id) == MACHINE_EXPECTED)
        return;
    answer->query_ms = UINT64_MAX;
    effect = effects_add(out, EFFECT_RESOLVE);
    memcpy(effect->machine_id, answer->machine_id, sizeof effect->machine_id);
    strlist_add(&effect->names, subject->unit->name);
    strlist_add(&effect->names, offer->hash);
}

/* The first machine that has waited long enough; NULL: none has. */
static const struct inquiry_answer *find_impatient(const struct inquiry *inquiry,
                                                   const struct inquiry_subject *subject)
{
    for (size_t i = 0; i < inquiry->count; i++) {
        const struct inquiry_answer *answer = &inquiry->answers[i];

        if (answer->is_waiting)
            return subject->now_ms >= answer->since_ms + DIGEST_WAIT_MS || !inquiry_goes_on(inquiry, subject)
                       ? answer
                       : NULL;
    }
    return NULL;
}

/* Returns false if nothing more can come of the inquiry. */
static bool review(struct digest_offer *offer, const struct inquiry_subject *subject, unsigned *queries,
                   struct effects *out)
{
    struct inquiry *inquiry = &offer->inquiry;
    const struct inquiry_answer *second;
    size_t awaited = 0, given = 0, waiting = 0;

    offer->due_ms = subject->now_ms + REVIEW_MS;
    while (*queries < QUERIES_MAX && inquiry_ask_next(inquiry, subject) != NULL)
        (*queries)++;
    for (size_t i = 0; i < inquiry->count; i++) {
        query(subject, offer, &inquiry->answers[i], out);
        awaited += inquiry->answers[i].state == ANSWER_AWAITED;
        given += inquiry->answers[i].state == ANSWER_GIVEN;
        waiting += inquiry->answers[i].is_waiting;
    }
    offer->is_unrecorded = inquiry_result(inquiry, subject, &second) != NULL ||
                           (waiting > 0 ? find_impatient(inquiry, subject) != NULL : given > offer->recorded);
    return offer->is_unrecorded || awaited > 0 || inquiry_goes_on(inquiry, subject);
}

/* ---- proposals ---- */

static void add_resolution(Fleet__PinImages *body, const struct digest_offer *offer,
                           const struct inquiry_subject *subject, const struct inquiry_answer *answer)
{
    const struct registry *registry = subject->scheduler->registry;
    Fleet__ImageResolution *message;

    if (answer == NULL || registry_level(registry) < FEATURE_LEVEL_RESOLUTIONS ||
        registry_resolution_of(registry_content_by_hash(registry, offer->hash), answer->machine_id) != NULL)
        return;
    message = PROPOSAL_ADD(body, resolutions, fleet__image_resolution__init);
    message->hash = xstrdup(offer->hash);
    message->machine_id = xstrdup(answer->machine_id);
    message->digest = xstrdup(answer->digest);
    message->unit = xstrdup(registry_history_owner(registry, subject->unit)->name);
}

static void add_offer(Fleet__PinImages *body, const struct digest_offer *offer,
                      const struct inquiry_subject *subject)
{
    const struct inquiry *inquiry = &offer->inquiry;
    const struct inquiry_answer *second, *result = inquiry_result(inquiry, subject, &second);
    Fleet__ImageDigest *image;

    /* An older registry cannot keep a digest for one machine. */
    if (result == NULL && registry_level(subject->scheduler->registry) < FEATURE_LEVEL_RESOLUTIONS)
        result = find_impatient(inquiry, subject);
    for (size_t i = 0; i < inquiry->count && body->n_resolutions < CHANGES_PER_COMMAND_MAX; i++)
        if (inquiry->answers[i].state == ANSWER_GIVEN &&
            (result == NULL || !streq(inquiry->answers[i].digest, result->digest)))
            add_resolution(body, offer, subject, &inquiry->answers[i]);
    if (result == NULL)
        return;
    add_resolution(body, offer, subject, result);
    add_resolution(body, offer, subject, second);
    image = PROPOSAL_ADD(body, images, fleet__image_digest__init);
    image->hash = xstrdup(offer->hash);
    image->digest = xstrdup(result->digest);
}

static void propose_offers(struct scheduler *scheduler, struct effects *out)
{
    Fleet__PinImages body = FLEET__PIN_IMAGES__INIT;
    struct inquiry_subject subject;

    NAME_MAP_FOREACH (const struct digest_offer, offer, &scheduler->digest_offers)
        if (body.n_images + body.n_resolutions < CHANGES_PER_COMMAND_MAX && offer->is_unrecorded &&
            find_subject(scheduler, offer, &subject))
            add_offer(&body, offer, &subject);
    scheduler_propose(scheduler, PROPOSAL_DIGESTS, &body.base, out);
}

void scheduler_review_digests(struct scheduler *scheduler, struct effects *out)
{
    const bool may_propose = proposal_next_ms(&scheduler->proposals[PROPOSAL_DIGESTS]) <= scheduler->now_ms;
    unsigned queries = count_queries(scheduler);
    bool proposes = false;

    NAME_MAP_FOREACH (struct digest_offer, offer, &scheduler->digest_offers) {
        const struct registry_content *content = registry_content_by_hash(scheduler->registry, offer->hash);
        struct inquiry_subject subject;
        bool goes_on =
            content != NULL && content->digest[0] == '\0' && find_subject(scheduler, offer, &subject);

        if (goes_on)
            read_resolutions(scheduler, offer, content);
        else if (content != NULL)
            send_again(scheduler, offer);
        if (goes_on && (scheduler->now_ms >= offer->due_ms || (offer->is_unrecorded && may_propose)))
            goes_on = review(offer, &subject, &queries, out);
        if (goes_on)
            proposes = proposes || offer->is_unrecorded;
        else
            offer_free(scheduler, offer);
    }
    if (proposes && may_propose)
        propose_offers(scheduler, out);
}

uint64_t scheduler_digests_deadline_ms(const struct scheduler *scheduler)
{
    uint64_t due_ms = UINT64_MAX;

    NAME_MAP_FOREACH (const struct digest_offer, offer, &scheduler->digest_offers) {
        due_ms = earlier_ms(due_ms, offer->due_ms);
        if (offer->is_unrecorded)
            due_ms = earlier_ms(due_ms, proposal_next_ms(&scheduler->proposals[PROPOSAL_DIGESTS]));
    }
    return due_ms;
}

void scheduler_forget_digests(struct scheduler *scheduler)
{
    NAME_MAP_FOREACH (struct digest_offer, offer, &scheduler->digest_offers)
        offer_free(scheduler, offer);
}
