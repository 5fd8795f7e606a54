/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a home's data may replace the copy of its mirror (enum data_condition), by the inventories of the
 * sites' 'mirror_id'. A generation is a hash of the home's machine id, and a number that each round raises.
 * So a new home is never behind the generation of an earlier one. */
#pragma once

#include "transfer/inventories/inventory.h"

#define TASK_NUMBER_MAX ((UINT64_C(1) << 52) - 1) /* Of a generation or digest in a reply. */

/* Both fail with -ESTALE if the data is older than the copy. The first one needs a site that is located, and
 * sets its 'is_vouched'. The second one returns the home's own generation, or 0; 'ret' may be NULL. */
int condition_check(struct site *site, struct err *err);
int condition_check_generation(const struct site *sites, size_t count, uint64_t of_copy, uint64_t *ret,
                               struct err *err);

/* For a mirror that has no copy to protect. */
void condition_reset(const struct site *site);
/* For a round: starts the site's watcher if units may run without it. */
void condition_watch(const struct site *site);
uint64_t condition_next_generation(uint64_t generation);
/* condition_check() after the round has copied the data, with a new inventory. 'shadow' may be NULL. */
int condition_record(struct site *site, uint64_t generation, const struct inventory_shadow *shadow,
                     struct err *err);

/* Runs site_install() or site_retire(), and returns its result. All mirrors accept what it leaves.
 * 'is_mirrored': the site's own mirror goes on, and gets an inventory. */
int condition_replace_data(int (*task)(struct site *, struct err *), struct site *site, bool is_mirrored,
                           struct err *err);
/* The same for a restore, at a site that is located. If the replaced data had gone back, vanished or been
 * wiped, the mirror has the only copy of the last writes. That mirror does not accept the restored data. */
int condition_restore_data(int (*task)(struct site *, struct err *), struct site *site, struct err *err);
/* This host has ceased to be the mirror's home. */
void condition_forget(uint64_t mirror_id);

/* MOVE_TASK_EXAMINE. Returns an enum data_condition. */
int condition_examine(struct site *sites, size_t count, uint64_t generation, struct err *err);
/* MOVE_TASK_DIGEST, of sites that are located. */
int condition_digest(const struct site *sites, size_t count, uint64_t *ret, struct err *err);
