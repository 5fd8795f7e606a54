/* SPDX-License-Identifier: Apache-2.0 */
/* The gate checks each report of a machine against what the machine was assigned. Only the gate makes a
 * struct checked_report, and the code that stores states, runs and timers takes nothing else.
 *
 * A report counts if this leader assigned the unit to the machine, or, when a session opens, if the registry
 * lists the machine for the unit. For any other report the machine is told to remove the unit. If it opens a
 * session with such a report, it may really have a copy that the registry has forgotten: a stray. A stray is
 * no instance of a service, and its runs do not count. It keeps the unit from starting elsewhere, until it is
 * gone or the machine's time for strays is over. That time begins:
 *
 *  - with the first session under each leader, for agent_ttl;
 *  - when a machine returns whose units the registry has dropped (confirm-lost, a restore, a recovery), for
 *    GATE_STRAY_WAIT_MS plus the longest stop time of its strays. While that machine is silent, the time
 *    stands still, because it cannot be told to remove anything. Only here the last run of a timer counts. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fleetd/scheduler/checked_report.h"
#include "fleetd/scheduler/effects.h"
#include "protocol/fleet.pb-c.h"

/* With systemd's defaults, a unit has 90 s for ExecStop= and 90 s for SIGTERM. */
#define GATE_STRAY_WAIT_MS 200000u
#define GATE_LOG_MS        60000u /* How often the rejected reports of one machine are logged. */

struct host;
struct scheduler;

/* What the gate remembers of a machine. */
struct host_gate {
    bool dropped;             /* The registry has dropped its units since its last session. */
    bool excused;             /* So its present strays are to be expected. */
    uint64_t strays_until_ms; /* Its strays count until then. */
    uint64_t stop_ms;         /* The stop time that was added to that. */
    struct strlist unwanted;  /* Units that it is about to be told to remove. */
    uint64_t rejected_count;  /* Since the last journal line. */
    char *rejected_why;       /* Of the latest one; NULL: there is none. */
    uint64_t logged_ms;       /* 0: never. */
};

/* Checks a report within a session. */
struct checked_report *gate_check(struct scheduler *scheduler, struct host *host,
                                  const Fleet__UnitReport *message);
/* Checks the reports that open a session, before anything of the host is updated. The caller frees each of
 * the 'count' results, and the list. */
struct checked_report **gate_check_opening(struct scheduler *scheduler, struct host *host,
                                           Fleet__UnitReport *const *messages, size_t count);
/* For the reports of this host's own agent while it does not lead. They decide nothing. */
struct checked_report *gate_pass_local(const Fleet__UnitReport *message);

/* After the reports of a message are stored: tells the host what to remove, and logs what was rejected. */
void gate_answer(struct scheduler *scheduler, struct host *host, struct effects *out);

/* To be called when the registry's machines have changed. */
void gate_note_machine(const struct scheduler *scheduler, struct host *host);

/* Stops waiting for the strays whose time is over. */
void gate_review_strays(struct scheduler *scheduler, struct effects *out);
uint64_t gate_deadline_ms(const struct scheduler *scheduler);
