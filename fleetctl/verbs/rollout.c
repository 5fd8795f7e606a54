/* SPDX-License-Identifier: Apache-2.0 */
/* pause and resume, and the steps that they share with rollback. */
#include <config.h>

#include "fleetctl/verbs/rollout.h"

#include "base/cleanup.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/labels.h"
#include "fleetctl/output/output.h"
#include "fleetctl/quadlet/stored_names.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/url_probe.h"

static const char *const step_words[] = {
    [ROLLOUT_STEP_PAUSE] = "pause", [ROLLOUT_STEP_RESUME] = "resume", [ROLLOUT_STEP_BACK] = "rollback"};

/* Whether the step makes sense for the unit. Only a pattern or label leaves out the others: for a unit that
 * is named, the cluster says what is wrong. */
static bool is_meant(const struct ctl *ctl, enum rollout_step step, const json_t *rollout)
{
    const char *state = ctl_api_text(rollout, "state");

    if (step == ROLLOUT_STEP_PAUSE)
        return streq(state, "running");
    if (step == ROLLOUT_STEP_RESUME)
        return streq(state, "paused");
    return ctl_api_number(rollout, "revision") > 1 && !streq(state, "failed") &&
           (ctl->options.to > 0 || !json_is_false(json_object_get(rollout, "canRollBack")));
}

/* A job or a stopped unit gets a release without a rollout, so the rollback of a pattern leaves it out. */
static void warn_of_kept_releases(struct ctl *ctl, const char *arg, const json_t *rollouts,
                                  const struct strlist *tags)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist all = {0};
    struct err err = {0};
    int r = cluster_units_init(&stored, ctl, 0, &err);

    if (r == 0)
        r = cluster_units_resolve(&stored, arg, &all, &err);
    for (size_t i = 0; i < all.count && r == 0; i++) {
        const char *name = all.items[i];
        const json_t *unit = NULL;

        r = cluster_units_get(&stored, name, &unit, &err);
        if (strlist_has(tags, ctl_api_text(unit, "release")) && json_object_get(unit, "replicaOf") == NULL &&
            !is_meant(ctl, ROLLOUT_STEP_BACK, ctl_api_find(rollouts, "name", name)))
            print_warning("%s keeps the release %s, because it has no rollout to roll back; to change all "
                          "units, release the previous tag",
                          name, ctl_api_text(unit, "release"));
    }
    if (r < 0)
        print_warning("cannot tell which units keep their release: %s", err_text(&err, r));
}

static void add_choice(struct ctl *ctl, char *arg, enum rollout_step step, const json_t *rollouts,
                       struct strlist *names)
{
    const struct strlist args = {.items = &arg, .count = 1};
    _cleanup_(strlist_done) struct strlist tags = {0};
    bool found = false;

    JSON_FOREACH (rollout, rollouts) {
        const char *name = ctl_api_text(rollout, "name");

        if (!(cluster_units_matches(&args, name) || application_has(ctl, arg, name)) ||
            !cluster_units_has_labels(ctl, rollout) || !is_meant(ctl, step, rollout))
            continue;
        found = true;
        if (!strlist_has(names, name))
            strlist_add(names, name);
        if (step == ROLLOUT_STEP_BACK && ctl_api_text(rollout, "release")[0] != '\0')
            strlist_add(&tags, ctl_api_text(rollout, "release"));
    }
    if (tags.count > 0)
        warn_of_kept_releases(ctl, arg, rollouts, &tags);
    if (!found) {
        _cleanup_(freep) char *text = cluster_units_choice_text(ctl, arg);

        print_error("No unit that matches %s has a rollout to %s", text,
                    step == ROLLOUT_STEP_BACK ? "roll back" : step_words[step]);
    }
}

/* A pod's containers go with it, as far as the step makes sense for them. Their revisions may have other
 * numbers, so --to must name them. */
static int add_pod_members(struct ctl *ctl, enum rollout_step step, struct strlist *names)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist all = {0};
    struct err err = {0};
    int r = cluster_units_init(&stored, ctl, names->count, &err);

    strlist_copy(&all, names);
    if (r == 0)
        r = cluster_units_add_members(&stored, &all, &err);
    if (r == 0 && ctl->options.to > 0 && all.count > names->count)
        return ctl_error(
            "Error: --to would not roll back the pod's container %s: name the pod and its containers if "
            "their revisions have the same number (fleetctl history), or apply the earlier files",
            all.items[names->count]);
    for (size_t i = names->count; i < all.count && r == 0; i++) {
        _cleanup_(json_decrefp) json_t *rollout = NULL;

        r = ctl_api_get(ctl->api, "rollouts", all.items[i], &rollout, &err);
        if (r == 0 && is_meant(ctl, step, rollout))
            strlist_add(names, all.items[i]);
    }
    return r < 0 ? ctl_fail(&err, r, "Error retrieving units") : CTL_EXIT_DONE;
}

int rollout_find_units(struct ctl *ctl, const struct strlist *args, enum rollout_step step,
                       struct strlist *names)
{
    _cleanup_(json_decrefp) json_t *rollouts = NULL;
    _cleanup_(freep) char *path = labels_path(ctl, "rollouts");
    struct err err = {0};

    for (size_t i = 0; i < args->count; i++) {
        if (!cluster_units_is_choice(ctl, args->items[i])) {
            strlist_take(names, stored_names_unit(ctl, args->items[i]));
            continue;
        }
        if (rollouts == NULL) {
            const int r = ctl_read_all(ctl, path, "rollouts", true, &rollouts, &err);

            if (r < 0)
                return ctl_fail(&err, r, "Error retrieving rollouts");
        }
        add_choice(ctl, args->items[i], step, rollouts, names);
    }
    return add_pod_members(ctl, step, names);
}

static const char *advice(enum rollout_step step)
{
    return step == ROLLOUT_STEP_BACK ? " (fleetctl history lists the revisions for --to)"
                                     : " (fleetctl list-rollouts shows the states)";
}

static int post(struct ctl *ctl, const struct strlist *names, enum rollout_step step, json_t *body,
                json_t **ret)
{
    struct err err = {0};
    int r;

    json_object_set_new(body, "units", ctl_api_array(names));
    json_object_set_new(body, "action", json_string(step_words[step]));
    if (ctl->options.message != NULL)
        json_object_set_new(body, "message", json_string(ctl->options.message));
    if (ctl->options.to > 0)
        json_object_set_new(body, "toRevision", json_integer(ctl->options.to));
    if (ctl->options.force)
        json_object_set_new(body, "force", json_true());
    if (step == ROLLOUT_STEP_BACK)
        json_object_set_new(body, "warnings", json_true());
    if (step != ROLLOUT_STEP_PAUSE)
        json_object_set_new(body, "group", json_true());
    r = ctl_api_call(ctl->api, "POST", "rollouts", body, 0, ret, &err);
    if (r == 0)
        return CTL_EXIT_DONE;
    print_error("Error: %s: %s%s", step_words[step], err_text(&err, r), r == -EINVAL ? advice(step) : "");
    return r == -ENOENT ? CTL_EXIT_NO_UNIT : CTL_EXIT_FAILED;
}

int rollout_plan_rollback(struct ctl *ctl, const struct strlist *names, json_t **ret)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:b}", "dryRun", true);

    return post(ctl, names, ROLLOUT_STEP_BACK, body, ret);
}

void rollout_print_warnings(const json_t *response)
{
    JSON_FOREACH (warning, json_object_get(response, "warnings"))
        if (json_is_string(warning))
            print_warning("%s", json_string_value(warning));
}

int rollout_change(struct ctl *ctl, struct strlist *names, enum rollout_step step, json_t *statement)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:O*}", "source", statement), *reply = NULL;
    const int code = post(ctl, names, step, body, &reply);

    JSON_FOREACH (name, json_object_get(reply, step == ROLLOUT_STEP_RESUME ? "resumed" : "alsoRolledBack"))
        if (json_is_string(name) && !strlist_has(names, json_string_value(name))) {
            print_line("The rollout of %s is %s, too", json_string_value(name),
                       step == ROLLOUT_STEP_RESUME ? "resumed" : "rolled back");
            strlist_add(names, json_string_value(name));
        }
    rollout_print_warnings(reply);
    return code;
}

int rollout_add_goals(struct goals *goals, const char *name, json_int_t *revision)
{
    if (*revision == 0) {
        _cleanup_(json_decrefp) json_t *rollout = NULL;
        struct err err = {0};
        const int r = ctl_api_get(goals->ctl->api, "rollouts", name, &rollout, &err);

        if (r < 0)
            return ctl_fail(&err, r, "Error retrieving the rollout of %s", name);
        *revision = ctl_api_number(rollout, "revision");
    }
    goals_add_rollout(goals, name, *revision);
    goals_add(goals, GOAL_PUBLISHED, name);
    return CTL_EXIT_DONE;
}

int verb_pause(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    int code = rollout_find_units(ctl, args, ROLLOUT_STEP_PAUSE, &names);

    if (code == CTL_EXIT_DONE && names.count > 0)
        code = rollout_change(ctl, &names, ROLLOUT_STEP_PAUSE, NULL);
    for (size_t i = 0; i < names.count && code == CTL_EXIT_DONE; i++)
        print_line("The rollout of %s is paused", names.items[i]);
    return code;
}

int verb_resume(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(goals_done) struct goals goals = {0};
    int code = rollout_find_units(ctl, args, ROLLOUT_STEP_RESUME, &names);

    if (code != CTL_EXIT_DONE || names.count == 0)
        return code;
    url_probe_before(ctl, &names);
    code = rollout_change(ctl, &names, ROLLOUT_STEP_RESUME, NULL);
    if (code != CTL_EXIT_DONE || ctl->options.no_block)
        return code;
    goals_init(&goals, ctl, ROLLOUT_KIND_UPDATE);
    for (size_t i = 0; i < names.count && code == CTL_EXIT_DONE; i++)
        code = rollout_add_goals(&goals, names.items[i], &(json_int_t){0});
    return code == CTL_EXIT_DONE ? goals_wait(&goals, code) : code;
}
