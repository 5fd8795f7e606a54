/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/start_watch.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/retry.h"
#include "fleetctl/wait/wait.h"
#include "units/requirements.h"

#define ATTEMPTS_MAX 3u
#define POLL_MS      500u

struct watched {
    const char *name;
    uint64_t watch_ms;
    json_int_t restarts; /* At the beginning of the attempt; -1: not known yet. */
    bool has_passed;
};

struct watch {
    struct ctl *ctl;
    struct watched *units;
    size_t count;
    uint64_t deadline_ms;
    const char *culprit; /* It has ended the last attempt. */
    bool has_exited;     /* The culprit has ended without a failure, or systemd has skipped it. */
};

static int call(struct ctl *ctl, const char *path, const json_t *body, json_t **ret, struct err *err)
{
    struct retry retry = {.limit_ms = RETRY_TIMEOUT_MS, .pause_ms = RETRY_PAUSE_MS};
    int r;

    do
        r = ctl_api_call(ctl->api, body != NULL ? "POST" : "GET", path, body, 0, ret, err);
    while (ctl_api_is_transient(r) && (r = retry_wait(&retry, r)) == 0);
    return r;
}

static int add_unit(struct watch *w, const char *name, struct err *err)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(name), *path = xasprintf("units/%s", escaped);
    _cleanup_(json_decrefp) json_t *unit = NULL;
    _cleanup_(requirements_freep) struct requirements *requirements = NULL;
    const int r = call(w->ctl, path, NULL, &unit, err);

    if (r < 0)
        return r;
    requirements = cluster_units_requirements(unit, name);
    if (str_has_suffix(name, ".service") && !requirements->job.ends && !requirements->job.run_once)
        w->units[w->count++] = (struct watched){.name = name, .watch_ms = requirements->update.watch_ms};
    return 0;
}

/* Returns whether the unit is active, and has not been restarted. The count shows a crash between two looks.
 */
static int look(struct watch *w, struct watched *unit, struct err *err)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(unit->name),
                          *path = xasprintf("state?unitName=%s", escaped);
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:[s], s:i}", "units", unit->name, "timeoutMs", 0),
                                   *waited = NULL, *states = NULL;
    const json_int_t before = unit->restarts;
    const json_t *outcome;
    int r = call(w->ctl, "wait", body, &waited, err);

    if (r >= 0)
        r = call(w->ctl, path, NULL, &states, err);
    if (r < 0)
        return r;
    outcome = json_array_get(json_object_get(waited, "units"), 0);
    JSON_FOREACH (state, json_object_get(states, "states"))
        if (streq(ctl_api_text(state, "machineID"), ctl_api_text(outcome, "machineID")))
            unit->restarts = ctl_api_number(state, "restarts");
    w->culprit = unit->name;
    w->has_exited = streq(ctl_api_text(outcome, "state"), "finished");
    return streq(ctl_api_text(outcome, "state"), "active") && (before < 0 || unit->restarts == before);
}

/* Returns whether all units have passed. */
static int attempt(struct watch *w, struct err *err)
{
    const uint64_t begin_ms = now_ms();

    for (size_t i = 0; i < w->count; i++)
        w->units[i].restarts = -1;
    for (;;) {
        const uint64_t lasted_ms = now_ms() - begin_ms;
        bool have_passed = true;

        for (struct watched *unit = w->units; unit < w->units + w->count; unit++) {
            const int r = unit->has_passed ? true : look(w, unit, err);

            if (r <= 0)
                return r;
            unit->has_passed = unit->has_passed || lasted_ms >= unit->watch_ms;
            have_passed = have_passed && unit->has_passed;
        }
        if (have_passed)
            return true;
        if (now_ms() >= w->deadline_ms)
            return err_set(err, -ETIME, "%s has not run for its UpdateWatchSec= yet", w->culprit);
        if (pause_ms(POLL_MS) < 0)
            return -EINTR;
    }
}

/* CTL_EXIT_NOT_ACTIVE: a unit has not passed. */
static int watch_once(struct watch *w)
{
    struct interrupt interrupt;
    struct err err = {0};
    int r;

    interrupt_begin(&interrupt, w->ctl->api);
    r = attempt(w, &err);
    interrupt_end(&interrupt, w->ctl->api);
    if (r == -EINTR) {
        print_error("Interrupted: no longer watching the start.");
        return CTL_EXIT_INTERRUPTED;
    }
    return r < 0   ? ctl_fail(&err, r, "Error watching the start")
           : r > 0 ? CTL_EXIT_DONE
                   : CTL_EXIT_NOT_ACTIVE;
}

int start_watch(struct ctl *ctl, const struct strlist *names, const json_t *generations)
{
    _cleanup_(freep) struct watched *units = xcalloc(names->count, sizeof *units);
    struct watch w = {.ctl = ctl, .units = units, .deadline_ms = wait_deadline_ms(ctl, UINT64_MAX)};
    struct err err = {0};
    int code = wait_for_units(ctl, WAIT_START, names, generations, NULL);

    for (size_t i = 0; i < names->count && code == CTL_EXIT_DONE; i++) {
        const int r = add_unit(&w, names->items[i], &err);

        if (r < 0)
            return ctl_fail(&err, r, "Error watching the start");
    }
    /* An election or a silent machine ends an attempt, too. The next wait tells that from a failure. */
    for (unsigned attempts = 1; code == CTL_EXIT_DONE; attempts++) {
        code = watch_once(&w);
        if (code != CTL_EXIT_NOT_ACTIVE)
            break;
        if (w.has_exited || attempts == ATTEMPTS_MAX)
            return ctl_error("Unit %s %s (see: fleetctl status %s)", w.culprit,
                             w.has_exited ? "has exited, or systemd has skipped it" : "does not stay active",
                             w.culprit);
        code = wait_for_units(ctl, WAIT_START, &(struct strlist){.items = (char **)&w.culprit, .count = 1},
                              NULL, NULL);
    }
    return code;
}
