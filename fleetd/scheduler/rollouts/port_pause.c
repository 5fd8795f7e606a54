/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/port_pause.h"

#include "fleetd/scheduler/rollouts/agenda.h"
#include "fleetd/scheduler/rollouts/state.h"
#include "fleetd/scheduler/rollouts/tied_updates.h"
#include "raftstore/registry/replicas.h"

/* The updated instances of a rollout, and of those that are tied to it. */
struct tally {
    size_t updated, good, failed, lacking;
    bool is_held; /* One of the rollouts needs a user. */
};

static void add_rollout(const struct scheduler *scheduler, const char *name, struct tally *n)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    const struct registry_revision *rollout = registry_rollout(unit);
    const struct rollout_view *view = agenda_find_view(scheduler, name);

    n->is_held |= view == NULL || (rollout->state == ROLLOUT_PAUSED && !rollout->paused_for_ports);
    for (const struct instance_watch *watch = view != NULL ? view->watches : NULL; watch != NULL;
         watch = watch->next) {
        /* An instance that has fallen back, or was stopped, has proved nothing. */
        n->is_held |= strlist_has(&rollout->failed, watch->reviewed.target ?: watch->key) &&
                      (watch->outdated || registry_wanted_state(unit) != UNIT_STATE_LAUNCHED);
        if (watch->outdated)
            continue;
        n->updated++;
        n->good += watch->state == INSTANCE_GOOD;
        n->failed += watch->state == INSTANCE_FAILED;
        n->lacking += watch->state == INSTANCE_FAILED && watch->lacks_port;
    }
}

static struct tally count_group(const struct review *r)
{
    const struct registry *registry = r->scheduler->registry;
    _cleanup_(name_set_done) struct name_set owners = {0};
    _cleanup_(strlist_done) struct strlist tied = {0};
    struct tally n = {0};

    name_set_add(&owners, r->unit->name);
    for (size_t i = 0; i < r->count; i++)
        if (r->instances[i].is_tied)
            scheduler_tied_units(r->scheduler, registry_unit(registry, r->instances[i].target), &tied);
    for (size_t i = 0; i < tied.count; i++)
        name_set_add(&owners, registry_history_owner(registry, registry_unit(registry, tied.items[i]))->name);
    NAME_SET_FOREACH (owner, &owners)
        add_rollout(r->scheduler, owner->name, &n);
    return n;
}

bool rollout_fails_by_ports(const struct review *r)
{
    const struct tally n = count_group(r);

    return registry_level(r->scheduler->registry) >= FEATURE_LEVEL_SERVING && n.lacking > 0 &&
           n.lacking == n.failed;
}

bool rollout_ports_serve_now(const struct review *r)
{
    const struct tally n = r->rollout->paused_for_ports ? count_group(r) : (struct tally){0};

    return !n.is_held && n.updated > 0 && n.good == n.updated;
}
