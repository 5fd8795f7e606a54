/* SPDX-License-Identifier: Apache-2.0 */
/* GET /state and /state/UNIT: the hosts' reports about units. */
#include <config.h>

#include <stdio.h>

#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/api/labels.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"

/* Why the machine has the unit, and which revision it reports. */
static void set_copy(json_t *json, const struct registry *registry, const struct registry_unit *unit,
                     const char *machine_id, const struct scheduler_report *report)
{
    const struct registry_copy *copy = registry_copy_on(unit, machine_id);
    const struct registry_revision *revision =
        registry_revision_with(registry, unit, registry_find_content(registry, unit, report->hash));

    http_json_set_text(json, "copy", copy_role_to_string(copy != NULL ? copy->role : COPY_STOPPING));
    if (revision != NULL)
        http_json_set_count(json, "revision", revision->number);
}

static json_t *state_json(const struct registry *registry, const char *unit, const char *machine_id,
                          const struct scheduler_report *report)
{
    const struct registry_unit *known = registry_unit(registry, unit);
    json_t *json = json_object();

    http_json_set_text(json, "name", unit);
    http_json_set_text(json, "machineID", machine_id);
    http_json_set_text(json, "hash", report->hash);
    http_json_set_text(json, "systemdLoadState", report->load_state);
    http_json_set_text(json, "systemdActiveState", report->active_state);
    http_json_set_text(json, "systemdSubState", report->sub_state);
    http_json_set_count(json, "generation", report->generation);
    http_json_set_text(json, "result", report->result);
    http_json_set_text(json, "error", report->error);
    http_json_set_text(json, "skipped", report->skipped);
    if (report->restarts > 0) {
        const int64_t ago_ms = (int64_t)wall_ms() - (int64_t)(report->restarted_wall_ms & INT64_MAX);

        http_json_set_count(json, "restarts", report->restarts);
        if (report->restarted_wall_ms != 0)
            http_json_set_count(json, "restartedSecondsAgo", ago_ms > 0 ? (uint64_t)ago_ms / 1000 : 0);
    }
    if (known != NULL)
        set_copy(json, registry, known, machine_id, report);
    api_labels_set(json, known);
    return json;
}

struct listing {
    struct api_page page;
    const struct registry *registry;
    const char *machine_id, *unit; /* Filters; "": none. */
    const struct selector *selector;
};

static void list_report(const char *unit, const char *machine_id, const struct scheduler_report *report,
                        void *data)
{
    struct listing *listing = data;
    char key[PAGE_KEY_MAX + 1];

    if ((listing->machine_id[0] != '\0' && !streq(listing->machine_id, machine_id)) ||
        (listing->unit[0] != '\0' && !streq(listing->unit, unit)) ||
        (listing->selector->count > 0 &&
         !api_labels_fit(listing->selector, registry_unit(listing->registry, unit))))
        return;
    /* In unit names no character sorts before the space, so the list has the order of these keys. */
    snprintf(key, sizeof key, "%s %s", unit, machine_id);
    if (api_page_wants(&listing->page, key))
        api_page_add(&listing->page, state_json(listing->registry, unit, machine_id, report));
}

/* Whether reports may be missing: this host does not lead, or has become leader a moment ago. */
static bool is_incomplete(const struct api_request *request)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    for (size_t i = 0; i < count; i++)
        if (scheduler_machine_state(api_scheduler(request), machines[i]->id) == MACHINE_EXPECTED)
            return true;
    return !scheduler_leads(api_scheduler(request));
}

/* Adds units without a report, with an unknown state: their placement is known. */
static void list_known(const struct api_request *request, struct listing *listing)
{
    static const struct scheduler_report unknown = {.load_state = (char *)"unknown",
                                                    .active_state = (char *)"unknown",
                                                    .sub_state = (char *)"unknown",
                                                    .hash = (char *)"",
                                                    .result = (char *)"",
                                                    .error = (char *)"",
                                                    .skipped = (char *)""};
    const struct scheduler *scheduler = api_scheduler(request);
    size_t unit_count, machine_count;
    const struct registry_unit *const *units = registry_units(api_registry(request), &unit_count);
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &machine_count);

    for (size_t i = 0; i < unit_count; i++) {
        for (size_t j = 0; j < machine_count; j++) {
            const struct scheduler_report *report =
                scheduler_report(scheduler, machines[j]->id, units[i]->name);

            if (report == NULL && streq(units[i]->target, machines[j]->id) &&
                (!scheduler_leads(scheduler) ||
                 scheduler_machine_state(scheduler, machines[j]->id) == MACHINE_EXPECTED))
                report = &unknown;
            if (report != NULL)
                list_report(units[i]->name, machines[j]->id, report, listing);
        }
    }
}

void api_state_list(struct api_request *request)
{
    _cleanup_(selector_done) struct selector selector = {0};
    struct listing listing = {
        .registry = api_registry(request),
        .machine_id = api_query(request, "machineID"),
        .unit = api_query(request, "unitName"),
        .selector = &selector,
    };

    if (api_labels_read(request, &selector) < 0 || api_request_page(request, &listing.page) < 0)
        return;
    if (is_incomplete(request))
        list_known(request, &listing);
    else
        scheduler_reports_each(api_scheduler(request), list_report, &listing);
    api_answer_json(request, api_page_end(&listing.page, "states"));
}

static const struct scheduler_report *report_of(const struct scheduler *scheduler, const char *machine_id,
                                                const char *unit)
{
    return scheduler_machine_state(scheduler, machine_id) != MACHINE_LOST
               ? scheduler_report(scheduler, machine_id, unit)
               : NULL;
}

/* Answers with the report of the unit's machine or, without one, with the first other report. */
void api_state_get(struct api_request *request)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), request->name);
    const char *machine_id = unit != NULL ? unit->target : "";
    const struct scheduler *scheduler = api_scheduler(request);
    const struct scheduler_report *report =
        machine_id[0] != '\0' ? report_of(scheduler, machine_id, request->name) : NULL;
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    for (size_t i = 0; report == NULL && i < count; i++) {
        machine_id = machines[i]->id;
        report = report_of(scheduler, machine_id, request->name);
    }
    /* Without a report the answer is not 404: the first fleet's client crashes on it (§0.7). */
    api_answer_json(request, report != NULL
                                 ? state_json(api_registry(request), request->name, machine_id, report)
                                 : json_object());
}
