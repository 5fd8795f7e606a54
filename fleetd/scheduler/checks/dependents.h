/* SPDX-License-Identifier: Apache-2.0 */
/* The units of other applications that depend on a unit (docs/guide/applications.md). Every command that
 * names them, or refuses for their sake, asks here. Pure.
 *
 * fleet cannot see how the units of one application use each other, as a proxy uses a database. So a unit
 * with data counts as behind every service of its application, and any other unit only as behind its own. */
#pragma once

#include "base/name_map.h"
#include "base/name_set.h"
#include "raftstore/registry/registry.h"

struct dependent {
    const struct registry_unit *unit; /* A template stands for its replicas. */
    char *service;                    /* The one in its Needs=; NULL: it depends by its Publish=. */
};

struct dependents {
    struct dependent *items;
    size_t count, capacity;
};

/* Keeps the results until the registry changes. Begins with only 'registry' set. */
struct dependents_search {
    const struct registry *registry;
    struct name_map results;
    struct strlist proxy_parts;
};

void dependents_search_done(struct dependents_search *search);

/* The results are borrowed from the search. 'unit' may be a destroyed one that has a home. */
const struct dependents *dependents_of(struct dependents_search *search, const char *unit);
const struct dependents *dependents_of_application(struct dependents_search *search, const char *id);

/* Whether the dependent is started, or another unit of its application is, such as its timer. */
bool dependent_runs(const struct registry *registry, const struct dependent *dependent);
const char *dependent_application(const struct registry *registry,
                                  const struct dependent *dependent); /* Or "". */

/* "needed by web.service (application shop, Needs=db)", without those that do not run, and those in 'except',
 * which may be NULL. The caller owns the text; NULL: none is left. */
char *dependents_describe(const struct registry *registry, const struct dependents *dependents,
                          const struct name_set *except);
/* Returns "REASON; it is needed by ...", or only the reason. The caller owns the text. */
char *dependents_extend_reason(struct dependents_search *search, const char *unit, const char *reason);
