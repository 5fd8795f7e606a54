/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/applications/status.h"

#include "base/alloc.h"
#include "fleetctl/applications/last_error.h"
#include "fleetctl/plan/survival.h"
#include "units/short_name.h"

#define PROBES_MS 30000u /* Each of several rounds of requests may wait for its pages. */

json_t *application_status_read(struct ctl *ctl, const json_t *application)
{
    _cleanup_(freep) char *id = ctl_api_escape(ctl_api_text(application, "id")),
                          *path = xasprintf("application-status/%s?probe=yes", id);
    json_t *status = NULL;

    if (ctl->stale)
        return NULL;
    ctl_api_expect_get(ctl->api, "survival", ctl_api_text(application, "id"));
    if (ctl_api_call(ctl->api, "GET", path, NULL, PROBES_MS, &status, NULL) < 0)
        return NULL;
    if (!streq(ctl_api_text(status, "site"), "down"))
        json_object_set_new(status, "survival", survival_ask(ctl, ctl_api_text(application, "id")));
    json_object_set_new(status, "lastError", release_last_error(ctl, json_object_get(status, "release")));
    return status;
}

static json_t *list_in(json_t *object, const char *key)
{
    if (!json_is_array(json_object_get(object, key)))
        json_object_set_new(object, key, json_array());
    return json_object_get(object, key);
}

void application_status_add_silent(json_t *status, const json_t *units)
{
    JSON_FOREACH (unit, units)
        JSON_FOREACH (machine, json_object_get(unit, "machines")) {
            const char *id = ctl_api_text(machine, "machineID"), *error = ctl_api_text(machine, "error");
            const json_t *known = ctl_api_find(json_object_get(status, "problems"), "machineID", id);
            json_t *hostname = json_object_get(machine, "hostname");

            if (error[0] == '\0' || streq(ctl_api_text(known, "severity"), "error"))
                continue;
            if (streq(ctl_api_text(machine, "machineState"), "lost")) {
                if (!ctl_api_contains(list_in(status, "formerHosts"), hostname))
                    json_array_append(list_in(status, "formerHosts"), hostname);
                continue;
            }
            json_array_insert_new(list_in(status, "problems"), 0,
                                  json_pack("{s:s, s:s, s:s, s:s}", "severity", "error", "machineID", id,
                                            "summary", ctl_api_text(machine, "hostname"), "reason", error));
        }
}

/* ---- without the leader's answer ---- */

static void add_count(json_t *object, const char *key, bool counts)
{
    json_object_set_new(object, key, json_integer(ctl_api_number(object, key) + counts));
}

/* Without a leader, only this host's own report is known. */
static const char *state_of(const json_t *unit)
{
    const json_t *systemd = json_object_get(json_array_get(json_object_get(unit, "machines"), 0), "unit");

    if (json_object_get(unit, "state") != NULL)
        return ctl_api_text(unit, "state");
    return streq(ctl_api_text(systemd, "activeState"), "active") ? "active" : "unknown";
}

/* The worst state has the lowest rank. */
static int rank_of(const char *state)
{
    static const char *const order[] = {"failed", "unplaced", "unknown", "waiting",
                                        "active", "finished", "loaded",  "inactive"};

    return STR_INDEX(order, state);
}

static void add_unit(json_t *status, const json_t *unit)
{
    const char *name = ctl_api_text(unit, "name"), *state = state_of(unit);
    /* Without a leader, the reason is that of the placement, and the active instances cannot be counted. */
    const bool has_state = json_object_get(unit, "state") != NULL;
    _cleanup_(freep) char *service_name = unit_service_name(name, ctl_api_text(status, "name")),
                          *short_name = unit_short_name(name, ctl_api_text(status, "name"));
    json_t *service = (json_t *)ctl_api_find(json_object_get(status, "services"), "name", service_name),
           *data = json_copy(json_object_get(unit, "mirror"));

    if (service == NULL) {
        service = json_pack("{s:s, s:s}", "name", service_name, "state", "inactive");
        json_array_append_new(list_in(status, "services"), service);
    }
    if (rank_of(state) < rank_of(ctl_api_text(service, "state"))) {
        json_object_set_new(service, "state", json_string(state));
        json_object_set_new(
            service, "reason",
            json_string(has_state && rank_of(state) < rank_of("active") ? ctl_api_text(unit, "reason") : ""));
    }
    if (json_object_get(unit, "imageDigest") != NULL)
        json_object_set(service, "image", json_object_get(unit, "image"));
    add_count(service, "wanted", has_state && streq(ctl_api_text(unit, "desiredState"), "launched"));
    add_count(service, "active", streq(state, "active"));
    JSON_FOREACH (machine, json_object_get(unit, "machines"))
        if (!ctl_api_contains(list_in(service, "hosts"), json_object_get(machine, "hostname")) &&
            json_array_append(list_in(service, "hosts"), json_object_get(machine, "hostname")) == 0)
            add_count(service, "hostCount", true);
    if (data != NULL) {
        json_object_set_new(data, "service", json_string(short_name));
        json_array_append_new(list_in(status, "data"), data);
    }
}

static bool has_host(const json_t *status, const json_t *hostname)
{
    JSON_FOREACH (service, json_object_get(status, "services"))
        if (ctl_api_contains(json_object_get(service, "hosts"), hostname))
            return true;
    return ctl_api_find(json_object_get(status, "data"), "home", json_string_value(hostname) ?: "") != NULL;
}

/* The problem no-leader names the units that this host's lease keeps stopped. */
static void note_stopped_by_lease(json_t *status, const json_t *problem)
{
    JSON_FOREACH (item, json_object_get(problem, "affectedUnits")) {
        const char *unit = json_string_value(item) ?: "";
        _cleanup_(freep) char *name = unit_service_name(unit, ctl_api_text(status, "name")),
                              *reason = xasprintf("this host's lease has stopped %s", unit);
        json_t *service = (json_t *)ctl_api_find(json_object_get(status, "services"), "name", name);

        if (service == NULL || !ctl_api_flag(json_object_get(status, "units"), unit))
            continue;
        json_object_set_new(service, "state", json_string("waiting"));
        json_object_set_new(service, "reason", json_string(reason));
    }
}

static void add_problem(json_t *status, const json_t *problem)
{
    const char *unit = ctl_api_text(problem, "unit");
    _cleanup_(freep) char *name = unit_service_name(unit, ctl_api_text(status, "name"));
    json_t *service = (json_t *)ctl_api_find(json_object_get(status, "services"), "name", name);

    if (unit[0] != '\0' && !ctl_api_flag(json_object_get(status, "units"), unit))
        return;
    if (unit[0] == '\0' && !has_host(status, json_object_get(problem, "hostname")) &&
        !streq(ctl_api_text(problem, "kind"), "no-leader"))
        return;
    if (streq(ctl_api_text(problem, "kind"), "no-leader"))
        note_stopped_by_lease(status, problem);
    json_array_append(list_in(status, "problems"), (json_t *)problem);
    if (service != NULL && json_object_get(service, "problem") == NULL)
        json_object_set(service, "problem", json_object_get(problem, "severity"));
}

static const char *verdict_of(const json_t *status, const json_t *url)
{
    const char *state = ctl_api_text(url, "state");

    if (streq(ctl_api_text(status, "state"), "stopped"))
        return "stopped";
    if (streq(state, "unserved") || streq(state, "unused"))
        return "down";
    return streq(state, "active") ? "up" : "unknown";
}

static void judge_urls(json_t *status)
{
    const char *site = NULL;
    json_t *url;
    size_t i;

    json_array_foreach (json_object_get(status, "urls"), i, url) {
        const char *verdict = verdict_of(status, url);

        json_object_set_new(url, "verdict", json_string(verdict));
        if (!streq(verdict, "stopped"))
            json_object_set(url, "why", json_object_get(url, "reason"));
        if (site == NULL || streq(site, verdict))
            site = verdict;
        else
            site = streq(verdict, "down") || str_has_suffix(site, "down") ? "partly-down" : "unknown";
    }
    if (site != NULL)
        json_object_set_new(status, "site", json_string(site));
}

json_t *application_status_from_units(struct ctl *ctl, const json_t *application, const json_t *units)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;
    json_t *status = json_deep_copy(application);

    json_object_del(status, "data"); /* That of GET /applications/ID has other items. */
    JSON_FOREACH (unit, units)
        add_unit(status, unit);
    ctl_api_call(ctl->api, "GET", "problems", NULL, 0, &reply, NULL); /* A releaser may not. */
    JSON_FOREACH (problem, json_object_get(reply, "problems"))
        add_problem(status, problem);
    judge_urls(status);
    return status;
}
