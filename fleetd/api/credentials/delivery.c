/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/credentials/delivery.h"

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/api/credentials/users.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "units/name.h"

void delivery_note(struct delivery *delivery, enum delivery_state state, char *reason)
{
    if (state <= delivery->state) {
        free(reason);
        return;
    }
    delivery_done(delivery);
    *delivery = (struct delivery){state, reason};
}

void delivery_add_unit(struct delivery *delivery, const struct api_request *request,
                       const struct registry_credential *credential, const struct registry_unit *instance)
{
    const struct registry_unit *unit = registry_history_owner(api_registry(request), instance);
    const struct registry_revision *rollout = registry_rollout(unit);
    const enum rollout_state state = rollout != NULL ? rollout->state : ROLLOUT_NONE;
    _cleanup_(scheduler_status_freep) struct scheduler_status *status = NULL;
    bool is_outdated;

    if (unit_name_is_template(instance->name) || !credential_restarts(instance))
        return;
    status = scheduler_status_brief(api_scheduler(request), instance->name);
    is_outdated = credential_is_outdated(request, credential, instance);
    if (state == ROLLOUT_RUNNING)
        delivery_note(delivery, DELIVERY_PENDING, xasprintf("%s is being updated", unit->name));
    else if (state == ROLLOUT_PAUSED && is_outdated)
        delivery_note(delivery, DELIVERY_FAILED,
                      xasprintf("the rollout of %s is paused: %s", unit->name, rollout->reason));
    else if (status->outcome == OUTCOME_FAILED || status->outcome == OUTCOME_UNPLACED || status->blocked)
        delivery_note(delivery, DELIVERY_FAILED, xasprintf("%s: %s", instance->name, status->reason));
    else if (state == ROLLOUT_DONE && is_outdated && credential_has_restarted(credential, unit))
        delivery_note(delivery, DELIVERY_UNKNOWN, xasprintf("%s: %s", unit->name, rollout->reason));
    else if (is_outdated)
        delivery_note(delivery, DELIVERY_PENDING, xasprintf("%s has not restarted yet", instance->name));
    else if (status->outcome == OUTCOME_WAITING)
        delivery_note(delivery, DELIVERY_PENDING, xasprintf("%s: %s", instance->name, status->reason));
    else
        delivery_note(delivery, DELIVERY_ACTIVE, NULL);
}

void delivery_set_json(json_t *json, const struct delivery *delivery)
{
    static const char *const words[] = {
        [DELIVERY_UNUSED] = "unused",   [DELIVERY_ACTIVE] = "active", [DELIVERY_UNKNOWN] = "unknown",
        [DELIVERY_PENDING] = "pending", [DELIVERY_FAILED] = "failed", [DELIVERY_UNSERVED] = "unserved",
    };

    http_json_set_text(json, "state", words[delivery->state]);
    http_json_set_text(json, "reason", delivery->reason);
}

void delivery_done(struct delivery *delivery)
{
    free(delivery->reason);
}

int api_delivery_get(struct api_request *request, struct err *err)
{
    const struct registry_credential *credential = registry_credential(api_registry(request), request->name);
    _cleanup_(delivery_done) struct delivery delivery = {0};
    const struct registry_unit *unit;
    json_t *json;

    if (!registry_credential_is_set(credential))
        return err_set(err, -ENOENT, "the credential does not exist, or has no value");
    REGISTRY_FOREACH (unit, api_registry(request), INDEX_ALL, "")
        if (credential_is_used_by(unit, credential->name))
            delivery_add_unit(&delivery, request, credential, unit);
    json = json_object();
    delivery_set_json(json, &delivery);
    return api_answer_json(request, json);
}
