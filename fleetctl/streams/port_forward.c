/* SPDX-License-Identifier: Apache-2.0 */
/* port-forward: listens on loopback. Each connection gets a process and a stream of its own, so it goes to an
 * instance that is active at that time, and its failure concerns no other. */
#include <config.h>

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "base/alloc.h"
#include "base/parse.h"
#include "fleetctl/streams/stream.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/retry.h"

#define CONNECTIONS_MAX 256u /* Further ones wait in the backlog. Any local user can connect. */
#define REAP_MS         1000

/* ---- one connection ---- */

/* Returns 0 if both directions have ended in order, and else 1 or an error. */
static int copy(struct channel *channel, int fd, struct err *err)
{
    struct flow *input = &channel->flows[FLOW_INPUT], *output = &channel->flows[FLOW_OUTPUT];
    const struct channel_note *status = &channel->received[NOTE_EXIT];

    input->fd = output->fd = fd;
    while (!ctl_stream_is_complete(channel) || !status->is_set) {
        const int r = channel_turn(channel, NULL, 0, UINT64_MAX);

        if (r < 0)
            return err_set(err, r, "the stream broke (%s)", strerror(-r));
        if (ctl_stream_check(channel, NULL) < 0)
            return 1;
        if (flow_is_complete(output) && output->fd >= 0 && status->value == 0)
            shutdown(TAKE_FD(output->fd), SHUT_WR);
    }
    return status->value != 0;
}

static void forward(const struct ctl_options *options, const json_t *body, int fd)
{
    struct retry retry = {.limit_ms = options->request_timeout_ms, .pause_ms = RETRY_PAUSE_MS};
    _cleanup_(ctl_api_freep) struct ctl_api *api = NULL;
    struct err err = {0};
    int r = ctl_api_new(options, &api, &err);
    _cleanup_(freep) struct channel *channel = ctl_stream_new(ctl_stream_io, api);

    /* However this process ends, the local program must not take a part of the bytes for all. */
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1}, sizeof(struct linger));
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    while (r == 0 && channel->fd < 0) {
        r = ctl_stream_open(channel, api, body, retry.limit_ms, &err);
        /* No instance is active, fleetd restarts, or it has too many TLS handshakes from this address. */
        if (r == -EEXIST || r == -ENOTCONN)
            r = retry_wait(&retry, r);
    }
    if (r == 0)
        r = copy(channel, fd, &err);
    if (r == 0)
        setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){0}, sizeof(struct linger));
    if (r < 0)
        ctl_fail(&err, r, "Error forwarding a connection");
    close(fd);
}

/* ---- listening ---- */

static int listen_at(void *address, socklen_t size)
{
    struct sockaddr *any = address;
    _cleanup_(closep) int fd = socket(any->sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) < 0 ||
        bind(fd, any, size) < 0 || listen(fd, SOMAXCONN) < 0 || getsockname(fd, any, &size) < 0)
        return -errno;
    return TAKE_FD(fd);
}

/* Returns the port. A host may lack IPv6, but "localhost" must not lead to another program. */
static int listen_on_loopback(unsigned port, struct pollfd listeners[2])
{
    struct sockaddr_in v4 = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};

    listeners[0].fd = listen_at(&v4, sizeof v4);
    if (listeners[0].fd < 0)
        return listeners[0].fd;
    v6.sin6_port = v4.sin_port;
    listeners[1].fd = listen_at(&v6, sizeof v6);
    return listeners[1].fd == -EADDRINUSE ? -EADDRINUSE : ntohs(v4.sin_port);
}

/* Returns when a client waits, and '*children' is below the limit. */
static int await_connection(struct pollfd listeners[2], unsigned *children)
{
    int r = 0;

    while (r == 0 || (r < 0 && errno == EINTR)) {
        while (*children > 0 && waitpid(-1, NULL, *children < CONNECTIONS_MAX ? WNOHANG : 0) > 0)
            --*children;
        r = poll(listeners, 2, *children > 0 ? REAP_MS : -1);
    }
    return r;
}

static int serve(const struct ctl_options *options, const json_t *body, struct pollfd listeners[2])
{
    unsigned children = 0;

    signal(SIGCHLD, SIG_DFL);
    while (await_connection(listeners, &children) > 0) {
        _cleanup_(closep) int fd =
            accept4(listeners[listeners[0].revents == 0].fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
        const pid_t pid = fd >= 0 ? fork() : -1;

        if (pid == 0) {
            prctl(PR_SET_PDEATHSIG, SIGKILL);
            closep(&listeners[0].fd);
            closep(&listeners[1].fd);
            forward(options, body, TAKE_FD(fd));
            return CTL_EXIT_DONE;
        }
        children += pid > 0;
        if (pid < 0 && errno != EAGAIN) {
            ctl_error("Error accepting a connection: %s", strerror(errno));
            pause_ms(RETRY_PAUSE_MS);
        }
    }
    return ctl_error("Error waiting for connections: %s", strerror(errno));
}

int verb_port_forward(struct ctl *ctl, const struct strlist *args)
{
    const char *service = args->items[0], *ports = args->items[1], *colon = strchr(ports, ':');
    _cleanup_(freep) char *local_text = xstrndup(ports, strcspn(ports, ":"));
    _cleanup_(json_decrefp) json_t *body = NULL;
    struct pollfd listeners[] = {{.events = POLLIN}, {.events = POLLIN}};
    unsigned local = 0, port;
    struct err err = {0};
    int r;

    if (parse_unsigned(colon != NULL ? colon + 1 : ports, 1, UINT16_MAX, &port) < 0 ||
        (colon != ports && parse_unsigned(local_text, 0, UINT16_MAX, &local) < 0))
        return ctl_usage("\"%s\" is not [LOCAL:]PORT: use numbers up to 65535, such as 15432:5432", ports);
    body = json_pack("{s:s, s:i, s:s*, s:b}", "service", service, "port", port, "machine",
                     ctl->options.machine, "dryRun", 1);
    r = ctl_api_call(ctl->api, "POST", "streams", body, 0, NULL, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error forwarding to %s", service);
    json_object_del(body, "dryRun");
    ctl_api_free(TAKE_PTR(ctl->api));
    r = listen_on_loopback(local, listeners);
    if (r < 0)
        return ctl_error(
            "Cannot listen on local port %u: %s; choose another with LOCAL:%u, or a free one with 0:%u",
            local, strerror(-r), port, port);
    printf("Forwarding 127.0.0.1:%d to port %u of %s\n", r, port, service);
    fflush(stdout);
    return serve(&ctl->options, body, listeners);
}
