/* SPDX-License-Identifier: Apache-2.0 */
/* Which ports of a service address lead to which ports of the instances (docs/guide/service-discovery.md).
 * Pure.
 *
 * Ports that the leader has put into the same groups (ServicePort.group) share one pool. So the size of all
 * pools is linear in the number of instances, also if each instance has a port of its own. */
#pragma once

#include <stdbool.h>

#include "base/str.h"
#include "protocol/fleet.pb-c.h"

struct pool_target {
    const Fleet__ServiceInstance *instance;
    uint32_t port;
};

struct pool {
    bool udp;
    bool is_private;      /* The port of some target is. */
    struct strlist ports; /* Of the service address, in decimal. No other pool of the protocol has them. */
    struct pool_target *targets;
    size_t target_count, target_capacity;
};

struct pools {
    struct pool *items;
    size_t count, capacity;
};

/* The pools borrow the instances of the record. */
void pools_init(struct pools *pools, const Fleet__ServiceRecord *record);
void pools_done(struct pools *pools);

/* The pool for all TCP ports that no other one serves: its targets are the gates, and it lists no ports.
 * Without an active instance, they are those of the starting ones. The caller frees 'targets'. */
struct pool pool_of_gates(const Fleet__ServiceRecord *record);
