/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/verbs/overview.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/unit_report.h"
#include "units/name.h"

#define ROWS_MAX 10 /* For one list. */

#define RESTART_SHOWN_S     600 /* How long a restart by Restart= is listed. */
#define CRASH_LOOP_RESTARTS 2   /* With this many, such a unit makes the cluster degraded. */

struct overview {
    json_t *machines, *units, *states, *members; /* Answers of the API; 'members' is a whole answer. */
    struct strlist failed, moving;               /* Failed units, and units that are starting or stopping. */
    struct strlist restarted;                    /* Units that systemd has restarted recently. */
    struct strlist troubles;                     /* Problems, for the first line. */
    struct strlist unreachable;                  /* The host names that 'troubles' has already. */
    json_t *by_name;                             /* Name -> the item of 'units'. */
    bool stale;                                  /* There is no leader. */
};

static void overview_done(struct overview *o)
{
    json_decref(o->machines);
    json_decref(o->units);
    json_decref(o->states);
    json_decref(o->members);
    strlist_done(&o->failed);
    strlist_done(&o->moving);
    strlist_done(&o->restarted);
    strlist_done(&o->troubles);
    strlist_done(&o->unreachable);
    json_decref(o->by_name);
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

/* Whether the machine has or runs a unit that a drain moves. */
static bool has_movable_units(const struct overview *o, const char *machine_id)
{
    const json_t *item;
    size_t i;

    json_array_foreach (o->units, i, item)
        if (streq(ctl_api_text(item, "machineID"), machine_id) &&
            !streq(ctl_api_text(item, "desiredState"), "inactive"))
            return true;
    json_array_foreach (o->states, i, item)
        if (streq(ctl_api_text(item, "machineID"), machine_id) &&
            streq(ctl_api_text(item, "systemdActiveState"), "active") &&
            !cluster_units_is_global(json_object_get(o->by_name, ctl_api_text(item, "name"))))
            return true;
    return false;
}

/* Whether 'word' is the machine's state or availability. The API has no word for a finished drain. */
static bool machine_is(const struct overview *o, const json_t *machine, const char *word)
{
    const char *availability = ctl_api_text(machine, "availability");

    if (streq(availability, "draining") && (streq(word, "draining") || streq(word, "drained")))
        return has_movable_units(o, ctl_api_text(machine, "id")) == streq(word, "draining");
    return streq(ctl_api_text(machine, "state"), word) || streq(availability, word);
}

/* Adds "host2 is lost" or "host2, host3 are lost" to the first line. */
static void add_trouble(struct overview *o, const struct strlist *names, const char *one, const char *several)
{
    _cleanup_(freep) char *joined = join(names);

    if (names->count > 0)
        strlist_take(&o->troubles, xasprintf("%s %s", joined, names->count == 1 ? one : several));
    for (size_t i = 0; i < names->count; i++)
        strlist_add(&o->unreachable, names->items[i]);
}

/* Returns "5, 2 lost (host2, host3), 1 drained (host4)". */
static char *machines_text(struct overview *o)
{
    static const struct {
        const char *word, *one, *several; /* Without 'one', the cluster is not degraded. */
    } kinds[] = {
        {"lost", "is lost", "are lost"},
        {"missing", "is missing", "are missing"},
        {"hung", "does not answer", "do not answer"},
        {"suspected", "does not answer", "do not answer"},
        {.word = "stopped"},
        {.word = "joining"},
        {.word = "cordoned"},
        {.word = "draining"},
        {.word = "drained"},
    };
    struct strbuf line = {0};

    strbuf_addf(&line, "%zu", json_array_size(o->machines));
    for (size_t k = 0; k < ARRAY_SIZE(kinds); k++) {
        _cleanup_(strlist_done) struct strlist names = {0};
        _cleanup_(freep) char *joined = NULL;
        const json_t *machine;
        size_t i;

        json_array_foreach (o->machines, i, machine)
            if (machine_is(o, machine, kinds[k].word))
                strlist_add(&names, ctl_api_text(machine, "hostname"));
        if (names.count == 0)
            continue;
        joined = join(&names);
        strbuf_addf(&line, ", %zu %s (%s)", names.count, kinds[k].word, joined);
        if (kinds[k].one != NULL)
            add_trouble(o, &names, kinds[k].one, kinds[k].several);
    }
    return strbuf_take(&line);
}

/* Returns "3 (survives the loss of 1), leader: host1". Unreachable voters count as lost already. */
static char *voters_text(struct overview *o)
{
    _cleanup_(strlist_done) struct strlist silent = {0}, unnamed = {0};
    _cleanup_(freep) char *joined = NULL;
    const char *leader = "none";
    struct strbuf line = {0};
    const json_t *member;
    size_t i, count = 0, quorum;

    json_array_foreach (json_object_get(o->members, "members"), i, member) {
        const char *state = ctl_api_text(member, "state"), *hostname = ctl_api_text(member, "hostname");

        if (json_is_true(json_object_get(member, "leader")))
            leader = hostname;
        if (!streq(ctl_api_text(member, "role"), "voter"))
            continue;
        count++;
        if (state[0] == '\0' || streq(state, "ready"))
            continue;
        strlist_add(&silent, hostname);
        if (!strlist_has(&o->unreachable, hostname))
            strlist_add(&unnamed, hostname);
    }
    quorum = count / 2 + 1;
    strbuf_addf(&line, "%zu", count);
    if (!o->stale && count - silent.count > quorum)
        strbuf_addf(&line, " (survives the loss of %zu)", count - silent.count - quorum);
    else if (!o->stale)
        strbuf_add(&line, " (cannot survive the loss of a voter)");
    strbuf_addf(&line, ", leader: %s", leader);
    joined = join(&silent);
    if (silent.count > 0)
        strbuf_addf(&line, ", unreachable: %s", joined);
    add_trouble(o, &unnamed, "does not answer", "do not answer");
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

/* Fills in o->restarted. Returns whether a unit is in a crash loop. */
static bool find_restarted(struct overview *o)
{
    const json_t *state;
    bool loops = false;
    size_t i;

    json_array_foreach (o->states, i, state) {
        const json_t *ago = json_object_get(state, "restartedSecondsAgo");
        const json_int_t count = json_integer_value(json_object_get(state, "restarts"));
        _cleanup_(freep) char *host = NULL;

        if (!json_is_integer(ago) || json_integer_value(ago) > RESTART_SHOWN_S)
            continue;
        host = hostname_of(o, ctl_api_text(state, "machineID"));
        strlist_take(&o->restarted, xasprintf("%s on %s, %" JSON_INTEGER_FORMAT
                                              " time%s, last %" JSON_INTEGER_FORMAT "s ago",
                                              ctl_api_text(state, "name"), host, count, count == 1 ? "" : "s",
                                              json_integer_value(ago)));
        loops = loops || count >= CRASH_LOOP_RESTARTS;
    }
    return loops;
}

/* Adds the jobs that have ended without success to o->failed. */
static void add_failed_jobs(struct overview *o)
{
    const json_t *unit;
    size_t i;

    json_array_foreach (o->units, i, unit)
        if (unit_report_is_failed_job(unit))
            strlist_take(&o->failed,
                         xasprintf("%s: %s", ctl_api_text(unit, "name"), ctl_api_text(unit, "reason")));
}

/* Whether a unit waits for a service or a job that will not come by itself. */
static bool has_unmet_needs(const struct overview *o)
{
    const json_t *unit;
    size_t i;

    json_array_foreach (o->units, i, unit) {
        const char *state = ctl_api_text(json_object_get(unit, "need"), "state");

        if (streq(state, "absent") || streq(state, "failed"))
            return true;
    }
    return false;
}

/* Finds the units that wait for their Needs=, or for a machine. */
static void find_waiting(const struct overview *o, struct strlist *waiting)
{
    const json_t *unit;
    size_t i;

    json_array_foreach (o->units, i, unit) {
        const char *name = ctl_api_text(unit, "name"), *reason = ctl_api_text(unit, "reason");

        if (json_object_get(unit, "need") != NULL)
            strlist_take(waiting,
                         xasprintf("%s is %s", name, ctl_api_text(json_object_get(unit, "need"), "reason")));
        else if (!streq(ctl_api_text(unit, "desiredState"), "inactive") &&
                 json_object_get(unit, "replicas") == NULL && /* Its replicas are on machines. */
                 ctl_api_text(unit, "machineID")[0] == '\0' && !cluster_units_is_global(unit))
            strlist_take(waiting,
                         xasprintf("%s has no machine%s%s", name, reason[0] != '\0' ? ": " : "", reason));
    }
}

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
    if (streq(active, "active") || streq(active, "reloading") || streq(active, "deactivating"))
        return ACTIVITY_RUNNING;
    if (streq(active, "activating"))
        return ACTIVITY_STARTING;
    return streq(ctl_api_text(state, "result"), "done") ? ACTIVITY_FINISHED : ACTIVITY_WAITING;
}

/* Returns name -> enum activity. A failure on one machine counts; otherwise the most active machine does. The
 * reports of lost and missing machines are outdated. */
static json_t *collect_activities(const struct overview *o)
{
    _cleanup_(json_decrefp) json_t *gone = json_object();
    json_t *activities = json_object();
    const json_t *item;
    size_t i;

    json_array_foreach (o->machines, i, item)
        if (machine_is(o, item, "lost") || machine_is(o, item, "missing"))
            json_object_set_new(gone, ctl_api_text(item, "id"), json_true());
    json_array_foreach (o->states, i, item) {
        const json_t *old = json_object_get(activities, ctl_api_text(item, "name"));
        const enum activity now = reported_activity(item), before = (enum activity)json_integer_value(old);

        if (json_object_get(gone, ctl_api_text(item, "machineID")) == NULL &&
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

/* Returns "6 running, 3 waiting". Templates run nowhere, and are not counted. */
static char *units_text(const struct overview *o)
{
    static const char *const words[ACTIVITY_COUNT] = {"running",  "starting", "waiting", "failed",
                                                      "finished", "stopped",  "inactive"};
    _cleanup_(json_decrefp) json_t *activities = collect_activities(o);
    size_t i, counts[ACTIVITY_COUNT] = {0};
    struct strbuf line = {0};
    const json_t *unit;

    json_array_foreach (o->units, i, unit)
        if (!unit_name_is_template(ctl_api_text(unit, "name")))
            counts[activity_of(unit, activities)]++;
    for (i = 0; i < ACTIVITY_COUNT; i++)
        if (counts[i] > 0)
            strbuf_addf(&line, "%s%zu %s", line.size > 0 ? ", " : "", counts[i], words[i]);
    return line.size > 0 ? strbuf_take(&line) : xstrdup("none");
}

static void print_units(struct overview *o)
{
    _cleanup_(strlist_done) struct strlist waiting = {0};
    _cleanup_(freep) char *units = units_text(o);
    const char *doing = ctl_api_text(o->members, "doing");

    find_waiting(o, &waiting);
    print_line("      Units: %s", units);
    print_rows("Failed", &o->failed);
    print_rows("Restarted", &o->restarted);
    print_rows("Waiting", &waiting);
    if (doing[0] != '\0')
        strlist_take(&o->moving, xasprintf("voters: %s", doing));
    print_rows("In progress", &o->moving);
}

/* ---- rollouts ---- */

static char *rollout_text(const json_t *rollout)
{
    const char *state = ctl_api_text(rollout, "state"), *waits = ctl_api_text(rollout, "waitsFor"),
               *why = waits[0] != '\0' ? waits : ctl_api_text(rollout, "reason");
    const json_t *healthy = json_object_get(rollout, "healthyInstances"),
                 *all = json_object_get(rollout, "instances");
    const json_int_t revision = json_integer_value(json_object_get(rollout, "revision"));
    struct strbuf line = {0};

    strbuf_addf(&line, "%s: revision %" JSON_INTEGER_FORMAT " is %s", ctl_api_text(rollout, "name"), revision,
                state);
    if (json_is_integer(all))
        strbuf_addf(&line, ", %" JSON_INTEGER_FORMAT " of %" JSON_INTEGER_FORMAT " %s",
                    json_integer_value(healthy), json_integer_value(all),
                    revision > 1 ? "updated and healthy" : "healthy");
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

/* An insecure cluster has no certificate authority, and an older fleetd does not flag its expiry. */
static void print_authority(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *authority = NULL;
    _cleanup_(freep) char *expires = NULL;
    struct err err = {0};

    if (ctl_read(ctl, "authority", &authority, &err) < 0 ||
        !json_is_true(json_object_get(authority, "expiresSoon")))
        return;
    expires = listing_moment(authority, "expires");
    print_line("         CA: expires %s; run \"fleetctl rotate-authority\" before then", expires);
}

int overview_print(struct ctl *ctl)
{
    _cleanup_(overview_done) struct overview o = {0};
    _cleanup_(freep) char *machines = NULL, *voters = NULL, *troubles = NULL;
    const json_t *unit;
    size_t i;
    struct err err = {0};
    int r = ctl_read_all(ctl, "machines?lost=yes", "machines", true, &o.machines, &err);

    if (r == 0)
        r = ctl_read_all(ctl, "units", "units", true, &o.units, &err);
    if (r == 0)
        r = ctl_read_all(ctl, "state", "states", true, &o.states, &err);
    if (r == 0)
        r = ctl_read(ctl, "members", &o.members, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving the cluster status");
    o.stale = ctl->stale;
    o.by_name = json_object();
    json_array_foreach (o.units, i, unit)
        json_object_set(o.by_name, ctl_api_text(unit, "name"), (json_t *)unit);
    machines = machines_text(&o);
    voters = voters_text(&o);
    sort_states(&o);
    add_failed_jobs(&o);
    if (ctl->stale)
        strlist_add(&o.troubles, "no leader");
    if (o.failed.count > 0)
        strlist_add(&o.troubles, "units have failed");
    if (find_restarted(&o))
        strlist_add(&o.troubles, "units keep restarting");
    if (has_unmet_needs(&o))
        strlist_add(&o.troubles, "units cannot start");
    troubles = join(&o.troubles);
    print_line("%s cluster", o.troubles.count > 0 ? "×" : "●");
    print_line("      State: %s%s%s%s", o.troubles.count > 0 ? "degraded" : "running",
               o.troubles.count > 0 ? " (" : "", troubles, o.troubles.count > 0 ? ")" : "");
    print_line("   Machines: %s", machines);
    print_line("     Voters: %s", voters);
    print_authority(ctl);
    print_units(&o);
    print_rollouts(ctl);
    return CTL_EXIT_DONE;
}
