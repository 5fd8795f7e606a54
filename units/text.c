/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/text.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/utf8.h"

static bool rune_is_space(uint32_t rune)
{
    return (rune >= '\t' && rune <= '\r') || rune == ' ' || rune == 0x85 || rune == 0xa0 || rune == 0x1680 ||
           (rune >= 0x2000 && rune <= 0x200a) || rune == 0x2028 || rune == 0x2029 || rune == 0x202f ||
           rune == 0x205f || rune == 0x3000;
}

size_t text_space(const char *p, const char *end)
{
    uint32_t rune;
    size_t size;

    if (p >= end)
        return 0;
    size = utf8_rune(p, end, &rune);
    return rune_is_space(rune) ? size : 0;
}

size_t text_space_before(const char *p, const char *end)
{
    /* Every white-space character has one to three bytes, and none is the tail of another. */
    for (size_t size = 1; size <= 3 && size <= (size_t)(end - p); size++)
        if (text_space(end - size, end) == size)
            return size;
    return 0;
}

void text_trim(const char **p, const char **end)
{
    size_t size;

    while ((size = text_space(*p, *end)) > 0)
        *p += size;
    while ((size = text_space_before(*p, *end)) > 0)
        *end -= size;
}

static void quote_char(struct strbuf *b, const char *p, size_t size, uint32_t rune, char quote)
{
    static const char controls[] = "\a\b\t\n\v\f\r", letters[] = "abtnvfr";
    const char *control = rune != 0 && rune < 0x20 ? strchr(controls, (int)rune) : NULL;

    if (rune == UTF8_ERROR && size == 1 && quote == '\'')
        strbuf_add(b, "\xef\xbf\xbd"); /* A Go rune does not keep the invalid byte. */
    else if (rune == UTF8_ERROR && size == 1)
        strbuf_addf(b, "\\x%02x", (unsigned char)*p);
    else if (control != NULL)
        strbuf_addf(b, "\\%c", letters[control - controls]);
    else if (rune == (uint32_t)quote || rune == '\\')
        strbuf_addf(b, "\\%c", (int)rune);
    else if (rune < 0x20 || rune == 0x7f)
        strbuf_addf(b, "\\x%02x", (unsigned)rune);
    else if ((rune >= 0x80 && rune < 0xa0) || rune == 0xad || (rune > ' ' && rune_is_space(rune)))
        strbuf_addf(b, "\\u%04x", (unsigned)rune);
    else
        strbuf_add_bytes(b, p, size);
}

char *text_quote(const char *s)
{
    const char *end = s + strlen(s);
    struct strbuf b = {0};
    uint32_t rune;

    strbuf_add(&b, "\"");
    for (size_t size; s < end; s += size) {
        size = utf8_rune(s, end, &rune);
        quote_char(&b, s, size, rune, '"');
    }
    strbuf_add(&b, "\"");
    return strbuf_take(&b);
}

char *text_quote_rune(const char *s)
{
    struct strbuf b = {0};
    uint32_t rune;
    size_t size = utf8_rune(s, s + strlen(s), &rune);

    strbuf_add(&b, "'");
    quote_char(&b, s, size, rune, '\'');
    strbuf_add(&b, "'");
    return strbuf_take(&b);
}

bool text_number(const char *p, const char *end, unsigned max, unsigned *ret)
{
    const char *start = p;

    for (*ret = 0; p < end && *p >= '0' && *p <= '9' && *ret <= max; p++)
        *ret = 10 * *ret + (unsigned)(*p - '0');
    return p != start && p == end && *ret <= max;
}

#define BLANKS " \t\r\n"

/* Appends what the escape sequence behind a backslash stands for (systemd.syntax(7)), and returns its end. */
static const char *add_escaped(struct strbuf *word, const char *p)
{
    static const char letters[] = "abfnrstv", meanings[] = "\a\b\f\n\r \t\v";
    const bool is_hex = p[0] == 'x' && isxdigit((unsigned char)p[1]) && isxdigit((unsigned char)p[2]);
    const char *letter = strchr(letters, *p);

    if (is_hex || strspn(p, "01234567") >= 3) {
        const char digits[] = {p[0], p[1], p[2], '\0'};
        const char byte = (char)strtoul(digits + is_hex, NULL, is_hex ? 16 : 8);

        strbuf_add_bytes(word, &byte, 1);
        return p + 3;
    }
    strbuf_add_bytes(word, letter != NULL ? &meanings[letter - letters] : p, 1);
    return p + 1;
}

void text_split_words(const char *p, bool has_variables, struct strlist *ret)
{
    for (p += strspn(p, BLANKS); *p != '\0'; p += strspn(p, BLANKS)) {
        struct strbuf word = {0};
        char quote = '\0';

        while (*p != '\0' && (quote != '\0' || strchr(BLANKS, *p) == NULL)) {
            if (*p == '\\' && p[1] != '\0') {
                p = add_escaped(&word, p + 1);
                continue;
            }
            if (quote == '\0' && (*p == '"' || *p == '\''))
                quote = *p;
            else if (*p == quote)
                quote = '\0';
            else
                strbuf_add_bytes(&word, p, 1);
            p += has_variables && p[0] == '$' && p[1] == '$' ? 2 : 1;
        }
        strlist_take(ret, strbuf_take(&word));
    }
}

bool text_has_word(const char *words, const char *word)
{
    const size_t size = strlen(word);

    if (size == 0 || strchr(word, ' ') != NULL)
        return false;
    for (const char *p = words; (p = strstr(p, word)) != NULL; p++)
        if ((p == words || p[-1] == ' ') && (p[size] == ' ' || p[size] == '\0'))
            return true;
    return false;
}

void text_find_nearer(const char *words, const char *word, unsigned *least, char **best)
{
    _cleanup_(strlist_done) struct strlist list = {0};

    strlist_add_split(&list, words, ' ');
    for (size_t i = 0; i < list.count; i++)
        if (str_is_nearer(word, list.items[i], least)) {
            free(*best);
            *best = xstrdup(list.items[i]);
        }
}
