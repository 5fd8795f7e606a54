/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/problems.h"

#include <stdio.h>
#include <string.h>

#include "fleetd/scheduler/problems/low_disks.h"
#include "fleetd/scheduler/problems/machines.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "raftstore/registry/feature_level.h"
#include "units/quadlet/quadlet.h"

const struct problem *scheduler_problems(const struct scheduler *scheduler, enum problem_kind kind)
{
    return scheduler->problems->open[kind];
}

size_t scheduler_problem_count(const struct scheduler *scheduler, enum problem_kind kind)
{
    return scheduler->problems->open_count[kind];
}

size_t scheduler_affected_units(const struct scheduler *scheduler, const struct problem *problem, size_t max,
                                struct strlist *names)
{
    const struct subject *machine = subject_find(scheduler->problems, SUBJECT_MACHINE, problem->machine_id);

    if (machine == NULL ||
        (problem->kind != PROBLEM_MACHINE_LOST && problem->kind != PROBLEM_MACHINE_MISSING &&
         problem->kind != PROBLEM_MACHINE_HUNG))
        return 0;
    for (const struct subject *unit = machine->affected; unit != NULL && names->count < max;
         unit = unit->affected_next)
        strlist_add(names, unit->name);
    return machine->affected_count;
}

/* ---- machines ---- */

/* Keeps only printable ASCII. */
static void copy_error(char *to, size_t size, const char *from)
{
    for (size_t i = 0; i + 1 < size && from[i] != '\0'; i++)
        to[i] = (char)(from[i] >= ' ' && from[i] <= '~' ? from[i] : '?');
}

/* Not at once: a machine may send any number of heartbeats. */
static void examine_soon(struct scheduler *scheduler, const char *machine_id)
{
    subject_enqueue(scheduler->problems, subject_get(scheduler->problems, SUBJECT_MACHINE, machine_id),
                    QUEUE_SOON, scheduler->now_ms);
}

/* Copies an address or a key of fleet.conf that a machine has sent. Any other text is left out. */
static void copy_word(char to[HOST_IP_SIZE], const char *word)
{
    const size_t size = strspn(word, "0123456789abcdefghijklmnopqrstuvwxyzABCDEF.:_");

    if (size < HOST_IP_SIZE && word[size] == '\0')
        memcpy(to, word, size + 1);
}

void scheduler_set_health(struct scheduler *scheduler, const char *machine_id,
                          const Fleet__HostHealth *message)
{
    struct host *host = scheduler->leads ? host_find(scheduler->hosts, machine_id) : NULL;
    struct host_health health = {.known = true};

    if (host == NULL)
        return;
    if (message != NULL) {
        health.systemd_lost = message->systemd_lost;
        health.disk_low = message->disk_low;
        health.disk_free = message->disk_free;
        copy_error(health.full_disk, sizeof health.full_disk, message->full_disk);
        health.full_disk_free = message->full_disk_free;
        health.claims_spares = message->claims_spares;
        low_disk_take_uses(scheduler, machine_id, message, &health);
        health.routed_ranges = message->routed_ranges;
        health.reboot_required = message->reboot_required;
        health.private_ports = message->private_ports;
        health.all_ports = message->all_ports;
        health.open_ports = message->open_ports;
        copy_error(health.ports_error, sizeof health.ports_error, message->ports_error);
        copy_error(health.findings, sizeof health.findings, message->findings);
        health.findings_pending = message->findings_pending;
        health.renewal_overdue = problems_renewal_is_overdue(scheduler, message->certificate_end_wall_ms);
        copy_word(health.lost_ip, message->lost_ip);
        copy_word(health.lost_ip_key, message->lost_ip_key);
        copy_word(health.present_ip, message->present_ip);
    }
    if (health.systemd_lost != host->health.systemd_lost || low_disk_has_changed(&host->health, &health) ||
        health.renewal_overdue != host->health.renewal_overdue ||
        health.open_ports != host->health.open_ports ||
        !streq(health.ports_error, host->health.ports_error) ||
        !streq(health.lost_ip, host->health.lost_ip) ||
        !streq(health.lost_ip_key, host->health.lost_ip_key) ||
        !streq(health.present_ip, host->health.present_ip) ||
        !streq(health.findings, host->health.findings) ||
        ((!host->health.known || health.findings_pending != host->health.findings_pending) &&
         subject_find(scheduler->problems, SUBJECT_MACHINE, machine_id) != NULL))
        examine_soon(scheduler, machine_id);
    host->health = health;
}

void scheduler_set_clock(struct scheduler *scheduler, const char *machine_id, const struct clock_error *error)
{
    struct host *host = scheduler->leads ? host_find(scheduler->hosts, machine_id) : NULL;

    if (host == NULL)
        return;
    if (error->ahead_ms != host->diagnosis.clock_ahead_ms ||
        (!host->diagnosis.knows_clock &&
         subject_find(scheduler->problems, SUBJECT_MACHINE, machine_id) != NULL))
        examine_soon(scheduler, machine_id);
    host->diagnosis.knows_clock = true;
    host->diagnosis.clock_ahead_ms = error->ahead_ms;
    host->diagnosis.is_clock_of_majority = error->of_majority;
}

void scheduler_set_trouble(struct scheduler *scheduler, const char *machine_id, const char *trouble)
{
    struct host *host = scheduler->leads ? host_find(scheduler->hosts, machine_id) : NULL;

    if (host == NULL || streq(host->diagnosis.trouble, trouble))
        return;
    snprintf(host->diagnosis.trouble, sizeof host->diagnosis.trouble, "%s", trouble);
    examine_soon(scheduler, machine_id);
}

bool scheduler_knows_health(const struct scheduler *scheduler, const char *machine_id)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL && host->state == MACHINE_READY && host->health.known;
}

uint32_t scheduler_routed_ranges(const struct scheduler *scheduler)
{
    uint32_t ranges = 0;

    for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        ranges |= host->health.routed_ranges;
    return ranges;
}

const char *scheduler_ports_obstacle(const struct scheduler *scheduler,
                                     const struct registry_machine *machine)
{
    const struct host *host = host_find(scheduler->hosts, machine->id);
    const uint64_t setting = registry_setting_number(scheduler->registry, SETTING_PRIVATE_PORTS);
    bool is_concerned = setting == PRIVATE_PORTS_ALL || (host != NULL && host->health.all_ports);

    for (size_t i = 0; i < machine->configured_label_count; i++)
        is_concerned = is_concerned || streq(machine->configured_labels[i].key, QUADLET_MACHINE_KEY);
    if (!machine->registered || !is_concerned ||
        registry_level(scheduler->registry) < FEATURE_LEVEL_PRIVATE_PORTS)
        return NULL;
    if (host == NULL || !scheduler_knows_health(scheduler, machine->id))
        return "it does not respond";
    if (host->health.private_ports != (setting != PRIVATE_PORTS_NO) ||
        host->health.all_ports != (setting == PRIVATE_PORTS_ALL))
        return "it has not confirmed the setting";
    return host->health.ports_error[0] != '\0' ? host->health.ports_error : NULL;
}

bool scheduler_reboot_required(const struct scheduler *scheduler, const char *machine_id)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL && host->health.reboot_required;
}

/* ---- the cluster ---- */

size_t scheduler_voter_count(const struct scheduler *scheduler, size_t *ret_away)
{
    *ret_away =
        scheduler_problem_count(scheduler, PROBLEM_VOTER_AWAY) + problems_count_rebooting_voters(scheduler);
    return scheduler->problems->cluster_health.voter_count;
}

bool scheduler_is_settled(const struct scheduler *scheduler)
{
    const struct problems *problems = scheduler->problems;

    for (const struct registry_unit *unit = registry_first_rollout(scheduler->registry); unit != NULL;
         unit = registry_next_rollout(unit))
        if (registry_rollout(unit)->state == ROLLOUT_RUNNING)
            return false;
    HOST_FOREACH (host, &scheduler->index.silent)
        if (host->state == MACHINE_SUSPECTED && !host->removed)
            return false;
    return !scheduler->detector.expecting && problems->pending_count == 0 &&
           problems->queues[QUEUE_NOW] == NULL && problems->queues[QUEUE_SOON] == NULL;
}

bool scheduler_is_gathering(const struct scheduler *scheduler, uint64_t now_ms)
{
    return scheduler->detector.expecting && now_ms < scheduler->placing.gather_until_ms;
}
