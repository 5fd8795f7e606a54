/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/log_text.h"

#include <stdint.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/utf8.h"

#define ESC          '\033'
#define COLOUR_MAX   64 /* Bytes of the sequence that sets a colour. */
#define COLOUR_RESET "\033[0m"
#define REPLACEMENT  "\xef\xbf\xbd"
#define RETURN_MARK  " \xe2\x90\x8d " /* U+240D */

/* A progress bar updates its line after each carriage return. */
#define UPDATES_MAX  8 /* A line with more shows only the first and the last ones. */
#define UPDATES_KEPT 3 /* At each end. */

struct screen {
    struct strbuf text;
    size_t updates;            /* Of the present line, with its first text. */
    size_t head_end;           /* Where its first UPDATES_KEPT updates end. */
    size_t tail[UPDATES_KEPT]; /* Where the marks of its last updates begin, by their number. */
    bool is_returned;          /* The next character begins an update. */
    bool is_coloured, has_colours;
};

static bool is_within(const char *at, const char *end, char first, char last)
{
    return at < end && *at >= first && *at <= last;
}

static bool has_only(const char *at, const char *end, const char *allowed)
{
    while (at < end && *at != '\0' && strchr(allowed, *at) != NULL)
        at++;
    return at == end;
}

/* Returns the end of a control string, such as a window's title, or 'begin' if it has none in this line. */
static const char *skip_string(const char *begin, const char *end)
{
    const char *at = begin;

    while (at < end && *at != '\a' && *at != ESC && *at != '\n')
        at++;
    if (at < end && *at == '\a')
        return at + 1;
    if (end - at >= 2 && at[0] == ESC && at[1] == '\\')
        return at + 2;
    return begin;
}

/* Returns the end of the escape sequence that begins at 'at' (ECMA-48, 5.4 and 5.6; ECMA-35, 13.2). */
static const char *skip_sequence(const char *at, const char *end)
{
    at++;
    if (at < end && has_only(at, at + 1, "]PX^_"))
        return skip_string(at + 1, end);
    if (at < end && *at == '[') {
        const char *parameters = ++at;

        while (is_within(at, end, '0', '?'))
            at++;
        while (is_within(at, end, ' ', '/'))
            at++;
        /* What follows an unfinished sequence is text, such as an address. */
        return is_within(at, end, '@', '~') ? at + 1 : parameters;
    }
    while (is_within(at, end, ' ', '/'))
        at++;
    return is_within(at, end, '0', '~') ? at + 1 : at;
}

/* Whether the sequence is "ESC [", characters of 'parameters', and 'final'. */
static bool is_control(const char *at, const char *end, const char *parameters, char final)
{
    return end - at >= 3 && at[1] == '[' && end[-1] == final && has_only(at + 2, end - 1, parameters);
}

/* Column 1 is the default, and terminals take 0 for it. */
static bool moves_to_first_column(const char *at, const char *end)
{
    return end - at <= 4 && is_control(at, end, "01", 'G');
}

static void set_colour(struct screen *screen, const char *at, size_t size)
{
    strbuf_add_bytes(&screen->text, at, size);
    screen->has_colours = true;
    screen->is_coloured = size != strlen(COLOUR_RESET) || memcmp(at, COLOUR_RESET, size) != 0;
}

static void put(struct screen *screen, const char *bytes, size_t size)
{
    if (screen->updates == 0) {
        screen->updates = 1;
    } else if (screen->is_returned) {
        if (screen->updates == UPDATES_KEPT)
            screen->head_end = screen->text.size;
        screen->tail[screen->updates++ % UPDATES_KEPT] = screen->text.size;
        strbuf_add(&screen->text, RETURN_MARK);
    }
    screen->is_returned = false;
    strbuf_add_bytes(&screen->text, bytes, size);
}

static void leave_out_updates(struct screen *screen)
{
    _cleanup_(freep) char *tail = xstrdup(screen->text.text + screen->tail[screen->updates % UPDATES_KEPT]);

    screen->text.size = screen->head_end;
    strbuf_addf(&screen->text, "%s" RETURN_MARK "[%zu updates left out]%s",
                screen->has_colours ? COLOUR_RESET : "", screen->updates - UPDATES_KEPT - UPDATES_KEPT, tail);
}

static void end_line(struct screen *screen, const char *separator)
{
    if (screen->updates > UPDATES_MAX)
        leave_out_updates(screen);
    if (screen->is_coloured)
        strbuf_add(&screen->text, COLOUR_RESET);
    strbuf_add(&screen->text, separator);
    *screen = (struct screen){.text = screen->text};
}

static size_t take_character(struct screen *screen, const char *at, const char *end)
{
    uint32_t rune;
    const size_t size = utf8_rune(at, end, &rune);

    if (rune == '\n')
        end_line(screen, "\n");
    else if (rune == '\r')
        screen->is_returned = true;
    else if (rune == UTF8_ERROR)
        put(screen, REPLACEMENT, strlen(REPLACEMENT));
    else if (rune == '\t' || utf8_is_plain(rune))
        put(screen, at, size);
    else
        put(screen, " ", 1);
    return size;
}

char *log_text(const char *bytes, size_t size, bool keeps_colours)
{
    const char *end = bytes + size;
    struct screen screen = {0};

    if (size > 0 && end[-1] == '\n')
        end--;
    for (const char *at = bytes, *next; at < end; at = next) {
        if (*at != ESC) {
            next = at + take_character(&screen, at, end);
            continue;
        }
        next = skip_sequence(at, end);
        if (moves_to_first_column(at, next))
            screen.is_returned = true;
        else if (keeps_colours && next - at <= COLOUR_MAX && is_control(at, next, "0123456789;:", 'm'))
            set_colour(&screen, at, (size_t)(next - at));
    }
    end_line(&screen, "");
    return strbuf_take(&screen.text);
}
