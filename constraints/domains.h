/* SPDX-License-Identifier: Apache-2.0 */
/* The machines by their values of a metadata key, as zones, and how many instances of one template are in
 * each: that of the unit in view. Units are placed by name, so the template in view seldom changes. Internal
 * to constraints/. */
#pragma once

#include <stdint.h>
#include <uthash.h>

struct planner;

#define DOMAIN_MACHINE "machine" /* This key has another value for each machine. */
#define DOMAIN_CLUSTER "="       /* This one has the same value for all. No metadata key has this name. */

struct domain {
    char *key;
    uint32_t *value_of; /* By machine: the number of its value; 0: it has no such key. */
    uint32_t value_count;
    char **texts;        /* By value. */
    uint32_t *instances; /* By value: of the template in view, if 'view' is the present one. */
    uint32_t *outdated;  /* By value: those of them that a rollout is yet to update. */
    uint64_t view;
    UT_hash_handle hh;
};

struct domains {
    struct domain *table;
    const struct cluster_template *template; /* The one in view. */
    uint32_t unit;                           /* The unit in view, if it has no template. */
    uint64_t view;                           /* Changes with the template. */
};

/* Looks at the unit's template from now on. A unit without a template has only itself. */
void domains_select_template(struct planner *p, uint32_t unit);

/* Never NULL. Its 'instances' are those of the template in view, until that changes. */
struct domain *domains_get(struct planner *p, const char *key);

/* The number of a value; 0: no machine has it. */
uint32_t domain_find_value(const struct domain *domain, const char *text);

/* The unit has come to the machine ('by' is 1), or has left it (-1). */
void domains_count(struct planner *p, uint32_t unit, uint32_t machine, int by);

/* Forgets all domains, because the machines or their metadata have changed. */
void domains_done(struct domains *domains);
