/* SPDX-License-Identifier: Apache-2.0 */
/* The scheduler's state of rollouts. rollouts.c and instance_watch.c keep it up to date. Placement and the
 * status of units read it, so it lies below both and calls neither. */
#pragma once

#include "base/budget.h"
#include "base/cleanup.h"
#include "base/name_set.h"
#include "base/ordered.h"
#include "fleetd/scheduler/prepare/requests.h"
#include "fleetd/scheduler/rollouts/step.h"
#include "fleetd/scheduler/state.h"

/* What is known of one instance of a rollout (instance_watch.h). */
struct instance_watch {
    const char *key;           /* The unit's name; for a global unit, "NAME MACHINE". */
    bool stale;                /* The unit's state may have changed since it was observed. */
    bool wanted;               /* Its rollout still has the instance; for the removal of the others. */
    struct rollout_view *view; /* Of that rollout. */
    struct instance_watch *prev, *next;
    /* It has started on a new machine, and must run there for UpdateWatchSec= before the old machine stops
     * it. */
    bool unproven;
    enum instance_state state;
    char *why;       /* Of the state, for people; "": it is good. */
    bool placed;     /* A machine has carried out the new content. */
    bool outdated;   /* The rollout has not updated the instance. */
    bool was_active; /* It was active with the old content. */
    bool lacks_port; /* That, a URL or a late start is the reason for its state. */
    bool
        is_writing; /* Its start is late, and it has data: a stop could cut an import or a migration short. */
    bool has_passed_urls; /* The rollout has started its copy, and no URL holds that up. */
    uint64_t due_ms;      /* When the state changes if nothing happens; UINT64_MAX: never. */
    /* With the new content, since the rollout began or was resumed: */
    uint64_t since;      /* registry_revision.since. */
    uint64_t generation; /* The watched one; 0: none. */
    uint64_t updated_ms; /* When the watch of that generation began. */
    uint64_t run;        /* Its start; 0: unknown. */
    uint64_t up_ms;      /* It is up since then; 0: it is not. */
    unsigned attempts;   /* Further starts and machines. */
    /* Of a global unit: what the last review has found. The watch owns the name. NULL: it has had none. */
    struct rollout_instance reviewed;
};

struct rollouts {
    struct name_map views;   /* One for each rollout, by unit name (rollouts.h). */
    struct name_map watches; /* The instances of all rollouts, by key. */
    uint64_t marked_version; /* Of the registry, when its changes were last marked. */

    /* Which rollouts are reviewed when (agenda.h). The sets have the names of their units. */
    struct timetable agenda; /* The next review of each view. */
    struct budget budget;    /* For the instances that are reviewed. */
    struct name_set linked;  /* Those that depend on other units, and so are due after any mark or review. */
    struct name_set postponed; /* Those without a first review. No rollout takes a step meanwhile. */
    struct name_set unstepped; /* Those that wait for the outcome of the command in flight. */
    struct name_set unplaced;  /* Those with an unplaced instance; due after marks.machines_changed. */
    struct name_set placing;   /* Those with an instance about to be placed; due after marks.all_placed. */
    struct name_set
        asking; /* Those that wait for urls_before.h, and with them the others of their request. */
};

/* The watch of a unit that is not global; NULL: no rollout has it. */
static inline struct instance_watch *scheduler_watch_of(const struct scheduler *scheduler, const char *unit)
{
    return name_map_get(&scheduler->rollouts->watches, unit);
}

/* 'machine_id': of a global unit; otherwise "". NULL: no rollout has the instance. */
static inline struct instance_watch *instance_watch_find(const struct scheduler *scheduler, const char *unit,
                                                         const char *machine_id)
{
    _cleanup_(freep) char *key = machine_id[0] != '\0' ? copy_key(unit, machine_id) : NULL;

    return scheduler_watch_of(scheduler, key != NULL ? key : unit);
}

static inline bool scheduler_is_unproven(const struct scheduler *scheduler, const char *unit)
{
    const struct instance_watch *watch = scheduler_watch_of(scheduler, unit);

    return watch != NULL && watch->unproven;
}
