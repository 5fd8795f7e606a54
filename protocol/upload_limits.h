/* SPDX-License-Identifier: Apache-2.0 */
/* The limits of one request to /uploads: a line of JSON, and then a piece of a file. */
#pragma once

#include <stddef.h>

#include "protocol/limits.h"

#define UPLOAD_LINE_MAX         ((size_t)1024)
#define UPLOAD_BYTES_MAX        (API_BODY_MAX - UPLOAD_LINE_MAX) /* After the line, as they travel. */
#define UPLOAD_UNCOMPRESSED_MAX ((size_t)16 * 1024 * 1024)       /* Of a compressed piece. */
