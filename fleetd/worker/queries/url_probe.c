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
#include "fleetd/agent/health/url_fetch.h"
#include "fleetd/agent/ports/listener.h"
#include "protocol/url_probe.h"
#include "units/health/visit.h"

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

static bool connect_to_copy(struct connection *c, const char *address, unsigned port)
{
    c->fd = url_fetch_connect(address, port);
    return c->fd >= 0 && await(c, POLLOUT);
}

/* The request fits into the buffer of a new socket. */
static bool send_request(const struct connection *c, const struct visit *visit)
{
    _cleanup_(freep) char *text = visit_request(visit);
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

static enum visit_step end_without_response(const struct connection *c, struct visit *visit, unsigned status)
{
    visit->status = now_ms() >= c->end_ms ? URL_STATUS_TIMED_OUT : status;
    return VISIT_ENDS;
}

static enum visit_step read_response(struct connection *c, struct visit *visit)
{
    _cleanup_(freep) char *text = xcalloc(1, VISIT_HEAD_MAX + 1);
    enum visit_step step = VISIT_READS;

    for (size_t size = 0, n; step == VISIT_READS; size += n) {
        n = receive(c, text + size, VISIT_HEAD_MAX - size);
        if (n == 0)
            return end_without_response(c, visit, URL_STATUS_CLOSED);
        step = visit_read(visit, text);
    }
    c->end_ms = MIN(c->end_ms, now_ms() + VISIT_BODY_WAIT_MS);
    while (now_ms() < c->end_ms && receive(c, text, VISIT_HEAD_MAX) > 0)
        ;
    return step;
}

static bool open_connection(struct connection *c, const Fleet__UrlProbe *probe,
                            const struct visit_route *route)
{
    if (probe->is_direct)
        return connect_to_copy(c, probe->address, route->port);
    return connect_to_proxy(c, route->port) && (!route->is_https || start_tls(c, route->name));
}

static enum visit_step exchange(const Fleet__UrlProbe *probe, struct visit *visit, uint64_t end_ms,
                                int cancel_fd)
{
    _cleanup_(connection_done) struct connection c = {.fd = -1, .cancel_fd = cancel_fd, .end_ms = end_ms};

    if (!open_connection(&c, probe, visit->route) || !send_request(&c, visit))
        return end_without_response(&c, visit, URL_STATUS_REFUSED);
    return read_response(&c, visit);
}

/* A query without routes is for one request. */
static json_t *answer_request(const Fleet__UrlProbe *probe, int cancel_fd)
{
    _cleanup_(visit_done) struct visit visit = {0};
    unsigned status = URL_PROBE_NO_PROXY;

    visit_add_route(&visit, probe->is_https, probe->name, probe->path, probe->port);
    visit_begin(&visit, 0);
    exchange(probe, &visit, now_ms() + url_probe_wait_ms(probe->wait_ms), cancel_fd);
    if (visit.status == URL_STATUS_TIMED_OUT)
        status = URL_PROBE_TIMED_OUT;
    else if (visit.status >= 200)
        status = visit.status;
    return json_pack("{s:i}", "status", (int)status);
}

static json_t *answer_visit(const Fleet__UrlProbe *probe, int cancel_fd)
{
    const uint64_t end_ms = now_ms() + url_visit_wait_ms(probe->wait_ms);
    _cleanup_(visit_done) struct visit visit = {.forwarded_for = probe->is_direct ? URL_PROBE_SOURCE : NULL};

    for (size_t i = 0; i < probe->n_routes; i++) {
        const Fleet__UrlRoute *route = probe->routes[i];

        visit_add_route(&visit, route->is_https, route->name, route->path, route->port);
    }
    for (size_t i = 0; i < probe->n_foreign; i++)
        strlist_add(&visit.foreign, probe->foreign[i]);
    visit_begin(&visit, probe->first_route);
    while (exchange(probe, &visit, end_ms, cancel_fd) == VISIT_FOLLOWS)
        ;
    return json_pack("{s:i, s:b}", "status", (int)visit.status, "redirected", visit.redirects > 0);
}

/* Another program's greeting must not count as that of an instance. */
static unsigned probe_tcp(const Fleet__UrlProbe *probe, int cancel_fd)
{
    const uint64_t wait_ms = url_visit_wait_ms(probe->wait_ms);
    _cleanup_(connection_done) struct connection c = {
        .fd = -1, .cancel_fd = cancel_fd, .end_ms = now_ms() + MIN(wait_ms, URL_PROBE_QUIET_MS)};
    ssize_t size;
    char byte;

    switch (port_listener_exactly(probe->port, probe->tcp_proxy)) {
    case LISTENER_NONE: return URL_STATUS_REFUSED;
    case LISTENER_STRANGER: return URL_STATUS_STRANGER;
    case LISTENER_OWN: break;
    }
    if (!connect_to_proxy(&c, probe->port))
        return now_ms() >= c.end_ms ? URL_STATUS_TIMED_OUT : URL_STATUS_REFUSED;
    if (!await(&c, POLLIN))
        return wait_ms >= URL_PROBE_QUIET_MS ? URL_STATUS_ACCEPTED : URL_STATUS_TIMED_OUT;
    size = read(c.fd, &byte, 1);
    if (size > 0)
        return URL_STATUS_ACCEPTED;
    return size < 0 && errno == ECONNREFUSED ? URL_STATUS_REFUSED : URL_STATUS_CLOSED;
}

static bool is_valid(const Fleet__UrlProbe *probe)
{
    if (probe == NULL)
        return false;
    for (size_t i = 0; i < probe->n_routes; i++)
        if (probe->routes[i]->path[0] != '/')
            return false;
    return probe->n_routes > 0 ? probe->first_route < probe->n_routes : probe->path[0] == '/';
}

json_t *url_probe_answer(const Fleet__UrlProbe *probe, int cancel_fd)
{
    if (probe != NULL && probe->tcp_proxy[0] != '\0')
        return json_pack("{s:i}", "status", (int)probe_tcp(probe, cancel_fd));
    if (!is_valid(probe))
        return json_pack("{s:i}", "status", (int)URL_PROBE_NO_PROXY);
    return probe->n_routes > 0 ? answer_visit(probe, cancel_fd) : answer_request(probe, cancel_fd);
}
