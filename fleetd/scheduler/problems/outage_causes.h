/* SPDX-License-Identifier: Apache-2.0 */
/* What a site depends on, and which open problems explain its outage (outages.h). A site depends on the
 * proxies, on what its unit needs, and on the other services of these units' applications, because a unit
 * need not name all that it connects to. Asking changes nothing. */
#pragma once

#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/state.h"

struct outage_causes {
    const struct problem *items[PROBLEM_CAUSES_MAX]; /* In the order of their kinds. Borrowed. */
    size_t count;
    const struct registry_unit *down_need; /* A service of the site without a working copy; NULL: none. */
};

/* 'publisher' is the unit or template with the URLs. */
struct outage_causes outage_find_causes(const struct scheduler *scheduler,
                                        const struct registry_unit *publisher);

/* Whether proxies are started, and none works on any machine. */
bool outage_lacks_proxy(const struct scheduler *scheduler);

/* Whether a copy of the instance may work on a machine that does not report now. */
bool outage_has_unheard_copy(const struct scheduler *scheduler, const struct registry_unit *instance);
