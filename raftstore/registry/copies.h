/* SPDX-License-Identifier: Apache-2.0 */
/* A copy is one unit on one machine, with the revision that it runs there and the reason why it is there.
 * Nomad calls it an allocation. docs/design/rollouts.md has the rules. Pure.
 *
 *      HELD_BACK <--> CURRENT --handover--> BEING_REPLACED --> REPLACED
 *                      |  ^                       |               |
 *                      |  '-------fall back-------'               v
 *                      '--------other moves----> STOPPING --> forgotten
 *
 * Copies are borrowed until the next command. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define MACHINE_ID_SIZE 33 /* 32 hex digits and a NUL. */

struct registry;
struct registry_content;
struct registry_unit;
struct requirements;

enum copy_role {
    COPY_CURRENT,   /* It has the unit's own content. */
    COPY_HELD_BACK, /* Of a global unit: the rollout has not reached its machine. */
    /* The remaining roles are those of previous copies: the unit has left their machines. */
    COPY_BEING_REPLACED, /* It keeps running until the current copy is healthy. */
    COPY_REPLACED,       /* It stops, and the current copy need not wait for that. */
    COPY_STOPPING,       /* It stops before the current copy starts. On a lost machine it may still run. */
    COPY_ROLE_COUNT,
};

struct registry_copy {
    const struct registry_unit *unit;
    /* "": every machine without a copy of its own, as far as the global unit applies there. */
    char machine_id[MACHINE_ID_SIZE];
    enum copy_role role : 8;
    uint32_t port_count;
    uint32_t *ports; /* With DynamicPort=yes, as in the message CopyPorts. */
    /* The unit file of its revision. NULL: the copy is never started again, so nothing is recorded. That is a
     * copy that stops, or one that is being replaced and that no leader has named (KeptCopy). */
    const struct registry_content *content;
    /* The unit's generation for which its machine got that content; 0 without a content. For a machine that
     * the rollout of a global unit has reached: the registry's version at that step. */
    uint64_t generation;
};

/* The copies of a unit: the current and held back ones by machine, then the previous ones, oldest first. */
struct registry_copies {
    struct registry_copy *items;
    uint32_t count, capacity;
    size_t first_previous;
    struct parsed_content *parsed; /* The cache of registry_requirements(). */
};

const char *copy_role_to_string(enum copy_role role); /* "current", "held-back", "being-replaced", ... */

/* All copies of a unit, or only its previous ones. registry_next_copy() continues both. NULL: no more. */
const struct registry_copy *registry_first_copy(const struct registry_unit *unit);
const struct registry_copy *registry_first_previous(const struct registry_unit *unit);
const struct registry_copy *registry_next_copy(const struct registry_copy *copy);

/* The unit's copy on the machine, or only a previous copy there; NULL: none. */
const struct registry_copy *registry_copy_on(const struct registry_unit *unit, const char *machine_id);
const struct registry_copy *registry_previous_on(const struct registry_unit *unit, const char *machine_id);

/* Whether the unit is in a handover: its current copy may run beside its previous ones. */
bool registry_in_handover(const struct registry_unit *unit);
/* The copy that is being replaced, if its revision is recorded; or NULL. */
const struct registry_copy *registry_kept_copy(const struct registry_unit *unit);
/* Whether the unit is global, and its rollout has not reached the machine. */
bool registry_is_held_back(const struct registry_unit *unit, const char *machine_id);
/* The copy that the open rollout of a global unit has updated on the machine, or NULL; and their number. */
const struct registry_copy *registry_reached_copy(const struct registry_unit *unit, const char *machine_id);
size_t registry_reached_count(const struct registry_unit *unit);

/* What a unit file requires, read with the unit's name. Borrowed until the next command. */
const struct requirements *registry_requirements(const struct registry_unit *unit,
                                                 const struct registry_content *content);
