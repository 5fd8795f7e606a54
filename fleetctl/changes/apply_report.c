/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/apply_report.h"

#include "base/cleanup.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/results.h"

void apply_report_begin(struct ctl *ctl)
{
    if (ctl->options.output == OUTPUT_TEXT)
        return;
    ctl->results = json_object();
    output_divert_begin();
}

/* The response to a repeated request does not say what the first attempt has done. */
static const char *action_of(const json_t *unit)
{
    const char *action = ctl_api_text(unit, "action");

    if (ctl_api_flag(unit, "destroyed"))
        return "destroyed";
    return action[0] != '\0' ? action : "unknown";
}

static json_t *unit_json(const struct ctl *ctl, const json_t *unit)
{
    const char *name = ctl_api_text(unit, "name"), *reason;
    const enum unit_result result = results_get(ctl, name, &reason);

    return json_pack("{s:s, s:s, s:s, s:s, s:s, s:O?, s:O?, s:O?}", "name", name, "action", action_of(unit),
                     "result", result_to_string(result), "reason", reason, "desiredState",
                     ctl_api_text(unit, "desiredState"), "revision", json_object_get(unit, "revision"),
                     "replicas", json_object_get(unit, "replicas"), "restarts",
                     json_object_get(unit, "restarts"));
}

static void add_units(json_t *report, const struct ctl *ctl, const struct change_request *change)
{
    _cleanup_(json_decrefp) json_t *named = ctl_api_index(change->replies, "name");
    bool changed = false;

    results_sum_up(ctl, named);
    JSON_FOREACH (unit, change->replies) {
        json_array_append_new(json_object_get(report, "units"), unit_json(ctl, unit));
        changed = changed || !streq(action_of(unit), "unchanged") || ctl_api_flag(unit, "retried");
    }
    json_object_set_new(report, "changed", json_boolean(changed));
    json_object_set_new(report, "version", json_integer(change->version));
}

void apply_report_end_with(struct ctl *ctl, json_t *members, int code)
{
    _cleanup_(json_decrefp) json_t *report =
        json_pack("{s:i, s:b}", "exitStatus", code, "dryRun", ctl->options.dry_run);
    _cleanup_(strlist_done) struct strlist messages = {0};

    output_divert_end(&messages);
    json_object_update(report, members);
    json_object_set_new(report, "messages", ctl_api_array(&messages));
    listing_print_json(ctl, report);
    json_decref(TAKE_PTR(ctl->results));
}

void apply_report_end(struct ctl *ctl, const struct change_request *change, json_t *notes, int code)
{
    _cleanup_(json_decrefp) json_t *members = NULL;

    if (ctl->results == NULL)
        return;
    members = json_pack("{s:n, s:n, s:[]}", "changed", "version", "units");
    if (notes != NULL)
        json_object_set(members, "notes", notes);
    if (change != NULL)
        add_units(members, ctl, change);
    apply_report_end_with(ctl, members, code);
}
