/* SPDX-License-Identifier: Apache-2.0 */
/* The problems that follow from notices (raftstore/registry/notices.h). */
#pragma once

#include "fleetd/scheduler/problems/findings.h"

struct scheduler;

/* A unit has at most one finding of each kind, which names all its topics. */
void problems_find_in_notices(const struct scheduler *scheduler, const char *unit, struct findings *out);

/* Has the units examined whose notices have become overdue, because no change marks them. */
void problems_note_overdue_notices(struct scheduler *scheduler);

/* Whether a proxy reports that the requests to the unit's site fail. */
bool problems_proxy_reports_failure(const struct scheduler *scheduler, const char *unit);
