/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/tied_updates.h"

#include "base/alloc.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/rollouts/instance_watch.h"

/* The other unit's rollout, if both are updated together; or NULL. */
static const struct registry_revision *find_tied_rollout(const struct scheduler *scheduler,
                                                         const struct registry_unit *unit,
                                                         const struct registry_unit *other)
{
    const struct registry_revision *own = registry_rollout(registry_history_owner(scheduler->registry, unit)),
                                   *rollout = other != NULL && !other->requirements->global
                                                  ? registry_rollout(
                                                        registry_history_owner(scheduler->registry, other))
                                                  : NULL;

    return own != NULL && rollout != NULL && rollout->state != ROLLOUT_DONE && rollout->since == own->since
               ? rollout
               : NULL;
}

/* A single rollout has no ties. */
static bool is_tied(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_unit *first = registry_first_rollout(scheduler->registry);

    return first != NULL && registry_next_rollout(first) != NULL && !unit->requirements->global &&
           !plan_leads_into_circle(scheduler_plan(scheduler), unit->name);
}

/* The template's UpdateParallel=; 0: it allows all replicas, or is not set and leaves the pace to the peer.
 */
static size_t own_limit(const struct registry_unit *template)
{
    const struct update_policy *policy = &template->requirements->update;
    const size_t count = template->replicas.number_count,
                 limit = update_policy_parallel(policy, (unsigned)count);

    return policy->parallel != 0 && limit < count ? limit : 0;
}

static bool leaves_peer(const struct registry_unit *template, const struct registry_unit *follower,
                        const struct registry_unit *peer)
{
    return strlist_has(&follower->requirements->machine_of, peer->name) &&
           !strlist_has(&registry_requirements(follower, registry_wanted_content(template))->machine_of,
                        peer->name);
}

/* Replicas that all follow one unit are updated after it, within their own UpdateParallel= and UpdateCanary=.
 * So are replicas with a limit whose peers have separate rollouts, and replicas whose new revision ends the
 * tie. */
static bool is_one_of_many(const struct registry *registry, const struct registry_unit *follower,
                           const struct registry_unit *peer)
{
    const struct registry_unit *template = registry_history_owner(registry, follower);

    return template->replicas.number_count > 1 &&
           (strlist_has(&registry_requirements(template, follower->content)->machine_of, peer->name) ||
            (own_limit(template) != 0 && registry_history_owner(registry, peer) == peer) ||
            leaves_peer(template, follower, peer));
}

/* The next follower that is updated together with the unit; NULL behind the last one. */
static const struct registry_unit *next_follower(const struct scheduler *scheduler,
                                                 const struct registry_unit *unit, size_t *index,
                                                 const struct registry_revision **ret_rollout)
{
    const char *name;

    while ((name = plan_follower(scheduler_plan(scheduler), unit->name, (*index)++)) != NULL) {
        const struct registry_unit *follower = registry_unit(scheduler->registry, name);

        *ret_rollout = find_tied_rollout(scheduler, unit, follower);
        if (*ret_rollout != NULL && !is_one_of_many(scheduler->registry, follower, unit))
            return follower;
    }
    return NULL;
}

char *scheduler_tied_wait(const struct scheduler *scheduler, const struct registry_unit *unit,
                          bool *ret_halted)
{
    const struct strlist *peers = &unit->requirements->machine_of;
    const struct registry_revision *rollout;
    const struct registry_unit *follower;
    size_t next = 0;

    *ret_halted = false;
    if (!is_tied(scheduler, unit))
        return NULL;
    for (size_t i = 0; i < peers->count; i++) {
        const struct registry_unit *peer = registry_unit(scheduler->registry, peers->items[i]);

        rollout = find_tied_rollout(scheduler, unit, peer);
        *ret_halted = rollout != NULL && rollout->state == ROLLOUT_PAUSED;
        if (rollout != NULL && (*ret_halted || registry_is_outdated(rollout, peer)))
            return xasprintf("%s must be updated first%s", peer->name,
                             *ret_halted ? ", but its rollout is paused" : "");
    }
    while ((follower = next_follower(scheduler, unit, &next, &rollout)) != NULL)
        if (rollout->state == ROLLOUT_PAUSED) {
            *ret_halted = true;
            return xasprintf("%s must be updated together with it, but that rollout is paused",
                             follower->name);
        }
    return NULL;
}

const struct registry_unit *scheduler_tied_follower(const struct scheduler *scheduler,
                                                    const struct registry_unit *unit, size_t *index,
                                                    const struct registry_unit **ret_root,
                                                    const struct registry_revision **ret_rollout)
{
    const struct registry_unit *follower;

    if (!is_tied(scheduler, unit))
        return NULL;
    while ((follower = next_follower(scheduler, unit, index, ret_rollout)) != NULL)
        if ((*ret_rollout)->state == ROLLOUT_RUNNING && !(*ret_rollout)->deferred &&
            registry_is_outdated(*ret_rollout, follower)) {
            *ret_root = registry_history_owner(scheduler->registry, follower);
            return follower;
        }
    return NULL;
}

void scheduler_tied_review_followers(const struct scheduler *scheduler, const struct registry_unit *unit,
                                     struct rollout_instance *instance)
{
    const struct registry_revision *rollout;
    const struct registry_unit *follower, *root;
    size_t next = 0;

    while ((follower = scheduler_tied_follower(scheduler, unit, &next, &root, &rollout)) != NULL) {
        const struct instance_watch *watch = instance_watch_find(scheduler, follower->name, "");
        const size_t limit = own_limit(root);

        if (watch != NULL && watch->state != INSTANCE_GOOD)
            instance->partly_away = true;
        if (limit != 0 && (instance->parallel == 0 || limit < instance->parallel))
            instance->parallel = limit;
    }
}

void scheduler_tied_units(const struct scheduler *scheduler, const struct registry_unit *unit,
                          struct strlist *ret)
{
    const struct strlist *peers = &unit->requirements->machine_of;
    const char *name;

    if (!is_tied(scheduler, unit))
        return;
    for (size_t i = 0; i < peers->count; i++)
        if (find_tied_rollout(scheduler, unit, registry_unit(scheduler->registry, peers->items[i])) != NULL)
            strlist_add(ret, peers->items[i]);
    for (size_t i = 0; (name = plan_follower(scheduler_plan(scheduler), unit->name, i)) != NULL; i++)
        if (find_tied_rollout(scheduler, unit, registry_unit(scheduler->registry, name)) != NULL)
            strlist_add(ret, name);
}

enum instance_state scheduler_tied_state(const struct scheduler *scheduler, const struct registry_unit *unit,
                                         char **ret_why)
{
    const struct registry_revision *rollout;
    const struct registry_unit *follower;
    size_t next = 0;

    *ret_why = NULL;
    if (!is_tied(scheduler, unit))
        return INSTANCE_GOOD;
    while ((follower = next_follower(scheduler, unit, &next, &rollout)) != NULL) {
        const struct instance_watch *watch = instance_watch_find(scheduler, follower->name, "");

        if (registry_is_outdated(rollout, follower) || (watch != NULL && watch->stale)) {
            *ret_why = xasprintf("waiting for the update of the co-located unit %s", follower->name);
            return INSTANCE_STARTING;
        }
        if (watch == NULL || watch->state == INSTANCE_GOOD || watch->state == INSTANCE_UNHEARD ||
            (watch->state == INSTANCE_FAILED &&
             follower->requirements->update.on_failure == UPDATE_ON_FAILURE_CONTINUE))
            continue;
        *ret_why = xasprintf("%s: %s", follower->name, watch->why);
        return watch->state;
    }
    return INSTANCE_GOOD;
}

char *scheduler_tied_verdict_wait(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_revision *rollout;
    const struct registry_unit *follower;
    size_t next = 0;

    if (!is_tied(scheduler, unit))
        return NULL;
    while ((follower = next_follower(scheduler, unit, &next, &rollout)) != NULL) {
        const struct instance_watch *watch = instance_watch_find(scheduler, follower->name, "");

        if (watch != NULL && rollout->state == ROLLOUT_RUNNING &&
            !rollout_passes_over_failures(&follower->requirements->update, rollout->back) &&
            (watch->stale || watch->state == INSTANCE_STARTING || watch->state == INSTANCE_FAILED))
            return xasprintf("waiting for the update of the co-located unit %s", follower->name);
    }
    return NULL;
}
