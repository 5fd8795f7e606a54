/* SPDX-License-Identifier: Apache-2.0 */
/* fleet-pipe UNIT TIMEOUT: the relay of one job of "fleetctl run --pipe" (docs/design/streams.md). It holds
 * the pipes of the job's standard streams, so the job notices neither a restart of fleetd nor a new leader.
 *
 *      waiting --request with the key--> attached --close, or TIMEOUT without a request--> stopping
 *         '--close, or TIMEOUT--> failed: the job does not start
 *
 * An attached relay never exits by itself, because the job would take that for the end of its input. It asks
 * systemd to stop its own UNIT, and systemd stops the job first. */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <systemd/sd-daemon.h>

#include "base/cleanup.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/agent/systemd/bus.h"
#include "fleetd/worker/pipe/message.h"
#include "programs/pipe/buffers.h"
#include "programs/pipe/fd_store.h"
#include "protocol/channel.h"
#include "protocol/decode.h"
#include "protocol/pipe.h"

#define STOP_AGAIN_MS 5000u /* If systemd could not be asked. */
#define BACKLOG       16

struct relay {
    const char *unit;
    uint64_t timeout_ms;
    char key[PIPE_ID_SIZE];
    bool attached, stopping;
    uint64_t give_up_ms;
    int listener;
    int input, output, error; /* The relay's ends of the pipes. 'input' is -1 after its end. */
    struct pipe_buffers buffers;
    struct channel *channel; /* NULL: the requests carry the bytes, in 'buffers'. */
    int stream;              /* The channel's; -1: none. */
    /* The request that waits for its reply; NULL: none. */
    Fleet__PipeRequest *request;
    int connection;
    uint64_t reply_ms;
};

/* ---- the start ---- */

/* Makes a pipe, and the link 'name' by which systemd opens the job's end. Returns the other end.
 *
 * A named pipe would not do: opening it blocks if the input has ended already. The relay keeps the job's end
 * open, too, because each command of the job opens it again. */
static int open_stream(const char *name, int job_end)
{
    char path[64];
    int ends[2];

    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) < 0)
        return -errno;
    snprintf(path, sizeof path, "/proc/%d/fd/%d", (int)getpid(), ends[job_end]);
    /* The mode lets a job with User= open /dev/stdout. Other users have no path to the pipe. */
    if (fchmod(ends[job_end], 0666) < 0 || symlink(path, name) < 0)
        return -errno;
    fd_store_add(ends[1 - job_end], job_end == 0);
    return ends[1 - job_end];
}

static int open_listener(void)
{
    const struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = PIPE_SOCKET};
    _cleanup_(closep) int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

    if (fd < 0 || bind(fd, (const struct sockaddr *)&address, sizeof address) < 0 || listen(fd, BACKLOG) < 0)
        return -errno;
    return TAKE_FD(fd);
}

static int relay_open(struct relay *relay, const char *directory)
{
    uint8_t random[PIPE_ID_BYTES];

    if (chdir(directory) < 0 || getrandom(random, sizeof random, 0) < 0)
        return -errno;
    id_to_hex(random, sizeof random, relay->key);
    relay->give_up_ms = now_ms() + relay->timeout_ms;
    relay->input = open_stream("stdin", 0);
    relay->output = open_stream("stdout", 1);
    relay->error = open_stream("stderr", 1);
    relay->listener = open_listener();
    return MIN(MIN(relay->input, relay->output), MIN(relay->error, MIN(relay->listener, 0)));
}

/* ---- the job's side ---- */

static void read_stream(int fd, struct pipe_buffer *buffer)
{
    while (buffer->size < PIPE_BUFFER_SIZE) {
        const ssize_t n = read(fd, buffer->bytes + buffer->size, PIPE_BUFFER_SIZE - buffer->size);

        if (n <= 0)
            return;
        buffer->size += (size_t)n;
    }
}

/* Afterwards each output pipe is empty, or its buffer has more than one reply can take. */
static void move_bytes(struct relay *relay)
{
    struct pipe_buffer *input = &relay->buffers.input;
    const ssize_t n = input->size > 0 ? write(relay->input, input->bytes + input->start, input->size) : 0;

    if (n > 0)
        pipe_buffer_drop(input, (size_t)n);
    if (relay->buffers.input_ended && input->size == 0 && relay->input >= 0)
        fd_store_close_input(TAKE_FD(relay->input));
    read_stream(relay->output, &relay->buffers.output);
    read_stream(relay->error, &relay->buffers.error);
}

/* ---- the client's side ---- */

static void forget_request(struct relay *relay)
{
    if (relay->request == NULL)
        return;
    decode_free(TAKE_PTR(relay->request));
    close(relay->connection);
}

static void reply_if_due(struct relay *relay)
{
    Fleet__PipeReply reply = FLEET__PIPE_REPLY__INIT;

    if (relay->request == NULL ||
        (now_ms() < relay->reply_ms && !pipe_buffers_have_news(&relay->buffers, relay->request)))
        return;
    pipe_buffers_reply(&relay->buffers, relay->request, &reply);
    pipe_message_send(relay->connection, &reply.base); /* If this fails, the client asks again. */
    forget_request(relay);
}

/* Replies to a request that moves no bytes. The key is told only until a client has attached with it. */
static void reply_at_once(struct relay *relay, int connection, const Fleet__PipeRequest *request)
{
    Fleet__PipeReply reply = FLEET__PIPE_REPLY__INIT;

    if (!relay->attached && request->key[0] == '\0' && !request->close)
        reply.key = relay->key;
    else
        reply.absent = true;
    pipe_message_send(connection, &reply.base);
}

/* A new stream replaces the last one. A client that has attached without a stream gets none. */
static void accept_stream(struct relay *relay, int *connection)
{
    if (relay->channel == NULL && relay->attached)
        return;
    relay->channel = relay->channel ?: channel_new(false);
    relay->channel->flows[FLOW_INPUT].fd = relay->input;
    relay->channel->flows[FLOW_OUTPUT].fd = relay->output;
    relay->channel->flows[FLOW_ERROR].fd = relay->error;
    closep(&relay->stream);
    relay->stream = TAKE_FD(*connection);
    fcntl(relay->stream, F_SETFL, O_NONBLOCK);
    channel_attach(relay->channel, relay->stream);
}

static void serve_stream(struct relay *relay, struct pollfd *listener, uint64_t wait_ms)
{
    struct flow *input = &relay->channel->flows[FLOW_INPUT];
    uint64_t value;

    if (channel_turn(relay->channel, listener, 1, wait_ms) < 0)
        close(TAKE_FD(relay->stream));
    if (channel_take_note(relay->channel, NOTE_JOB_END, &value))
        channel_drain(relay->channel);
    if (flow_is_complete(input) && TAKE_FD(input->fd) >= 0)
        fd_store_close_input(TAKE_FD(relay->input));
}

static void accept_request(struct relay *relay)
{
    _cleanup_(closep) int connection = accept4(relay->listener, NULL, NULL, SOCK_CLOEXEC);
    Fleet__PipeRequest *request =
        connection >= 0 ? pipe_message_receive(connection, &fleet__pipe_request__descriptor) : NULL;
    bool is_client;

    if (request == NULL)
        return;
    is_client = streq(request->key, relay->key) && !relay->stopping;
    if (request->close && (is_client || !relay->attached)) {
        relay->stopping = true;
        relay->give_up_ms = 0;
    }
    if (request->stream) {
        if (is_client)
            accept_stream(relay, &connection);
    } else if (!is_client || request->close) {
        reply_at_once(relay, connection, request);
    } else if (pipe_buffers_take(&relay->buffers, request) == 0) {
        if (!relay->attached && request->max_bytes > 0) /* The client has given up its stream. */
            free(TAKE_PTR(relay->channel));
        if (!relay->attached)
            sd_notify(0, "READY=1");
        relay->attached = true;
        forget_request(relay);
        relay->reply_ms = now_ms() + MIN(request->wait_ms, PIPE_WAIT_MS_MAX);
        relay->give_up_ms = relay->reply_ms + relay->timeout_ms;
        relay->connection = TAKE_FD(connection);
        relay->request = TAKE_PTR(request);
    }
    if (request != NULL)
        decode_free(request);
}

/* ---- the loop ---- */

static void stop(struct relay *relay)
{
    _cleanup_(sd_bus_flush_close_unrefp) sd_bus *bus = NULL;
    int r = bus_open(false, &bus);

    if (!relay->stopping)
        log_warn("The client is gone: stopping its job");
    relay->stopping = true;
    if (r >= 0)
        r = sd_bus_call_method(bus, "org.freedesktop.systemd1", "/org/freedesktop/systemd1",
                               "org.freedesktop.systemd1.Manager", "StopUnit", NULL, NULL, "ss", relay->unit,
                               "replace");
    if (r < 0)
        log_warn("Cannot stop the job: %s; retrying", strerror(-r));
    relay->give_up_ms = now_ms() + (r < 0 ? STOP_AGAIN_MS : relay->timeout_ms);
}

static void await_event(struct relay *relay)
{
    const struct pipe_buffers *buffers = &relay->buffers;
    const uint64_t now = now_ms(),
                   until = MIN(relay->give_up_ms, relay->request != NULL ? relay->reply_ms : UINT64_MAX);
    const uint64_t wait_ms = until > now ? MIN(until - now, PIPE_WAIT_MS_MAX) : 0;
    struct pollfd fds[] = {
        {.fd = relay->listener, .events = POLLIN},
        {.fd = buffers->input.size > 0 ? relay->input : -1, .events = POLLOUT},
        {.fd = buffers->output.size < PIPE_BUFFER_SIZE ? relay->output : -1, .events = POLLIN},
        {.fd = buffers->error.size < PIPE_BUFFER_SIZE ? relay->error : -1, .events = POLLIN},
    };

    if (relay->channel != NULL)
        serve_stream(relay, &fds[0], wait_ms);
    else
        poll(fds, ARRAY_SIZE(fds), (int)wait_ms);
    if (fds[0].revents != 0)
        accept_request(relay);
}

int main(int argc, char **argv)
{
    static struct relay relay;
    const char *directory = getenv("RUNTIME_DIRECTORY");
    int r;

    if (argc != 3 || directory == NULL || duration_parse(argv[2], &relay.timeout_ms, NULL) < 0) {
        log_error("Only " PIPE_UNIT_PREFIX ".service starts this program");
        return EXIT_FAILURE;
    }
    signal(SIGPIPE, SIG_IGN);
    relay.stream = -1;
    relay.unit = argv[1];
    r = relay_open(&relay, directory);
    if (r < 0) {
        log_error("Cannot create the pipes in %s: %s", directory, strerror(-r));
        return EXIT_FAILURE;
    }
    while (relay.attached || now_ms() < relay.give_up_ms) {
        if (relay.attached && now_ms() >= relay.give_up_ms)
            stop(&relay);
        await_event(&relay);
        if (relay.channel == NULL)
            move_bytes(&relay);
        reply_if_due(&relay);
    }
    log_error("No client has attached: the job does not start");
    return EXIT_FAILURE;
}
