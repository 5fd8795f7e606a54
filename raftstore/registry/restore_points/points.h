/* SPDX-License-Identifier: Apache-2.0 */
/* A restore point is a local copy of an application's data from before a release. Its record also has the
 * phase of the update that makes it, or of the return to it (docs/design/restore-points.md). Pure.
 *
 *   PREPARING -> COPYING -> CLOSING -> STOPPING => TRYING -----> KEPT -> ENDED
 *       '-----------'----------'-> ENDED  |          |          |   ^
 *                                         |          |          v   :
 *                                         |          |  RETURN_PREPARING -> RETURN_CLOSING
 *                                         v          '-----> RETURN_STOPPING <----'
 *                         ENDED <- RESTARTING <- EXCHANGING <======='
 *
 * The units get other revisions only at "=>", while all are stopped. A leak that shows in RETURN_STOPPING
 * leads to KEPT, or back to TRYING while a home is away. */
#pragma once

#include "base/name_map.h"
#include "raftstore/registry/move/moves.h"
#include "raftstore/registry/registry.h"

#define POINT_KEEP_MS (UINT64_C(7) * 24 * 3600 * 1000) /* From the verdict on. */

/* A format that takes the application's name twice. */
#define POINT_IS_BUSY "%s/ is being updated in one stop: wait for the end, or run: fleetctl rollback %s/"

/* Commands and snapshots have these numbers. */
enum point_phase {
    POINT_PREPARING, /* The old revisions run. The machines prepare the new ones. */
    POINT_COPYING,   /* The homes make the first pass. */
    POINT_CLOSING,   /* The proxies close the routes. */
    POINT_STOPPING,  /* All units stop, and the homes copy the rest. */
    POINT_TRYING,    /* The new revisions run behind closed routes. */
    POINT_KEPT,      /* The routes are open, and a user can still return. */
    POINT_RETURN_PREPARING,
    POINT_RETURN_CLOSING,
    POINT_RETURN_STOPPING,
    POINT_EXCHANGING, /* The units have their old revisions. The homes put the copies in place. */
    POINT_RESTARTING, /* The old revisions start behind closed routes. */
    POINT_ENDED,      /* The homes delete what is left of the copies. */
    POINT_PHASE_COUNT,
};

/* Commands and snapshots have these numbers. */
enum point_outcome {
    POINT_UNDECIDED,
    POINT_DONE,        /* The release is healthy. */
    POINT_FAILED,      /* It has failed, and a return could discard a write. A user decides. */
    POINT_RETURNED,    /* Revisions and data are back. Without a 'doubt', no write is lost. */
    POINT_UNDONE,      /* They are back by a user's word, without the writes since the stop. */
    POINT_ABORTED,     /* The new revisions have never run. */
    POINT_UNPROTECTED, /* The copy has failed, and --force has let the release go on without it. */
    POINT_OUTCOME_COUNT,
};

/* A unit or template of the application, as it was before the release. */
struct point_unit {
    char hash[UNIT_HASH_SIZE]; /* "": the release has added the unit. */
    unsigned revision;         /* The newest one, whatever its content. */
    enum unit_state state;
    enum run_result finished;
    bool is_changed;  /* The release has given it a revision. */
    bool is_switched; /* The release has changed its desired state. */
    bool is_removed;  /* The release destroys it, once it has succeeded. */
    bool is_waiting;  /* It did not run before, and must not start before TRYING. */
    bool was_healthy; /* At the stop. */
};

struct registry_point {
    uint64_t id;      /* The registry's version at its beginning. */
    uint64_t set;     /* Of the application. */
    unsigned release; /* The number of the release before which it is taken. */
    char *unit;       /* The one whose RollbackWithState= has asked for it. Its events name that. */
    enum point_phase phase;
    enum point_outcome outcome;
    char *reason; /* Of the outcome, or "". */
    char *remark; /* Why the last return was given up, or why the copies have ended; or "". */
    char *leak;   /* How somebody outside could write behind the closed routes; "": nobody could. */
    char *doubt;  /* From where the new revisions may have fetched work; "": from nowhere. */
    char *user;   /* Who has asked for the return or the abort; "": the leader has. */
    bool is_forced;
    bool was_opened; /* Visitors have reached the new revisions, and mirrors have copied their data. */
    uint64_t wall_ms, stop_wall_ms, verdict_wall_ms; /* 0: not yet. */
    uint64_t verdict_version;                        /* Orders verdicts and releases; clocks cannot. */
    uint64_t work_id;                                /* In the names of the work directories. */
    struct name_map units;                           /* struct point_unit */
    uint64_t *parts;                                 /* The ids of its moves of the kind MOVE_POINT. */
    size_t part_count;
    struct registry_point *prev, *next, *open_prev, *open_next;
};

/* ---- phases.c: what a phase means ---- */

const char *point_phase_to_string(enum point_phase phase);       /* "copying". Static. */
const char *point_outcome_to_string(enum point_outcome outcome); /* "" for POINT_UNDECIDED. */
bool point_may_move(enum point_phase from, enum point_phase to);

bool point_is_open(const struct registry_point *point); /* An update or a return is in progress. */
bool point_closes_routes(const struct registry_point *point);
bool point_stops_units(const struct registry_point *point);
bool point_gates_rollouts(const struct registry_point *point); /* No rollout takes a step. */
bool point_pauses_mirrors(const struct registry_point *point);
bool point_precedes_trial(const struct registry_point *point);
bool point_is_returning(const struct registry_point *point);
bool point_has_old_files(const struct registry_point *point); /* Again, after a return or an abort. */

/* ---- beginning.c ---- */

/* Whether a change would apply, start or scale up a unit that the open update is going to remove. 'replicas'
 * is 0 unless it scales. */
bool point_forbids_keeping(const struct registry *registry, const struct registry_point *point,
                           const struct registry_unit *unit, bool has_file, Fleet__DesiredState desired,
                           unsigned replicas);

/* ---- points.c ---- */

/* Both lists begin with the oldest one. The second one goes on by 'open_next'. */
const struct registry_point *registry_points(const struct registry *registry);
const struct registry_point *registry_open_points(const struct registry *registry);
const struct registry_point *registry_point(const struct registry *registry, uint64_t id);

/* Grows with each change of a point, and is not 0 if there is one. It is not replicated. */
uint64_t registry_point_changes(const struct registry *registry);

/* NULL: the application, or that of the unit, has no open one. */
const struct registry_point *registry_open_point(const struct registry *registry, uint64_t set);
const struct registry_point *registry_open_point_of(const struct registry *registry, const char *unit);
/* The application's newest one in POINT_KEPT, or the one from before this release if that is not 0. */
const struct registry_point *registry_kept_point(const struct registry *registry, uint64_t set,
                                                 unsigned release);
/* The open one that covers data of the mirror or move; NULL: none does. */
const struct registry_point *registry_point_over(const struct registry *registry,
                                                 const struct move_group *group);
/* The point for which the machine must not have the unit; NULL: there is none. With 'machine_id' NULL, only
 * the application's own units count. */
const struct registry_point *registry_holding_point(const struct registry *registry,
                                                    const struct registry_unit *unit, const char *machine_id);
/* The kept point that a rollback of the unit to this revision would cross; NULL: there is none. */
const struct registry_point *registry_crossed_point(const struct registry *registry,
                                                    const struct registry_unit *unit,
                                                    const struct registry_revision *to);
/* Whether the revision is from before a release that may have migrated the data, also if its point has ended.
 */
bool registry_precedes_migration(const struct registry *registry, const struct registry_unit *unit,
                                 const struct registry_revision *revision);
/* Whether the revision is from between a point and the return to it, and so may migrate the data again. */
bool registry_was_taken_back(const struct registry *registry, const struct registry_unit *unit,
                             const struct registry_revision *revision);
/* The last healthy revision, if it still fits the data; otherwise NULL. */
const struct registry_revision *registry_fallback_revision(const struct registry *registry,
                                                           const struct registry_unit *unit);
/* The point to which a user has last returned the unit's application, while a unit still has its earlier
 * file from that; NULL: there is none. */
const struct registry_point *registry_undone_point(const struct registry *registry, const char *unit);
/* -EBUSY: a return or an abort has unloaded the unit, because it came after the restore point, and no release
 * has followed. Its program may migrate the data, beside the old ones. */
int point_check_start(const struct registry *registry, const struct registry_unit *unit, struct err *err);

/* NULL: the part is deleted, or no unit has its home there any more. */
const struct registry_move *point_part(const struct registry *registry, const struct registry_point *point,
                                       size_t index);

/* "wiki". Borrowed. */
const char *point_application_name(const struct registry *registry, uint64_t set);
/* Adds the units of the application, with replicas and other stored instances, but no templates. */
void point_add_instances(const struct registry *registry, uint64_t set, struct strlist *names);
/* Adds its units and their instances that are destroyed, and that a machine may still have. */
void point_add_destroyed(const struct registry *registry, const struct registry_point *point,
                         struct strlist *names);
/* The unit file to which the unit or its instance returns; NULL: it has none. */
const struct registry_content *point_earlier_content(const struct registry *registry,
                                                     const struct registry_point *point,
                                                     const struct registry_unit *unit);
/* The release to which it returns. Those in between have failed, and were taken back. */
unsigned point_earlier_release(const struct registry *registry, const struct registry_point *point);
/* Adds the services whose routes it closes. */
void point_add_published(const struct registry *registry, const struct registry_point *point,
                         struct strlist *services);

/* ---- needed.c ---- */

/* Whether a return would bring this revision back. */
bool registry_point_needs(const struct registry *registry, const struct registry_unit *unit,
                          const struct registry_revision *revision);

/* ---- parts.c: a part is the data that has one home and one mirror ---- */

/* -EBUSY: fleet cannot copy all data of the application. 'excluded' are words of RollbackExclude=. */
int point_check_data(const struct registry *registry, uint64_t set, const struct strlist *excluded,
                     struct err *err);
/* -ESTALE: a part is deleted, or is no longer beside the data. */
int point_check_copies(const struct registry *registry, const struct registry_point *point, struct err *err);
/* The same, or its home was removed. Until the routes open, a mirror can stand in for that home. */
int point_check_whole(const struct registry *registry, const struct registry_point *point, struct err *err);

/* ---- leaks.c: whether somebody outside can write while the routes are closed. Each says how, with -EBUSY.
 */

int point_check_ports(const struct registry *registry, const char *unit, const struct requirements *r,
                      const struct unit_file *file, struct err *err);
int point_check_clients(const struct registry *registry, uint64_t set, const char *unit,
                        const struct requirements *r, struct err *err);
int point_check_proxies(const struct registry *registry, struct err *err);
/* All of these for the stored units, as apply has warned of them. */
int point_check_files(const struct registry *registry, const struct registry_point *point, struct err *err);
/* That, and the recorded 'leak'. */
int point_check_sealed(const struct registry *registry, const struct registry_point *point, struct err *err);

/* ---- point_changes.c ---- */

/* Fills the command by which a user aborts the update, or returns. It has no texts yet. -EPERM: a return may
 * discard writes, and 'may_discard' is false. -ESTALE: a unit cannot come back; 'is_forced' allows that
 * for a destroyed one. -EBUSY: not now. */
int point_plan_return(const struct registry *registry, const struct registry_point *point, bool may_discard,
                      bool is_forced, Fleet__ChangePoint *ret, struct err *err);
