/* SPDX-License-Identifier: Apache-2.0 */
/* The address of HealthCheck=, and the response of an HTTP server. Pure. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"

#define HEALTH_URL_MAX 2048

struct health_target {
    bool is_http;                   /* Otherwise a TCP connection is enough. */
    char authority[HEALTH_URL_MAX]; /* Host and port as they are written, for the Host header. */
    char host[HEALTH_URL_MAX];      /* "localhost", or an IP address without brackets. */
    unsigned port;
    char path[HEALTH_URL_MAX]; /* With the query. It begins with a slash. */
};

/* Returns NULL, or a static text that says what is wrong. */
const char *health_target_parse(const char *url, struct health_target *ret);

/* The same for a unit file's value, whose host and port may still have variables and specifiers. */
const char *health_target_check(const char *url);

/* Replaces $NAME and ${NAME} by what 'lookup' returns, and $$ by $. -ENOENT: a variable is not set. The
 * caller owns *ret. */
int health_target_expand(const char *url, char *(*lookup)(const char *name), char **ret, struct err *err);

enum health_response {
    HEALTH_RESPONSE_INCOMPLETE,
    HEALTH_RESPONSE_GOOD, /* The status is 200 to 399. */
    HEALTH_RESPONSE_BAD,
};

/* Judges the beginning of an HTTP response. Interim responses are skipped. *ret_line is the status line
 * within 'text', up to its line end. */
enum health_response health_response_judge(const char *text, const char **ret_line);
/* Returns 0 if the line is no status line. */
unsigned health_response_status(const char *line);
