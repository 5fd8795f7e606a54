/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the leader's tasks of moves. A task that sends or receives begins when its stream is open. A later
 * task of the same move breaks that stream, and so does the end of the session. That ends the task on both
 * machines. */
#pragma once

#include "protocol/fleet.pb-c.h"

struct worker;

void move_tasks_begin(struct worker *worker, const Fleet__HostRequest *request);
void move_tasks_cancel_all(struct worker *worker);
