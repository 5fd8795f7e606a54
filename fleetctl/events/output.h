/* SPDX-License-Identifier: Apache-2.0 */
/* Delivers one event of GET /events: to standard output, or to a command. */
#pragma once

#include <jansson.h>

#include "base/err.h"
#include "fleetctl/options.h"

/* One line, except for OUTPUT_JSON_PRETTY. The JSON has all keys, also empty ones. */
void event_print(const json_t *event, enum output_mode mode);

/* Runs the shell command with that line of JSON as its input, and waits for it. Fails with a text unless its
 * exit status is 0. */
int event_pass(const json_t *event, const char *command, struct err *err);
