/* SPDX-License-Identifier: Apache-2.0 */
/* What a machine does before it runs a revision: the options ExecPrepare= and PrepareTimeoutSec= of [X-Fleet]
 * (fleet.unit(5)). Plain data: fleetd/agent/prepare/ acts on it. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/str.h"

#define PREPARE_TIMEOUT_DEFAULT_MS (UINT64_C(10) * 60 * 1000)
#define PREPARE_TIMEOUT_MAX_MS     (UINT64_C(24) * 3600 * 1000)
#define PREPARE_COMMANDS_MAX       32

struct requirements;

struct prepare_rules {
    /* Some step of the prepare phase may apply. The leader then sends the unit file with each assignment, and
     * lets a machine prepare the revision before a running copy is stopped. */
    bool needed;
    struct strlist commands; /* ExecPrepare=, in systemd's syntax. */
    uint64_t timeout_ms;     /* 0: the default. */
};

/* Parsers for the table in options.h. */
const char *prepare_parse_command(struct requirements *r, const char *value);
const char *prepare_parse_timeout(struct requirements *r, const char *value);

uint64_t prepare_timeout_ms(const struct prepare_rules *rules);

/* The name of the temporary service that runs the unit's ExecPrepare=, or its surge copy. It has the unit's
 * instance name, unless that is too long. The caller owns it. */
#define HELPER_PREPARE "fleetd-prepare-"
#define HELPER_SURGE   "fleetd-surge-"
char *prepare_helper_name(const char *prefix, const char *unit);
