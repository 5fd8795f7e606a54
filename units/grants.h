/* SPDX-License-Identifier: Apache-2.0 */
/* What the processes of a unit may do at the API without a role: MayNotify=, MayRead= and MayClaim= of
 * [X-Fleet] (fleet.unit(5)). Plain data: fleetd/api/authorize.h acts on it. */
#pragma once

#include <stdbool.h>

#include "base/str.h"

#define NOTICE_TOPIC_MAX  64u
#define NOTICE_TOPIC_RULE "a topic has 1 to 64 letters, digits and the characters ._-"

struct requirements;

struct grants {
    struct strlist topics; /* Each may end in '*'. */
    struct strlist claims; /* Keys of metadata. */
    bool reads_problems, reads_data, reads_machines, reads_metrics;
};

/* The parsers for the table in options.h. */
const char *grants_parse_notify(struct requirements *r, const char *value);
const char *grants_parse_read(struct requirements *r, const char *value);
const char *grants_parse_claim(struct requirements *r, const char *value);

bool grants_may_notify(const struct grants *grants, const char *topic);
bool notice_topic_is_valid(const char *topic);
