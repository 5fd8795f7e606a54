/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/run/model.h"

#include <errno.h>

#include "base/alloc.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/quadlet/compose_record.h"
#include "fleetctl/quadlet/stored_names.h"
#include "units/name.h"

/* An active unit is in a crash loop if it has CRASH_RESTARTS restarts, the last one within CRASH_AGE_S. */
#define CRASH_RESTARTS 2
#define CRASH_AGE_S    5

static int read_unit(struct ctl *ctl, const char *name, json_t **ret, struct err *err)
{
    const int r = ctl_api_get(ctl->api, "units", name, ret, err);

    return r < 0 ? err_prefix(err, r, "%s", name) : 0;
}

static int find_unit(struct ctl *ctl, const char *arg, json_t **ret, struct err *err)
{
    _cleanup_(freep) char *name = stored_names_unit(ctl, arg), *template = NULL;
    const int r = read_unit(ctl, name, ret, err);
    const char *suffix = strrchr(name, '.');

    if (r != -ENOENT || strchr(name, '@') != NULL)
        return r;
    template = xasprintf("%.*s@%s", (int)(suffix - name), name, suffix);
    return ctl_api_get(ctl->api, "units", template, ret, NULL) == 0 ? 0 : r;
}

/* Replaces a template in *unit by its first replica, if it has one. */
static int choose_replica(struct ctl *ctl, json_t **unit, struct err *err)
{
    const json_t *replicas = json_object_get(*unit, "replicaUnits");
    const char *first = json_string_value(json_array_get(replicas, 0));
    _cleanup_(requirements_freep) struct requirements *rules = cluster_units_requirements(*unit, first);
    json_t *replica = NULL;
    int r;

    if (first == NULL)
        return 0;
    if (json_array_size(replicas) > 1 && run_like_writes_data(rules) && !rules->state.is_concurrent)
        return err_set(err, -EINVAL, "each replica of %s has its own data: name one, as in --like=%s",
                       ctl_api_text(*unit, "name"), first);
    r = read_unit(ctl, first, &replica, err);
    if (r < 0)
        return r;
    json_decref(*unit);
    *unit = replica;
    return 0;
}

static enum model_activity activity_of(const json_t *state)
{
    const char *active = ctl_api_text(state, "systemdActiveState"),
               *sub = ctl_api_text(state, "systemdSubState");
    const bool has_just_restarted = ctl_api_number(state, "restarts") >= CRASH_RESTARTS &&
                                    ctl_api_number(state, "restartedSecondsAgo") <= CRASH_AGE_S;

    if (streq(sub, "exited"))
        return MODEL_STOPPED;
    if (streq(active, "inactive"))
        return MODEL_WAITING;
    if (streq(active, "failed") || strstr(sub, "auto-restart") != NULL || has_just_restarted)
        return MODEL_CRASHING;
    return MODEL_RUNNING;
}

/* A unit that should run counts as running until its machine says otherwise. */
static int read_activity(struct ctl *ctl, const json_t *unit, struct run_model *model, struct err *err)
{
    const bool is_launched = streq(ctl_api_text(unit, "desiredState"), "launched");
    _cleanup_(json_decrefp) json_t *reply = NULL;
    const int r = ctl_api_query(ctl->api, "state?unitName=", model->name, &reply, err);
    const json_t *states = json_object_get(reply, "states");

    model->activity = record_has(model->file, RECORD_SCHEDULED, "yes") ? MODEL_WAITING : MODEL_STOPPED;
    if (is_launched && json_array_size(states) == 0)
        model->activity = MODEL_RUNNING;
    JSON_FOREACH (state, states) {
        const enum model_activity activity = activity_of(state);

        if (activity > model->activity && (is_launched || activity == MODEL_RUNNING))
            model->activity = activity;
    }
    return r;
}

static int read_place(struct ctl *ctl, const json_t *unit, struct run_model *model, struct err *err)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;
    const int r = ctl_api_query(ctl->api, "homes?unit=", model->name, &reply, err);
    const json_t *home = json_array_get(json_object_get(reply, "homes"), 0);

    model->has_home = home != NULL;
    model->is_placed = ctl_api_text(unit, "machineID")[0] != '\0';
    model->machine_id = xstrdup(ctl_api_text(home ?: unit, "machineID"));
    model->hostname = xstrdup(ctl_known_hostname(ctl, model->machine_id));
    return r;
}

static int read_pod(struct ctl *ctl, const struct quadlet_companion *pod, struct run_model *model,
                    struct err *err)
{
    _cleanup_(freep) char *file = unit_name_instance(pod->file, pod->instance ?: "");
    _cleanup_(json_decrefp) json_t *unit = NULL;
    int r;

    model->pod_name = stored_names_unit(ctl, file);
    r = read_unit(ctl, model->pod_name, &unit, err);
    if (r == 0)
        model->pod = cluster_units_options(unit);
    return r;
}

static int read_container(struct ctl *ctl, const json_t *unit, struct run_model *model, struct err *err)
{
    _cleanup_(quadlet_freep) struct quadlet *quadlet = quadlet_new(model->file, model->name);
    int r;

    if (quadlet == NULL && json_object_get(unit, "quadletFile") != NULL)
        return err_set(err, -EACCES, "this needs the role operator: a releaser cannot read a unit's file");
    if (quadlet == NULL || quadlet->kind != QUADLET_CONTAINER)
        return 0;
    model->digest = xstrdup(ctl_api_text(unit, "imageDigest"));
    JSON_FOREACH (id, json_object_get(unit, "imageResolvedBy"))
        strlist_add(&model->resolvers, json_string_value(id) ?: "");
    r = read_place(ctl, unit, model, err) ?: read_activity(ctl, unit, model, err);
    return r < 0 || quadlet_pod(quadlet) == NULL ? r : read_pod(ctl, quadlet_pod(quadlet), model, err);
}

int run_model_read(struct ctl *ctl, const char *arg, struct run_model *ret, struct err *err)
{
    _cleanup_(json_decrefp) json_t *unit = NULL;
    int r = find_unit(ctl, arg, &unit, err) ?: choose_replica(ctl, &unit, err);

    if (r == 0) {
        ret->name = unit_name_instance(ctl_api_text(unit, "name"), "1");
        ret->file = cluster_units_options(unit);
        r = read_container(ctl, unit, ret, err);
    }
    return r < 0 ? err_prefix(err, r, "--like") : 0;
}
