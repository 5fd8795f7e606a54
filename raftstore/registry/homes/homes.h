/* SPDX-License-Identifier: Apache-2.0 */
/* The homes of sticky units: the machines that have their data (docs/design/local-state.md). Pure.
 *
 * A sticky unit with a home is placed there or nowhere; the registry refuses any other placement. A home
 * belongs to the unit's name, and outlives the unit. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <uthash.h>

#include "base/str.h"
#include "raftstore/registry/copies.h"

#define TIED_MAX         64u   /* How many units are followed along MachineOf=. */
#define ORPHAN_HOMES_MAX 4096u /* Of units that do not exist. The oldest one is forgotten. */

struct registry;
struct registry_unit;
struct requirements;

/* Snapshots have these numbers. */
enum home_stage {
    HOME_USED,   /* The machine may have data. This stage is final. */
    HOME_NEW,    /* The machine has not reported the unit's first start yet. */
    HOME_EMPTY,  /* Each start so far has failed before the first process. The unit may go elsewhere. */
    HOME_BOOTED, /* After a restore: a boot may hide a first start, or the unit still waits for its data. */
};

/* Why a user must choose between a home and its rival. Snapshots have these numbers. */
enum rival_cause {
    RIVAL_NONE,
    RIVAL_DATA_LEFT,   /* The home is from a backup, and its data has left for an unknown machine since. */
    RIVAL_USED_SINCE,  /* The home is from a backup, and the rival has used the data since. */
    RIVAL_USED_BEFORE, /* The home is new, and the rival had the data before a restore. */
    RIVAL_PROVEN, /* The home may never have had the data, which another unit has written on the rival. */
    RIVAL_CAUSE_COUNT,
};

struct registry_home {
    char *unit;
    char machine_id[MACHINE_ID_SIZE];
    char *hostname; /* When it became the home. For a machine that was removed. */
    /* The unit has started with these directories of its StateDirectory=, so they must exist. */
    struct strlist directories;
    uint64_t since;      /* The registry's version when it became the home. */
    struct strlist data; /* The names of all data that the unit may have written there (data.h). */
    enum home_stage stage;
    bool is_by_placement;    /* No user has chosen it. Below FEATURE_LEVEL_POINTS, that is not recorded. */
    uint64_t backup_version; /* It is from a backup of this version, and not verified yet; or 0. */
    /* This machine may have newer data, so a user must choose; "": none; 'machine_id': an unknown one. */
    char rival_id[MACHINE_ID_SIZE];
    enum rival_cause rival_cause; /* RIVAL_NONE, too, for a rival from before FEATURE_LEVEL_WRITERS. */
    char *left_by; /* Of a destroyed unit: its 'directory' (applications.h); NULL: it had none. */
    UT_hash_handle hh;
};

/* Whether a unit with these requirements is sticky in this cluster. */
bool registry_is_sticky(const struct registry *registry, const struct requirements *requirements);

/* The home that is recorded for the name, even if there is no such sticky unit now. NULL: none. */
const struct registry_home *registry_recorded_home(const struct registry *registry, const char *name);
/* NULL: the unit is not sticky, or has not started yet. */
const struct registry_home *registry_home_of(const struct registry *registry,
                                             const struct registry_unit *unit);

/* The only machine on which the unit may be placed: its own home, the home with its data (data.h), or that of
 * a unit which needs it there (MachineOf=). NULL: there is no such restriction. */
const struct registry_home *registry_binding(const struct registry *registry,
                                             const struct registry_unit *unit);

/* The cause for a rival that has used the data in the changes that a restore has lost. */
enum rival_cause registry_restore_cause(const struct registry *registry, const struct registry_home *home,
                                        const char *rival_id);

/* The host name of the home's machine. Borrowed. */
const char *registry_home_name(const struct registry *registry, const struct registry_home *home);

/* All homes: first those of existing units. NULL: there is no further one. */
const struct registry_home *registry_first_home(const struct registry *registry);
const struct registry_home *registry_next_home(const struct registry *registry,
                                               const struct registry_home *home);

/* Whether a start of the unit on its machine would tell the registry something new. */
bool registry_home_lacks_use(const struct registry *registry, const struct registry_unit *unit);
