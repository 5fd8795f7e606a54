/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/output/journal_line.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/utf8.h"
#include "fleetctl/output/output.h"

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

/* Removes escape sequences, for colours and others (ECMA-48's CSI), like journalctl. */
static size_t strip_colours(char *text, size_t size)
{
    size_t kept = 0, i = 0;

    while (i < size) {
        if (text[i] != '\033' || i + 1 >= size || text[i + 1] != '[') {
            text[kept++] = text[i++];
            continue;
        }
        for (i += 2; i < size && text[i] >= 0x20 && text[i] <= 0x3f; i++)
            ;
        i++; /* The final byte. */
    }
    return kept;
}

/* Describes binary data like journalctl. */
static char *bytes_text(const json_t *bytes)
{
    const size_t count = json_array_size(bytes);
    _cleanup_(freep) char *text = xmalloc(count + 1);
    size_t size;

    for (size_t i = 0; i < count; i++)
        text[i] = (char)json_integer_value(json_array_get(bytes, i));
    size = strip_colours(text, count);
    text[size] = '\0';
    return utf8_is_printable(text, size) ? TAKE_PTR(text) : xasprintf("[%zuB blob data]", count);
}

/* Returns a field as text; NULL: there is none. The caller owns it. */
static char *field_text(const json_t *entry, const char *name)
{
    const json_t *value = first_of(json_object_get(entry, name));

    if (json_is_array(value))
        return bytes_text(value);
    if (json_is_null(value))
        return xstrdup("[too large]");
    if (!json_is_string(value))
        return NULL;
    if (!utf8_is_printable(json_string_value(value), json_string_length(value)))
        return xasprintf("[%zuB blob data]", json_string_length(value));
    return xstrdup(json_string_value(value));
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
    char *text = field_text(entry, name);

    if (text != NULL)
        utf8_make_plain(text);
    return text;
}

/* Prints the message without its final newline. Further lines are indented, so that they do not look like
 * entries. */
static void print_message(const char *message, int indent)
{
    const char *end = message + strlen(message) - str_has_suffix(message, "\n");
    uint32_t rune;

    for (size_t size; message < end; message += size) {
        size = utf8_rune(message, end, &rune);
        if (rune == '\n')
            printf("\n%*s", indent, "");
        else if (rune == '\t' || utf8_is_plain(rune))
            fwrite(message, 1, size, stdout);
        else
            putchar(' ');
    }
    putchar('\n');
}

static void print_short(const json_t *entry, enum output_mode mode)
{
    _cleanup_(freep) char *host = field_plain(entry, "_HOSTNAME"),
                          *name = field_plain(entry, "SYSLOG_IDENTIFIER"), *pid = field_plain(entry, "_PID"),
                          *message = field_text(entry, "MESSAGE");

    if (name == NULL)
        name = field_plain(entry, "_COMM");
    if (pid == NULL)
        pid = field_plain(entry, "SYSLOG_PID");
    journal_line_print_time(journal_line_usec(entry), mode);
    printf(" %s %s", host != NULL ? host : "-", name != NULL ? name : "unknown");
    if (pid != NULL)
        printf("[%s]", pid);
    fputs(": ", stdout);
    print_message(message != NULL ? message : "", 4);
}

void journal_line_print(const json_t *entry, enum output_mode mode)
{
    _cleanup_(freep) char *message = NULL;

    switch (mode) {
    case OUTPUT_JSON: print_json(entry, JSON_COMPACT | JSON_SORT_KEYS); break;
    case OUTPUT_JSON_PRETTY: print_json(entry, JSON_INDENT(4) | JSON_SORT_KEYS); break;
    case OUTPUT_CAT:
        message = field_text(entry, "MESSAGE");
        if (message != NULL)
            print_message(message, 0);
        break;
    case OUTPUT_TEXT:
    case OUTPUT_SHORT:
    case OUTPUT_SHORT_ISO:
    case OUTPUT_SHORT_PRECISE:
    case OUTPUT_SHORT_UNIX: print_short(entry, mode); break;
    }
}
