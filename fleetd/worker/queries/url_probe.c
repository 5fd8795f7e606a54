/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/url_probe.h"

#include <arpa/inet.h>
#include <errno.h>
#include <gnutls/gnutls.h>
#include <poll.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "protocol/url_probe.h"
#include "units/health/target.h"

#define HEAD_MAX     16384 /* With the interim responses before the status line. */
#define BODY_WAIT_MS 200u

struct connection {
    int fd, cancel_fd;
    gnutls_session_t tls; /* NULL: plain HTTP. */
    gnutls_certificate_credentials_t credentials;
    uint64_t end_ms;
};

static void connection_done(struct connection *c)
{
    if (c->tls != NULL)
        gnutls_deinit(c->tls);
    if (c->credentials != NULL)
        gnutls_certificate_free_credentials(c->credentials);
    closep(&c->fd);
}

static bool await(const struct connection *c, short events)
{
    struct pollfd fds[] = {{.fd = c->fd, .events = events}, {.fd = c->cancel_fd, .events = POLLIN}};

    for (uint64_t now = now_ms(); now < c->end_ms; now = now_ms())
        if (poll(fds, ARRAY_SIZE(fds), (int)(c->end_ms - now)) > 0)
            return fds[1].revents == 0;
    return false;
}

static bool connect_to_proxy(struct connection *c, unsigned port)
{
    const struct sockaddr_in from = {.sin_family = AF_INET, .sin_addr = {inet_addr(URL_PROBE_SOURCE)}},
                             to = {.sin_family = AF_INET,
                                   .sin_port = htons((uint16_t)port),
                                   .sin_addr = {htonl(INADDR_LOOPBACK)}};

    c->fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    return c->fd >= 0 && bind(c->fd, (const struct sockaddr *)&from, sizeof from) == 0 &&
           (connect(c->fd, (const struct sockaddr *)&to, sizeof to) == 0 || errno == EINPROGRESS) &&
           await(c, POLLOUT);
}

/* The certificate is not verified: a new site has none yet, and the request has no secret. */
static bool start_tls(struct connection *c, const char *name)
{
    gnutls_session_t tls;
    int r;

    if (gnutls_init(&tls, GNUTLS_CLIENT | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL) < 0)
        return false;
    c->tls = tls;
    if (gnutls_certificate_allocate_credentials(&c->credentials) < 0 ||
        gnutls_set_default_priority(tls) < 0 ||
        gnutls_credentials_set(tls, GNUTLS_CRD_CERTIFICATE, c->credentials) < 0 ||
        gnutls_server_name_set(tls, GNUTLS_NAME_DNS, name, strlen(name)) < 0)
        return false;
    gnutls_transport_set_int(tls, c->fd);
    do
        r = gnutls_handshake(tls);
    while (r < 0 && !gnutls_error_is_fatal(r) && await(c, POLLIN));
    return r == 0;
}

/* The request fits into the buffer of a new socket. */
static bool send_request(const struct connection *c, const Fleet__UrlProbe *probe)
{
    _cleanup_(freep) char *text = xasprintf("GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: fleet-probe\r\n"
                                            "Accept: */*\r\nConnection: close\r\n\r\n",
                                            probe->path, probe->name);
    const size_t size = strlen(text);

    return (c->tls != NULL ? gnutls_record_send(c->tls, text, size)
                           : send(c->fd, text, size, MSG_NOSIGNAL)) == (ssize_t)size;
}

/* Returns 0 at the end of the response, after an error, and at the deadline. */
static size_t receive(const struct connection *c, char *text, size_t size)
{
    while ((c->tls != NULL && gnutls_record_check_pending(c->tls) > 0) || await(c, POLLIN)) {
        const ssize_t n = c->tls != NULL ? gnutls_record_recv(c->tls, text, size) : read(c->fd, text, size);

        if (n != GNUTLS_E_AGAIN)
            return n > 0 ? (size_t)n : 0;
    }
    return 0;
}

static unsigned without_response(const struct connection *c)
{
    return now_ms() >= c->end_ms ? URL_PROBE_TIMED_OUT : URL_PROBE_NO_PROXY;
}

static unsigned read_status(struct connection *c)
{
    _cleanup_(freep) char *text = xcalloc(1, HEAD_MAX + 1);
    const char *line;
    unsigned status;

    for (size_t size = 0, n; health_response_judge(text, &line) == HEALTH_RESPONSE_INCOMPLETE; size += n) {
        n = size < HEAD_MAX ? receive(c, text + size, HEAD_MAX - size) : 0;
        if (n == 0)
            return without_response(c);
    }
    status = health_response_status(line);
    /* The proxy would log a response that is not read to its end as an error. */
    c->end_ms = MIN(c->end_ms, now_ms() + BODY_WAIT_MS);
    while (receive(c, text, HEAD_MAX) > 0)
        ;
    return status;
}

json_t *url_probe_answer(const Fleet__UrlProbe *probe, int cancel_fd)
{
    const uint64_t wait_ms = url_probe_wait_ms(probe != NULL ? probe->wait_ms : 0);
    _cleanup_(connection_done) struct connection c = {
        .fd = -1, .cancel_fd = cancel_fd, .end_ms = now_ms() + wait_ms};
    const bool is_sent = probe != NULL && connect_to_proxy(&c, probe->port) &&
                         (!probe->is_https || start_tls(&c, probe->name)) && send_request(&c, probe);

    return json_pack("{s:i}", "status", (int)(is_sent ? read_status(&c) : without_response(&c)));
}
