/* SPDX-License-Identifier: Apache-2.0 */
/* The part of "fleetctl exec" that "fleetctl run --tty" shares. */
#pragma once

#include "base/str.h"
#include "fleetctl/ctl.h"

/* Runs the command in the unit, with a terminal, over a connection of its own. Prints what has failed, and
 * returns the exit status. The signals that end a process are blocked afterwards. */
int exec_on_terminal(struct ctl *ctl, const char *unit, const struct strlist *command);
