/* SPDX-License-Identifier: Apache-2.0 */
/* Decompresses a piece of an upload. It blocks for milliseconds, so it belongs into a job. Pure. */
#pragma once

#include <stddef.h>

#include "base/err.h"

/* 'frame' must be one zstd frame with exactly 'size' bytes of content. Whatever sizes it claims, no more than
 * these are written to 'to', and the decoder takes a fixed amount of memory. Fails with -EINVAL and a text.
 */
int piece_decompress(const void *frame, size_t frame_size, void *to, size_t size, struct err *err);
