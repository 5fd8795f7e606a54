/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/images/inquiry.h"

#include <jansson.h>

#include "base/alloc.h"
#include "fleetd/scheduler/placement/machine_facts.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/images/digests.h"

/* Each machine that is asked pulls the whole image. */
#define TRUSTED_ASKED_MAX 2u
#define OTHERS_ASKED_MAX  3u
#define PEERS_MAX         64u /* Units of MachineOf= that are followed. */

void inquiry_done(struct inquiry *inquiry)
{
    free(inquiry->answers);
    *inquiry = (struct inquiry){0};
}

/* ---- answers ---- */

struct inquiry_answer *inquiry_find(const struct inquiry *inquiry, const char *machine_id)
{
    for (size_t i = 0; i < inquiry->count; i++)
        if (streq(inquiry->answers[i].machine_id, machine_id))
            return &inquiry->answers[i];
    return NULL;
}

static struct inquiry_answer *add(struct inquiry *inquiry, const char *machine_id, uint64_t now_ms)
{
    struct inquiry_answer answer = {.since_ms = now_ms};

    memcpy(answer.machine_id, machine_id, sizeof answer.machine_id);
    GROW(inquiry->answers, inquiry->capacity, inquiry->count + 1);
    inquiry->answers[inquiry->count] = answer;
    return &inquiry->answers[inquiry->count++];
}

/* A machine has one say: a second digest changes nothing. */
static void give(struct inquiry_answer *answer, const char *digest)
{
    if (answer->state != ANSWER_GIVEN)
        memcpy(answer->digest, digest, sizeof answer->digest);
    answer->state = ANSWER_GIVEN;
}

struct inquiry_answer *inquiry_take(struct inquiry *inquiry, const char *machine_id, const char *digest,
                                    uint64_t now_ms)
{
    struct inquiry_answer *answer = inquiry_find(inquiry, machine_id) ?: add(inquiry, machine_id, now_ms);

    give(answer, digest);
    return answer;
}

void inquiry_read_reply(struct inquiry_answer *answer, const Fleet__HostReply *reply)
{
    json_t *json =
        reply != NULL ? json_loadb((const char *)reply->json.data, reply->json.len, 0, NULL) : NULL;
    const char *digest = json_string_value(json_object_get(json, "digest"));

    if (digest != NULL && quadlet_digest_is_valid(digest))
        give(answer, digest);
    else if (answer->state == ANSWER_AWAITED && !json_is_true(json_object_get(json, "pending")))
        answer->state = ANSWER_FAILED;
    json_decref(json);
}

/* ---- the machines that may be asked ---- */

static bool is_trusted(const struct inquiry_subject *subject, const char *machine_id)
{
    return registry_trusts_machine(subject->registry, machine_id);
}

/* Checks MachineID=, MachineMetadata= and the machines of credentials. */
static bool rules_allow(const struct registry *registry, const struct requirements *requirements,
                        const struct registry_machine *machine)
{
    _cleanup_(freep) struct plan_label *labels = xcalloc(machine->label_count, sizeof *labels);
    const struct plan_machine facts = machine_facts_of(registry, machine, labels);
    _cleanup_(freep) char *unmet =
        plan_unmet_option(&(struct plan_facts){.machines = &facts, .machine_count = 1}, requirements);

    return unmet == NULL;
}

/* Whether the home of the unit, and the rules and homes of the units in its MachineOf=, allow the machine. */
static bool ties_allow(const struct registry *registry, const struct registry_unit *unit,
                       const struct requirements *requirements, const struct registry_machine *machine,
                       unsigned *left)
{
    const struct registry_home *home = unit != NULL ? registry_home_of(registry, unit) : NULL;

    if (home != NULL && !streq(home->machine_id, machine->id))
        return false;
    for (size_t i = 0; i < requirements->machine_of.count; i++) {
        const struct registry_unit *peer = registry_unit(registry, requirements->machine_of.items[i]);

        if (peer == NULL || *left == 0)
            return false;
        (*left)--;
        if (!rules_allow(registry, peer->requirements, machine) ||
            !ties_allow(registry, peer, peer->requirements, machine, left))
            return false;
    }
    return true;
}

static bool has_podman(const struct registry_machine *machine)
{
    for (size_t i = 0; i < machine->label_count; i++)
        if (streq(machine->labels[i].key, QUADLET_MACHINE_KEY))
            return true;
    return false;
}

/* A machine of the unit will need the image, and has most of its layers. */
static bool has_unit(const struct inquiry_subject *subject, const char *machine_id)
{
    const struct registry *registry = subject->registry;
    const struct registry_unit *unit;

    if (subject->unit == NULL)
        return false;
    REGISTRY_FOREACH (unit, registry, INDEX_ON_MACHINE, machine_id)
        if (registry_history_owner(registry, unit) == registry_history_owner(registry, subject->unit))
            return true;
    return false;
}

/* A query has the registry's login. So a machine that is not trusted must be able to get the unit as things
 * are, while a trusted one only has to meet the unit's own rules. */
static bool fits(const struct inquiry_subject *subject, const struct registry_machine *machine, bool trusted)
{
    const struct requirements *requirements = subject->requirements;
    unsigned left = PEERS_MAX;

    if (!has_podman(machine) ||
        (!trusted && machine->availability != MACHINE_ACTIVE && !has_unit(subject, machine->id)))
        return false;
    return requirements == NULL ||
           (rules_allow(subject->registry, requirements, machine) &&
            (trusted || ties_allow(subject->registry, subject->unit, requirements, machine, &left)));
}

/* The higher, the better. */
static unsigned rank(const struct inquiry_subject *subject, const struct registry_machine *machine)
{
    const struct registry_credential *auth = registry_credential(subject->registry, QUADLET_REGISTRY_AUTH);

    return 1 + 16 * (scheduler_machine_state(subject->scheduler, machine->id) == MACHINE_READY) +
           8 * (subject->preferred != NULL && streq(subject->preferred, machine->id)) +
           4 * has_unit(subject, machine->id) +
           2 * (registry_credential_is_set(auth) &&
                registry_credential_withholder(subject->registry, auth, machine->id) == NULL) +
           (machine->availability == MACHINE_ACTIVE);
}

/* What the trusted machines, or the others, have said. */
struct tally {
    unsigned asked, awaited, given;
};

static struct tally tally_of(const struct inquiry *inquiry, const struct inquiry_subject *subject,
                             bool trusted)
{
    struct tally tally = {0};

    for (size_t i = 0; i < inquiry->count; i++) {
        const struct inquiry_answer *answer = &inquiry->answers[i];

        if (is_trusted(subject, answer->machine_id) != trusted)
            continue;
        tally.asked += answer->was_asked;
        tally.given += answer->state == ANSWER_GIVEN;
        tally.awaited += answer->state == ANSWER_AWAITED &&
                         (trusted || subject->now_ms < answer->since_ms + INQUIRY_PATIENCE_MS);
    }
    return tally;
}

/* The best machine of this kind that has had no say; NULL: there is none, or enough were asked. */
static const struct registry_machine *find_machine(const struct inquiry *inquiry,
                                                   const struct inquiry_subject *subject, bool trusted)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(subject->registry, &count),
                                         *best = NULL;
    unsigned best_rank = 0;

    if (tally_of(inquiry, subject, trusted).asked >= (trusted ? TRUSTED_ASKED_MAX : OTHERS_ASKED_MAX))
        return NULL;
    for (size_t i = 0; i < count; i++) {
        const struct registry_machine *machine = machines[i];
        const enum machine_state state = scheduler_machine_state(subject->scheduler, machine->id);

        if (is_trusted(subject, machine->id) == trusted &&
            (state == MACHINE_READY || state == MACHINE_EXPECTED) &&
            inquiry_find(inquiry, machine->id) == NULL && fits(subject, machine, trusted) &&
            rank(subject, machine) > best_rank) {
            best = machine;
            best_rank = rank(subject, machine);
        }
    }
    return best;
}

/* ---- decisions ---- */

static bool trusted_may_answer(const struct inquiry *inquiry, const struct inquiry_subject *subject)
{
    return tally_of(inquiry, subject, true).awaited > 0 || find_machine(inquiry, subject, true) != NULL;
}

/* A machine that was removed has no say any more. */
static bool counts(const struct inquiry_subject *subject, const struct inquiry_answer *answer)
{
    const struct registry_machine *machine = registry_machine(subject->registry, answer->machine_id);

    return answer->state == ANSWER_GIVEN && machine != NULL && machine->registered;
}

const struct inquiry_answer *inquiry_result(const struct inquiry *inquiry,
                                            const struct inquiry_subject *subject,
                                            const struct inquiry_answer **ret_second)
{
    const struct inquiry_answer *answers = inquiry->answers;

    *ret_second = NULL;
    for (size_t i = 0; i < inquiry->count; i++)
        if (answers[i].state == ANSWER_GIVEN && is_trusted(subject, answers[i].machine_id))
            return &answers[i];
    if (tally_of(inquiry, subject, false).given < 2 || trusted_may_answer(inquiry, subject))
        return NULL;
    for (const struct inquiry_answer *b = answers; b < answers + inquiry->count; b++)
        for (const struct inquiry_answer *a = answers; a < b; a++)
            if (streq(a->digest, b->digest) && counts(subject, a) && counts(subject, b)) {
                *ret_second = b;
                return a;
            }
    return NULL;
}

/* Without a result, one more answer is needed if any was given, and two otherwise. */
static const struct registry_machine *next_machine(const struct inquiry *inquiry,
                                                   const struct inquiry_subject *subject)
{
    const struct tally others = tally_of(inquiry, subject, false);
    const struct inquiry_answer *second;

    if (tally_of(inquiry, subject, true).awaited > 0 || inquiry_result(inquiry, subject, &second) != NULL)
        return NULL;
    return find_machine(inquiry, subject, true)
               ?: others.awaited < (others.given > 0 ? 1 : 2) ? find_machine(inquiry, subject, false)
                                                              : NULL;
}

struct inquiry_answer *inquiry_ask_next(struct inquiry *inquiry, const struct inquiry_subject *subject)
{
    const struct registry_machine *machine = next_machine(inquiry, subject);
    struct inquiry_answer *answer = machine != NULL ? add(inquiry, machine->id, subject->now_ms) : NULL;

    if (answer != NULL)
        answer->was_asked = true;
    return answer;
}

bool inquiry_goes_on(const struct inquiry *inquiry, const struct inquiry_subject *subject)
{
    return tally_of(inquiry, subject, true).awaited + tally_of(inquiry, subject, false).awaited > 0 ||
           next_machine(inquiry, subject) != NULL;
}
