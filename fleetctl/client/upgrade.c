/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/client/upgrade.h"

#include <errno.h>
#include <poll.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"

#define PART_MAX       16384u /* Of the response's head, and of its body. */
#define CONTENT_LENGTH "\r\nContent-Length:"

ssize_t upgrade_io(CURL *easy, void *bytes, size_t size, bool writes)
{
    size_t n = 0;
    const CURLcode code =
        writes ? curl_easy_send(easy, bytes, size, &n) : curl_easy_recv(easy, bytes, size, &n);

    return code == CURLE_OK ? (ssize_t)n : code == CURLE_AGAIN ? -EAGAIN : -ECONNRESET;
}

static CURLcode transfer(CURL *easy, char *bytes, size_t size, bool writes, uint64_t until_ms)
{
    struct pollfd socket = {.events = writes ? POLLOUT : POLLIN};

    for (size_t done = 0; done < size;) {
        const ssize_t n = upgrade_io(easy, bytes + done, size - done, writes);
        const uint64_t now = now_ms();

        if (n > 0)
            done += (size_t)n;
        else if (n != -EAGAIN || curl_easy_getinfo(easy, CURLINFO_ACTIVESOCKET, &socket.fd) != CURLE_OK)
            return CURLE_RECV_ERROR;
        else if (now >= until_ms || poll(&socket, 1, (int)MIN(until_ms - now, INT32_MAX)) == 0)
            return CURLE_OPERATION_TIMEDOUT;
    }
    return CURLE_OK;
}

CURLcode upgrade_request(CURL *easy, const char *url, const char *protocol, const char *json,
                         uint64_t timeout_ms, long *ret_status, struct strbuf *body)
{
    const uint64_t until_ms = now_ms() + timeout_ms;
    const char *host = strstr(url, "://") + strlen("://"), *path = strchr(host, '/'), *length;
    _cleanup_(freep) char *request =
        xasprintf("POST %s HTTP/1.1\r\nHost: %.*s\r\nUser-Agent: fleetctl/" PACKAGE_VERSION "\r\n"
                  "Connection: Upgrade\r\nUpgrade: %s\r\nContent-Type: application/json" CONTENT_LENGTH
                  " %zu\r\n\r\n%s",
                  path, (int)(path - host), host, protocol, strlen(json), json);
    CURLcode code = transfer(easy, request, strlen(request), true, until_ms);
    char part[PART_MAX + 1] = "";
    size_t size = 0;

    while (code == CURLE_OK && !str_has_suffix(part, "\r\n\r\n"))
        code = size < PART_MAX ? transfer(easy, part + size++, 1, false, until_ms) : CURLE_WEIRD_SERVER_REPLY;
    if (code != CURLE_OK || !str_has_prefix(part, "HTTP/1."))
        return code ?: CURLE_WEIRD_SERVER_REPLY;
    *ret_status = strtol(part + strlen("HTTP/1.1"), NULL, 10);
    length = *ret_status != 101 ? strcasestr(part, CONTENT_LENGTH) : NULL;
    size = length != NULL ? MIN(strtoul(length + strlen(CONTENT_LENGTH), NULL, 10), PART_MAX) : 0;
    code = transfer(easy, part, size, false, until_ms);
    strbuf_add_bytes(body, part, size);
    return code;
}
