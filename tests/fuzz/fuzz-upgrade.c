/* SPDX-License-Identifier: Apache-2.0 */
/* Any response to fleetctl's request for a stream. Two functions of libcurl are replaced. */
#include <config.h>

#include <assert.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "fleetctl/client/upgrade.h"
#include "tests/fuzz/fuzz.h"

static const uint8_t *unread, *end;

CURLcode curl_easy_send(CURL *curl, const void *buffer, size_t buflen, size_t *n)
{
    *n = buflen;
    return CURLE_OK;
}

CURLcode curl_easy_recv(CURL *curl, void *buffer, size_t buflen, size_t *n)
{
    *n = MIN((buflen + 1) / 2, (size_t)(end - unread));
    memcpy(buffer, unread, *n);
    unread += *n;
    return CURLE_OK;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    _cleanup_(strbuf_done) struct strbuf body = {0};
    const uint8_t *blank_line = memmem(data, size, "\r\n\r\n", 4);
    long status = 0;

    unread = data;
    end = data + size;
    if (upgrade_request(NULL, "http://fleet/streams", "fuzz", "{}", 0, &status, &body) != CURLE_OK)
        return 0;
    assert(blank_line != NULL && unread == blank_line + 4 + body.size);
    assert(body.size == 0 || (status != 101 && memcmp(body.text, blank_line + 4, body.size) == 0));
    return 0;
}
