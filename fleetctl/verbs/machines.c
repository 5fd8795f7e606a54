/* SPDX-License-Identifier: Apache-2.0 */
/* cordon, uncordon, drain, undrain, confirm-lost and remove-machine: an administrator's decisions about
 * machines. */
#include <config.h>

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/client/remembered.h"
#include "fleetctl/machine.h"
#include "fleetctl/mirrors/mirrors.h"
#include "fleetctl/output/output.h"
#include "fleetctl/overview/unfit.h"
#include "fleetctl/plan/plan.h"
#include "fleetctl/verbs.h"
#include "fleetctl/verbs/move_state.h"
#include "fleetctl/verbs/rebalance_hint.h"
#include "fleetctl/wait/url_comparison.h"
#include "fleetctl/wait/url_probe.h"
#include "fleetctl/wait/wait.h"

/* How long a drain lets running jobs go on, if it is not told. */
#define JOBS_DEFAULT_MS 3600000u

/* Sets the machines' availability. The caller owns the response; 'ret' may be NULL. */
static int set_availability(struct ctl *ctl, json_t *ids, const char *availability, json_t **ret)
{
    _cleanup_(json_decrefp) json_t *body =
        json_pack("{s:O, s:s}", "machines", ids, "availability", availability);
    struct err err = {0};
    int r;

    if (ctl->options.deadline_ms > 0)
        json_object_set_new(body, "deadlineMs", json_integer((json_int_t)ctl->options.deadline_ms));
    r = ctl_api_call(ctl->api, "POST", "availability", body, 0, ret, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error changing the machines' availability");
    return CTL_EXIT_DONE;
}

static int change(struct ctl *ctl, const struct strlist *args, const char *availability, const char *what)
{
    _cleanup_(json_decrefp) json_t *ids = json_array();
    int code = machine_read_ids(ctl, args, ids);

    if (code == CTL_EXIT_DONE)
        code = set_availability(ctl, ids, availability, NULL);
    if (code == CTL_EXIT_DONE)
        machine_print_each(ctl, ids, what);
    return code;
}

int verb_cordon(struct ctl *ctl, const struct strlist *args)
{
    return change(ctl, args, "cordoned", "cordoned");
}

int verb_uncordon(struct ctl *ctl, const struct strlist *args)
{
    const int code = change(ctl, args, "active", "accepts new units");

    if (code == CTL_EXIT_DONE)
        rebalance_hint(ctl);
    return code;
}

/* Adds the units for which a drain waits, and names the others. The keys of 'moved' have left with their
 * data. */
static void find_leaving(const json_t *reply, const json_t *moved, struct strlist *ret)
{
    JSON_FOREACH (unit, json_object_get(reply, "units")) {
        const char *name = json_string_value(unit) ?: "";

        if (ctl_api_contains(json_object_get(reply, "replicated"), unit) &&
            json_object_get(moved, name) == NULL)
            print_line("Unit %s stays with its home: its replicated data stays available without it", name);
        else
            strlist_add(ret, name);
    }
    fflush(stdout);
}

int verb_drain(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *ids = json_array();
    _cleanup_(strlist_done) struct strlist units = {0};
    int code = machine_read_ids(ctl, args, ids);
    _cleanup_(json_decrefp) json_t *movable = json_object(), *moved = json_object(), *reply = NULL;

    if (code == CTL_EXIT_DONE && ctl->options.with_state)
        code = move_state_off(ctl, ids, true, movable);
    if (code == CTL_EXIT_DONE && ctl->options.dry_run)
        return plan_try_drain(ctl, ids, movable);
    if (code == CTL_EXIT_DONE) {
        url_probe_before_drain(ctl, ids);
        code = set_availability(ctl, ids, "draining", &reply);
    }
    JSON_FOREACH (warning, json_object_get(reply, "warnings"))
        print_warning("%s", json_string_value(warning) ?: "");
    if (code == CTL_EXIT_DONE && ctl->options.with_state)
        code = move_state_off(ctl, ids, false, moved);
    if (code != CTL_EXIT_DONE)
        return code;
    find_leaving(reply, moved, &units);
    if (ctl->options.no_block) {
        machine_print_each(ctl, ids, "is being drained");
        return CTL_EXIT_DONE;
    }
    /* After their time, jobs leave, which takes as long as for any other unit. */
    if (json_array_size(json_object_get(reply, "runningJobs")) > 0)
        ctl->options.deadline_ms =
            (ctl->options.deadline_ms > 0 ? ctl->options.deadline_ms : JOBS_DEFAULT_MS) + WAIT_DEFAULT_MS;
    code = units.count > 0 ? wait_until_elsewhere(ctl, &units, ids) : CTL_EXIT_DONE;
    if (code == CTL_EXIT_DONE)
        machine_print_each(ctl, ids, "drained");
    return url_comparison_after_restart(ctl, &units, code);
}

/* Returns false if no mirror has a copy of the unit's data. */
static bool print_mirrored(struct ctl *ctl, const json_t *home)
{
    const char *unit = ctl_api_text(home, "unit");
    _cleanup_(json_decrefp) json_t *mirror = mirror_read(ctl, unit);
    _cleanup_(freep) char *text = mirror_text(mirror);

    if (streq(ctl_api_text(mirror, "failover"), "automatic"))
        print_error("%s fails over to its %s", unit, text);
    else if (ctl_api_flag(mirror, "hasCopy"))
        print_error("%s has its state on %s, and a %s. To start it there, without the later writes: fleetctl "
                    "move %s --mirror",
                    unit, ctl_api_text(home, "hostname"), text, unit);
    return ctl_api_flag(mirror, "hasCopy");
}

static void print_ways_out(const json_t *home)
{
    const char *unit = ctl_api_text(home, "unit"), *advice = ctl_api_text(home, "ifLost");
    _cleanup_(freep) char *for_older_leader =
        xasprintf("restore a backup on another machine, and run: fleetctl move %s MACHINE --copied; "
                  "without a backup, start the unit without its state: fleetctl move %s --empty",
                  unit, unit);

    print_error("%s has its state on %s, and starts nowhere else. If that machine will not return, %s", unit,
                ctl_api_text(home, "hostname"), advice[0] != '\0' ? advice : for_older_leader);
}

/* Prints the command for each sticky unit whose home is this lost or removed machine. Prints nothing if the
 * cluster cannot tell. */
static void print_stranded(struct ctl *ctl, const char *machine_id)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;
    struct err err = {0};
    json_int_t left_out;

    if (ctl_api_query(ctl->api, "homes?machineID=", machine_id, &reply, &err) < 0)
        return;
    JSON_FOREACH (home, json_object_get(reply, "homes"))
        if (!ctl_api_flag(home, "destroyed") && !print_mirrored(ctl, home))
            print_ways_out(home);
    left_out = ctl_api_number(reply, "leftOut");
    if (left_out > 0)
        print_error("%" JSON_INTEGER_FORMAT " more units have their home there", left_out);
}

int verb_confirm_lost(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *ids = json_array(), *body = NULL;
    struct err err = {0};
    int code = machine_read_ids(ctl, args, ids), r;

    if (code != CTL_EXIT_DONE)
        return code;
    body = json_pack("{s:O}", "machines", ids);
    r = ctl_api_call(ctl->api, "POST", "confirm-lost", body, 0, NULL, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error confirming that machines are lost");
    machine_print_each(ctl, ids, "is marked as lost: its units are rescheduled");
    for (size_t i = 0; i < json_array_size(ids); i++)
        print_stranded(ctl, json_string_value(json_array_get(ids, i)));
    return CTL_EXIT_DONE;
}

/* A machine that is being removed may be compromised, and could pretend its removal. So further requests go
 * through other hosts than those that the words name. */
static int avoid_machines(struct ctl *ctl, const struct strlist *words)
{
    struct ctl_api *api = NULL;
    struct err err = {0};
    int r;

    strlist_copy(&ctl->options.avoided, words);
    r = ctl_api_new(&ctl->options, &api, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Unable to initialize client");
    ctl_api_free(ctl->api);
    ctl->api = api;
    return CTL_EXIT_DONE;
}

static void add_names(struct ctl *ctl, const char *id, struct strlist *words)
{
    const json_t *machine = ctl_machine(ctl, id);

    strlist_add(words, id);
    strlist_add(words, ctl_api_text(machine, "hostname"));
    strlist_add(words, ctl_api_text(machine, "primaryIP"));
}

static int forget_in(struct remembered *cluster, const struct strlist *words, const char *legend)
{
    _cleanup_(strlist_done) struct strlist removed = {0};
    _cleanup_(freep) char *path = remembered_path(cluster->name), *hosts = NULL;
    struct err err = {0};

    remembered_remove(cluster, words, &removed);
    hosts = strlist_join(&removed, " and ");
    if (removed.count == 0 && !remembered_knows_machines(cluster))
        print_warning("if a Host= in %s leads to %s, delete that line: commands would still go through it",
                      path, legend);
    else if (removed.count > 0 && remembered_write(cluster, &err) < 0)
        return ctl_fail(&err, -EIO, "Commands still go through %s", hosts);
    else if (removed.count > 0)
        print_error("Removed %s from %s. Do the same on each other computer that remembers the cluster",
                    hosts, path);
    return CTL_EXIT_DONE;
}

/* Takes the machine out of each remembered cluster with this ID, also if this command has not used one. */
static int forget_machine(const char *cluster_id, const struct strlist *words, const char *legend)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    int code = CTL_EXIT_DONE;

    remembered_list(&names);
    for (size_t i = 0; i < names.count; i++) {
        _cleanup_(remembered_done) struct remembered cluster = {0};

        if (remembered_read(names.items[i], &cluster, NULL) > 0 && cluster.id != NULL &&
            streq(cluster.id, cluster_id))
            code = forget_in(&cluster, words, legend) ?: code;
    }
    return code;
}

/* Finds the machines and the cluster's ID, through hosts that stay. */
static int prepare_removal(struct ctl *ctl, const struct strlist *args, json_t *ids, json_t **ret_status)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    struct err err = {0};
    int r = avoid_machines(ctl, args) ?: machine_read_ids(ctl, args, ids);

    JSON_FOREACH (id, ids)
        add_names(ctl, json_string_value(id), &words);
    r = r ?: avoid_machines(ctl, &words);
    if (r != CTL_EXIT_DONE)
        return r;
    r = ctl_api_call(ctl->api, "GET", "status", NULL, 0, ret_status, &err);
    return r < 0 && r != -ENOENT ? ctl_fail(&err, r, "Error removing machines") : CTL_EXIT_DONE;
}

/* Removes one machine after the other: an obstacle for one does not stop the others. */
int verb_remove_machine(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *ids = json_array(), *status = NULL;
    bool has_removed = false;
    int code = prepare_removal(ctl, args, ids, &status);

    if (code != CTL_EXIT_DONE)
        return code;
    JSON_FOREACH (id, ids) {
        _cleanup_(freep) char *legend = ctl_machine_name(ctl, json_string_value(id), NULL);
        _cleanup_(freep) char *path =
            xasprintf("machines/%s%s", json_string_value(id), ctl->options.force ? "?force=yes" : "");
        _cleanup_(strlist_done) struct strlist words = {0};
        struct err err = {0};
        int r = ctl_api_call(ctl->api, "DELETE", path, NULL, 0, NULL, &err);

        if (r < 0) {
            code = ctl_fail(&err, r, "Error removing machine %s", legend);
            continue;
        }
        print_line("Machine %s removed", legend);
        fflush(stdout);
        add_names(ctl, json_string_value(id), &words);
        code = forget_machine(ctl_api_text(status, "cluster"), &words, legend) ?: code;
        print_stranded(ctl, json_string_value(id));
        has_removed = true;
    }
    if (has_removed)
        unfit_warn(ctl);
    return code;
}
