/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/utf8.h"

#include <string.h>

#include "base/alloc.h"

size_t utf8_rune(const char *p, const char *end, uint32_t *ret)
{
    const unsigned char *s = (const unsigned char *)p;
    size_t left = (size_t)(end - p), size = s[0] < 0x80 ? 1 : s[0] < 0xe0 ? 2 : s[0] < 0xf0 ? 3 : 4;
    /* A smaller character would have an overlong form. */
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    uint32_t rune;

    if (size == 1) {
        *ret = s[0];
        return 1;
    }
    *ret = UTF8_ERROR;
    if (s[0] < 0xc2 || s[0] > 0xf4 || left < size)
        return 1;
    rune = s[0] & (0xffu >> (size + 1));
    for (size_t i = 1; i < size; i++) {
        if ((s[i] & 0xc0) != 0x80)
            return 1;
        rune = rune << 6 | (s[i] & 0x3f);
    }
    if (rune < least[size] || rune > 0x10ffff || (rune >= 0xd800 && rune <= 0xdfff))
        return 1;
    *ret = rune;
    return size;
}

static bool is_control(uint32_t rune)
{
    return rune < ' ' || (rune >= 0x7f && rune < 0xa0);
}

bool utf8_is_plain(uint32_t rune)
{
    /* LRE, RLE, PDF, LRO, RLO */
    return !is_control(rune) && rune != 0x2028 && rune != 0x2029 && !(rune >= 0x202a && rune <= 0x202e) &&
           !(rune >= 0x2066 && rune <= 0x2069); /* LRI, RLI, FSI, PDI */
}

void utf8_replace(char *text, char instead)
{
    const char *end = text + strlen(text);
    char *to = text;
    uint32_t rune;
    size_t size;

    while (*to >= ' ' && *to <= '~') /* Mostly that is all. */
        to++;
    for (const char *p = to; p < end; p += size) {
        size = utf8_rune(p, end, &rune);
        if (rune == UTF8_ERROR && size == 1) {
            *to++ = '?';
        } else if (!utf8_is_plain(rune)) {
            *to++ = instead;
        } else {
            memmove(to, p, size);
            to += size;
        }
    }
    *to = '\0';
}

void utf8_make_plain(char *text)
{
    utf8_replace(text, ' ');
}

void utf8_cut(char *text, size_t size)
{
    char *at = text + size - 3;

    while (at > text && (*at & 0xc0) == 0x80)
        at--;
    memcpy(at, "...", 4);
}

char *utf8_plain(const char *text, size_t max)
{
    const size_t size = max == SIZE_MAX ? strlen(text) : strnlen(text, max);
    char *copy = xstrndup(text, size);

    if (text[size] != '\0')
        utf8_cut(copy, size);
    utf8_make_plain(copy);
    return copy;
}

bool utf8_is_printable(const char *text, size_t size)
{
    const char *end = text + size;
    uint32_t rune;

    for (size_t step; text < end; text += step) {
        step = utf8_rune(text, end, &rune);
        if ((is_control(rune) && rune != '\t' && rune != '\n') || (rune == UTF8_ERROR && step == 1))
            return false;
    }
    return true;
}
