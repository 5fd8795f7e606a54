/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/reboots/obstacles.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/liveness/unreachable.h"
#include "raftstore/registry/replicas.h"

static enum reboot_horizon horizon_of(const struct registry_reboot *reboot)
{
    return reboot->state == REBOOT_QUEUED ? HORIZON_DRAINING : HORIZON_REBOOTING;
}

/* Whether 'reboot' has to reckon with the other one. Two machines that are both being drained must not wait
 * for each other. */
static bool goes_before(const struct registry_reboot *other, const struct registry_reboot *reboot)
{
    return other != reboot && reboot_is_active(other) &&
           (other->state != REBOOT_DRAINING || reboot->state == REBOOT_QUEUED);
}

/* ---- the cluster ---- */

static const struct reboot_voter *voter_of(const struct reboot_consensus *consensus, const char *machine_id)
{
    for (size_t i = 0; i < consensus->voter_count; i++)
        if (streq(consensus->voters[i].machine_id, machine_id))
            return &consensus->voters[i];
    return NULL;
}

char *reboot_absence(const struct scheduler *scheduler, const struct reboot_consensus *consensus,
                     const struct registry_machine *machine)
{
    const struct host *host = host_find(scheduler->hosts, machine->id);
    const struct reboot_voter *voter = voter_of(consensus, machine->id);

    if (host->state != MACHINE_READY)
        return xasprintf("%s %s", machine->hostname, scheduler_silence_text(scheduler, host));
    if (host->shutdown != SHUTDOWN_NONE)
        return xasprintf("%s is shutting down", machine->hostname);
    if (host->health.systemd_lost)
        return xasprintf("systemd is unreachable on %s", machine->hostname);
    if (voter != NULL && !voter->is_current)
        return xasprintf("the voter %s has not caught up with the leader", machine->hostname);
    return NULL;
}

char *reboot_cluster_obstacle(const struct scheduler *scheduler, const struct reboot_consensus *consensus)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(scheduler->registry, &count);

    for (size_t i = 0; i < count; i++) {
        char *absence = reboot_is_active(machines[i]->reboot) || machines[i]->lost_confirmed
                            ? NULL
                            : reboot_absence(scheduler, consensus, machines[i]);

        if (absence != NULL)
            return absence;
    }
    for (const struct registry_unit *unit = registry_first_rollout(scheduler->registry); unit != NULL;
         unit = registry_next_rollout(unit))
        if (registry_rollout(unit)->state == ROLLOUT_RUNNING)
            return xasprintf("the rollout of %s is running", unit->name);
    if (scheduler->placing.off)
        return xstrdup("scheduling is disabled: the leader has disable_engine set");
    return consensus->is_changing ? xstrdup("the voters are being changed") : NULL;
}

/* ---- the machine ---- */

static char *job_obstacle(const struct scheduler *scheduler, const struct host *host)
{
    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->unit);

        if (unit != NULL && !copy_is_down(&entry->report) &&
            (copy_has_run(&entry->report) || scheduler_is_job(unit) ||
             (unit->requirements->job.ends && copy_phase(&entry->report) == PHASE_STARTING)))
            return xasprintf("the job %s is running on %s", unit->name,
                             scheduler_hostname(scheduler, host->id));
    }
    return NULL;
}

static char *vote_obstacle(const struct scheduler *scheduler, const struct reboot_consensus *consensus,
                           const struct registry_reboot *reboot)
{
    const size_t needed = consensus->voter_count / 2 + 1;
    size_t others = 0;

    for (size_t i = 0; i < consensus->voter_count; i++) {
        const struct reboot_voter *voter = &consensus->voters[i];
        const struct registry_reboot *other = registry_reboot(scheduler->registry, voter->machine_id);

        if (goes_before(other, reboot))
            return xasprintf("voters reboot one at a time, and %s is %s", other->hostname,
                             reboot_state_to_string(other->state));
        others += other != reboot && voter->is_current;
    }
    if (others >= needed || (reboot->allow_downtime && others + 1 == consensus->voter_count))
        return NULL;
    return xasprintf("without %s, %zu of %zu voters would respond, and the cluster needs %zu",
                     reboot->hostname, others, consensus->voter_count, needed);
}

char *reboot_machine_obstacle(const struct scheduler *scheduler, const struct reboot_consensus *consensus,
                              const struct registry_reboot *reboot)
{
    char *text =
        reboot_absence(scheduler, consensus, registry_machine(scheduler->registry, reboot->machine_id));

    if (text == NULL && voter_of(consensus, reboot->machine_id) != NULL)
        text = vote_obstacle(scheduler, consensus, reboot);
    if (text == NULL && streq(consensus->leader, reboot->machine_id) && !consensus->has_heir &&
        !reboot->allow_downtime)
        text = xasprintf("%s leads, and no other voter can take over", reboot->hostname);
    return text != NULL ? text : job_obstacle(scheduler, host_find(scheduler->hosts, reboot->machine_id));
}

/* ---- units ---- */

char *reboot_stranded_obstacle(const struct reboot_stops *stops)
{
    for (size_t i = 0; i < stops->count; i++)
        if (stops->items[i].is_stranded)
            return xasprintf("%s would stop, and %s", stops->items[i].unit->name, stops->items[i].reason);
    return NULL;
}

char *reboot_downtime_obstacle(const struct registry_reboot *reboot, const struct reboot_stops *stops)
{
    for (size_t i = 0; i < stops->count && !reboot->allow_downtime; i++)
        if (stops->items[i].is_downtime)
            return xasprintf("%s would be down, and no other instance is active: %s",
                             stops->items[i].unit->name, stops->items[i].reason);
    return NULL;
}

static const struct registry_reboot *first_before(const struct scheduler *scheduler,
                                                  const struct registry_reboot *reboot)
{
    REBOOT_FOREACH (other, scheduler->registry)
        if (goes_before(other, reboot))
            return other;
    return NULL;
}

/* As for planned moves (drains/budget.h), a replica that has no machine anyway does not count. */
static bool is_away(const struct scheduler *scheduler, const struct registry_reboot *reboot,
                    const struct registry_unit *replica)
{
    if (replica->desired != UNIT_STATE_LAUNCHED || streq(replica->target, reboot->machine_id))
        return false;
    if (replica->target[0] == '\0')
        return reboot_that_stops(scheduler, replica) != NULL;
    return !reboot_spares(scheduler, host_find(scheduler->hosts, replica->target), replica,
                          horizon_of(reboot));
}

/* Replicas that stay on one machine stop together, so they may always go if all others are active. */
static char *template_obstacle(const struct scheduler *scheduler, const struct registry_reboot *reboot,
                               const struct registry_unit *template, const struct reboot_stops *stops)
{
    const size_t limit =
        update_policy_parallel(&template->requirements->update, (unsigned)template->replicas.number_count);
    const struct registry_unit *replica, *example = NULL;
    size_t away = 0, stopping = 0;

    for (size_t i = 0; (replica = registry_rollout_instance(scheduler->registry, template, i)) != NULL; i++)
        if (is_away(scheduler, reboot, replica)) {
            example = replica;
            away++;
        }
    for (size_t i = 0; i < stops->count; i++)
        stopping += registry_replica_template(scheduler->registry, stops->items[i].unit->name) == template;
    if (example == NULL || away + (stopping > 0 ? stopping : 1) <= limit)
        return NULL;
    return xasprintf("%s is not available, and UpdateParallel= allows only %zu unavailable replica%s",
                     example->name, limit, limit == 1 ? "" : "s");
}

static bool is_among(const struct reboot_stops *stops, const struct registry_unit *unit)
{
    for (size_t i = 0; i < stops->count; i++)
        if (stops->items[i].unit == unit)
            return true;
    return false;
}

/* A replica that must stop before it starts elsewhere needs the budget, too. */
static char *replica_obstacle(const struct scheduler *scheduler, const struct registry_reboot *reboot,
                              const struct reboot_stops *stops)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(name_set_done) struct name_set seen = {0};
    char *text = NULL;

    reboot_add_active_units(scheduler, host_find(scheduler->hosts, reboot->machine_id), &names);
    for (size_t i = 0; i < names.count && text == NULL; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, names.items[i]);
        const struct registry_unit *template = registry_replica_template(scheduler->registry, unit->name);

        if (template != NULL && !unit->requirements->job.ends && !name_set_has(&seen, template->name) &&
            (!scheduler_may_hand_over(scheduler, unit) || is_among(stops, unit))) {
            name_set_add(&seen, template->name);
            text = template_obstacle(scheduler, reboot, template, stops);
        }
    }
    return text;
}

char *reboot_budget_obstacle(const struct scheduler *scheduler, const struct registry_reboot *reboot,
                             const struct reboot_stops *stops)
{
    const struct registry_reboot *other = first_before(scheduler, reboot);

    /* Even with --allow-downtime: the other instance may be down only for the other reboot. */
    for (size_t i = 0; i < stops->count && other != NULL; i++) {
        const struct registry_unit *unit = stops->items[i].unit;

        if (stops->items[i].is_downtime &&
            (!reboot->allow_downtime || unit->requirements->global || strchr(unit->name, '@') != NULL))
            return xasprintf("%s would be down while %s is %s", unit->name, other->hostname,
                             reboot_state_to_string(other->state));
    }
    return replica_obstacle(scheduler, reboot, stops);
}
