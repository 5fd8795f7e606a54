/* SPDX-License-Identifier: Apache-2.0 */
/* restart: restarts the units once on each machine that has them (tests/COMPATIBILITY.md §1.6.6, without
 * its faults), step by step if they have Update* options. A unit that is not stored is an error; the others
 * are still restarted. */
#include <config.h>

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/builds/builds.h"
#include "fleetctl/changes/change.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/changes/pattern_jobs.h"
#include "fleetctl/files/attach.h"
#include "fleetctl/output/output.h"
#include "fleetctl/quadlet/local_names.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/goals.h"
#include "fleetctl/wait/url_probe.h"
#include "units/name.h"

struct restart {
    struct ctl *ctl;
    struct strlist named;   /* The units of the arguments. */
    struct strlist paths;   /* The path of each unit's local file, which may not exist. */
    struct strlist matched; /* Those that only a pattern or label names. */
    struct strlist targets; /* Those that are restarted. */
    struct strlist loaded;  /* The targets that are only started. */
    struct strlist triggers;
    struct strlist notes;   /* Lines for stderr, printed with the outcome. */
    struct strlist changed; /* Local files that differ from the stored unit. */
    json_t *changes;
    json_t *before;    /* Name -> the unit's generation before. */
    json_t *revisions; /* Name -> the revision whose rollout restarts the unit. */
    json_t *paused;    /* Name -> the revision whose rollout stays paused. */
    json_t *failures;  /* Name -> why the unit is left as it is. */
    int code;
};

static void plan_reset(struct restart *m)
{
    strlist_done(&m->targets);
    strlist_done(&m->loaded);
    strlist_done(&m->triggers);
    strlist_done(&m->notes);
    strlist_done(&m->changed);
    json_decref(m->changes);
    m->changes = json_array();
    json_decref(m->before);
    m->before = json_object();
    m->code = CTL_EXIT_DONE;
}

static void restart_done(struct restart *m)
{
    plan_reset(m);
    json_decref(m->changes);
    json_decref(m->before);
    json_decref(m->revisions);
    json_decref(m->paused);
    json_decref(m->failures);
    strlist_done(&m->named);
    strlist_done(&m->paths);
    strlist_done(&m->matched);
}

/* 'done': an earlier request of this command has restarted the unit. */
static void plan_target(struct restart *m, const char *name, const json_t *unit, bool done)
{
    const bool global = cluster_units_is_global(unit);

    if (!cluster_units_add_replicas(unit, &m->targets) && !strlist_has(&m->targets, name))
        strlist_add(&m->targets, name);
    if (!done) {
        json_object_set(m->before, name, json_object_get(unit, "generation"));
        json_array_append_new(m->changes, json_pack("{s:s, s:b}", "name", name, "restart", 1));
    }
    if (streq(ctl_api_text(unit, "desiredState"), "loaded")) {
        strlist_add(&m->loaded, name);
        strlist_take(&m->notes, xasprintf("Unit(%s) already loaded, starting.", name));
    }
    if (global || m->ctl->options.no_block)
        strlist_take(&m->triggers, xasprintf("Triggered %sunit %s restart", global ? "global " : "", name));
}

/* Notes a local file that differs from the stored unit or template, once: a user who has edited it most
 * likely expects the restart to use it. */
static void compare_file(struct restart *m, const char *path, const json_t *unit)
{
    const char *name = ctl_api_text(unit, "name");
    _cleanup_(freep) char *template_path = local_names_template_path(path);
    _cleanup_(local_file_freep) struct local_file *source = NULL;

    if (files_read_and_build(m->ctl, path, name, BUILDS_CHECK, &source, NULL) == -ENOENT && source == NULL &&
        template_path != NULL)
        files_read_and_build(m->ctl, template_path, name, BUILDS_CHECK, &source, NULL);
    if (source == NULL || cluster_units_has_hash(unit, source->hash) ||
        strlist_has(&m->changed, source->path))
        return;
    strlist_add(&m->changed, source->path);
    strlist_take(&m->notes, xasprintf("WARNING: Unit %s in registry differs from local unit file %s. The "
                                      "stored version is restarted; use \"fleetctl apply\" to update it.",
                                      name, source->path));
}

static int plan_unit(struct restart *m, struct cluster_units *stored, const char *name, const char *path,
                     bool done, struct err *err)
{
    const json_t *unit;
    int r = cluster_units_get(stored, name, &unit, err);

    if (r < 0)
        return r;
    if (unit == NULL) {
        m->code = CTL_EXIT_NO_UNIT;
        strlist_take(&m->notes, xasprintf("Unit %s not found", name));
    } else if (!streq(ctl_api_text(unit, "desiredState"), "inactive")) {
        plan_target(m, name, unit, done);
        compare_file(m, path, unit);
    } else if (ctl_api_text(unit, "result")[0] != '\0' && !strlist_has(&m->matched, name)) {
        strlist_take(&m->notes, xasprintf("Job %s has ended (%s): \"fleetctl start %s\" runs it again", name,
                                          ctl_api_text(unit, "result"), name));
    } else if (!strlist_has(&m->matched, name)) { /* A pattern matches only units that can be restarted. */
        strlist_take(&m->notes,
                     xasprintf("Unable to restart unit %s in state inactive (use fleetctl start)", name));
    }
    return 0;
}

static int resolve(struct restart *m, const struct strlist *args, struct err *err)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    int r = cluster_units_init(&stored, m->ctl, args->count, err);

    for (size_t i = 0; i < args->count && r == 0; i++) {
        const bool choice = cluster_units_is_choice(m->ctl, args->items[i]);
        _cleanup_(strlist_done) struct strlist found = {0};

        r = cluster_units_resolve(&stored, args->items[i], &found, err);
        if (r == 0 && found.count == 0)
            cluster_units_say_none(m->ctl, args->items[i]);
        if (r == 0)
            r = cluster_units_add_members(&stored, &found, err);
        if (r == 0)
            r = pattern_jobs_skip(&stored, args->items[i], PATTERN_RESTART, &found, NULL, err);
        for (size_t j = 0; j < found.count; j++) {
            if (strlist_has(&m->named, found.items[j]))
                continue;
            strlist_add(&m->named, found.items[j]);
            strlist_take(&m->paths, local_names_path(choice || j > 0 ? found.items[j] : args->items[i]));
            if (choice)
                strlist_add(&m->matched, found.items[j]);
        }
    }
    return r;
}

/* Finds the replicas that are restarted with their template. A restart of their own would take all of them
 * down at once. */
static int find_replicas(const struct restart *m, struct cluster_units *stored, struct strlist *ret,
                         struct err *err)
{
    int r = 0;

    for (size_t i = 0; i < m->named.count && r >= 0; i++) {
        const json_t *unit = NULL;

        if (unit_name_is_template(m->named.items[i]))
            r = cluster_units_get(stored, m->named.items[i], &unit, err);
        if (r >= 0 && unit != NULL)
            cluster_units_add_replicas(unit, ret);
    }
    return r;
}

static int plan(struct restart *m, const json_t *generations, struct err *err)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist replicas = {0};
    int r = cluster_units_init(&stored, m->ctl, m->named.count, err);

    plan_reset(m);
    if (r == 0)
        r = find_replicas(m, &stored, &replicas, err);
    for (size_t i = 0; i < m->named.count && r == 0; i++)
        if (!strlist_has(&replicas, m->named.items[i]))
            r = plan_unit(m, &stored, m->named.items[i], m->paths.items[i],
                          json_object_get(generations, m->named.items[i]) != NULL, err);
    return r;
}

/* Sends the restarts. After a conflict, the parts that were applied are not sent again. */
static int commit(struct restart *m, json_t *generations, struct err *err)
{
    _cleanup_(json_decrefp) json_t *replies = json_array(), *more = json_object();
    int r;

    if (m->ctl->options.at_once)
        json_object_set_new(more, "allAtOnce", json_true());
    for (struct retry retry = {0};;) {
        *err = (struct err){0};
        r = plan(m, generations, err);
        if (r == 0) {
            struct change_request c = {.units = m->changes, .more = more, .replies = replies};

            r = change_send(m->ctl->api, &c, err);
            change_warn_of_others(replies);
            change_collect(replies, "generation", generations);
            change_collect(replies, "revision", m->revisions);
            change_collect(replies, "pausedRevision", m->paused);
            JSON_FOREACH (unit, replies)
                json_object_set(m->failures, ctl_api_text(unit, "name"), json_object_get(unit, "failure"));
        }
        if (!change_try_again(&retry, r))
            return r;
    }
}

/* Detects an older leader, which accepts the request but does not know its content. */
static int check_taken(const struct restart *m, const json_t *generations, struct err *err)
{
    const char *name;
    json_t *before;

    json_object_foreach (m->before, name, before) {
        if (ctl_api_number(generations, name) <= json_integer_value(before))
            return err_set(err, -ENOTSUP,
                           "unit %s was not restarted: the leader's fleetd is too old; upgrade it", name);
    }
    return 0;
}

/* Whether a rollout restarts this unit, itself or as a replica. */
static bool is_rolled(const struct restart *m, const char *name)
{
    _cleanup_(freep) char *template = unit_name_template(name);

    return json_object_get(m->revisions, name) != NULL ||
           (template != NULL && json_object_get(m->revisions, template) != NULL);
}

static void say_paused(const struct restart *m)
{
    const char *name;
    json_t *revision;

    json_object_foreach (m->paused, name, revision) {
        print_error("The rollout of unit %s stays paused at revision %" JSON_INTEGER_FORMAT
                    " (to continue: fleetctl resume %s)",
                    name, json_integer_value(revision), name);
    }
}

/* Names the units that the cluster has left as they are. That is no error for a unit that a pattern matches.
 */
static void say_failures(struct restart *m)
{
    const char *name;
    json_t *failure;

    json_object_foreach (m->failures, name, failure) {
        print_error("Unit %s", ctl_api_text(m->failures, name));
        strlist_remove(&m->targets, name);
        json_object_del(m->revisions, name);
        if (!strlist_has(&m->matched, name))
            m->code = CTL_EXIT_FAILED;
    }
}

static int follow(struct restart *m, const json_t *generations)
{
    _cleanup_(strlist_done) struct strlist done = {0}, at_once = {0};
    _cleanup_(goals_done) struct goals goals = {0};
    int code = CTL_EXIT_DONE, later;
    const char *name;
    json_t *revision;

    for (size_t i = 0; i < m->notes.count; i++)
        print_error("%s", m->notes.items[i]);
    say_paused(m);
    say_failures(m);
    for (size_t i = 0; i < m->triggers.count; i++)
        print_line("%s", m->triggers.items[i]);
    fflush(stdout);
    if (m->ctl->options.no_block)
        return m->code;
    goals_init(&goals, m->ctl, ROLLOUT_KIND_RESTART);
    json_object_foreach (m->revisions, name, revision)
        goals_add_rollout(&goals, name, json_integer_value(revision));
    for (size_t i = 0; i < m->targets.count; i++)
        if (!is_rolled(m, m->targets.items[i]))
            strlist_add(&at_once, m->targets.items[i]);
    if (at_once.count > 0 || m->targets.count == 0)
        code = wait_for_units(m->ctl, WAIT_RESTART, &at_once, generations, &done);
    for (size_t i = 0; i < done.count; i++)
        if (!strlist_has(&m->loaded, done.items[i]) && !output_is_seen_together())
            print_error("Unit(%s) was restarted.", done.items[i]);
    if (code == CTL_EXIT_INTERRUPTED)
        return code;
    for (size_t i = 0; i < done.count; i++)
        goals_add(&goals, GOAL_RESTARTED, done.items[i]);
    later = goals_wait(&goals, CTL_EXIT_DONE);
    code = later > code ? later : code; /* A unit that may run on a silent machine outranks a failure. */
    return code != CTL_EXIT_DONE ? code : m->code;
}

int verb_restart(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(restart_done) struct restart m = {
        .ctl = ctl, .revisions = json_object(), .paused = json_object(), .failures = json_object()};
    _cleanup_(json_decrefp) json_t *generations = json_object();
    struct err err = {0};
    int r = resolve(&m, args, &err);

    if (r == 0)
        url_probe_before(ctl, &m.named);
    if (r == 0)
        r = commit(&m, generations, &err);
    if (r == 0)
        r = check_taken(&m, generations, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error restarting units");
    return follow(&m, generations);
}
