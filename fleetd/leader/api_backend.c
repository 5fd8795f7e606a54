/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/api_backend.h"

#include "base/times.h"
#include "fleetd/leader/effects/effects.h"
#include "fleetd/leader/state.h"
#include "fleetd/scheduler/events/notes.h"

static const struct registry *backend_registry(void *data)
{
    struct leader *leader = data;

    return store_registry(leader->store);
}

static const struct scheduler *backend_core(void *data)
{
    struct leader *leader = data;

    return leader->scheduler;
}

static bool backend_leads(void *data)
{
    struct leader *leader = data;

    return store_leads(leader->store);
}

static void backend_propose(const Fleet__Command *command, store_done *done, void *done_data, void *data)
{
    struct leader *leader = data;

    if (command->body_case == FLEET__COMMAND__BODY_SCHEDULE)
        leader_propose_schedule(leader, command, done, done_data);
    else
        store_propose(leader->store, command, done, done_data);
}

static void backend_barrier(store_done *done, void *done_data, void *data)
{
    struct leader *leader = data;

    store_barrier(leader->store, done, done_data);
}

static uint64_t backend_now_ms(void *data)
{
    return now_ms();
}

static uint64_t backend_wall_ms(void *data)
{
    return wall_ms();
}

static bool backend_secure(void *data)
{
    struct leader *leader = data;

    return !leader->config->insecure;
}

static size_t backend_servers(struct store_server *servers, size_t max, void *data)
{
    struct leader *leader = data;

    return store_servers(leader->store, servers, max);
}

static uint64_t backend_leader_id(void *data)
{
    struct leader *leader = data;

    return store_leader_id(leader->store);
}

static const char *backend_machine_id(void *data)
{
    const struct leader *leader = data;

    return local_machine_member(leader->machine)->machine_id;
}

static const struct voters_facts *backend_voters(void *data)
{
    struct leader *leader = data;

    return voting_facts(leader->voting);
}

static int backend_hand_over(const uint64_t *server_ids, size_t count, struct err *err, void *data)
{
    struct leader *leader = data;

    return voting_hand_over(leader->voting, server_ids, count, err);
}

static uint64_t backend_ask(const char *machine_id, Fleet__HostRequest *request, uint64_t timeout_ms,
                            host_queries_done *done, void *done_data, struct err *err, void *data)
{
    struct leader *leader = data;

    return downlink_ask(leader->downlink, machine_id, request, timeout_ms, done, done_data, err);
}

static void backend_ask_cancel(uint64_t id, void *data)
{
    struct leader *leader = data;

    downlink_ask_cancel(leader->downlink, id);
}

static void backend_place(const struct scheduler_request *request, void *data)
{
    struct leader *leader = data;
    struct effects effects = {0};

    scheduler_place(leader->scheduler, request, now_ms(), &effects);
    leader_carry_out(leader, &effects);
}

static void backend_note(const struct registry_event *event, void *data)
{
    struct leader *leader = data;

    scheduler_note_event(leader->scheduler, event);
}

const struct api_backend leader_api_backend = {
    .registry = backend_registry,
    .scheduler = backend_core,
    .leads = backend_leads,
    .propose = backend_propose,
    .barrier = backend_barrier,
    .now_ms = backend_now_ms,
    .wall_ms = backend_wall_ms,
    .secure = backend_secure,
    .servers = backend_servers,
    .leader_id = backend_leader_id,
    .machine_id = backend_machine_id,
    .voters = backend_voters,
    .hand_over = backend_hand_over,
    .ask = backend_ask,
    .ask_cancel = backend_ask_cancel,
    .place = backend_place,
    .note = backend_note,
};
