/* SPDX-License-Identifier: Apache-2.0 */
/* GET /runs: the runs of jobs, and of services that timers start. Those that have ended are from the
 * registry, those that go on from the machines' reports. Jobs that wait for a machine are listed with their
 * place in the queue. */
#include <config.h>

#include "fleetd/api/units/runs.h"

#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/hex.h"
#include "fleetd/api/labels.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"

/* In a unit's list, these come after all ended runs, whose order is their number. */
#define ORDER_ON_PREVIOUS 4000000000u
#define ORDER_ON_TARGET   4100000000u
#define ORDER_WAITING     4200000000u

static const uint8_t no_invocation[INVOCATION_SIZE];

/* ---- one run ---- */

/* 'run' has what is known of the run, 'result' a word for its result or for what it does now. All runs
 * have the same members: what is unknown is null or "". */
static json_t *run_json(const struct registry_unit *unit, const struct registry_run *run, const char *result,
                        size_t place)
{
    const bool known = memcmp(run->invocation, no_invocation, INVOCATION_SIZE) != 0;
    const bool ended = known && run->result != RUN_NONE;
    char invocation[2 * INVOCATION_SIZE + 1] = "";
    json_t *json = json_object();

    if (known)
        id_to_hex(run->invocation, INVOCATION_SIZE, invocation);
    http_json_set_text_or_empty(json, "name", unit->name);
    http_json_set_nonzero_or_null(json, "run", run->number);
    http_json_set_text_or_empty(json, "result", result);
    http_json_set_text_or_empty(json, "reason", run->reason);
    json_object_set_new(json, "exitStatus", ended ? json_integer(run->exit_status) : json_null());
    http_json_set_text_or_empty(json, "machineID", run->machine_id);
    http_json_set_nonzero_or_null(json, "planned", run->planned_wall_ms);
    http_json_set_nonzero_or_null(json, "begin", run->begin_wall_ms);
    http_json_set_nonzero_or_null(json, "end", run->end_wall_ms);
    json_object_set_new(json, "cpuUsec", ended ? json_integer((json_int_t)run->cpu_usec) : json_null());
    http_json_set_nonzero_or_null(json, "peakMemory", run->memory_peak);
    http_json_set_text_or_empty(json, "invocationID", invocation);
    http_json_set_text_or_empty(json, "hash", run->hash);
    http_json_set_nonzero_or_null(json, "place", place);
    api_labels_set(json, unit);
    return json;
}

json_t *api_run_json(const struct registry_unit *unit, const struct registry_run *run)
{
    return run_json(unit, run, run->result != RUN_NONE ? run_result_to_string(run->result) : "running", 0);
}

/* ---- what a unit does now ---- */

const struct registry_run *api_last_run(const struct api_request *request, const struct registry_unit *unit,
                                        const char *machine_id)
{
    return unit->requirements->global ? scheduler_global_run(api_scheduler(request), machine_id, unit->name)
                                      : registry_last_run(unit);
}

bool api_run_goes_on(const struct api_request *request, const struct registry_unit *unit,
                     const char *machine_id, struct registry_run *ret)
{
    const struct scheduler_report *report = scheduler_report(api_scheduler(request), machine_id, unit->name);
    const struct scheduler_run *run = report != NULL ? &report->details->present_run : NULL;

    if (run == NULL || scheduler_machine_state(api_scheduler(request), machine_id) == MACHINE_LOST ||
        (!copy_has_run(report) && !(unit->requirements->job.run_once && copy_is_up(report))))
        return false;
    *ret = (struct registry_run){
        .number = unit->requirements->global ? 0 : unit->runs.all + 1,
        .machine_id = (char *)machine_id,
        .hash = report->hash,
        .generation = report->generation,
        .planned_wall_ms = run->planned_wall_ms,
        .begin_wall_ms = run->begin_wall_ms,
        .reason = (char *)"",
    };
    memcpy(ret->invocation, run->invocation, INVOCATION_SIZE);
    return true;
}

/* ---- the list ---- */

struct listing {
    struct api_request *request;
    struct api_page page;
};

/* 'order' is the run's place among those of the unit. */
static bool wants(struct listing *listing, const struct registry_unit *unit, uint32_t order,
                  const struct registry_run *run)
{
    char key[PAGE_KEY_MAX + 1];

    /* In unit names no character sorts before the space, so the list has the order of these keys. */
    snprintf(key, sizeof key, "%s %010u %s %d", unit->name, order, run->machine_id, run->result == RUN_NONE);
    return api_page_wants(&listing->page, key);
}

static void add_run(struct listing *listing, const struct registry_unit *unit, uint32_t order,
                    const struct registry_run *run)
{
    if (wants(listing, unit, order, run))
        api_page_add(&listing->page, api_run_json(unit, run));
}

/* Whether the job is to run, and is yet to be started. */
static bool waits(const struct registry_unit *unit)
{
    return unit->requirements->job.run_once && unit->desired == UNIT_STATE_LAUNCHED;
}

static void add_waiting(struct listing *listing, const struct registry_unit *unit)
{
    const struct scheduler *scheduler = api_scheduler(listing->request);
    const bool leads = scheduler_leads(scheduler);
    const struct plan_pending *queued = NULL;
    _cleanup_(scheduler_status_freep) struct scheduler_status *status = NULL;
    struct registry_run run = {
        .machine_id = (char *)unit->target, .hash = (char *)unit->content->hash, .reason = unit->reason};

    if (!wants(listing, unit, ORDER_WAITING, &run))
        return;
    if (leads && unit->target[0] == '\0')
        queued = scheduler_queued_job(scheduler, unit->name);
    if (leads && queued == NULL)
        status = scheduler_status_brief(scheduler, unit->name);
    if (queued != NULL)
        run.reason = queued->reason;
    else if (status != NULL && status->reason[0] != '\0')
        run.reason = status->reason;
    api_page_add(&listing->page,
                 run_json(unit, &run, leads ? "waiting" : "unknown", queued != NULL ? queued->place : 0));
}

static void add_unit(struct listing *listing, const struct registry_unit *unit)
{
    const struct registry_copy *first = registry_first_previous(unit);
    struct registry_run run;
    bool runs = false;

    for (size_t i = 0; i < unit->runs.count; i++)
        add_run(listing, unit, unit->runs.items[i].number, &unit->runs.items[i]);
    for (const struct registry_copy *copy = first; copy != NULL; copy = registry_next_copy(copy))
        if (api_run_goes_on(listing->request, unit, copy->machine_id, &run))
            add_run(listing, unit, ORDER_ON_PREVIOUS + (uint32_t)(copy - first), &run);
    if (unit->target[0] != '\0' && api_run_goes_on(listing->request, unit, unit->target, &run)) {
        add_run(listing, unit, ORDER_ON_TARGET, &run);
        runs = true;
    }
    if (!runs && waits(unit))
        add_waiting(listing, unit);
}

static void add_global(struct listing *listing, const struct registry_unit *unit)
{
    size_t count;
    const struct registry_machine *const *machines =
        registry_machines(api_registry(listing->request), &count);
    struct registry_run run;

    for (size_t i = 0; i < count; i++) {
        const struct registry_run *last = api_last_run(listing->request, unit, machines[i]->id);

        if (last != NULL)
            add_run(listing, unit, 0, last);
        if (api_run_goes_on(listing->request, unit, machines[i]->id, &run))
            add_run(listing, unit, 0, &run);
    }
}

int api_runs_get(struct api_request *request, struct err *err)
{
    _cleanup_(selector_done) struct selector selector = {0};
    struct listing listing = {.request = request};
    const char *only = api_query(request, "unitName");
    const struct registry_unit *const *units;
    size_t count;

    if (api_labels_read(request, &selector, err) < 0 || api_request_page(request, &listing.page, err) < 0)
        return -EINVAL;
    units = registry_units(api_registry(request), &count);
    for (size_t i = 0; i < count && !listing.page.full; i++)
        if ((only[0] == '\0' || streq(only, units[i]->name)) && api_labels_fit(&selector, units[i])) {
            if (units[i]->requirements->global)
                add_global(&listing, units[i]);
            else
                add_unit(&listing, units[i]);
        }
    return api_answer_json(request, api_page_end(&listing.page, "runs"));
}
