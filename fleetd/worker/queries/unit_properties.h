/* SPDX-License-Identifier: Apache-2.0 */
/* The properties that this host's systemd has of a unit, for "fleetctl show". Blocks: for a thread of its own
 * (unit_queries.h), never for the loop. */
#pragma once

#include <stddef.h>

#include <jansson.h>
#include <systemd/sd-bus.h>

#include "base/err.h"

/* *ret is an object that the caller owns: {"MainPID": "7", "Id": "web.service", ...}. Every value is a text;
 * truth values are "yes" or "no". Reads only the properties in 'names', or all if there are none.
 * One further property must be named to be read: FragmentText, the text of the file at FragmentPath. */
int unit_properties_read(sd_bus *bus, const char *unit, char *const *names, size_t name_count, json_t **ret,
                         struct err *err);
