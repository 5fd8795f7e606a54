/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the wall clocks of the hosts with the leader's. The journal gets one warning for each host whose
 * clock is off by more than HOST_CLOCK_MS, and another one when that changes. Nothing else depends on this.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "raftstore/registry/registry.h"

#define HOST_CLOCK_MS 1000

struct host_clocks;

struct host_clocks *host_clocks_new(void);
void host_clocks_free(struct host_clocks *clocks);

/* A heartbeat of the machine has arrived. 'ahead_ms': its clock, less the leader's. Returns whether that was
 * logged. */
bool host_clocks_compare(struct host_clocks *clocks, const struct registry_machine *machine,
                         int64_t ahead_ms);
