/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/reboots/list.h"

#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/reboots/queue.h"

static json_t *reboot_json(const struct scheduler *scheduler, const struct registry_reboot *reboot)
{
    json_t *json = json_object();

    json_object_set_new(json, "machineID", http_json_text(reboot->machine_id));
    json_object_set_new(json, "hostname", http_json_text(reboot->hostname));
    json_object_set_new(json, "state", json_string(reboot_state_to_string(reboot->state)));
    json_object_set_new(json, "reason", http_json_text(scheduler_reboot_reason(scheduler, reboot)));
    json_object_set_new(json, "user", http_json_text(reboot->user));
    json_object_set_new(json, "allowDowntime", json_boolean(reboot->allow_downtime));
    json_object_set_new(json, "halts", json_boolean(reboot->halts));
    http_json_set_count(json, "parallel", reboot->parallel);
    http_json_set_count(json, "since", reboot->since_wall_ms);
    http_json_set_count(json, "queuedAt", reboot->queued_wall_ms);
    http_json_set_count(json, "until", reboot->until_wall_ms);
    return json;
}

json_t *api_reboots_json(const struct api_request *request)
{
    const struct registry *registry = api_registry(request);
    const char *state = registry_reboots_are_halted(registry) ? "halted"
                        : registry_reboots_open(registry) > 0 ? "running"
                                                              : "idle";
    json_t *list = json_array();

    REBOOT_FOREACH (reboot, registry)
        json_array_append_new(list, reboot_json(api_scheduler(request), reboot));
    return json_pack("{s:s, s:o}", "state", state, "reboots", list);
}

int api_reboots_get(struct api_request *request, struct err *err)
{
    return api_answer_json(request, api_reboots_json(request));
}
