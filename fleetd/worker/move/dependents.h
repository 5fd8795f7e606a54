/* SPDX-License-Identifier: Apache-2.0 */
/* Asks systemd which other units it would stop together with the units of a move. Blocks. */
#pragma once

#include <jansson.h>
#include <systemd/sd-bus.h>

#include "base/str.h"

/* Returns an array with the names of the active ones, without fleet's helpers. The caller owns it. */
json_t *dependents_find(sd_bus *bus, const struct strlist *units);
