/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's decisions about the queue of reboots (raftstore/registry/reboots/reboots.h): which machine
 * begins, when it gets its order, and when it is done or has failed. docs/design/liveness.md has the rules.
 *
 * The decisions need current facts about the voters, so the leader asks for them once a second, and only
 * while the queue has open entries. The scheduler's turns do nothing for the queue. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fleetd/scheduler/effects.h"
#include "raftstore/registry/reboots/reboots.h"

#define REBOOT_DRAIN_MS  (15 * 60000u) /* The time for a drain. */
#define REBOOT_SETTLE_MS (15 * 60000u) /* The time for the boot, and then again for settling. */
/* A machine that is being drained returns to the queue if an obstacle lasts this long. */
#define REBOOT_PASS_OVER_MS 60000u
/* The leader goes before the other queued machines if none of them could begin for this long. */
#define REBOOT_LEADER_WAIT_MS (5 * 60000u)
/* A queue without a window fails if no machine could begin for this long. */
#define REBOOT_STALL_MS (60 * 60000u)
/* The limit of RebootDelaySec=. */
#define REBOOT_DELAY_MAX_MS (10 * 60000u)
#define REBOOT_RETRY_MS     5000u /* The pause before an order is repeated. */
#define REBOOT_REFUSALS     3u    /* A machine fails when it has refused its order this often. */

#define REBOOT_VOTERS_MAX 16u

struct scheduler;

struct reboot_consensus {
    struct reboot_voter {
        const char *machine_id; /* "": its server belongs to no machine. */
        bool is_current;        /* It answers, and has caught up. */
    } voters[REBOOT_VOTERS_MAX];
    size_t voter_count;
    const char *leader; /* This machine's id. */
    bool has_heir;      /* Another voter can take over leadership. */
    bool is_changing;   /* A change of the Raft configuration is under way. */
};

/* What the leader must do besides the effects. */
struct reboot_orders {
    struct strlist machine_ids; /* Tell these machines to reboot, and call scheduler_reboot_answered(). */
    bool hand_over;             /* This machine is next: transfer leadership. */
};

void scheduler_drive_reboots(struct scheduler *scheduler, const struct reboot_consensus *consensus,
                             uint64_t now_ms, struct reboot_orders *ret, struct effects *out);

enum reboot_answer {
    REBOOT_ACCEPTED,
    REBOOT_UNANSWERED,
    REBOOT_INHIBITED, /* A program on the host delays it. */
    REBOOT_REFUSED,
};

/* The outcome of the order for the entry with this version. */
void scheduler_reboot_answered(struct scheduler *scheduler, const char *machine_id, uint64_t version,
                               enum reboot_answer answer, const char *why);

/* A user cancels the entry. Returns 1 if its host has declined the latest order: the next one then waits
 * until the cancellation is stored. 0: the host may be rebooting. -EAGAIN: its next answer is on its way. */
int scheduler_recall_reboot(const struct scheduler *scheduler, const struct registry_reboot *reboot);

/* What an open entry waits for, or why an entry has ended. Borrowed until the scheduler's next input. */
const char *scheduler_reboot_reason(const struct scheduler *scheduler, const struct registry_reboot *reboot);
