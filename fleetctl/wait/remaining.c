/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/remaining.h"

#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/retry.h"
#include "fleetctl/wait/wait.h"
#include "protocol/api_reasons.h"
#include "units/requirements.h"

#define WATCH_MIN_MS 1000u
#define WATCHES_MAX  3u
#define POLL_MS      250u

bool remaining_are_down(const struct ctl *ctl)
{
    return streq(ctl_api_reason(ctl->api), API_REASON_REPLICAS_DOWN);
}

static uint64_t watch_ms_of(struct ctl *ctl, const char *name)
{
    _cleanup_(json_decrefp) json_t *unit = NULL;
    _cleanup_(requirements_freep) struct requirements *r = NULL;
    struct err err = {0};

    if (ctl_api_get(ctl->api, "units", name, &unit, &err) < 0)
        return UPDATE_WATCH_DEFAULT_MS;
    r = cluster_units_requirements(unit, name);
    return r->update.watch_ms;
}

/* A program that cannot run is often active for a moment. So the request must be acceptable for a while.
 * CTL_EXIT_NOT_ACTIVE: it was not. */
static int watch(struct ctl *ctl, const struct change_request *request, const struct strlist *names)
{
    _cleanup_(json_decrefp) json_t *replies = json_array();
    struct change_request trial = {
        .units = request->units, .more = request->more, .dry_run = true, .replies = replies};
    uint64_t watch_ms = WATCH_MIN_MS;

    for (size_t i = 0; i < names->count; i++) {
        const uint64_t ms = watch_ms_of(ctl, names->items[i]);

        watch_ms = ms > watch_ms ? ms : watch_ms;
    }
    for (const uint64_t end_ms = now_ms() + watch_ms; now_ms() < end_ms;) {
        struct err err = {0};

        if (pause_ms(POLL_MS) < 0)
            return CTL_EXIT_INTERRUPTED;
        json_array_clear(replies);
        if (change_send(ctl->api, &trial, &err) < 0 && remaining_are_down(ctl))
            return CTL_EXIT_NOT_ACTIVE;
    }
    return CTL_EXIT_DONE;
}

int remaining_start(struct ctl *ctl, const struct change_request *request)
{
    _cleanup_(json_decrefp) json_t *changes = json_array(), *generations = json_object();
    _cleanup_(strlist_done) struct strlist names = {0};
    struct err err = {0};
    int r, code = CTL_EXIT_NOT_ACTIVE;

    strlist_add_split(&names, ctl_api_detail(ctl->api), ' ');
    for (size_t i = 0; i < names.count; i++) {
        print_line("Waiting for %s to be active before other replicas are removed", names.items[i]);
        json_array_append_new(changes, json_pack("{s:s, s:s, s:b}", "name", names.items[i], "desiredState",
                                                 "launched", "again", 1));
    }
    r = change_post(ctl->api, changes, generations, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error starting the remaining replicas");
    /* A silent machine interrupts the watch, too. The next wait tells that from a failure. */
    for (unsigned round = 0; round < WATCHES_MAX && code == CTL_EXIT_NOT_ACTIVE; round++) {
        code = wait_for_units(ctl, WAIT_START, &names, generations, NULL);
        if (code == CTL_EXIT_DONE)
            code = watch(ctl, request, &names);
    }
    if (code == CTL_EXIT_NOT_ACTIVE) {
        print_error("Does not stay active: %s (see \"fleetctl status\")", ctl_api_detail(ctl->api));
        code = CTL_EXIT_FAILED;
    }
    if (code != CTL_EXIT_DONE)
        print_error("Not scaled down: running replicas stay until the remaining ones are active. "
                    "\"fleetctl scale --force\" removes them anyway.");
    return code;
}
