/* SPDX-License-Identifier: Apache-2.0 */
/* GET /members: the machines, which of them vote, what is changing among the voters, and which one leads.
 * POST /leadership hands leadership over. */
#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "fleetd/api/machines/machines.h"
#include "fleetd/api/machines/members.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"
#include "raftstore/registry/peers.h"

/* ---- the list ---- */

struct members {
    const struct api_request *request;
    struct store_server servers[RAFT_SERVERS_MAX];
    size_t server_count;
    bool seen[RAFT_SERVERS_MAX];
    uint64_t leader;
    char *spread_by;
};

static const char *role_word(enum server_role role)
{
    switch (role) {
    case SERVER_VOTER: return "voter";
    case SERVER_STANDBY: return "standby";
    default: return "host";
    }
}

static const char *preference_word(enum vote_wish wish)
{
    static const char *const words[] = {
        [VOTE_AUTOMATIC] = "automatic", [VOTE_ALWAYS] = "voter", [VOTE_NEVER] = "never"};

    return words[wish];
}

/* Only the leader hears all servers. A voter that has registered another address has lost its vote, however
 * recently it has responded. */
static bool is_unheard(const struct members *members, uint64_t server_id, const char *address)
{
    for (size_t i = 0; i < members->server_count; i++)
        if (members->servers[i].id == server_id)
            return !members->request->stale && server_id != members->leader &&
                   members->servers[i].role == SERVER_VOTER &&
                   (members->servers[i].silent_ms >= VOTERS_ANSWER_MS ||
                    (address[0] != '\0' && !streq(address, members->servers[i].address)));
    return false;
}

static json_t *server_json(const struct members *members, uint64_t server_id, const char *address,
                           enum server_role role)
{
    json_t *json = json_object();
    char id[17] = "";

    if (server_id != 0)
        snprintf(id, sizeof id, "%016" PRIx64, server_id);
    http_json_set_text(json, "serverID", id);
    http_json_set_text(json, "address", address);
    http_json_set_text(json, "role", role_word(role));
    json_object_set_new(json, "leader", json_boolean(members->leader != 0 && server_id == members->leader));
    http_json_set_if_true(json, "unreachable", is_unheard(members, server_id, address));
    return json;
}

static enum server_role take_role(struct members *members, uint64_t server_id)
{
    for (size_t i = 0; i < members->server_count; i++)
        if (members->servers[i].id == server_id) {
            members->seen[i] = true;
            return members->servers[i].role;
        }
    return SERVER_REMOVED;
}

static json_t *machine_json(struct members *members, const struct registry_machine *machine)
{
    json_t *json = server_json(members, machine->server_id, machine->cluster_address,
                               take_role(members, machine->server_id));

    http_json_set_text(json, "machineID", machine->id);
    http_json_set_text(json, "hostname", machine->hostname);
    http_json_set_text(json, "state", api_machine_state(api_scheduler(members->request), machine));
    http_json_set_text(json, "preference", preference_word(machine->vote));
    if (!registry_trusts_all(api_registry(members->request)) && !machine->trusted)
        json_object_set_new(json, "untrusted", json_true());
    if (members->spread_by[0] != '\0')
        http_json_set_text(json, "value", api_machine_label(machine, members->spread_by));
    http_json_set_if_true(json, "leaving", machine->leaving);
    return json;
}

/* Explains that there is no leader, and what a person can do. */
static void explain_no_leader(const struct members *members, size_t voters, struct strbuf *to)
{
    const char *separator = "";

    strbuf_addf(to,
                "there is no leader: nothing can be changed until %zu of these %zu voters are up and reach "
                "each other: ",
                voters / 2 + 1, voters);
    for (size_t i = 0; i < members->server_count; i++)
        if (members->servers[i].role == SERVER_VOTER) {
            strbuf_addf(to, "%s%s", separator, members->servers[i].address);
            separator = ", ";
        }
    strbuf_add(to, ". If they are permanently lost, see RECOVERY in fleetd(8); if their addresses have "
                   "changed, see CHANGED ADDRESSES");
}

/* Adds what is changing among the voters, or prevents a change. */
static void add_progress(const struct members *members, json_t *json)
{
    const struct api *api = members->request->api;
    const struct voters_facts *facts = api->backend.voters(api->data);
    _cleanup_(strbuf_done) struct strbuf text = {0};
    struct voters_plan plan;
    size_t voters = 0;

    for (size_t i = 0; i < members->server_count; i++)
        voters += members->servers[i].role == SERVER_VOTER;
    if (facts != NULL) {
        voters_plan(facts, &plan);
        strbuf_add(&text, plan.why);
    } else if (members->leader == 0 && voters > 0) {
        explain_no_leader(members, voters, &text);
    }
    if (text.size > 0)
        http_json_set_text(json, "doing", text.text);
}

/* A promotion may be in the leader's log only. A user who saw three voters then, and switched the leader off,
 * would have no majority. */
static void hide_uncommitted_votes(struct members *members)
{
    for (size_t i = 0; i < members->server_count; i++)
        if (members->servers[i].promoting && members->servers[i].role == SERVER_VOTER)
            members->servers[i].role = SERVER_STANDBY;
}

/* Lists the machines by id, then servers without a registered machine, which are joining or leaving. */
int api_members_get(struct api_request *request, struct err *err)
{
    struct api *api = request->api;
    struct members members = {.request = request, .leader = api->backend.leader_id(api->data)};
    const struct registry *registry = api_registry(request);
    size_t machine_count;
    const struct registry_machine *const *machines = registry_machines(registry, &machine_count);
    json_t *json = json_object(), *list = json_array();

    members.server_count = api->backend.servers(members.servers, RAFT_SERVERS_MAX, api->data);
    if (!request->stale)
        hide_uncommitted_votes(&members);
    members.spread_by = registry_setting_text(registry, SETTING_VOTERS_SPREAD_BY);
    for (size_t i = 0; i < machine_count; i++)
        json_array_append_new(list, machine_json(&members, machines[i]));
    for (size_t i = 0; i < members.server_count; i++) {
        const struct store_server *server = &members.servers[i];

        if (!members.seen[i])
            json_array_append_new(list, server_json(&members, server->id, server->address, server->role));
    }
    http_json_set_array(json, "members", list);
    http_json_set_count(json, "voters", registry_setting_number(registry, SETTING_VOTERS));
    http_json_set_text(json, "spreadBy", members.spread_by);
    if (!registry_trusts_all(registry))
        http_json_set_text(json, "trusted", "promoted");
    add_progress(&members, json);
    free(members.spread_by);
    return api_answer_json(request, json);
}

/* ---- leadership ---- */

int api_hand_over(const struct api_request *request, const struct registry_machine *to, struct err *err)
{
    const struct api *api = request->api;
    const struct voters_facts *facts = api->backend.voters(api->data);
    uint64_t heirs[RAFT_SERVERS_MAX];
    size_t count;
    int r;

    if (facts == NULL)
        return err_set(err, -EBUSY, "this machine is no longer the leader");
    r = voters_heirs(facts, to != NULL ? to->server_id : 0, heirs, &count, err);
    return r < 0 ? r : api->backend.hand_over(heirs, count, err, api->data);
}

/* Answers when the transfer begins; GET /members tells which machine leads afterwards. Leadership is
 * handed over only if the client knows the present leader. So a repeated request does no harm. */
int api_leadership_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    const struct registry_machine *to = NULL, *leader;
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    const char *from, *to_id; /* The old leader, and the new one; "": any machine. */
    const struct http_json_member members[] = {{"from", .text = &from}, {"to", .text = &to_id}};
    json_t *answer;
    int r = api_read_body(message, members, ARRAY_SIZE(members), &body, err);

    leader =
        peers_machine_of_server(api_registry(request), request->api->backend.leader_id(request->api->data));
    if (r >= 0 && to_id[0] != '\0')
        r = api_find_machine(api_registry(request), to_id, &to, err);
    if (r >= 0 && leader != NULL && streq(leader->id, from) && to != leader) {
        r = api_hand_over(request, to, err);
        request->current = r >= 0; /* No barrier is possible during the transfer. */
    }
    if (r < 0)
        return r;
    answer = json_object();
    http_json_set_text(answer, "leader", leader != NULL ? leader->id : "");
    return api_answer_json(request, answer);
}
