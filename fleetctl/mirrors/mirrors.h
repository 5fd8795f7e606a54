/* SPDX-License-Identifier: Apache-2.0 */
/* Mirrors in the output of other commands. A 'mirror' is an item of GET /mirrors. */
#pragma once

#include "fleetctl/ctl.h"

/* Also true if the leader cannot ask the mirror's machine, and has never been able to. */
bool mirror_may_have_copy(const json_t *mirror);
/* "mirror on node2, 12s old", or "no mirror". The caller owns the text. */
char *mirror_text(const json_t *mirror);
/* What the loss of the home would cost: "fails over, and loses at most 25s", or "waits for a person" with the
 * reason. The caller owns the text. */
char *mirror_cost_text(const json_t *mirror);

/* Adds the rows for the status of the cluster: each mirror, and the number of units without one. An older
 * fleetd has no mirrors. */
void mirrors_add_rows(struct ctl *ctl, struct strlist *rows);

/* The unit's item; NULL: it has none, or the leader does not tell. The caller owns it. */
json_t *mirror_read(struct ctl *ctl, const char *unit);

/* ---- first_copy.c ---- */

/* Waits a while until the mirrors of these units and templates have a copy, and reports each one. Returns an
 * enum ctl_exit. */
int mirrors_wait_for_copies(struct ctl *ctl, const struct strlist *units);
