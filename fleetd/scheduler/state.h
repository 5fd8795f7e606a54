/* SPDX-License-Identifier: Apache-2.0 */
/* The scheduler's state, for all of its modules: struct scheduler, lookups, and marks.
 *
 * A mark notes that a unit's assignments and status may have changed. Every input to the scheduler marks
 * units, and the end of the turn (turn.h) updates all marked units together. */
#pragma once

#include "base/name_index.h"
#include "constraints/kept/kept_plan.h"
#include "constraints/plan.h"
#include "fleetd/scheduler/effects.h"
#include "fleetd/scheduler/machines.h"
#include "fleetd/scheduler/proposals.h"
#include "fleetd/scheduler/scheduler.h"
#include "fleetd/scheduler/timetable.h"

/* How long a new leader waits for machines to call before it places units; otherwise the first machine that
 * calls would get all of them. */
#define SCHEDULER_GATHER_MS 1000u

/* How long updates of the registry that change no placement are collected (decide.h): nothing waits for them.
 */
#define SCHEDULER_UPDATES_MS 1000u

/* How late a host may stop units after its lease has ended: the time that the lease keeper and systemd need
 * to react under load. */
#define SCHEDULER_LEASE_MARGIN_MS 2000u

struct mark {
    char *unit;
    /* Valid for the controllers (turn.c); NULL: the registry has no such unit. */
    const struct registry_unit *found;
    /* Of a unit that is global or destroyed: the hosts that the mark concerns, unless it is for 'everywhere'.
     */
    bool everywhere;
    struct host_list hosts;
    bool templates; /* A template that the unit needs has changed: hosts with the unit must get its templates
                          again. */
    bool environment; /* What the unit gets to know of a service has changed (needs.h). */
    NAME_LIST_HANDLE(struct mark) hh;
};

/* Facts for the planner (placement/facts.h), and perhaps a plan that was made from them. The facts point into
 * the registry. */
struct decision {
    struct plan_machine *machines;
    struct plan_unit *units;
    size_t machine_capacity, unit_capacity;
    void **parts; /* What they point to besides, such as lists of labels and copies. */
    size_t part_count, part_capacity;
    struct plan_facts facts;
    struct plan *plan;
};

/* The planned moves: off machines that are drained or shut down, and off machines where a unit keeps failing.
 */
struct drain {
    struct plan *plan; /* Only the changes of a plan that was made as if those machines were lost. */
    bool *leaves;      /* For each change of that plan: whether the unit can move now. */
    size_t unit_count; /* The units that the plan was made for. */
};

struct marks {
    struct mark *table;
    struct name_index by_unit;
    bool are_found; /* The controllers run, so the registry does not change, and each mark has its 'found'. */
    char *rest_from;            /* The units from this name on are yet to be marked; NULL: none is. */
    struct name_set rest_hosts; /* The ids of changed machines whose units are yet to be marked. */
    bool may_resume_marking;    /* This turn marks the next slice of a large change. */
    bool machines_changed;      /* A machine has changed since rollouts were last reviewed. */
    bool all_placed;            /* A decision since that review had nothing left to place. */
    bool unplaced_due;          /* The status of any unit without a machine may have changed. */
    bool drained_due;           /* The status of any unit on a drained machine may have changed. */
};

/* The units with OnDisconnect=stop that wait for another machine. */
struct blocked_units {
    struct name_set units;
    bool due;         /* The units are to be marked. */
    uint64_t next_ms; /* The units are not marked before this time. */
};

/* liveness/failure_detector.h */
struct detector {
    uint64_t due_ms;    /* No host changes its state by silence before. */
    uint64_t next_ms;   /* The failure detector pauses until then, and is not late before. */
    bool expecting;     /* Some machine has not called this leader yet. */
    bool silence_ended; /* Some machine has answered again, or is given up. */
};

/* Why units stay on machines that they would otherwise leave. */
struct brakes {
    bool mass_failure; /* The mass-failure brake is on, and was logged. */
    size_t unjoined;   /* Machines of a restored cluster that have not joined this one, as last logged. */
    bool shutdown;     /* Most machines are being shut down together: no unit is moved off them. */
};

/* The kept plan, and how much of the registry it knows (placement/plan.h). */
struct planning {
    struct kept_plan *kept;    /* NULL: made when it is needed. */
    const struct plan *plan;   /* The result of 'kept'; NULL: the facts are read again when it is needed. */
    char *read_from;           /* The plan lacks the units from this name on; NULL: it has all. */
    uint64_t loading_since_ms; /* Since when the plan is being loaded; 0: it is not. */
    unsigned level;            /* The feature level that the plan was begun with. */
    size_t seen_units, seen_machines; /* The plan knows of that many of the registry's present changes. */
    struct name_set unsteady;         /* The plan's units whose facts may change without a mark. */
    struct decision *all_facts;       /* scheduler_facts(); NULL: made when they are needed. */
};

/* When the leader proposes placements (placement/decide.h). */
struct placing {
    bool off;                 /* scheduler_set_placing(false) holds. */
    bool wanted;              /* Something that placement depends on has changed. */
    uint64_t gather_until_ms; /* Until then, units are placed only if every machine has called. */
    uint64_t updates_due_ms;  /* When the registry gets the collected updates; UINT64_MAX: there are none. */
    struct external_request *external; /* What other schedulers ask for, the oldest first. */
    struct name_map departures;        /* By unit (homes/departures.h). */
};

/* drains/drain.h, drains/handover.h */
struct moves {
    struct drain *drain; /* The present planned moves; NULL: there are none, or 'drain_known' is false. */
    bool drain_known;
    bool was_incomplete; /* The latest plan of moves was incomplete. */
    unsigned doublings;  /* Of the number of units that such a plan is made for. */
    uint64_t next_ms;    /* Decisions leave planned moves out until then. */
    /* The moved units for which the registry may need an update. Most that need none are left out until they
     * are marked again. */
    struct name_set moved;
    /* When each handover must be reviewed although no machine reports anything: its new copy has run for long
     * enough then, or has failed permanently. */
    struct timetable handovers;
    uint64_t jobs_due_ms; /* No host has an earlier 'drain_due_ms'. */
};

/* drains/budget.h */
struct budget_state {
    struct name_map waits; /* The planned moves that wait for the budget, by unit. */
    uint64_t due_ms;       /* When the waits must be reviewed. */
    bool spent;            /* The last decision has moved replicas. */
};

/* drains/failure_limit.h */
struct failures {
    struct name_map units; /* Of struct failing_unit, in the order of their first failure. */
    size_t avoided_count;  /* All pairs of a unit and a machine that the unit avoids. */
    uint64_t due_ms;       /* When the failures must be reviewed. */
};

/* drains/arrival.h */
struct arrivals {
    struct timetable due;    /* The units whose fate changes if nothing happens. */
    struct name_set healthy; /* The registry has yet to record that these have arrived. */
};

/* The moves that the leader makes by itself (drains/rebalance.h). */
struct own_moves {
    uint64_t next_ms;     /* When the leader may move the next unit; UINT64_MAX: never. */
    struct strlist units; /* The moved units, the last one at the end. */
    uint64_t forget_ms;   /* When 'units' is forgotten. */
};

struct scheduler {
    /* These fields, and placing.off, outlast a term. */
    const struct registry *registry;
    uint64_t ttl_ms;
    uint64_t now_ms;        /* The time of the latest input. */
    int64_t wall_offset_ms; /* This host's wall clock, less its monotonic one. */
    uint64_t request_count; /* Numbers the requests to prepare a revision. */

    /* Each term begins with all other fields zero. */
    bool leads;
    uint64_t term;
    unsigned level;                  /* The cluster's feature level, as the turns have seen it last. */
    uint64_t first_version;          /* The registry's, when this leader began. */
    uint64_t longer_leases_until_ms; /* Leases of the length that the registry names may hold until then. */
    struct proposal proposals[PROPOSAL_KINDS];

    struct host *hosts; /* Sorted by id. */
    struct host_index index;
    struct detector detector;
    struct brakes brakes;
    struct name_map unverified_homes; /* homes/restore.h */
    struct name_map lost_uses;        /* The uses of data in changes that a restore has lost. */
    struct name_set data_waits;       /* Units that wait for the machines to report those. */
    struct name_set unstored_uses;    /* Names in 'lost_uses' that the registry may lack. */
    struct name_set joined_machines;  /* They have told some leader of this history what data they have. */

    struct marks marks;
    struct blocked_units blocked;

    struct planning planning;
    struct placing placing;
    struct moves moves;
    struct budget_state budget;
    struct failures failures;
    struct arrivals arrivals;
    struct own_moves own_moves;

    /* The state of controllers (turn.c). Each is private to its directory. */
    struct prepare_requests *requests; /* prepare/requests.h */
    struct rollouts *rollouts;         /* rollouts/state.h */
    struct jobs *jobs;                 /* jobs/state.h */
    struct problems *problems;         /* problems/subjects.h */
    struct services *services;         /* discovery/index.h */
    struct routes *routes;             /* discovery/routes.h */
    struct notes *notes;               /* events/notes.h */
    struct name_map crashes;           /* events/crashes.h */
    struct name_map digest_offers;     /* prepare/digests.h */
    struct reboot_watches *reboots;    /* reboots/watches.h */
    struct name_map move_runs;         /* move/mover.h */
    struct name_map point_runs;        /* restore_points/progress.h */
    uint64_t point_version;            /* registry_point_changes() at their last review. */
    struct trials *trials;             /* move/trial.h */
    struct mirrors *mirrors;           /* mirrors/state.h */
};

/* What this host's clock counts at most while another host's clock counts 'ms': the clocks of two hosts
 * differ by a tenth at most (docs/design/leases.md). */
static inline uint64_t scheduler_other_clock_ms(uint64_t ms)
{
    return ms + (ms + 9) / 10;
}

static inline uint64_t scheduler_wall_ms(const struct scheduler *scheduler)
{
    return scheduler->now_ms + (uint64_t)scheduler->wall_offset_ms;
}

/* Whether the host, which may be NULL, has missed a heartbeat. It may be gone, and its units with it. */
static inline bool scheduler_host_is_late(const struct scheduler *scheduler, const struct host *host)
{
    return host != NULL && scheduler->now_ms > host->heard_ms + scheduler->ttl_ms / 4;
}

static inline uint64_t earlier_ms(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t later_ms(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* ---- marks ---- */

struct mark *scheduler_mark(struct scheduler *scheduler, const char *unit);
/* The same if only this host's report or state has changed. That does not concern other copies of a global
 * unit. */
struct mark *scheduler_mark_on(struct scheduler *scheduler, const char *unit, struct host *host);
void scheduler_mark_globals(struct scheduler *scheduler, struct host *host);
/* The status of units without a machine names the machines. They are too many to mark: the turn ends with an
 * EFFECT_SETTLED for any unit, and rollouts observe them again. */
void scheduler_mark_unplaced(struct scheduler *scheduler);
/* Marks the units with OnDisconnect=stop that may wait for the end of a lease, or for a lost machine that may
 * run them without one. */
void scheduler_mark_needing_lease(struct scheduler *scheduler);
/* All that the host may have. */
void scheduler_mark_held(struct scheduler *scheduler, struct host *host);
/* Marks every unit that the host has, may have or is to have, and wants a new plan. */
void scheduler_mark_host(struct scheduler *scheduler, struct host *host);
/* In a large cluster, scheduler_mark_more() goes on with these two in the following ticks. */
void scheduler_mark_host_soon(struct scheduler *scheduler, struct host *host);
void scheduler_mark_all(struct scheduler *scheduler);
void scheduler_mark_more(struct scheduler *scheduler, struct effects *out);
bool scheduler_has_more_to_mark(const struct scheduler *scheduler);
void scheduler_find_marked(struct scheduler *scheduler); /* Holds until the marks are cleared. */
void scheduler_clear_marks(struct scheduler *scheduler);
void scheduler_forget_marks(struct scheduler *scheduler); /* Also those that are yet to be made. */

/* ---- changes ---- */

void scheduler_set_host_state(struct scheduler *scheduler, struct host *host, enum machine_state state);
/* Updates the index of drained hosts: the host's shutdown, its availability or its units have changed. */
void scheduler_index_drained(struct scheduler *scheduler, struct host *host);
void scheduler_drop_session(struct host *host, struct effects *out);
/* A fact that the plan depends on has changed: the next scheduler_plan() reads the facts of the outdated
 * units and machines again. Marked units are outdated, and so are those whose reports or assignments change.
 */
void scheduler_forget_plan(struct scheduler *scheduler);
void scheduler_outdate(struct scheduler *scheduler, const char *unit);
void scheduler_replan(struct scheduler *scheduler); /* Forgets the plan, and wants a new decision. */
/* The facts of any unit may have changed: the next plan is made from scratch. */
void scheduler_drop_plan(struct scheduler *scheduler);
void scheduler_free_decision(struct decision *decision);
void scheduler_free_drain(struct drain *drain);

/* ---- lookups ---- */

/* The hosts that may have the unit, or had it, and those that the registry names for it. If it is or was
 * global, or is destroyed, all silent hosts are among them. The caller releases the list. */
struct host_list scheduler_hosts_of(const struct scheduler *scheduler, const char *unit);

/* A member that has not called this leader yet; NULL: there is none. */
const struct host *scheduler_first_expected(const struct scheduler *scheduler);

/* Why units that fit elsewhere leave the machine: "is being drained", "is being rebooted", "is shutting
 * down"; NULL: they stay. */
const char *scheduler_drain_cause(const struct scheduler *scheduler, const struct registry_machine *machine);
/* Whether a unit is placed on the machine. */
bool scheduler_has_units(const struct scheduler *scheduler, const char *machine_id);
/* Whether there is such a cause for the machine where the unit is placed. */
bool scheduler_is_drained(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Whether the unit runs on its machine, which has not carried out the unit's newest generation yet. */
bool scheduler_is_being_changed(const struct scheduler *scheduler, const struct registry_unit *unit);

/* The unit that the timer starts, if they are on the same machine; NULL: they are not, or the unit is no
 * timer. They are to stay together where both fit (constraints/cluster.c). */
const struct registry_unit *scheduler_service_of(const struct scheduler *scheduler,
                                                 const struct registry_unit *timer);

/* Whether the host is one of the unit's previous machines. */
bool scheduler_is_previous(const struct registry_unit *unit, const struct host *host);

/* Whether the host is being shut down, or is silent after that or after a stop of its fleetd. */
bool scheduler_leaves_in_order(const struct scheduler *scheduler, const struct host *host);

bool scheduler_needs_lease(const struct registry_unit *unit); /* It has OnDisconnect=stop. */
