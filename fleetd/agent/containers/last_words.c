/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/last_words.h"

#include <jansson.h>
#include <systemd/sd-id128.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/utf8.h"
#include "fleetd/agent/health/status.h"
#include "fleetd/agent/systemd/journal_fields.h"

#define WORDS_MAX   300u  /* Bytes. */
#define ENTRIES_MAX 4096u /* The most journal entries that one search reads. */

/* Podman stops an unhealthy container, which may take StopTimeout=, before the unit fails. */
#define CHECK_AGE_US UINT64_C(30000000)

static char *plain(const char *text)
{
    char *line = xstrdup(text);
    size_t size = strlen(line);

    while (size > 0 && (line[size - 1] == '\n' || line[size - 1] == ' '))
        line[--size] = '\0';
    for (char *c = strchr(line, '\n'); c != NULL; c = strchr(c, '\n'))
        *c = ' ';
    if (size > WORDS_MAX)
        utf8_cut(line, WORDS_MAX);
    utf8_make_plain(line);
    return line;
}

char *container_describe_check(const char *json)
{
    json_t *check = json_loads(json, JSON_ALLOW_NUL, NULL);
    const json_int_t status = json_integer_value(json_object_get(check, "ExitCode"));
    const char *output = json_string_value(json_object_get(check, "Output"));
    _cleanup_(freep) char *words = plain(output != NULL ? output : "");

    json_decref(check);
    if (status == 0)
        return NULL;
    return xasprintf("its last health check ended with status %lld%s%s", (long long)status,
                     words[0] != '\0' ? ": " : "", words);
}

/* "": the entry has no such field. The caller owns the text. */
static char *read_value(sd_journal *journal, const char *field)
{
    const size_t skipped = strlen(field) + 1;
    const void *data;
    size_t size;

    if (sd_journal_get_data(journal, field, &data, &size) < 0 || size < skipped)
        return xstrdup("");
    return xstrndup((const char *)data + skipped, size - skipped);
}

/* Moves to the previous entry, if that is of this boot and not older than 'since_us'. */
static bool step_back(sd_journal *journal, uint64_t since_us)
{
    return sd_journal_previous(journal) > 0 && journal_entry_is_since(journal, since_us);
}

/* Only root's entries count: any user can send these fields. */
static bool seek_last(sd_journal *journal, const char *first_match, const char *second_match)
{
    sd_journal_flush_matches(journal);
    return sd_journal_add_match(journal, first_match, 0) >= 0 &&
           sd_journal_add_match(journal, second_match, 0) >= 0 &&
           sd_journal_add_match(journal, "_UID=0", 0) >= 0 && sd_journal_seek_tail(journal) >= 0;
}

/* Moves to the previous event of the container, which is an id or the name of a unit. Podman runs each health
 * check in a service of its own, so the event names the unit only in a label. */
static bool previous_event(sd_journal *journal, const char *container, uint64_t since_us)
{
    _cleanup_(freep) char *label = xasprintf("\"PODMAN_SYSTEMD_UNIT\":\"%s\"", container);

    for (unsigned i = 0; i < ENTRIES_MAX && step_back(journal, since_us); i++) {
        _cleanup_(freep) char *labels = read_value(journal, "PODMAN_LABELS"),
                              *id = read_value(journal, "PODMAN_ID");

        if (strstr(labels, label) != NULL || streq(id, container))
            return true;
    }
    return false;
}

/* Moves to the last health check of the container. */
static bool seek_check(sd_journal *journal, const char *container, uint64_t since_us, bool stops_at_start)
{
    return seek_last(journal, "SYSLOG_IDENTIFIER=podman", "PODMAN_EVENT=health_status") &&
           (!stops_at_start || sd_journal_add_match(journal, "PODMAN_EVENT=start", 0) >= 0) &&
           previous_event(journal, container, since_us);
}

static char *read_check(sd_journal *journal)
{
    _cleanup_(freep) char *log = read_value(journal, "PODMAN_HEALTH_LOG");

    return container_describe_check(log);
}

static bool has_output(sd_journal *journal)
{
    _cleanup_(freep) char *log = read_value(journal, "PODMAN_HEALTH_LOG");
    json_auto_t *check = json_loads(log, JSON_ALLOW_NUL, NULL);

    return json_string_length(json_object_get(check, "Output")) > 0;
}

/* A check that the container's end interrupts has no output. Then the check before it has the cause. */
static char *find_failed_check(sd_journal *journal, const char *container, uint64_t since_us)
{
    _cleanup_(freep) char *last =
        seek_check(journal, container, since_us, false) ? read_check(journal) : NULL;
    char *earlier = last != NULL && !has_output(journal) && previous_event(journal, container, since_us)
                        ? read_check(journal)
                        : NULL;

    return earlier != NULL ? earlier : TAKE_PTR(last);
}

/* What fleet's own checker has said last, if it still waits for the first pass. */
static char *find_awaited_check(sd_journal *journal, const char *service, uint64_t since_us)
{
    _cleanup_(freep) char *by = xasprintf("_SYSTEMD_UNIT=%s", service), *message = NULL, *words = NULL;

    if (!seek_last(journal, by, "_COMM=" HEALTH_PROCESS) || !step_back(journal, since_us))
        return NULL;
    message = read_value(journal, "MESSAGE");
    if (!str_has_prefix(message, HEALTH_WAITING))
        return NULL;
    words = plain(message + strlen(HEALTH_WAITING));
    return xasprintf("its last health check failed: %s", words);
}

/* A surge copy has the label of its unit, whose own container passes its checks. */
char *container_failed_check(sd_journal *journal, const char *service, uint64_t since_us)
{
    _cleanup_(freep) char *by = xasprintf("_SYSTEMD_UNIT=%s", service), *id = NULL;

    if (!seek_last(journal, by, "PODMAN_EVENT=start") || !step_back(journal, since_us))
        return NULL;
    id = read_value(journal, "PODMAN_ID");
    return find_failed_check(journal, id, since_us) ?: find_awaited_check(journal, service, since_us);
}

char *container_health_fault(sd_journal *journal, const char *unit, uint64_t since_us)
{
    _cleanup_(freep) char *status =
        seek_check(journal, unit, since_us, true) ? read_value(journal, "PODMAN_HEALTH_STATUS") : NULL;
    _cleanup_(freep) char *check = NULL;

    if (status == NULL || !streq(status, "unhealthy"))
        return NULL;
    check = read_check(journal);
    return xasprintf("Podman reports the container as unhealthy: %s", check ?: "its health check fails");
}

/* The container's own output comes by another transport. */
static char *find_error(sd_journal *journal, const char *unit, uint64_t since_us)
{
    _cleanup_(freep) char *by = xasprintf("_SYSTEMD_UNIT=%s", unit);

    if (!seek_last(journal, by, "_TRANSPORT=stdout"))
        return NULL;
    for (unsigned i = 0; i < ENTRIES_MAX && step_back(journal, since_us); i++) {
        _cleanup_(freep) char *message = read_value(journal, "MESSAGE");

        if (str_has_prefix(message, "Error: "))
            return plain(message + strlen("Error: "));
    }
    return NULL;
}

char *container_last_words(sd_journal *journal, const char *unit, uint64_t since_us, uint64_t start_us)
{
    const uint64_t checks_us = since_us > start_us + CHECK_AGE_US ? since_us - CHECK_AGE_US : start_us;
    char *check = find_failed_check(journal, unit, checks_us);

    if (check == NULL)
        check = find_error(journal, unit, since_us);
    return check ?: find_awaited_check(journal, unit, since_us);
}
