/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and shows the cluster's record of releases (GET /releases). */
#pragma once

#include "fleetctl/ctl.h"

#define RECORD_TOO_OLD \
    "requires fleet 3.3.0 or newer on all machines (fleetctl list-machines shows the older ones)"

/* Whether the cluster records releases. Fails like ctl_api_call() if that cannot be told. */
int record_exists(struct ctl *ctl, bool *ret, struct err *err);

/* The releases of the application with this ID, or of all for NULL, newest first. The caller owns the array.
 */
int record_read(struct ctl *ctl, const char *id, json_t **ret, struct err *err);

/* Cells for a release or a revision. The commit is "1a2b3c4" or "1a2b3c4-dirty", as with git-describe(1). */
char *record_cell_commit(struct ctl *ctl, const json_t *entity);
char *record_cell_user(struct ctl *ctl, const json_t *entity);
