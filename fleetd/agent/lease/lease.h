/* SPDX-License-Identifier: Apache-2.0 */
/* This host's side of leases (docs/design/leases.md). It records when each heartbeat was sent, extends the
 * lease when the leader grants one for a heartbeat, and decides which units with OnDisconnect=stop may be
 * started. Units that the end of a lease has stopped are started again under the next one. Stopping them
 * is not done here, but by the keeper (keeper.c) and systemd. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fleetd/agent/lease/page.h"
#include "fleetd/agent/lease/stops.h"
#include "units/active_state.h"

#define AGENT_HEARTBEATS 64u /* The latest ones are recorded; so many may be unanswered. */

#define AGENT_KEEPER_UNIT "fleet-lease.service"

struct agent;
struct local_unit;

enum agent_keeper {
    AGENT_KEEPER_WELL,
    AGENT_KEEPER_ENDED,  /* The lease has ended, and has stopped its units. */
    AGENT_KEEPER_FAILED, /* The keeper has failed during a lease. */
};

struct agent_lease {
    /* NULL: this host cannot run units that need a lease; 'why' is the reason. */
    struct lease_page *page;
    char *why;
    struct {
        uint64_t sequence, sent_ms;
        uint64_t batch; /* The latest batch when it was sent. */
    } sent[AGENT_HEARTBEATS];
    /* When the latest heartbeat for which a lease was granted was sent; 0: there was none. */
    uint64_t granted_sent_ms;
    /* The latest batch when that heartbeat was sent. Its leader was still leading after it; 0: none in this
     * session. */
    uint64_t granted_batch;
    /* The latest batch when the last session ended. Only later batches count for a new lease. */
    uint64_t session_batch;
    bool awaits_session; /* Then a grant only extends a lease that still holds, and starts nothing. */
    uint64_t over_ms;    /* From agent_lease_session_opened(), until the first assignments of that session. */
    enum agent_keeper keeper;
    bool keeper_timed_out; /* The keeper's last start has exceeded its TimeoutStartSec=. */
    uint64_t ended_ms;     /* The end of the lease before the present one; 0: unknown. */
    struct lease_stops stops;
};

void agent_lease_init(struct agent *agent, const char *file);
void agent_lease_done(struct agent *agent);

/* Whether the unit needs a lease: by its desired state or, before that is known, by its drop-in on this
 * host. */
bool agent_lease_applies(const struct local_unit *unit);

bool agent_lease_holds(const struct agent *agent);

/* Updates the unit's lease facts (struct local_unit). Called before each plan. */
void agent_lease_update_unit(struct agent *agent, struct local_unit *unit);

/* The leader has named all units of this host. Kills those that may already run elsewhere. */
void agent_lease_kill_overdue(struct agent *agent);

/* systemd has signalled this Result= of AGENT_KEEPER_UNIT; NULL: none. */
void agent_lease_set_keeper_result(struct agent *agent, const char *result);

/* The error of a unit that is down because the keeper did not start; NULL: that is not the cause. */
const char *agent_lease_keeper_error(const struct agent *agent, const struct local_unit *unit);

/* systemd has signalled this state of AGENT_KEEPER_UNIT. */
void agent_lease_set_keeper_state(struct agent *agent, enum active_state active);

/* On a new connection systemd reports this state of AGENT_KEEPER_UNIT. The changes before it were missed. */
void agent_lease_init_keeper_state(struct agent *agent, enum active_state active);

/* Asks systemd for that state. */
void agent_lease_check_keeper(struct agent *agent);

/* Whether a unit on this host has the drop-in that binds it to the keeper. */
bool agent_lease_has_bound(const struct agent *agent);
