/* SPDX-License-Identifier: Apache-2.0 */
/* A Compose file as the argument of "apply", "diff", "verify" and "plan" (docs/design/compose.md). The
 * converter writes a temporary directory, which is then read and applied like any other. */
#pragma once

#include "fleetctl/compose/state.h"

bool compose_is_named(const struct strlist *args);

/* 'cluster' may be NULL. */
struct compose *compose_new(struct ctl *ctl, const struct compose_cluster *cluster);

/* Like apply_files_read(). Until the result is freed, messages name the Compose file. */
int compose_read(struct compose *c, struct apply_files *files, const struct strlist *args);
void compose_free(struct compose *c);

/* Compares the units with the cluster's, and keeps the unchanged ones. Prints all objections, and then fails.
 */
int compose_compare(struct compose *c, const struct apply_files *files, const char *marks, struct err *err);

/* Appends the destruction of the units without a service to those of a request. */
void compose_add_orphans(const struct compose *c, json_t *units);

/* For a dry run. Returns whether any credential would be set. */
bool compose_print_credentials(const struct compose *c);
