/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what setup does, from the survey of all hosts (docs/guide/setup.md). Pure. */
#pragma once

#include "base/network.h"
#include "fleetctl/addons/needs.h"
#include "fleetctl/setup/host_plan.h"
#include "fleetctl/setup/package.h"
#include "fleetctl/setup/survey.h"

#define SETUP_DISSENT "%s and %s disagree about the members: compare fleetctl list-members on both"
#define SETUP_NO_WITNESS                                                                                 \
    "only %s reports the members, and %s does not confirm them: repair that host, or, if you trust the " \
    "first, name it and no other member"

struct setup_input {
    const struct survey *hosts; /* The named ones come first. */
    size_t count;
    struct packages *packages;
    const char *name; /* Of the remembered cluster. */
    const char *id;   /* Of the remembered cluster; NULL: there is none, or its creation was interrupted. */
    struct network network; /* --network */
    const struct strlist *replace;
    const struct addon_needs *addons; /* Of the applied add-ons, for new hosts. */
};

/* It points into the input. */
struct setup_plan {
    struct host_plan *hosts; /* As in the input. */
    size_t count;
    const char *service_network, *private_ports; /* For the host that configures. */
    struct strlist removals;                     /* The IDs of the replaced machines. */

    /* For people. A plan with an obstacle must not be carried out. */
    struct strlist actions, warnings, obstacles;
};

void setup_plan_make(const struct setup_input *input, struct setup_plan *ret);
void setup_plan_done(struct setup_plan *plan);

/* The feature level of a tarball's version. A version after this one may have a higher level. */
unsigned setup_level_of(const char *version);

/* Whether a restart of the machine's fleetd must wait: the cluster has three or more voters, and would lose
 * its majority. */
bool setup_refuses_restart(const json_t *members, const char *machine_id);
