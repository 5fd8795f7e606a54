/* SPDX-License-Identifier: Apache-2.0 */
/* GET /timers: the timers that are started, when they elapse, and how the last run of what they start has
 * ended. The next time is as the machine reports it, the last one from the registry. */
#include <config.h>

#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/labels.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/runs.h"
#include "fleetd/http/json.h"

struct listing {
    struct api_request *request;
    struct api_page page;
};

struct last_run {
    const char *result; /* "running", how it has ended, or "". */
    const char *reason; /* Why it has not succeeded, or "". */
};

static struct last_run last_run_of(const struct api_request *request, const char *name,
                                   const char *machine_id)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), name);
    const struct registry_run *last = unit != NULL ? api_last_run(request, unit, machine_id) : NULL;
    struct registry_run run;

    if (unit != NULL && api_run_goes_on(request, unit, machine_id, &run))
        return (struct last_run){"running", ""};
    if (last == NULL)
        return (struct last_run){"", ""};
    return (struct last_run){run_result_to_string(last->result),
                             last->result != RUN_SUCCEEDED ? last->reason : ""};
}

/* Why the timer has no next time; "": it elapses, or has done all that it is for. The caller owns it. */
static char *reason_of(const struct api_request *request, const struct registry_unit *unit,
                       const struct scheduler_report *report)
{
    const struct scheduler *scheduler = api_scheduler(request);
    _cleanup_(scheduler_status_freep) struct scheduler_status *status = NULL;

    if ((report != NULL && report->details->timer_next_wall_ms > 0) || !scheduler_leads(scheduler))
        return xstrdup("");
    status = scheduler_status_brief(scheduler, unit->name);
    return xstrdup(status->outcome != OUTCOME_ACTIVE ? status->reason : "");
}

static void add_timer(struct listing *listing, const struct registry_unit *unit, const char *machine_id)
{
    const struct scheduler_report *report =
        scheduler_report(api_scheduler(listing->request), machine_id, unit->name);
    const struct registry_timer known = scheduler_timer_run(api_scheduler(listing->request), unit);
    const struct registry_timer *last = known.planned_wall_ms != 0 ? &known : NULL;
    _cleanup_(freep) char *reason = NULL;
    char key[PAGE_KEY_MAX + 1];
    struct last_run run;
    json_t *json;

    snprintf(key, sizeof key, "%s %s", unit->name, machine_id);
    if (!api_page_wants(&listing->page, key))
        return;
    if (report != NULL &&
        (last == NULL || report->details->timer.triggered_wall_ms > last->triggered_wall_ms))
        last = &report->details->timer;
    reason = reason_of(listing->request, unit, report);
    run = last_run_of(listing->request, unit->requirements->timer_starts, machine_id);
    json = json_object();
    json_object_set_new(json, "name", http_json_text(unit->name));
    json_object_set_new(json, "activates", http_json_text(unit->requirements->timer_starts));
    json_object_set_new(json, "machineID", http_json_text(machine_id));
    http_json_set_nonzero_or_null(json, "next", report != NULL ? report->details->timer_next_wall_ms : 0);
    http_json_set_nonzero_or_null(json, "last", last != NULL ? last->triggered_wall_ms : 0);
    http_json_set_nonzero_or_null(json, "planned", last != NULL ? last->planned_wall_ms : 0);
    json_object_set_new(json, "result", http_json_text(run.result));
    json_object_set_new(json, "reason", http_json_text(reason[0] != '\0' ? reason : run.reason));
    api_labels_set(json, unit);
    api_page_add(&listing->page, json);
}

static void add_global(struct listing *listing, const struct registry_unit *unit)
{
    size_t count;
    const struct registry_machine *const *machines =
        registry_machines(api_registry(listing->request), &count);

    for (size_t i = 0; i < count; i++)
        if (scheduler_machine_wants(api_scheduler(listing->request), machines[i]->id, unit))
            add_timer(listing, unit, machines[i]->id);
}

int api_timers_get(struct api_request *request, struct err *err)
{
    _cleanup_(selector_done) struct selector selector = {0};
    struct listing listing = {.request = request};
    const struct registry_unit *unit;

    if (api_labels_read(request, &selector, err) < 0 || api_request_page(request, &listing.page, err) < 0)
        return -EINVAL;
    for (struct ordered_cursor at = api_page_units(request, &listing.page);
         !listing.page.full && (unit = ordered_next_pointer(&at)) != NULL;) {
        if (unit->requirements->timer_starts == NULL || unit->desired != UNIT_STATE_LAUNCHED ||
            !api_labels_fit(&selector, unit))
            continue;
        if (unit->requirements->global)
            add_global(&listing, unit);
        else
            add_timer(&listing, unit, unit->target);
    }
    return api_answer_json(request, api_page_end(&listing.page, "timers"));
}
