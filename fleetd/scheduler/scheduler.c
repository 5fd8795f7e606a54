/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/checks/checks.h"
#include "fleetd/scheduler/scheduler.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/discovery/addresses.h"
#include "fleetd/scheduler/discovery/index.h"
#include "fleetd/scheduler/discovery/services.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/drains/rebalance.h"
#include "fleetd/scheduler/jobs/moves.h"
#include "fleetd/scheduler/liveness/failure_detector.h"
#include "fleetd/scheduler/liveness/leases.h"
#include "fleetd/scheduler/placement/external.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/prepare/requests.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "fleetd/scheduler/reboots/watches.h"
#include "fleetd/scheduler/rollouts/agenda.h"
#include "fleetd/scheduler/rollouts/state.h"
#include "fleetd/scheduler/state.h"
#include "fleetd/scheduler/templates.h"
#include "fleetd/scheduler/turn.h"

struct scheduler *scheduler_new(const struct registry *registry, uint64_t ttl_ms)
{
    struct scheduler *scheduler = NEW0(struct scheduler);

    scheduler->registry = registry;
    scheduler->ttl_ms = ttl_ms;
    controllers_init(scheduler);
    return scheduler;
}

static void free_term(struct scheduler *scheduler)
{
    scheduler_drop_plan(scheduler);
    controllers_done(scheduler);
    for (size_t i = 0; i < PROPOSAL_KINDS; i++)
        proposal_done(&scheduler->proposals[i]);
    while (scheduler->hosts != NULL)
        host_remove(&scheduler->hosts, scheduler->hosts);
    host_index_done(&scheduler->index);
}

void scheduler_step_down(struct scheduler *scheduler)
{
    free_term(scheduler);
    *scheduler = (struct scheduler){
        .registry = scheduler->registry,
        .ttl_ms = scheduler->ttl_ms,
        .now_ms = scheduler->now_ms,
        .wall_offset_ms = scheduler->wall_offset_ms,
        .request_count = scheduler->request_count,
        .placing.off = scheduler->placing.off,
    };
    controllers_init(scheduler);
}

void scheduler_free(struct scheduler *scheduler)
{
    if (scheduler == NULL)
        return;
    free_term(scheduler);
    free(scheduler);
}

void scheduler_set_ttl(struct scheduler *scheduler, uint64_t ttl_ms, uint64_t now_ms)
{
    if (scheduler->ttl_ms == ttl_ms)
        return;
    scheduler->ttl_ms = ttl_ms;
    scheduler->now_ms = now_ms;
    scheduler->problems->unfit.changed_inputs |= FIT_SETTINGS;
    scheduler->longer_leases_until_ms =
        now_ms + scheduler_other_clock_ms(registry_lease_ms(scheduler->registry));
    for (struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        host->heard_ms = now_ms;
    scheduler_plan_detection(scheduler);
}

void scheduler_set_placing(struct scheduler *scheduler, bool placing, uint64_t now_ms, struct effects *out)
{
    if (scheduler->placing.off == !placing)
        return;
    scheduler->placing.off = !placing;
    if (!scheduler->leads)
        return;
    scheduler_begin_turn(scheduler, now_ms, 0);
    scheduler_mark_all(scheduler);
    scheduler_end_turn(scheduler, now_ms, out);
}

void scheduler_set_wall_clock(struct scheduler *scheduler, uint64_t wall_ms, uint64_t now_ms)
{
    scheduler->wall_offset_ms = (int64_t)(wall_ms - now_ms);
}

/* ---- the machines that a new leader expects ---- */

/* Reads what the registry says of the host. */
static void read_machine(struct scheduler *scheduler, struct host *host)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);
    const bool removed = machine == NULL || !machine->registered;

    host_attend(host);
    scheduler_read_drain(scheduler, host);
    scheduler_index_drained(scheduler, host);
    gate_note_machine(scheduler, host);
    if (!host->called)
        host->unlisted = machine != NULL && machine->unlisted;
    if (removed == host->removed)
        return;
    host->removed = removed;
    host->departed = host->departed && removed;
    scheduler_mark_host(scheduler, host);
}

static void expect_members(struct scheduler *scheduler, uint64_t now_ms)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(scheduler->registry, &count);

    for (size_t i = 0; i < count; i++)
        host_get(&scheduler->hosts, &scheduler->index, machines[i]->id, now_ms);
}

static void read_machines(struct scheduler *scheduler)
{
    for (struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        read_machine(scheduler, host);
}

/* Adds the machines that units are or were placed on. A machine may have been removed just before its units
 * were moved, or before it has stopped units that were moved since: it must let go of them like any other
 * machine. */
static void expect_targets(struct scheduler *scheduler, uint64_t now_ms)
{
    _cleanup_(strlist_done) struct strlist ids = {0};

    registry_index_add_keys(scheduler->registry, INDEX_ON_MACHINE, &ids);
    for (size_t i = 0; i < ids.count; i++)
        host_get(&scheduler->hosts, &scheduler->index, ids.items[i], now_ms);
}

/* Adds removed machines that may not have stopped units that were destroyed since: a new unit with such a
 * name must wait for them. Most of these machines were switched off long ago, so their loss is not logged. */
static void expect_departed(struct scheduler *scheduler, uint64_t now_ms)
{
    _cleanup_(strlist_done) struct strlist ids = {0};

    registry_add_machines_of_destroyed(scheduler->registry, &ids);
    for (size_t i = 0; i < ids.count; i++)
        if (host_find(scheduler->hosts, ids.items[i]) == NULL) {
            struct host *host = host_get(&scheduler->hosts, &scheduler->index, ids.items[i], now_ms);

            host->removed = host->departed = true;
        }
}

void scheduler_lead(struct scheduler *scheduler, uint64_t term, uint64_t now_ms, struct effects *out)
{
    scheduler_step_down(scheduler);
    scheduler->leads = true;
    scheduler->term = term;
    scheduler->level = registry_level(scheduler->registry);
    scheduler->first_version = registry_version(scheduler->registry);
    scheduler->now_ms = now_ms;
    scheduler->detector.due_ms = UINT64_MAX;
    expect_members(scheduler, now_ms);
    expect_targets(scheduler, now_ms);
    read_machines(scheduler);
    expect_departed(scheduler, now_ms);
    controllers_lead(scheduler);
    scheduler_mark_all(scheduler);
    scheduler_end_turn(scheduler, now_ms, out);
}

/* ---- time ---- */

/* A lease has ended that some unit waited for. */
static void mark_lease_waiters(struct scheduler *scheduler)
{
    HOST_FOREACH (host, &scheduler->index.busy)
        host->awaited_ms = 0; /* Set again if a unit still waits when the shares are updated. */
    scheduler_mark_needing_lease(scheduler);
}

void scheduler_tick(struct scheduler *scheduler, uint64_t now_ms, struct effects *out)
{
    if (!scheduler->leads)
        return;
    scheduler->marks.may_resume_marking = true;
    if (scheduler_is_loading(scheduler)) {
        scheduler_begin_turn(scheduler, now_ms, 0);
        scheduler_load_plan(scheduler);
    } else if (now_ms >= scheduler_detection_ms(scheduler) || scheduler->brakes.mass_failure) {
        scheduler_begin_turn(scheduler, now_ms, scheduler_detector_late_ms(scheduler, now_ms));
        scheduler_detect_failures(scheduler, out);
    } else {
        scheduler_begin_turn(scheduler, now_ms, 0);
    }
    if (now_ms >= scheduler_lease_awaited_ms(scheduler))
        mark_lease_waiters(scheduler);
    scheduler_end_turn(scheduler, now_ms, out);
}

/* ---- the registry ---- */

void scheduler_registry_touched(struct scheduler *scheduler)
{
    scheduler_note_changes(scheduler, registry_changes_peek(scheduler->registry));
}

/* The cluster's settings have changed. The new failure limit also applies to failures that are known already.
 */
static void settings_changed(struct scheduler *scheduler, struct effects *out)
{
    scheduler_forget_unlimited(scheduler);
    scheduler_pace_own_moves(scheduler);
    scheduler_note_domain(scheduler);
    scheduler_check_addresses(scheduler);
    scheduler_note_machines(scheduler);
    scheduler_mark_all(scheduler);
    for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        if (host->session_id != 0)
            scheduler_find_failures(scheduler, host, out);
}

/* Returns whether the machine is silent, so that the change may give it up. */
static bool machine_changed(struct scheduler *scheduler, const char *id)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, id);
    struct host *host = machine != NULL && machine->registered
                            ? host_get(&scheduler->hosts, &scheduler->index, id, scheduler->now_ms)
                            : host_find(scheduler->hosts, id);

    scheduler_note_machine(scheduler, id);
    if (host == NULL && registry_reboot(scheduler->registry, id) != NULL)
        problems_note_machine(scheduler->problems, id);
    if (host == NULL)
        return false;
    read_machine(scheduler, host);
    scheduler_mark_host_soon(scheduler, host);
    return host->state != MACHINE_LOST && scheduler->now_ms - host->heard_ms >= scheduler->ttl_ms;
}

static void machines_changed(struct scheduler *scheduler, const struct registry_changes *changes,
                             struct effects *out)
{
    bool any_silent = changes->everything;

    if (changes->everything || scheduler->level != registry_level(scheduler->registry)) {
        scheduler->level = registry_level(scheduler->registry);
        expect_members(scheduler, scheduler->now_ms);
        read_machines(scheduler);
        scheduler_note_machines(scheduler);
        scheduler_mark_all(scheduler);
    }
    for (size_t i = 0; i < changes->machine_ids.count; i++)
        any_silent |= machine_changed(scheduler, changes->machine_ids.items[i]);
    scheduler_mark_unplaced(scheduler);
    if (registry_reboots_open(scheduler->registry) == 0)
        reboot_watches_clear(scheduler->reboots);
    if (any_silent)
        scheduler_detect_given_up(scheduler, out);
}

/* A step of a global unit's rollout. The rollout must not count an instance on a late host as healthy. */
static void mark_step(struct scheduler *scheduler, const char *name, const struct host_list *reached)
{
    HOST_FOREACH (host, reached) /* A global timer may wait for the unit. */
        scheduler_mark_globals(scheduler, host);
    for (struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        if (scheduler_host_is_late(scheduler, host))
            scheduler_mark_on(scheduler, name, host);
}

static void unit_changed(struct scheduler *scheduler, const struct registry_changes *changes,
                         const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    _cleanup_(host_list_done) struct host_list hosts = agenda_reached_hosts(scheduler, changes, unit);
    struct host *target =
        unit != NULL && unit->target[0] != '\0' ? host_find(scheduler->hosts, unit->target) : NULL;

    if (scheduler_failures(scheduler, name) != NULL)
        scheduler_want_review(scheduler);
    if (target != NULL) /* A command that was under way may give a unit to a drained machine. */
        scheduler_index_drained(scheduler, target);
    if (hosts.count > 0) {
        mark_step(scheduler, name, &hosts);
        return;
    }
    service_index_unit(scheduler, name);
    scheduler_mark(scheduler, name);
}

static unsigned fit_inputs_of(const struct registry_changes *changes)
{
    unsigned inputs = 0;

    if (changes->everything || changes->machines)
        inputs |= FIT_MACHINES;
    if (changes->everything || changes->settings)
        inputs |= FIT_SETTINGS;
    if (changes->everything || changes->credential_users.count > 0) /* The proxies use the passwords. */
        inputs |= FIT_CREDENTIALS;
    return inputs;
}

void scheduler_registry_changed(struct scheduler *scheduler, const struct registry_changes *changes,
                                uint64_t now_ms, struct effects *out)
{
    scheduler_note_changes(scheduler, changes);
    scheduler->planning.seen_units = scheduler->planning.seen_machines = 0;
    if (!scheduler->leads)
        return;
    scheduler_begin_turn(scheduler, now_ms, 0);
    scheduler->problems->unfit.changed_inputs |= fit_inputs_of(changes);
    if (changes->everything || changes->machines)
        machines_changed(scheduler, changes, out);
    if (changes->everything) {
        service_index_all(scheduler);
        scheduler_want_review(scheduler);
        for (struct host *host = scheduler->hosts; host != NULL; host = host->hh.next) {
            scheduler_mark_held(scheduler, host);
            problems_note_machine(scheduler->problems, host->id);
        }
    }
    if (changes->everything || changes->settings)
        settings_changed(scheduler, out);
    scheduler_note_addresses(scheduler, &changes->services);

    for (size_t i = 0; i < changes->units.count; i++)
        unit_changed(scheduler, changes, changes->units.items[i]);
    scheduler->rollouts->marked_version = registry_version(scheduler->registry);
    for (size_t i = 0; i < changes->credential_users.count; i++)
        scheduler_mark(scheduler, changes->credential_users.items[i])->environment = true;
    if (changes->credential_users.count > 0)
        prepare_requests_repeat(scheduler);
    for (size_t i = 0; i < changes->state_users.count; i++)
        scheduler_mark(scheduler, changes->state_users.items[i])->environment = true;
    scheduler_mark_templates(scheduler, changes);
    if (changes->units.count > 0)
        scheduler->placing.wanted = true;
    scheduler_end_turn(scheduler, now_ms, out);
}

void scheduler_place(struct scheduler *scheduler, const struct scheduler_request *request, uint64_t now_ms,
                     struct effects *out)
{
    scheduler_begin_turn(scheduler, now_ms, 0);
    scheduler_add_external(scheduler, request);
    scheduler_end_turn(scheduler, now_ms, out);
}

/* ---- questions ---- */

uint64_t scheduler_machine_silent_ms(const struct scheduler *scheduler, const char *machine_id,
                                     uint64_t now_ms)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL && now_ms > host->heard_ms ? now_ms - host->heard_ms : 0;
}

bool scheduler_machine_had(const struct scheduler *scheduler, const char *machine_id, const char *unit)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL && host->state == MACHINE_LOST && host_had(host, unit);
}

bool scheduler_machine_has(const struct scheduler *scheduler, const char *machine_id, const char *unit)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL && host_report(host, unit) != NULL && !host_has_stray(host, unit);
}

void scheduler_reports_each(const struct scheduler *scheduler, const char *from,
                            bool (*each)(const char *unit, const char *machine_id,
                                         const struct scheduler_report *report, void *data),
                            void *data)
{
    struct ordered_cursor at = host_index_seek(&scheduler->index, from);

    for (const struct holding *holding; (holding = ordered_next_pointer(&at)) != NULL;)
        HOST_FOREACH (host, &holding->hosts) {
            const struct scheduler_report *report = host_report(host, holding->unit);

            if (report != NULL && !each(holding->unit, host->id, report, data))
                return;
        }
}

bool scheduler_expects_machines(const struct scheduler *scheduler)
{
    return scheduler_first_expected(scheduler) != NULL;
}
