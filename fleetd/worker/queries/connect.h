/* SPDX-License-Identifier: Apache-2.0 */
/* Answers HOST_QUESTION_CONNECT: whether this host can open TCP connections to another machine. It sends and
 * reads nothing on them. Blocks for PORT_CHECK_MS at most, besides the time to resolve names. */
#pragma once

#include <jansson.h>

#include "protocol/fleet.pb-c.h"

/* Returns {"time": the wall clock, "results": [a word of protocol/port_check.h for each address]}. */
json_t *connect_answer(const Fleet__HostRequest *request, int cancel_fd);
