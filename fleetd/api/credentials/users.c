/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/credentials/users.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/copy_state.h"
#include "fleetd/scheduler/credentials.h"
#include "raftstore/registry/replicas.h"
#include "units/credentials/missing.h"

static bool other_revision_uses(const struct registry_unit *unit, const struct registry_content *content,
                                const char *name)
{
    return content != unit->content &&
           credential_uses_have(&registry_requirements(unit, content)->credentials, name);
}

/* A copy that a rollout holds back may stay, as after a rollback. */
bool credential_is_used_by(const struct registry_unit *unit, const char *name)
{
    for (const struct registry_copy *copy = registry_is_held_back(unit, "") ? registry_first_copy(unit)
                                                                            : NULL;
         copy != NULL; copy = registry_next_copy(copy))
        if (copy->role == COPY_HELD_BACK && copy->content != NULL &&
            other_revision_uses(unit, copy->content, name))
            return true;
    return credential_uses_have(&unit->requirements->credentials, name) ||
           other_revision_uses(unit, registry_wanted_content(unit), name);
}

void credential_add_users(const struct registry *registry, const char *name, struct strlist *ret)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(registry, &count);
    json_t *seen = json_object();

    for (size_t i = 0; i < count; i++) {
        const char *owner =
            credential_is_used_by(units[i], name) ? registry_history_owner(registry, units[i])->name : NULL;

        if (owner == NULL || json_object_get(seen, owner) != NULL)
            continue;
        json_object_set_new_nocheck(seen, owner, json_true());
        strlist_add(ret, owner);
    }
    json_decref(seen);
    strlist_sort(ret);
}

bool credential_is_outdated(const struct api_request *request, const struct registry_credential *credential,
                            const struct registry_unit *unit)
{
    return !request->stale && registry_credential_is_set(credential) &&
           credential_uses_have(&unit->requirements->credentials, credential->name) &&
           scheduler_lacks_value(api_scheduler(request), api_registry(request), unit, credential);
}

/* 'credential' NULL: the machine lacks the value, whatever it has reported. */
static void add_if_unreachable(const struct api_request *request,
                               const struct registry_credential *credential, const struct registry_unit *unit,
                               const struct registry_machine *machine, struct strlist *ret)
{
    const struct scheduler *scheduler = api_scheduler(request);

    if (machine != NULL && !machine->lost &&
        scheduler_machine_state(scheduler, machine->id) != MACHINE_READY &&
        scheduler_machine_wants(scheduler, machine->id, unit) && !strlist_has(ret, machine->hostname) &&
        (credential == NULL ||
         report_lacks_value(scheduler_report(scheduler, machine->id, unit->name), credential)))
        strlist_add(ret, machine->hostname);
}

static void add_unreachable(const struct api_request *request, const struct registry_credential *credential,
                            const struct registry_unit *unit, struct strlist *ret)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    add_if_unreachable(request, credential, unit, registry_machine(api_registry(request), unit->target), ret);
    for (size_t i = 0; i < count && unit->requirements->global; i++)
        add_if_unreachable(request, credential, unit, machines[i], ret);
}

void credential_add_unreachable(const struct api_request *request,
                                const struct registry_credential *credential,
                                const struct registry_unit *unit, bool is_new_value, struct strlist *ret)
{
    const struct registry_unit *other;

    for (size_t i = 0; (other = registry_rollout_instance(api_registry(request), unit, i)) != NULL; i++)
        if (!credential_restarts(other) && !other->requirements->job.run_once)
            add_unreachable(request, is_new_value ? NULL : credential, other, ret);
    REGISTRY_FOREACH (other, api_registry(request), INDEX_WITH_INSTANCES, unit->name)
        if (is_new_value) /* Machines do not report the values of templates. */
            add_unreachable(request, NULL, other, ret);
}

static void add_warning(json_t *warnings, char *text)
{
    json_array_append_new(warnings, http_json_text(text));
    free(text);
}

json_t *credential_warnings(const struct api_request *request, const char *unit, const char *machine_id)
{
    const struct registry_unit *stored = registry_unit(api_registry(request), unit);
    const struct registry_machine *machine = registry_machine(api_registry(request), machine_id);
    const struct scheduler_report *report = scheduler_report(api_scheduler(request), machine_id, unit);
    _cleanup_(credential_list_done) struct credential_list needed = {0};
    json_t *warnings = json_array();

    if (stored == NULL || report == NULL)
        return warnings;
    if (report->details->absent_credentials[0] != '\0')
        add_warning(warnings,
                    xasprintf("it does not have credential %s: neither the cluster nor the host had "
                              "it (to add it: fleetctl set-credential)",
                              report->details->absent_credentials));
    if (report_has_lost_value(api_registry(request), stored, report))
        add_warning(warnings, xstrdup(LOST_VALUE_TEXT));
    if (report_misses_restored_value(api_registry(request), stored, report))
        add_warning(warnings,
                    xstrdup("it is outdated: it gets a credential from the backup at its next restart "
                            "(fleetctl restart)"));
    registry_credentials_for(api_registry(request), &stored->requirements->credentials, &needed);
    for (size_t i = 0; i < needed.count && copy_is_up(report); i++) {
        const struct registry_credential *credential = needed.items[i],
                                         *withholder = registry_credential_withholder(api_registry(request),
                                                                                      credential, machine_id);

        if (!registry_credential_is_set(credential))
            add_warning(warnings,
                        credential_missing_text(credential->name, (enum credential_state)credential->state));
        else if (machine != NULL && withholder != NULL &&
                 scope_is_lapsed(scope_state_of(&withholder->only_on, machine_id)))
            add_warning(warnings, credential_lapsed_text(withholder->name, machine->hostname));
        else if (report_lacks_value(report, credential))
            add_warning(warnings, xasprintf("it is outdated: it gets version %u of credential %s at its next "
                                            "restart (fleetctl restart)",
                                            credential->version, credential->name));
    }
    return warnings;
}
