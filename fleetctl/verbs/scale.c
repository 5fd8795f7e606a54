/* SPDX-License-Identifier: Apache-2.0 */
/* scale: how many replicas templates have from now on. */
#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_set.h"
#include "base/parse.h"
#include "base/times.h"
#include "fleetctl/changes/change.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/output.h"
#include "fleetctl/quadlet/stored_names.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/remaining.h"
#include "fleetctl/wait/rollout.h"
#include "fleetctl/wait/wait.h"
#include "units/name.h"
#include "units/quadlet/compose_lines.h"
#include "units/requirements.h"

struct scaling {
    struct ctl *ctl;
    struct strlist templates;
    json_t *changes;
    struct strlist before, after; /* All replicas of these templates, before and after the change. */
    struct strlist loaded;        /* The replicas in 'after' whose template is stopped. */
    struct strlist unchanged;     /* The replicas of templates that had their number already. */
    int code;                     /* The worst exit code so far. */
};

static void scaling_done(struct scaling *s)
{
    strlist_done(&s->templates);
    strlist_done(&s->before);
    strlist_done(&s->after);
    strlist_done(&s->loaded);
    strlist_done(&s->unchanged);
    json_decref(s->changes);
}

static bool is_from_compose(struct ctl *ctl, const char *name)
{
    _cleanup_(json_decrefp) json_t *unit = NULL;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    if (ctl_api_get(ctl->api, "units", name, &unit, NULL) < 0)
        return false;
    file = cluster_units_options(unit);
    return unit_file_is_from_compose(file);
}

/* The user may not know that a service with replicas is a template. */
static bool is_compose_service(struct ctl *ctl, const char *name)
{
    _cleanup_(freep) char *template = xasprintf("%.*s@.service", (int)strcspn(name, "@."), name);

    return is_from_compose(ctl, name) || is_from_compose(ctl, template);
}

static int add_goal(struct scaling *s, const char *name, json_int_t count, struct err *err)
{
    if (!unit_name_is_template(name) && is_compose_service(s->ctl, name))
        return err_set(err, -EINVAL,
                       "%s is a service of a Compose file: write \"deploy: {replicas: %" JSON_INTEGER_FORMAT
                       "}\" there, and apply the file",
                       name, count);
    if (!unit_name_is_template(name))
        return err_set(err, -EINVAL, "%s is not a template: only templates (NAME@) have replicas", name);
    if (strlist_has(&s->templates, name))
        return err_set(err, -EINVAL, "%s is given twice", name);
    strlist_add(&s->templates, name);
    json_array_append_new(s->changes, json_pack("{s:s, s:I}", "name", name, "replicas", count));
    return 0;
}

/* A pattern matches only templates that have a number of replicas. */
static int add_matches(struct scaling *s, const char *pattern, json_int_t count, struct err *err)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(freep) char *whole = xasprintf("%s%s", pattern, str_has_suffix(pattern, "@") ? ".service" : "");
    const size_t before = s->templates.count;
    int r = cluster_units_init(&stored, s->ctl, 0, err);

    if (r == 0)
        r = cluster_units_resolve(&stored, whole, &names, err);
    for (size_t i = 0; i < names.count && r == 0; i++) {
        const json_t *unit;

        r = cluster_units_get(&stored, names.items[i], &unit, err);
        if (r == 0 && json_object_get(unit, "replicas") != NULL)
            r = add_goal(s, names.items[i], count, err);
    }
    if (r == 0 && s->templates.count == before)
        print_error("No template with replicas matches %s", pattern);
    return r;
}

/* Reads "web@=7", "web@.service=7" or "shop-*=7". */
static int read_goal(struct scaling *s, const char *arg, struct err *err)
{
    const char *equals = strrchr(arg, '=');
    _cleanup_(freep) char *word = NULL, *name = NULL;
    uint64_t count;

    if (equals == NULL || parse_uint64(equals + 1, 0, INT64_MAX, &count) < 0)
        return err_set(err, -EINVAL, "\"%s\" is not NAME@=NUMBER, such as web@=5", arg);
    word = xstrndup(arg, (size_t)(equals - arg));
    if (cluster_units_is_pattern(word))
        return add_matches(s, word, (json_int_t)count, err);
    name = stored_names_unit(s->ctl, word);
    return add_goal(s, name, (json_int_t)count, err);
}

/* Alone, a container of a pod would get replicas without a pod, or leave pods incomplete. */
static int check_member(const struct scaling *s, struct cluster_units *stored, const char *name,
                        struct err *err)
{
    _cleanup_(requirements_freep) struct requirements *r = NULL;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    const json_t *unit;
    const int code = cluster_units_get(stored, name, &unit, err);

    if (code < 0 || unit == NULL)
        return code;
    file = cluster_units_options(unit);
    r = requirements_new(file, name);
    if (r->quadlet == NULL || quadlet_pod(r->quadlet) == NULL)
        return 0;
    for (size_t i = 0; i < r->machine_of.count; i++)
        if (strlist_has(&s->templates, r->machine_of.items[i]))
            return 0;
    return err_set(err, -EINVAL, "%s is a container of a pod: scale %s instead", name,
                   quadlet_pod(r->quadlet)->file);
}

/* The containers of a pod get the pod's number. */
static int add_pod_members(struct scaling *s, struct err *err)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    int r = cluster_units_init(&stored, s->ctl, s->templates.count, err);

    for (size_t i = 0; i < s->templates.count && r == 0; i++) {
        const json_int_t count = ctl_api_number(json_array_get(s->changes, i), "replicas");
        _cleanup_(strlist_done) struct strlist names = {0};

        strlist_add(&names, s->templates.items[i]);
        r = check_member(s, &stored, names.items[0], err);
        if (r == 0)
            r = cluster_units_add_members(&stored, &names, err);
        for (size_t j = 1; j < names.count && r == 0; j++)
            if (!strlist_has(&s->templates, names.items[j]))
                r = add_goal(s, names.items[j], count, err);
    }
    return r;
}

/* The response has no unit files, and a pattern may match thousands of templates, so only a few are read. */
static void name_compose_keys(const struct scaling *s)
{
    for (size_t i = 0; i < s->templates.count && i < STORED_SINGLE_MAX; i++)
        if (is_from_compose(s->ctl, s->templates.items[i]))
            print_error("Unit %s is from a Compose file: to record the number, write \"deploy: {replicas: "
                        "%" JSON_INTEGER_FORMAT "}\" there",
                        s->templates.items[i], ctl_api_number(json_array_get(s->changes, i), "replicas"));
}

/* Lists the replicas that the templates have now. 'is_done': the change was made; names the
 * templates that are not started. */
static int list_replicas(struct scaling *s, struct strlist *replicas, bool is_done, struct err *err)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    int r = cluster_units_init(&stored, s->ctl, s->templates.count, err);

    for (size_t i = 0; i < s->templates.count && r == 0; i++) {
        const char *name = s->templates.items[i];
        const json_t *unit;

        r = cluster_units_get(&stored, name, &unit, err);
        if (r == 0 && unit == NULL)
            return err_set(err, -ENXIO, "unit %s is not stored (fleetctl apply FILE stores it)", name);
        if (r == 0)
            cluster_units_add_replicas(unit, replicas);
        if (r == 0 && streq(ctl_api_text(unit, "desiredState"), "loaded"))
            cluster_units_add_replicas(unit, &s->loaded);
        if (r == 0 && !is_done &&
            json_equal(json_object_get(unit, "replicas"),
                       json_object_get(json_array_get(s->changes, i), "replicas")))
            cluster_units_add_replicas(unit, &s->unchanged);
        if (r == 0 && is_done && streq(ctl_api_text(unit, "desiredState"), "inactive"))
            print_line("%s is inactive: when started, it will have %" JSON_INTEGER_FORMAT " replicas", name,
                       ctl_api_number(unit, "replicas"));
    }
    return r;
}

/* Waits for replicas in 'names' that are not in 'others'; for WAIT_START and WAIT_LOAD only for those whose
 * template is started or stopped, respectively. */
static void follow(struct scaling *s, enum wait_for what, const struct strlist *names,
                   const struct strlist *others)
{
    _cleanup_(strlist_done) struct strlist left = {0};
    _cleanup_(name_set_done) struct name_set skipped = {0}, loaded = {0};
    int code;

    for (size_t i = 0; i < others->count; i++)
        name_set_add(&skipped, others->items[i]);
    for (size_t i = 0; i < s->loaded.count; i++)
        name_set_add(&loaded, s->loaded.items[i]);
    for (size_t i = 0; i < names->count; i++)
        if (!name_set_has(&skipped, names->items[i]) &&
            (what == WAIT_DESTROY || name_set_has(&loaded, names->items[i]) == (what == WAIT_LOAD)))
            strlist_add(&left, names->items[i]);
    code = left.count > 0 ? wait_for_units(s->ctl, what, &left, NULL, NULL) : CTL_EXIT_DONE;
    s->code = rollout_worse_status(s->code, code);
}

/* Waits for those that are to run: a repeated command must not succeed where the first one did not. */
static int follow_unchanged(struct scaling *s)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist launched = {0};
    struct err err = {0};
    int r = cluster_units_init(&stored, s->ctl, s->unchanged.count, &err);

    for (size_t i = 0; i < s->unchanged.count && r == 0; i++) {
        const json_t *unit;

        r = cluster_units_get(&stored, s->unchanged.items[i], &unit, &err);
        if (r == 0 && streq(ctl_api_text(unit, "desiredState"), "launched"))
            strlist_add(&launched, s->unchanged.items[i]);
    }
    if (r < 0)
        return ctl_fail(&err, r, "Error waiting for units");
    return launched.count > 0 ? wait_for_units(s->ctl, WAIT_START, &launched, NULL, NULL) : CTL_EXIT_DONE;
}

/* Returns an enum ctl_exit. */
static int post(const struct scaling *s)
{
    _cleanup_(json_decrefp) json_t *replies = json_array(),
                                   *more = s->ctl->options.force ? json_pack("{s:b}", "force", 1) : NULL;
    struct change_request request = {.units = s->changes, .more = more, .replies = replies};
    struct err err = {0};
    int r = change_send(s->ctl->api, &request, &err);

    if (r < 0 && remaining_are_down(s->ctl)) {
        const int code = remaining_start(s->ctl, &request);

        if (code != CTL_EXIT_DONE)
            return code;
        r = change_send(s->ctl->api, &request, &err);
    }
    change_warn_of_others(replies);
    return r < 0 ? ctl_fail(&err, r, "Error scaling units") : CTL_EXIT_DONE;
}

int verb_scale(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(scaling_done) struct scaling s = {.ctl = ctl, .changes = json_array()};
    struct err err = {0};
    int r = 0;

    for (size_t i = 0; i < args->count && r == 0; i++)
        r = read_goal(&s, args->items[i], &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error scaling units");
    r = add_pod_members(&s, &err);
    if (r == 0)
        r = list_replicas(&s, &s.before, false, &err);
    if (r == 0)
        s.code = post(&s);
    if (s.code != CTL_EXIT_DONE)
        return s.code;
    if (r == 0)
        r = list_replicas(&s, &s.after, true, &err);
    if (r < 0) {
        ctl_fail(&err, r, "Error scaling units");
        return r == -ENXIO ? CTL_EXIT_NO_UNIT : CTL_EXIT_FAILED;
    }
    fflush(stdout);
    name_compose_keys(&s);
    if (ctl->options.no_block)
        return CTL_EXIT_DONE;
    ctl->wait_begin_ms = now_ms();
    follow(&s, WAIT_DESTROY, &s.before, &s.after);
    follow(&s, WAIT_LOAD, &s.after, &s.before);
    follow(&s, WAIT_START, &s.after, &s.before);
    r = s.code != CTL_EXIT_INTERRUPTED ? follow_unchanged(&s) : s.code;
    return rollout_worse_status(r, s.code);
}
