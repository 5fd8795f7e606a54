/* SPDX-License-Identifier: Apache-2.0 */
/* A move copies the state of a sticky unit to another machine, and makes that its home
 * (docs/design/local-state.md). The step to INSTALLING is the commit: it changes the homes. Pure.
 *
 *      COPYING --> STOPPING ==> INSTALLING --> RETIRING --> DONE --(clean)--> FORGOTTEN
 *         |           |            : "move --copied" or "--empty"
 *         '-----------+------------'--> DISCARDING --> FAILED
 *
 * A mirror is a move that repeats and does not commit (docs/design/mirrors.md). A move that installs an
 * existing copy, such as a failover, begins in STOPPING.
 *
 *      MIRRORING <--> REPLACED --> OBSOLETE --> FORGOTTEN
 *          '-------------+--> KEPT --(clean)--^
 *
 * A restore replaces the data without the leader's help, so its record begins in DONE. So does a part of a
 * restore point, which has phases of its own. */
#pragma once

#include <inttypes.h>

#include "base/err.h"
#include "protocol/fleet.pb-c.h"
#include "raftstore/registry/homes/homes.h"
#include "units/local_state/mirror.h"
#include "units/local_state/rules.h"

#define OPEN_MOVES_MAX 256u
#define MIRRORS_MAX    1024u
#define PAST_MOVES_MAX 1024u /* The oldest one is forgotten. */

/* A format that follows the name of a unit, and takes that name. */
#define MOVE_IS_BUSY "is being moved: wait for the end, or run: fleetctl move --cancel %s"

/* Commands and snapshots have these numbers. */
enum move_phase {
    MOVE_COPYING,    /* The units run on the source. */
    MOVE_STOPPING,   /* The source stops the units, and then sends the rest. */
    MOVE_INSTALLING, /* The target puts the copy in place. */
    MOVE_RETIRING,   /* The units run on the target. The source puts its old copy aside. */
    MOVE_DISCARDING, /* The units run on the source again. The target deletes its copy. */
    MOVE_DONE,       /* The record says where the old copy is. */
    MOVE_FAILED,
    MOVE_FORGOTTEN, /* Only in commands. */
    MOVE_MIRRORING, /* The target gets a copy in each round. */
    MOVE_REPLACED,  /* It keeps its copy until another mirror of the data has one. */
    MOVE_OBSOLETE,  /* Both machines delete their files. */
    MOVE_KEPT,      /* Its copy may have data that no home has, so only a user deletes it. */
    MOVE_PHASE_COUNT,
};

/* Commands and snapshots have these numbers. */
enum move_kind {
    MOVE_PLAIN,
    MOVE_TO_MIRROR,  /* The target begins with the mirror's copy, and the source becomes the mirror. */
    MOVE_FAILOVER,   /* The target installs the mirror's copy. The leader has begun it, */
    MOVE_TAKEOVER,   /* or a user has, who accepts any loss. */
    MOVE_SWITCHOVER, /* The source shuts down. The mirror gets a last round, and the two swap their roles. */
    MOVE_REVERT,     /* The target installs a copy that a failover or an earlier mirror has left there. */
    MOVE_RESTORE,    /* The target has installed other data, and the source keeps its own. They may be one. */
    MOVE_POINT,      /* The home keeps a part of a restore point (restore_points/points.h). */
    MOVE_KIND_COUNT,
};

#define MOVE_LOSS_UNKNOWN UINT64_MAX

/* A stored format, with a job's name and the registry's version. The tags of copies have its hash. */
#define MIRROR_LAST_JOB_FORMAT "%s has succeeded in version %" PRIu64

/* The units that move together, and their data. */
struct move_group {
    struct strlist units;       /* The first one was named by the user. */
    struct strlist directories; /* As in struct state_rules. None is inside another one. */
    size_t required_count;      /* The first directories must exist. No unit has run with the others yet. */
};

struct registry_move {
    uint64_t id; /* The registry's version at its beginning. */
    char from[MACHINE_ID_SIZE], to[MACHINE_ID_SIZE];
    enum move_phase phase;
    struct move_group group;
    /* Of a move: why it has failed, or has not put the old copy aside. Of a mirror: MIRROR_LAST_JOB_FORMAT.
     * Or "". */
    char *reason;
    bool is_restored;   /* It is from a backup, so the machines may be further. */
    bool allows_setuid; /* The user accepts privileged files, even if the source is not trusted. */
    enum move_kind kind;
    uint64_t mirror_id; /* The mirror that its data had at its beginning, or the copy of a revert; 0: none. */
    uint64_t loss_ms;   /* Of a committed failover: it lacks the writes of at most this time. */
    /* These units were healthy on the source, and have not been on the target yet. If one fails, all return.
     */
    struct strlist trial;
    uint64_t digest; /* Of the data that a failover has installed; 0: unknown. */
    uint64_t undoes; /* Of a return: the move whose trial has failed; otherwise 0. */
    char *remark; /* For its event: the cause of a return, or the warning of a failover. Of a restore: what it
                     keeps. Or NULL. */
    bool is_newer; /* Of a KEPT mirror: the home's data has gone back behind its copy. */
    /* Of a mirror whose home is lost: its copy lacks no migration from before that loss
     * (fleetd/scheduler/mirrors/tag.h); 0: no leader has found that. */
    uint64_t outage_tag;
    /* Of a restore or a restore point: the id of its work directories. Of a mirror: a number that changes
     * whenever one of these outdates its copy, or 0. */
    uint64_t restore_id;
    struct registry_move *prev, *next;
};

/* What a phase means. phases.c has the table. */
bool move_phase_is_of_mirror(unsigned phase); /* Also one that this version does not know. */
bool move_is_mirror(const struct registry_move *move);
bool move_is_open(const struct registry_move *move);
bool move_awaits_commit(const struct registry_move *move);
bool move_awaits_install(const struct registry_move *move);
bool move_is_under_way(const struct registry_move *move);  /* It is open, and was not given up. */
bool mirror_is_in_use(const struct registry_move *mirror); /* It gets rounds, or may get them again. */

static inline bool move_is_failover(const struct registry_move *move)
{
    return move->kind == MOVE_FAILOVER || move->kind == MOVE_TAKEOVER;
}

/* Any other move installs a copy that the target has already. */
static inline bool move_sends_data(const struct registry_move *move)
{
    return move->kind == MOVE_PLAIN || move->kind == MOVE_TO_MIRROR;
}

/* Whether the source's data becomes the mirror's copy. */
static inline bool move_swaps_roles(const struct registry_move *move)
{
    return move->kind == MOVE_TO_MIRROR || move->kind == MOVE_SWITCHOVER;
}

/* Whether it has left a copy that may have writes which the home lacks. A revert can install that copy,
 * unless it is of a restore. */
static inline bool move_has_kept_copy(const struct registry_move *move)
{
    return move->phase == MOVE_KEPT ||
           (move->phase == MOVE_DONE &&
            (move_is_failover(move) || move->kind == MOVE_REVERT || move->kind == MOVE_RESTORE));
}

/* Whether it is only the record of a copy, and no data has moved with it. */
static inline bool move_is_local(const struct registry_move *move)
{
    return move->kind == MOVE_RESTORE || move->kind == MOVE_POINT;
}

/* The id in the names of its work directories. */
static inline uint64_t move_work_id(const struct registry_move *move)
{
    return move_is_local(move) ? move->restore_id : move->id;
}

/* The machine on which a move or a mirror leaves a copy. */
static inline const char *move_keeper(const struct registry_move *move)
{
    return move_is_mirror(move) ? move->to : move->from;
}

const char *move_phase_to_string(enum move_phase phase); /* "copying". Static. */

static inline const char *move_unit(const struct registry_move *move)
{
    return move->group.units.items[0];
}

/* The moves before DONE or FAILED, and the others. Each list begins with its oldest one. */
const struct registry_move *registry_open_moves(const struct registry *registry);
const struct registry_move *registry_past_moves(const struct registry *registry);
const struct registry_move *registry_mirrors(const struct registry *registry);
const struct registry_move *registry_move(const struct registry *registry, uint64_t id); /* Also a mirror. */

/* A record of the restore with this restore_id, whose group has the unit; NULL: there is none. */
const struct registry_move *registry_restore_of(const struct registry *registry, const char *unit,
                                                uint64_t restore_id);

/* The unit's move in COPYING, STOPPING or INSTALLING; NULL: there is none. */
const struct registry_move *registry_move_of(const struct registry *registry, const char *unit);
/* The move that keeps the unit from starting on the machine; NULL: none does. */
const struct registry_move *registry_holding_move(const struct registry *registry,
                                                  const struct registry_unit *unit, const char *machine_id);

/* Makes 'query' ask for 'task', which has its kind, of the move, which need not be in the registry yet. It
 * borrows from both. The task refuses privileged files if the source is not trusted now, unless the move
 * allows them. */
void registry_fill_move_query(const struct registry *registry, const struct registry_move *move,
                              Fleet__MoveTask *task, Fleet__HostRequest *query);

/* ---- move_group.c ---- */

/* Finds all that moves with a unit. -EBUSY: fleet cannot copy its state. 'group' must be empty, and the
 * caller releases it in any case. */
int move_group_find(const struct registry *registry, const char *name, struct move_group *group,
                    struct err *err);
/* Finds the units that are tied to the home's unit or use its data, by name, and the directories of their
 * present revisions. Other data is left out. The home must be that of an existing sticky unit. */
void move_group_find_writers(const struct registry *registry, const struct registry_home *home,
                             struct move_group *group);
/* Sorts 'all', and takes the outermost directories. 'known' are those that exist. */
void move_group_set_directories(struct move_group *group, struct strlist *all, const struct strlist *known);
void move_group_done(struct move_group *group);
/* -EBUSY: fleet cannot copy all data of a sticky unit with these rules. */
int move_check_data(const char *unit, const struct state_rules *state, const char *remedy, struct err *err);
/* Whether the unit reads or writes the group's directories, on whatever machine. */
bool move_group_is_used_by(const struct move_group *group, const struct registry_unit *unit);
/* A unit of the group whose rollout is running; NULL: there is none. */
const char *move_group_rolling_unit(const struct registry *registry, const struct move_group *group);
/* A unit outside the group that uses these directories on the machine; NULL: none does. */
const char *move_group_sharer(const struct registry *registry, const struct move_group *group,
                              const char *machine_id);
/* The same for a machine that is to get the data. A global unit would rule out every mirror, so it does not
 * count from FEATURE_LEVEL_WRITERS on. The machine itself refuses to replace data. */
const char *move_group_occupant(const struct registry *registry, const struct move_group *group,
                                const char *machine_id);
/* -EBUSY: a unit that uses the data would stay behind. That prevents a plain move, but no round or failover.
 */
int move_group_check_complete(const struct registry *registry, const struct move_group *group,
                              struct err *err);

/* ---- mirrors.c ---- */

/* The mirror in MIRRORING whose group has the unit; NULL: there is none. */
const struct registry_move *registry_mirror_of(const struct registry *registry, const char *unit);
/* Whether the mirror is of this data on this machine, or of a part of it. */
bool mirror_has_data(const struct registry_move *mirror, const char *machine_id, const struct strlist *data);
/* Whether its rounds copy exactly the directories of the group. */
bool mirror_has_directories(const struct registry_move *mirror, const struct move_group *group);
/* Whether a run of the job may migrate the mirror's data. */
bool mirror_may_be_migrated_by(const struct registry *registry, const struct registry_move *mirror,
                               const struct registry_unit *job);
/* Whether only a user deletes its copy: it is KEPT, or its units are destroyed. */
bool mirror_is_left(const struct registry *registry, const struct registry_move *mirror);
/* The rules of all units of the group together. */
struct mirror_rules move_group_mirror_rules(const struct registry *registry, const struct move_group *group);
/* "the writes of at most 12s are lost". The caller owns the text. */
char *move_describe_loss(uint64_t loss_ms);

/* ---- move_changes.c ---- */

/* -EBUSY: the machine cannot take the group's data, or a move of the group is in progress. */
int registry_check_target(const struct registry *registry, const struct move_group *group, const char *to,
                          struct err *err);
/* -EBUSY: the group's application is being updated in one stop, which such a move would tear apart. */
int registry_check_points(const struct registry *registry, const struct move_group *group,
                          enum move_kind kind, struct err *err);
/* -EBUSY: the group cannot begin a move to this machine. */
int registry_check_new_move(const struct registry *registry, const struct move_group *group, const char *to,
                            struct err *err);
/* -EBUSY: the group cannot revert to the copy that 'kept' has left. 'kept' may be NULL. */
int registry_check_revert(const struct registry *registry, const struct move_group *group,
                          const struct registry_move *kept, struct err *err);
