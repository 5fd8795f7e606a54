/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/applications/last_error.h"

#include <ctype.h>
#include <inttypes.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/utf8.h"
#include "fleetctl/output/journal_view.h"
#include "fleetctl/wait/failed_run.h"

#define UNITS_SEARCHED 8u
#define LATE_MS        2000u /* A machine's clock may differ from the leader's. */
#define TEXT_MAX       300u  /* Bytes. */
#define TIME_MS_MAX    ((uint64_t)INT64_MAX / 2000)

/* conmon passes on a container's output under the container's name, and warns under its own. */
static bool is_of_program(const json_t *line)
{
    const char *identifier = ctl_api_text(line, "SYSLOG_IDENTIFIER");

    return !streq(ctl_api_text(line, "_SYSTEMD_UNIT"), "init.scope") && !streq(identifier, "conmon") &&
           !streq(identifier, "fleet-health") && !streq(ctl_api_text(line, "_COMM"), "fleet-health");
}

/* Standard error has no high priority, and an indented stack trace or a farewell often follows the error. */
static bool looks_like_error(const char *text)
{
    static const char *const words[] = {"error", "fatal",  "panic",  "exception", "emerg",
                                        "fail",  "cannot", "denied", "refused"};

    for (size_t i = 0; i < ARRAY_SIZE(words); i++)
        if (strcasestr(text, words[i]) != NULL)
            return !isspace((unsigned char)text[0]);
    return false;
}

/* Of a program that has exited, the last line stands in for an error. NULL: there is none. */
static char *choose_line(const json_t *entries, bool has_exited)
{
    _cleanup_(journal_view_done) struct journal_view view = {0};
    _cleanup_(json_decrefp) json_t *lines = journal_view_lines(&view, entries);
    const char *error = NULL, *last = NULL;

    JSON_FOREACH (line, lines) {
        const char *text = ctl_api_text(line, "MESSAGE");

        if (text[0] == '\0' || !is_of_program(line))
            continue;
        last = text;
        if (looks_like_error(text))
            error = text;
    }
    if (error == NULL && has_exited)
        error = last;
    return error != NULL ? utf8_plain(error, TEXT_MAX) : NULL;
}

static json_t *read_error(struct ctl *ctl, const json_t *instance, uint64_t since_ms, uint64_t until_ms)
{
    const char *unit = ctl_api_text(instance, "name"), *machine_id = ctl_api_text(instance, "machineID");
    const json_int_t since_usec = (json_int_t)MIN(since_ms, TIME_MS_MAX) * 1000,
                     until_usec = (json_int_t)MIN(until_ms, TIME_MS_MAX) * 1000;
    _cleanup_(json_decrefp) json_t *entries =
        failed_run_entries(ctl, unit, machine_id, since_usec, until_usec);
    const bool has_exited = entries != NULL;
    _cleanup_(freep) char *text = NULL;

    if (!has_exited)
        entries = failed_run_period(ctl, unit, machine_id, since_usec, until_usec);
    text = choose_line(entries, has_exited);
    if (text == NULL)
        return NULL;
    return json_pack("{s:s, s:o}", "text", text, "command",
                     json_sprintf("fleetctl journal -S @%" PRIu64 " -U @%" PRIu64 " %s", since_ms / 1000,
                                  until_ms / 1000 + 1, unit));
}

json_t *release_last_error(struct ctl *ctl, const json_t *release)
{
    const char *verdict = ctl_api_text(release, "verdict");
    size_t searched = 0;

    if (!streq(verdict, "paused") && !streq(verdict, "failed") && !streq(verdict, "rolled-back"))
        return NULL;
    JSON_FOREACH (unit, json_object_get(release, "units")) {
        _cleanup_(freep) char *name = ctl_api_escape(ctl_api_text(unit, "name")),
                              *path = xasprintf("history/%s?revision=%" PRIu64, name,
                                                ctl_api_count(unit, "revision"));
        _cleanup_(json_decrefp) json_t *revision = NULL;
        const json_t *instance;

        if (streq(ctl_api_text(unit, "change"), "removed"))
            continue;
        if (searched++ == UNITS_SEARCHED)
            break;
        ctl_api_call(ctl->api, "GET", path, NULL, 0, &revision, NULL);
        instance = json_array_get(json_object_get(revision, "failed"), 0);
        if (instance != NULL && ctl_api_count(revision, "changed") > 0)
            return read_error(ctl, instance, ctl_api_count(release, "created"),
                              ctl_api_count(revision, "changed") + LATE_MS);
    }
    return NULL;
}
