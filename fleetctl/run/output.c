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

#define COLOUR_MAX 64 /* Bytes of the sequence that sets a colour. */

/* Returns the size of "ESC [ 1;31" at the beginning of the text, or 0. */
static size_t colour_prefix(const char *text)
{
    if (text[0] != '\033')
        return 0;
    return text[1] == '[' ? 2 + strspn(text + 2, "0123456789;:") : 1;
}

/* Whether further bytes could complete the text's first character or colour. */
static bool is_unfinished(const char *text, size_t size)
{
    const unsigned char first = (unsigned char)text[0];
    const size_t needed = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : first >= 0xc0 ? 2 : 1;

    return size < needed || (size < COLOUR_MAX && colour_prefix(text) == size);
}

size_t run_output_for_terminal(const char *text, size_t size, bool last, struct strbuf *to)
{
    size_t used = 0;

    for (size_t step; used < size && (last || !is_unfinished(text + used, size - used)); used += step) {
        const char *at = text + used;
        const size_t colour = colour_prefix(at);
        uint32_t rune;

        if (colour >= 2 && at[colour] == 'm') {
            step = colour + 1;
            strbuf_add_bytes(to, at, step);
            continue;
        }
        step = utf8_rune(at, text + size, &rune);
        if (rune == '\t' || rune == '\n' || (utf8_is_plain(rune) && (rune != UTF8_ERROR || step > 1)))
            strbuf_add_bytes(to, at, step);
        else
            strbuf_add(to, rune == '\r' ? "\n" : " ");
    }
    return used;
}

static void print_text(const char *text, size_t size)
{
    _cleanup_(strbuf_done) struct strbuf plain = {0};

    if (!isatty(STDOUT_FILENO))
        fwrite(text, 1, size, stdout);
    else if (run_output_for_terminal(text, size, true, &plain) > 0)
        fwrite(plain.text, 1, plain.size, stdout);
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

void run_output_print(const json_t *entry, const char *mark)
{
    const char *line_break = ctl_api_text(entry, "_LINE_BREAK");

    if (mark != NULL) {
        print_text(mark, strlen(mark));
        fputs(": ", stdout);
    }
    print_message(json_object_get(entry, "MESSAGE"));
    /* journald says so if the line has ended otherwise than with a newline. */
    if (mark != NULL || line_break[0] == '\0')
        putchar('\n');
    else if (streq(line_break, "nul") && !isatty(STDOUT_FILENO))
        putchar('\0');
}
