/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/queries/pipe.h"

#include <errno.h>
#include <stdio.h>
#include <sys/param.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/heap.h"
#include "fleetd/api/machines/machines.h"
#include "fleetd/api/queries/ask.h"
#include "fleetd/api/queries/output.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"
#include "protocol/pipe.h"
#include "units/name.h"

#define ASK_MS 10000u /* The time that a machine has for its reply, besides the wait. */
/* While its machine has too many open queries, a request waits this long for its turn. */
#define QUEUE_MS       4000u
#define QUEUE_PAUSE_MS 50u

/* What the leader knows of the job. */
struct job_view {
    bool ended;
    uint32_t runs;
    char target[MACHINE_ID_SIZE];
};

struct api_pipe {
    struct api_request *request;
    json_t *body;
    const char *unit, *named_machine; /* Borrowed from 'body', like the texts of 'launch' and 'query'. */
    struct api_launch launch;
    Fleet__PipeRequest query; /* Owns its input. */
    /* As it was when the relay was asked. A job that has ended since may have written more than the reply
     * has. */
    struct job_view job;
    struct api_ask *ask;
    struct quota_claim wait_claim;
    uint64_t until_ms; /* The end of the client's wait, or of a pause in the queue. */
    uint64_t queued_ms;
};

static void pipe_free(void *data)
{
    struct api_pipe *pipe = data;

    api_ask_cancel(pipe->ask);
    quota_release(&pipe->wait_claim);
    free(pipe->query.input.data);
    json_decref(pipe->body);
    free(pipe);
}

static struct job_view view_job(const struct api_pipe *pipe)
{
    const struct registry_unit *unit =
        api_launch_unit(&pipe->launch, api_registry(pipe->request), pipe->unit);
    struct job_view job = {.ended = api_output_has_ended(pipe->request, &pipe->launch, pipe->unit)};

    if (unit != NULL) {
        job.runs = unit->runs.all;
        snprintf(job.target, sizeof job.target, "%s", unit->target);
    }
    return job;
}

/* The machine with the relay; "": there is none yet. */
static const char *machine_of(const struct api_pipe *pipe)
{
    return pipe->named_machine[0] != '\0' ? pipe->named_machine : pipe->job.target;
}

/* ---- the response ---- */

static json_t *machine_json(const struct api_pipe *pipe, const char *error)
{
    const struct registry_machine *machine = registry_machine(api_registry(pipe->request), machine_of(pipe));
    json_t *json = json_object();

    http_json_set_text(json, "machineID", machine_of(pipe));
    if (machine != NULL) {
        http_json_set_text(json, "hostname", machine->hostname);
        http_json_set_text(json, "machineState", api_machine_state(api_scheduler(pipe->request), machine));
    }
    http_json_set_text(json, "error", error);
    return json;
}

static void add_reply(json_t *json, const Fleet__PipeReply *reply)
{
    json_object_set_new(json, "absent", json_boolean(reply->absent));
    json_object_set_new(json, "more", json_boolean(reply->more));
    http_json_set_text(json, "key", pipe_id_is_valid(reply->key) ? reply->key : "");
    http_json_set_count(json, "inputOffset", MIN(reply->input_offset, INT64_MAX));
    http_json_set_count(json, "inputSpace", reply->input_space);
    http_json_set_count(json, "outputBytes", reply->output.len);
    http_json_set_count(json, "errorBytes", reply->error.len);
}

/* 'reply' is NULL if the job has no machine, or if 'error' says why the machine has not replied. */
static void respond(struct api_pipe *pipe, const Fleet__PipeReply *reply, const char *error)
{
    _cleanup_(http_json_decrefp) json_t *json = json_pack(
        "{s:[o]}", "units", api_output_unit_json(pipe->request, &pipe->launch, pipe->unit, pipe->job.ended));
    _cleanup_(strbuf_done) struct strbuf body = {0};
    _cleanup_(freep) char *line = NULL;
    size_t size;

    if (machine_of(pipe)[0] != '\0')
        json_object_set_new(json, "machines", json_pack("[o]", machine_json(pipe, error)));
    if (reply != NULL)
        add_reply(json, reply);
    line = http_json_print(json, &size);
    strbuf_addf(&body, "%s\n", line);
    if (reply != NULL && reply->output.len > 0)
        strbuf_add_bytes(&body, reply->output.data, reply->output.len);
    if (reply != NULL && reply->error.len > 0)
        strbuf_add_bytes(&body, reply->error.data, reply->error.len);
    api_answer(pipe->request, 200, PIPE_CONTENT_TYPE, body.text, body.size);
}

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct api_pipe *pipe = data;

    pipe->ask = NULL;
    if (reply == NULL)
        respond(pipe, NULL, why);
    else if (reply->pipe == NULL || reply->pipe->output.len + reply->pipe->error.len > pipe->query.max_bytes)
        respond(pipe, NULL, "its response is invalid");
    else
        respond(pipe, reply->pipe, "");
}

/* ---- asking ---- */

_Static_assert(HOST_QUESTIONS_MAX *PIPE_CHUNK_MAX + PIPE_BULK_REQUESTS_MAX * PIPE_BULK_MAX < CONN_QUEUE_MAX,
               "all queries of a machine fit into its session's queue");

static bool is_bulk(const struct api_pipe *pipe)
{
    return pipe->query.max_bytes > PIPE_CHUNK_MAX || pipe->query.input.len > PIPE_CHUNK_MAX;
}

/* Cuts the request to the ordinary size if its machine has enough large ones. The client sends the rest of
 * its input again. */
static void limit_size(struct api_pipe *pipe)
{
    Fleet__PipeRequest *query = &pipe->query;
    const struct api_request *request;
    unsigned count = 0;

    DL_FOREACH (pipe->request->api->lists[API_PIPES], request) {
        const struct api_pipe *other = request->work;

        count += other->ask != NULL && is_bulk(other) && streq(machine_of(other), machine_of(pipe));
    }
    if (count < PIPE_BULK_REQUESTS_MAX)
        return;
    query->max_bytes = MIN(query->max_bytes, PIPE_CHUNK_MAX);
    if (query->input.len > PIPE_CHUNK_MAX) {
        query->input.len = PIPE_CHUNK_MAX;
        query->input_end = false;
        query->input_more = true;
    }
}

static void ask_relay(struct api_pipe *pipe, uint64_t wait_ms)
{
    struct api_request *request = pipe->request;
    _cleanup_(freep) char *silence = api_machine_silence(request, machine_of(pipe));
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;
    struct err err = {0};
    int r;

    if (silence != NULL) {
        respond(pipe, NULL, silence);
        return;
    }
    /* Idle pipes must leave queries for other requests. Beyond the quota their clients poll. */
    if (wait_ms > 0 && quota_take(&request->api->quota, QUOTA_PIPE_WAITS, machine_of(pipe), &request->client,
                                  1, &pipe->wait_claim, NULL) < 0)
        wait_ms = 0;
    limit_size(pipe);
    pipe->query.wait_ms = (uint32_t)wait_ms;
    query.question = FLEET__HOST_QUESTION__HOST_QUESTION_PIPE;
    query.pipe = &pipe->query;
    r = api_ask(request, machine_of(pipe), &query, ASK_MS + wait_ms, on_reply, pipe, &pipe->ask, &err);
    if (r == -EAGAIN && pipe->queued_ms < QUEUE_MS) {
        pipe->queued_ms += QUEUE_PAUSE_MS;
        pipe->until_ms = api_now_ms(request->api) + QUEUE_PAUSE_MS;
    } else if (r < 0) {
        respond(pipe, NULL, err_text(&err, r));
    }
}

/* Asks the relay, or waits until the job has a machine. An open query is dropped, which loses no bytes. */
static void begin_exchange(struct api_pipe *pipe, bool may_wait)
{
    const uint64_t now_ms = api_now_ms(pipe->request->api);
    uint64_t wait_ms;

    api_ask_cancel(TAKE_PTR(pipe->ask));
    quota_release(&pipe->wait_claim);
    pipe->job = view_job(pipe);
    wait_ms = may_wait && !pipe->job.ended && pipe->until_ms > now_ms ? pipe->until_ms - now_ms : 0;
    if (machine_of(pipe)[0] != '\0')
        ask_relay(pipe, wait_ms);
    else if (wait_ms == 0)
        respond(pipe, NULL, "");
}

/* An exchange without an open query is due at the end of its wait. */
static uint64_t due_ms(const struct api_request *request)
{
    const struct api_pipe *pipe = request->work;

    return pipe->ask == NULL ? pipe->until_ms : UINT64_MAX;
}

static void on_due(struct api_request *request)
{
    begin_exchange(request->work, false);
}

int api_pipe_ask(struct api_request *request, struct err *err)
{
    struct api_pipe *pipe = request->work;

    pipe->until_ms = api_now_ms(request->api) + api_time_left_ms(request, pipe->query.wait_ms);
    api_request_enlist(request, API_PIPES, due_ms, on_due);
    begin_exchange(pipe, true);
    return 0;
}

void api_pipe_check(struct api *api, const char *unit)
{
    struct api_request *request, *next;

    DL_FOREACH_SAFE (api->lists[API_PIPES], request, next) {
        struct api_pipe *pipe = request->work;
        struct job_view job;

        if (unit[0] != '\0' && !streq(unit, pipe->unit))
            continue;
        job = view_job(pipe);
        if (job.ended != pipe->job.ended || job.runs != pipe->job.runs ||
            !streq(job.target, pipe->job.target))
            begin_exchange(pipe, pipe->query.key[0] == '\0');
    }
}

/* ---- the request ---- */

static int read_members(struct api_pipe *pipe, struct err *err)
{
    Fleet__PipeRequest *query = &pipe->query;
    const char *id = "", *key = "";
    uint64_t max_bytes = 0, wait_ms = 0;
    bool input_end = false, input_more = false, closes = false;
    const struct http_json_member members[] = {
        {"unit", .text = &pipe->unit},
        {"hash", .text = &pipe->launch.hash},
        {"launchedBy", .count = &pipe->launch.version},
        {"machineID", .text = &pipe->named_machine},
        {"id", .text = &id},
        {"key", .text = &key},
        {"inputOffset", .count = &query->input_offset},
        {"inputEnd", .flag = &input_end},
        {"inputMore", .flag = &input_more},
        {"outputOffset", .count = &query->output_offset},
        {"errorOffset", .count = &query->error_offset},
        {"maxBytes", .count = &max_bytes},
        {"waitMs", .count = &wait_ms},
        {"close", .flag = &closes},
    };
    const int r = http_json_read(pipe->body, members, ARRAY_SIZE(members), err);

    query->id = (char *)id;
    query->key = (char *)key;
    query->input_end = input_end;
    query->input_more = input_more;
    query->max_bytes = (uint32_t)MIN(max_bytes, PIPE_BULK_MAX);
    query->wait_ms = (uint32_t)MIN(wait_ms, PIPE_WAIT_MS_MAX);
    query->close = closes;
    return r;
}

/* The body is a line of JSON, and then the input. */
static int read_request(struct api_pipe *pipe, const ProtobufCBinaryData *body, struct err *err)
{
    const uint8_t *newline = body->len > 0 ? memchr(body->data, '\n', body->len) : NULL;
    const size_t line_size = newline != NULL ? (size_t)(newline + 1 - body->data) : body->len,
                 input_size = body->len - line_size;
    int r = http_json_parse_object(body->data, line_size, &pipe->body, err);

    if (r >= 0)
        r = read_members(pipe, err);
    if (r < 0)
        return err_prefix(err, r, "unable to decode body");
    if (unit_name_check_stored(pipe->unit, err) < 0)
        return err_prefix(err, -EINVAL, "\"unit\"");
    if (!pipe_id_is_valid(pipe->query.id) ||
        (pipe->query.key[0] != '\0' && !pipe_id_is_valid(pipe->query.key)))
        return err_set(err, -EINVAL, "\"id\" and \"key\" must have %d hex digits", PIPE_ID_SIZE - 1);
    if (strlen(pipe->named_machine) >= MACHINE_ID_SIZE)
        return err_set(err, -EINVAL, "\"machineID\" is too long");
    if (input_size > PIPE_BULK_MAX)
        return err_set(err, -E2BIG, "the input is %zu bytes, the limit for one request is %u", input_size,
                       PIPE_BULK_MAX);
    if (input_size > 0)
        pipe->query.input = (ProtobufCBinaryData){input_size, xmemdup(body->data + line_size, input_size)};
    return 0;
}

int api_pipe_begin(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    struct api_pipe *pipe = api_work_new(request, sizeof *pipe, pipe_free);

    heap_keep_blocks();
    pipe->request = request;
    fleet__pipe_request__init(&pipe->query);
    return read_request(pipe, &message->body, err);
}
