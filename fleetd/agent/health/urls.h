/* SPDX-License-Identifier: Apache-2.0 */
/* Gives each active unit with Publish= a watch of its URLs (url_watch.h), and reports the responses. Each
 * start and each revision gets a new watch. A unit is only asked if the leader has sent an order for it. */
#pragma once

#include "fleetd/agent/health/url_watch.h"
#include "fleetd/agent/report.h"
#include "fleetd/agent/state.h"

/* The assignment has become the unit's desired state. */
void urls_want(struct agent *agent, struct local_unit *unit, const Fleet__ShareUnit *wanted);
/* To be called before each report of a changed unit. */
void urls_review(struct agent *agent, struct local_unit *unit);
void urls_fill_report(const struct agent *agent, const struct local_unit *unit, struct unit_report *report);

/* Whether the unit has not passed a URL that its assignment requires. */
bool urls_are_lacking(const struct agent *agent, const struct local_unit *unit);
const char *urls_own_address(const struct agent *agent);

void urls_forget(struct agent *agent, const char *name);
void urls_close(struct agent *agent);
