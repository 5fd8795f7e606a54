/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/restore_points/preparation.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/prepare/requests.h"
#include "fleetd/scheduler/rollouts/prepare_gate.h"

/* NULL: the instance keeps the file that its machine has, or does not run afterwards. */
static const struct registry_content *next_content(const struct registry *registry,
                                                   const struct registry_point *point,
                                                   const struct registry_unit *instance)
{
    const struct registry_unit *owner = registry_history_owner(registry, instance);
    const struct point_unit *entry = name_map_get(&point->units, owner->name);
    const struct registry_content *earlier = point_earlier_content(registry, point, instance);

    if (entry == NULL || instance->desired == UNIT_STATE_INACTIVE)
        return NULL;
    if (!point_is_returning(point))
        return entry->is_changed || entry->is_waiting || point_stops_units(point)
                   ? registry_wanted_content(owner)
                   : NULL;
    if (instance->requirements->job.run_once && instance->desired == UNIT_STATE_LAUNCHED)
        return NULL;
    if (entry->is_switched && entry->state == UNIT_STATE_INACTIVE) /* The return unloads it. */
        return NULL;
    return earlier != instance->content || point_stops_units(point) ? earlier : NULL;
}

static int prepare_on(struct scheduler *scheduler, const struct registry_point *point,
                      const struct host *host, const struct registry_unit *unit,
                      const struct registry_content *content, struct err *why)
{
    const struct prepare_request *request = prepare_request_find(scheduler, unit->name, "");

    if (host->state > MACHINE_SUSPECTED || !scheduler_machine_wants(scheduler, host->id, unit))
        return 1;
    /* A unit has one request, and that of its move comes first. It says nothing of another revision, which is
     * then prepared after the stop. */
    if (request == NULL || request->since != 0)
        request = prepare_request_make(scheduler, host, unit, content->hash, point->id);
    else if (request->state != REQUEST_RUNNING && !prepare_request_is_for(request, host, content->hash))
        return 1;
    if (request != NULL && request->state == REQUEST_DONE)
        return 1;
    if (request != NULL && request->state == REQUEST_FAILED)
        return err_set(why, -EIO, "cannot prepare %s on %s: %s", unit->name,
                       scheduler_hostname(scheduler, host->id), request->text);
    (void)err_set(why, -EAGAIN, "preparing %s on %s%s%s", unit->name, scheduler_hostname(scheduler, host->id),
                  request != NULL && request->text[0] != '\0' ? ": " : "",
                  request != NULL ? request->text : "");
    return 0;
}

/* A revision that may need another machine is prepared there, after the stop. */
static int prepare_unit(struct scheduler *scheduler, const struct registry_point *point,
                        const struct registry_unit *unit, struct err *why)
{
    const struct registry_content *content = next_content(scheduler->registry, point, unit);
    _cleanup_(host_list_done) struct host_list hosts = {0};
    int result = 1;

    if (content == NULL || !registry_requirements(unit, content)->prepare.needed ||
        !rollout_selects_same_machines(unit->requirements, registry_requirements(unit, content)))
        return 1;
    if (unit->target[0] == '\0' && !unit->requirements->global &&
        (scheduler->placing.wanted || scheduler->proposals[PROPOSAL_SCHEDULE].in_flight) &&
        !scheduler->placing.off) {
        (void)err_set(why, -EAGAIN, "placing %s", unit->name);
        return 0;
    }
    hosts = scheduler_hosts_of(scheduler, unit->name);
    HOST_FOREACH (host, &hosts) {
        struct err own = {0};
        const int r = prepare_on(scheduler, point, host, unit, content, &own);

        if (r < result) {
            result = r;
            *why = own;
        }
    }
    return result;
}

int point_prepare(struct scheduler *scheduler, const struct registry_point *point, struct err *why)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    int result = 1;

    point_add_instances(scheduler->registry, point->set, &names);
    for (size_t i = 0; i < names.count; i++) {
        struct err own = {0};
        const int r =
            prepare_unit(scheduler, point, registry_unit(scheduler->registry, names.items[i]), &own);

        if (r < result) {
            result = r;
            *why = own;
        }
    }
    return result;
}

void point_end_preparations(struct scheduler *scheduler, uint64_t point_id)
{
    NAME_MAP_FOREACH (struct prepare_request, request, scheduler_requests(scheduler))
        if (request->since == point_id)
            prepare_request_end(scheduler, request);
}
