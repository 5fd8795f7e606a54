/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/restore_points/closure.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/credentials.h"
#include "fleetd/scheduler/discovery/routes.h"
#include "fleetd/scheduler/placement/machine_facts.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/route_claims.h"
#include "units/name.h"

struct inquiry {
    const struct scheduler *scheduler;
    const struct registry_credential *table;
    enum closure result;
    struct err *why;
};

static void object(struct inquiry *q, enum closure found, const struct registry_unit *loader,
                   const char *machine_id)
{
    if (found <= q->result)
        return;
    q->result = found;
    (void)err_set(q->why, -EBUSY, "%s on %s has not confirmed that the routes are closed", loader->name,
                  scheduler_hostname(q->scheduler, machine_id));
}

/* A machine that is cut off from the leader may still reach the instances. */
static void judge_machine(struct inquiry *q, const struct registry_unit *loader,
                          const struct registry_machine *machine)
{
    const struct host *host = host_find(q->scheduler->hosts, machine->id);
    const struct scheduler_report *report = host_report(host, loader->name);

    if (host == NULL || host->state > MACHINE_SUSPECTED) {
        if (!machine->lost_confirmed && machine_may_have_run(q->scheduler->registry, loader, machine))
            object(q, CLOSURE_DOUBTFUL, loader, machine->id);
        return;
    }
    if (!scheduler_machine_wants(q->scheduler, machine->id, loader) && !copy_may_run(report))
        return;
    if (loader->desired != UNIT_STATE_LAUNCHED)
        object(q, CLOSURE_DOUBTFUL, loader, machine->id);
    else if (!copy_is_current(report, loader, scheduler_generation_on(host, loader)) ||
             !copy_serves(report) || report_lacks_value(report, q->table))
        object(q, CLOSURE_PENDING, loader, machine->id);
}

/* A proxy keeps its last configuration without the unit that loads the table. */
static void judge_parts(struct inquiry *q, const struct registry_unit *loader)
{
    _cleanup_(strlist_done) struct strlist parts = {0};

    route_add_proxy_parts(loader, &parts);
    for (size_t i = 0; i < parts.count; i++) {
        const struct registry_unit *part = registry_unit(q->scheduler->registry, parts.items[i]);

        if (part == NULL || part->desired != UNIT_STATE_LAUNCHED)
            continue;
        q->result = CLOSURE_DOUBTFUL;
        (void)err_set(q->why, -EBUSY, "%s runs without %s, which closes the routes", part->name,
                      loader->name);
    }
}

enum closure closure_judge(const struct scheduler *scheduler, const struct registry_point *point,
                           struct err *why)
{
    const struct registry *registry = scheduler->registry;
    struct inquiry q = {scheduler, registry_credential(registry, CREDENTIAL_ROUTES), CLOSURE_CONFIRMED, why};
    _cleanup_(strlist_done) struct strlist services = {0};
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);
    const struct registry_unit *loader;

    point_add_published(registry, point, &services);
    if (services.count == 0 || registry_index_count(registry, INDEX_PROXIES, "") == 0)
        return CLOSURE_CONFIRMED;
    if (point_check_proxies(registry, why) < 0)
        return CLOSURE_DOUBTFUL;
    if (!scheduler_routes_are_current(scheduler) || !registry_credential_is_set(q.table)) {
        (void)err_set(why, -EBUSY, "the route table was not updated");
        return CLOSURE_PENDING;
    }
    REGISTRY_FOREACH (loader, registry, INDEX_PROXIES, "") {
        if (unit_name_is_template(loader->name) || loader->requirements->job.ends)
            continue;
        if (loader->desired == UNIT_STATE_INACTIVE) {
            judge_parts(&q, loader);
            continue;
        }
        for (size_t i = 0; i < count; i++)
            judge_machine(&q, loader, machines[i]);
    }
    return q.result;
}
