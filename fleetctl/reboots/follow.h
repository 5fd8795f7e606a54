/* SPDX-License-Identifier: Apache-2.0 */
/* Follows machines through the queue of reboots, and prints each step. */
#pragma once

#include "fleetctl/ctl.h"

#define REBOOTS_TOO_OLD "the leader's fleetd is too old for rolling reboots; upgrade all hosts"
#define REBOOTS_HALTED \
    "The queue is halted: \"fleetctl reboot --resume\" tries again, \"fleetctl reboot --cancel\" ends it."

/* 'answer' is that of POST /reboots. Waits until its "machines" have ended, or the queue halts. Returns an
 * enum ctl_exit: CTL_EXIT_DONE only if all of them are done. --deadline counts from 'begin_ms'. */
int reboots_follow(struct ctl *ctl, json_t *answer, uint64_t begin_ms);

/* Waits until the machine's entry is no longer settling. -ETIME after --deadline. */
int reboots_await_settling(struct ctl *ctl, const char *machine_id, uint64_t begin_ms, struct err *err);
