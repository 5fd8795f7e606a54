/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/reboots/preview.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/reboots/stops.h"
#include "raftstore/registry/reboots/reboots.h"
#include "raftstore/voters.h"

#define TRIALS_MAX 200u  /* Each machine takes a trial plan, and the leader does nothing else meanwhile. */
#define STOPS_MAX  1000u /* Listed, with and without downtime. */

struct preview {
    json_t *stops;
    size_t counts[2]; /* Without and with downtime. */
    char *first;      /* The first downtime, for people. */
};

/* 'unit' "": it is about the leader. */
static void add_stop(struct preview *preview, const struct registry_machine *machine, const char *unit,
                     const char *reason, bool is_downtime)
{
    if (is_downtime && preview->first == NULL)
        preview->first =
            xasprintf("%s would be down while %s reboots: %s",
                      unit[0] != '\0' ? unit : "the cluster's leader", machine->hostname, reason);
    if (preview->counts[is_downtime]++ < STOPS_MAX)
        json_array_append_new(preview->stops,
                              json_pack("{s:o, s:o, s:o, s:o, s:b}", "machineID", http_json_text(machine->id),
                                        "hostname", http_json_text(machine->hostname), "unit",
                                        http_json_text(unit), "reason", http_json_text(reason), "downtime",
                                        is_downtime));
}

static bool may_lead(const struct voters_facts *facts, uint64_t server_id)
{
    for (size_t i = 0; i < facts->machine_count; i++)
        if (facts->machines[i].server_id == server_id)
            return !facts->machines[i].no_leader;
    return false;
}

/* Why the cluster has no leader without this machine, even if all others are up; NULL: it has one. */
static const char *leaderless_reason(const struct voters_facts *facts, uint64_t server_id)
{
    size_t voters = 0, heirs = 0;
    bool votes = false;

    for (size_t i = 0; i < facts->server_count; i++) {
        const struct store_server *server = &facts->servers[i];

        voters += server->role == SERVER_VOTER;
        votes = votes || (server->role == SERVER_VOTER && server->id == server_id);
    }
    if (votes && voters < 3)
        return voters == 1
                   ? "it is the only voter; units with OnDisconnect=stop stop on all machines"
                   : "one voter alone is not a majority; units with OnDisconnect=stop stop on all machines";
    for (size_t i = 0; i < facts->server_count && votes; i++)
        heirs += facts->servers[i].role == SERVER_VOTER && facts->servers[i].id != server_id &&
                 may_lead(facts, facts->servers[i].id);
    return votes && heirs == 0 ? "the other voters must not lead (disable_engine)" : NULL;
}

static void add_units(struct preview *preview, const struct scheduler *scheduler,
                      const struct registry_machine *machine)
{
    _cleanup_(reboot_stops_done) struct reboot_stops stops;

    reboot_predict_stops(scheduler, machine->id, &stops);
    for (size_t i = 0; i < stops.count; i++)
        add_stop(preview, machine, stops.items[i].unit->name, stops.items[i].reason,
                 stops.items[i].is_downtime);
}

char *api_preview_reboots(const struct api_request *request, const struct strlist *machine_ids,
                          bool allows_downtime, json_t *answer)
{
    const struct voters_facts *facts = request->api->backend.voters(request->api->data);
    struct preview preview = {.stops = json_array()};
    size_t trials = 0, unchecked = 0;
    char *text;

    for (size_t i = 0; i < machine_ids->count; i++) {
        const struct registry_machine *machine =
            registry_machine(api_registry(request), machine_ids->items[i]);
        const char *reason = facts != NULL ? leaderless_reason(facts, machine->server_id) : NULL;

        if (machine->reboot != NULL && !allows_downtime) /* The request permits nothing new. */
            continue;
        if (reason != NULL)
            add_stop(&preview, machine, "", reason, true);
        /* While other machines are down, a plan says little about the time of this machine's turn. */
        if (registry_reboots_active(api_registry(request)) == 0 &&
            scheduler_machine_state(api_scheduler(request), machine->id) == MACHINE_READY &&
            trials++ < TRIALS_MAX)
            add_units(&preview, api_scheduler(request), machine);
        else
            unchecked++;
    }
    json_object_set_new(answer, "stops", preview.stops);
    http_json_set_count(answer, "unchecked", unchecked);
    if (preview.counts[true] <= 1)
        return preview.first;
    text = xasprintf("%s (and %zu more)", preview.first, preview.counts[true] - 1);
    free(preview.first);
    return text;
}
