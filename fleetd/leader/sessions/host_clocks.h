/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the wall clocks of the hosts with the leader's. The journal gets one warning for each host whose
 * clock is off by more than HOST_CLOCK_MS, and another one when that changes. The scheduler makes it a
 * problem. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/name_map.h"
#include "fleetd/scheduler/scheduler.h"
#include "raftstore/registry/registry.h"

#define HOST_CLOCK_MS 1000

/* {0} is an empty one. */
struct host_clocks {
    struct name_map items; /* By machine id. */
    bool is_reported;      /* The scheduler knows that all of these clocks are right. */
};

void host_clocks_clear(struct host_clocks *clocks); /* For a new term, and at the end. */

/* The machine has told its time. 'ahead_ms': its clock, less the leader's. Returns whether that was
 * logged. */
bool host_clocks_compare(struct host_clocks *clocks, const struct registry_machine *machine,
                         int64_t ahead_ms);

/* Once a second: tells the scheduler which clocks are wrong. That is the leader's own if most machines agree
 * on another time. */
void host_clocks_report(struct host_clocks *clocks, struct scheduler *scheduler);
