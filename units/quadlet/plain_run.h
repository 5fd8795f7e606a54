/* SPDX-License-Identifier: Apache-2.0 */
/* Warns about services that start a container by "podman run" or "docker run". Such a container is outside of
 * the unit's control group, so systemd neither limits it nor kills it. Pure. */
#pragma once

#include "units/requirements.h"

/* What is wrong with an option of 'file'; NULL: nothing. The caller owns the text. *ret_suggestion is static.
 */
char *plain_run_warning(const struct unit_file *file, const struct requirements *r,
                        const struct unit_option *option, const char **ret_suggestion);
