/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/overview/overview.h"

#include "base/alloc.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/mirrors/mirrors.h"
#include "fleetctl/notices/notices.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/overview/activity.h"
#include "fleetctl/overview/addons.h"
#include "fleetctl/overview/problems.h"
#include "units/active_state.h"

#define ROWS_MAX        10  /* For one list. */
#define RESTART_SHOWN_S 600 /* How long a restart by Restart= is listed. */

static void print_rows(const char *label, const struct strlist *rows, size_t max)
{
    for (size_t i = 0; i < rows->count && i < max; i++)
        print_line("%11s%c %s", i == 0 ? label : "", i == 0 ? ':' : ' ', rows->items[i]);
    if (rows->count > max)
        print_line("%13sand %zu more", "", rows->count - max);
}

/* ---- machines, voters ---- */

/* Whether the machine has or runs a unit that a drain moves. */
static bool has_movable_units(const struct overview *o, const char *machine_id)
{
    JSON_FOREACH (item, o->units)
        if (streq(ctl_api_text(item, "machineID"), machine_id) &&
            !streq(ctl_api_text(item, "desiredState"), "inactive"))
            return true;
    JSON_FOREACH (item, o->states)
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

static const char *const machine_words[] = {"lost",    "missing",   "hung",         "suspected",
                                            "stopped", "joining",   "cordoned",     "draining",
                                            "drained", "rebooting", "shutting-down"};

static void find_machines(const struct overview *o, const char *word, struct strlist *names)
{
    JSON_FOREACH (machine, o->machines)
        if (machine_is(o, machine, word))
            strlist_add(names, ctl_api_text(machine, "hostname"));
}

/* "5, 2 lost (host2, host3), 1 drained (host4)" */
static void print_machines(const struct overview *o)
{
    _cleanup_(strbuf_done) struct strbuf line = {0};

    strbuf_addf(&line, "%zu", json_array_size(o->machines));
    for (size_t i = 0; i < ARRAY_SIZE(machine_words); i++) {
        _cleanup_(strlist_done) struct strlist names = {0};
        _cleanup_(freep) char *joined = NULL;

        find_machines(o, machine_words[i], &names);
        joined = strlist_join_first(&names, ROWS_MAX);
        if (names.count > 0)
            strbuf_addf(&line, ", %zu %s (%s)", names.count, machine_words[i], joined);
    }
    print_line("   Machines: %s", line.text);
}

static json_t *machines_json(const struct overview *o)
{
    json_t *json = json_pack("{s:I}", "total", (json_int_t)json_array_size(o->machines));

    for (size_t i = 0; i < ARRAY_SIZE(machine_words); i++) {
        _cleanup_(strlist_done) struct strlist names = {0};

        find_machines(o, machine_words[i], &names);
        json_object_set_new(json, machine_words[i], json_integer((json_int_t)names.count));
    }
    return json;
}

struct voters {
    size_t count;
    const char *leader; /* "": none. */
    struct strlist silent;
};

static void voters_done(struct voters *voters)
{
    strlist_done(&voters->silent);
}

static struct voters find_voters(const struct overview *o)
{
    struct voters voters = {.leader = ""};

    JSON_FOREACH (member, json_object_get(o->members, "members")) {
        const char *state = ctl_api_text(member, "state"), *hostname = ctl_api_text(member, "hostname");

        if (ctl_api_flag(member, "leader"))
            voters.leader = hostname;
        if (!streq(ctl_api_text(member, "role"), "voter"))
            continue;
        voters.count++;
        /* Just after an election, a voter is "joining" until its session reaches the new leader. */
        if ((state[0] != '\0' && !streq(state, "ready") && !streq(state, "joining")) ||
            ctl_api_flag(member, "unreachable"))
            strlist_add(&voters.silent, hostname[0] != '\0' ? hostname : ctl_api_text(member, "address"));
    }
    return voters;
}

/* "3 (survives the loss of 1), leader: host1". Unreachable voters count as lost already. */
static void print_voters(const struct ctl *ctl, const struct overview *o)
{
    _cleanup_(voters_done) struct voters voters = find_voters(o);
    _cleanup_(freep) char *silent = strlist_join_first(&voters.silent, ROWS_MAX);
    _cleanup_(strbuf_done) struct strbuf line = {0};
    const size_t quorum = voters.count / 2 + 1, present = voters.count - voters.silent.count;

    strbuf_addf(&line, "%zu", voters.count);
    if (!ctl->stale && present > quorum)
        strbuf_addf(&line, " (survives the loss of %zu)", present - quorum);
    else if (!ctl->stale)
        strbuf_add(&line, " (cannot survive the loss of a voter)");
    strbuf_addf(&line, ", leader: %s", voters.leader[0] != '\0' ? voters.leader : "none");
    if (voters.silent.count > 0)
        strbuf_addf(&line, ", unreachable: %s", silent);
    print_line("     Voters: %s", line.text);
}

/* ---- units ---- */

/* "6 running, 3 waiting" */
static void print_unit_counts(const struct overview *o)
{
    _cleanup_(json_decrefp) json_t *counts = overview_count_units(o);
    _cleanup_(strbuf_done) struct strbuf line = {0};
    const json_t *count;
    const char *word;

    json_object_foreach (counts, word, count)
        if (json_integer_value(count) > 0)
            strbuf_addf(&line, "%s%" JSON_INTEGER_FORMAT " %s", line.size > 0 ? ", " : "",
                        json_integer_value(count), word);
    print_line("      Units: %s", line.size > 0 ? line.text : "none");
}

static void print_templates(const struct overview *o)
{
    _cleanup_(json_decrefp) json_t *templates = overview_count_instances(o);
    _cleanup_(strlist_done) struct strlist rows = {0};

    JSON_FOREACH (item, templates)
        strlist_take(&rows, xasprintf("%s: %" JSON_INTEGER_FORMAT " of %" JSON_INTEGER_FORMAT " active",
                                      ctl_api_text(item, "name"), ctl_api_number(item, "active"),
                                      ctl_api_number(item, "wanted")));
    print_rows("Templates", &rows, SIZE_MAX);
}

/* The units that systemd has restarted recently. */
static json_t *restarted_json(const struct overview *o)
{
    json_t *list = json_array();

    JSON_FOREACH (state, o->states) {
        const char *id = ctl_api_text(state, "machineID");
        json_t *ago = json_object_get(state, "restartedSecondsAgo");

        if (json_is_integer(ago) && json_integer_value(ago) <= RESTART_SHOWN_S)
            json_array_append_new(list,
                                  json_pack("{s:s,s:s,s:s,s:I,s:O}", "unit", ctl_api_text(state, "name"),
                                            "machineID", id, "hostname", overview_hostname(o, id), "restarts",
                                            ctl_api_number(state, "restarts"), "restartedSecondsAgo", ago));
    }
    return list;
}

static void print_restarted(const struct overview *o)
{
    _cleanup_(json_decrefp) json_t *list = restarted_json(o);
    _cleanup_(strlist_done) struct strlist rows = {0};

    JSON_FOREACH (item, list)
        strlist_take(&rows, xasprintf("%s on %s, %" JSON_INTEGER_FORMAT " time%s, last %" JSON_INTEGER_FORMAT
                                      "s ago",
                                      ctl_api_text(item, "unit"), ctl_api_text(item, "hostname"),
                                      ctl_api_number(item, "restarts"),
                                      ctl_api_number(item, "restarts") == 1 ? "" : "s",
                                      ctl_api_number(item, "restartedSecondsAgo")));
    print_rows("Restarted", &rows, ROWS_MAX);
}

/* The list of units has only the reason for a placement. The caller owns the text. */
static char *ask_why_it_waits(const struct ctl *ctl, const char *name)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:[s],s:i}", "units", name, "timeoutMs", 0),
                                   *reply = NULL;
    const char *reason;

    ctl_api_call(ctl->api, "POST", "wait", body, 0, &reply, NULL);
    reason = ctl_api_text(json_array_get(json_object_get(reply, "units"), 0), "reason");
    return xasprintf("%s: %s", name, reason[0] != '\0' ? reason : "no machine has reported its start yet");
}

/* The units that wait for their Needs=, and the other waiting ones that no error explains. */
static void print_waiting(const struct ctl *ctl, const struct overview *o)
{
    _cleanup_(json_decrefp) json_t *troubled = json_object(), *waiting = overview_waiting_units(o);
    _cleanup_(strlist_done) struct strlist rows = {0};

    JSON_FOREACH (item, json_object_get(o->problems, "problems"))
        if (!streq(ctl_api_text(item, "severity"), "warning"))
            json_object_set_new(troubled, ctl_api_text(item, "unit"), json_true());
    JSON_FOREACH (item, o->units) {
        const char *name = ctl_api_text(item, "name"), *reason = ctl_api_text(item, "reason");
        const json_t *machine = json_object_get(o->by_id, ctl_api_text(item, "machineID"));
        const bool is_explained = json_object_get(troubled, name) != NULL;

        if (json_object_get(item, "need") != NULL)
            strlist_take(&rows,
                         xasprintf("%s is %s", name, ctl_api_text(json_object_get(item, "need"), "reason")));
        else if (!is_explained && overview_lacks_machine(item))
            strlist_take(&rows,
                         xasprintf("%s has no machine%s%s", name, reason[0] != '\0' ? ": " : "", reason));
        else if (is_explained || ctl->stale || json_object_get(waiting, name) == NULL ||
                 machine_is(o, machine, "lost"))
            continue;
        else if (overview_planned_absence(machine) != NULL)
            strlist_take(&rows,
                         xasprintf("%s waits for %s, which is %s", name, ctl_api_text(machine, "hostname"),
                                   overview_planned_absence(machine)));
        else
            strlist_take(&rows, rows.count < ROWS_MAX ? ask_why_it_waits(ctl, name) : xstrdup(name));
    }
    print_rows("Waiting", &rows, ROWS_MAX);
}

static void print_in_progress(const struct overview *o)
{
    _cleanup_(strlist_done) struct strlist rows = {0};
    const char *doing = ctl_api_text(o->members, "doing");

    JSON_FOREACH (state, o->states) {
        const char *active = ctl_api_text(state, "systemdActiveState");

        if (streq(active, "activating") || streq(active, "deactivating") ||
            active_state_from_string(active) == ACTIVE_STATE_RELOADING)
            strlist_take(&rows, xasprintf("%s is %s on %s", ctl_api_text(state, "name"), active,
                                          overview_hostname(o, ctl_api_text(state, "machineID"))));
    }
    if (doing[0] != '\0')
        strlist_take(&rows, xasprintf("voters: %s", doing));
    print_rows("In progress", &rows, ROWS_MAX);
}

/* ---- rollouts ---- */

static char *rollout_text(const json_t *rollout)
{
    const char *state = ctl_api_text(rollout, "state"), *waits = ctl_api_text(rollout, "waitsFor"),
               *current = ctl_api_text(rollout, "currentReason"),
               *why = waits[0] != '\0'     ? waits
                      : current[0] != '\0' ? current
                                           : ctl_api_text(rollout, "reason");
    const json_t *healthy = json_object_get(rollout, "healthyInstances"),
                 *all = json_object_get(rollout, "instances");
    const json_int_t revision = ctl_api_number(rollout, "revision");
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

    if (ctl_read_all(ctl, "rollouts", "rollouts", true, &list, NULL) < 0)
        return;
    JSON_FOREACH (rollout, list) {
        const char *state = ctl_api_text(rollout, "state");

        if (streq(state, "running") || streq(state, "paused"))
            strlist_take(&rows, rollout_text(rollout));
    }
    print_rows("Rollouts", &rows, ROWS_MAX);
}

/* ---- the whole ---- */

static void print_notices(struct ctl *ctl)
{
    _cleanup_(strlist_done) struct strlist rows = {0};

    notices_add_rows(ctl, &rows);
    print_rows("Notices", &rows, ROWS_MAX);
}

static void print_old_addons(const struct overview *o)
{
    _cleanup_(json_decrefp) json_t *list = overview_addons(o->units);
    _cleanup_(strlist_done) struct strlist rows = {0};

    JSON_FOREACH (addon, list)
        if (ctl_api_number(addon, "version") < ctl_api_number(addon, "shippedVersion"))
            strlist_take(&rows, xasprintf("%s has version %" JSON_INTEGER_FORMAT
                                          ", which is older than the installed %" JSON_INTEGER_FORMAT
                                          "; to update it, apply its directory again",
                                          ctl_api_text(addon, "name"), ctl_api_number(addon, "version"),
                                          ctl_api_number(addon, "shippedVersion")));
    print_rows("Add-ons", &rows, ROWS_MAX);
}

static void print_mirrors(struct ctl *ctl)
{
    _cleanup_(strlist_done) struct strlist rows = {0};

    mirrors_add_rows(ctl, &rows);
    print_rows("Data", &rows, ROWS_MAX);
}

/* "wiki/ (degraded), shop/". An add-on is named only if it is degraded. */
static void print_applications(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *list = NULL;
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(freep) char *joined = NULL;
    const char *example = NULL;

    if (ctl_read_all(ctl, "applications", "applications", true, &list, NULL) < 0)
        return;
    for (int is_well = 0; is_well <= 1; is_well++)
        JSON_FOREACH (application, list) {
            const char *name = ctl_api_text(application, "name"), *state = ctl_api_text(application, "state");
            const bool is_plain = streq(state, "running") || ctl->stale;

            if (!streq(state, "degraded") != is_well ||
                (is_well && json_object_get(application, "addOn") != NULL))
                continue;
            strlist_take(&names, is_plain ? xasprintf("%s/", name) : xasprintf("%s/ (%s)", name, state));
            example = example ?: name;
        }
    if (example == NULL)
        return;
    joined = strlist_join_first(&names, ROWS_MAX);
    print_line("       Apps: %s", joined);
    print_line("%13sfor URLs, release and data: fleetctl status %s/", "", example);
}

static void print_lists(struct ctl *ctl, const struct overview *o)
{
    print_machines(o);
    print_voters(ctl, o);
    print_unit_counts(o);
    print_applications(ctl);
    print_templates(o);
    print_restarted(o);
    print_waiting(ctl, o);
    print_in_progress(o);
    print_rollouts(ctl);
    print_mirrors(ctl);
    print_notices(ctl);
    print_old_addons(o);
}

static void print_as_json(const struct ctl *ctl, const struct overview *o)
{
    _cleanup_(json_decrefp) json_t *json = json_copy(o->problems);
    _cleanup_(voters_done) struct voters voters = find_voters(o);

    json_object_set_new(json, "leader", json_string(voters.leader));
    json_object_set_new(json, "machines", machines_json(o));
    json_object_set_new(json, "voters",
                        json_pack("{s:I,s:I}", "total", (json_int_t)voters.count, "unreachable",
                                  (json_int_t)voters.silent.count));
    json_object_set_new(json, "units", overview_count_units(o));
    json_object_set_new(json, "templates", overview_count_instances(o));
    json_object_set_new(json, "restarted", restarted_json(o));
    json_object_set_new(json, "addOns", overview_addons(o->units));
    listing_print_json(ctl, json);
}

static void expect_lists(struct ctl *ctl)
{
    static const char *const always[] = {"problems", "machines?lost=yes", "units", "state", "members"};
    static const char *const in_text[] = {"applications", "rollouts", "mirrors", "notices"};

    for (size_t i = 0; i < ARRAY_SIZE(always); i++)
        ctl_api_expect(ctl->api, "GET", always[i], NULL);
    for (size_t i = 0; i < ARRAY_SIZE(in_text) && ctl->options.output == OUTPUT_TEXT; i++)
        ctl_api_expect(ctl->api, "GET", in_text[i], NULL);
}

int overview_print(struct ctl *ctl)
{
    _cleanup_(overview_done) struct overview o = {0};
    struct err err = {0};
    int r;

    expect_lists(ctl);
    r = overview_read_problems(ctl, &o, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving the cluster status");
    /* If the lists cannot be read, as on a host without a copy of the data, the problems say why. */
    r = overview_read_lists(ctl, &o, &err);
    if (ctl->options.output != OUTPUT_TEXT) {
        print_as_json(ctl, &o);
    } else {
        overview_print_state(&o);
        if (r == 0)
            print_lists(ctl, &o);
        overview_print_problems(&o);
    }
    return r < 0 ? ctl_fail(&err, r, "Error retrieving the machines and units") : CTL_EXIT_DONE;
}
