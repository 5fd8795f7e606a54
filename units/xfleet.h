/* SPDX-License-Identifier: Apache-2.0 */
/* The options of the [X-Fleet] section: how a value is split (tests/COMPATIBILITY.md, row 2.4).
 * options.h has their table. Internal to units/. */
#pragma once

#include <stdbool.h>

#include "base/str.h"

#define XFLEET_SECTION "X-Fleet"

enum xfleet_option {
    XFLEET_MACHINE_ID, /* If a unit has several of the first three options, the first in this order counts. */
    XFLEET_CONDITION_MACHINE_ID,
    XFLEET_CONDITION_MACHINE_BOOT_ID,
    XFLEET_MACHINE_OF,
    XFLEET_METADATA,
    XFLEET_CONFLICTS,
    XFLEET_REPLACES,
    XFLEET_GLOBAL,
    XFLEET_FAILURE_BURST,
    XFLEET_FAILURE_INTERVAL,
    XFLEET_ON_DISCONNECT,
    XFLEET_OVERRIDE_HOST_UNIT,
    XFLEET_REPLICAS,
    XFLEET_UPDATE_PARALLEL,
    XFLEET_UPDATE_ORDER,
    XFLEET_UPDATE_WATCH,
    XFLEET_UPDATE_ON_FAILURE,
    XFLEET_UPDATE_FAILS_ON,
    XFLEET_UPDATE_CANARY,
    XFLEET_LABELS,
    XFLEET_MAX_PER,
    XFLEET_SPREAD_BY,
    XFLEET_GATHER_BY,
    XFLEET_PREFER,
    XFLEET_SCHEDULER,
    XFLEET_RESERVE_MEMORY,
    XFLEET_RESERVE_CPU,
    XFLEET_RUN_ONCE,
    XFLEET_EXPIRE,
    XFLEET_REMOVE_AFTER,
    XFLEET_HEALTH_CHECK,
    XFLEET_EXEC_HEALTH_CHECK,
    XFLEET_HEALTH_INTERVAL,
    XFLEET_HEALTH_TIMEOUT,
    XFLEET_HEALTH_RETRIES,
    XFLEET_ANNOUNCE,
    XFLEET_NEEDS,
    XFLEET_EXEC_PREPARE,
    XFLEET_PREPARE_TIMEOUT,
    XFLEET_DYNAMIC_PORT,
    XFLEET_STICKY,
    XFLEET_ADD_ON,
    XFLEET_REQUIRES_PROGRAM,
    XFLEET_MOUNT_CREDENTIALS,
    XFLEET_PROXY_RULES,
    XFLEET_PUBLISH_ALLOW,
    XFLEET_PUBLISH_PASSWORD,
    XFLEET_PUBLISH_REDIRECT,
    XFLEET_PUBLISH,
    XFLEET_MAY_SET_CREDENTIAL,
    XFLEET_MAY_NOTIFY,
    XFLEET_MAY_READ,
    XFLEET_MAY_CLAIM,
    XFLEET_MIRROR_INTERVAL,
    XFLEET_FAILOVER_MAX_LOSS,
    XFLEET_FAILOVER_DELAY,
    XFLEET_SHARED_STATE,
    XFLEET_RELEASED_BY,
    XFLEET_SERVICE_ALIAS,
    XFLEET_FLEET_VARIABLES,
    XFLEET_OPTIONAL_PORTS,
    XFLEET_PREFER_LOCAL_INSTANCE,
    XFLEET_REPLICATED_STATE,
    XFLEET_SERVES_SITES,
    XFLEET_RESTRICT_SERVICES,
    XFLEET_PRIVATE_PORTS,
    XFLEET_REBOOT_DELAY,
    XFLEET_VIEWER_PORT,
    XFLEET_ALL_PORTS,
    XFLEET_ROLLBACK_WITH_STATE,
    XFLEET_ROLLBACK_EXCLUDE,
    XFLEET_WAITS_FOR,
};
#define XFLEET_OPTION_COUNT (XFLEET_WAITS_FOR + 1)

struct requirements;

/* Appends the values of 'text'. A text that begins and ends with '"' holds several values: '"' toggles
 * quoting and is dropped, and a space outside quotes ends a value. Any other text is one value. */
void xfleet_split(const char *text, struct strlist *values);

/* Returns a value as systemd reads continuation lines: each backslash at the end of a line becomes a blank,
 * and comments between the lines are left out. Not for the options of the first fleet, whose values keep
 * both. The caller owns it. */
char *xfleet_join_lines(const char *value);

/* Appends the words of 'text', which are separated by white space or continuation lines. A word in double
 * quotes may have white space. */
void xfleet_split_words(const char *text, struct strlist *words);

/* A value of MachineMetadata=. */
enum metadata_relation {
    METADATA_IS,      /* KEY=VALUE */
    METADATA_IS_NOT,  /* KEY!=VALUE */
    METADATA_MATCHES, /* KEY~=PATTERN */
};

struct metadata_term {
    size_t key_size; /* The key is the beginning of the text. */
    enum metadata_relation relation;
    const char *value; /* In the text. */
};

/* Returns false if the text is no such value: then it is ignored. Blanks around != and ~= do not count; with
 * =, they belong to the key and the value, as in the first fleet. */
bool xfleet_read_metadata(const char *text, struct metadata_term *ret);

/* Appends the patterns of one value of Conflicts=, which are separated by white space. */
void xfleet_split_patterns(const char *value, struct strlist *patterns);

/* The value of Global= or OverrideHostUnit=: five words mean yes, in upper or lower case; every other text
 * means no. */
bool xfleet_is_true(const char *text);
/* Whether the text is empty, or one of the words that clearly mean no. */
bool xfleet_is_false(const char *text);
