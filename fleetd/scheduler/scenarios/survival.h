/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a site (site_parts.h) survives the loss of any one machine: each of its services then runs
 * somewhere without the help of a person, perhaps after a move or a failover, and the cluster keeps its
 * majority. It judges the outcomes of the same scenarios as "plan --lose-any". Pure. */
#pragma once

#include "fleetd/scheduler/scenarios/outcome.h"
#include "fleetd/scheduler/scenarios/site_parts.h"

enum survival_verdict {
    SURVIVAL_SURVIVES,
    SURVIVAL_FAILS,
    SURVIVAL_UNKNOWN,
    SURVIVAL_IDLE, /* No service is started. */
};

/* If a loss has several, the first one counts. */
enum survival_cause {
    SURVIVAL_ONLY_HOST,
    SURVIVAL_NO_MIRROR,
    SURVIVAL_MIRROR, /* It has one, but would not fail over by itself. */
    SURVIVAL_MAJORITY,
    SURVIVAL_BRAKE,
    SURVIVAL_ONLY_COPY, /* Of a global unit. */
    SURVIVAL_ROOM,
    SURVIVAL_RULES,
    SURVIVAL_LEASE,
    SURVIVAL_MISSING,
    SURVIVAL_CAUSE_COUNT,
};

/* The loss of one machine. All is borrowed. */
struct survival_trial {
    const char *machine_id, *hostname;
    const struct scenario_outcome *outcome;
    bool keeps_majority;
    bool is_only_host;
};

struct fatal_loss {
    char machine_id[MACHINE_ID_SIZE];
    char *hostname;
    enum survival_cause cause;
    char *unit;   /* "": no unit is the cause. */
    char *reason; /* "worker has no mirror" */
};

struct survival {
    const struct site_parts *site; /* Borrowed. */
    bool omits_details;            /* No reason quotes the rules of a unit. */
    size_t host_count;             /* The machines that are not lost. */
    struct fatal_loss *losses;
    size_t loss_count, loss_capacity;
    char *doubt;      /* Why "survives" cannot be said; NULL: it can. */
    char *failover;   /* The unit whose failover loses the most writes; NULL: none fails over. */
    uint64_t loss_ms; /* Of that failover; or MOVE_LOSS_UNKNOWN. */
};

void survival_init(struct survival *survival, const struct site_parts *site);
void survival_done(struct survival *survival);

void survival_add_trial(struct survival *survival, const struct survival_trial *trial);

/* Keeps the first doubt. Takes over 'why'. */
void survival_doubt(struct survival *survival, char *why);

enum survival_verdict survival_verdict(const struct survival *survival);

/* "shop.example.com does not survive the loss of node2: worker has no mirror". The caller owns it. */
char *survival_summary(const struct survival *survival);

const char *survival_verdict_to_string(enum survival_verdict verdict);
const char *survival_cause_to_string(enum survival_cause cause);
