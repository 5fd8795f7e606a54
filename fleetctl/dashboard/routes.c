/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/dashboard/routes.h"

#include <stdbool.h>

#include "base/cleanup.h"
#include "base/str.h"

static bool has_only(const json_t *object, const char *const *keys, size_t count)
{
    size_t found = 0;

    for (size_t i = 0; i < count; i++)
        found += json_object_get(object, keys[i]) != NULL;
    return json_is_object(object) && found == json_object_size(object);
}

/* POST /units also stores unit files, and so runs any command as root. The page only restarts and scales. */
static bool restarts_or_scales(const json_t *body)
{
    static const char *const of_request[] = {"units", "message"};
    static const char *const of_unit[] = {"name", "restart", "apply", "replicas"};
    const json_t *unit;
    size_t i;

    json_array_foreach (json_object_get(body, "units"), i, unit)
        if (!has_only(unit, of_unit, ARRAY_SIZE(of_unit)) ||
            !(json_is_true(json_object_get(unit, "restart")) ||
              json_is_integer(json_object_get(unit, "replicas"))))
            return false;
    return has_only(body, of_request, ARRAY_SIZE(of_request));
}

/* The page cannot choose a revision, or force a unit onto other data. */
static bool controls_rollouts(const json_t *body)
{
    static const char *const keys[] = {"units", "action", "warnings", "group"};

    return has_only(body, keys, ARRAY_SIZE(keys));
}

/* The page asks what a rollback would do, and then undoes just that. It cannot choose a release, force, or
 * discard writes. */
static bool undoes_newest(const json_t *body)
{
    static const char *const of_dry_run[] = {"application", "dryRun"};
    static const char *const of_request[] = {"application", "ifNewest", "restorePoint", "source"};
    static const char *const of_source[] = {"commit", "dirty"};

    if (json_is_true(json_object_get(body, "dryRun")))
        return has_only(body, of_dry_run, ARRAY_SIZE(of_dry_run));
    if (json_integer_value(json_object_get(body, "ifNewest")) <= 0)
        return false;
    return has_only(body, of_request, ARRAY_SIZE(of_request)) &&
           has_only(json_object_get(body, "source"), of_source, ARRAY_SIZE(of_source));
}

static const struct route {
    const char *method;
    const char *path; /* With a slash at the end: one name follows. */
    enum dashboard_access access;
    bool (*accepts)(const json_t *body); /* NULL: every body. */
} routes[] = {
    {"GET", "application-status/", .access = DASHBOARD_READS},
    {"GET", "events", .access = DASHBOARD_READS},
    {"GET", "explain/", .access = DASHBOARD_READS},
    {"GET", "history/", .access = DASHBOARD_READS},
    {"GET", "homes", .access = DASHBOARD_READS},
    {"GET", "journal/", .access = DASHBOARD_READS},
    {"GET", "level", .access = DASHBOARD_READS},
    {"GET", "machines", .access = DASHBOARD_READS},
    {"GET", "members", .access = DASHBOARD_READS},
    {"GET", "mirrors", .access = DASHBOARD_READS},
    {"GET", "overview", .access = DASHBOARD_READS},
    {"GET", "problems", .access = DASHBOARD_READS},
    {"GET", "rebalance", .access = DASHBOARD_READS},
    {"GET", "reboots", .access = DASHBOARD_READS},
    {"GET", "releases", .access = DASHBOARD_READS},
    {"GET", "rollouts", .access = DASHBOARD_READS},
    {"GET", "rollouts/", .access = DASHBOARD_READS},
    {"GET", "runs", .access = DASHBOARD_READS},
    {"GET", "services", .access = DASHBOARD_READS},
    {"GET", "settings", .access = DASHBOARD_READS},
    {"GET", "state", .access = DASHBOARD_READS},
    {"GET", "state/", .access = DASHBOARD_READS},
    {"GET", "status", .access = DASHBOARD_READS},
    {"GET", "status/", .access = DASHBOARD_READS},
    {"GET", "survival/", .access = DASHBOARD_READS},
    {"GET", "timers", .access = DASHBOARD_READS},
    {"GET", "units", .access = DASHBOARD_READS},
    {"GET", "units/", .access = DASHBOARD_READS},
    {"GET", "usage", .access = DASHBOARD_READS},
    {"POST", "journals", .access = DASHBOARD_READS},
    {"POST", "plan", .access = DASHBOARD_READS},
    {"POST", "statuses", .access = DASHBOARD_READS},
    {"POST", "availability", .access = DASHBOARD_CHANGES},
    {"POST", "rollbacks", .access = DASHBOARD_CHANGES, .accepts = undoes_newest},
    {"POST", "rollouts", .access = DASHBOARD_CHANGES, .accepts = controls_rollouts},
    {"POST", "units", .access = DASHBOARD_CHANGES, .accepts = restarts_or_scales},
};

/* libcurl would resolve "." and "..", and so reach another route. */
static bool is_one_name(const char *name)
{
    return name[0] != '\0' && strchr(name, '/') == NULL && !streq(name, ".") && !streq(name, "..");
}

static bool has_path(const struct route *route, const char *path)
{
    if (!str_has_suffix(route->path, "/"))
        return streq(path, route->path);
    return str_has_prefix(path, route->path) && is_one_name(path + strlen(route->path));
}

enum dashboard_access dashboard_route(const char *method, const char *path, const json_t *body)
{
    for (const struct route *route = routes; route < routes + ARRAY_SIZE(routes); route++)
        if (streq(route->method, method) && has_path(route, path))
            return route->accepts == NULL || route->accepts(body) ? route->access : DASHBOARD_REFUSED;
    return DASHBOARD_REFUSED;
}
