/* SPDX-License-Identifier: Apache-2.0 */
/* What a site depends on, and which open problems explain its outage (outages.h). A site depends on the
 * proxies, on what its unit needs, and on the other services of these units' applications, because a unit
 * need not name all that it connects to. Asking changes nothing. */
#pragma once

#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/state.h"

/* What the state of a unit says of an outage, from the best to the worst. */
enum outage_sign {
    OUTAGE_SIGN_NONE,    /* A copy works, or the unit is not started. */
    OUTAGE_SIGN_UNKNOWN, /* Only a copy on an unheard machine may work. No outage begins or ends. */
    OUTAGE_SIGN_DOWN,
};

struct outage_causes {
    const struct problem *items[PROBLEM_CAUSES_MAX]; /* In the order of their kinds. Borrowed. */
    size_t count;
    const struct registry_unit *down_need; /* A service of the site without a working copy; NULL: none. */
    bool has_unknown_need;                 /* One has OUTAGE_SIGN_UNKNOWN. */
};

/* 'publisher' is the unit or template with the URLs. */
struct outage_causes outage_find_causes(const struct scheduler *scheduler,
                                        const struct registry_unit *publisher);

/* OUTAGE_SIGN_DOWN: proxies are started, and none works on any machine. */
enum outage_sign outage_sign_of_proxies(const struct scheduler *scheduler);

/* Whether a copy of the instance may work on a machine that does not report now. */
bool outage_has_unheard_copy(const struct scheduler *scheduler, const struct registry_unit *instance);
