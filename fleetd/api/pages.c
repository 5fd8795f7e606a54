/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/pages.h"

#include <endian.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"

#define TOKEN_SHORT 4
#define TOKEN_LONG  12

static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/* ---- base64 like Go's decoder, which tells where an error is ---- */

struct decoder {
    const char *text;
    size_t at, size;       /* In 'text'. */
    uint8_t *to;           /* Gets the first 'room' bytes. */
    size_t room, produced; /* The bytes that fit, and those decoded. */
};

static void put_group(struct decoder *d, const uint8_t group[4], unsigned digit_count)
{
    uint32_t bits = (uint32_t)group[0] << 18 | (uint32_t)group[1] << 12 | (uint32_t)group[2] << 6 | group[3];

    for (unsigned i = 0; i + 1 < digit_count; i++, d->produced++)
        if (d->produced < d->room)
            d->to[d->produced] = (uint8_t)(bits >> (16 - 8 * i));
}

static void skip_newlines(struct decoder *d)
{
    while (d->at < d->size && (d->text[d->at] == '\n' || d->text[d->at] == '\r'))
        d->at++;
}

/* Reads the padding after a '=' in place of digit 'j'. Returns the position of an error, or -1. */
static ssize_t read_padding(struct decoder *d, unsigned j)
{
    if (j < 2)
        return (ssize_t)d->at - 1;
    if (j == 2) {
        skip_newlines(d);
        if (d->at == d->size)
            return (ssize_t)d->size;
        if (d->text[d->at] != '=')
            return (ssize_t)d->at - 1;
        d->at++;
    }
    skip_newlines(d);
    return d->at < d->size ? (ssize_t)d->at : -1;
}

static ssize_t read_group(struct decoder *d)
{
    uint8_t group[4] = {0};
    unsigned j = 0;
    ssize_t wrong;

    while (j < 4) {
        const char *digit;
        char c;

        if (d->at == d->size)
            return j == 0 ? -1 : (ssize_t)(d->at - j);
        c = d->text[d->at++];
        digit = memchr(digits, c, sizeof digits - 1);
        if (digit != NULL) {
            group[j++] = (uint8_t)(digit - digits);
        } else if (c == '=') {
            wrong = read_padding(d, j);
            if (wrong < 0)
                put_group(d, group, j);
            return wrong;
        } else if (c != '\n' && c != '\r') {
            return (ssize_t)d->at - 1;
        }
    }
    put_group(d, group, j);
    return -1;
}

static int decode(const char *text, uint8_t *to, size_t room, size_t *ret_size, struct err *err)
{
    struct decoder d = {.text = text, .size = strlen(text), .to = to, .room = room};

    while (d.at < d.size) {
        ssize_t wrong = read_group(&d);

        if (wrong >= 0)
            return err_set(err, -EINVAL, "illegal base64 data at input byte %zd", wrong);
    }
    *ret_size = d.produced;
    return 0;
}

static void encode(const uint8_t *bytes, size_t size, char *to)
{
    for (size_t i = 0; i < size; i += 3) {
        uint32_t bits = (uint32_t)bytes[i] << 16;

        bits |= i + 1 < size ? (uint32_t)bytes[i + 1] << 8 : 0;
        bits |= i + 2 < size ? bytes[i + 2] : 0;
        *to++ = digits[bits >> 18 & 63];
        *to++ = digits[bits >> 12 & 63];
        *to++ = i + 1 < size ? digits[bits >> 6 & 63] : '=';
        *to++ = i + 2 < size ? digits[bits & 63] : '=';
    }
    *to = '\0';
}

/* ---- tokens ---- */

static uint16_t get_le16(const uint8_t *from)
{
    return (uint16_t)(from[0] | from[1] << 8);
}

static void put_le16(uint8_t *to, uint64_t value)
{
    to[0] = (uint8_t)value;
    to[1] = (uint8_t)(value >> 8);
}

static int read_token(struct api_page *page, const char *token, struct err *err)
{
    uint8_t bytes[TOKEN_LONG + PAGE_KEY_MAX] = {0};
    uint64_t position;
    size_t size = 0;
    int r = decode(token, bytes, sizeof bytes, &size, err);

    if (r < 0)
        return r;
    if (size < TOKEN_SHORT)
        return err_set(err, -EINVAL, size == 0 ? "EOF" : "unexpected EOF");
    if (get_le16(bytes) != page->limit)
        return err_set(err, -EINVAL, "token limit must be %u", (unsigned)page->limit);
    if (get_le16(bytes + 2) != 0) {
        page->first = (uint64_t)(get_le16(bytes + 2) - 1) * page->limit;
        return 0;
    }
    if (size < TOKEN_LONG)
        return err_set(err, -EINVAL, "token page must be greater than zero");
    memcpy(&position, bytes + TOKEN_SHORT, sizeof position);
    page->first = le64toh(position);
    memcpy(page->after, bytes + TOKEN_LONG, PAGE_KEY_MAX);
    return 0;
}

static void write_token(json_t *object, const struct api_page *page)
{
    uint8_t bytes[TOKEN_LONG + PAGE_KEY_MAX] = {0};
    char token[(sizeof bytes + 2) / 3 * 4 + 1];
    uint64_t position = htole64(page->last_position);
    size_t key_size = strlen(page->last);

    put_le16(bytes, page->limit);
    memcpy(bytes + TOKEN_SHORT, &position, sizeof position);
    memcpy(bytes + TOKEN_LONG, page->last, key_size);
    encode(bytes, TOKEN_LONG + key_size, token);
    http_json_set_text(object, "nextPageToken", token);
}

/* ---- pages ---- */

int api_page_begin(struct api_page *page, const char *token, unsigned limit, struct err *err)
{
    *page = (struct api_page){.limit = limit, .capacity = limit};
    return token != NULL ? read_token(page, token, err) : 0;
}

char *api_page_skip(struct api_page *page)
{
    page->skips = page->after[0] != '\0';
    page->seen = page->skips ? page->first : 0;
    return xstrndup(page->after, strcspn(page->after, " "));
}

bool api_page_wants(struct api_page *page, const char *key)
{
    const uint64_t position = page->seen;

    page->seen += !page->skips || strcmp(key, page->after) > 0;

    if (page->full || (page->after[0] != '\0' ? strcmp(key, page->after) <= 0 : position < page->first))
        return false;
    if (page->count == page->capacity || page->items.size >= API_PAGE_SIZE_MAX) {
        page->full = true;
        return false;
    }
    snprintf(page->last, sizeof page->last, "%s", key);
    page->last_position = page->seen;
    return true;
}

struct strbuf *api_page_next(struct api_page *page)
{
    if (page->count++ > 0)
        strbuf_add(&page->items, ",");
    return &page->items;
}

void api_page_add(struct api_page *page, json_t *item)
{
    http_json_append(api_page_next(page), item);
    json_decref(item);
}

json_t *api_page_end(struct api_page *page, const char *name)
{
    json_t *object = json_object();

    if (page->count > 0)
        json_object_set_new(object, name, http_json_printed_array(&page->items));
    strbuf_done(&page->items);
    if (page->full || page->count == page->capacity) /* The last page may be empty. */
        write_token(object, page);
    return object;
}
