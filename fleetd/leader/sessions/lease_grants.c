/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetd/leader/state.h"

/* The least time between two barriers, as a part of the time between two heartbeats. Each barrier is a write
 * to the disks of a majority. */
#define BARRIERS_PER_HEARTBEAT 4u

struct lease_request {
    char machine_id[MACHINE_ID_SIZE];
    uint64_t session_id, sequence, heard_ms;
};

struct lease_grants {
    struct leader *leader;
    struct lease_request *asked; /* Requests that wait for the next barrier. */
    size_t asked_count, asked_capacity;
    struct lease_request *waiting; /* Requests that wait for the barrier that is under way. */
    size_t waiting_count;
    bool urgent; /* One of the requests cannot wait for others to share its barrier. */
    bool in_flight;
    uint64_t begun_ms; /* When the last barrier began. */
    uint64_t round;    /* Counts the leaderships. A barrier of an earlier one grants nothing. */
    uint64_t barrier_round;
};

struct lease_grants *lease_grants_new(struct leader *leader)
{
    struct lease_grants *lease_grants = NEW0(struct lease_grants);

    lease_grants->leader = leader;
    return lease_grants;
}

void lease_grants_free(struct lease_grants *lease_grants)
{
    if (lease_grants == NULL)
        return;
    free(lease_grants->asked);
    free(lease_grants->waiting);
    free(lease_grants);
}

static void grant(struct leader *leader, const struct lease_request *request)
{
    Fleet__Heartbeat answer = FLEET__HEARTBEAT__INIT;
    const Fleet__SessionDown *message = SESSION_DOWN(HEARTBEAT, .heartbeat = &answer);

    answer.sequence = request->sequence;
    answer.lease_ms =
        scheduler_lease_grant(leader->scheduler, request->machine_id, request->session_id, request->heard_ms);
    if (answer.lease_ms == 0)
        return;
    if (request->session_id != 0)
        downlink_send(leader->downlink, request->machine_id, message);
    else
        downlink_send_invited(leader->downlink, request->machine_id, request->heard_ms, message);
}

static void on_barrier(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                       void *data)
{
    struct lease_grants *lease_grants = data;

    lease_grants->in_flight = false;
    if (outcome == STORE_APPLIED && lease_grants->barrier_round == lease_grants->round)
        for (size_t i = 0; i < lease_grants->waiting_count; i++)
            grant(lease_grants->leader, &lease_grants->waiting[i]);
    free(TAKE_PTR(lease_grants->waiting));
    lease_grants->waiting_count = 0;
}

uint64_t lease_grants_deadline_ms(const struct lease_grants *lease_grants)
{
    uint64_t apart_ms =
        lease_grants->leader->config->agent_ttl_ms / HEARTBEATS_PER_TTL / BARRIERS_PER_HEARTBEAT;

    if (lease_grants->asked_count == 0 || lease_grants->in_flight)
        return UINT64_MAX;
    return lease_grants->urgent ? 0 : lease_grants->begun_ms + apart_ms;
}

void lease_grants_step(struct lease_grants *lease_grants)
{
    if (lease_grants_deadline_ms(lease_grants) > now_ms())
        return;
    lease_grants->waiting = TAKE_PTR(lease_grants->asked);
    lease_grants->waiting_count = lease_grants->asked_count;
    lease_grants->asked_count = lease_grants->asked_capacity = 0;
    lease_grants->urgent = false;
    lease_grants->in_flight = true;
    lease_grants->begun_ms = now_ms();
    lease_grants->barrier_round = lease_grants->round;
    store_barrier(lease_grants->leader->store, on_barrier, lease_grants);
}

void lease_grants_request(struct lease_grants *lease_grants, const char *machine_id, uint64_t session_id,
                          uint64_t sequence, bool urgent)
{
    struct lease_request *request;

    lease_grants->urgent = lease_grants->urgent || urgent;
    GROW(lease_grants->asked, lease_grants->asked_capacity, lease_grants->asked_count + 1);
    request = &lease_grants->asked[lease_grants->asked_count++];
    *request = (struct lease_request){.session_id = session_id, .sequence = sequence, .heard_ms = now_ms()};
    memcpy(request->machine_id, machine_id, sizeof request->machine_id);
}

void lease_grants_yield(struct lease_grants *lease_grants)
{
    lease_grants->asked_count = 0;
    lease_grants->urgent = false;
    lease_grants->round++;
}
