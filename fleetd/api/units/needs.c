/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/needs.h"

#include "base/cleanup.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/rollouts/needs_gate.h"
#include "fleetd/scheduler/scheduler.h"

bool api_waits_for_needs(const struct registry *registry, const struct scheduler *scheduler,
                         const struct registry_unit *unit)
{
    _cleanup_(need_cause_done) struct need_cause cause = {0};
    const struct registry_unit *instance;

    for (size_t i = 0;
         cause.state == NEED_MET && (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        need_cause_add_unit(scheduler, instance, &cause);
    return cause.state != NEED_MET;
}

static json_t *cause_json(const struct need_cause *cause)
{
    static const char *const words[] = {
        [NEED_MET] = "met", [NEED_COMING] = "coming", [NEED_ABSENT] = "absent", [NEED_FAILED] = "failed"};
    json_t *json = json_object();

    http_json_set_text(json, "state", words[cause->state]);
    http_json_set_text(json, "unit", cause->unit);
    http_json_set_text(json, "reason", cause->text);
    return json;
}

void api_need_set(json_t *json, const struct scheduler *scheduler, const struct registry_unit *unit)
{
    _cleanup_(need_cause_done) struct need_cause cause = {0};

    if (unit != NULL && scheduler_leads(scheduler))
        need_cause_add_unit(scheduler, unit, &cause);
    if (cause.state != NEED_MET)
        json_object_set_new(json, "need", cause_json(&cause));
}

void api_need_set_of_rollout(json_t *json, const struct scheduler *scheduler,
                             const struct registry_unit *unit)
{
    _cleanup_(need_cause_done) struct need_cause cause = {0};
    const struct registry_revision *rollout = registry_rollout(unit);
    json_t *need;

    if (rollout == NULL || !scheduler_leads(scheduler) ||
        (rollout->state != ROLLOUT_RUNNING && rollout->paused_for_needs == 0))
        return;
    rollout_find_need(scheduler, unit, &cause);
    if (cause.state == NEED_MET && rollout->paused_for_needs == 0)
        return;
    need = cause_json(&cause);
    http_json_set_if_true(need, "continues", rollout_may_continue(scheduler, unit, &cause));
    json_object_set_new(json, "need", need);
}
