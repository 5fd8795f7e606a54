/* SPDX-License-Identifier: Apache-2.0 */
/* The limits of one request to /files or /missing-files. The largest manifest fits, and so does the command.
 */
#pragma once

#include <stddef.h>

#define API_FILES_MAX       1000u
#define API_FILES_BYTES_MAX ((size_t)768 * 1024) /* Before base64. */
