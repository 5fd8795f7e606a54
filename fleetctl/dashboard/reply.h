/* SPDX-License-Identifier: Apache-2.0 */
/* A response of the dashboard in JSON. Errors have the form of fleetd's (fleet-api(7)). */
#pragma once

#include <jansson.h>

/* The values of "reason" in the dashboard's own errors. The page decides by them. */
#define DASHBOARD_BAD_HOST    "bad-host"
#define DASHBOARD_BAD_ORIGIN  "bad-origin"
#define DASHBOARD_BAD_TOKEN   "bad-token"
#define DASHBOARD_BAD_KEY     "bad-key"
#define DASHBOARD_BAD_REQUEST "bad-request"
#define DASHBOARD_READ_ONLY   "read-only"
#define DASHBOARD_NOT_PASSED  "not-passed"
#define DASHBOARD_UNREACHABLE "unreachable"
#define DASHBOARD_BUSY        "busy"

struct dashboard_reply {
    unsigned status;
    char *text; /* Owned. NULL: there is no body. */
};

/* 'value' is borrowed, and may be NULL. */
struct dashboard_reply dashboard_reply_json(unsigned status, const json_t *value);
struct dashboard_reply dashboard_reply_error(unsigned status, const char *reason, const char *detail,
                                             const char *message);

/* An error of the dashboard itself. */
static inline struct dashboard_reply dashboard_refuse(unsigned status, const char *reason,
                                                      const char *message)
{
    return dashboard_reply_error(status, reason, "", message);
}
