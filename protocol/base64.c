/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/base64.h"

#include <nettle/base64.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"

char *base64_from_bytes(const void *bytes, size_t size)
{
    char *text = xcalloc(1, BASE64_ENCODE_RAW_LENGTH(size) + 1);

    if (size > 0)
        base64_encode_raw(text, size, bytes);
    return text;
}

bool base64_to_bytes(const char *text, struct strbuf *ret)
{
    _cleanup_(freep) uint8_t *bytes = xmalloc(BASE64_DECODE_LENGTH(strlen(text)) + 1);
    struct base64_decode_ctx ctx;
    size_t size;

    base64_decode_init(&ctx);
    if (base64_decode_update(&ctx, &size, bytes, strlen(text), text) != 1 || base64_decode_final(&ctx) != 1)
        return false;
    strbuf_add_bytes(ret, bytes, size);
    return true;
}
