/* SPDX-License-Identifier: Apache-2.0 */
/* What the agent knows of the private ports of its host (private_ports.h). A part of struct agent. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/name_set.h"

struct private_ports {
    const char *directory, *status_directory; /* Borrowed. NULL: this host cannot close ports. */
    bool is_known, enabled;                   /* The cluster's setting, once a leader has told it. */
    struct name_set entries;                  /* The step's tokens that are in use, or may be. */
    struct name_set machines;                 /* Their addresses. */
    uint64_t machines_digest;

    bool is_outdated;    /* The list must be written again. */
    char *version;       /* The first line of the list; NULL: there is no list. */
    bool has_entries;    /* The list has more than this line. */
    bool is_confirmed;   /* fleet-ports has applied the list. */
    uint64_t since_ms;   /* Since when it has not. */
    uint64_t started_ms; /* When the agent has last started fleet-ports; 0: never. */
    char *error;         /* Why it cannot apply the list; NULL: no reason is known. */
};
