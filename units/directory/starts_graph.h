/* SPDX-License-Identifier: Apache-2.0 */
/* The graph of starts.h. Internal to starts.c, which builds it, and starts_place.c. */
#pragma once

#include "units/directory/starts.h"
#include "units/requirements.h"

enum start_kind {
    START_TIMER,
    START_PATH,
    START_SOCKET,
    START_HANDLER, /* OnFailure=, OnSuccess= */
    START_PULL,    /* Wants= and the like: no event of its own. */
};

struct start_edge {
    struct start_node *from, *to;
    enum start_kind kind;
    struct start_edge *next_out, *next_in;
};

struct start_node {
    struct starts_unit *unit;
    struct requirements *requirements; /* Of its file as it is now. */
    struct start_edge *out, *in;       /* Lists; 'out' owns the edges. */
    bool is_enabled;                   /* It has WantedBy= or RequiredBy= for a unit outside of the set. */
    bool is_triggered;                 /* A timer or a path unit starts it. */
    bool waits;                        /* Only an event starts it. */
    bool has_followers;                /* Another unit of the set names it in MachineOf=. */
    bool is_queued;
};

struct start_alias {
    char *name;
    struct start_node *node;
};

struct starts {
    struct start_node *nodes; /* By name. */
    size_t count;
    struct start_alias *aliases; /* By name. */
    size_t alias_count, alias_capacity;
    struct start_node *
        *queue; /* In the end all nodes: first those to be launched, then each after a starter. */
    size_t queued;
};

/* Finds a unit by its name or an alias. NULL: the set has none. */
struct start_node *starts_find(const struct starts *starts, const char *name);

/* Whether the node is a template without replicas, which the cluster sends to each machine that needs it. */
bool start_node_is_sent_along(const struct start_node *node);

/* Whether it is a service with Type=oneshot that does not stay active, and is no job of the cluster. */
bool start_node_is_command(const struct start_node *node);
