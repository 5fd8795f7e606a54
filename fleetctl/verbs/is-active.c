/* SPDX-License-Identifier: Apache-2.0 */
/* is-active and is-failed, for scripts: print one word for each unit, and exit like systemctl(1). */
#include <config.h>

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/retry.h"
#include "fleetctl/wait/unit_report.h"
#include "fleetctl/wait/wait.h"
#include "units/active_state.h"

#define UNKNOWN "unknown"

/* After a change of leader the machines soon call the new one. */

#define CALL_LIMIT_MS 5000
#define CALL_PAUSE_MS 250

struct question {
    struct ctl *ctl;
    struct cluster_units stored;
    struct strlist names;
    json_t *unheard; /* Name -> { machine id -> machine }: silent machines that may run the unit. */
    json_t *states;  /* Name -> the worst of its states. */
};

static void question_done(struct question *q)
{
    cluster_units_done(&q->stored);
    strlist_done(&q->names);
    json_decref(q->unheard);
    json_decref(q->states);
}

/* ---- silent machines ---- */

/* Whether the machine's last report is outdated. A suspected machine may answer in a moment, and if only
 * fleetd does not answer, units keep running. */
static bool is_silent(const json_t *machine)
{
    const char *state = ctl_api_text(machine, "machineState");

    return streq(state, "lost") || streq(state, "missing") || streq(state, "expected");
}

/* Stores an answer of POST /wait. Returns whether a machine has still to call a new leader. */
static bool take_unheard(struct question *q, const json_t *answer)
{
    bool is_early = false;

    JSON_FOREACH (unit, json_object_get(answer, "units")) {
        json_t *machines = json_object();

        JSON_FOREACH (machine, json_object_get(unit, "unheard")) {
            if (is_silent(machine))
                json_object_set(machines, ctl_api_text(machine, "machineID"), machine);
            is_early |= streq(ctl_api_text(machine, "machineState"), "expected");
        }
        json_object_set_new(q->unheard, ctl_api_text(unit, "name"), machines);
    }
    return is_early;
}

static int read_unheard_of(struct question *q, size_t start, size_t count, bool *ret_early, struct err *err)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:[], s:i}", "units", "timeoutMs", 0), *answer = NULL;
    int r;

    for (size_t i = start; i < start + count; i++)
        json_array_append_new(json_object_get(body, "units"), json_string(q->names.items[i]));
    r = ctl_api_call(q->ctl->api, "POST", "wait", body, 0, &answer, err);
    if (r == 0)
        *ret_early |= take_unheard(q, answer);
    if (r == -EAGAIN) { /* The leader was lost meanwhile. */
        *err = (struct err){0};
        return 0;
    }
    return r;
}

/* Asks the leader which silent machines may run the units. */
static int read_unheard(struct question *q, struct err *err)
{
    struct retry retry = {.limit_ms = CALL_LIMIT_MS, .pause_ms = CALL_PAUSE_MS};
    bool is_early;
    int r = 0;

    do {
        is_early = false;
        for (size_t i = 0, count; i < q->names.count && r == 0; i += count) {
            count = q->names.count - i < WAIT_UNITS_MAX ? q->names.count - i : WAIT_UNITS_MAX;
            r = read_unheard_of(q, i, count, &is_early, err);
        }
    } while (r == 0 && is_early && retry_wait(&retry, -ETIME) == 0);
    return r;
}

/* ---- reports ---- */

/* Ranks a state. The worst state on any machine is the unit's. */
static int gravity(const char *state)
{
    static const char *const order[] = {"active",       "reloading", "refreshing", "activating",
                                        "deactivating", "inactive",  "failed"};

    int i = STR_INDEX(order, state);

    return i >= 0 ? i : (int)ARRAY_SIZE(order);
}

/* Reads the machines' reports about one unit or, if 'name' is NULL, about all. */
static int read_states(struct question *q, const char *name, struct err *err)
{
    _cleanup_(freep) char *escaped = name != NULL ? ctl_api_escape(name) : NULL;
    _cleanup_(freep) char *path = name != NULL ? xasprintf("state?unitName=%s", escaped) : xstrdup("state");
    _cleanup_(json_decrefp) json_t *list = NULL;
    int r = ctl_read_all(q->ctl, path, "states", true, &list, err);

    if (r < 0)
        return r;
    JSON_FOREACH (state, list) {
        const char *unit = ctl_api_text(state, "name"), *active = ctl_api_text(state, "systemdActiveState");
        const char *word = streq(active, "inactive") && unit_report_has_failed(state) ? "failed" : active;
        const json_t *old = json_object_get(q->states, unit);

        if (json_object_get(json_object_get(q->unheard, unit), ctl_api_text(state, "machineID")) != NULL)
            continue; /* The report is outdated. */
        if (word[0] != '\0' && (old == NULL || gravity(word) > gravity(json_string_value(old))))
            json_object_set_new(q->states, unit, json_string(word));
    }
    return 0;
}

static int ask(struct question *q, const struct strlist *args, struct err *err)
{
    const json_t *unit;
    int r = cluster_units_init(&q->stored, q->ctl, args->count, err);

    q->states = json_object();
    q->unheard = json_object();
    for (size_t i = 0; i < args->count && r == 0; i++)
        r = cluster_units_resolve(&q->stored, args->items[i], &q->names, err);
    if (r == 0)
        r = cluster_units_expand_templates(&q->stored, &q->names, err);
    for (size_t i = 0; i < q->names.count && r == 0; i++)
        r = cluster_units_get(&q->stored, q->names.items[i], &unit, err);
    if (r == 0 && !q->ctl->stale) /* These answers show that there is a leader. */
        r = read_unheard(q, err);
    if (r == 0 && q->names.count > STORED_SINGLE_MAX)
        return read_states(q, NULL, err);
    for (size_t i = 0; i < q->names.count && r == 0; i++)
        r = read_states(q, q->names.items[i], err);
    return r;
}

/* Returns the word for a unit. If no machine reports that it runs, but a silent one may run it, its state
 * is unknown. */
static const char *word_of(const struct question *q, const char *name)
{
    const char *state = ctl_api_text(q->states, name);

    if (state[0] != '\0' && !streq(state, "inactive"))
        return state;
    if (unit_report_is_failed_job(json_object_get(q->stored.units, name)))
        return "failed";
    return json_object_size(json_object_get(q->unheard, name)) > 0 ? UNKNOWN : "inactive";
}

static void say_unheard(const struct question *q, const char *name)
{
    const char *id;
    json_t *machine;

    json_object_foreach (json_object_get(q->unheard, name), id, machine)
        print_error("%s", ctl_api_text(machine, "reason"));
}

static bool is_active(const char *state)
{
    return active_state_is_active_or_reloading(active_state_from_string(state));
}

static bool is_failed(const char *state)
{
    return streq(state, "failed");
}

/* Returns CTL_EXIT_DONE if 'is_so' holds for one unit; otherwise 'no', or 4 if no unit exists. */
static int check(struct ctl *ctl, const struct strlist *args, bool (*is_so)(const char *), int no)
{
    _cleanup_(question_done) struct question q = {.ctl = ctl};
    bool yes = false, exists = false, unknown = false;
    struct err err = {0};
    int r = ask(&q, args, &err);

    for (size_t i = 0; i < q.names.count && r == 0; i++) {
        const char *name = q.names.items[i], *state = word_of(&q, name);
        const json_t *unit;

        r = cluster_units_get(&q.stored, name, &unit, &err);
        if (r < 0)
            break;
        unknown |= streq(state, UNKNOWN);
        exists |= unit != NULL;
        yes |= unit != NULL && is_so(state);
        if (!ctl->options.quiet)
            print_line("%s", state);
        if (!ctl->options.quiet && streq(state, UNKNOWN))
            say_unheard(&q, name);
    }
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving list of units from repository");
    if (yes)
        return CTL_EXIT_DONE;
    return unknown ? CTL_EXIT_UNKNOWN : exists ? no : CTL_EXIT_NO_UNIT;
}

int verb_is_active(struct ctl *ctl, const struct strlist *args)
{
    return check(ctl, args, is_active, CTL_EXIT_NOT_ACTIVE);
}

int verb_is_failed(struct ctl *ctl, const struct strlist *args)
{
    return check(ctl, args, is_failed, CTL_EXIT_FAILED);
}
