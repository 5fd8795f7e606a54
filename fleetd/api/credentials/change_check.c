/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/credentials/change.h"
#include "fleetd/api/credentials/users.h"
#include "fleetd/scheduler/checks/checks.h"
#include "fleetd/scheduler/placement/facts.h"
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
    if (!registry_credential_is_set(old) && !change->is_prefix)
        return err_set(err, -EINVAL, "it has no value since the restore: set the value, with --only-on");
    for (size_t i = 0; i < change->readmitted.count; i++) {
        const char *id = change->readmitted.items[i];
        const struct registry_machine *machine = registry_machine(registry, id);
        const struct registry_credential *withholder = registry_credential_withholder(registry, old, id);

        if (machine == NULL || !machine->registered)
            return err_set(err, -EINVAL, "machine %zu of \"readmit\" is not in the cluster", i + 1);
        if (withholder != NULL && scope_state_of(&old->only_on, id) == SCOPE_INSIDE)
            return err_set(err, -EINVAL, "the limit of '%s' keeps it from %s: change that one",
                           withholder->name, machine->hostname);
        if (scope_state_of(&old->only_on, id) == SCOPE_OUTSIDE)
            return err_set(err, -EINVAL, "its limit never had %s: set it again, with --only-on",
                           machine->hostname);
        if (machine->awaited)
            return err_set(err, -EINVAL, "%s has not joined the restored cluster: readmit it after that",
                           machine->hostname);
        scope_set(&change->only_on, id, SCOPE_INSIDE);
    }
    change->value = change->is_prefix ? NULL : xmemdup(old->value, old->size);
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

static bool share_a_machine(const struct strlist *a, const struct strlist *b)
{
    char id[MACHINE_ID_SIZE];

    for (size_t i = 0; i < a->count; i++) {
        scope_read_entry(a->items[i], id);
        if (scope_state_of(b, id) != SCOPE_OUTSIDE)
            return true;
    }
    return false;
}

/* All limits of a name apply together, so two without a common machine would give its value to none. */
static int check_other_scopes(const struct registry *registry, const struct credential_change *change,
                              struct err *err)
{
    _cleanup_(credential_list_done) struct credential_list all = {0};

    if (change->only_on.count > 0)
        registry_list_credentials(registry, &all);
    for (size_t i = 0; i < all.count; i++)
        if (!streq(all.items[i]->name, change->name) &&
            credential_names_overlap(all.items[i]->name, change->name) &&
            !share_a_machine(&change->only_on, &all.items[i]->only_on))
            return err_set(
                err, -EINVAL,
                "the limit of '%s' applies, too, and has none of these machines: change that one first",
                all.items[i]->name);
    return 0;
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
    if (r >= 0 && change->is_new_scope && change->has_scope)
        r = check_other_scopes(api_registry(request), change, err);
    return r < 0 ? err_prefix(err, r, "cannot change the machines of credential %s", change->name) : 0;
}

/* The cluster with the new scope. */
struct scope_trial {
    const struct registry *registry;
    const struct credential_change *change;
    struct plan_machine *machines;
    struct plan_facts facts;
    struct plan *plan;
};

static void scope_trial_done(struct scope_trial *trial)
{
    plan_free(trial->plan);
    free(trial->machines);
}

static struct plan_denial denied_in_trial(const void *data, const struct requirements *requirements,
                                          const char *machine, bool stays)
{
    const struct scope_trial *trial = data;
    _cleanup_(credential_list_done) struct credential_list needed = {0};

    if (credential_uses_have(&requirements->credentials, trial->change->name) &&
        !scope_admits(&trial->change->only_on, machine, stays))
        return (struct plan_denial){.credential = trial->change->name};
    registry_credentials_for(trial->registry, &requirements->credentials, &needed);
    registry_list_prefixes(trial->registry, &needed);
    for (size_t i = 0; i < needed.count; i++)
        if (!streq(needed.items[i]->name, trial->change->name) &&
            credential_uses_have(&requirements->credentials, needed.items[i]->name) &&
            !scope_admits(&needed.items[i]->only_on, machine, stays))
            return (struct plan_denial){.credential = needed.items[i]->name};
    return (struct plan_denial){0};
}

static void plan_scope(const struct scheduler *scheduler, struct scope_trial *trial)
{
    trial->facts = *scheduler_facts(scheduler);
    trial->facts.machines = trial->machines =
        xmemdup(trial->facts.machines, trial->facts.machine_count * sizeof *trial->machines);
    for (size_t i = 0; i < trial->facts.machine_count; i++) {
        trial->machines[i].denied_credential = denied_in_trial;
        trial->machines[i].credential_data = trial;
    }
    trial->plan = plan_new(&trial->facts);
}

#define STOP_REMEDY "list a machine that fits it, or unload it first"

/* Refuses a scope that takes the machine from a unit, or from one that is co-located with it, and leaves it
 * no other. */
static int check_moves(const struct scope_trial *trial, struct credential_change *change, struct err *err)
{
    for (size_t i = 0; i < trial->plan->change_count; i++) {
        const struct plan_change *move = &trial->plan->changes[i];
        const struct registry_unit *unit = registry_unit(trial->registry, move->unit);
        const struct registry_machine *from = registry_machine(trial->registry, unit->target);

        if (from == NULL || from->lost || scope_state_of(&change->only_on, from->id) != SCOPE_OUTSIDE ||
            unit->desired == UNIT_STATE_INACTIVE || unit->requirements->placement.scheduler != NULL)
            continue;
        if (move->to == NULL)
            return err_set(err, -EINVAL, "%s would be stopped, because %s; " STOP_REMEDY, move->unit,
                           move->reason);
        if (credential_is_used_by(unit, change->name) && !unit->requirements->job.run_once)
            strlist_add(&change->moves, move->unit);
    }
    return 0;
}

static int check_global(const struct scheduler *scheduler, const struct scope_trial *trial,
                        const struct registry_unit *unit, struct err *err)
{
    bool has_machine = false;

    for (size_t i = 0; i < trial->facts.machine_count; i++) {
        if (plan_global_wanted(trial->plan, unit->name, trial->machines[i].id, NULL))
            return 0;
        has_machine = has_machine || scheduler_machine_wants(scheduler, trial->machines[i].id, unit);
    }
    return has_machine
               ? err_set(err, -EINVAL, "%s would be stopped on all its machines; " STOP_REMEDY, unit->name)
               : 0;
}

static int check_scope(const struct api_request *request, struct credential_change *change, struct err *err)
{
    _cleanup_(scope_trial_done) struct scope_trial trial = {.registry = api_registry(request),
                                                            .change = change};
    int r;

    if (!change->is_new_scope || change->only_on.count == 0 || change->users.count == 0)
        return 0;
    plan_scope(api_scheduler(request), &trial);
    r = check_moves(&trial, change, err);
    for (size_t i = 0; i < change->users.count && r >= 0; i++) {
        const struct registry_unit *unit = registry_unit(trial.registry, change->users.items[i]);

        if (unit->requirements->global)
            r = check_global(api_scheduler(request), &trial, unit, err);
    }
    return r;
}

/* With any other value, Podman pulls no image at all. The parser's error would quote the value. */
static int check_auth_file(const struct credential_change *change, struct err *err)
{
    json_t *file = json_loadb((const char *)change->value, change->size, 0, NULL),
           *auths = json_object_get(file, "auths"), *entry;
    bool is_valid = json_is_object(file) && (auths == NULL || json_is_null(auths) || json_is_object(auths));
    const char *name;

    json_object_foreach (auths, name, entry)
        is_valid = is_valid && json_is_object(entry);
    json_decref(file);
    return is_valid ? 0
                    : err_set(err, -EINVAL,
                              "the value is not a containers-auth.json(5) file, so every pull would fail; "
                              "write one with \"podman login --authfile=FILE\", and use --file=FILE");
}

static int check_instances(const struct registry *registry, const struct credential_change *change,
                           const struct registry_unit *unit, struct err *err)
{
    const struct registry_unit *instance;

    for (size_t i = 0;
         !change->is_prefix && (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++) {
        const int r = check_credentials_fit(registry, &instance->requirements->credentials, change->name,
                                            change->size, err);

        if (r < 0)
            return err_prefix(err, r, "unit %s", instance->name);
    }
    return 0;
}

/* Whether a job has failed before its first process, while the cluster did not have the credential. A job
 * that has run may have done a part of its work, so only a user repeats it. */
static bool has_failed_without(const struct registry *registry, const struct registry_unit *unit,
                               const char *name)
{
    const struct registry_run *last = registry_last_run(unit);

    return unit->runs.finished == RUN_FAILED && last != NULL && last->begin_wall_ms == 0 &&
           last->exit_status == 0 && registry_credential(registry, name) == NULL;
}

static int add_restart(const struct registry *registry, struct credential_change *change,
                       const struct registry_unit *unit, struct err *err)
{
    if (!change->is_new_value || change->no_restart ||
        (!credential_restarts(unit) && !credential_restarts_replicas(registry, unit) &&
         !has_failed_without(registry, unit, change->name)))
        return 0;
    if (credential_meets_pause(registry, unit))
        return err_set(err, -EBUSY,
                       "the rollout of unit %s is paused, and a restart would continue it. Roll it back "
                       "first (fleetctl rollback), or use --no-restart, and then resume it or roll it back",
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
    int r = registry_check_credential(registry, change->name, change->size, change->only_on.count, err);

    if (r >= 0)
        r = make_scope(request, old, change, err);
    if (r < 0)
        return r;
    change->is_first = !registry_has_credentials(registry);
    change->is_new_value =
        !change->is_prefix && !registry_credential_has_value(old, change->value, change->size);
    if (change->only_new && change->is_new_value && old != NULL && registry_credential_is_set(old))
        return err_set(err, -EEXIST,
                       "it exists with another value, perhaps for another application: use another name (for "
                       "convert, set COMPOSE_PROJECT_NAME), or omit --new to replace it");
    r = check_scope(request, change, err);
    if (r >= 0 && change->is_new_value && streq(change->name, QUADLET_REGISTRY_AUTH))
        r = check_auth_file(change, err);
    for (size_t i = 0; i < change->users.count && r >= 0; i++) {
        const struct registry_unit *unit = registry_unit(registry, change->users.items[i]);

        r = check_instances(registry, change, unit, err);
        if (r >= 0)
            r = add_restart(registry, change, unit, err);
    }
    return r;
}
