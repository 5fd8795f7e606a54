/* SPDX-License-Identifier: Apache-2.0 */
/* The walk over units that belong together. The table in ties.c says which ties count for each purpose. Pure.
 * Replicated commands depend on the order of the result. */
#pragma once

#include "base/name_set.h"

struct registry;
struct requirements;

enum tie_kind {
    TIE_PEER = 1 << 0,      /* One unit names the other in MachineOf=. */
    TIE_TIMER = 1 << 1,     /* One is a timer that starts the other. */
    TIE_DATA_NAME = 1 << 2, /* The second unit names data that the first one writes. */
    TIE_DATA =
        1 << 3, /* It uses a part of that data in any way, or the first one opens data of the second. */
    TIE_ACTIVATION = 1 << 4, /* It is a socket or path unit that starts the first one. */
};

enum tie_purpose {
    TIES_LEASE,
    TIES_SHARERS,
    TIES_MOVE,
    TIES_PREPARATION,
    TIES_ROLLOUT,
    TIES_REFUSAL,
    TIES_FIRST_PLACEMENT,
    TIES_PURPOSE_COUNT,
};

struct tie {
    enum tie_kind kind;
    const char *from, *to; /* Both exist, and only 'from' is in the result yet. */
};

/* Units that may have a tie of this kind to 'unit', from another source than the registry's indexes. */
struct tie_source {
    const char *(*get)(const void *data, const char *unit, enum tie_kind kind,
                       size_t index); /* NULL: the end. */
    const void *data;
    bool replaces_indexes;
};

/* The members after 'purpose' are optional. */
struct tie_walk {
    const struct registry *registry;
    enum tie_purpose purpose;
    bool (*accepts)(const void *data, const struct tie *tie);
    /* Instead of the stored requirements. NULL: there is no such unit. */
    const struct requirements *(*requirements)(const void *data, const char *unit);
    const void *data;
    struct tie_source source;
};

/* Adds all units that are tied to those in 'units', the nearest first. Returns false if the purpose's limit
 * has cut the walk short. */
bool ties_walk(const struct tie_walk *walk, struct name_set *units);
