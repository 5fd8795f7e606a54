/* SPDX-License-Identifier: Apache-2.0 */
/* Health checks: the options HealthCheck=, ExecHealthCheck=, HealthIntervalSec=, HealthTimeoutSec= and
 * HealthRetries= of [X-Fleet] (fleet.unit(5)). Plain data: programs/health/ runs the checks. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "units/file.h"

#define HEALTH_INTERVAL_DEFAULT_MS 10000u
#define HEALTH_TIMEOUT_DEFAULT_MS  5000u
#define HEALTH_RETRIES_DEFAULT     3u
#define HEALTH_RETRIES_MAX         1000

struct requirements;

/* The texts have their specifiers and variables. A number of 0 means the default. */
struct health_rules {
    char *url, *command; /* NULL: there is no such check. */
    uint64_t interval_ms, timeout_ms;
    unsigned retries;
    const char *unfit; /* Why the unit cannot have a health check; NULL: it can. Static. */
};

/* Parsers for the table in options.h. */
const char *health_parse_url(struct requirements *r, const char *value);
const char *health_parse_command(struct requirements *r, const char *value);
const char *health_parse_interval(struct requirements *r, const char *value);
const char *health_parse_timeout(struct requirements *r, const char *value);
const char *health_parse_retries(struct requirements *r, const char *value);

/* Reads what systemd's options say. Called after all of [X-Fleet]. */
void health_read_service(struct health_rules *health, const struct unit_file *file);

static inline bool health_is_checked(const struct health_rules *health)
{
    return health->url != NULL || health->command != NULL;
}

/* The checker's arguments, in the syntax of ExecStart=. Equal rules have equal texts. The caller owns it. */
char *health_arguments(const struct health_rules *health);

void health_done(struct health_rules *health);
