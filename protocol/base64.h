/* SPDX-License-Identifier: Apache-2.0 */
/* Bytes in JSON: base64 with padding (RFC 4648 §4). */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/str.h"

/* The caller owns the text. */
char *base64_from_bytes(const void *bytes, size_t size);

/* Appends the bytes. False: the text is not base64. */
bool base64_to_bytes(const char *text, struct strbuf *ret);
