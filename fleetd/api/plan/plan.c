/* SPDX-License-Identifier: Apache-2.0 */
/* POST /plan: what would happen if machines were lost or drained, or if units changed.
 *
 *      barrier --> measure the units' memory --> the scenario --> each loss of "loseAny" --> response
 *
 * A request makes one plan in each turn of the loop, in the queue of reads, until its time is over. */
#include <config.h>

#include "fleetd/api/plan/question.h"
#include "fleetd/api/plan/report.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/devices.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"

#define RETRY_MS   100u            /* While the scheduler cannot tell. */
#define LOSSES_MAX (FRAME_MAX / 3) /* Bytes of the entries of "losses". */

struct api_plan {
    struct api_request *request;
    struct plan_question question;
    struct plan_voters voters;
    struct ask_group measurement; /* Empty if the question names no machine. */
    json_t *units;                /* The dry run of the changed units. */

    json_t *response; /* NULL: the scenario itself is yet to be planned. */
    json_t *losses;   /* The entries of the losses that were tried. */
    size_t losses_size;
    uint64_t end_ms;
    uint64_t due_ms; /* Of the next step. */
};

static api_step step;

static uint64_t due_ms(const struct api_request *request)
{
    const struct api_plan *plan = request->work;

    return plan->due_ms;
}

static int continue_after(struct api_plan *plan, uint64_t ms)
{
    plan->due_ms = api_now_ms(plan->request->api) + ms;
    return api_request_sleep(plan->request, API_PLANS, due_ms, step);
}

static void api_plan_free(void *data)
{
    struct api_plan *plan = data;

    ask_group_done(&plan->measurement);
    plan_question_done(&plan->question);
    json_decref(plan->units);
    json_decref(plan->response);
    json_decref(plan->losses);
    free(plan);
}

/* ---- steps ---- */

/* Returns NULL if the scheduler cannot tell yet. */
static json_t *try_scenario(const struct api_plan *plan, const struct scenario *scenario,
                            json_t *(*write)(const struct plan_report *report))
{
    _cleanup_(scenario_outcome_freep) struct scenario_outcome *outcome =
        plan_try_scenario(plan->request, &plan->voters, scenario);

    return outcome != NULL
               ? write(&(struct plan_report){scenario, outcome, &plan->voters, &plan->measurement})
               : NULL;
}

static bool try_question(struct api_plan *plan)
{
    struct scenario scenario = plan->question.scenario;

    scenario.lists_waiting = true;
    plan_voters_read(plan->request, &plan->voters);
    plan->response = try_scenario(plan, &scenario, plan_report_full);
    if (plan->response != NULL)
        http_json_set_count(plan->response, "version", registry_version(api_registry(plan->request)));
    return plan->response != NULL;
}

static bool try_next_loss(struct api_plan *plan)
{
    const struct plan_loss *loss = &plan->question.losses[json_array_size(plan->losses)];
    struct scenario scenario = plan->question.scenario;
    json_t *entry;

    scenario.lost = (struct name_set){0};
    NAME_SET_FOREACH (machine, &plan->question.scenario.lost)
        name_set_add(&scenario.lost, machine->name);
    for (size_t i = 0; i < loss->machines.count; i++)
        name_set_add(&scenario.lost, loss->machines.items[i]);
    entry = try_scenario(plan, &scenario, plan_report_brief);
    name_set_done(&scenario.lost);
    if (entry == NULL)
        return false;
    json_object_set_new(entry, "name", http_json_text(loss->name));
    json_object_set_new(entry, "machineID",
                        json_string(plan->question.by_key ? "" : loss->machines.items[0]));
    http_json_set_count(entry, "machines", loss->machines.count);
    plan->losses_size += http_json_size(entry);
    json_array_append_new(plan->losses, entry);
    return true;
}

static int finish(struct api_plan *plan)
{
    json_t *response = TAKE_PTR(plan->response), *untried = json_array(), *entry;
    bool is_ok = json_is_true(json_object_get(response, "ok"));
    size_t i;

    json_array_foreach (plan->losses, i, entry)
        is_ok = is_ok && json_is_true(json_object_get(entry, "ok"));
    for (i = json_array_size(plan->losses); i < plan->question.loss_count; i++)
        json_array_append_new(untried, http_json_text(plan->question.losses[i].name));
    json_object_set_new(response, "ok", json_boolean(is_ok && json_array_size(untried) == 0));
    json_object_set(response, "units", plan->units);
    json_object_set(response, "losses", plan->losses);
    json_object_set_new(response, "untried", untried);
    return api_answer_json(plan->request, response);
}

static int step(struct api_request *request, struct err *err)
{
    struct api_plan *plan = request->work;
    const bool has_planned = plan->response == NULL ? try_question(plan) : try_next_loss(plan);
    const bool is_over = api_now_ms(request->api) >= plan->end_ms || plan->losses_size >= LOSSES_MAX;

    if (plan->response != NULL && (is_over || json_array_size(plan->losses) == plan->question.loss_count))
        return finish(plan);
    if (is_over)
        return api_answer_error(request, 503,
                                "the leader is still placing units, and cannot plan yet; retry later");
    return continue_after(plan, has_planned ? 0 : RETRY_MS);
}

/* ---- the request ---- */

int api_plan_begin(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    struct api_plan *plan = api_work_new(request, sizeof *plan, api_plan_free);

    plan->request = request;
    return plan_question_read(&plan->question, message, err);
}

static void on_measured(struct api_request *request)
{
    continue_after(request->work, 0);
}

static bool names_machines(const struct plan_question *question)
{
    return name_set_count(&question->scenario.lost) + name_set_count(&question->scenario.drained) +
               question->loss_count >
           0;
}

static void on_devices_reported(struct api_request *request)
{
    api_request_delist(request);
    api_request_queue(request, api_plan_start);
}

int api_plan_start(struct api_request *request, struct err *err)
{
    struct api_plan *plan = request->work;
    int r = plan->question.batch != NULL
                ? api_devices_await(request, plan->question.batch, on_devices_reported, err)
                : 0;

    if (r != 0)
        return r < 0 ? r : 0;
    r = plan_question_resolve(&plan->question, request, err);
    if (r < 0)
        return r;
    plan->units = plan->question.batch != NULL ? batch_describe_dry_run(plan->question.batch) : json_array();
    plan->losses = json_array();
    plan->end_ms = api_now_ms(request->api) + api_time_left_ms(request, API_PLAN_MS_MAX);
    if (names_machines(&plan->question))
        measurement_begin(&plan->measurement, request, &plan->question.scenario, on_measured);
    if (plan->measurement.pending == 0)
        continue_after(plan, 0);
    return 0;
}
