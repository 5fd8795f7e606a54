/* SPDX-License-Identifier: Apache-2.0 */
/* Effects: what the leader must do for the scheduler, which itself opens, sends and writes nothing. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/str.h"
#include "raftstore/registry/registry.h"

/* What a proposal (proposals.h) is about. */
enum proposal_kind {
    PROPOSAL_SCHEDULE,   /* Placements (placement/decide.h). */
    PROPOSAL_ROLLOUTS,   /* Steps of rollouts (rollouts/rollouts.h). */
    PROPOSAL_REPLICAS,   /* Further replicas of a large request (growth.h). */
    PROPOSAL_RUNS,       /* Ended runs of jobs and timers (jobs/runs.h). */
    PROPOSAL_TIMER_JOBS, /* Jobs of timers that are loaded or started again (jobs/timer_jobs.h). */
    PROPOSAL_STARTS,     /* First starts of units that wait for others (discovery/starts.h). */
    PROPOSAL_SERVED,     /* Ports that have served (discovery/served_ports.h). */
    PROPOSAL_SITES,      /* Sites that are served (urls/served_sites.h). */
    PROPOSAL_PORTS,      /* Dynamic ports of copies (discovery/ports.h). */
    PROPOSAL_ADDRESSES,  /* Addresses of services (discovery/addresses.h). */
    PROPOSAL_ROUTES,     /* The route table, and restarts of the units that load it (discovery/routes.h). */
    PROPOSAL_LEASE,      /* The longest lease (liveness/leases.h). */
    PROPOSAL_HOMES,      /* Sticky units that have started (homes/uses.h). */
    PROPOSAL_STAGES,     /* Whether new homes may have data (homes/uses.h). */
    PROPOSAL_LOST_USES,  /* The uses of data that a restore has lost (homes/restore.h). */
    PROPOSAL_VERIFIED,   /* Homes from a backup (homes/restore.h). */
    PROPOSAL_MOVE,       /* The next phase of a move (move/mover.h). */
    PROPOSAL_MIRROR,     /* A mirror begins or ends, or a move to it begins (mirrors/mirrors.h). */
    PROPOSAL_POINT,      /* The next phase of a restore point (restore_points/driver.h). */
    PROPOSAL_DIGESTS,    /* Digests of images (prepare/digests.h). */
    PROPOSAL_NOTES,      /* Events and problems (events/notes.h). */
    PROPOSAL_REBOOTS,    /* Steps of rolling reboots (reboots/queue.h). */
    /* Machines that are lost, or back. This kind is never in flight and needs no scheduler_proposal_done():
     * the failure detector repeats it for each machine until the registry agrees. */
    PROPOSAL_MACHINES,
    PROPOSAL_KINDS,
};

enum effect_kind {
    EFFECT_PROPOSE, /* Propose 'command'; then call scheduler_proposal_done() with 'proposal' and the
                       command's if_term. */
    EFFECT_ANSWER,  /* Answer 'request' (scheduler_place()): 'names' says for each of its units why it was not
                       placed ("": it was). */
    EFFECT_SHARE,   /* Send 'machine_id' a share: units 'names' (sorted), 'removed', 'templates'. */
    EFFECT_SETTLED, /* The status of the units in 'names' may have changed; "": that of any unit. */
    EFFECT_DROP,    /* End the session of machine_id: the machine is lost, no member, or was refused. */
    EFFECT_SHUTDOWN_READY, /* Tell machine_id that it need not delay its shutdown any longer. */
    EFFECT_SERVICES,       /* Send the machines 'names' the records of services. */
    /* Send machine_id a share that asks it to prepare names[0] (scheduler_prepared_hash()). 'request' is the
     * request's number; 0: the request ends. */
    EFFECT_PREPARE,
    /* Ask machine_id for the digest of the image in the unit file with the hash names[1], a revision of
     * names[0]. Then call scheduler_take_pull_reply(). With names[2], the machine only pulls that image. */
    EFFECT_RESOLVE,
    /* Send machine_id the task 'move_task' of the move 'move_id'; 'text' is the id of its stream. Then call
     * mover_take_reply() and mirrors_take_reply() with 'request'. */
    EFFECT_MOVE_TASK,
    /* Ask machine_id for the contacts of the units 'names'. Then call points_take_contacts() with 'request'.
     */
    EFFECT_ASK_CONTACTS,
    EFFECT_ASK_URLS,   /* Send machine_id a UrlOrder for names[0], with the number 'request'. */
    EFFECT_RUNS_NOTED, /* Tell machine_id that the registry has its runs 'invocations'. */
    EFFECT_LOG, /* Write 'text' to the journal: a decision that was carried out. It is about machine_id and
                   names[0], if these are set. */
};

/* What an EFFECT_LOG is about. */
enum scheduler_news {
    NEWS_PLACED,
    NEWS_UNPLACED,
    NEWS_UNIT_FAILS,
    NEWS_MACHINE_LOST,
    NEWS_MACHINE_BACK,
    NEWS_MACHINE_MISSING,
    NEWS_DAEMON_SILENT,
    NEWS_BRAKE_ON,
    NEWS_BRAKE_OFF,
    NEWS_SHUTDOWN,
    NEWS_STAYS,
    NEWS_REPORTS_REFUSED,
    NEWS_ROLLOUT,
};

struct effect {
    enum effect_kind kind;
    enum proposal_kind proposal; /* PROPOSE. */
    Fleet__Command *command;     /* PROPOSE. */
    uint64_t request;            /* ANSWER. */
    char machine_id[MACHINE_ID_SIZE];
    uint64_t share_number; /* SHARE: counted from 1 in each session. */
    bool complete;         /* SHARE: the machine must let go of every unit that is not named. */
    struct strlist names, removed, templates;
    uint8_t (*invocations)[INVOCATION_SIZE];
    size_t invocation_count, invocation_capacity;
    uint8_t *records; /* SERVICES: an encoded ServiceRecords message. */
    size_t records_size;
    uint64_t move_id, move_tag, move_generation;
    bool move_needs_both_slots;
    unsigned move_task; /* protocol/move_task.h */
    int priority;       /* LOG: the syslog level. */
    enum scheduler_news news;
    char *text;   /* LOG: the whole message. */
    char *reason; /* LOG: the reason alone; "": 'text' says all. */
};

struct effects {
    struct effect *items;
    size_t count, capacity;
};

/* Borrowed until the next effect is added. */
struct effect *effects_add(struct effects *effects, enum effect_kind kind);

/* Adds an EFFECT_LOG about a machine ("": none) and a unit (NULL: none), with the reason of the decision
 * (""). */
void effects_add_log(struct effects *effects, enum scheduler_news news, int priority, const char *machine_id,
                     const char *unit, const char *reason, const char *format, ...)
    __attribute__((format(printf, 7, 8)));

/* Appends 'effect' to 'effects', and leaves it empty. */
void effects_move(struct effects *effects, struct effect *effect);

void effects_done(struct effects *effects);
