/* SPDX-License-Identifier: Apache-2.0 */
/* The host's own credentials: the directories in which systemd looks for a credential without a path. Only
 * names are read. May be called from any thread. */
#pragma once

#include <stdbool.h>

/* Whether the host may have a credential that matches the name or pattern. A directory that fleetd cannot
 * read may have any. */
bool credstore_may_have(const char *name_or_pattern);
