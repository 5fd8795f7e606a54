/* SPDX-License-Identifier: Apache-2.0 */
/* The tasks that the leader gives the two machines of a move (docs/design/local-state.md). Each may be
 * interrupted and repeated. The reply comes when the task has ended, and its result is on the disk. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A machine with a lower feature level ignores MoveTask.needs and MoveTask.lacking. It does not look for
 * other processes that use the data, nor for changes of an old copy. */
#define MOVE_CHECKS_LEVEL 13u

/* How long POST /moves waits for the checks of both machines. Each volume costs several calls of Podman. */
#define MOVE_CHECKS_MS 60000u

/* An entry of MoveTask.needs is one of these prefixes and a name. A machine ignores other entries. */
#define MOVE_NEED_PROGRAM "program:"
#define MOVE_NEED_FILE    "file:"
#define MOVE_NEED_USER    "user:"
#define MOVE_NEED_GROUP   "group:"

/* A restore names its work directories by an id from this number on, far above the versions of a registry. */
#define RESTORE_ID_MIN UINT64_C(1000000000000)

#define MOVE_DEPENDENTS_MAX 16u /* In the reply to MOVE_TASK_CHECK_SOURCE. */

#define DISPLACED_LISTED_MAX 32u /* Copies in the reply to HOST_QUESTION_CLEAN. */

#define MIRROR_PAUSE_MAX_MS 2000u /* A round that would freeze its units for longer is abandoned. */

/* MoveTask.kind and the command line of fleet-move have these numbers. */
enum move_task {
    MOVE_TASK_PROGRESS,     /* Replies at once: {"pass":N,"doneBytes":N,"totalBytes":N}. */
    MOVE_TASK_CHECK_SOURCE, /* "dependents" in the reply has the other units that systemd would stop. */
    MOVE_TASK_CHECK_TARGET,
    MOVE_TASK_SEND,      /* While the units run. */
    MOVE_TASK_SEND_REST, /* Fails if anything writes to the data meanwhile. */
    MOVE_TASK_RECEIVE,
    MOVE_TASK_INSTALL,
    MOVE_TASK_RETIRE,
    MOVE_TASK_DISCARD, /* Deletes the target's copy, unless it is installed. */
    MOVE_TASK_UNDO,    /* Also removes the directories and volumes themselves, if they are empty. */
    MOVE_TASK_PURGE,   /* Deletes the source's retired copy, unless that may lose data. */
    /* The following ones are for mirrors, and have a MoveTask.mirror_id. */
    MOVE_TASK_SEND_ROUND,    /* "pauseMs" in the reply says how long the units were frozen. */
    MOVE_TASK_RECEIVE_ROUND, /* This reply and the next one have "empty": see move_task_directory_bit(). */
    /* The reply has "hasCopy", and of that copy "ageMs" (0: unknown), "tag", and "copyWallMs" for people.
     * Since 3.3, "lacksSpace" says that the last round has failed for lack of space on this machine. */
    MOVE_TASK_LOOK,
    MOVE_TASK_TAKE_OVER,     /* Instead of MOVE_TASK_INSTALL: it installs the mirror's copy. */
    MOVE_TASK_BECOME_MIRROR, /* Instead of MOVE_TASK_RETIRE: the source's data becomes the mirror's copy. */
    /* The following ones need a machine with MOVE_EXAMINE_LEVEL. They change nothing. */
    MOVE_TASK_EXAMINE, /* The home compares its data with the mirror's copy: "condition" in the reply. */
    MOVE_TASK_DIGEST,  /* "digest" in the reply is that of MOVE_TASK_TAKE_OVER while the data is unchanged. */
    /* Since FEATURE_LEVEL_TRIMS. For both machines of a kept mirror: deletes its shadow and its spare slot.
     */
    MOVE_TASK_TRIM,
    /* Since FEATURE_LEVEL_POINTS. For the home of a part of a restore point (transfer/point.h). */
    MOVE_TASK_COPY_POINT,     /* The first pass, while the units run. */
    MOVE_TASK_FINISH_POINT,   /* The last pass. Fails if anything writes to the data meanwhile. */
    MOVE_TASK_SYNC_POINT,     /* Syncs the migrated data. Fails if the host has booted since the last pass. */
    MOVE_TASK_CHECK_POINT,    /* Whether the copy is complete. */
    MOVE_TASK_EXCHANGE_POINT, /* Installs the copy, and keeps the data that it replaces. */
    MOVE_TASK_DROP_POINT,
    MOVE_TASK_COUNT,
};

/* From this level on, the replies to MOVE_TASK_LOOK and MOVE_TASK_RECEIVE_ROUND have the copy's "generation".
 * The former also has "damaged": the copy was changed on its machine, and "ageMs" is 0.
 * MOVE_TASK_TAKE_OVER also takes the old copy of the failover that MoveTask.mirror_id names. */
#define MOVE_EXAMINE_LEVEL 14u

#define MOVE_DIGEST_EMPTY 1u /* The machine has none of the data. */

/* The home's data, compared with the mirror's copy. Only sound data replaces that copy. Replies have these
 * numbers. */
enum data_condition {
    DATA_SOUND,
    DATA_OLDER,    /* It has gone back or was emptied while no unit ran. Later writes do not change that. */
    DATA_MISSING,  /* A required directory does not exist. */
    DATA_UNUSABLE, /* It cannot be read or written. */
    DATA_CONDITION_COUNT,
};

static inline bool move_task_receives(enum move_task task)
{
    return task == MOVE_TASK_RECEIVE || task == MOVE_TASK_RECEIVE_ROUND;
}

static inline bool move_task_is_of_point(enum move_task task)
{
    return task >= MOVE_TASK_COPY_POINT && task <= MOVE_TASK_DROP_POINT;
}

/* Whether no process of the units may be left. */
static inline bool move_task_needs_stop(enum move_task task)
{
    return task == MOVE_TASK_SEND_REST || task == MOVE_TASK_FINISH_POINT || task == MOVE_TASK_EXCHANGE_POINT;
}

static inline bool move_task_has_stream(enum move_task task)
{
    return task == MOVE_TASK_SEND || task == MOVE_TASK_SEND_REST || task == MOVE_TASK_SEND_ROUND ||
           move_task_receives(task);
}

/* For the directories that a mirror's copy lacks, or has empty. All late ones share a bit. */
static inline uint64_t move_task_directory_bit(size_t index)
{
    return UINT64_C(1) << (index < 52 ? index : 52);
}
