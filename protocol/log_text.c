/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/log_text.h"

#include <stdint.h>

#include "base/str.h"
#include "base/utf8.h"

#define ESC          '\033'
#define COLOUR_MAX   64 /* Bytes of the sequence that sets a colour. */
#define COLOUR_RESET "\033[0m"
#define REPLACEMENT  "\xef\xbf\xbd"

struct screen {
    struct strbuf text;
    size_t line;      /* Where the present line begins. */
    size_t erasable;  /* Where the text after the last colour begins. */
    bool is_returned; /* The next character replaces the line. */
    bool is_coloured;
    char colour[COLOUR_MAX + 1]; /* The sequence that has come after a carriage return. */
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
        for (at++; is_within(at, end, ' ', '?');)
            at++;
    } else {
        while (is_within(at, end, ' ', '/'))
            at++;
    }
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

static void cut_at(struct screen *screen, size_t size)
{
    screen->text.size = size;
    if (screen->text.text != NULL)
        screen->text.text[size] = '\0';
}

static void set_colour(struct screen *screen, const char *at, size_t size)
{
    if (screen->is_returned) {
        memcpy(screen->colour, at, size);
        screen->colour[size] = '\0';
        return;
    }
    strbuf_add_bytes(&screen->text, at, size);
    screen->erasable = screen->text.size;
    screen->is_coloured = size != strlen(COLOUR_RESET) || memcmp(at, COLOUR_RESET, size) != 0;
}

static void put(struct screen *screen, const char *bytes, size_t size)
{
    if (screen->is_returned) {
        cut_at(screen, screen->line);
        screen->erasable = screen->line;
        screen->is_returned = screen->is_coloured = false;
        if (screen->colour[0] != '\0')
            set_colour(screen, screen->colour, strlen(screen->colour));
        screen->colour[0] = '\0';
    }
    strbuf_add_bytes(&screen->text, bytes, size);
}

static void erase_character(struct screen *screen)
{
    size_t size = screen->text.size;

    if (screen->is_returned || size == screen->erasable)
        return;
    do
        size--;
    while (((unsigned char)screen->text.text[size] & 0xc0) == 0x80);
    cut_at(screen, size);
}

static void end_line(struct screen *screen, const char *separator)
{
    if (screen->is_coloured)
        strbuf_add(&screen->text, COLOUR_RESET);
    strbuf_add(&screen->text, separator);
    *screen = (struct screen){.text = screen->text, .line = screen->text.size, .erasable = screen->text.size};
}

static size_t take_character(struct screen *screen, const char *at, const char *end)
{
    uint32_t rune;
    const size_t size = utf8_rune(at, end, &rune);

    if (rune == '\n')
        end_line(screen, "\n");
    else if (rune == '\r')
        screen->is_returned = true;
    else if (rune == '\b')
        erase_character(screen);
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
