/* SPDX-License-Identifier: Apache-2.0 */
/* The rest of raftstore/store.h, over the simulated consensus (sim-consensus.c). */
#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/times.h"
#include "protocol/limits.h"
#include "tests/sim/sim-consensus.h"

#define CATCH_UP_MS    5000u
#define VOTER_HEARD_MS 5000u

int store_open(uv_loop_t *loop, struct port *port, const struct store_config *config,
               const struct store_callbacks *callbacks, void *data, struct store **ret, struct err *err)
{
    struct store *store = NEW0(struct store);

    *store = (struct store){.host = loop->data,
                            .callbacks = *callbacks,
                            .data = data,
                            .server_id = config->server_id,
                            .registry = registry_new(),
                            .snapshot_every = 10 + sim_random(40),
                            .heard_ms = sim.now_ms};
    store->life = store->host->lives;
    store->host->store = store;
    sim_draw_timeout(store);
    if (config->bootstrap && raft.configured_count == 0 && raft.entry_count == 0) {
        struct server server = {.server_id = config->server_id,
                                .host = sim_host_by_address(config->address),
                                .role = SERVER_VOTER};

        snprintf(server.address, sizeof server.address, "%s", config->address);
        sim_set_server(&server);
        store->timeout_ms = 0; /* The only server is elected at once. */
        store->heard_ms = sim.now_ms - 2 * ELECTION_MS;
    }
    sim_after(1, SIM_FLEETD, store->host, sim_on_tick, store);
    *ret = store;
    sim_restore(store);
    return 0;
}

const struct registry *store_registry(const struct store *store)
{
    return store->registry;
}

void store_changes_take(struct store *store, struct registry_changes *ret)
{
    registry_changes_take(store->registry, ret);
}

/* ---- proposals ---- */

void store_propose(struct store *store, const Fleet__Command *command, store_done *done, void *data)
{
    Fleet__Command stamped = *command;
    struct entry entry = {.kind = ENTRY_COMMAND, .term = store->term};
    const char *why = NULL;

    stamped.format = COMMAND_FORMAT;
    stamped.wall_ms = wall_ms();
    if (store->closing)
        why = "fleetd is stopping";
    else if (store->host->disk_full)
        why = "the disk is full";
    else if (!store->leads || (command->if_term != 0 && command->if_term != store->term))
        why = "this host does not lead (any more)";
    else if (sim_dies_here())
        why = "dead";
    else if (command_encode(&stamped, &entry.bytes, &entry.size) < 0)
        why = "the request exceeds the limit of one command (1 MiB)";
    if (why != NULL) {
        sim_finish(store, done, data, STORE_REFUSED, NULL, why);
        return;
    }
    sim.actions += sim.calm;
    sim_law_proposed(store->host, store_registry(store), command);
    sim_propose(store, entry, done, data);
}

/* Each proposal gets its place in the log at once. */
bool store_has_queued(const struct store *store)
{
    return false;
}

void store_barrier(struct store *store, store_done *done, void *data)
{
    struct proposal *wait = NEW0(struct proposal);

    wait->done = done;
    wait->data = data;
    DL_APPEND(store->barriers, wait);
    if (store->role == STORE_LEADER)
        sim_after(1 + sim_random(5), SIM_FLEETD, store->host, sim_on_ready, store->host);
    else
        sim_answer_barriers(store, STORE_REFUSED, "this host does not lead (any more)");
}

/* ---- questions ---- */

enum store_role store_role(const struct store *store)
{
    return store->role;
}

bool store_leads(const struct store *store)
{
    return store->leads;
}

uint64_t store_term(const struct store *store)
{
    return store->term;
}

uint64_t store_leader_id(const struct store *store)
{
    return store->leader_id;
}

const char *store_leader_address(const struct store *store)
{
    return store->leader_address;
}

size_t store_servers(const struct store *store, struct store_server *servers, size_t max)
{
    size_t count = raft.configured_count < max ? raft.configured_count : max;

    for (size_t i = 0; i < count; i++) {
        bool here = store->leads && sim_takes_part(store->host, &raft.configured[i]);

        if (here)
            raft.configured[i].heard_ms = sim.now_ms;
        servers[i] = (struct store_server){.id = raft.configured[i].server_id,
                                           .address = raft.configured[i].address,
                                           .role = raft.configured[i].role,
                                           .caught_up = here,
                                           .silent_ms = sim.now_ms - raft.configured[i].heard_ms};
    }
    return count;
}

void store_stats(const struct store *store, struct store_stats *ret)
{
    *ret = (struct store_stats){0};
}

/* ---- changes of the configuration ---- */

struct refusal {
    struct sim_host *host;
    store_done *done;
    void *data;
};

static void on_not_caught_up(void *data, bool lost)
{
    struct refusal *refusal = data;

    if (!lost)
        refusal->done(STORE_REFUSED, NULL, "the server does not catch up, or cannot be reached",
                      refusal->data);
    free(refusal);
}

/* Checks law 10 when a vote is taken away. fleetd/leader/voting.c decides for how long a silent server is
 * still relied on. */
static void check_votes_left(const struct store *store, uint64_t id)
{
    const struct server *loses = sim_find_server(id);
    size_t left = 0, heard = 0;

    if (loses == NULL || loses->role != SERVER_VOTER)
        return;
    for (size_t i = 0; i < raft.configured_count; i++) {
        if (raft.configured[i].role != SERVER_VOTER || &raft.configured[i] == loses)
            continue;
        left++;
        heard += sim.now_ms - raft.configured[i].heard_ms <= VOTER_HEARD_MS ||
                 sim_takes_part(store->host, &raft.configured[i]);
    }
    if (left == 0)
        sim_fail("law 10: the last voter loses its vote");
    if (sim_takes_part(store->host, loses) && 2 * heard <= left)
        sim_fail("law 10: %s loses its vote, and of the %zu that are left only %zu answer", loses->host->name,
                 left, heard);
}

void store_change_server(struct store *store, uint64_t id, const char *address, enum server_role role,
                         store_done *done, void *data)
{
    struct entry entry = {.kind = ENTRY_SERVER, .term = store->term};
    struct server server = {.server_id = id, .host = sim_host_by_address(address), .role = role};

    snprintf(server.address, sizeof server.address, "%s", address);
    sim.actions += sim.calm;
    if (!store->leads || store->closing) {
        sim_finish(store, done, data, STORE_REFUSED, NULL, "this host does not lead (any more)");
    } else if (store->host->disk_full) {
        sim_finish(store, done, data, STORE_REFUSED, NULL, "the disk is full");
    } else if (role == SERVER_VOTER && !sim_takes_part(store->host, &server)) {
        struct refusal *refusal = NEW0(struct refusal);

        *refusal = (struct refusal){store->host, done, data};
        sim_after(CATCH_UP_MS, SIM_FLEETD, store->host, on_not_caught_up, refusal);
    } else {
        sim_note(store->host, "raft: %s becomes %d", address, (int)role);
        if (role != SERVER_VOTER)
            check_votes_left(store, id);
        entry.server = xmemdup(&server, sizeof server);
        sim_propose(store, entry, done, data);
    }
}

/* ---- parts that are not simulated ---- */

/* This model of consensus does not use connections. */
const struct conn_callbacks *store_accept(struct store *store, const Fleet__Hello *hello, void **ret_data)
{
    return NULL;
}

/* No simulated host changes its address. */
/* A simulated host keeps its address while fleetd runs. */
void store_set_address(struct store *store, const char *address)
{
    abort();
}

const char *store_own_address(const struct store *store)
{
    const struct server *self = sim_find_server(store->server_id);

    return self != NULL ? self->address : "";
}

const char *store_moved_to(const struct store *store, uint64_t server_id, const char *address)
{
    return NULL;
}

void store_move_self(struct store *store, store_done *done, void *data)
{
    sim_finish(store, done, data, STORE_REFUSED, NULL, "no host moves");
}

/* A host without room for the data has no server. */
int store_check_room(const char *directory, struct err *err)
{
    if (!sim.current->disk_full || sim_random(2) == 0)
        return 0;
    return err_set(err, -ENOSPC, "there is no room");
}

/* A removed server does not campaign in this model anyway. */
void store_retire(struct store *store)
{
}

/* No simulated host has a log to discard. */
uint64_t store_leader_silent_ms(const struct store *store)
{
    return UINT64_MAX;
}

/* No simulated cluster is recovered. */
bool store_has_log(const struct store *store)
{
    return false;
}

bool store_directory_has_log(const char *directory)
{
    return false;
}

int store_remove_discarded_log(const char *directory, uint64_t server_id, struct err *err)
{
    return 0;
}
