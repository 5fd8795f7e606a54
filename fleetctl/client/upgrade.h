/* SPDX-License-Identifier: Apache-2.0 */
/* An HTTP request that switches protocols, on a connection that libcurl has only opened. libcurl cannot hand
 * over a connection after a request of its own. */
#pragma once

#include <curl/curl.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/str.h"

/* Like read() or write() without blocking, but returns a negative errno. */
ssize_t upgrade_io(CURL *easy, void *bytes, size_t size, bool writes);

/* Posts 'json' to 'url'. With status 101, nothing behind the response's head is read. Otherwise 'body' gets
 * the response's body. */
CURLcode upgrade_request(CURL *easy, const char *url, const char *protocol, const char *json,
                         uint64_t timeout_ms, long *ret_status, struct strbuf *body);
