/* SPDX-License-Identifier: Apache-2.0 */
/* The repairs that a person runs while fleetd is stopped (docs/guide/recovery.md): --recover-quorum, if a
 * majority of the voters is lost for good, and --restore, from a backup. Both make the data of one host the
 * beginning of a new history, with this host as the only voter, and print what they find and do to stdout. */
#pragma once

#include <stdbool.h>

#include "base/err.h"
#include "fleetd/config/config.h"

struct recovery {
    bool only_show; /* Only print what would be done. */
    bool confirmed; /* Do not ask. */
};

int recovery_of_quorum(const struct config *config, const struct recovery *how, struct err *err);
int recovery_from_backup(const struct config *config, const char *path, const struct recovery *how,
                         struct err *err);
