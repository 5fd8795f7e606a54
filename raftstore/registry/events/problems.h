/* SPDX-License-Identifier: Apache-2.0 */
/* The problems that are open, as the leader has last recorded them (docs/design/problems.md). Pure.
 *
 * The leader decides what is a problem. The registry only stores the set, so that the next leader knows since
 * when each one is open, and announces no problem twice. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uthash.h>

#include "raftstore/registry/events/event_kinds.h"

#define REGISTRY_PROBLEMS_MAX 2000u /* Of units, and as many others. Further ones are not recorded. */
#define PROBLEM_KIND_MAX      32u   /* In bytes. */

struct registry;

struct registry_problem {
    char *kind;              /* "unit-failed" */
    char *unit, *machine_id; /* "": none. With 'kind', they identify the problem. */
    enum severity severity;
    uint64_t since_wall_ms;
    char *reason; /* As it was when the problem began. */
    char *key;
    UT_hash_handle hh;
};

/* A text that identifies a problem. The caller owns it. */
char *registry_problem_key(const char *kind, const char *unit, const char *machine_id);

/* A copy with its key, and with a reason of at most EVENT_REASON_MAX bytes. */
struct registry_problem *registry_problem_copy(const struct registry_problem *what);
void registry_problem_free(struct registry_problem *problem);

/* NULL: the problem is not open. */
const struct registry_problem *registry_problem(const struct registry *registry, const char *kind,
                                                const char *unit, const char *machine_id);

/* The open problems, the oldest first. NULL: there is no further one. */
const struct registry_problem *registry_first_problem(const struct registry *registry);
const struct registry_problem *registry_next_problem(const struct registry_problem *problem);

/* How many more problems can be recorded that name a unit, or that do not. */
size_t registry_problem_space(const struct registry *registry, bool of_units);
