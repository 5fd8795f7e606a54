/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/credentials/change.h"
#include "fleetd/api/credentials/check.h"
#include "fleetd/api/credentials/users.h"
#include "fleetd/scheduler/placement/machine_facts.h"
#include "protocol/limits.h"

int credential_change_check_access(const struct api_request *request, struct err *err)
{
    if (!request->api->backend.secure(request->api->data))
        return err_set(err, -EINVAL,
                       "this cluster stores no credentials, because it has insecure = true: its machines are "
                       "not authenticated, and its connections are not encrypted");
    if (request->caller.kind == ACCESS_OPEN)
        return err_set(err, -EINVAL,
                       "credentials are refused over plain HTTP: use the local socket or HTTPS, and consider "
                       "the value exposed");
    return 0;
}

/* "readmit" changes only the entries that it names. */
static int readmit(const struct registry *registry, const struct registry_credential *old,
                   struct credential_change *change, struct err *err)
{
    if (old == NULL || old->state == FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_REMOVED)
        return err_set(err, -EINVAL, "it does not exist");
    if (!registry_credential_is_set(old))
        return err_set(err, -EINVAL, "it has no value since the restore: set the value, with --only-on");
    for (size_t i = 0; i < change->readmitted.count; i++) {
        const char *id = change->readmitted.items[i];
        const struct registry_machine *machine = registry_machine(registry, id);

        if (machine == NULL || !machine->registered)
            return err_set(err, -EINVAL, "machine %zu of \"readmit\" is not in the cluster", i + 1);
        if (scope_state_of(&old->only_on, id) == SCOPE_OUTSIDE)
            return err_set(err, -EINVAL, "its limit never had %s: set it again, with --only-on",
                           machine->hostname);
        if (machine->awaited)
            return err_set(err, -EINVAL, "%s has not joined the restored cluster: readmit it after that",
                           machine->hostname);
        scope_set(&change->only_on, id, SCOPE_INSIDE);
    }
    change->value = xmemdup(old->value, old->size);
    change->size = old->size;
    return 0;
}

/* "onlyOn" names the present installations. A machine that has not joined a restored cluster has none. */
static int name_machines(const struct registry *registry, struct credential_change *change, struct err *err)
{
    for (size_t i = 0; i < change->only_on.count; i++) {
        const struct registry_machine *machine = registry_machine(registry, change->only_on.items[i]);

        if (machine == NULL || !machine->registered)
            return err_set(err, -EINVAL, "machine %zu of \"onlyOn\" is not in the cluster", i + 1);
        if (machine->awaited)
            scope_set(&change->only_on, machine->id, SCOPE_LAPSED_IN_USE);
    }
    if (registry_level(registry) < FEATURE_LEVEL_IDENTITY)
        scope_add_twins(&change->only_on);
    return 0;
}

static void find_readmitted(const struct registry_credential *old, struct credential_change *change)
{
    char id[MACHINE_ID_SIZE];

    strlist_done(&change->readmitted);
    for (size_t i = 0; old != NULL && i < change->only_on.count; i++)
        if (scope_read_entry(change->only_on.items[i], id) == SCOPE_INSIDE &&
            !scope_is_twin(&change->only_on, i) && scope_is_lapsed(scope_state_of(&old->only_on, id)))
            strlist_add(&change->readmitted, id);
}

/* Makes the new scope. Machines choose their own names and metadata, so only an administrator may say which
 * of them are trusted. */
static int make_scope(const struct api_request *request, const struct registry_credential *old,
                      struct credential_change *change, struct err *err)
{
    int r = 0;

    if (!change->has_scope && old != NULL)
        strlist_copy(&change->only_on, &old->only_on);
    if (change->readmitted.count > 0)
        r = readmit(api_registry(request), old, change, err);
    else if (change->has_scope && !registry_credential_has_scope(old, &change->only_on))
        r = name_machines(api_registry(request), change, err);
    if (r < 0)
        return r;
    find_readmitted(old, change);
    change->is_new_scope = !registry_credential_has_scope(old, &change->only_on);
    r = change->is_new_scope ? api_admit(request, PKI_ROLE_ADMIN, err) : 0;
    return r < 0 ? err_prefix(err, r, "cannot change the machines of credential %s", change->name) : 0;
}

/* The facts of the machines that may get a credential. */
struct allowed_machines {
    const struct registry *registry;
    const char *name; /* Of the credential. */
    struct plan_machine *machines;
    struct plan_label *labels;
    struct plan_facts facts;
};

static void allowed_machines_done(struct allowed_machines *allowed)
{
    free(allowed->machines);
    free(allowed->labels);
}

/* The stored machines of the credential itself do not count any more. */
static struct plan_denial other_denied_credential(const void *data, const struct requirements *requirements,
                                                  const char *machine, bool stays)
{
    const struct allowed_machines *allowed = data;
    _cleanup_(credential_list_done) struct credential_list needed = {0};

    registry_credentials_for(allowed->registry, &requirements->credentials, &needed);
    for (size_t i = 0; i < needed.count; i++)
        if (!streq(needed.items[i]->name, allowed->name) &&
            !registry_credential_allows(needed.items[i], machine))
            return (struct plan_denial){.credential = needed.items[i]->name};
    return (struct plan_denial){0};
}

static void find_allowed(const struct registry *registry, const struct credential_change *change,
                         struct allowed_machines *ret)
{
    size_t count;

    ret->registry = registry;
    ret->name = change->name;
    ret->facts.machines = ret->machines = machine_facts_new(registry, &ret->labels, &count);
    for (size_t i = 0; i < count; i++) {
        if (scope_state_of(&change->only_on, ret->machines[i].id) != SCOPE_INSIDE)
            continue;
        ret->machines[i].denied_credential = other_denied_credential;
        ret->machines[i].credential_data = ret;
        ret->machines[ret->facts.machine_count++] = ret->machines[i];
    }
}

/* Refuses a scope that takes the machine from an instance, and leaves it no other. */
static int check_place(const struct credential_change *change, const struct allowed_machines *allowed,
                       const struct registry_unit *instance, struct err *err)
{
    _cleanup_(freep) char *unmet = NULL;

    if (instance->target[0] == '\0' || scope_state_of(&change->only_on, instance->target) != SCOPE_OUTSIDE)
        return 0;
    unmet = plan_unmet_option(&allowed->facts, instance->requirements);
    if (unmet == NULL)
        return 0;
    return err_set(err, -EINVAL, "%s would be stopped, because none of these machines has %s", instance->name,
                   unmet);
}

static int check_instances(const struct registry *registry, const struct credential_change *change,
                           const struct allowed_machines *allowed, const struct registry_unit *unit,
                           struct err *err)
{
    const struct registry_unit *instance;
    int r = 0;

    for (size_t i = 0; r >= 0 && (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++) {
        const size_t size =
            credential_check_size(registry, &instance->requirements->credentials, change->name, change->size);

        if (size > CREDENTIALS_UNIT_MAX)
            return err_set(err, -E2BIG, "the credentials of %s would have %zu bytes, systemd's limit is %u",
                           instance->name, size, CREDENTIALS_UNIT_MAX);
        if (change->is_new_scope && credential_is_used_by(instance, change->name))
            r = check_place(change, allowed, instance, err);
    }
    return r;
}

static int add_restart(const struct registry *registry, struct credential_change *change,
                       const struct registry_unit *unit, struct err *err)
{
    if (!change->is_new_value || change->no_restart || !credential_restarts(unit))
        return 0;
    if (credential_meets_pause(registry, unit))
        return err_set(
            err, -EBUSY,
            "the rollout of unit %s is paused, and a restart would continue it. Roll it back first "
            "(fleetctl rollback), or use --no-restart and then \"fleetctl resume\"",
            unit->name);
    if (change->restarts.count == CHANGES_PER_COMMAND_MAX)
        return err_set(err, -E2BIG, "more than %u units use it: use --no-restart, and restart them in groups",
                       CHANGES_PER_COMMAND_MAX);
    strlist_add(&change->restarts, unit->name);
    return 0;
}

int credential_change_check(const struct api_request *request, struct credential_change *change,
                            struct err *err)
{
    const struct registry *registry = api_registry(request);
    const struct registry_credential *old = registry_credential(registry, change->name);
    _cleanup_(allowed_machines_done) struct allowed_machines allowed = {0};
    int r = registry_check_credential(registry, change->name, change->size, change->only_on.count, err);

    if (r >= 0)
        r = make_scope(request, old, change, err);
    if (r < 0)
        return r;
    change->is_first = !registry_has_credentials(registry);
    change->is_new_value = !registry_credential_has_value(old, change->value, change->size);
    if (change->is_new_scope)
        find_allowed(registry, change, &allowed);
    for (size_t i = 0; i < change->users.count && r >= 0; i++) {
        const struct registry_unit *unit = registry_unit(registry, change->users.items[i]);

        r = check_instances(registry, change, &allowed, unit, err);
        if (r >= 0)
            r = add_restart(registry, change, unit, err);
    }
    return r;
}
