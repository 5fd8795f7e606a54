/* SPDX-License-Identifier: Apache-2.0 */
/* DELETE /machines/ID: removes a machine from the cluster. Its fleetd learns this, stops the cluster's
 * units, and can only return with a new join token. */
#include <config.h>

#include <errno.h>

#include "base/str.h"
#include "fleetd/api/machines/members.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/homes/replication.h"
#include "protocol/limits.h"

/* Counts the units that a drain would move. Global units run on every machine, and just stop. A drain also
 * leaves a replicated unit whose data stays available. */
static size_t count_placed(const struct api_request *request, const struct registry_machine *machine)
{
    const struct registry_unit *unit;
    size_t placed = 0;

    REGISTRY_FOREACH (unit, api_registry(request), INDEX_ON_MACHINE, machine->id)
        placed += !unit->requirements->global && streq(unit->target, machine->id) &&
                  (machine->availability != MACHINE_DRAINING ||
                   !replication_after_drain(api_scheduler(request), api_registry(request), unit, NULL)
                        .is_available);
    return placed;
}

static size_t count_voters(struct api_request *request, uint64_t server_id, bool *ret_votes)
{
    struct store_server servers[RAFT_SERVERS_MAX];
    size_t count = request->api->backend.servers(servers, RAFT_SERVERS_MAX, request->api->data), voters = 0;

    *ret_votes = false;
    for (size_t i = 0; i < count; i++) {
        voters += servers[i].role == SERVER_VOTER;
        *ret_votes = *ret_votes || (servers[i].role == SERVER_VOTER && servers[i].id == server_id);
    }
    return voters;
}

/* Returns an error if a person must first decide about the machine's units. */
static int check_units(struct api_request *request, const struct registry_machine *machine, struct err *err)
{
    size_t count;

    if (streq(api_query(request, "force"), "yes") ||
        scheduler_machine_state(api_scheduler(request), machine->id) == MACHINE_LOST)
        return 0;
    count = count_placed(request, machine);
    if (count == 0)
        return 0;
    return err_set(err, -EEXIST,
                   "machine %s has %zu unit%s: drain it first (fleetctl drain), or use --force; if its "
                   "fleetd is running, it then stops the units before they start elsewhere",
                   machine->hostname, count, count == 1 ? "" : "s");
}

int api_machine_delete(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    struct api *api = request->api;
    const struct registry_machine *machine = registry_machine(api_registry(request), request->name);
    Fleet__RemoveMachine body = FLEET__REMOVE_MACHINE__INIT;
    const struct voters_facts *facts;
    size_t voters;
    bool votes;
    int r;

    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, api_answer_done);
    if (machine == NULL || !machine->registered)
        return api_answer_error(request, 404, "machine %s does not exist", request->name);
    voters = count_voters(request, machine->server_id, &votes);
    r = check_units(request, machine, err);
    if (r >= 0 && votes && voters == 1)
        r = err_set(err, -EEXIST,
                    "machine %s is the only one that keeps the cluster's data: add another machine, and "
                    "wait until it votes (fleetctl list-members)",
                    machine->hostname);
    facts = api->backend.voters(api->data);
    if (r >= 0 && facts != NULL)
        r = voters_may_remove(facts, machine->server_id, err);
    if (r == -EAGAIN) /* The client's host repeats the request for some seconds. */
        return api_answer_error(request, 503, "%s", err->text);
    if (r < 0)
        return r;
    if (machine->server_id == api->backend.leader_id(api->data)) {
        /* The client's host passes the request to the next leader, which removes this machine. */

        r = api_hand_over(request, NULL, err);
        if (r < 0)
            return r;
        return api_answer_error(request, 503,
                                "the machine is the leader: leadership is being transferred first");
    }
    body.machine_id = request->name;
    return api_propose(request, &body.base, api_answer_done);
}
