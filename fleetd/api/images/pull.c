/* SPDX-License-Identifier: Apache-2.0 */
/* POST /pull lets a machine resolve the tag of an image. It changes nothing in the registry. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/api/queries/ask.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/rules.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/credentials.h"
#include "units/quadlet/check.h"
#include "units/quadlet/pull_arguments.h"

#define WAIT_MS  1500u /* For the pull. Then the client asks again, so no request has to wait long. */
#define REPLY_MS 5000u

struct pull {
    struct api_request *request;
    json_t *body;
    const char *image, *unit, *machine_id; /* Borrowed from 'body'. */
    struct strlist arguments;
    char asked[MACHINE_ID_SIZE];
    struct api_ask *ask;
};

static void pull_free(void *data)
{
    struct pull *pull = data;

    api_ask_cancel(pull->ask);
    json_decref(pull->body);
    strlist_done(&pull->arguments);
    free(pull);
}

/* The container's options say how to get its image. */
static int read_arguments(struct pull *pull, struct err *err)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    const json_t *options;
    int r = http_json_get_array(pull->body, "options", &options, err);

    if (r >= 0)
        r = api_change_read_options(options, &file, err);
    if (r >= 0)
        r = unit_file_check(file, err);
    if (r < 0)
        return r;
    quadlet_pull_arguments(file, &pull->arguments);
    if (pull->arguments.count > QUADLET_VALUES_MAX)
        return err_set(err, -E2BIG, "PodmanArgs= has more than %u arguments for the pull",
                       QUADLET_VALUES_MAX);
    return 0;
}

void api_pull_begin(struct api_request *request, const Fleet__ApiRequest *message)
{
    struct pull *pull = NEW0(struct pull);
    struct err err = {0};
    int r = http_json_parse_object(message->body.data, message->body.len, &pull->body, &err);

    pull->request = request;
    request->work = pull;
    request->work_free = pull_free;
    if (r >= 0)
        r = http_json_get_string(pull->body, "image", &pull->image, &err);
    if (r >= 0)
        r = http_json_get_string(pull->body, "unit", &pull->unit, &err);
    if (r >= 0)
        r = http_json_get_string(pull->body, "machineID", &pull->machine_id, &err);
    if (r >= 0)
        r = read_arguments(pull, &err);
    if (r >= 0)
        r = quadlet_check_reference(pull->image, &err);
    if (r < 0)
        api_answer_failure(request, r, &err);
}

/* How well the machine suits the pull; 0: not at all. */
static unsigned rate(const struct api_request *request, const struct registry_machine *machine)
{
    bool has_podman = false;

    if (machine == NULL || scheduler_machine_state(api_scheduler(request), machine->id) != MACHINE_READY)
        return 0;
    for (size_t i = 0; i < machine->label_count; i++)
        has_podman = has_podman || streq(machine->labels[i].key, QUADLET_MACHINE_KEY);
    return has_podman ? 1 + (share_registry_auth(api_registry(request), machine->id).len > 0) : 0;
}

/* Prefers a machine of the unit: that one will need the image, and has most of its layers. */
static const struct registry_machine *choose_machine(const struct pull *pull)
{
    const struct registry *registry = api_registry(pull->request);
    const struct registry_unit *unit = registry_unit(registry, pull->unit), *instance;
    const struct registry_machine *const *machines, *best = registry_machine(registry, pull->machine_id);
    size_t count;

    if (rate(pull->request, best) > 0)
        return best;
    for (size_t i = 0; unit != NULL && (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        if (rate(pull->request, registry_machine(registry, instance->target)) > 0)
            return registry_machine(registry, instance->target);
    machines = registry_machines(registry, &count);
    best = NULL;
    for (size_t i = 0; i < count; i++)
        if (rate(pull->request, machines[i]) > rate(pull->request, best))
            best = machines[i];
    return best;
}

/* A failure is final: after status 504, a client would pull again and again. */
static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct pull *pull = data;
    _cleanup_(http_json_decrefp) json_t *answer =
        reply != NULL ? json_loadb((const char *)reply->json.data, reply->json.len, 0, NULL) : NULL;
    const char *digest = json_string_value(json_object_get(answer, "digest"));
    const struct registry_machine *machine = registry_machine(api_registry(pull->request), pull->asked);

    pull->ask = NULL;
    if (digest != NULL && quadlet_digest_is_valid(digest))
        api_answer_json(pull->request, json_pack("{s:s, s:s}", "machineID", pull->asked, "digest", digest));
    else if (json_is_true(json_object_get(answer, "pending")))
        api_answer_json(pull->request, json_pack("{s:s, s:b}", "machineID", pull->asked, "pending", 1));
    else
        api_answer_error(pull->request, 409, "the pull has failed on %s: %s",
                         machine != NULL ? machine->hostname : pull->asked,
                         reply == NULL ? why : "the machine's response has no digest");
}

void api_pull_ask(struct api_request *request)
{
    struct pull *pull = request->work;
    const struct registry_machine *machine = choose_machine(pull);
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;
    struct err err = {0};
    int r;

    if (pull->ask != NULL)
        return;
    if (machine == NULL) {
        api_answer_error(request, scheduler_expects_machines(api_scheduler(request)) ? 503 : 409,
                         "no machine that responds has Podman");
        return;
    }
    memcpy(pull->asked, machine->id, sizeof pull->asked);
    query.question = FLEET__HOST_QUESTION__HOST_QUESTION_PULL;
    query.image = (char *)pull->image;
    query.registry_auth = share_registry_auth(api_registry(request), machine->id);
    query.pull_arguments = pull->arguments.items;
    query.n_pull_arguments = pull->arguments.count;
    query.wait_ms = WAIT_MS;
    query.max_bytes = UNIT_ANSWER_MAX;
    r = api_ask(request, machine->id, &query, WAIT_MS + REPLY_MS, on_reply, pull, &pull->ask, &err);
    if (r < 0)
        api_answer_failure(request, r, &err);
}
