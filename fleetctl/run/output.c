/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/run/output.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/utf8.h"
#include "fleetctl/client/api.h"

/* Prints for a terminal: without control characters, which could be any machine's, but with colours. */
static void print_for_terminal(const char *text, size_t size)
{
    const char *end = text + size;
    uint32_t rune;

    for (size_t step; text < end; text += step) {
        const size_t colour =
            end - text > 2 && text[0] == '\033' && text[1] == '[' ? 2 + strspn(text + 2, "0123456789;:") : 0;

        if (colour > 0 && text + colour < end && text[colour] == 'm') {
            step = colour + 1;
            fwrite(text, 1, step, stdout);
            continue;
        }
        step = utf8_rune(text, end, &rune);
        if (rune == '\t' || rune == '\n' || (utf8_is_plain(rune) && (rune != UTF8_ERROR || step > 1)))
            fwrite(text, 1, step, stdout);
        else
            putchar(rune == '\r' ? '\n' : ' ');
    }
}

static void print_text(const char *text, size_t size)
{
    if (isatty(STDOUT_FILENO))
        print_for_terminal(text, size);
    else
        fwrite(text, 1, size, stdout);
}

/* journald has the text as a string or, if it is not UTF-8, as an array of bytes. */
static void print_message(const json_t *message)
{
    const size_t size = json_array_size(message);
    _cleanup_(freep) char *bytes = xmalloc(size + 1);

    if (json_is_string(message)) {
        print_text(json_string_value(message), json_string_length(message));
        return;
    }
    for (size_t i = 0; i < size; i++)
        bytes[i] = (char)json_integer_value(json_array_get(message, i));
    bytes[size] = '\0';
    print_text(bytes, size);
}

char *run_output_instance(const char *unit)
{
    const char *at = strchr(unit, '@'), *end = at != NULL ? strrchr(at, '.') : NULL;

    return end != NULL ? xstrndup(at + 1, (size_t)(end - at - 1)) : xstrdup(unit);
}

void run_output_print(const json_t *entry, bool several)
{
    _cleanup_(freep) char *instance =
        several ? run_output_instance(ctl_api_text(entry, "_SYSTEMD_UNIT")) : NULL;
    const char *line_break = ctl_api_text(entry, "_LINE_BREAK");

    if (instance != NULL) {
        print_text(instance, strlen(instance));
        fputs(": ", stdout);
    }
    print_message(json_object_get(entry, "MESSAGE"));
    /* journald says so if the line has ended otherwise than with a newline. */
    if (several || line_break[0] == '\0')
        putchar('\n');
    else if (streq(line_break, "nul") && !isatty(STDOUT_FILENO))
        putchar('\0');
}
