/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/images/pull.h"

#include <errno.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/queries/ask.h"
#include "fleetd/api/releases/memory.h"
#include "fleetd/api/releases/releases.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/rules.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/images/inquiry.h"
#include "fleetd/scheduler/images/query.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/images/digests.h"
#include "raftstore/registry/machine_names.h"
#include "units/name.h"
#include "units/quadlet/check.h"
#include "units/quadlet/pull_arguments.h"
#include "units/quadlet/release.h"

#define WAIT_MS           1500u /* For the pull. */
#define REPLY_MS          5000u
#define KEEP_MS           10000u /* For the client's next request. */
#define IMAGE_VOLUMES_MAX 16u
#define VOLUME_PATH_MAX   256u /* Bytes. */
#define ASKED_MAX         8u   /* More than an inquiry asks. */

/* An inquiry, during a request or between two. */
struct api_pull {
    json_t *key; /* The request without its machineID. */
    struct inquiry inquiry;
    bool has_replied[ASKED_MAX]; /* For each answer of the inquiry. */
    json_t *volumes[ASKED_MAX];  /* The same: the paths of the image's volumes; NULL: it has not told them. */
    char *failure;               /* Of the first machine that has failed; NULL: none has. */
    uint64_t expires_ms;
    struct api_pull *prev, *next;
};

struct pull {
    struct api_request *request;
    json_t *body;
    const char *image, *unit, *machine_id, *tag; /* Borrowed from 'body'. */
    bool is_release;                             /* The stored unit gives the image and the options. */
    char *ticket;                                /* Of a release. */
    struct unit_file *file;                      /* The container's options. */
    struct requirements *requirements;           /* NULL: the request has no container. */
    bool has_begun;
    struct api_pull *state;
    struct pull_query { /* One for each answer of the inquiry. */
        struct pull *pull;
        struct api_ask *ask; /* NULL: none is under way. */
        bool was_sent;
    } queries[ASKED_MAX];
};

/* ---- between requests ---- */

static void state_free(struct api_pull *state)
{
    if (state == NULL)
        return;
    json_decref(state->key);
    for (size_t i = 0; i < ASKED_MAX; i++)
        json_decref(state->volumes[i]);
    inquiry_done(&state->inquiry);
    free(state->failure);
    free(state);
}

static struct api_pull *state_unlink(struct api *api, struct api_pull *state)
{
    DL_DELETE(api->pulls, state);
    return state;
}

void api_pull_forget(struct api *api)
{
    while (api->pulls != NULL && (api->closing || api->pulls->expires_ms <= now_ms()))
        state_free(state_unlink(api, api->pulls));
}

/* Only a request with a machineID continues an inquiry. Any other one must see a tag that has just moved. */
static struct api_pull *state_take(const struct pull *pull)
{
    struct api *api = pull->request->api;
    _cleanup_(http_json_decrefp) json_t *key = json_copy(pull->body);
    struct api_pull *state;

    json_object_del(key, "machineID");
    api_pull_forget(api);
    DL_FOREACH (api->pulls, state)
        if (json_equal(state->key, key) && inquiry_find(&state->inquiry, pull->machine_id) != NULL)
            return state_unlink(api, state);
    state = NEW0(struct api_pull);
    state->key = TAKE_PTR(key);
    return state;
}

/* ---- the request ---- */

static void cancel_queries(struct pull *pull)
{
    for (size_t i = 0; i < ASKED_MAX; i++)
        api_ask_cancel(TAKE_PTR(pull->queries[i].ask));
}

static void pull_free(void *data)
{
    struct pull *pull = data;

    cancel_queries(pull);
    state_free(pull->state);
    requirements_free(pull->requirements);
    unit_file_free(pull->file);
    json_decref(pull->body);
    free(pull->ticket);
    free(pull);
}

/* The container's options say how to get its image, and which machines fit. */
static int read_options(struct pull *pull, const json_t *options, struct err *err)
{
    _cleanup_(strlist_done) struct strlist arguments = {0};
    int r = api_change_read_options(options, &pull->file, err);

    if (r >= 0)
        r = unit_file_check(pull->file, err);
    if (r >= 0 && pull->unit[0] != '\0')
        r = unit_name_check_stored(pull->unit, err);
    if (r < 0)
        return r;
    quadlet_pull_arguments(pull->file, &arguments);
    if (arguments.count > QUADLET_VALUES_MAX)
        return err_set(err, -E2BIG, "PodmanArgs= has more than %u arguments for the pull",
                       QUADLET_VALUES_MAX);
    return 0;
}

int api_pull_begin(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    struct pull *pull = api_work_new(request, sizeof *pull, pull_free);
    const json_t *options;
    const struct http_json_member members[] = {
        {"image", .text = &pull->image},          {"unit", .text = &pull->unit},
        {"machineID", .text = &pull->machine_id}, {"options", .array = &options},
        {"release", .flag = &pull->is_release},   {"tag", .text = &pull->tag},
    };
    int r = http_json_parse_object(message->body.data, message->body.len, &pull->body, err);

    pull->request = request;
    if (r >= 0)
        r = http_json_read(pull->body, members, ARRAY_SIZE(members), err);
    if (r >= 0 && pull->is_release)
        return pull->image[0] == '\0' && options == NULL
                   ? 0
                   : err_set(err, -EINVAL, "a release has the image and the options of the stored unit");
    if (r >= 0)
        r = api_admit(request, PKI_ROLE_OPERATOR, err);
    if (r >= 0)
        r = read_options(pull, options, err);
    if (r >= 0)
        r = quadlet_check_reference(pull->image, err);
    return r;
}

/* The image becomes part of the body, so an inquiry goes on only while the unit has the same repository. */
static int read_stored(struct pull *pull, struct err *err)
{
    const struct registry_unit *unit;
    _cleanup_(freep) char *image = NULL;
    const int r = api_release_find(pull->request, pull->unit, pull->tag, &unit, err);

    if (r < 0)
        return r;
    image = release_image(api_wanted_requirements(unit)->quadlet, pull->tag);
    json_object_set_new(pull->body, "image", json_string(image));
    pull->image = json_string_value(json_object_get(pull->body, "image"));
    pull->file = registry_content_parse(registry_wanted_content(unit));
    pull->ticket = release_ticket_new(pull->request);
    return 0;
}

/* A replica stands for its template, whose rules may depend on the instance. NULL: there is no such unit. */
static const struct registry_unit *find_unit(const struct pull *pull)
{
    const struct registry_unit *unit = registry_unit(api_registry(pull->request), pull->unit);

    return unit != NULL && unit_name_is_template(unit->name)
               ? registry_rollout_instance(api_registry(pull->request), unit, 0)
               : unit;
}

static struct inquiry_subject subject_of(const struct pull *pull)
{
    const struct registry_unit *unit = find_unit(pull);

    return (struct inquiry_subject){api_scheduler(pull->request),
                                    api_registry(pull->request),
                                    unit,
                                    pull->requirements != NULL || unit == NULL ? pull->requirements
                                                                               : unit->requirements,
                                    pull->machine_id,
                                    now_ms()};
}

/* ---- responses ---- */

static const char *name_of(const struct pull *pull, const struct inquiry_answer *answer)
{
    return registry_machine_name(api_registry(pull->request), answer->machine_id);
}

/* The first answer in this state after 'after', which may be NULL; or NULL. */
static const struct inquiry_answer *find_answer(const struct pull *pull, enum answer_state state,
                                                const struct inquiry_answer *after)
{
    const struct inquiry *inquiry = &pull->state->inquiry;

    for (size_t i = after != NULL ? (size_t)(after - inquiry->answers) + 1 : 0; i < inquiry->count; i++)
        if (inquiry->answers[i].state == state)
            return &inquiry->answers[i];
    return NULL;
}

static void note_release(const struct pull *pull, const struct inquiry_answer *first,
                         const struct inquiry_answer *second)
{
    struct release_pull result = {.image = (char *)pull->image};

    memcpy(result.digest, first->digest, sizeof result.digest);
    memcpy(result.resolvers[0], first->machine_id, MACHINE_ID_SIZE);
    if (second != NULL)
        memcpy(result.resolvers[1], second->machine_id, MACHINE_ID_SIZE);
    release_note_pull(pull->request, pull->unit, &result);
}

/* A machine that confirms the digest must confirm the paths, too. NULL: they are unknown. */
static json_t *agreed_volumes(const struct pull *pull, const struct inquiry_answer *first,
                              const struct inquiry_answer *second)
{
    json_t *const *volumes = pull->state->volumes;
    const struct inquiry_answer *answers = pull->state->inquiry.answers;

    if (second != NULL && !json_equal(volumes[first - answers], volumes[second - answers]))
        return NULL;
    return volumes[first - answers];
}

/* 'second' confirms the digest, or is NULL. */
static void respond_digest(struct pull *pull, const struct inquiry_answer *first,
                           const struct inquiry_answer *second)
{
    const struct registry *registry = api_registry(pull->request);
    const bool is_trusted = registry_trusts_machine(registry, first->machine_id);
    json_t *json = json_pack("{s:s, s:s, s:b}", "machineID", first->machine_id, "digest", first->digest,
                             "trusted", is_trusted);
    _cleanup_(freep) char *warning = NULL;

    if (registry_level(registry) >= FEATURE_LEVEL_RESOLUTIONS)
        json_object_set_new(
            json, "resolvedBy",
            json_pack("[s, s*]", first->machine_id, second != NULL ? second->machine_id : NULL));
    if (!is_trusted && second == NULL && pull->state->inquiry.count > 1)
        warning = xasprintf("only %s has named a digest; %s", name_of(pull, first),
                            pull->state->failure ?: "no other machine has ended its pull in time");
    if (agreed_volumes(pull, first, second) != NULL)
        json_object_set(json, "volumes", agreed_volumes(pull, first, second));
    http_json_set_text(json, "warning", warning);
    http_json_set_text(json, "ticket", pull->ticket);
    if (pull->is_release)
        note_release(pull, first, second);
    api_answer_json(pull->request, json);
}

static void respond_pending(struct pull *pull, const struct inquiry_answer *awaited)
{
    json_t *json = json_pack("{s:s, s:b}", "machineID", awaited->machine_id, "pending", 1);

    http_json_set_text(json, "ticket", pull->ticket);
    pull->state->expires_ms = now_ms() + KEEP_MS;
    DL_APPEND(pull->request->api->pulls, pull->state);
    pull->state = NULL;
    api_answer_json(pull->request, json);
}

/* A new unit needs no pull now: its first machine resolves the tag. */
static void respond_unasked(struct pull *pull)
{
    struct inquiry_subject any = {api_scheduler(pull->request), api_registry(pull->request),
                                  .now_ms = now_ms()};

    if (!inquiry_goes_on(&pull->state->inquiry, &any))
        api_answer_error(pull->request, 409, "no machine that responds has Podman");
    else if (find_unit(pull) != NULL || pull->is_release)
        api_answer_error(pull->request, 409,
                         "no machine that responds fits the unit (fleetctl explain says why)");
    else
        api_answer_json(pull->request,
                        json_pack("{s:s}", "warning",
                                  "no machine is known to fit the unit yet, so its first machine "
                                  "will resolve the tag"));
}

/* No query is under way. A failure is final: after status 504, a client would pull again and again. */
static void respond(struct pull *pull, const struct inquiry_subject *subject)
{
    const struct inquiry_answer *first = find_answer(pull, ANSWER_GIVEN, NULL),
                                *other = first != NULL ? find_answer(pull, ANSWER_GIVEN, first) : NULL,
                                *awaited = find_answer(pull, ANSWER_AWAITED, NULL);

    if (awaited != NULL && (first == NULL || inquiry_goes_on(&pull->state->inquiry, subject)))
        respond_pending(pull, awaited);
    else if (other != NULL)
        api_answer_error(
            pull->request, 409,
            "%s has resolved the tag to %s, but %s to %s: check their registry mirrors, or write "
            "Image=NAME@DIGEST",
            name_of(pull, first), first->digest, name_of(pull, other), other->digest);
    else if (first != NULL)
        respond_digest(pull, first, NULL);
    else if (pull->state->failure != NULL)
        api_answer_error(pull->request, 409, "%s", pull->state->failure);
    else
        respond_unasked(pull);
}

/* ---- queries ---- */

static void advance(struct pull *pull);

static void take_reply(struct pull *pull, struct inquiry_answer *answer, const Fleet__HostReply *reply,
                       const char *why)
{
    inquiry_read_reply(answer, reply);
    if (answer->state == ANSWER_FAILED && pull->state->failure == NULL)
        pull->state->failure = xasprintf("the pull has failed on %s: %s", name_of(pull, answer),
                                         reply == NULL ? why : "the machine's response has no digest");
}

/* NULL: the reply has no list that meets the limits. The caller owns the list. */
static json_t *read_volumes(const Fleet__HostReply *reply)
{
    _cleanup_(http_json_decrefp) json_t *json =
        reply != NULL ? json_loadb((const char *)reply->json.data, reply->json.len, 0, NULL) : NULL;
    json_t *volumes = json_object_get(json, "volumes");

    if (!json_is_array(volumes) || json_array_size(volumes) > IMAGE_VOLUMES_MAX)
        return NULL;
    for (size_t i = 0; i < json_array_size(volumes); i++) {
        const size_t size = json_string_length(json_array_get(volumes, i));

        if (size == 0 || size > VOLUME_PATH_MAX)
            return NULL;
    }
    return json_incref(volumes);
}

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct pull_query *query = data;
    struct pull *pull = query->pull;

    query->ask = NULL;
    pull->state->has_replied[query - pull->queries] = true;
    if (pull->state->volumes[query - pull->queries] == NULL)
        pull->state->volumes[query - pull->queries] = read_volumes(reply);
    take_reply(pull, &pull->state->inquiry.answers[query - pull->queries], reply, why);
    advance(pull);
}

/* A machine that cannot be queried has failed. */
static int send_query(struct pull *pull, size_t index, struct err *err)
{
    struct inquiry_answer *answer = &pull->state->inquiry.answers[index];
    _cleanup_(image_query_done) struct image_query query = {0};
    int r;

    image_query_init(&query, api_registry(pull->request), answer->machine_id, pull->image, pull->file,
                     WAIT_MS);
    if (!pull->state->has_replied[index]) /* An earlier pull does not count (agent/containers/queries.h). */
        query.message.cursor = (char *)"now";
    pull->queries[index] = (struct pull_query){pull, .was_sent = true};
    r = api_ask(pull->request, answer->machine_id, &query.message, WAIT_MS + REPLY_MS, on_reply,
                &pull->queries[index], &pull->queries[index].ask, err);
    if (r == -EIO)
        take_reply(pull, answer, NULL, err->text);
    return r == -EIO ? 0 : r;
}

/* Queries each machine once in a request. */
static void advance(struct pull *pull)
{
    const struct inquiry_subject subject = subject_of(pull);
    struct inquiry *inquiry = &pull->state->inquiry;
    const struct inquiry_answer *second, *result = inquiry_result(inquiry, &subject, &second);
    bool is_querying = false;
    struct err err = {0};
    int r = 0;

    if (result != NULL) {
        cancel_queries(pull);
        respond_digest(pull, result, second);
        return;
    }
    for (size_t i = 0;
         r >= 0 && i < ASKED_MAX && (i < inquiry->count || inquiry_ask_next(inquiry, &subject) != NULL);
         i++) {
        const struct inquiry_answer *answer = &inquiry->answers[i];

        if (scheduler_machine_state(subject.scheduler, answer->machine_id) == MACHINE_EXPECTED) {
            cancel_queries(pull);
            api_answer_error(pull->request, 503, "%s has not connected to the new leader yet",
                             name_of(pull, answer));
            return;
        }
        if (answer->state == ANSWER_AWAITED && !pull->queries[i].was_sent)
            r = send_query(pull, i, &err);
        is_querying = is_querying || pull->queries[i].ask != NULL;
    }
    if (r < 0) {
        cancel_queries(pull);
        api_answer_failure(pull->request, r, &err);
    } else if (!is_querying) {
        respond(pull, &subject);
    }
}

int api_pull_ask(struct api_request *request, struct err *err)
{
    struct pull *pull = request->work;
    const struct registry_unit *unit = find_unit(pull);
    const int r = pull->is_release && !pull->has_begun ? read_stored(pull, err) : 0;

    if (pull->has_begun || r < 0)
        return r;
    pull->has_begun = true;
    if (pull->file->count > 0)
        pull->requirements = requirements_new(pull->file, unit != NULL ? unit->name : pull->unit);
    pull->state = state_take(pull);
    advance(pull);
    return 0;
}
