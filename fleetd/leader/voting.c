/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/filestore/catalog/catalog.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/leader/members.h"
#include "fleetd/leader/relocation.h"
#include "fleetd/leader/sessions/succession.h"
#include "fleetd/leader/state.h"
#include "fleetd/scheduler/events/notes.h"
#include "protocol/limits.h"
#include "raftstore/registry/peers.h"
#include "raftstore/registry/reboots/reboots.h"
#include "raftstore/voters.h"

/* A server that was heard within this time takes part: servers answer several times a second. */
#define IN_TOUCH_MS 3000u

/* The time for the first contact with a server that was added. Its address may be wrong. */
#define BEGIN_MS 30000u

/* The time until leadership is offered again that no server has taken. Meanwhile the configuration cannot
 * change. */
#define GIVE_AWAY_MS 3000u

/* voting_step() is called once a second. After a longer pause this host stood still, and its timers say
 * nothing about the others. */
#define STANDSTILL_MS 3000u

/* Since when this leader has waited for a server. */
struct voting_wait {
    uint64_t server_id, since_ms;
};

struct voting {
    struct leader *leader;
    bool busy; /* A change of the Raft configuration is under way. */
    struct relocation *relocation;
    struct registry_event *event; /* For when that change is committed; NULL: it changes no vote. */
    uint64_t offered_ms;          /* When leadership was last offered to another server; 0: never. */
    uint64_t postponed_ms;        /* For succession_postpones(). */
    uint64_t stepped_ms;          /* When voting_step() was called last. */
    struct voting_wait waits[RAFT_SERVERS_MAX];
    size_t wait_count;

    /* The input for voters_plan(). */
    struct voters_facts facts;
    struct store_server servers[RAFT_SERVERS_MAX];
    struct voters_machine *machines;
    char *spread_by;
    char *host_role;
    bool all_trusted; /* Root of every host administers the cluster, so a copy of the data adds no rights. */
};

/* ---- how long nothing was heard ---- */

static uint64_t waiting_since(struct voting *voting, uint64_t server_id, uint64_t now)
{
    for (size_t i = 0; i < voting->wait_count; i++)
        if (voting->waits[i].server_id == server_id)
            return voting->waits[i].since_ms;
    if (voting->wait_count < RAFT_SERVERS_MAX)
        voting->waits[voting->wait_count++] = (struct voting_wait){server_id, now};
    return now;
}

static const struct store_server *find_server(const struct voting *voting, uint64_t id)
{
    for (size_t i = 0; i < voting->facts.server_count; i++)
        if (voting->servers[i].id == id && voting->servers[i].role != SERVER_SPARE)
            return &voting->servers[i];
    return NULL;
}

/* Forgets servers that have left the configuration. If they come back, their time starts anew. */
static void forget_waits(struct voting *voting)
{
    size_t kept = 0;

    for (size_t i = 0; i < voting->wait_count; i++)
        if (find_server(voting, voting->waits[i].server_id) != NULL)
            voting->waits[kept++] = voting->waits[i];
    voting->wait_count = kept;
}

/* How long this leader has not heard a server's store. The time before its leadership, or before the server
 * was added, does not count. */
static uint64_t store_silent_ms(struct voting *voting, const struct store_server *server, uint64_t now)
{
    uint64_t waited_ms;

    if (server == NULL || server->id == voting->facts.self)
        return 0;
    waited_ms = now - waiting_since(voting, server->id, now);
    return server->silent_ms < waited_ms ? server->silent_ms : waited_ms;
}

/* ---- how things are ---- */

static const char *value_of(const struct registry_machine *machine, const char *key)
{
    for (size_t i = 0; i < machine->label_count; i++)
        if (streq(machine->labels[i].key, key))
            return machine->labels[i].value;
    return "";
}

/* A change of the voters waits for the file store, as far as the server answers. */
static void describe_files(struct voting *voting, const struct store_server *server, uint64_t now,
                           struct voters_machine *ret)
{
    struct catalog *catalog = api_catalog(voting->leader->api);
    const struct catalog_view view = {.registry = store_registry(voting->leader->store),
                                      .servers = voting->servers,
                                      .server_count = voting->facts.server_count,
                                      .now_ms = now};

    ret->guards_files = catalog_needs_server(catalog, &view, server->id);
    if (server->role == SERVER_STANDBY && catalog_is_catching_up(catalog, &view, server->id))
        ret->ready = false;
}

static void describe(struct voting *voting, const struct registry_machine *machine, uint64_t now,
                     struct voters_machine *ret)
{
    const struct scheduler *scheduler = voting->leader->scheduler;
    const struct store_server *server = find_server(voting, machine->server_id);
    enum machine_state state = scheduler_machine_state(scheduler, machine->id);
    uint64_t silent_ms = store_silent_ms(voting, server, now);
    uint64_t silence_limit_ms = server != NULL && server->role == SERVER_VOTER ? IN_TOUCH_MS : BEGIN_MS;

    *ret = (struct voters_machine){
        .server_id = machine->server_id,
        .address = machine->cluster_address,
        .name = machine->hostname[0] != '\0' ? machine->hostname : machine->id,
        .value = voting->spread_by[0] != '\0' ? value_of(machine, voting->spread_by) : "",
        .wish = machine->vote,
        .leaving = machine->leaving,
        .trusted = voting->all_trusted || machine->trusted,
        .no_leader = machine->disable_engine,
        .alive = state == MACHINE_READY && silent_ms < silence_limit_ms && !machine->no_store,
        .present = state == MACHINE_READY,
        .lost = state == MACHINE_LOST || (machine->no_store && server == NULL),
        .away_ms =
            state == MACHINE_READY ? silent_ms : scheduler_machine_silent_ms(scheduler, machine->id, now),
    };
    ret->ready = ret->alive && server != NULL && server->caught_up && silent_ms < IN_TOUCH_MS;
    if (server != NULL && silent_ms < IN_TOUCH_MS)
        describe_files(voting, server, now, ret);
    /* Machines that the mass-failure brake holds, and machines that have not called this leader yet, are
     * waited for. */
    ret->gone = !ret->alive && state != MACHINE_MISSING && state != MACHINE_EXPECTED &&
                ret->away_ms >= voting->facts.grace_ms;
    /* A machine that reboots keeps its part in consensus, however short voters_grace is, and gets no new one.
     */
    if (machine_is_down_as_planned(machine))
        ret->alive = ret->ready = ret->lost = ret->gone = false;
    ret->gone = ret->gone && !machine_reboot_is(machine, REBOOT_SETTLING);
}

const struct voters_facts *voting_facts(struct voting *voting)
{
    struct leader *leader = voting->leader;
    struct voters_facts *facts = &voting->facts;
    const struct registry *registry;
    const struct registry_machine *const *machines;
    uint64_t now = now_ms();

    if (leader->store == NULL || !store_leads(leader->store))
        return NULL;
    registry = store_registry(leader->store);
    machines = registry_machines(registry, &facts->machine_count);
    free(voting->machines);
    free(voting->spread_by);
    free(voting->host_role);
    voting->machines = xcalloc(facts->machine_count, sizeof *voting->machines);
    voting->spread_by = registry_setting_text(registry, SETTING_VOTERS_SPREAD_BY);
    voting->host_role = registry_setting_text(registry, SETTING_HOST_ROLE);
    voting->all_trusted = registry_trusts_all(registry);
    facts->server_count = store_servers(leader->store, voting->servers, RAFT_SERVERS_MAX);
    facts->servers = voting->servers;
    facts->machines = voting->machines;
    facts->wanted = (unsigned)registry_setting_number(registry, SETTING_VOTERS);
    facts->self = local_machine_member(leader->machine)->server_id;
    facts->spread_by = voting->spread_by;
    facts->host_role = voting->host_role;
    facts->grace_ms = registry_setting_number(registry, SETTING_VOTERS_GRACE);
    forget_waits(voting);
    for (size_t i = 0; i < facts->machine_count; i++)
        describe(voting, machines[i], now, &voting->machines[i]);
    return facts;
}

/* ---- who is trusted ---- */

static void on_trusted(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                       void *data)
{
    struct voting *voting = data;

    voting->busy = false;
    if (outcome != STORE_APPLIED)
        log_warn("Cannot record the voters and standbys as trusted (%s); retrying", reason);
}

/* If machines are trusted one by one, marks all that have a copy of the data as trusted: a voter that was
 * replaced while it was away may be chosen again. Returns whether there were any. */
static bool trust_keepers(struct voting *voting)
{
    const struct registry *registry = store_registry(voting->leader->store);
    Fleet__MachineChange changes[RAFT_SERVERS_MAX], *list[RAFT_SERVERS_MAX];
    Fleet__ChangeMachines body = FLEET__CHANGE_MACHINES__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    if (registry_trusts_all(registry))
        return false;
    for (size_t i = 0; i < count && body.n_changes < RAFT_SERVERS_MAX; i++) {
        if (machines[i]->trusted || machines[i]->vote == VOTE_NEVER ||
            find_server(voting, machines[i]->server_id) == NULL ||
            peers_machine_of_server(registry, machines[i]->server_id) != machines[i])
            continue;
        list[body.n_changes] = &changes[body.n_changes];
        fleet__machine_change__init(&changes[body.n_changes]);
        changes[body.n_changes].machine_id = (char *)machines[i]->id;
        changes[body.n_changes].trusted = true;
        body.n_changes++;
    }
    if (body.n_changes == 0)
        return false;
    body.changes = list;
    command.if_term = store_term(voting->leader->store);
    command.body_case = FLEET__COMMAND__BODY_CHANGE_MACHINES;
    command.change_machines = &body;
    voting->busy = true;
    store_propose(voting->leader->store, &command, on_trusted, voting);
    return true;
}

/* ---- steps ---- */

static void end_event(struct voting *voting, bool happened)
{
    if (voting->event == NULL)
        return;
    if (happened)
        scheduler_note_event(voting->leader->scheduler, voting->event);
    registry_event_free(TAKE_PTR(voting->event));
}

static void on_changed(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                       void *data)
{
    struct voting *voting = data;

    voting->busy = false;
    end_event(voting, outcome == STORE_APPLIED);
    if (outcome != STORE_APPLIED) {
        log_warn("A change of the voters failed (%s); retrying", reason);
    } else if (!voting->leader->stopping) {
        /* Learn the members before the next step: it may take this host out of the consensus, and then the
         * list would be lost. */
        leader_learn_members(voting->leader);
        voting_step(voting); /* Takes the next step at once. */
    }
}

static const char *role_text(enum server_role role)
{
    switch (role) {
    case SERVER_VOTER: return "becomes a voter";
    case SERVER_STANDBY: return "becomes a standby";
    default: return "leaves the consensus";
    }
}

static const char *machine_of_server(const struct registry *registry, uint64_t server_id)
{
    const struct registry_removed *removed = registry_removed_server(registry, server_id);
    const struct registry_machine *machine = peers_machine_of_server(registry, server_id);

    if (machine != NULL)
        return machine->id;
    return removed != NULL ? removed->machine_id : "";
}

static void begin_event(struct voting *voting, const struct voters_plan *plan)
{
    const struct store_server *server = find_server(voting, plan->server_id);
    const bool voted = server != NULL && server->role == SERVER_VOTER;

    if (voted != (plan->role == SERVER_VOTER))
        voting->event = registry_event_copy(&(struct registry_event){
            .kind = voted ? EVENT_VOTER_REMOVED : EVENT_VOTER_ADDED,
            .machine_id = (char *)machine_of_server(store_registry(voting->leader->store), plan->server_id),
            .reason = (char *)plan->why});
}

static void change(struct voting *voting, const struct voters_plan *plan)
{
    _cleanup_(freep) char *reason = xasprintf("FLEET_REASON=%s", plan->why);

    log_message(LOG_INFO, log_fields(MESSAGE_VOTERS, reason), "%s %s: %s", plan->address,
                role_text(plan->role), plan->why);
    begin_event(voting, plan);
    voting->busy = true;
    store_change_server(voting->leader->store, plan->server_id, plan->address, plan->role, on_changed,
                        voting);
}

static void on_moved(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                     void *data)
{
    struct voting *voting = data;
    const char *address = local_machine_address(voting->leader->machine);
    _cleanup_(freep) char *why = xasprintf("FLEET_REASON=moved to %s", address);

    if (outcome == STORE_APPLIED)
        log_message(LOG_NOTICE, log_fields(MESSAGE_VOTERS, why),
                    "This host, the only voter, has moved to %s: the Raft log now has this address", address);
    on_changed(outcome, result, reason, data);
}

static void move_self(struct voting *voting)
{
    struct store *store = voting->leader->store;

    /* The registry may have the address of a copy with this machine id, while this host has not moved. */
    if (streq(store_own_address(store), local_machine_address(voting->leader->machine)) ||
        !relocation_is_safe(voting->relocation, store_own_address(store)))
        return;
    voting->busy = true;
    store_move_self(store, on_moved, voting);
}

static void offer(struct voting *voting, const struct voters_plan *plan)
{
    struct err err = {0};
    int r = voting_hand_over(voting, plan->heirs, plan->heir_count, &err);

    if (r >= 0)
        log_info("This host is transferring leadership: %s", plan->why);
}

void voting_step(struct voting *voting)
{
    struct leader *leader = voting->leader;
    const struct voters_facts *facts;
    struct voters_plan plan;
    uint64_t now = now_ms();

    if (voting->stepped_ms != 0 && now - voting->stepped_ms > STANDSTILL_MS)
        voting->wait_count = 0;
    voting->stepped_ms = now;
    if (voting->busy || leader->store == NULL || !store_leads(leader->store))
        return;
    succession_review(leader, &voting->postponed_ms);
    facts = voting_facts(voting);
    if (trust_keepers(voting))
        return;
    voters_plan(facts, &plan);
    switch (plan.act) {
    case VOTERS_CHANGE: change(voting, &plan); break;
    case VOTERS_HAND_OVER: offer(voting, &plan); break;
    case VOTERS_MOVE_SELF: move_self(voting); break;
    default: break;
    }
}

bool voting_is_busy(const struct voting *voting)
{
    return voting->busy;
}

int voting_hand_over(struct voting *voting, const uint64_t *server_ids, size_t count, struct err *err)
{
    uint64_t now = now_ms();

    if (voting->busy)
        return err_set(err, -EBUSY, "a change of the voters is under way: try again in a moment");
    if (voting->offered_ms != 0 && now - voting->offered_ms < GIVE_AWAY_MS)
        return err_set(err, -EBUSY, "a leadership transfer has just failed: try again in a moment");
    if (succession_postpones(voting->leader, "leadership transfers (a request for one is refused)",
                             &voting->postponed_ms))
        return err_set(err, -EBUSY,
                       "hosts are still connecting to a voter, so a leadership transfer could let leases "
                       "expire: try again in a moment");
    voting->offered_ms = now;
    store_hand_over(voting->leader->store, server_ids, count);
    return 0;
}

/* ---- life ---- */

struct voting *voting_new(struct leader *leader)
{
    struct voting *voting = NEW0(struct voting);

    voting->leader = leader;
    voting->spread_by = xstrdup("");
    voting->host_role = xstrdup("");
    voting->relocation = relocation_new(leader);
    return voting;
}

void voting_free(struct voting *voting)
{
    if (voting == NULL)
        return;
    end_event(voting, false);
    relocation_free(voting->relocation);
    free(voting->machines);
    free(voting->spread_by);
    free(voting->host_role);
    free(voting);
}

void voting_begin(struct voting *voting)
{
    voting->offered_ms = voting->postponed_ms = 0;
    voting->stepped_ms = 0;
    voting->wait_count = 0;
}
