/* SPDX-License-Identifier: Apache-2.0 */
/* What the sources of the restore points share. */
#pragma once

#include "raftstore/registry/restore_points/points.h"

/* ---- points.c ---- */

/* Appends a point in this phase, with empty texts. */
struct registry_point *points_append(struct registry *registry, uint64_t id, enum point_phase phase);
void points_forget(struct registry *registry, struct registry_point *point);
/* Whether only this point says that a revision in a unit's history precedes a migration, or was taken
 * back. */
bool points_guards_history(const struct registry *registry, const struct registry_point *point);
/* NULL: the move with this id is deleted, or is no part. */
struct registry_move *points_find_part(const struct registry *registry, uint64_t id);
/* Whether the part's unit with this index has had its home there since the part was made. */
bool points_is_at_home(const struct registry *registry, const struct registry_move *part, size_t index);
/* Reports the users of the data of each unit that the release removes. Their binding depends on that. */
void points_report_removals(struct registry *registry, const struct registry_point *point);
/* The only way into another phase. It reports all units that the phase concerns. */
void points_move(struct registry *registry, struct registry_point *point, enum point_phase phase);

/* ---- parts.c ---- */

/* Each part takes a version of the registry. Fails as point_check_data() does. */
int parts_make(struct registry *registry, struct registry_point *point, struct err *err);
/* From now on their tasks end the rounds of their mirrors, or no longer do. */
void parts_join_mirrors(struct registry *registry, const struct registry_point *point, bool joins);
/* No copy that a mirror has by now fits the revisions. */
void parts_outdate_mirrors(struct registry *registry, const struct registry_point *point);
/* The copies are in place. Each part becomes the record of the data that it has replaced. */
void parts_keep_replaced(struct registry *registry, struct registry_point *point);
/* Forgets the part with this id, and those that 'clean' has deleted. */
void parts_forget(struct registry *registry, struct registry_point *point, uint64_t id);

/* ---- versions.c: the application changes between its two versions ---- */

void versions_start_new(struct registry *registry, struct registry_point *point);
void versions_start_old(struct registry *registry, struct registry_point *point);
/* The new revisions have never run. */
void versions_take_back(struct registry *registry, struct registry_point *point);
/* The new revisions go on as ordinary rollouts. */
void versions_release(struct registry *registry, struct registry_point *point);
void versions_destroy_removed(struct registry *registry, const struct registry_point *point);
