/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/verbs/overview.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/unit_report.h"

#define ROWS_MAX 10 /* For one list. */

struct overview {
    json_t *machines, *units, *states, *members; /* Answers of the API; 'members' is a whole answer. */
    struct strlist failed, moving;               /* Failed units, and units that are starting or stopping. */
    struct strlist troubles;                     /* Problems, for the first line. */
};

static void overview_done(struct overview *o)
{
    json_decref(o->machines);
    json_decref(o->units);
    json_decref(o->states);
    json_decref(o->members);
    strlist_done(&o->failed);
    strlist_done(&o->moving);
    strlist_done(&o->troubles);
}

/* Returns "host1, host2 and 3 more". */
static char *join(const struct strlist *names)
{
    struct strbuf text = {0};

    for (size_t i = 0; i < names->count && i < ROWS_MAX; i++)
        strbuf_addf(&text, "%s%s", i > 0 ? ", " : "", names->items[i]);
    if (names->count > ROWS_MAX)
        strbuf_addf(&text, " and %zu more", names->count - ROWS_MAX);
    return strbuf_take(&text);
}

static void print_rows(const char *label, const struct strlist *rows)
{
    for (size_t i = 0; i < rows->count && i < ROWS_MAX; i++)
        print_line("%11s%c %s", i == 0 ? label : "", i == 0 ? ':' : ' ', rows->items[i]);
    if (rows->count > ROWS_MAX)
        print_line("%13sand %zu more", "", rows->count - ROWS_MAX);
}

/* ---- machines, voters ---- */

/* Adds ", 2 lost (host2, host3)" for the machines with this word at 'key'. */
static size_t add_machines(const struct overview *o, const char *key, const char *word, struct strbuf *line)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(freep) char *joined = NULL;
    const json_t *machine;
    size_t i;

    json_array_foreach (o->machines, i, machine)
        if (streq(ctl_api_text(machine, key), word))
            strlist_add(&names, ctl_api_text(machine, "hostname"));
    if (names.count == 0)
        return 0;
    joined = join(&names);
    strbuf_addf(line, ", %zu %s (%s)", names.count, word, joined);
    return names.count;
}

static char *machines_text(struct overview *o)
{
    static const char *const bad[] = {"lost", "missing", "hung", "suspected", "stopped", "joining"};
    static const char *const held[] = {"cordoned", "draining"};
    struct strbuf line = {0};

    strbuf_addf(&line, "%zu", json_array_size(o->machines));
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        if (add_machines(o, "state", bad[i], &line) > 0 && i < 4)
            strlist_take(&o->troubles, xasprintf("machines are %s", bad[i]));
    for (size_t i = 0; i < ARRAY_SIZE(held); i++)
        add_machines(o, "availability", held[i], &line);
    return strbuf_take(&line);
}

static char *voters_text(struct overview *o)
{
    _cleanup_(strlist_done) struct strlist silent = {0};
    _cleanup_(freep) char *joined = NULL;
    const char *leader = "";
    const json_int_t wanted = json_integer_value(json_object_get(o->members, "voters"));
    struct strbuf line = {0};
    const json_t *member;
    size_t i, count = 0;

    json_array_foreach (json_object_get(o->members, "members"), i, member) {
        const char *state = ctl_api_text(member, "state");

        if (json_is_true(json_object_get(member, "leader")))
            leader = ctl_api_text(member, "hostname");
        if (!streq(ctl_api_text(member, "role"), "voter"))
            continue;
        count++;
        if (state[0] != '\0' && !streq(state, "ready"))
            strlist_add(&silent, ctl_api_text(member, "hostname"));
    }
    strbuf_addf(&line, "%zu", count);
    if (wanted > (json_int_t)count)
        strbuf_addf(&line, " (%lld are wanted)", (long long)wanted);
    strbuf_addf(&line, leader[0] != '\0' ? ", %s leads" : ", none leads", leader);
    if (silent.count > 0) {
        joined = join(&silent);
        strbuf_addf(&line, ", not heard: %s", joined);
        strlist_add(&o->troubles, "voters are not heard");
    }
    return strbuf_take(&line);
}

/* ---- units ---- */

static char *hostname_of(const struct overview *o, const char *machine_id)
{
    const json_t *machine;
    size_t i;

    json_array_foreach (o->machines, i, machine)
        if (streq(ctl_api_text(machine, "id"), machine_id))
            return xstrdup(ctl_api_text(machine, "hostname"));
    return xasprintf("%.8s", machine_id);
}

/* Fills in o->failed and o->moving. */
static void sort_states(struct overview *o)
{
    const json_t *state;
    size_t i;

    json_array_foreach (o->states, i, state) {
        const char *active = ctl_api_text(state, "systemdActiveState"), *name = ctl_api_text(state, "name");
        const char *error = streq(active, "failed") ? "" : ctl_api_text(state, "error");
        const bool is_failed = unit_report_has_failed(state);
        _cleanup_(freep) char *host = NULL;

        if (!is_failed && !streq(active, "activating") && !streq(active, "deactivating") &&
            !streq(active, "reloading"))
            continue;
        host = hostname_of(o, ctl_api_text(state, "machineID"));
        if (is_failed)
            strlist_take(&o->failed,
                         xasprintf("%s on %s%s%s", name, host, error[0] != '\0' ? ": " : "", error));
        else
            strlist_take(&o->moving, xasprintf("%s is %s on %s", name, active, host));
    }
}

/* Adds the jobs that have ended without success to o->failed. */
static void add_failed_jobs(struct overview *o)
{
    const json_t *unit;
    size_t i;

    json_array_foreach (o->units, i, unit)
        if (unit_report_is_failed_job(unit))
            strlist_take(&o->failed, xasprintf("%s has ended: %s", ctl_api_text(unit, "name"),
                                               ctl_api_text(unit, "reason")));
}

/* Finds the units that should be on a machine, but have none. */
static void find_waiting(const struct overview *o, struct strlist *waiting)
{
    const json_t *unit;
    size_t i;

    json_array_foreach (o->units, i, unit) {
        const char *name = ctl_api_text(unit, "name"), *reason = ctl_api_text(unit, "reason");

        if (!streq(ctl_api_text(unit, "desiredState"), "inactive") &&
            json_object_get(unit, "replicas") == NULL && /* Its replicas are on machines. */
            ctl_api_text(unit, "machineID")[0] == '\0' && !cluster_units_is_global(unit))
            strlist_take(waiting,
                         xasprintf("%s is on no machine%s%s", name, reason[0] != '\0' ? ": " : "", reason));
    }
}

static void print_units(struct overview *o)
{
    _cleanup_(strlist_done) struct strlist waiting = {0};
    static const char *const words[] = {"launched", "loaded", "inactive"};
    const char *doing = ctl_api_text(o->members, "doing");
    const json_t *unit;
    size_t i;

    add_failed_jobs(o);
    find_waiting(o, &waiting);
    printf("      Units: %zu", json_array_size(o->units));
    for (size_t w = 0; w < ARRAY_SIZE(words); w++) {
        size_t count = 0;

        json_array_foreach (o->units, i, unit)
            count += streq(ctl_api_text(unit, "desiredState"), words[w]);
        if (count > 0)
            printf(", %zu %s", count, words[w]);
    }
    putchar('\n');
    print_rows("Failed", &o->failed);
    print_rows("Waiting", &waiting);
    if (doing[0] != '\0')
        strlist_take(&o->moving, xasprintf("voters: %s", doing));
    print_rows("Under way", &o->moving);
}

/* ---- rollouts ---- */

static char *rollout_text(const json_t *rollout)
{
    const char *state = ctl_api_text(rollout, "state"), *waits = ctl_api_text(rollout, "waitsFor"),
               *why = waits[0] != '\0' ? waits : ctl_api_text(rollout, "reason");
    const json_t *healthy = json_object_get(rollout, "healthyInstances"),
                 *all = json_object_get(rollout, "instances");
    struct strbuf line = {0};

    strbuf_addf(&line, "%s: revision %" JSON_INTEGER_FORMAT " is %s", ctl_api_text(rollout, "name"),
                json_integer_value(json_object_get(rollout, "revision")), state);
    if (json_is_integer(all))
        strbuf_addf(&line, ", %" JSON_INTEGER_FORMAT " of %" JSON_INTEGER_FORMAT " healthy",
                    json_integer_value(healthy), json_integer_value(all));
    if (why[0] != '\0')
        strbuf_addf(&line, ": %s", why);
    return strbuf_take(&line);
}

/* An older fleetd has no rollouts. */
static void print_rollouts(struct ctl *ctl)
{
    _cleanup_(strlist_done) struct strlist rows = {0};
    _cleanup_(json_decrefp) json_t *list = NULL;
    const json_t *rollout;
    size_t i;

    if (ctl_read_all(ctl, "rollouts", "rollouts", true, &list, NULL) < 0)
        return;
    json_array_foreach (list, i, rollout) {
        const char *state = ctl_api_text(rollout, "state");

        if (streq(state, "running") || streq(state, "paused"))
            strlist_take(&rows, rollout_text(rollout));
    }
    print_rows("Rollouts", &rows);
}

int overview_print(struct ctl *ctl)
{
    _cleanup_(overview_done) struct overview o = {0};
    _cleanup_(freep) char *machines = NULL, *voters = NULL, *troubles = NULL;
    struct err err = {0};
    int r = ctl_read_all(ctl, "machines?lost=yes", "machines", true, &o.machines, &err);

    if (r == 0)
        r = ctl_read_all(ctl, "units", "units", true, &o.units, &err);
    if (r == 0)
        r = ctl_read_all(ctl, "state", "states", true, &o.states, &err);
    if (r == 0)
        r = ctl_read(ctl, "members", &o.members, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving the state of the cluster");
    machines = machines_text(&o);
    voters = voters_text(&o);
    sort_states(&o);
    if (ctl->stale)
        strlist_add(&o.troubles, "no leader");
    if (o.failed.count > 0)
        strlist_add(&o.troubles, "units have failed");
    troubles = join(&o.troubles);
    print_line("%s cluster", o.troubles.count > 0 ? "×" : "●");
    print_line("      State: %s%s%s%s", o.troubles.count > 0 ? "degraded" : "running",
               o.troubles.count > 0 ? " (" : "", troubles, o.troubles.count > 0 ? ")" : "");
    print_line("   Machines: %s", machines);
    print_line("     Voters: %s", voters);
    print_units(&o);
    print_rollouts(ctl);
    return CTL_EXIT_DONE;
}
