/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/assignments.h"

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/discovery/needs.h"
#include "fleetd/scheduler/discovery/withdrawal.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/homes/departures.h"
#include "fleetd/scheduler/homes/restore.h"
#include "fleetd/scheduler/homes/uses.h"
#include "fleetd/scheduler/jobs/dependents.h"
#include "fleetd/scheduler/jobs/moves.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "fleetd/scheduler/jobs/timer_jobs.h"
#include "fleetd/scheduler/liveness/holders.h"
#include "fleetd/scheduler/liveness/leases.h"
#include "fleetd/scheduler/move/mover.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/placement/recheck.h"
#include "fleetd/scheduler/prepare/old_copy.h"
#include "fleetd/scheduler/prepare/successor.h"
#include "fleetd/scheduler/templates.h"
#include "raftstore/registry/restore_points/points.h"

/* How many followers, and followers of followers (MachineOf), are checked. Groups are small. */
#define FOLLOWERS_MAX 64u

/* Whether the unit is about to return to the host of its old copy, as after a rollback. */
static bool returns_to(const struct scheduler *scheduler, const struct host *host,
                       const struct registry_unit *unit)
{
    const struct plan_change *change =
        scheduler_has_old_copy(scheduler, host, unit) && !registry_in_handover(unit)
            ? plan_find_change(scheduler_plan(scheduler), unit->name)
            : NULL;

    return change != NULL && change->to != NULL && streq(change->to, host->id);
}

/* Whether the host runs an old copy until another machine has started or prepared the unit. */
static bool keeps_old_copy(const struct scheduler *scheduler, const struct host *host,
                           const struct registry_unit *unit)
{
    return scheduler_hands_over(scheduler, host, unit) ||
           scheduler_awaited_successor(scheduler, host, unit) != NULL || returns_to(scheduler, host, unit);
}

/* The generation of the unit that the host should have if nothing is in the way; 0: none. */
static uint64_t wanted_generation(const struct scheduler *scheduler, const struct host *host,
                                  const struct registry_unit *unit)
{
    if (unit == NULL || host->removed || mover_hold(scheduler, host, unit) != NULL ||
        registry_holding_point(scheduler->registry, unit, host->id) != NULL ||
        departures_withdraw(scheduler, host, unit))
        return 0;
    /* The old machine keeps the generation that this leader has assigned to it, if any. */
    if (keeps_old_copy(scheduler, host, unit) || scheduler_finishes_run(scheduler, host, unit))
        return host_is_assigned(host, unit->name, 0) ? host_assigned_generation(host, unit->name)
                                                     : unit->generation;
    return scheduler_machine_wants(scheduler, host->id, unit) ? scheduler_generation_on(host, unit) : 0;
}

/* ---- what a unit waits for ---- */

/* Whether the registry is yet to learn that the unit's run is over. */
static bool awaits_result(const struct scheduler *scheduler, const struct host *host,
                          const struct registry_unit *unit)
{
    return host_report(host, unit->name) == NULL && (scheduler_has_open_run(scheduler, unit->name) ||
                                                     scheduler_would_repeat_start(scheduler, host, unit));
}

/* A host also reports a unit whose first file waits for a preparation. */
static bool has_arrived(const struct scheduler_report *report)
{
    return report != NULL && (report->hash[0] != '\0' || copy_may_run(report));
}

/* Whether the unit is a timer whose service is yet to come. A job may be in the queue meanwhile. */
static bool awaits_service(const struct scheduler *scheduler, const struct host *host,
                           const struct registry_unit *timer)
{
    const char *name = timer->requirements->timer_starts;
    const struct registry_unit *service = name != NULL ? registry_unit(scheduler->registry, name) : NULL;

    if (service == NULL || has_arrived(host_report(host, timer->name)))
        return false;
    if (service->desired == UNIT_STATE_INACTIVE)
        return scheduler_loads_for_timer(service) && timer->desired == UNIT_STATE_LAUNCHED &&
               !timer->requirements->global;
    if (host_is_assigned(host, name, 0))
        return false;
    if (service->requirements->global || timer->requirements->global)
        return service->requirements->global && scheduler_would_repeat_start(scheduler, host, service);
    return (service->target[0] == '\0' && service->requirements->job.run_once) ||
           scheduler_would_repeat_start(scheduler, host, service) ||
           plan_timer_service(scheduler_plan(scheduler), timer->name) != NULL;
}

/* Whether the unit's latest change is yet to be sent, and can wait for a peer. A stop never waits, and the
 * wait must not end a running copy. */
static bool may_await_peer(const struct scheduler *scheduler, const struct host *host,
                           const struct registry_unit *unit)
{
    const struct scheduler_report *report;

    if (unit == NULL || unit->requirements->machine_of.count == 0 || !streq(unit->target, host->id) ||
        host_is_assigned(host, unit->name, unit->generation))
        return false;
    report = host_report(host, unit->name);
    if (copy_was_started_for(report, unit->generation) ||
        (copy_has_reached(report, unit->generation) && copy_result(report) != JOB_RESULT_ERROR))
        return false;
    if (unit->desired != UNIT_STATE_LAUNCHED)
        return !has_arrived(report) && !host_is_assigned(host, unit->name, 0);
    return !copy_may_run(report) || scheduler_repeatable_generation(scheduler, host, unit) != 0;
}

/* The unit from its MachineOf, or from that of a waiting peer, that must be assigned to the host first; NULL:
 * none. Only then systemd knows what the unit requires, and the agent which preparations it must wait for. A
 * unit that the host has waits only for peers that are to come there. */
static const char *awaited_peer(const struct scheduler *scheduler, const struct host *host,
                                const struct registry_unit *unit)
{
    _cleanup_(name_set_done) struct name_set waiting = {0};

    /* The units of a circle would wait for each other for ever. */
    if (!may_await_peer(scheduler, host, unit) ||
        plan_leads_into_circle(scheduler_plan(scheduler), unit->name))
        return NULL;
    name_set_add(&waiting, unit->name);
    NAME_SET_FOREACH (entry, &waiting) {
        const struct strlist *peers =
            &registry_unit(scheduler->registry, entry->name)->requirements->machine_of;

        for (size_t i = 0; i < peers->count; i++) {
            const char *name = peers->items[i];
            const struct registry_unit *peer = registry_unit(scheduler->registry, name);

            if (host_is_assigned(host, name, 0)) {
                if (may_await_peer(scheduler, host, peer))
                    name_set_add(&waiting, name);
            } else if ((!host_may_have(host, entry->name) || wanted_generation(scheduler, host, peer) != 0) &&
                       !scheduler_job_has_ended(scheduler, name) &&
                       !scheduler_peer_awaits(scheduler, name, unit)) {
                return name;
            }
        }
    }
    return NULL;
}

/* Another host that is about to let go of the unit; NULL: none. */
static const struct host *find_leaving_holder(const struct scheduler *scheduler, const struct host *host,
                                              const struct registry_unit *unit)
{
    const struct host *holder = scheduler_holder(scheduler, unit, host->id);

    return holder != NULL &&
                   (holder->state == MACHINE_READY || scheduler_lease_end_ms(scheduler, holder, unit) != 0)
               ? holder
               : NULL;
}

/* Searches followers, and their followers; at most 'left' in all. */
static const char *awaited_below(const struct scheduler *scheduler, const struct host *host, const char *unit,
                                 const struct host **ret_holder, unsigned *left)
{
    const char *name, *found = NULL;

    for (size_t i = 0;
         found == NULL && *left > 0 && (name = plan_follower(scheduler_plan(scheduler), unit, i)) != NULL;
         i++) {
        const struct registry_unit *follower = registry_unit(scheduler->registry, name);

        (*left)--;
        if (follower == NULL || follower->requirements->global || host_is_assigned(host, name, 0) ||
            !scheduler_machine_wants(scheduler, host->id, follower))
            continue;
        *ret_holder = find_leaving_holder(scheduler, host, follower);
        found = *ret_holder != NULL ? follower->name : awaited_below(scheduler, host, name, ret_holder, left);
    }
    return found;
}

/* A unit that names this one in its MachineOf, is to be on the host, too, and that *ret_holder must let go of
 * first; or such a follower of a follower. Both are assigned together, for the unit may need its follower to
 * start, as a timer needs its service. NULL: none, or nobody knows when the holder will let go. */
static const char *awaited_colocated(const struct scheduler *scheduler, const struct host *host,
                                     const struct registry_unit *unit, const struct host **ret_holder)
{
    unsigned left = FOLLOWERS_MAX;

    if (unit->requirements->global ||
        registry_index_count(scheduler->registry, INDEX_NAMING, unit->name) == 0 ||
        host_report(host, unit->name) != NULL ||
        plan_leads_into_circle(scheduler_plan(scheduler), unit->name))
        return NULL;
    return awaited_below(scheduler, host, unit->name, ret_holder, &left);
}

/* A unit that the host still stops, and that conflicts with this one or has its port; NULL: none. */
static const char *awaited_conflict(const struct host *host, const struct registry_unit *unit)
{
    const char *other;

    /* The unit is on the host already: waiting would not undo the conflict. */
    if (host_report(host, unit->name) != NULL)
        return NULL;
    other = host_leaving_conflict(host, unit->name, &unit->requirements->conflicts);
    if (other == NULL)
        other = host_leaving_port(host, unit->name, &unit->requirements->service);
    /* MaxPer=machine=1 is often there because two instances cannot share a port. */
    if (other == NULL && placement_keeps_apart(&unit->requirements->placement))
        other = host_leaving_sibling(host, unit->name);
    return other;
}

const char *scheduler_awaited_tie(const struct scheduler *scheduler, const struct host *host,
                                  const struct registry_unit *unit)
{
    return awaits_service(scheduler, host, unit) ? unit->requirements->timer_starts
                                                 : awaited_peer(scheduler, host, unit);
}

void wait_reason_done(struct wait_reason *wait)
{
    free(wait->need);
}

/* What must happen before a unit comes to the host. */
static struct wait_reason wait_to_arrive(const struct scheduler *scheduler, const struct host *host,
                                         const struct registry_unit *unit)
{
    const struct host *holder = scheduler_holder(scheduler, unit, host->id);
    const char *other;

    if (awaits_result(scheduler, host, unit))
        return (struct wait_reason){.kind = WAIT_RUN};
    if (holder != NULL)
        return (struct wait_reason){.kind = WAIT_HOLDER, .unit = unit->name, .holder = holder};
    if (awaits_service(scheduler, host, unit))
        return (struct wait_reason){.kind = WAIT_SERVICE, .unit = unit->requirements->timer_starts};
    other = awaited_peer(scheduler, host, unit);
    if (other != NULL)
        return (struct wait_reason){.kind = WAIT_PEER, .unit = other};
    other = awaited_colocated(scheduler, host, unit, &holder);
    if (other != NULL)
        return (struct wait_reason){.kind = WAIT_COLOCATED, .unit = other, .holder = holder};
    other = awaited_conflict(host, unit);
    if (other == NULL && host_report(host, unit->name) == NULL)
        other = scheduler_leaving_writer(scheduler, host, unit);
    return (struct wait_reason){.kind = other != NULL ? WAIT_CONFLICT : WAIT_NONE, .unit = other};
}

struct wait_reason scheduler_wait_to_stop(const struct scheduler *scheduler, const struct host *host,
                                          const char *unit)
{
    struct wait_reason wait = {0};

    if (!host_is_assigned(host, unit, 0))
        return wait;
    wait.unit = scheduler_awaited_client(scheduler, host, unit);
    if (wait.unit != NULL)
        wait.kind = WAIT_CLIENT;
    else if (scheduler_awaits_withdrawal(scheduler, host, unit))
        wait.kind = WAIT_WITHDRAWAL;
    return wait;
}

struct wait_reason scheduler_wait_to_assign(const struct scheduler *scheduler, const struct host *host,
                                            const struct registry_unit *unit)
{
    const bool is_assigned = host_is_assigned(host, unit->name, 0);
    struct wait_reason wait = {0};
    char *need;

    if (is_assigned && host_is_assigned(host, unit->name, wanted_generation(scheduler, host, unit)))
        return wait;
    if (((host_may_have(host, unit->name) && plan_rechecks(scheduler_recheck(scheduler, unit))) ||
         (is_assigned && (scheduler_is_at_work(scheduler, unit) || unit->requirements->prepare.needed))) &&
        plan_find_change(scheduler_plan(scheduler), unit->name) != NULL)
        return (struct wait_reason){.kind = WAIT_MOVE};
    /* Other copies no longer hold back a unit that was assigned once. */
    if (scheduler_doubts_data(scheduler, host, unit))
        return (struct wait_reason){.kind = WAIT_DATA, .unit = unit->name};
    if (!is_assigned && !keeps_old_copy(scheduler, host, unit))
        wait = wait_to_arrive(scheduler, host, unit);
    else if ((wait.unit = awaited_peer(scheduler, host, unit)) != NULL)
        wait.kind = WAIT_PEER;
    if (wait.kind != WAIT_NONE)
        return wait;
    need = scheduler_awaited_need(scheduler, host, unit);
    if (need != NULL)
        return (struct wait_reason){.kind = WAIT_NEED, .need = need};
    return scheduler_wait_to_stop(scheduler, host, unit->name); /* The change stops the running copy. */
}

/* Takes over 'wait', and has the unit marked when the wait may be over. Returns false for WAIT_NONE. */
static bool begin_wait(struct scheduler *scheduler, struct host *host, const char *unit,
                       struct wait_reason wait)
{
    if (wait.kind == WAIT_HOLDER || wait.kind == WAIT_COLOCATED)
        scheduler_lease_await(scheduler, host, wait.holder, registry_unit(scheduler->registry, wait.unit));
    else if (wait.kind == WAIT_CONFLICT)
        host->conflict_waits = true;
    else if (wait.kind == WAIT_NEED || wait.kind == WAIT_CLIENT)
        scheduler_begin_need(scheduler, unit);
    else if (wait.kind == WAIT_DATA)
        scheduler_await_data(scheduler, unit);
    else if (wait.kind == WAIT_WITHDRAWAL)
        scheduler_withdraw(scheduler, host, unit);
    wait_reason_done(&wait);
    return wait.kind != WAIT_NONE;
}

/* ---- the units of a share ---- */

/* Called before add_to_share(): new units may have to wait for those that leave. */
static void remove_from_share(struct scheduler *scheduler, struct host *host, const char *name,
                              const struct registry_unit *unit, struct effect *share)
{
    if (!host_is_assigned(host, name, 0))
        return;
    if (wanted_generation(scheduler, host, unit) == 0) {
        if (begin_wait(scheduler, host, name, scheduler_wait_to_stop(scheduler, host, name)))
            return;
        scheduler_end_need(scheduler, host, name);
        host_unassign(host, name);
        strlist_add(&share->removed, name);
    } else if (keeps_old_copy(scheduler, host, unit)) {
        host_hand_over(host, name);
    } else if (host_is_assigned(host, name, wanted_generation(scheduler, host, unit))) {
        scheduler_end_withdrawal(scheduler, host, name);
    }
}

static void add_to_share(struct scheduler *scheduler, struct host *host, const struct registry_unit *unit,
                         struct effect *share)
{
    uint64_t generation = wanted_generation(scheduler, host, unit);
    struct scheduler_part part;

    if (generation == 0 || host_is_assigned(host, unit->name, generation) ||
        begin_wait(scheduler, host, unit->name, scheduler_wait_to_assign(scheduler, host, unit)))
        return;
    scheduler_end_need(scheduler, host, unit->name);
    scheduler_wanted_part(scheduler, host->id, unit, &part);
    host_assign(host, unit->name, part.requirements, generation);
    if (keeps_old_copy(scheduler, host, unit))
        host_hand_over(host, unit->name);
    strlist_add(&share->names, unit->name);
}

/* Handles the reported units that must leave the host. Called before other units are added, which may have to
 * wait for them. */
static void add_leaving_units(struct scheduler *scheduler, struct host *host, struct effect *share)
{
    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->unit);

        if (wanted_generation(scheduler, host, unit) == 0) {
            host_unassign(host, entry->unit);
        } else if (keeps_old_copy(scheduler, host, unit)) {
            add_to_share(scheduler, host, unit, share);
        }
    }
}

/* If the follower's change still waits, as for its Needs=, its own followers may have waited only for its
 * peer. */
static void add_follower(struct scheduler *scheduler, struct host *host, const char *name,
                         struct effect *share)
{
    _cleanup_(name_set_done) struct name_set names = {0};
    const char *next;

    name_set_add(&names, name);
    NAME_SET_FOREACH (entry, &names) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->name);

        add_to_share(scheduler, host, unit, share);
        if (!host_is_assigned(host, entry->name, 0) || !may_await_peer(scheduler, host, unit))
            continue;
        for (size_t i = 0; (next = plan_follower(scheduler_plan(scheduler), entry->name, i)) != NULL; i++)
            name_set_add(&names, next);
    }
}

/* A global unit may have followers on all machines, so this begins with the units of the host. */
static void add_followers_of_global(struct scheduler *scheduler, struct host *host, const char *global,
                                    struct effect *share)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, host->id)
        if (strlist_has(&unit->requirements->machine_of, global))
            add_follower(scheduler, host, unit->name, share);
}

/* Adds units that have waited for a unit of the share (MachineOf, and timers), and units that have waited for
 * those. */
static void add_followers(struct scheduler *scheduler, struct host *host, struct effect *share)
{
    for (size_t i = 0; i < share->names.count; i++) {
        const struct plan *plan;
        const char *follower;

        if (registry_index_count(scheduler->registry, INDEX_NAMING, share->names.items[i]) == 0)
            continue;
        if (registry_unit(scheduler->registry, share->names.items[i])->requirements->global) {
            add_followers_of_global(scheduler, host, share->names.items[i], share);
            continue;
        }
        plan = scheduler_plan(scheduler);

        for (size_t j = 0; (follower = plan_follower(plan, share->names.items[i], j)) != NULL; j++)
            add_follower(scheduler, host, follower, share);
        for (size_t j = 0; (follower = plan_timer(plan, share->names.items[i], j)) != NULL; j++)
            add_to_share(scheduler, host, registry_unit(scheduler->registry, follower), share);
    }
}

/* Adds the templates that the units of the share need. */
static void add_templates(const struct scheduler *scheduler, struct effect *share)
{
    for (size_t i = 0; i < share->names.count; i++)
        scheduler_add_templates(scheduler, registry_unit(scheduler->registry, share->names.items[i]),
                                &share->templates);
}

void scheduler_mark_unassigned(struct scheduler *scheduler, struct host *host)
{
    const struct registry_unit *unit;

    host->conflict_waits = false;
    scheduler_mark_globals(scheduler, host);
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, host->id)
        if (!host_is_assigned(host, unit->name, 0) && scheduler_machine_wants(scheduler, host->id, unit))
            scheduler_mark(scheduler, unit->name);
}

/* ---- the first share of a session ---- */

/* Repeats an earlier session's assignment of a unit whose change waits for its Needs= or for a peer, because
 * the unit may be running. Returns false for any other unit. */
static bool keep_reported(struct scheduler *scheduler, struct host *host, const char *name,
                          struct effect *share)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    const uint64_t wanted = wanted_generation(scheduler, host, unit),
                   generation = wanted != 0 ? scheduler_repeatable_generation(scheduler, host, unit) : 0;
    _cleanup_(wait_reason_done) struct wait_reason wait = {0};

    if (generation == 0)
        return false;
    wait = scheduler_wait_to_assign(scheduler, host, unit);
    if (wait.kind != WAIT_NEED && wait.kind != WAIT_PEER && wait.kind != WAIT_NONE)
        return false;
    scheduler_mark_on(scheduler, name, host); /* The wait ends if this share keeps the peer, too. */
    host_assign(host, name, scheduler_requirements_on(scheduler, host, unit), generation);
    strlist_add(&share->names, name);
    return true;
}

/* The share is complete: the host lets go of every unit that is not named. */
static void send_first_share(struct scheduler *scheduler, struct host *host, struct effects *out)
{
    struct effect *share = effects_add(out, EFFECT_SHARE);
    const struct registry_unit *unit;

    share->complete = true;
    memcpy(share->machine_id, host->id, sizeof share->machine_id);
    add_leaving_units(scheduler, host, share);
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_GLOBAL, "")
        add_to_share(scheduler, host, unit, share);
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, host->id)
        add_to_share(scheduler, host, unit, share);
    add_followers(scheduler, host, share);
    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next)
        if (!host_is_assigned(host, entry->unit, 0) && !keep_reported(scheduler, host, entry->unit, share))
            host_unassign(host, entry->unit);
    strlist_sort(&share->names);
    add_templates(scheduler, share);
    share->share_number = ++host->share_count;
}

/* Whether the plan is about to place a unit on this host that runs there and has no place: when the host was
 * lost, the unit fitted nowhere else. A share without the unit would stop it, and the next share would start
 * it again. */
static bool regains_unit(const struct scheduler *scheduler, const struct host *host)
{
    const struct plan_change *change;

    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->unit);

        if (unit == NULL || unit->target[0] != '\0' || unit->requirements->global ||
            unit->desired == UNIT_STATE_INACTIVE || !copy_is_up(host_report(host, entry->unit)))
            continue;

        change = plan_find_change(scheduler_plan(scheduler), entry->unit);
        if (change != NULL && change->to != NULL && streq(change->to, host->id))
            return true;
    }
    return false;
}

void scheduler_begin_shares(struct scheduler *scheduler, struct host *host, struct effects *out)
{
    /* The host has just reported all that it has. What earlier sessions assigned does not count any more. */
    host_forget_assignments(host);
    host->share_count = 0;
    host->session_version = registry_version(scheduler->registry);
    host->share_held = regains_unit(scheduler, host);
    if (!host->share_held)
        send_first_share(scheduler, host, out);
}

void scheduler_send_held_shares(struct scheduler *scheduler, struct effects *out)
{
    HOST_FOREACH (host, &scheduler->index.busy) {
        if (host->session_id == 0 || !host->share_held ||
            (scheduler->proposals[PROPOSAL_SCHEDULE].in_flight && regains_unit(scheduler, host)))
            continue;
        host->share_held = false;
        send_first_share(scheduler, host, out);
    }
}

/* ---- the following shares ---- */

/* Also a unit that goes to another machine ends the wait of its timer, and of a co-located unit that stays.
 */
static void mark_waiting(struct scheduler *scheduler, const char *name)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_NAMING, name) {
        const struct host *host = host_find(scheduler->hosts, unit->target);
        const uint64_t assigned = host != NULL ? host_assigned_generation(host, unit->name) : 0;

        if (assigned != 0
                ? assigned != unit->generation
                : unit->requirements->timer_starts != NULL && (host != NULL || unit->requirements->global))
            scheduler_mark(scheduler, unit->name);
    }
}

/* Marks the peers (MachineOf) of marked units, the services of marked timers, and the units that name marked
 * units: they may have waited for the marked units. */
static void mark_peers(struct scheduler *scheduler)
{
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next) {
        const struct registry_unit *unit = mark->found;

        for (size_t i = 0; unit != NULL && i < unit->requirements->machine_of.count; i++) {
            const struct registry_unit *peer =
                registry_unit(scheduler->registry, unit->requirements->machine_of.items[i]);

            if (peer == NULL || !peer->requirements->global) /* A global unit waits for no follower. */
                scheduler_mark(scheduler, unit->requirements->machine_of.items[i]);
        }
        if (unit != NULL && unit->requirements->timer_starts != NULL)
            scheduler_mark(scheduler, unit->requirements->timer_starts);
        if (unit != NULL && mark->everywhere)
            scheduler_mark_awaited(scheduler, unit);
        if (mark->everywhere)
            mark_waiting(scheduler, mark->unit);
    }
}

static int compare_marks(const struct mark *a, const struct mark *b)
{
    return strcmp(a->unit, b->unit);
}

/* A unit whose latest change waits would get that change, too. The exception is a loaded unit whose start
 * waits for its Needs= or a peer, because a timer or a socket starts it meanwhile. */
static bool can_repeat_assignment(const struct scheduler *scheduler, const struct host *host,
                                  const struct registry_unit *unit)
{
    const uint64_t generation = wanted_generation(scheduler, host, unit);
    _cleanup_(wait_reason_done) struct wait_reason wait = {0};

    if (generation != 0 && scheduler_is_still_loaded(host, unit))
        wait = scheduler_wait_to_assign(scheduler, host, unit);
    return wait.kind == WAIT_NEED || wait.kind == WAIT_PEER ||
           host_assigned_generation(host, unit->name) == generation;
}

/* Adds assigned units again that must get to know more of a service, a job or a credential. */
static void add_environments(const struct scheduler *scheduler, const struct host *host, struct effect *share)
{
    for (size_t i = 0; i < host->mark_count; i++) {
        const struct mark *mark = host->marks[i];

        if (mark->environment && mark->found != NULL && host_is_assigned(host, mark->unit, 0) &&
            can_repeat_assignment(scheduler, host, mark->found) && !strlist_has(&share->names, mark->unit))
            strlist_add(&share->names, mark->unit);
    }
}

static void give_mark(struct host *host, const struct mark *mark, struct host_list *marked)
{
    if (host->session_id == 0 || host->share_held)
        return;
    if (host->mark_count == 0)
        host_list_add(marked, host);
    GROW(host->marks, host->mark_capacity, host->mark_count + 1);
    host->marks[host->mark_count++] = mark;
}

/* Gives the mark to each host whose share it may change, and adds these hosts to 'marked'. */
static void distribute_mark(struct scheduler *scheduler, const struct mark *mark, struct host_list *marked)
{
    const bool global = mark->found != NULL && mark->found->requirements->global;
    _cleanup_(host_list_done) struct host_list hosts = {0};

    if (global && mark->everywhere) {
        for (struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
            give_mark(host, mark, marked);
        return;
    }
    if (!mark->everywhere && (global || mark->found == NULL))
        host_list_add_all(&hosts, &mark->hosts);
    else if (mark->found == NULL)
        host_list_add_all(&hosts, host_index_holders(&scheduler->index, mark->unit));
    else
        hosts = scheduler_hosts_of(scheduler, mark->unit);
    HOST_FOREACH (host, &hosts)
        give_mark(host, mark, marked);
}

static void update_share(struct scheduler *scheduler, struct host *host, struct effects *out)
{
    const struct mark *const *marks = host->marks;
    struct effect share = {.kind = EFFECT_SHARE};

    for (size_t i = 0; i < host->mark_count; i++)
        remove_from_share(scheduler, host, marks[i]->unit, marks[i]->found, &share);
    for (size_t i = 0; i < host->mark_count; i++)
        add_to_share(scheduler, host, marks[i]->found, &share);
    add_followers(scheduler, host, &share);
    add_environments(scheduler, host, &share);
    strlist_sort(&share.names);
    add_templates(scheduler, &share);
    for (size_t i = 0; i < host->mark_count; i++)
        if (marks[i]->templates && marks[i]->found != NULL && host_is_assigned(host, marks[i]->unit, 0))
            scheduler_add_templates(scheduler, marks[i]->found, &share.templates);
    host->mark_count = 0;
    if (share.names.count + share.removed.count + share.templates.count == 0)
        return;
    memcpy(share.machine_id, host->id, sizeof share.machine_id);
    share.share_number = ++host->share_count;
    *effects_add(out, EFFECT_SHARE) = share;
}

void scheduler_update_shares(struct scheduler *scheduler, struct effects *out)
{
    _cleanup_(host_list_done) struct host_list marked = {0};

    mark_peers(scheduler);
    DL_SORT2(scheduler->marks.table, compare_marks, hh.prev, hh.next);
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        distribute_mark(scheduler, mark, &marked);
    HOST_FOREACH (host, &marked)
        update_share(scheduler, host, out);
}
