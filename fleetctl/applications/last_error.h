/* SPDX-License-Identifier: Apache-2.0 */
/* Finds in the journals what the program of a failed release has said. systemd knows only the exit status.
 * The dashboard has the same rules in parts/last-error.js. */
#pragma once

#include "fleetctl/ctl.h"

/* Returns the "text", and the "command" that shows the lines around it. NULL: the release has not failed, or
 * its program has said nothing. The caller owns the result. */
json_t *release_last_error(struct ctl *ctl, const json_t *release);
