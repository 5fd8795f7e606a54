/* SPDX-License-Identifier: Apache-2.0 */
/* stop, unload and destroy. A unit that is not stored is an error; the others are still changed. */
#include <config.h>

#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/applications/purge.h"
#include "fleetctl/applications/report.h"
#include "fleetctl/changes/change.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/changes/triggers.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/wait.h"
#include "units/name.h"

static const struct action {
    const char *verb, *doing;
    const char *desired; /* The new desired state; NULL: remove the unit. */
    const char *past;    /* For "Successfully stopped units [...]."; NULL: one line for each unit. */
} actions[] = {
    [WAIT_STOP] = {"stop", "stopping", "loaded", "stopped"},
    [WAIT_UNLOAD] = {"unload", "unloading", "inactive", "unloaded"},
    [WAIT_DESTROY] = {"destroy", "destroying", NULL, NULL},
};

struct removal {
    struct ctl *ctl;
    enum wait_for what;
    struct strlist named;   /* The units of the arguments, resolved once. */
    struct strlist matched; /* Those that only a pattern or label names. */
    /* Those that are not stored, without units that this command may have destroyed. */
    struct strlist unknown;
    /* Those for which it was printed why they cannot be stopped. */
    struct strlist refused;
    struct strlist targets;  /* Those to wait for. */
    struct strlist triggers; /* Lines of §1.6 for units that are not waited for. */
    json_t *changes;
    /* Name -> the earlier generation of a unit that was loaded already. */
    json_t *before;
    /* Not the first try: this command may have destroyed a missing unit. */
    bool again;
    int code; /* The worst exit code so far, without failed requests. */
};

static void removal_done(struct removal *m)
{
    strlist_done(&m->named);
    strlist_done(&m->matched);
    strlist_done(&m->unknown);
    strlist_done(&m->refused);
    strlist_done(&m->targets);
    strlist_done(&m->triggers);
    json_decref(m->changes);
    json_decref(m->before);
}

/* Refuses a unit, and prints the reason once, even after several tries. */
static void refuse(struct removal *m, int code, const char *before, const char *name, const char *behind)
{
    if (m->code < code)
        m->code = code;
    if (strlist_has(&m->refused, name))
        return;
    strlist_add(&m->refused, name);
    print_error("%s%s%s", before, name, behind);
}

/* Plans a stop, even of a unit that is only loaded: a timer, a socket or another unit may have started it. */
static void plan_stop(struct removal *m, const json_t *unit)
{
    const char *name = ctl_api_text(unit, "name");

    if (streq(ctl_api_text(unit, "desiredState"), "loaded"))
        json_object_set(m->before, name, json_object_get(unit, "generation"));
    json_array_append_new(m->changes,
                          json_pack("{s:s, s:s, s:b}", "name", name, "desiredState", "loaded", "stop", 1));
}

/* A template runs nowhere: its replicas are waited for. */
static void add_targets(struct removal *m, const char *name, const json_t *unit)
{
    if ((m->what == WAIT_DESTROY || !unit_name_is_template(name)) && !strlist_has(&m->targets, name))
        strlist_add(&m->targets, name);
    cluster_units_add_replicas(unit, &m->targets);
}

static void plan_change(struct removal *m, const json_t *unit)
{
    const struct action *action = &actions[m->what];
    const char *name = ctl_api_text(unit, "name");
    const bool global = cluster_units_is_global(unit);

    add_targets(m, name, unit);
    if ((global && action->desired != NULL) || m->ctl->options.no_block)
        strlist_take(&m->triggers,
                     xasprintf("Triggered %sunit %s %s", global ? "global " : "", name, action->verb));
    if (m->what == WAIT_DESTROY && ctl_api_text(unit, "replicaOf")[0] != '\0')
        return; /* It goes with its template, which may be in another request. */
    if (m->what == WAIT_DESTROY)
        json_array_append_new(m->changes, json_pack("{s:s, s:b}", "name", name, "destroy", 1));
    else if (m->what == WAIT_STOP)
        plan_stop(m, unit);
    else if (!streq(ctl_api_text(unit, "desiredState"), action->desired))
        json_array_append_new(m->changes,
                              json_pack("{s:s, s:s}", "name", name, "desiredState", action->desired));
}

static void plan_unknown(struct removal *m, const char *name)
{
    const bool is_new = !strlist_has(&m->unknown, name);

    if (m->again && m->what == WAIT_DESTROY && is_new) {
        strlist_add(&m->targets, name); /* This command, or another one, has destroyed it. */
        return;
    }
    if (is_new)
        strlist_add(&m->unknown, name);
    if (m->again && is_new) /* say_unknown() has printed the others. */
        print_error("Unit %s not found", name);
    if (m->code < CTL_EXIT_NO_UNIT)
        m->code = CTL_EXIT_NO_UNIT;
}

/* Prints the unknown units: in one line, with the first fleet's text, if there are no others. */
static void say_unknown(const struct removal *m)
{
    _cleanup_(strbuf_done) struct strbuf names = {0};

    for (size_t i = 0; i < m->unknown.count; i++)
        if (m->unknown.count < m->named.count)
            print_error("Unit %s not found", m->unknown.items[i]);
        else
            strbuf_addf(&names, " %s", m->unknown.items[i]);
    if (names.size > 0)
        print_error("Units not found in registry:%s", names.text);
}

static int plan_unit(struct removal *m, struct cluster_units *stored, const char *name, struct err *err)
{
    const json_t *unit;
    int r = cluster_units_get(stored, name, &unit, err);

    if (r < 0)
        return r;
    if (unit == NULL)
        plan_unknown(m, name);
    else if (m->what == WAIT_DESTROY && ctl_api_text(unit, "replicaOf")[0] != '\0' &&
             !strlist_has(&m->named, ctl_api_text(unit, "replicaOf")))
        refuse(m, CTL_EXIT_FAILED, "Unable to destroy unit ", name,
               ": it is a replica, and its template would recreate it (use fleetctl scale)");
    else if (m->what != WAIT_STOP || !streq(ctl_api_text(unit, "desiredState"), "inactive"))
        plan_change(m, unit);
    else if (!strlist_has(&m->matched, name)) /* A pattern matches only units that can be stopped. */
        refuse(m, CTL_EXIT_FAILED, "Unable to stop unit ", name, " in state inactive");
    return 0;
}

/* Resolves names and patterns to units, once. Further tries are about the same units. */
static int resolve(struct removal *m, struct cluster_units *stored, const struct strlist *args,
                   struct err *err)
{
    for (size_t i = 0; i < args->count; i++) {
        const bool choice = cluster_units_is_choice(m->ctl, args->items[i]);
        const size_t before = m->named.count;
        int r = cluster_units_resolve(stored, args->items[i], &m->named, err);

        if (r < 0)
            return r;
        for (size_t j = before; j < m->named.count && choice; j++)
            strlist_add(&m->matched, m->named.items[j]);
        if (m->named.count == before && choice)
            cluster_units_say_none(m->ctl, args->items[i]);
    }
    return cluster_units_add_members(stored, &m->named, err);
}

static int plan(struct removal *m, const struct strlist *args, struct err *err)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    int r = cluster_units_init(&stored, m->ctl, m->again ? m->named.count : args->count, err);

    strlist_done(&m->targets);
    strlist_done(&m->triggers);
    json_decref(m->changes);
    m->changes = json_array();
    json_decref(m->before);
    m->before = json_object();
    if (r == 0 && !m->again)
        r = resolve(m, &stored, args, err);
    for (size_t i = 0; i < m->named.count && r == 0; i++)
        r = plan_unit(m, &stored, m->named.items[i], err);
    return r;
}

/* A purge has printed the warnings with its plan. */
static int post(const struct removal *m, json_t *generations, struct err *err)
{
    if (m->ctl->options.purge)
        return change_send(m->ctl->api, &(struct change_request){.units = m->changes}, err);
    return change_post(m->ctl->api, m->changes, generations, err);
}

static int commit(struct removal *m, const struct strlist *args, json_t *generations, struct err *err)
{
    int r;

    for (struct retry retry = {0};;) {
        *err = (struct err){0};
        m->again = retry.waits > 0;
        r = plan(m, args, err);
        if (r < 0)
            return r;
        if (!m->again)
            say_unknown(m);
        r = post(m, generations, err);
        if (!change_try_again(&retry, r))
            return r;
    }
}

/* Removes units that an older leader has ignored: it gives a unit that is loaded already no new
 * generation. */
static void forget_ignored(const struct removal *m, json_t *generations)
{
    const char *name;
    json_t *before;

    json_object_foreach (m->before, name, before) {
        if (json_equal(json_object_get(generations, name), before))
            json_object_del(generations, name);
    }
}

static void say_summary(const struct removal *m, const struct strlist *done)
{
    _cleanup_(freep) char *names = NULL;

    if (actions[m->what].past == NULL || done->count == 0 || output_is_seen_together())
        return;
    names = strlist_join(done, " ");
    print_error("Successfully %s units [%s].", actions[m->what].past, names);
}

static int follow(struct removal *m, const json_t *generations)
{
    struct strlist done = {0};
    int code;

    for (size_t i = 0; i < m->triggers.count; i++)
        print_line("%s", m->triggers.items[i]);
    fflush(stdout);
    if (m->ctl->options.no_block)
        return m->code;
    code = wait_for_units(m->ctl, m->what, &m->targets, generations, &done);
    say_summary(m, &done);
    if (m->what == WAIT_STOP && code == CTL_EXIT_DONE)
        triggers_warn(m->ctl, &done);
    strlist_done(&done);
    return code != CTL_EXIT_DONE ? code : m->code;
}

static int take_down(struct ctl *ctl, const struct strlist *args, enum wait_for what)
{
    _cleanup_(removal_done) struct removal m = {.ctl = ctl, .what = what};
    _cleanup_(json_decrefp) json_t *generations = json_object();
    struct err err = {0};
    int r = commit(&m, args, generations, &err);

    if (r < 0)
        return ctl_fail(&err, r, "Error %s units", actions[what].doing);
    forget_ignored(&m, generations);
    r = follow(&m, generations);
    if (ctl->options.purge)
        r = purge_run(ctl, r);
    if (what == WAIT_DESTROY && ctl->selector.count == 0)
        applications_report_remains(ctl, "Kept");
    if (what == WAIT_DESTROY && ctl->selector.count == 0 && !ctl->options.purge && r != CTL_EXIT_INTERRUPTED)
        applications_report_copies(ctl);
    return r;
}

int verb_stop(struct ctl *ctl, const struct strlist *args)
{
    return take_down(ctl, args, WAIT_STOP);
}

int verb_unload(struct ctl *ctl, const struct strlist *args)
{
    return take_down(ctl, args, WAIT_UNLOAD);
}

/* Prints the plan of a purge with the leader's warnings, and decides whether the purge may go on. */
static int prepare_purge(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(removal_done) struct removal m = {.ctl = ctl, .what = WAIT_DESTROY};
    _cleanup_(json_decrefp) json_t *replies = json_array();
    const int code = purge_plan(ctl, args);

    if (code != CTL_EXIT_DONE)
        return code;
    /* A viewer may see the plan, but cannot try a change. The real request reports any other error. */
    if (plan(&m, args, &(struct err){0}) >= 0)
        (void)change_send(ctl->api,
                          &(struct change_request){.units = m.changes, .dry_run = true, .replies = replies},
                          &(struct err){0});
    change_warn_of_others(replies);
    return purge_confirm(ctl);
}

int verb_destroy(struct ctl *ctl, const struct strlist *args)
{
    const int code = ctl->options.purge ? prepare_purge(ctl, args) : CTL_EXIT_DONE;

    if ((ctl->options.dry_run || ctl->options.force) && !ctl->options.purge)
        return ctl_usage("fleetctl destroy: --%s needs --purge", ctl->options.dry_run ? "dry-run" : "force");
    return code != CTL_EXIT_DONE || ctl->options.dry_run ? code : take_down(ctl, args, WAIT_DESTROY);
}
