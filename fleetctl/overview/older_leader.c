/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/overview/older_leader.h"

#include "base/alloc.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/overview/activity.h"
#include "fleetctl/wait/unit_report.h"

#define FLAPPING_RESTARTS 5
#define FLAPPING_S        600

/* 'summary' follows the name of the unit or machine. Returns the problem. */
static json_t *add(const struct overview *o, const char *kind, const char *unit, const char *machine_id,
                   const char *summary, const char *reason)
{
    const char *hostname = overview_hostname(o, machine_id);
    json_t *problem = json_pack("{s:s,s:s,s:s,s:s,s:s,s:i,s:s+,s:s,s:s+,s:i,s:[]}", "kind", kind, "severity",
                                "error", "unit", unit, "machineID", machine_id, "hostname", hostname, "since",
                                0, "summary", unit[0] != '\0' ? unit : hostname, summary, "reason", reason,
                                "advice", unit[0] != '\0' ? "fleetctl status " : "fleetctl list-members",
                                unit, "affectedCount", 0, "affectedUnits");

    json_array_append_new(json_object_get(o->problems, "problems"), problem);
    return problem;
}

static void find_in_machine(const struct overview *o, const json_t *machine)
{
    const char *state = ctl_api_text(machine, "state"), *id = ctl_api_text(machine, "id");

    if (streq(state, "lost"))
        add(o, "machine-lost", "", id, " is lost", "it does not respond");
    else if (streq(state, "missing"))
        add(o, "machine-missing", "", id, " is missing", "it became unreachable together with others");
    else if (streq(state, "hung") || streq(state, "stopped"))
        add(o, "machine-hung", "", id, " does not respond", "the host is up, but fleetd is silent");
}

static void find_in_state(const struct overview *o, const json_t *state)
{
    const char *name = ctl_api_text(state, "name"), *id = ctl_api_text(state, "machineID"),
               *error = ctl_api_text(state, "error");
    const json_t *ago = json_object_get(state, "restartedSecondsAgo");

    if (unit_report_has_failed(state))
        add(o, "unit-failed", name, id, " has failed",
            error[0] != '\0' ? error : "it failed after it had started");
    else if (json_is_integer(ago) && json_integer_value(ago) <= FLAPPING_S &&
             ctl_api_number(state, "restarts") >= FLAPPING_RESTARTS)
        add(o, "unit-flapping", name, id, " keeps restarting", "systemd has restarted it at least 5 times");
}

static void find_in_unit(const struct overview *o, const json_t *unit)
{
    const json_t *need = json_object_get(unit, "need");
    const char *name = ctl_api_text(unit, "name"), *reason = ctl_api_text(unit, "reason"),
               *need_state = ctl_api_text(need, "state");

    if (unit_report_is_failed_job(unit))
        add(o, "run-failed", name, "", " has failed", reason);
    else if (streq(need_state, "absent") || streq(need_state, "failed"))
        add(o, "unit-waiting", name, "", " is stuck", ctl_api_text(need, "reason"));
    else if (need == NULL && reason[0] != '\0' && overview_lacks_machine(unit) && !cluster_units_is_job(unit))
        add(o, "unit-unplaced", name, "", " has no machine", reason);
}

/* An insecure cluster has no certificate authority. Returns the number of warnings. */
static int find_in_authority(struct ctl *ctl, const struct overview *o)
{
    _cleanup_(json_decrefp) json_t *authority = NULL;
    _cleanup_(freep) char *expires = NULL, *reason = NULL;
    struct err err = {0};
    json_t *problem;

    if (ctl_read(ctl, "authority", &authority, &err) < 0 || !ctl_api_flag(authority, "expiresSoon"))
        return 0;
    expires = listing_moment(authority, "expires");
    reason = xasprintf("the certificate authority expires at %s", expires);
    problem = add(o, "certificate-ending", "", "", "a certificate expires soon", reason);
    json_object_set_new(problem, "severity", json_string("warning"));
    json_object_set_new(problem, "advice", json_string("fleetctl rotate-authority"));
    return 1;
}

int older_leader_find_problems(struct ctl *ctl, struct overview *o, struct err *err)
{
    size_t errors;
    int r = overview_read_lists(ctl, o, err);

    if (r < 0)
        return r;
    o->problems = json_pack("{s:[],s:i,s:b}", "problems", "leftOut", 0, "settled", true);
    if (ctl->stale)
        add(o, "no-leader", "", "", "no leader", "this host reaches none");
    JSON_FOREACH (item, o->machines)
        find_in_machine(o, item);
    JSON_FOREACH (item, o->states)
        find_in_state(o, item);
    JSON_FOREACH (item, o->units)
        find_in_unit(o, item);
    errors = json_array_size(json_object_get(o->problems, "problems"));
    json_object_set_new(o->problems, "state", json_string(errors > 0 ? "degraded" : "running"));
    json_object_set_new(o->problems, "errors", json_integer((json_int_t)errors));
    json_object_set_new(o->problems, "warnings", json_integer(find_in_authority(ctl, o)));
    return 0;
}
