/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/run/pipe.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetctl/run/pipe_stream.h"
#include "fleetctl/wait/retry.h"
#include "protocol/limits.h"
#include "protocol/pipe.h"

#define ANSWER_MS 15000 /* For the machine's reply, besides the wait. */
#define WRITE_MS  2000  /* While a reader pauses, a request every so often keeps the relay alive. */
#define PAUSE_MS  200   /* After an early response without news. */
/* No request is interrupted when input arrives. So the wait for output is short after recent input. */
#define INPUT_WAIT_MIN_MS 10
#define INPUT_WAIT_MAX_MS 1000
/* Chunks shrink on a slow network, where they would delay the heartbeats of the same sessions. */
#define CHUNK_MIN ((size_t)16 * 1024)
#define SLOW_MS   250

struct run_pipe {
    struct ctl_api *api;
    const struct ctl_options *stream_options;
    struct pipe_stream *stream; /* NULL: the requests carry the bytes. */
    const char *unit, *id;
    char *key, *machine_id, *hostname; /* Of the relay; NULL: none was found yet. */
    json_int_t earlier_runs;           /* They ended before that, and have not run the command. */
    struct run_source input;
    size_t input_space; /* In the relay. */
    uint64_t input_ms;  /* When the relay last took input. */
    struct run_sink output, error;
    size_t chunk;
    uint64_t fastest_ms; /* Of all requests: about the latency of the network. */
    uint64_t next_ms;    /* No request before this time. */
    json_t *ended;       /* The job, once it has ended. A slow reader may outlast the unit. */
};

struct run_pipe *run_pipe_new(struct ctl_api *api, const struct ctl_options *stream_options, const char *unit,
                              const char *id, bool has_input)
{
    struct run_pipe *pipe = NEW0(struct run_pipe);

    *pipe = (struct run_pipe){
        .api = api,
        .stream_options = stream_options,
        .unit = unit,
        .id = id,
        .input = {.fd = STDIN_FILENO, .ended = !has_input},
        .input_space = PIPE_CHUNK_MAX,
        .output = {.fd = STDOUT_FILENO, .is_terminal = isatty(STDOUT_FILENO)},
        .error = {.fd = STDERR_FILENO, .is_terminal = isatty(STDERR_FILENO)},
        .chunk = CHUNK_MIN,
        .fastest_ms = UINT64_MAX,
    };
    return pipe;
}

void run_pipe_free(struct run_pipe *pipe)
{
    if (pipe == NULL)
        return;
    pipe_stream_free(pipe->stream);
    free(pipe->key);
    free(pipe->machine_id);
    free(pipe->hostname);
    strbuf_done(&pipe->input.bytes);
    run_sink_done(&pipe->output);
    run_sink_done(&pipe->error);
    json_decref(pipe->ended);
    free(pipe);
}

static bool has_unwritten(const struct run_pipe *pipe)
{
    return !run_sink_is_empty(&pipe->output) || !run_sink_is_empty(&pipe->error);
}

static bool has_unsent(const struct run_pipe *pipe)
{
    return pipe->input.bytes.size > 0 || run_source_is_ready(&pipe->input);
}

/* ---- the request ---- */

static void set_count(json_t *body, const char *key, uint64_t count)
{
    json_object_set_new(body, key, json_integer((json_int_t)count));
}

static void name_relay(const struct run_pipe *pipe, json_t *body)
{
    json_object_set_new(body, "unit", json_string(pipe->unit));
    json_object_set_new(body, "id", json_string(pipe->id));
    if (pipe->key == NULL)
        return;
    json_object_set_new(body, "key", json_string(pipe->key));
    json_object_set_new(body, "machineID", json_string(pipe->machine_id));
}

static uint64_t limit_wait(const struct run_pipe *pipe, bool input_more, uint64_t wait_ms)
{
    const uint64_t idle_ms = now_ms() - pipe->input_ms;

    if (has_unwritten(pipe))
        return 0;
    if (pipe->key == NULL || pipe->input.ended || input_more)
        return wait_ms;
    return MIN(wait_ms, MIN(INPUT_WAIT_MIN_MS + idle_ms / 2, INPUT_WAIT_MAX_MS));
}

/* Returns how many bytes of the input go with the request. */
static size_t describe_streams(struct run_pipe *pipe, json_t *body, uint64_t wait_ms)
{
    const struct run_source *input = &pipe->input;
    const size_t size = MIN(input->bytes.size, MIN(pipe->input_space, pipe->chunk));
    const bool input_more = size < input->bytes.size || run_source_is_ready(input);

    if (size > 0)
        pipe->input_ms = now_ms();
    set_count(body, "inputOffset", input->offset);
    json_object_set_new(body, "inputEnd", json_boolean(input->ended && size == input->bytes.size));
    json_object_set_new(body, "inputMore", json_boolean(input_more));
    set_count(body, "outputOffset", pipe->output.offset);
    set_count(body, "errorOffset", pipe->error.offset);
    set_count(body, "maxBytes", has_unwritten(pipe) ? 0 : pipe->chunk);
    set_count(body, "waitMs", limit_wait(pipe, input_more, wait_ms));
    return size;
}

/* ---- the response ---- */

static void take_key(struct run_pipe *pipe, const json_t *reply, const json_t *unit)
{
    const json_t *machine = json_array_get(json_object_get(reply, "machines"), 0),
                 *runs = json_object_get(unit, "runs");

    if (ctl_api_text(reply, "key")[0] == '\0')
        return;
    pipe->key = xstrdup(ctl_api_text(reply, "key"));
    pipe->machine_id = xstrdup(ctl_api_text(machine, "machineID"));
    pipe->hostname = xstrdup(ctl_api_text(machine, "hostname"));
    pipe->earlier_runs = ctl_api_number(json_array_get(runs, json_array_size(runs) - 1), "run");
    pipe->input_ms = now_ms();
    if (pipe->stream_options != NULL)
        pipe->stream = pipe_stream_open(pipe->stream_options,
                                        json_pack("{s:s, s:s, s:s, s:s}", "unit", pipe->unit, "machine",
                                                  pipe->machine_id, "pipeID", pipe->id, "key", pipe->key),
                                        !pipe->input.ended, &pipe->output, &pipe->error);
}

/* Fails if the streams cannot be completed. */
static int check_run(const struct run_pipe *pipe, const json_t *reply, const json_t *unit, struct err *err)
{
    const bool ended = ctl_api_flag(unit, "ended");
    const char *machine_id = ctl_api_text(unit, "machineID");

    if (ended && ctl_api_text(unit, "result")[0] == '\0')
        return 0; /* It was stopped or destroyed, which the caller reports. */
    JSON_FOREACH (run, json_object_get(unit, "runs"))
        if (ctl_api_number(run, "run") > pipe->earlier_runs &&
            streq(ctl_api_text(run, "result"), "interrupted"))
            return err_set(err, -ECONNRESET, "the command was interrupted on %s: %s", pipe->hostname,
                           ctl_api_text(run, "reason"));
    if (!ended && machine_id[0] != '\0' && !streq(machine_id, pipe->machine_id))
        return err_set(err, -ECONNRESET, "the job was moved away from %s", pipe->hostname);
    if (ctl_api_flag(reply, "absent"))
        return err_set(err, -ECONNRESET,
                       "the pipe on %s is closed: the host has rebooted, or fleetctl was silent for too long",
                       pipe->hostname);
    return 0;
}

static bool has_relay_replied(const json_t *reply)
{
    return json_object_get(reply, "inputOffset") != NULL && !ctl_api_flag(reply, "absent");
}

static int take_streams(struct run_pipe *pipe, const json_t *reply, const struct strbuf *bytes,
                        struct err *err)
{
    const size_t output_size = ctl_api_count(reply, "outputBytes"),
                 error_size = ctl_api_count(reply, "errorBytes");
    const bool last = pipe->ended != NULL && !ctl_api_flag(reply, "more");

    if (!has_relay_replied(reply) || pipe->stream != NULL)
        return 0;
    if (output_size > bytes->size || error_size != bytes->size - output_size ||
        !run_source_confirm(&pipe->input, ctl_api_count(reply, "inputOffset")))
        return err_set(err, -EBADMSG, "the response from %s does not continue the streams", pipe->hostname);
    pipe->input_space = ctl_api_count(reply, "inputSpace");
    run_sink_add(&pipe->output, bytes->text, output_size, last);
    run_sink_add(&pipe->error, bytes->text + output_size, error_size, last);
    return 0;
}

static int take_reply(struct run_pipe *pipe, json_t *reply, const struct strbuf *bytes, struct err *err)
{
    json_t *units = json_object_get(reply, "units"), *unit = json_array_get(units, 0);
    int r;

    if (pipe->key == NULL) {
        take_key(pipe, reply, unit);
        return 0;
    }
    if (pipe->ended != NULL) {
        json_array_set(units, 0, pipe->ended);
        unit = pipe->ended;
    } else if (ctl_api_flag(unit, "ended")) {
        pipe->ended = json_incref(unit);
    }
    json_object_del(unit, "waiting"); /* No progress lines amid the job's own standard error. */
    r = check_run(pipe, reply, unit, err);
    return r < 0 ? r : take_streams(pipe, reply, bytes, err);
}

/* Sets the size and the time of the next request. 'moved' is what the last one has moved in one direction. */
static void pace(struct run_pipe *pipe, size_t moved, bool is_idle, uint64_t begin_ms)
{
    const uint64_t took_ms = now_ms() - begin_ms;

    pipe->fastest_ms = MIN(pipe->fastest_ms, took_ms);
    if (moved < pipe->chunk / 2) /* Other pipes can use the large requests. */
        pipe->chunk = MIN(pipe->chunk, PIPE_CHUNK_MAX);
    else if (took_ms - pipe->fastest_ms > SLOW_MS)
        pipe->chunk = MAX(pipe->chunk / 2, CHUNK_MIN);
    else
        pipe->chunk = MIN(pipe->chunk * 2, PIPE_BULK_MAX);
    pipe->next_ms = is_idle ? begin_ms + PAUSE_MS : 0;
}

/* ---- an exchange ---- */

static int write_output(struct run_pipe *pipe, struct err *err)
{
    /* The reader may be waiting for something that the job does only after more input. */
    const uint64_t until_ms = now_ms() + (pipe->input_space > 0 && has_unsent(pipe) ? 0 : WRITE_MS);
    const int r = run_sink_flush(&pipe->error, until_ms, err);

    return r < 0 ? r : run_sink_flush(&pipe->output, until_ms, err);
}

static int prepare(struct run_pipe *pipe, struct err *err)
{
    const uint64_t now = now_ms();
    int r = pipe->next_ms > now ? pause_ms(pipe->next_ms - now) : 0;

    if (r == 0 && has_unwritten(pipe))
        r = write_output(pipe, err);
    if (r == 0 && pipe->key != NULL && pipe->ended == NULL)
        r = run_source_fill(&pipe->input, pipe->chunk, err);
    return r;
}

static int exchange_bytes(struct run_pipe *pipe, json_t *body, uint64_t wait_ms, json_t **ret,
                          struct err *err)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;
    _cleanup_(strbuf_done) struct strbuf received = {0};
    const bool had_key = pipe->key != NULL;
    const size_t space = pipe->input_space;
    struct ctl_api_bytes bytes = {.received = &received};
    uint64_t begin_ms;
    bool has_news, is_early;
    int r = prepare(pipe, err);

    if (r < 0)
        return r;
    name_relay(pipe, body);
    set_count(body, "waitMs", wait_ms);
    if (had_key)
        bytes.size = describe_streams(pipe, body, wait_ms);
    bytes.data = pipe->input.bytes.text;
    wait_ms = ctl_api_count(body, "waitMs");
    begin_ms = now_ms();
    r = ctl_api_exchange(pipe->api, "pipe", body, &bytes, wait_ms + ANSWER_MS, &reply, err);
    if (r == 0)
        r = take_reply(pipe, reply, &received, err);
    if (r < 0)
        return r;
    has_news = had_key ? json_object_get(reply, "inputOffset") != NULL &&
                             (received.size + bytes.size > 0 || pipe->input_space > space)
                       : pipe->key != NULL;
    is_early = wait_ms == 0 || now_ms() - begin_ms < wait_ms / 2;
    pace(pipe, MAX(received.size, bytes.size), !has_news && is_early && !has_unwritten(pipe), begin_ms);
    r = write_output(pipe, err);
    if (r < 0)
        return r;
    if (has_unwritten(pipe))
        json_object_set_new(reply, "more", json_true());
    *ret = TAKE_PTR(reply);
    return 0;
}

/* Sets "more" until all output is written. */
static int finish_stream(struct run_pipe *pipe, json_t *reply, struct err *err)
{
    int r;

    pipe_stream_finish(pipe->stream);
    r = pipe_stream_wait(NULL, 0, WRITE_MS, pipe->stream, err);
    if (r == 0 && pipe_stream_is_complete(pipe->stream)) {
        run_sink_add(&pipe->output, "", 0, true);
        run_sink_add(&pipe->error, "", 0, true);
        r = write_output(pipe, err);
    }
    json_object_set_new(reply, "more",
                        json_boolean(!pipe_stream_is_complete(pipe->stream) || has_unwritten(pipe)));
    return r;
}

/* The request only keeps the relay alive, and tells of the job's end. */
static int exchange_beside_stream(struct run_pipe *pipe, json_t *body, uint64_t wait_ms, json_t **ret,
                                  struct err *err)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;
    _cleanup_(strbuf_done) struct strbuf received = {0};
    const uint64_t begin_ms = now_ms();
    int r;

    name_relay(pipe, body);
    set_count(body, "waitMs", pipe_stream_is_open(pipe->stream) ? wait_ms : 0);
    ctl_api_set_waiter(pipe->api, pipe_stream_wait, pipe->stream);
    r = ctl_api_exchange(pipe->api, "pipe", body, &(struct ctl_api_bytes){.received = &received},
                         wait_ms + ANSWER_MS, &reply, err);
    ctl_api_set_waiter(pipe->api, NULL, NULL);
    if (r == 0)
        r = take_reply(pipe, reply, &received, err);
    if (r == 0 && has_relay_replied(reply))
        r = pipe_stream_reopen(pipe->stream, err);
    if (r == 0 && pipe->ended != NULL && has_relay_replied(reply))
        r = finish_stream(pipe, reply, err);
    else if (r == 0 && now_ms() - begin_ms < PAUSE_MS)
        r = pipe_stream_wait(NULL, 0, PAUSE_MS, pipe->stream, err);
    if (r == 0)
        *ret = TAKE_PTR(reply);
    return r;
}

int run_pipe_exchange(struct run_pipe *pipe, json_t *body, uint64_t wait_ms, json_t **ret, struct err *err)
{
    return (pipe->stream != NULL ? exchange_beside_stream : exchange_bytes)(pipe, body, wait_ms, ret, err);
}

bool run_pipe_close(struct run_pipe *pipe)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:b}", "close", 1), *reply = NULL;
    _cleanup_(strbuf_done) struct strbuf received = {0};

    if (pipe->key == NULL)
        return true;
    name_relay(pipe, body);
    return ctl_api_exchange(pipe->api, "pipe", body, &(struct ctl_api_bytes){.received = &received}, 0,
                            &reply, NULL) == 0 &&
           ctl_api_flag(reply, "absent");
}
