/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/xfleet.h"

#include <strings.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/text.h"

void xfleet_split(const char *text, struct strlist *values)
{
    _cleanup_(strbuf_done) struct strbuf value = {0};
    size_t size = strlen(text);
    bool quoted = false;

    if (size == 0 || text[0] != '"' || text[size - 1] != '"') {
        strlist_add(values, text);
        return;
    }
    for (size_t i = 0; i < size; i++) {
        if (text[i] == '"')
            quoted = !quoted;
        else if (text[i] == ' ' && !quoted)
            strlist_take(values, strbuf_take(&value));
        else
            strbuf_add_bytes(&value, &text[i], 1);
    }
    strlist_take(values, strbuf_take(&value));
}

char *xfleet_join_lines(const char *value)
{
    _cleanup_(strbuf_done) struct strbuf joined = {0};
    const char *start, *end;

    if (strstr(value, "\\\n") == NULL)
        return xstrdup(value);
    for (start = value; *start != '\0'; start = end + (*end == '\n')) {
        const char first = start[strspn(start, " \t")];

        end = start + strcspn(start, "\n");
        if (start > value && (first == '#' || first == ';'))
            continue;
        strbuf_addf(&joined, "%.*s ", (int)(end - start) - (end > start && end[-1] == '\\'), start);
    }
    start = joined.text;
    end = start + joined.size;
    text_trim(&start, &end);
    return xstrndup(start, (size_t)(end - start));
}

void xfleet_split_words(const char *text, struct strlist *words)
{
    _cleanup_(freep) char *joined = xfleet_join_lines(text);
    const char *end = joined + strlen(joined);

    text = joined;
    for (;;) {
        struct strbuf word = {0};
        bool quoted = false;
        size_t space;

        while ((space = text_space(text, end)) > 0)
            text += space;
        if (text == end)
            return;
        for (; text < end && (quoted || text_space(text, end) == 0); text++) {
            if (*text == '"')
                quoted = !quoted;
            else
                strbuf_add_bytes(&word, text, 1);
        }
        strlist_take(words, strbuf_take(&word));
    }
}

bool xfleet_read_metadata(const char *text, struct metadata_term *ret)
{
    const char *equals = strchr(text, '=');

    if (equals == NULL || equals[1] == '\0' || strchr(equals + 1, '=') != NULL)
        return false; /* The first fleet ignored unknown options silently. */
    *ret = (struct metadata_term){.key_size = (size_t)(equals - text), .value = equals + 1};
    if (equals > text && (equals[-1] == '!' || equals[-1] == '~')) {
        ret->relation = equals[-1] == '!' ? METADATA_IS_NOT : METADATA_MATCHES;
        ret->key_size--;
        while (ret->key_size > 0 && strchr(" \t", text[ret->key_size - 1]) != NULL)
            ret->key_size--;
        ret->value += strspn(ret->value, " \t");
    }
    return ret->key_size > 0;
}

void xfleet_split_patterns(const char *value, struct strlist *patterns)
{
    const char *end = value + strlen(value);

    while (value < end) {
        const char *start = value;
        size_t space;

        while ((space = text_space(value, end)) == 0 && value < end)
            value++;
        if (value > start)
            strlist_take(patterns, xstrndup(start, (size_t)(value - start)));
        value += space;
    }
}

bool xfleet_is_true(const char *text)
{
    static const char *const words[] = {"true", "yes", "1", "on", "t"};

    for (size_t i = 0; i < ARRAY_SIZE(words); i++)
        if (strcasecmp(words[i], text) == 0)
            return true;
    return false;
}

bool xfleet_is_false(const char *text)
{
    static const char *const words[] = {"", "false", "no", "0", "off", "f", "n"};

    for (size_t i = 0; i < ARRAY_SIZE(words); i++)
        if (strcasecmp(words[i], text) == 0)
            return true;
    return false;
}
