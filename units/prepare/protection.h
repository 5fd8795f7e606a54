/* SPDX-License-Identifier: Apache-2.0 */
/* The protections that a machine adds when it prepares a revision: the sandbox of ExecPrepare=, and read-only
 * files. 'settings' has all of the unit's options. Pure. */
#pragma once

#include <stdbool.h>

#include "units/file.h"
#include "units/requirements.h"

/* Whether a command of ExecPrepare= gets this option: without a "+", with one, and under LEGACY_PREPARE
 * (units/legacy.h). */
bool prepare_inherits(const struct unit_file *settings, const struct unit_option *option);
bool prepare_lifted_inherits(const struct unit_file *settings, const struct unit_option *option);
bool prepare_legacy_inherits(const struct unit_file *settings, const struct unit_option *option);

/* Whether a "+" before a command of ExecPrepare= lifts more than the user. */
bool prepare_is_confined(const struct unit_file *settings);
/* The name of an option that a command lacks only because of LEGACY_PREPARE; NULL: there is none. */
const char *prepare_legacy_omits(const struct unit_file *settings);

/* Whether ReadOnlyPaths= is necessary and harmless for the unit, if it has a large file. That option hides
 * the service's mounts from the host. */
bool prepare_protects_files(const char *name, const struct unit_file *file,
                            const struct requirements *requirements);
