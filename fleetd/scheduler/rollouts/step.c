/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/step.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"

#define NAMES_MAX 5 /* In a reason. */

struct tally {
    size_t updated; /* Have the new content. */
    size_t trying;  /* Of these, the ones that are not healthy yet. */
    size_t failed;  /* Failed with the new content. */
    size_t away;    /* All that are not available, except failures that are to be passed over. */
    size_t waiting; /* Can be updated, now or later. */
};

static bool is_away(const struct rollout_facts *facts, const struct rollout_instance *instance)
{
    switch (instance->state) {
    case INSTANCE_GOOD:
    case INSTANCE_UNHEARD: return false;
    case INSTANCE_UNPLACED: return !facts->resumed && !facts->back;
    default: return true;
    }
}

bool rollout_passes_over_failures(const struct update_policy *policy, bool back)
{
    return policy->fails_on_all || (policy->on_failure == UPDATE_ON_FAILURE_CONTINUE && !back);
}

static bool passes_over_failures(const struct rollout_facts *facts)
{
    return rollout_passes_over_failures(facts->policy, facts->back);
}

static struct tally count_all(const struct rollout_facts *facts)
{
    struct tally n = {0};

    for (size_t i = 0; i < facts->count; i++) {
        const struct rollout_instance *instance = &facts->instances[i];
        const bool failed = !instance->outdated && instance->state == INSTANCE_FAILED;

        n.updated += !instance->outdated;
        n.failed += failed;
        n.trying += !instance->outdated && !failed && is_away(facts, instance);
        n.away += is_away(facts, instance) && !(failed && passes_over_failures(facts));
        n.waiting += instance->outdated && instance->state != INSTANCE_UNHEARD;
    }
    return n;
}

/* "WORDS a, b and 3 more", of the instances in this state with the new content, or without it. */
static void add_names(struct strbuf *to, const struct rollout_facts *facts, enum instance_state state,
                      bool outdated, const char *words)
{
    size_t count = 0;

    for (size_t i = 0; i < facts->count; i++) {
        const struct rollout_instance *instance = &facts->instances[i];

        if (instance->state != state || instance->outdated != outdated)
            continue;
        if (count++ < NAMES_MAX)
            strbuf_addf(to, "%s%s", count > 1 ? ", " : to->size > 0 ? "; " : "", count == 1 ? words : "");
        if (count <= NAMES_MAX)
            strbuf_add(to, instance->name);
    }
    if (count > NAMES_MAX)
        strbuf_addf(to, " and %zu more", count - NAMES_MAX);
}

/* The first instance in this state that has the new content, or lacks it. */
static const struct rollout_instance *find(const struct rollout_facts *facts, enum instance_state state,
                                           bool outdated)
{
    for (size_t i = 0; i < facts->count; i++)
        if (facts->instances[i].state == state && facts->instances[i].outdated == outdated)
            return &facts->instances[i];
    return NULL;
}

/* The instances of a global unit are named after their machines, which many reasons name, too. */
static char *describe(const struct rollout_instance *instance)
{
    _cleanup_(freep) char *place = xasprintf(" on %s", instance->name);
    const char *named = strstr(instance->why, place);

    if (named != NULL && strchr(" :;", named[strlen(place)]) != NULL)
        return xstrdup(instance->why);
    return xasprintf("%s: %s", instance->name, instance->why);
}

static void end_by_failure(const struct rollout_facts *facts, struct rollout_step *ret)
{
    ret->verdict = facts->policy->on_failure == UPDATE_ON_FAILURE_ROLLBACK && !facts->back ? ROLLOUT_GOES_BACK
                                                                                           : ROLLOUT_PAUSES;
    ret->reason = describe(find(facts, INSTANCE_FAILED, false));
}

static void end(const struct rollout_facts *facts, const struct tally *n, struct rollout_step *ret)
{
    struct strbuf reason = {0};

    ret->verdict = ROLLOUT_ENDS;
    ret->unfinished = n->updated < facts->count;
    ret->healthy =
        n->failed == 0 && !ret->unfinished &&
        (find(facts, INSTANCE_GOOD, false) != NULL || find(facts, INSTANCE_UNHEARD, false) != NULL);
    add_names(&reason, facts, INSTANCE_FAILED, false, "failed: ");
    add_names(&reason, facts, INSTANCE_UNPLACED, false, "not scheduled: ");
    add_names(&reason, facts, INSTANCE_UNHEARD, true,
              "to be updated when fleetd responds on their machines again: ");
    ret->reason = strbuf_take(&reason);
}

/* What the rollout waits for, if it updates nothing. */
static char *waiting_reason(const struct rollout_facts *facts)
{
    static const struct {
        enum instance_state state;
        bool outdated;
    } order[] = {
        {INSTANCE_STARTING, false}, {INSTANCE_UNPLACED, false}, {INSTANCE_AWAY, false},
        {INSTANCE_AWAY, true},      {INSTANCE_STARTING, true},  {INSTANCE_FAILED, true},
        {INSTANCE_UNHEARD, true},   {INSTANCE_GOOD, true}, /* It is blocked. */
    };

    for (size_t i = 0; i < ARRAY_SIZE(order); i++) {
        const struct rollout_instance *instance = find(facts, order[i].state, order[i].outdated);

        if (instance != NULL)
            return describe(instance);
    }
    return xstrdup("");
}

/* The order of updates. Another try comes first, so that no further instance gets an unproven content. */
enum rank { RANK_RETRIED, RANK_AWAY, RANK_PARTLY_AWAY, RANK_FOREIGN, RANK_OTHER, RANK_PRIMARY, RANK_COUNT };

static enum rank rank_of(const struct rollout_instance *instance)
{
    if (instance->state != INSTANCE_GOOD && instance->state != INSTANCE_UNHEARD)
        return instance->retried ? RANK_RETRIED : RANK_AWAY;
    if (instance->partly_away)
        return RANK_PARTLY_AWAY;
    if (instance->is_primary)
        return RANK_PRIMARY;
    return instance->foreign ? RANK_FOREIGN : RANK_OTHER;
}

static void choose(const struct rollout_facts *facts, const struct tally *n, size_t room,
                   struct rollout_step *ret)
{
    size_t parallel = facts->alone ? 1 : update_policy_parallel(facts->policy, (unsigned)facts->count);
    size_t away = n->away;

    ret->update = xcalloc(facts->count, sizeof *ret->update);
    for (enum rank rank = 0; rank < RANK_COUNT; rank++)
        for (size_t i = 0; i < facts->count; i++) {
            const struct rollout_instance *instance = &facts->instances[i];

            if (!instance->outdated || instance->blocked || instance->state == INSTANCE_UNHEARD ||
                instance->state == INSTANCE_AWAY || rank_of(instance) != rank)
                continue;
            if (instance->parallel != 0 && instance->parallel < parallel)
                parallel = instance->parallel;
            if (n->trying + ret->update_count >= parallel || ret->update_count >= room ||
                (rank > RANK_AWAY && away >= parallel))
                return;
            away += rank > RANK_AWAY;
            ret->update[ret->update_count++] = i;
        }
}

static const struct rollout_instance *find_halted(const struct rollout_facts *facts)
{
    for (size_t i = 0; i < facts->count; i++)
        if (facts->instances[i].halted)
            return &facts->instances[i];
    return NULL;
}

static bool has_failed_everywhere(const struct rollout_facts *facts, const struct tally *n)
{
    return (facts->policy->on_failure != UPDATE_ON_FAILURE_CONTINUE || facts->back) &&
           n->waiting + n->trying == 0 && find(facts, INSTANCE_GOOD, false) == NULL;
}

void rollout_step_decide(const struct rollout_facts *facts, struct rollout_step *ret)
{
    const struct rollout_instance *halted = find_halted(facts);
    const struct tally n = count_all(facts);
    const size_t canary = facts->resumed || facts->back ? 0 : facts->policy->canary;
    size_t room = facts->count;

    *ret = (struct rollout_step){.verdict = ROLLOUT_WAITS};
    if (n.failed > 0 && (!passes_over_failures(facts) || has_failed_everywhere(facts, &n))) {
        end_by_failure(facts, ret);
        return;
    }
    if (halted != NULL) {
        ret->verdict = ROLLOUT_PAUSES;
        ret->halted = true;
        ret->reason = describe(halted);
        return;
    }
    if (n.waiting == 0 && n.trying == 0 && (n.updated > 0 || facts->count == 0)) {
        end(facts, &n, ret);
        return;
    }
    if (canary > 0 && n.waiting > 0 && n.updated >= canary) {
        room = 0;
        if (n.trying == 0) {
            ret->verdict = ROLLOUT_PAUSES;
            ret->canary = true;
            ret->reason =
                xasprintf("the canary step is complete: %zu of %zu instances are updated (UpdateCanary=%zu)",
                          n.updated, facts->count, canary);
            return;
        }
    } else if (canary > 0) {
        room = canary - (n.updated < canary ? n.updated : canary);
    }
    choose(facts, &n, room, ret);
    if (ret->update_count > 0) {
        ret->verdict = ROLLOUT_UPDATES;
        ret->reason = xstrdup("");
    } else {
        ret->reason = waiting_reason(facts);
    }
}

void rollout_step_done(struct rollout_step *step)
{
    free(TAKE_PTR(step->update));
    free(TAKE_PTR(step->reason));
}
