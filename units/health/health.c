/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/health/health.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/str.h"
#include "base/times.h"
#include "units/exec_line.h"
#include "units/health/target.h"
#include "units/requirements.h"
#include "units/text.h"

#define TIME_MIN_MS 100u
#define TIME_MAX_MS (24u * 3600 * 1000)

static void replace(char **field, const char *value)
{
    free(*field);
    *field = value[0] != '\0' ? xstrdup(value) : NULL;
}

const char *health_parse_url(struct requirements *r, const char *value)
{
    replace(&r->health.url, value);
    return value[0] != '\0' ? health_target_check(value) : NULL;
}

const char *health_parse_command(struct requirements *r, const char *value)
{
    replace(&r->health.command, value);
    if (value[0] != '\0' && !isalnum((unsigned char)value[0]) && strchr("/%$\"'", value[0]) == NULL)
        return "expected a command without a prefix such as + or -";
    if (exec_line_has_separator(value))
        return "expected one command; for several, use sh -c";
    return NULL;
}

static const char *parse_time(const char *value, uint64_t *ret_ms)
{
    *ret_ms = 0;
    if (value[0] == '\0' ||
        (duration_parse(value, ret_ms, NULL) == 0 && *ret_ms >= TIME_MIN_MS && *ret_ms <= TIME_MAX_MS))
        return NULL;
    return "expected a time span from 100ms to one day";
}

const char *health_parse_interval(struct requirements *r, const char *value)
{
    return parse_time(value, &r->health.interval_ms);
}

const char *health_parse_timeout(struct requirements *r, const char *value)
{
    return parse_time(value, &r->health.timeout_ms);
}

const char *health_parse_retries(struct requirements *r, const char *value)
{
    unsigned *retries = &r->health.retries;

    *retries = 0;
    if (value[0] == '\0' ||
        (text_number(value, value + strlen(value), HEALTH_RETRIES_MAX, retries) && *retries > 0))
        return NULL;
    return "expected a number from 1 to " TEXT_OF_VALUE(HEALTH_RETRIES_MAX);
}

static bool is_truncated(const struct unit_file *file, const char *stream)
{
    return str_has_prefix(unit_file_last(file, "Service", stream), "truncate:");
}

void health_read_service(struct health_rules *health, const struct unit_file *file)
{
    if (!health_is_checked(health))
        return;
    if ((unit_file_get(file, "Service", "ExecStart") == NULL && quadlet_stored_name(file) == NULL) ||
        streq(unit_file_last(file, "Service", "Type"), "oneshot"))
        health->unfit = "health checks are only for services that keep running: remove `HealthCheck=` and "
                        "`ExecHealthCheck=`, or move them to the service";
    else if (is_truncated(file, "StandardOutput") || is_truncated(file, "StandardError"))
        health->unfit = "a health check cannot be used with truncate: for the output, because systemd would "
                        "empty the file again when the check starts: use append:";
    else if (xfleet_is_true(unit_file_last(file, "Service", "PrivatePIDs")))
        health->unfit = "a health check cannot be used with PrivatePIDs=yes, because systemd would end the "
                        "checker after the start: use ProtectProc=invisible";
    else if (!xfleet_is_false(unit_file_last(file, "Service", "PermissionsStartOnly")))
        health->unfit =
            "a health check cannot be used with PermissionsStartOnly=yes, because it would run as "
            "root: put + before the commands that need privileges instead";
}

/* systemd replaces the specifiers, and the checker the variables. %20 is no specifier. */
static void add_url(struct strbuf *text, const char *url)
{
    strbuf_add(text, " \"--url=");
    for (; *url != '\0'; url++) {
        if (*url == '$' || (*url == '%' && isdigit((unsigned char)url[1])))
            strbuf_add_bytes(text, url, 1);
        else if (str_has_prefix(url, "%%"))
            strbuf_add_bytes(text, url++, 1);
        strbuf_add_bytes(text, url, 1);
    }
    strbuf_add(text, "\"");
}

char *health_arguments(const struct health_rules *health)
{
    struct strbuf text = {0};

    if (!health_is_checked(health))
        return strbuf_take(&text);
    strbuf_addf(&text, "--interval=%" PRIu64 "ms --timeout=%" PRIu64 "ms --retries=%u",
                health->interval_ms ?: HEALTH_INTERVAL_DEFAULT_MS,
                health->timeout_ms ?: HEALTH_TIMEOUT_DEFAULT_MS, health->retries ?: HEALTH_RETRIES_DEFAULT);
    if (health->url != NULL)
        add_url(&text, health->url);
    if (health->command != NULL)
        strbuf_addf(&text, " -- %s", health->command);
    return strbuf_take(&text);
}

void health_done(struct health_rules *health)
{
    free(health->url);
    free(health->command);
}
