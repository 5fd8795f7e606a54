/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/overview/activity.h"

#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/wait/unit_report.h"
#include "units/active_state.h"
#include "units/name.h"
#include "units/requirements.h"

/* What a unit does, in the order of the line "Units:". */
enum activity {
    ACTIVITY_RUNNING,
    ACTIVITY_STARTING,
    ACTIVITY_WAITING,
    ACTIVITY_FAILED,
    ACTIVITY_FINISHED,
    ACTIVITY_STOPPED,
    ACTIVITY_INACTIVE,
    ACTIVITY_COUNT
};

static enum activity reported_activity(const json_t *state)
{
    const char *active = ctl_api_text(state, "systemdActiveState");

    if (unit_report_has_failed(state))
        return ACTIVITY_FAILED;
    if (active_state_is_active_or_reloading(active_state_from_string(active)) ||
        streq(active, "deactivating"))
        return ACTIVITY_RUNNING;
    if (streq(active, "activating"))
        return ACTIVITY_STARTING;
    return streq(ctl_api_text(state, "result"), "done") ? ACTIVITY_FINISHED : ACTIVITY_WAITING;
}

/* The reports of lost and missing machines are outdated. */
static bool is_current(const struct overview *o, const json_t *state)
{
    const char *word = ctl_api_text(json_object_get(o->by_id, ctl_api_text(state, "machineID")), "state");

    return !streq(word, "lost") && !streq(word, "missing");
}

/* Returns the names of the units that have a problem about a failure; NULL: the problems are incomplete. */
static json_t *collect_failures(const struct overview *o)
{
    json_t *names;

    if (!ctl_api_flag(o->problems, "settled") || ctl_api_number(o->problems, "leftOut") > 0)
        return NULL;
    names = json_object();
    JSON_FOREACH (problem, json_object_get(o->problems, "problems"))
        if (streq(ctl_api_text(problem, "kind"), "unit-failed") ||
            streq(ctl_api_text(problem, "kind"), "run-failed"))
            json_object_set_new(names, ctl_api_text(problem, "unit"), json_true());
    return names;
}

const char *overview_planned_absence(const json_t *machine)
{
    if (streq(ctl_api_text(machine, "reboot"), "rebooting"))
        return "rebooting";
    return streq(ctl_api_text(machine, "state"), "shutting-down") ? "shutting down" : NULL;
}

/* The problem no-leader names the units that this host's lease keeps stopped. */
static bool is_stopped_by_lease(const struct overview *o, const json_t *state)
{
    const json_t *problem = json_array_get(json_object_get(o->problems, "problems"), 0);

    return streq(ctl_api_text(problem, "kind"), "no-leader") &&
           ctl_api_contains(json_object_get(problem, "affectedUnits"), json_object_get(state, "name"));
}

/* With RemainAfterExit=, a container that has exited with 0 stays active. */
static bool is_finished_container(const struct overview *o, const json_t *state)
{
    const json_t *unit = json_object_get(o->by_name, ctl_api_text(state, "name"));
    _cleanup_(requirements_freep) struct requirements *r = NULL;

    if (unit == NULL || !streq(ctl_api_text(state, "systemdSubState"), "exited"))
        return false;
    r = cluster_units_requirements(unit, NULL);
    return r->quadlet != NULL && !r->job.ends;
}

/* systemd also calls a unit "failed" if its process has exited with an error at a stop. So for a unit that is
 * not launched, the leader's problems decide. */
static enum activity judged_activity(const struct overview *o, const json_t *failures, const json_t *state)
{
    const char *name = ctl_api_text(state, "name");
    const enum activity activity = reported_activity(state);

    if (is_stopped_by_lease(o, state))
        return ACTIVITY_WAITING;
    if (activity == ACTIVITY_RUNNING && is_finished_container(o, state))
        return ACTIVITY_FINISHED;
    if (activity == ACTIVITY_FINISHED &&
        overview_planned_absence(json_object_get(o->by_id, ctl_api_text(state, "machineID"))) != NULL)
        return ACTIVITY_WAITING; /* The shutdown has stopped it. */
    return activity == ACTIVITY_FAILED && failures != NULL && json_object_get(failures, name) == NULL &&
                   !streq(ctl_api_text(json_object_get(o->by_name, name), "desiredState"), "launched")
               ? ACTIVITY_FINISHED
               : activity;
}

/* Returns name -> enum activity. A failure on one machine counts; otherwise the most active machine does. */
static json_t *collect_activities(const struct overview *o)
{
    _cleanup_(json_decrefp) json_t *failures = collect_failures(o);
    json_t *activities = json_object();

    JSON_FOREACH (item, o->states) {
        const json_t *old = json_object_get(activities, ctl_api_text(item, "name"));
        const enum activity now = judged_activity(o, failures, item),
                            before = (enum activity)json_integer_value(old);

        if (is_current(o, item) &&
            (old == NULL || now == ACTIVITY_FAILED || (before != ACTIVITY_FAILED && now < before)))
            json_object_set_new(activities, ctl_api_text(item, "name"), json_integer(now));
    }
    return activities;
}

static enum activity activity_of(const json_t *unit, const json_t *activities)
{
    const json_t *known = json_object_get(activities, ctl_api_text(unit, "name"));
    const enum activity reported =
        known != NULL ? (enum activity)json_integer_value(known) : ACTIVITY_WAITING;
    const char *desired = ctl_api_text(unit, "desiredState");

    if (ctl_api_text(unit, "result")[0] != '\0')
        return unit_report_is_failed_job(unit) ? ACTIVITY_FAILED : ACTIVITY_FINISHED;
    if (streq(desired, "launched") || (reported != ACTIVITY_WAITING && reported != ACTIVITY_FINISHED))
        return reported;
    return streq(desired, "loaded") ? ACTIVITY_STOPPED : ACTIVITY_INACTIVE;
}

json_t *overview_count_units(const struct overview *o)
{
    static const char *const words[ACTIVITY_COUNT] = {"running",  "starting", "waiting", "failed",
                                                      "finished", "stopped",  "inactive"};
    _cleanup_(json_decrefp) json_t *activities = collect_activities(o);
    size_t i, counts[ACTIVITY_COUNT] = {0};
    json_t *json = json_object();
    const json_t *unit;

    json_array_foreach (o->units, i, unit)
        if (!unit_name_is_template(ctl_api_text(unit, "name")))
            counts[activity_of(unit, activities)]++;
    for (i = 0; i < ACTIVITY_COUNT; i++)
        json_object_set_new(json, words[i], json_integer((json_int_t)counts[i]));
    return json;
}

json_t *overview_waiting_units(const struct overview *o)
{
    _cleanup_(json_decrefp) json_t *activities = collect_activities(o);
    json_t *names = json_object();

    JSON_FOREACH (unit, o->units)
        if (!unit_name_is_template(ctl_api_text(unit, "name")) &&
            activity_of(unit, activities) == ACTIVITY_WAITING)
            json_object_set_new(names, ctl_api_text(unit, "name"), json_true());
    return names;
}

/* ---- templates ---- */

bool overview_lacks_machine(const json_t *unit)
{
    return !streq(ctl_api_text(unit, "desiredState"), "inactive") &&
           ctl_api_text(unit, "machineID")[0] == '\0' && json_object_get(unit, "replicas") == NULL &&
           !cluster_units_is_global(unit);
}

static void add_to(json_t *object, const char *key, json_int_t count)
{
    json_object_set_new(object, key, json_integer(ctl_api_number(object, key) + count));
}

/* Returns name -> on how many machines the unit is "reported", "active" and "finished". */
static json_t *count_copies(const struct overview *o)
{
    json_t *copies = json_object();

    JSON_FOREACH (state, o->states) {
        const char *name = ctl_api_text(state, "name"), *active = ctl_api_text(state, "systemdActiveState");

        if (!unit_name_is_instance(name) || !is_current(o, state) ||
            ctl_api_text(state, "skipped")[0] != '\0')
            continue;
        if (json_object_get(copies, name) == NULL)
            json_object_set_new(copies, name, json_object());
        add_to(json_object_get(copies, name), "reported", 1);
        add_to(json_object_get(copies, name), "active",
               active_state_is_active_or_reloading(active_state_from_string(active)));
        add_to(json_object_get(copies, name), "finished", reported_activity(state) == ACTIVITY_FINISHED);
    }
    return copies;
}

static json_t *row_of(json_t *rows, const char *template)
{
    if (json_object_get(rows, template) == NULL)
        json_object_set_new(rows, template,
                            json_pack("{s:s,s:i,s:i}", "name", template, "wanted", 0, "active", 0));
    return json_object_get(rows, template);
}

/* An instance counts once, unless it is global. One with Type=oneshot counts as active when it has succeeded.
 */
static void count_instance(const json_t *unit, const json_t *copies, json_t *rows)
{
    _cleanup_(requirements_freep) struct requirements *r = cluster_units_requirements(unit, NULL);
    _cleanup_(freep) char *template = unit_name_template(ctl_api_text(unit, "name"));
    const json_int_t active =
        ctl_api_number(copies, "active") + (r->job.ends ? ctl_api_number(copies, "finished") : 0);

    if (r->job.run_once)
        return;
    add_to(row_of(rows, template), "wanted", r->global ? ctl_api_number(copies, "reported") : 1);
    add_to(row_of(rows, template), "active", r->global ? active : active > 0);
}

json_t *overview_count_instances(const struct overview *o)
{
    _cleanup_(json_decrefp) json_t *copies = count_copies(o), *rows = json_object();
    json_t *list = json_array(), *item;
    const char *key;
    size_t i;

    json_array_foreach (o->units, i, item) {
        const char *name = ctl_api_text(item, "name");

        if (!streq(ctl_api_text(item, "desiredState"), "launched"))
            continue;
        if (unit_name_is_instance(name))
            count_instance(item, json_object_get(copies, name), rows);
        else if (unit_name_is_template(name) && !cluster_units_is_job(item))
            row_of(rows, name);
    }
    json_object_foreach (rows, key, item)
        json_array_append(list, item);
    return list;
}
