/* SPDX-License-Identifier: Apache-2.0 */
/* POST /reboots queues machines, resumes the queue, or cancels it. */
#include <config.h>

#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_set.h"
#include "fleetd/api/queries/ask.h"
#include "fleetd/api/reboots/list.h"
#include "fleetd/api/reboots/preview.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/reboots/queue.h"
#include "protocol/api_reasons.h"
#include "protocol/limits.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/machine_names.h"
#include "raftstore/registry/reboots/reboots.h"

#define WINDOW_MAX_MS (UINT64_C(365) * 24 * 3600000)
#define ASK_MS        2000u

enum reboot_need {
    REBOOT_NEED_UNKNOWN, /* The machine does not answer. */
    REBOOT_NEED_NO,
    REBOOT_NEED_YES,
};

struct work {
    Fleet__ChangeReboots body; /* Without its machines. */
    struct strlist ids;        /* The machines that the request is about. */
    bool all, required, dry_run;
    struct ask_group queries; /* With 'required'. Each result is a boolean. */
    struct reboot_preview *preview;
    json_t *answer; /* What the answer has besides the queue. */
};

static void work_free(void *data)
{
    struct work *work = data;

    ask_group_done(&work->queries);
    reboot_preview_free(work->preview);
    strlist_done(&work->ids);
    json_decref(work->answer);
    free(work);
}

/* ---- reading ---- */

static int read_machines(const json_t *body, struct strlist *ids, struct err *err)
{
    _cleanup_(name_set_done) struct name_set seen = {0};
    const json_t *list, *id;
    size_t i;
    int r = http_json_get_array(body, "machines", &list, err);

    if (r >= 0 && json_array_size(list) > MACHINES_MAX)
        r = err_set(err, -E2BIG, "%zu machines are given, the limit is %u", json_array_size(list),
                    MACHINES_MAX);
    if (r < 0)
        return r;
    json_array_foreach (list, i, id) {
        if (!json_is_string(id))
            return err_set(err, -EINVAL, "each machine must be a string");
        if (name_set_add(&seen, json_string_value(id)))
            strlist_add(ids, json_string_value(id));
    }
    return 0;
}

static int read_options(const json_t *body, struct work *work, struct err *err)
{
    uint64_t parallel;
    bool allow_downtime;
    const struct http_json_member members[] = {
        {"all", .flag = &work->all},
        {"required", .flag = &work->required},
        {"dryRun", .flag = &work->dry_run},
        {"allowDowntime", .flag = &allow_downtime},
        {"windowMs", .count = &work->body.window_ms},
        {"parallel", .count = &parallel, .otherwise = 1},
    };
    int r = http_json_read(body, members, ARRAY_SIZE(members), err);

    if (r < 0)
        return r;
    if (parallel == 0 || parallel > MACHINES_MAX)
        return err_set(err, -EINVAL, "parallel must be between 1 and %u", MACHINES_MAX);
    if (work->body.window_ms > WINDOW_MAX_MS)
        return err_set(err, -EINVAL, "the window must not be longer than a year");
    work->body.parallel = (uint32_t)parallel;
    work->body.allow_downtime = allow_downtime;
    return 0;
}

static int read_request(const json_t *body, struct work *work, struct err *err)
{
    static const char *const actions[] = {
        [FLEET__REBOOT_ACTION__REBOOT_ACTION_QUEUE] = "queue",
        [FLEET__REBOOT_ACTION__REBOOT_ACTION_RESUME] = "resume",
        [FLEET__REBOOT_ACTION__REBOOT_ACTION_CANCEL] = "cancel",
    };
    const char *word;
    int action, r = http_json_get_string(body, "action", &word, err);

    if (r >= 0)
        r = read_machines(body, &work->ids, err);
    if (r >= 0)
        r = read_options(body, work, err);
    if (r < 0)
        return r;
    action = STR_INDEX(actions, word[0] != '\0' ? word : "queue");
    if (action < 0)
        return err_set(err, -EINVAL, "action must be queue, resume or cancel");
    work->body.action = (Fleet__RebootAction)action;
    if (action == FLEET__REBOOT_ACTION__REBOOT_ACTION_QUEUE)
        return (work->ids.count > 0) + work->all + work->required == 1
                   ? 0
                   : err_set(err, -EINVAL, "exactly one of machines, all and required must be given");
    if (work->all || work->required || work->dry_run ||
        (action == FLEET__REBOOT_ACTION__REBOOT_ACTION_RESUME && work->ids.count > 0))
        return err_set(err, -EINVAL, "resume takes no other member, and cancel only machines");
    return 0;
}

/* ---- choosing machines ---- */

static json_t *parse_required(const struct api_request *request, const Fleet__HostReply *reply)
{
    _cleanup_(http_json_decrefp) json_t *json = NULL;
    json_t *required = NULL;

    if (http_json_parse_object(reply->json.data, reply->json.len, &json, NULL) >= 0)
        required = json_object_get(json, "required");
    return json_is_boolean(required) ? json_incref(required) : NULL;
}

/* Asks all machines whether they have /run/reboot-required. Their heartbeats tell that some seconds late,
 * which is too late for a script that has just installed a kernel. */
static void ask_machines(struct ask_group *queries)
{
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;
    size_t count;
    const struct registry_machine *const *machines =
        registry_machines(api_registry(queries->request), &count);

    query.question = FLEET__HOST_QUESTION__HOST_QUESTION_REBOOT_REQUIRED;
    for (size_t i = 0; i < count; i++)
        ask_group_add(queries, machines[i]->id, query, ASK_MS);
}

/* For a machine that is ready but has not answered, its latest heartbeat counts. */
static enum reboot_need need_of(const struct ask_group *queries, const char *machine_id)
{
    const struct scheduler *scheduler = api_scheduler(queries->request);
    const json_t *required = ask_group_result(queries, machine_id)->json;

    if (required != NULL)
        return json_is_true(required) ? REBOOT_NEED_YES : REBOOT_NEED_NO;
    if (!scheduler_knows_health(scheduler, machine_id))
        return REBOOT_NEED_UNKNOWN;
    return scheduler_reboot_required(scheduler, machine_id) ? REBOOT_NEED_YES : REBOOT_NEED_NO;
}

/* By host name. The client's host comes last, so that the client can watch for as long as possible. */
static int compare_machines(const void *a, const void *b, void *via)
{
    const struct registry_machine *x = *(const struct registry_machine *const *)a;
    const struct registry_machine *y = *(const struct registry_machine *const *)b;
    int r = via != NULL ? streq(x->id, via) - streq(y->id, via) : 0;

    if (r == 0)
        r = strverscmp(x->hostname, y->hostname);
    return r != 0 ? r : strcmp(x->id, y->id);
}

static void leave_out(struct work *work, const char *machine_id, const char *hostname, const char *reason,
                      bool is_unknown)
{
    json_array_append_new(json_object_get(work->answer, "leftOut"),
                          json_pack("{s:o, s:o, s:s, s:b}", "machineID", http_json_text(machine_id),
                                    "hostname", http_json_text(hostname), "reason", reason, "unknown",
                                    is_unknown));
}

/* Whether a machine that has /run/reboot-required had it as soon as it was back from its last reboot. */
static bool is_still_required(const struct api_request *request, const struct registry_reboot *last)
{
    return last != NULL &&
           (last->state == REBOOT_SETTLING ||
            (last->still_required && api_wall_ms(request->api) < last->since_wall_ms + REBOOT_KEPT_MS));
}

/* For "all" and "required": takes a machine that may need a reboot, or says why not. */
static void consider(struct api_request *request, const struct registry_machine *machine,
                     enum reboot_need need)
{
    struct work *work = request->work;
    const bool is_pending = machine->reboot != NULL && machine->reboot->state != REBOOT_SETTLING;

    if (!is_pending && machine->lost_confirmed)
        leave_out(work, machine->id, machine->hostname, "it is confirmed as lost", false);
    else if (!is_pending && need == REBOOT_NEED_UNKNOWN)
        leave_out(work, machine->id, machine->hostname,
                  "it does not respond, so it is not known whether it needs a reboot", true);
    else if (work->required &&
             is_still_required(request, registry_reboot(api_registry(request), machine->id)))
        leave_out(work, machine->id, machine->hostname,
                  "it had /run/reboot-required right after its last reboot; name it to reboot it again",
                  false);
    else
        strlist_add(&work->ids, machine->id);
}

static void choose(struct api_request *request)
{
    struct work *work = request->work;
    size_t count;
    const struct registry_machine *const *all = registry_machines(api_registry(request), &count);
    _cleanup_(freep) const struct registry_machine **machines = xmemdup(all, count * sizeof(void *));

    qsort_r(machines, count, sizeof(void *), compare_machines, request->via);
    for (size_t i = 0; i < count; i++) {
        const enum reboot_need need =
            work->required ? need_of(&work->queries, machines[i]->id) : REBOOT_NEED_YES;

        if (need != REBOOT_NEED_NO)
            consider(request, machines[i], need);
    }
}

/* ---- answering ---- */

static int answer(struct api_request *request)
{
    const struct work *work = request->work;
    json_t *json = api_reboots_json(request);

    json_object_set_new(json, "machines", http_json_texts(&work->ids));
    json_object_update(json, work->answer);
    return api_answer_json(request, json);
}

/* The machines of a request that an earlier leader has carried out are found in the queue. */
static int on_applied(struct api_request *request, struct err *err)
{
    struct work *work = request->work;
    const bool is_named = work->ids.count > 0;

    REBOOT_FOREACH (reboot, api_registry(request)) {
        const bool has_changed = reboot->version == request->version;

        /* A resume ends only the entries of machines that are gone. */
        if (work->body.action == FLEET__REBOOT_ACTION__REBOOT_ACTION_RESUME && has_changed &&
            !reboot_is_open(reboot))
            leave_out(work, reboot->machine_id, reboot->hostname, "it was removed from the cluster", false);
        else if (!is_named && (has_changed || reboot->queued_version == request->version ||
                               (reboot_is_open(reboot) && !work->required)))
            strlist_add(&work->ids, reboot->machine_id);
    }
    return answer(request);
}

static int propose(struct api_request *request, Fleet__RebootStep **steps, size_t step_count)
{
    struct work *work = request->work;
    Fleet__ChangeReboots body = work->body;

    body.steps = steps;
    body.n_steps = step_count;
    body.machine_ids = work->ids.items;
    body.n_machine_ids = work->ids.count;
    return api_propose(request, &body.base, on_applied);
}

/* ---- the request ---- */

/* Answers the request if its machines cannot be queued now. The registry would take the entry of a settling
 * machine for the requested reboot, although that boot came before the request. */
static bool may_queue(struct api_request *request)
{
    const struct work *work = request->work;
    struct err err = {0};
    const int r =
        work->ids.count > 0 ? registry_may_queue_reboots(api_registry(request), &work->ids, &err) : 0;

    if (r < 0) {
        api_answer_failure(request, r, &err);
        return false;
    }
    for (size_t i = 0; i < work->ids.count; i++) {
        const struct registry_machine *machine = registry_machine(api_registry(request), work->ids.items[i]);

        if (machine_reboot_is(machine, REBOOT_SETTLING)) {
            err_set(&err, -EBUSY,
                    "%s has just rebooted, and is still settling; repeat the command when \"fleetctl "
                    "list-reboots\" shows it as done",
                    machine->hostname);
            api_answer_reason(request, 409, API_REASON_SETTLING, machine->id, err.text);
            return false;
        }
    }
    return true;
}

static int end_preview(struct api_request *request)
{
    struct work *work = request->work;
    _cleanup_(freep) char *downtime = reboot_preview_describe(work->preview, work->answer), *text = NULL;

    if (downtime != NULL && !work->body.allow_downtime) {
        text = xasprintf("%s; --allow-downtime accepts that", downtime);
        return api_answer_reason(request, 409, API_REASON_DOWNTIME, "", text);
    }
    if (work->dry_run || work->ids.count == 0)
        return answer(request);
    return propose(request, NULL, 0);
}

/* The queue of reads spreads the steps over turns of the loop, so the registry may change between them.
 * api_request_queue() would take the next step at once. */
static int continue_preview(struct api_request *request, struct err *err)
{
    const struct work *work = request->work;
    struct api *api = request->api;

    if (!may_queue(request))
        return 0;
    if (reboot_preview_step(work->preview))
        return end_preview(request);
    request->compute = continue_preview;
    read_queue_add(&api->reads, &request->read, &request->client, api_now_ms(api));
    return 0;
}

static void queue(struct api_request *request)
{
    struct work *work = request->work;

    if (work->all || work->required)
        choose(request);
    work->preview = reboot_preview_new(request, &work->ids, work->body.allow_downtime);
    api_request_call(request, continue_preview);
}

static int check_cancelled(const struct api_request *request, const struct strlist *ids, struct err *err)
{
    for (size_t i = 0; i < ids->count; i++) {
        const struct registry_reboot *reboot = registry_reboot(api_registry(request), ids->items[i]);

        if (!reboot_is_open(reboot) && (reboot == NULL || !reboot->halts))
            return err_set(err, -ENOENT, "machine %.255s is not in the queue of reboots",
                           registry_machine_name(api_registry(request), ids->items[i]));
    }
    return 0;
}

/* The command gets a step for each machine that has given its order back. */
static int cancel(struct api_request *request)
{
    struct work *work = request->work;
    const size_t most = registry_reboots_active(api_registry(request));
    _cleanup_(freep) Fleet__RebootStep *steps = xcalloc(most, sizeof *steps);
    _cleanup_(freep) Fleet__RebootStep **list = xcalloc(most, sizeof(Fleet__RebootStep *));
    size_t count = 0;

    REBOOT_FOREACH (reboot, api_registry(request)) {
        const bool is_meant = reboot->state == REBOOT_REBOOTING &&
                              (work->ids.count == 0 || strlist_has(&work->ids, reboot->machine_id));
        const int r = is_meant ? scheduler_recall_reboot(api_scheduler(request), reboot) : 0;
        Fleet__RebootStep *step = &steps[count];

        if (r < 0)
            return api_answer_error(request, 503, "%s has not responded to its order to reboot yet",
                                    reboot->hostname);
        if (r == 0)
            continue;
        fleet__reboot_step__init(step);
        step->machine_id = (char *)reboot->machine_id;
        step->if_version = reboot->version;
        step->to = FLEET__REBOOT_STATE__REBOOT_STATE_CANCELLED;
        step->reason = (char *)"a user has cancelled it";
        list[count++] = step;
    }
    return propose(request, list, count);
}

static int check_level(const struct api_request *request, struct err *err)
{
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(freep) char *text = NULL;

    if (registry_level(api_registry(request)) >= FEATURE_LEVEL_REBOOTS)
        return 0;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_REBOOTS;
    command.change_reboots = &((struct work *)request->work)->body;
    text = level_refusal(&command);
    return err_set(err, -EBUSY, "%s", text);
}

int api_reboots_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    struct work *work = api_work_new(request, sizeof *work, work_free);
    int r = http_json_parse_object(message->body.data, message->body.len, &body, err);

    fleet__change_reboots__init(&work->body);
    work->answer = json_pack("{s:[], s:[], s:i}", "stops", "leftOut", "unchecked", 0);
    if (r >= 0)
        r = read_request(body, work, err);
    r = r < 0 ? err_prefix(err, r, "unable to decode body") : check_level(request, err);
    if (r >= 0 && api_earlier(request) == NULL &&
        work->body.action == FLEET__REBOOT_ACTION__REBOOT_ACTION_CANCEL)
        r = check_cancelled(request, &work->ids, err);
    if (r < 0)
        return r;
    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, on_applied);
    if (work->body.action == FLEET__REBOOT_ACTION__REBOOT_ACTION_CANCEL)
        return cancel(request);
    if (work->body.action != FLEET__REBOOT_ACTION__REBOOT_ACTION_QUEUE)
        return propose(request, NULL, 0);
    if (scheduler_is_gathering(api_scheduler(request), api_now_ms(request->api)))
        return api_answer_no_leader(request, "the new leader has not heard from all machines yet");
    work->queries = (struct ask_group){.request = request, .parse = parse_required, .done = queue};
    if (work->required)
        ask_machines(&work->queries);
    if (work->queries.pending == 0)
        queue(request);
    return 0;
}
