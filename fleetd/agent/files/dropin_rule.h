/* SPDX-License-Identifier: Apache-2.0 */
/* What fleet may add to a user's unit (docs/design/agent.md, "What fleet adds to a unit").
 *
 * Above all, it adds no command. Each Exec*= line runs with the unit's environment and opens the unit's
 * output files again, also with the prefix "+". Work that needs root belongs in a unit of fleet's own.
 * agent_files_write() applies this rule to every drop-in. */
#pragma once

#include <stddef.h>

#include "base/err.h"

/* Returns -EPERM if the text of a drop-in has an option that fleet must not add, or -EINVAL if systemd might
 * read other options in it than fleet does. */
int dropin_rule_check(const char *text, size_t size, struct err *err);
