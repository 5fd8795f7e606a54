/* SPDX-License-Identifier: Apache-2.0 */
/* Reads from this host's systemd what "fleetctl status" shows of a unit. Blocks: call it in a thread of its
 * own (unit_queries.h), never in the loop. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include <jansson.h>
#include <systemd/sd-bus.h>

#include "base/err.h"

/* *ret is an object that the caller owns: {"unit":{...}, "processes":[{"path","pid","command"}...],
 * "processesLeftOut":N}, as in docs/api, at most 'max_bytes' long as text. Fails if systemd cannot be
 * reached, or does not answer within UNIT_STATUS_MS. */
int unit_status_read(sd_bus *bus, const char *unit, size_t max_bytes, json_t **ret, struct err *err);

/* Calls 'each' for every property of the unit. 'each' reads the variant that follows in 'm', or skips it, and
 * may return a negative errno to stop. */
int unit_status_each(sd_bus *bus, const char *unit,
                     int (*each)(sd_bus_message *m, const char *name, void *data), void *data,
                     struct err *err);

/* Connects to the service manager, for these and other calls in a thread of its own. */
int unit_status_connect(bool user, sd_bus **ret, struct err *err);

#define UNIT_STATUS_MS 4000u /* The timeout of one call. */
