/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the problem site-down: a URL that has served before does not serve (docs/design/problems.md). It
 * belongs to the unit or template with the URL. Only fleet's own requests and reports can begin it. */
#pragma once

#include "fleetd/scheduler/problems/findings.h"
#include "fleetd/scheduler/state.h"

/* How long a URL may fail before that is an outage. */
#define OUTAGE_EXPLAINED_MS 5000u  /* An open problem explains it. */
#define OUTAGE_ERRORS_MS    20000u /* A running copy responds with errors. */
#define OUTAGE_CHANGING_MS  60000u /* It may be a release, a move or a start. */

#define OUTAGE_STEADY_MS  10000u /* A copy that systemd has restarted counts after this time. */
#define OUTAGE_RECHECK_MS 5000u  /* See outages_note_error(). */

/* The unit may have been destroyed. */
void outages_find(const struct scheduler *scheduler, const char *name, struct findings *out);

/* The unit has changed. Has its site examined, if it has one. 'unit' may be NULL. */
void outages_note_unit(struct scheduler *scheduler, const struct registry_unit *unit);

/* An error has begun, which any site may suffer from. All sites are then requested and examined, but at most
 * once in OUTAGE_RECHECK_MS. So an outage is known before an alert about its cause is sent. */
void outages_note_error(struct scheduler *scheduler);
void outages_review(struct scheduler *scheduler, struct effects *out);
uint64_t outages_deadline_ms(const struct scheduler *scheduler);
