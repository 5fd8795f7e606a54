/* SPDX-License-Identifier: Apache-2.0 */
/* PUT and DELETE /credentials/NAME. */
#include <config.h>

#include "fleetd/api/credentials/change.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/credentials/certificates.h"
#include "fleetd/api/credentials/unit_budget.h"
#include "fleetd/api/credentials/users.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/unit_turns.h"
#include "fleetd/api/units/apply.h"
#include "fleetd/http/json.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/route_claims.h"
#include "units/credentials/missing.h"

#define USERS_NAMED_MAX 5u /* In an error. */

#define TURN_NAME "credential %s" /* No unit has a name with a blank. */

bool api_changes_credential(const struct api *api, const char *name)
{
    _cleanup_(freep) char *turn = xasprintf(TURN_NAME, name);

    return api_turn_is_taken(api, turn);
}

/* Waits for earlier changes of the credential and of its units. */
static bool take_turn(struct api_request *request, const Fleet__ApiRequest *message,
                      const struct strlist *users)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    strlist_copy(&names, users);
    strlist_take(&names, xasprintf(TURN_NAME, request->name));
    return api_request_take_turn(request, message, &names);
}

static int check_writable(const struct api_request *request, struct err *err)
{
    if (streq(request->name, CREDENTIAL_ROUTES) &&
        !route_table_is_displaced_by(registry_credential(api_registry(request), request->name)) &&
        registry_level(api_registry(request)) >= FEATURE_LEVEL_NAMES)
        return err_set(err, -EINVAL,
                       "only the leader writes the route table; change the units' Publish= instead");
    return 0;
}

/* ---- the answer to PUT ---- */

/* The rolling restart that began with the value, or a later one that is still open; or NULL. */
static const struct registry_revision *find_restart(const struct registry_unit *unit, uint64_t since,
                                                    bool is_new_value)
{
    const struct registry_revision *open = registry_rollout(unit);

    for (size_t i = 0; i < unit->revision_count && is_new_value; i++)
        if (unit->revisions[i].restart == since)
            return &unit->revisions[i];
    return open != NULL && open->restart >= since ? open : NULL;
}

static json_t *user_json(const struct api_request *request, const struct registry_credential *credential,
                         const struct registry_unit *unit, bool is_new_value)
{
    const struct registry_revision *restart = find_restart(unit, credential->since, is_new_value);
    const struct registry_unit *instance;
    json_t *json = json_object();
    _cleanup_(strlist_done) struct strlist unreachable = {0};
    bool outdated = false;

    for (size_t i = 0; (instance = registry_rollout_instance(api_registry(request), unit, i)) != NULL; i++)
        outdated = outdated || credential_is_outdated(request, credential, instance);
    http_json_set_text(json, "name", unit->name);
    credential_add_unreachable(request, credential, unit, is_new_value, &unreachable);
    http_json_set_array(json, "unreachable", http_json_texts(&unreachable));
    if (restart != NULL)
        http_json_set_count(json, "revision", restart->number);
    else if (outdated)
        json_object_set_new(json, "outdated", json_true());
    return json;
}

static void add_first_warnings(const struct registry *registry, json_t *warnings)
{
    json_array_append_new(warnings,
                          json_string("every operator can read a credential through a unit, and root of a "
                                      "voter or standby can read all of them from its disk"));
    if (registry_trusts_all(registry))
        json_array_append_new(warnings, json_string("root of every machine can read all credentials while "
                                                    "host_role is admin (to limit that: fleetctl set "
                                                    "host_role=viewer, and --only-on)"));
}

/* Names the machines of the scope that get no value. Also those that "onlyOn" has readmitted, because a
 * script may repeat it without knowing that a host has a new key. */
static void add_scope_warnings(const struct registry *registry, const struct credential_change *change,
                               const struct registry_credential *credential, json_t *warnings)
{
    char id[MACHINE_ID_SIZE];

    for (size_t i = 0; credential != NULL && i < credential->only_on.count; i++) {
        const bool is_lapsed = scope_is_lapsed(scope_read_entry(credential->only_on.items[i], id));
        const struct registry_machine *machine = registry_machine(registry, id);
        _cleanup_(freep) char *text = NULL, *command = NULL;

        if (machine == NULL || !machine->registered || scope_is_twin(&credential->only_on, i))
            continue;
        command = credential_readmit_command(change->name, machine->hostname);
        if (machine->awaited)
            text = xasprintf("%s has not joined the restored cluster (after that: %s)", machine->hostname,
                             command);
        else if (is_lapsed)
            text = credential_lapsed_text(change->name, machine->hostname);
        else if (change->has_scope && strlist_has(&change->readmitted, id))
            text = xasprintf("%s has joined with a new key since it was last named, and gets the value again",
                             machine->hostname);
        if (text != NULL)
            json_array_append_new(warnings, http_json_text(text));
    }
}

static void add_job_warning(const struct credential_change *change, const struct registry_unit *unit,
                            json_t *warnings)
{
    _cleanup_(freep) char *text = NULL;

    if (change->is_new_value && unit->runs.finished == RUN_FAILED)
        text =
            xasprintf("job %s has failed, and is not repeated (fleetctl start %s)", unit->name, unit->name);
    else if (unit->requirements->job.run_once && strlist_has(&change->restarts, unit->name))
        text = xasprintf("job %s could not start before, and is started now (see fleetctl list-runs)",
                         unit->name);
    if (text != NULL)
        json_array_append_new(warnings, http_json_text(text));
}

static int answer_set(struct api_request *request, const struct credential_change *change)
{
    const struct registry *registry = api_registry(request);
    const struct registry_credential *credential = registry_credential(registry, change->name);
    json_t *json = json_object(), *units, *warnings;

    http_json_set_text(json, "name", change->name);
    json_object_set_new(json, "valueChanged", json_boolean(change->is_new_value));
    json_object_set_new(json, "machinesChanged", json_boolean(change->is_new_scope));
    if (credential != NULL)
        http_json_set_count(json, "version", credential->version);
    if (request->caller.unit[0] != '\0') /* It may not read the cluster's units and machines. */
        return api_answer_json(request, json);
    units = json_array();
    warnings = json_array();
    for (size_t i = 0; i < change->users.count && credential != NULL; i++) {
        const struct registry_unit *unit = registry_unit(registry, change->users.items[i]);

        if (unit == NULL || change->is_prefix)
            continue;
        json_array_append_new(units, user_json(request, credential, unit, change->is_new_value));
        add_job_warning(change, unit, warnings);
    }
    http_json_set_array(json, "units", units);
    http_json_set_array(json, "moves", http_json_texts(&change->moves));
    if (change->is_first)
        add_first_warnings(registry, warnings);
    add_scope_warnings(registry, change, credential, warnings);
    http_json_set_array(json, "warnings", warnings);
    return api_answer_json(request, json);
}

static int on_set(struct api_request *request, struct err *err)
{
    const struct credential_change *change = request->work;

    /* The request's id does not depend on the body, so the command may have counted as a repetition. */
    if (change->value != NULL &&
        !registry_credential_has_value(registry_credential(api_registry(request), change->name),
                                       change->value, change->size))
        return api_answer_error(request, 409,
                                "credential %s has another value now: it was changed again, or the request's "
                                "idempotency key was used before",
                                change->name);
    return answer_set(request, change);
}

static int answer_repeated(struct api_request *request, struct credential_change *change,
                           const struct registry_result *earlier)
{
    const struct registry_credential *credential = registry_credential(api_registry(request), change->name);

    change->is_new_value = credential != NULL && credential->since == earlier->version;
    change->is_new_scope = !change->is_new_value;
    return api_answer_earlier(request, on_set);
}

/* ---- PUT ---- */

static void fill_restart(const struct api_request *request, const char *name, Fleet__UnitChange *ret)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), name);

    fleet__unit_change__init(ret);
    ret->name = unit->name;
    if (unit->runs.finished == RUN_FAILED) { /* A job has no rollout. */
        ret->desired = FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
        return;
    }
    credential_fill_restart(api_registry(request), unit, ret);
    ret->canary = registry_requirements(unit, registry_wanted_content(unit))->update.canary > 0;
    ret->was_healthy = apply_is_healthy(api_registry(request), api_scheduler(request), unit);
}

static int propose_set(struct api_request *request, const struct credential_change *change)
{
    const struct registry_credential *old = registry_credential(api_registry(request), change->name);
    const size_t count = change->restarts.count;
    _cleanup_(freep) Fleet__UnitChange *changes = xcalloc(count, sizeof *changes);
    _cleanup_(freep) Fleet__UnitChange **list = xcalloc(count, sizeof(Fleet__UnitChange *));
    _cleanup_(freep) char *user = api_describe_user(request),
                          *message = xasprintf("credential %s, version %u%s%s", change->name,
                                               old != NULL ? old->version + 1 : 1,
                                               change->message[0] != '\0' ? ": " : "", change->message);
    Fleet__ChangeUnits restarts = FLEET__CHANGE_UNITS__INIT;
    Fleet__SetCredential body = FLEET__SET_CREDENTIAL__INIT;

    for (size_t i = 0; i < count; i++) {
        list[i] = &changes[i];
        fill_restart(request, change->restarts.items[i], list[i]);
    }
    restarts.changes = list;
    restarts.n_changes = count;
    restarts.user = user;
    restarts.message = message;
    body.name = (char *)change->name;
    body.value = (ProtobufCBinaryData){.len = change->size, .data = change->value};
    body.only_on = change->only_on.items;
    body.n_only_on = change->only_on.count;
    body.readmitted = change->readmitted.items;
    body.n_readmitted = change->readmitted.count;
    body.user = user;
    if (count > 0) {
        body.effect_case = FLEET__SET_CREDENTIAL__EFFECT_RESTARTS;
        body.restarts = &restarts;
    }
    return api_propose(request, &body.base, on_set);
}

static int answer_dry_run(struct api_request *request, const struct credential_change *change,
                          struct err *err)
{
    const int r = change->is_new_value ? unit_budget_take(request, change, err) : 0;
    _cleanup_(strlist_done) struct strlist uncovered = {0};
    json_t *json;

    if (r < 0)
        return r;
    if (request->caller.unit[0] == '\0') /* A unit may not read the cluster's URLs. */
        api_certificates_find_uncovered(request->api, change->name, change->value, change->size, &uncovered);
    json = json_pack("{s:s}", "name", change->name);
    http_json_set_array(json, "uncovered", http_json_texts(&uncovered));
    return api_answer_json(request, json);
}

int api_credential_put(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    struct credential_change *change = api_work_new(request, sizeof *change, credential_change_free);
    int r = credential_change_check_access(request, err);

    change->name = request->name;
    change->is_prefix = credential_is_pattern(change->name);
    if (r >= 0)
        r = credential_name_or_prefix_check(change->name, err);
    if (r >= 0)
        r = check_writable(request, err);
    if (r >= 0)
        r = credential_change_read(change, message, err);
    if (r < 0)
        return r;
    credential_add_users(api_registry(request), change->name, &change->users);
    if (api_earlier(request) != NULL && !change->is_dry_run)
        return answer_repeated(request, change, api_earlier(request));
    if (!take_turn(request, message, &change->users))
        return 0;
    r = credential_change_check(request, change, err);
    if (r < 0)
        return r;
    if (change->is_dry_run)
        return answer_dry_run(request, change, err);
    if (!change->is_new_value && !change->is_new_scope)
        return answer_set(request, change);
    r = unit_budget_take(request, change, err);
    return r < 0 ? r : propose_set(request, change);
}

/* ---- DELETE ---- */

/* Whether the unit is to be on a machine: by itself, or as a template for units that are. */
static bool is_in_use(const struct api_request *request, const char *name)
{
    return registry_wanted_state(registry_unit(api_registry(request), name)) != UNIT_STATE_INACTIVE ||
           scheduler_template_is_needed(api_scheduler(request), name);
}

static bool has_other_match(const struct credential_list *list, const char *pattern, const char *name)
{
    for (size_t i = 0; i < list->count; i++)
        if (!streq(list->items[i]->name, name) && credential_matches(pattern, list->items[i]->name))
            return true;
    return false;
}

/* Whether only patterns give the revision this credential, and it can start without it. */
static bool can_spare(const struct registry *registry, const struct credential_uses *uses, const char *name)
{
    _cleanup_(credential_list_done) struct credential_list given = {0};

    registry_credentials_for(registry, uses, &given);
    for (size_t i = 0; i < uses->count; i++) {
        const struct credential_use *use = &uses->items[i];

        if (credential_matches(use->name, name) &&
            !(credential_is_pattern(use->name) &&
              (use->has_default || has_other_match(&given, use->name, name))))
            return false;
    }
    return true;
}

static bool needs_credential(const struct api_request *request, const char *name)
{
    const struct registry *registry = api_registry(request);
    const struct registry_unit *unit = registry_unit(registry, name), *instance = unit;

    for (size_t i = 0; instance != NULL; instance = registry_rollout_instance(registry, unit, i++))
        if (!can_spare(registry, &instance->requirements->credentials, request->name))
            return true;
    return !can_spare(registry, &registry_requirements(unit, registry_wanted_content(unit))->credentials,
                      request->name);
}

static int check_unused(const struct api_request *request, const struct strlist *users, struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf names = {0};
    size_t count = 0;

    for (size_t i = 0; i < users->count; i++)
        if (is_in_use(request, users->items[i]) && needs_credential(request, users->items[i]) &&
            count++ < USERS_NAMED_MAX)
            strbuf_addf(&names, "%s%s", count > 1 ? ", " : "", users->items[i]);
    if (count > USERS_NAMED_MAX)
        strbuf_addf(&names, " and %zu more", count - USERS_NAMED_MAX);
    if (count == 0)
        return 0;
    return err_set(err, -EBUSY,
                   "it is used by %s. Change or unload these units first, or use --force: they then keep "
                   "running, but do not get it at their next start",
                   names.text);
}

static int check_removal(const struct api_request *request, const struct strlist *users, struct err *err)
{
    const struct registry_credential *credential = registry_credential(api_registry(request), request->name);
    int r;

    if (credential == NULL || credential->state == FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_REMOVED)
        return err_set(err, -ENOENT, "it does not exist");
    /* Otherwise an operator could store the credential again for all machines. */
    r = credential->only_on.count > 0 ? api_admit(request, PKI_ROLE_ADMIN, err) : 0;
    if (r < 0)
        return err_prefix(err, r, "it is limited to some machines");
    return credential_is_pattern(request->name) || streq(api_query(request, "force"), "yes")
               ? 0
               : check_unused(request, users, err);
}

int api_credential_delete(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(strlist_done) struct strlist users = {0};
    _cleanup_(freep) char *user = api_describe_user(request);
    Fleet__RemoveCredential body = FLEET__REMOVE_CREDENTIAL__INIT;
    int r;

    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, api_answer_done);
    credential_add_users(api_registry(request), request->name, &users);
    if (!take_turn(request, message, &users))
        return 0;
    r = check_writable(request, err);
    if (r >= 0)
        r = check_removal(request, &users, err);
    if (r < 0)
        return r;
    body.name = request->name;
    body.user = user;
    return api_propose(request, &body.base, api_answer_done);
}
