/* SPDX-License-Identifier: Apache-2.0 */
/* What setup does on one host. */
#pragma once

#include "base/str.h"
#include "fleetctl/setup/package.h"

enum host_part {
    PART_NONE,   /* It is no member, or another destination of a named host. It is not remembered. */
    PART_SILENT, /* It does not respond, and may be a member. */
    PART_MEMBER,
    PART_FOUNDER, /* It creates the cluster. */
    PART_JOINER,
};

struct host_plan {
    enum host_part part;
    struct package *package; /* To install; NULL: none. */
    const char *address;     /* Of a new host. */
    bool sets_address;       /* fleetd would choose another one. */
    const char *outer;       /* To store for visitors. "": delete the stored one; NULL: no change. */
    bool starts;             /* It is a member whose fleetd does not run. */
    bool admits;             /* The user of the login joins the group "fleet". */
    bool configures;         /* It stores the settings of the new cluster. */
    struct strlist add_rules, remove_rules;
};

static inline bool host_is_new(const struct host_plan *host)
{
    return host->part == PART_FOUNDER || host->part == PART_JOINER;
}

static inline bool host_takes_part(const struct host_plan *host)
{
    return host->part == PART_MEMBER || host_is_new(host);
}
