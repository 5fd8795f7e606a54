/* SPDX-License-Identifier: Apache-2.0 */
/* What this leader knows of the mirrors (docs/design/mirrors.md). None of it is replicated: a new leader asks
 * the machines again. */
#pragma once

#include "fleetd/scheduler/move/attempt.h"
#include "fleetd/scheduler/problems/kinds.h"
#include "fleetd/scheduler/state.h"

/* The complete copy on a mirror's machine. */
struct mirror_copy {
    bool is_current; /* The machine has confirmed the following, and no round has failed since. */
    bool exists, has_moment;
    int64_t moment_ms;   /* By this host's clock. The copy has all that was written until then. */
    uint64_t wall_ms;    /* The same by the machine's wall clock, for people. It outlasts a boot. */
    uint64_t tag;        /* tag.h */
    uint64_t empty;      /* Its directories without an entry, by move_task_directory_bit(). */
    uint64_t generation; /* MoveTask.generation */
    bool is_damaged;     /* It was changed on that machine, and so has no moment. */
    bool lacks_space;    /* The machine has had no space for the next copy. */
};

enum mirror_job { MIRROR_IDLE, MIRROR_LOOK, MIRROR_CHECK, MIRROR_EXAMINE, MIRROR_ROUND };

struct mirror_run {
    enum move_phase phase; /* All begins again if one of these changes. */
    char from[MACHINE_ID_SIZE], to[MACHINE_ID_SIZE];
    uint64_t since_ms, due_ms;
    uint64_t sessions_ms;                  /* When one of the following has last changed. */
    uint64_t home_session, mirror_session; /* 0: the machine is silent. */

    enum mirror_job job;
    struct attempt attempt;
    unsigned failures; /* In a row. */
    struct err error;
    uint64_t retry_ms, look_ms; /* No round, and no look at the copy, begins before. */

    struct mirror_copy copy;
    uint64_t round_ms;      /* When the last good round began, in the present sessions; 0: there was none. */
    bool was_quick;         /* That round has taken so little time that it can share a wake-up. */
    uint64_t pause_ms;      /* Of the last round that froze the units. */
    uint64_t last_round_ms; /* A shutdown needs a copy from after this time; 0: its units have not stopped. */
    uint64_t claim_ms;      /* When a round has last begun for a claim on a disk; 0: none has. */
    uint64_t waiting_ms;    /* Since when its round is due, and other rounds have the turn; 0: it is not. */

    /* migrations.h */
    uint64_t tag, tag_version, tag_ms;
    bool awaits_start;
    uint64_t first_tag;  /* A copy with this tag has all migrations from before 'since_ms'. */
    uint64_t open_tag;   /* One with this tag lacks only starts that were not over then; 0: none is known. */
    uint64_t restore_id; /* The mirror's, at the last review. */
    struct name_map migrations;
    uint64_t lacking_ms; /* Since when the units have a directory that the rounds do not know; 0: they have
                            none. */

    /* The home, as of the last survey (writers.h). */
    uint64_t survey_ms; /* Of the next one. */
    bool was_written;   /* A unit could write to the data. */
    uint64_t written_ms,
        written_version; /* Otherwise none has since this time and version of the registry. */
    struct strlist unhealthy;
    enum data_condition condition; /* In the home's present session. */
    uint64_t examined_ms;          /* When it was asked for that; 0: it was not. */
    bool knows_condition;
    bool runs_on_older; /* The units run, and the last examination has found older data. */
    bool was_described; /* The mirror's machine has told this leader of its copy. */

    /* Why a failover to the machine would fail; "": there is no such reason. */
    struct err lack, unprepared, misfit;
    uint64_t check_ms, misfit_ms; /* When 'lack' and 'misfit' are to be found again. */
    struct move_group group;      /* The present one, as of the last check of the fit. */
    uint64_t group_version;       /* The registry's, if that check has found no misfit; otherwise 0. */
    uint64_t doubted_ms;          /* Since when the machine is silent or unfit; 0: it is not. */
    uint64_t search_ms;           /* No other machine is sought before. */
    uint64_t prepare_ms;          /* When a failed preparation is repeated; 0: none has failed. */
    struct strlist prepared;      /* The units that the machine was asked to prepare. */

    uint64_t carried_version;  /* Of the reboot for which it has begun a move. */
    uint64_t switched_session; /* Of the home, in which it has begun a switchover. */
    uint64_t
        blocked_ms; /* Since when the forecast has an obstacle that a user must know of; 0: it has none. */
    struct err verdict; /* Of the failover, while the home is silent. */
    bool is_seen, is_behind, is_blocked;
    bool is_judged; /* This leader knows enough to end the mirror's problems. */
};

/* A unit that asks for a mirror, and has none. */
struct mirror_wish {
    uint64_t search_ms;
    struct err why; /* "": no search has failed. */
    bool is_seen, is_behind;
};

struct mirrors {
    struct name_map runs;    /* By id. */
    struct mirror_run **all; /* The same in the registry's order, as of 'listed_version'. */
    size_t count, capacity;
    uint64_t listed_version;
    struct name_map wishes;        /* By unit. */
    struct name_map refusals;      /* Until when a machine is not chosen again, by copy_key(). */
    uint64_t due_ms;               /* No run has an earlier one. */
    uint64_t version, reviewed_ms; /* The registry's, at the last review of all. */
};

struct mirror_run *mirror_run_find(const struct scheduler *scheduler, const struct registry_move *mirror);
struct mirror_run *mirror_run_get(struct scheduler *scheduler, const struct registry_move *mirror);

#define MIRRORS_BATCH_MS 100u /* Changes of the registry are collected for this long. */

/* The home's shutdown has reached its next stage, so its mirrors are reviewed at once. */
void mirrors_hurry(struct scheduler *scheduler, const char *home_id);

/* The first unit of the group that asks for a mirror; NULL: none does. A unit comes last if its home is
 * disputed, or if it is no longer sticky: it gets no rounds, and the others may have parted from it. */
const struct registry_unit *mirror_owner(const struct registry *registry, const struct registry_move *mirror);
/* The move that keeps the mirror from its rounds; NULL: none does. */
const struct registry_move *mirror_busy_move(const struct registry *registry,
                                             const struct registry_move *mirror);
/* A directory of the group that the mirror's copy may lack; NULL: there is none. */
const char *mirror_lacking_directory(const struct registry_move *mirror, const struct move_group *group);
const char *mirror_unfitness(const struct mirror_run *run); /* NULL: there is none. Borrowed. */
/* Whether its last round has succeeded, and it can have the next one. 'run' may be NULL. */
bool mirror_works(const struct mirror_run *run);
/* Such a round may hang, so no rollout and no other round waits for it. */
bool mirror_round_is_slow(const struct scheduler *scheduler, const struct mirror_run *run);
uint64_t mirror_age_ms(const struct scheduler *scheduler, const struct mirror_run *run); /* Needs a moment. */
bool mirror_has_launched_unit(const struct registry *registry, const struct move_group *group);
/* Whether the home's version knows MOVE_TASK_EXAMINE. */
bool mirror_can_examine(const struct registry *registry, const struct registry_move *mirror);
/* Also one that an earlier leader has recorded. */
bool mirror_unit_has_problem(const struct scheduler *scheduler, const char *unit, enum problem_kind kind);

/* Whether the data may have half of an update, so that no round may copy it (restore_points/driver.h). */
bool mirror_is_paused(const struct registry *registry, const struct registry_move *mirror);
