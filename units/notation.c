/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/notation.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"

#define MARK          '`'
#define OF_UNIT_FILES '|' /* Behind the first mark of FOR_UNIT_FILES(). */

/* Where the character 'at' of the format is in the formatted text. Without arguments, the two are the same.
 */
static size_t offset_of(const char *format, const char *at, va_list *arguments)
{
    _cleanup_(freep) char *head = xstrndup(format, (size_t)(at - format)), *text = NULL;
    va_list ap;

    if (arguments == NULL)
        return strlen(head);
    va_copy(ap, *arguments);
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral" /* It is the beginning of a checked format. */
    text = xvasprintf(head, ap);
#pragma GCC diagnostic pop
    va_end(ap);
    return strlen(text);
}

/* 'line' is "NAME=" or "NAME=VALUE". */
static char *spell_line(const struct notation *notation, const char *line)
{
    const char *equals = strchr(line, '=');
    _cleanup_(strlist_done) struct strlist values = {0};
    _cleanup_(freep) char *option = NULL;

    assert(equals != NULL);
    option = xstrndup(line, (size_t)(equals - line));
    if (equals[1] != '\0')
        strlist_add(&values, equals + 1);
    return notation->spell(option, &values);
}

static void add_marked(const struct notation *notation, const char *words, bool is_option, struct strbuf *ret)
{
    if (notation == NULL) {
        strbuf_add(ret, words);
    } else if (is_option) {
        _cleanup_(freep) char *spelled = spell_line(notation, words);

        strbuf_add(ret, spelled);
    }
}

/* 'text' is the result of the format with these arguments, and still has the marks. */
static char *resolve_marks(const struct notation *notation, const char *format, va_list *arguments,
                           const char *text)
{
    struct strbuf result = {0};
    size_t done = 0;

    for (const char *first, *last = format; (first = strchr(last, MARK)) != NULL; last++) {
        const bool is_option = first[1] != OF_UNIT_FILES;
        const size_t mark = offset_of(format, first, arguments), begin = mark + (is_option ? 1 : 2);
        _cleanup_(freep) char *words = NULL;
        size_t end;

        last = strchr(first + 1, MARK);
        assert(last != NULL);
        end = offset_of(format, last, arguments);
        words = xstrndup(text + begin, end - begin);
        strbuf_add_bytes(&result, text + done, mark - done);
        add_marked(notation, words, is_option, &result);
        done = end + 1;
    }
    strbuf_add(&result, text + done);
    return strbuf_take(&result);
}

char *notation_vformat(const struct notation *notation, const char *format, va_list ap)
{
    _cleanup_(freep) char *text = NULL;
    va_list arguments;
    char *result;

    va_copy(arguments, ap);
    text = xvasprintf(format, ap);
    result = resolve_marks(notation, format, &arguments, text);
    va_end(arguments);
    return result;
}

char *notation_format(const struct notation *notation, const char *format, ...)
{
    char *text;
    va_list ap;

    va_start(ap, format);
    text = notation_vformat(notation, format, ap);
    va_end(ap);
    return text;
}

char *notation_text(const struct notation *notation, const char *marked)
{
    return marked != NULL ? resolve_marks(notation, marked, NULL, marked) : NULL;
}

int notation_refuse(const struct notation *notation, struct err *err, const char *format, ...)
{
    _cleanup_(freep) char *text = NULL;
    va_list ap;

    va_start(ap, format);
    text = notation_vformat(notation, format, ap);
    va_end(ap);
    return err_set(err, -EINVAL, "%s", text);
}

char *notation_lines(const struct notation *notation, const char *option, const struct strlist *values)
{
    struct strbuf lines = {0};

    if (notation != NULL)
        return notation->spell(option, values);
    for (size_t i = 0; i < values->count; i++) {
        if (i > 0)
            strbuf_add(&lines, i + 1 == values->count ? " and " : ", ");
        strbuf_addf(&lines, "%s=%s", option, values->items[i]);
    }
    if (values->count == 2)
        strbuf_add(&lines, " on two lines");
    else if (values->count > 2)
        strbuf_add(&lines, ", each on a line of its own");
    return strbuf_take(&lines);
}

char *notation_file(const struct notation *notation, const char *path)
{
    return notation != NULL ? notation->name_file(path) : xstrdup(path);
}
