/* SPDX-License-Identifier: Apache-2.0 */
/* fleet-stream: the far end of one "fleetctl exec", or of one connection of "fleetctl port-forward"
 * (docs/design/streams.md). systemd starts it with a socket as its standard input. fleetd writes a
 * StreamRequest to the socket, and then joins it to the client's stream. "fleet-stream --stop" runs
 * afterwards. */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "fleetd/worker/pipe/message.h"
#include "programs/stream/exec.h"
#include "programs/stream/guard.h"
#include "protocol/decode.h"

#define CONNECT_S 3

static int connect_to(const char *ip, unsigned port)
{
    const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM};
    const struct timeval timeout = {.tv_sec = CONNECT_S};
    _cleanup_(freep) char *service = xasprintf("%u", port);
    _cleanup_(closep) int fd = -1;
    struct addrinfo *address;
    int r = 0;

    if (getaddrinfo(ip, service, &hints, &address) != 0)
        return -EADDRNOTAVAIL;
    fd = socket(address->ai_family, SOCK_STREAM, 0);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (connect(fd, address->ai_addr, address->ai_addrlen) < 0 || fcntl(fd, F_SETFL, O_NONBLOCK) < 0)
        r = errno == EINPROGRESS ? -ETIMEDOUT : -errno;
    freeaddrinfo(address);
    return r < 0 ? r : TAKE_FD(fd);
}

/* Returns 0, or 1 if the connection was reset. */
static int forward_port(struct channel *channel, const Fleet__StreamRequest *request, struct err *err)
{
    struct flow *input = &channel->flows[FLOW_INPUT], *output = &channel->flows[FLOW_OUTPUT];
    const int first = connect_to(request->ip, request->port);
    /* The service may listen only on loopback, or the host may be behind NAT. */
    const int fd = first >= 0 || request->is_service_address ? first : connect_to("127.0.0.1", request->port);

    if (fd < 0)
        return err_set(err, first, "cannot connect to port %u of %s: %s", request->port, request->ip,
                       strerror(-first));
    input->fd = output->fd = fd;
    /* However this process ends, the service must not take a part of the bytes for all. */
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1}, sizeof(struct linger));
    while (output->error == 0 && !(output->has_ended && (input->fd < 0 || input->error != 0))) {
        if (channel_turn(channel, NULL, 0, UINT64_MAX) < 0)
            return 1;
        if (flow_is_complete(input) && input->fd >= 0)
            shutdown(TAKE_FD(input->fd), SHUT_WR);
    }
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){0}, sizeof(struct linger));
    return input->error != 0 || output->error != 0;
}

static void tell_error(struct channel *channel, const char *unit, const char *text)
{
    int ends[2];

    if (pipe2(ends, O_NONBLOCK) < 0)
        return;
    dprintf(ends[1], "%s: %s\n", unit, text);
    channel->flows[FLOW_ERROR].fd = ends[0];
}

static void serve(struct channel *channel, const Fleet__StreamRequest *request)
{
    struct err err = {0};
    int r;

    /* A client that has sent no frame may ask for another stream. Its command must not run twice. */
    while (!channel->flows[FLOW_OUTPUT].is_resumed)
        if (channel_turn(channel, NULL, 0, UINT64_MAX) < 0)
            return;
    r = request->port != 0 ? forward_port(channel, request, &err) : exec_run(channel, request, &err);
    if (r < 0)
        tell_error(channel, request->unit, err_text(&err, r));
    channel_send_note(channel, NOTE_EXIT, r < 0 ? CHANNEL_EXIT_FAILED : (unsigned)r);
    channel_drain(channel);
    while (channel->fd >= 0) /* The client closes first, when it has everything. */
        channel_turn(channel, NULL, 0, UINT64_MAX);
}

static int serve_socket(void)
{
    Fleet__StreamRequest *request = pipe_message_receive(STDIN_FILENO, &fleet__stream_request__descriptor);
    _cleanup_(freep) struct channel *channel = channel_new(false);

    if (request == NULL) {
        log_error("Only fleet-stream@.service starts this program");
        return EXIT_FAILURE;
    }
    signal(SIGPIPE, SIG_IGN);
    fcntl(STDIN_FILENO, F_SETFL, O_NONBLOCK);
    channel_attach(channel, STDIN_FILENO);
    serve(channel, request);
    decode_free(request);
    return EXIT_SUCCESS;
}

int main(int argc, char **argv)
{
    if (argc != 2 || !streq(argv[1], "--stop"))
        return serve_socket();
    guard_kill();
    return EXIT_SUCCESS;
}
