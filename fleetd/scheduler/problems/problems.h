/* SPDX-License-Identifier: Apache-2.0 */
/* What is wrong in the cluster now (docs/design/problems.md). Every display and every alert reads this one
 * list, so they agree. It is empty while this host does not lead. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/str.h"
#include "fleetd/scheduler/problems/kinds.h"
#include "protocol/fleet.pb-c.h"

struct registry_machine;
struct scheduler;

/* Kind, unit and machine identify a problem. Borrowed until the scheduler's next input. */
struct problem {
    enum problem_kind kind;
    const char *unit, *machine_id; /* "": none. */
    uint64_t since_wall_ms;
    char *reason, *advice;
    struct strlist parts; /* What it combines: topics of notices, IDs of kept copies, or URLs. */
    bool yields_to_probe; /* An outage that one good response refutes. A new leader does not know that. */
    struct problem *prev, *next; /* Of the same kind, the oldest first. */
};

const struct problem *scheduler_problems(const struct scheduler *scheduler, enum problem_kind kind);
size_t scheduler_problem_count(const struct scheduler *scheduler, enum problem_kind kind);

/* The units that suffer only from this problem of a machine, and have no problem of their own for that.
 * Returns their number, and adds up to 'max' names. */
size_t scheduler_affected_units(const struct scheduler *scheduler, const struct problem *problem, size_t max,
                                struct strlist *names);

#define PROBLEM_CAUSES_MAX 16u

/* The open problems that explain an outage. Returns their number, which is 0 for any other kind. */
size_t scheduler_problem_causes(const struct scheduler *scheduler, const struct problem *problem,
                                const struct problem *ret[PROBLEM_CAUSES_MAX]);

/* Whether nothing is on its way that may become a problem: no unit starts, stops or waits, no rollout runs,
 * and no machine has just fallen silent. */
bool scheduler_is_settled(const struct scheduler *scheduler);

/* Whether scheduler_expects_machines(), and the leader is so new that most machines may not have connected.
 */
bool scheduler_is_gathering(const struct scheduler *scheduler, uint64_t now_ms);

/* ---- facts that only problems need; they may change scheduler_deadline_ms() ---- */

/* What the machine's latest heartbeat says. 'message' NULL: its fleetd is too old to tell. */
void scheduler_set_health(struct scheduler *scheduler, const char *machine_id,
                          const Fleet__HostHealth *message);

struct clock_error {
    int64_t ahead_ms; /* 0: the clock is right. */
    bool of_majority; /* Ahead of the clocks of most machines; otherwise of the leader's. */
};

void scheduler_set_clock(struct scheduler *scheduler, const char *machine_id,
                         const struct clock_error *error);
/* Why a machine that responds to probes opens no session; "": unknown. */
void scheduler_set_trouble(struct scheduler *scheduler, const char *machine_id, const char *trouble);

#define PROBLEM_VOTERS_MAX 16u

struct cluster_health {
    struct voter_health {
        uint64_t server_id;
        uint64_t silent_ms; /* Since Raft has heard it; UINT64_MAX: it never has. */
    } voters[PROBLEM_VOTERS_MAX];
    size_t voter_count;
    uint64_t authority_end_wall_ms; /* When the CA expires; 0: there is none. */
    bool authority_ends_soon;
    char ending_credentials[EVENT_REASON_MAX]; /* Which ones hold an ending certificate, for people; "": none.
                                                */
};

/* To be called about once a second. */
void scheduler_set_cluster_health(struct scheduler *scheduler, const struct cluster_health *health);

/* All voters, and those among them that are away. */
size_t scheduler_voter_count(const struct scheduler *scheduler, size_t *ret_away);
/* Whether the machine is ready, and has sent a heartbeat since it booted. */
bool scheduler_knows_health(const struct scheduler *scheduler, const char *machine_id);

/* The ranges of protocol/service_ranges.h that the routes of any machine overlap. */
uint32_t scheduler_routed_ranges(const struct scheduler *scheduler);
bool scheduler_reboot_required(const struct scheduler *scheduler, const char *machine_id);
/* Why the machine's ports may not be as private_ports says; NULL: they are. Borrowed. */
const char *scheduler_ports_obstacle(const struct scheduler *scheduler,
                                     const struct registry_machine *machine);
