/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the command of "fleetctl exec". */
#pragma once

#include "base/err.h"
#include "protocol/channel.h"
#include "protocol/fleet.pb-c.h"

/* Returns the command's exit status, as a shell reports it. If the stream breaks or the unit's main process
 * ends, kills the command and its descendants. The flows keep their descriptors, which may have more output.
 */
int exec_run(struct channel *channel, const Fleet__StreamRequest *request, struct err *err);
