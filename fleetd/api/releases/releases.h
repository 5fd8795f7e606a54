/* SPDX-License-Identifier: Apache-2.0 */
/* Releases (docs/design/releases.md). POST /releases becomes an "apply" of the units' stored files, each with
 * a new digest. So it passes the same checks, and has the same response. */
#pragma once

#include "fleetd/api/request.h"

/* Finds a unit that the caller may release with this tag, which may be "". Fails with -ENOENT or -EINVAL. */
int api_release_find(const struct api_request *request, const char *name, const char *tag,
                     const struct registry_unit **ret, struct err *err);

/* Refuses a releaser's rollback unless it undoes only releases of that client's own images: -EACCES. Sets
 * the step's 'back_to'. */
int api_release_check_rollback(const struct api_request *request, Fleet__RolloutChange *step,
                               struct err *err);
