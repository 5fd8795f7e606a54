/* SPDX-License-Identifier: Apache-2.0 */
/* The output of "apply --output=json": one object with the same keys whatever has happened (fleetctl(1)).
 * Without that option, these functions do nothing. */
#pragma once

#include "fleetctl/changes/change.h"
#include "fleetctl/ctl.h"

/* From now on, the lines for people go to stderr, and the results of units are recorded. */
void apply_report_begin(struct ctl *ctl);

/* Prints the object. 'change' is the accepted request, or NULL. 'notes' are those of its source, or NULL.
 * 'code' is the command's exit status. */
void apply_report_end(struct ctl *ctl, const struct change_request *change, json_t *notes, int code);

/* The same for a command with other members between "dryRun" and "messages". Only with that option. */
void apply_report_end_with(struct ctl *ctl, json_t *members, int code);
