/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/cluster_ports.h"

#include <stdio.h>

#include "base/alloc.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/feature_level.h"

const struct registry_machine *scheduler_take_port_check(struct scheduler *scheduler, uint64_t now_ms)
{
    struct host *first = NULL;

    if (!scheduler->leads || registry_level(scheduler->registry) < FEATURE_LEVEL_PORT_CHECKS)
        return NULL;
    for (struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        if (host->state == MACHINE_READY && !host->removed && host->port.due_ms <= now_ms &&
            (first == NULL || host->port.due_ms < first->port.due_ms))
            first = host;
    if (first == NULL)
        return NULL;
    first->port.due_ms = now_ms + PORT_CHECK_INTERVAL_MS;
    return registry_machine(scheduler->registry, first->id);
}

void scheduler_port_checked(struct scheduler *scheduler, const char *machine_id, const char *failure,
                            uint64_t now_ms)
{
    struct host *host = scheduler->leads ? host_find(scheduler->hosts, machine_id) : NULL;
    struct port_health *port;

    if (host == NULL)
        return;
    port = &host->port;
    if (failure != NULL)
        port->due_ms = now_ms + PORT_CHECK_AGAIN_MS;
    if (host->state != MACHINE_READY) /* A machine that is down has another problem. */
        return;
    port->is_open = failure == NULL;
    port->failures = failure != NULL ? port->failures + 1 : 0;
    snprintf(port->failure, sizeof port->failure, "%s", failure != NULL ? failure : "");
    if (failure != NULL || subject_find(scheduler->problems, SUBJECT_MACHINE, machine_id) != NULL)
        subject_enqueue(scheduler->problems, subject_get(scheduler->problems, SUBJECT_MACHINE, machine_id),
                        QUEUE_SOON, now_ms);
}

void problems_find_in_cluster_port(const struct host *host, struct findings *out)
{
    if (host->port.failures >= PORT_CHECK_FAILURES)
        findings_add(
            out, PROBLEM_PORT_UNREACHABLE, host->id,
            xasprintf("%s; if its fleetd stops, the machine counts as lost and its units run "
                      "twice: allow all traffic between the machines, in its firewall and in your provider's",
                      host->port.failure));
    else if (!host->port.is_open)
        findings_add_unknown(out, PROBLEM_PORT_UNREACHABLE, host->id);
}
