/* SPDX-License-Identifier: Apache-2.0 */
/* The machines of /overview, and the cluster's leader and voters. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/machines/machines.h"
#include "fleetd/api/overview/view.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/problems/problems.h"

struct listed {
    const struct registry_machine *machine;
    const char *state;
    bool is_ready;
};

struct voting {
    struct store_server servers[RAFT_SERVERS_MAX];
    size_t count;
    uint64_t leader;
};

static const char *role_of(const struct voting *voting, const struct registry_machine *machine)
{
    for (size_t i = 0; i < voting->count; i++)
        if (voting->servers[i].id == machine->server_id && voting->servers[i].role == SERVER_VOTER)
            return machine->server_id == voting->leader ? "leader" : "voter";
    return "host";
}

/* Those that are not ready come first. */
static int compare_listed(const void *left, const void *right)
{
    const struct listed *a = left, *b = right;
    const int by_name = strverscmp(a->machine->hostname, b->machine->hostname);

    if (a->is_ready != b->is_ready)
        return a->is_ready ? 1 : -1;
    return by_name != 0 ? by_name : strcmp(a->machine->id, b->machine->id);
}

static json_t *machine_json(const struct scheduler *scheduler, const struct voting *voting,
                            const struct listed *listed)
{
    const struct registry_machine *machine = listed->machine;
    json_t *json = json_object();
    struct plan_room room;

    http_json_set_text(json, "id", machine->id);
    http_json_set_text(json, "hostname", machine->hostname);
    http_json_set_text(json, "primaryIP", machine->public_ip);
    http_json_set_text(json, "version", machine->version);
    http_json_set_text(json, "state", listed->state);
    http_json_set_text(json, "availability", api_machine_availability(machine));
    http_json_set_text(json, "role", role_of(voting, machine));
    json_object_set_new(json, "rebootRequired",
                        json_boolean(scheduler_reboot_required(scheduler, machine->id)));
    api_machine_set_metadata(json, machine);
    if (scheduler_room(scheduler, machine->id, &room) && room.capacity.known) {
        http_json_set_count(json, "memory", room.capacity.memory);
        http_json_set_count(json, "reservedMemory", room.memory);
        http_json_set_count(json, "cpuPercent", room.capacity.cpu);
        http_json_set_count(json, "reservedCpuPercent", room.cpu);
    }
    return json;
}

static json_t *list_json(const struct overview_view *view, const struct unit_survey *survey,
                         const struct voting *voting, struct listed *listed, size_t count)
{
    struct overview_list list = {.items = json_array(), .max = OVERVIEW_MACHINES_MAX};

    qsort(listed, count, sizeof *listed, compare_listed);
    for (size_t i = 0; i < count && overview_list_has_room(&list); i++) {
        json_t *json = machine_json(api_scheduler(view->request), voting, &listed[i]);

        json_object_set_new(json, "instances",
                            overview_counts_json(unit_survey_counts_on(survey, listed[i].machine->id)));
        overview_list_add(&list, json);
    }
    return list.items;
}

void overview_add_machines(const struct overview_view *view, const struct unit_survey *survey, json_t *json)
{
    const struct api *api = view->request->api;
    const struct scheduler *scheduler = api_scheduler(view->request);
    struct voting voting = {.leader = api->backend.leader_id(api->data)};
    size_t count, chosen = 0, ready = 0, away;
    const struct registry_machine *const *machines = registry_machines(api_registry(view->request), &count);
    _cleanup_(freep) struct listed *listed = xcalloc(count, sizeof *listed);

    voting.count = api->backend.servers(voting.servers, RAFT_SERVERS_MAX, api->data);
    for (size_t i = 0; i < count; i++) {
        const char *state = api_machine_state(scheduler, machines[i]);

        if (machines[i]->server_id == voting.leader)
            json_object_set_new(json, "leader",
                                json_pack("{s:s, s:o}", "machineID", machines[i]->id, "hostname",
                                          http_json_text(machines[i]->hostname)));
        if ((view->machine_id[0] != '\0' && !streq(view->machine_id, machines[i]->id)) ||
            !overview_matches(view, machines[i]->hostname))
            continue;
        listed[chosen] = (struct listed){machines[i], state, streq(state, "ready")};
        ready += listed[chosen++].is_ready;
    }
    http_json_set_count(json, "machineCount", chosen);
    http_json_set_count(json, "machinesReady", ready);
    http_json_set_count(json, "voters", scheduler_voter_count(scheduler, &away));
    http_json_set_count(json, "votersAway", away);
    if (view->lists_machines)
        json_object_set_new(json, "machines", list_json(view, survey, &voting, listed, chosen));
}
