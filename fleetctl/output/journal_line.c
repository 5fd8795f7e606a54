/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/output/journal_line.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/utf8.h"
#include "fleetctl/client/api.h"
#include "fleetctl/output/output.h"
#include "protocol/log_text.h"
#include "units/prepare/rules.h"

uint64_t journal_line_usec(const json_t *entry)
{
    const char *text = json_string_value(json_object_get(entry, "__REALTIME_TIMESTAMP"));

    return text != NULL ? strtoull(text, NULL, 10) : 0;
}

/* Returns the first value of a field that an entry has several times. */
static const json_t *first_of(const json_t *value)
{
    return json_is_array(value) && !json_is_integer(json_array_get(value, 0)) ? json_array_get(value, 0)
                                                                              : value;
}

bool journal_line_add_field(const json_t *entry, const char *name, struct strbuf *to)
{
    const json_t *value = first_of(json_object_get(entry, name));

    if (json_is_string(value))
        strbuf_add_bytes(to, json_string_value(value), json_string_length(value));
    else if (json_is_null(value))
        strbuf_add(to, "[too large]");
    JSON_FOREACH (byte, value)
        strbuf_add_bytes(to, &(char){(char)json_integer_value(byte)}, 1);
    return value != NULL;
}

/* Returns a field as text; NULL: there is none. The caller owns it. */
static char *field_text(const json_t *entry, const char *name, bool keeps_colours)
{
    _cleanup_(strbuf_done) struct strbuf bytes = {0};

    if (!journal_line_add_field(entry, name, &bytes))
        return NULL;
    return log_text(bytes.text ?: "", bytes.size, keeps_colours);
}

bool journal_line_has_colours(void)
{
    return isatty(STDOUT_FILENO) && streq(getenv("NO_COLOR") ?: "", "") &&
           !streq(getenv("TERM") ?: "", "dumb");
}

void journal_line_print_time(uint64_t usec, enum output_mode mode)
{
    const time_t seconds = (time_t)(usec / 1000000);
    const unsigned rest = (unsigned)(usec % 1000000);
    struct tm tm = {0};
    char text[64];

    if (mode == OUTPUT_SHORT_UNIX) {
        printf("%llu.%06u", (unsigned long long)seconds, rest);
        return;
    }
    localtime_r(&seconds, &tm);
    strftime(text, sizeof text, mode == OUTPUT_SHORT_ISO ? "%Y-%m-%dT%H:%M:%S%z" : "%b %d %H:%M:%S", &tm);
    fputs(text, stdout);
    if (mode == OUTPUT_SHORT_PRECISE)
        printf(".%06u", rest);
}

/* Returns a field as plain text, for use within a line. */
static char *field_plain(const json_t *entry, const char *name)
{
    char *text = field_text(entry, name, false);

    if (text != NULL)
        utf8_make_plain(text);
    return text;
}

/* Further lines are indented, so that they do not look like entries. */
static void print_message(const char *message, int indent)
{
    for (const char *end; (end = strchr(message, '\n')) != NULL; message = end + 1)
        printf("%.*s\n%*s", (int)(end - message), message, indent, "");
    puts(message);
}

/* Returns "shop-web" for a line from a process of shop-web.service, or of its new copy; otherwise NULL. */
static char *service_of(const json_t *entry)
{
    _cleanup_(freep) char *unit = field_plain(entry, "_SYSTEMD_UNIT");
    const char *name = unit;

    if (unit == NULL || !str_has_suffix(unit, ".service"))
        return NULL;
    if (str_has_prefix(name, HELPER_SURGE))
        name += strlen(HELPER_SURGE);
    else if (str_has_prefix(name, HELPER_PREPARE))
        name += strlen(HELPER_PREPARE);
    return xstrndup(name, (size_t)(strrchr(name, '.') - name));
}

static void print_short(const json_t *entry, const char *message, enum output_mode mode, bool names_service)
{
    _cleanup_(freep) char *host = field_plain(entry, "_HOSTNAME"),
                          *name = names_service ? service_of(entry) : NULL,
                          *pid = field_plain(entry, "_PID") ?: field_plain(entry, "SYSLOG_PID");

    if (name == NULL)
        name = field_plain(entry, "SYSLOG_IDENTIFIER") ?: field_plain(entry, "_COMM");
    journal_line_print_time(journal_line_usec(entry), mode);
    printf(" %s %s", host != NULL ? host : "-", name != NULL ? name : "unknown");
    if (pid != NULL)
        printf("[%s]", pid);
    fputs(": ", stdout);
    print_message(message, 4);
}

void journal_line_print(const json_t *entry, enum output_mode mode, bool names_service)
{
    _cleanup_(freep) char *message = NULL;

    switch (mode) {
    case OUTPUT_JSON: print_json(entry, JSON_COMPACT | JSON_SORT_KEYS); break;
    case OUTPUT_JSON_PRETTY: print_json(entry, JSON_INDENT(4) | JSON_SORT_KEYS); break;
    case OUTPUT_CAT:
        message = field_text(entry, "MESSAGE", journal_line_has_colours());
        if (message != NULL)
            print_message(message, 0);
        break;
    case OUTPUT_TEXT:
    case OUTPUT_SHORT:
    case OUTPUT_SHORT_ISO:
    case OUTPUT_SHORT_PRECISE:
    case OUTPUT_SHORT_UNIX:
        message = field_text(entry, "MESSAGE", journal_line_has_colours());
        print_short(entry, message ?: "", mode, names_service);
        break;
    }
}
