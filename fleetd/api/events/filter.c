/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/events/filter.h"

#include <errno.h>
#include <fnmatch.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/labels.h"
#include "raftstore/registry/applications.h"
#include "units/name.h"

#define HEX4     "[0-9a-f][0-9a-f][0-9a-f][0-9a-f]"
#define RUN_JOBS "run-" HEX4 HEX4 "[.@]*" /* They are soon destroyed, so only their names remain. */

static int read_values(const struct api_request *request, const char *key, struct strlist *values,
                       struct err *err)
{
    if (api_query_count(request, key) > EVENT_FILTER_VALUES_MAX)
        return err_set(err, -EINVAL, "\"%s\" is given more than %u times", key, EVENT_FILTER_VALUES_MAX);
    for (size_t i = 0; i + 1 < request->query.count; i += 2) {
        const char *value = request->query.items[i + 1];

        if (!streq(request->query.items[i], key) || value[0] == '\0')
            continue;
        if (strlen(value) > UNIT_NAME_MAX)
            return err_set(err, -EINVAL, "\"%s\" is longer than %d bytes", key, UNIT_NAME_MAX);
        strlist_add(values, value);
    }
    return 0;
}

/* Adds the kinds that a pattern matches. "machine" means "machine.*". Returns whether there are any. */
static bool add_kinds(struct event_filter *filter, const char *pattern)
{
    _cleanup_(freep) char *group = xasprintf("%s.", pattern);
    bool any = false;

    for (size_t i = 0; i < EVENT_KIND_COUNT; i++) {
        const char *name = event_kind_to_string((enum registry_event_kind)i);

        if (str_has_prefix(name, group) || requirements_glob(pattern, name))
            any = filter->kinds[i] = true;
    }
    return any;
}

static int read_kinds(const struct api_request *request, struct event_filter *filter, struct err *err)
{
    _cleanup_(strlist_done) struct strlist patterns = {0};
    const int r = read_values(request, "kind", &patterns, err);

    if (r < 0)
        return r;
    if (patterns.count == 0)
        add_kinds(filter, "*");
    for (size_t i = 0; i < patterns.count; i++)
        if (!add_kinds(filter, patterns.items[i]))
            return err_set(err, -EINVAL, "\"%.64s\" matches no kind of event (fleetctl(1) lists them)",
                           patterns.items[i]);
    return 0;
}

/* "warning" means that or worse. "info..warning" is a range. */
static int read_severities(const char *text, struct event_filter *filter, struct err *err)
{
    const char *dots = strstr(text, "..");
    _cleanup_(freep) char *least = xstrndup(text, dots != NULL ? (size_t)(dots - text) : strlen(text));

    filter->most = SEVERITY_ERROR;
    if (text[0] == '\0' || (severity_from_string(least, &filter->least) &&
                            (dots == NULL || severity_from_string(dots + 2, &filter->most))))
        return 0;
    return err_set(err, -EINVAL,
                   "\"severity\" must be info, warning, error or a range such as info..warning");
}

int event_filter_read(const struct api_request *request, struct event_filter *filter, struct err *err)
{
    int r = read_values(request, "unit", &filter->units, err);

    filter->hides_routine = streq(api_query(request, "routine"), "no");
    if (r >= 0)
        r = read_values(request, "machineID", &filter->machine_ids, err);
    if (r >= 0)
        r = read_values(request, "user", &filter->users, err);
    if (r >= 0)
        r = read_kinds(request, filter, err);
    if (r >= 0)
        r = read_severities(api_query(request, "severity"), filter, err);
    if (r >= 0)
        r = api_query_number(request, "since", 0, &filter->since_wall_ms, err);
    if (r >= 0)
        r = api_query_number(request, "until", UINT64_MAX, &filter->until_wall_ms, err);
    return r < 0 ? r : api_labels_read(request, &filter->labels, err);
}

void event_filter_done(struct event_filter *filter)
{
    strlist_done(&filter->units);
    strlist_done(&filter->machine_ids);
    strlist_done(&filter->users);
    selector_done(&filter->labels);
}

static bool matches_application(const struct event_filter *filter, const struct registry *registry,
                                const char *name)
{
    for (size_t i = 0; i < filter->units.count; i++)
        if (registry_application_matches(registry, filter->units.items[i], name))
            return true;
    return false;
}

/* A template stands for its instances, too. A replica that is gone has the labels of its template. */
static bool matches_unit(const struct event_filter *filter, const struct registry *registry, const char *name)
{
    _cleanup_(freep) char *template = NULL;
    const struct registry_unit *unit;

    if (filter->units.count + filter->labels.count == 0)
        return true;
    if (name[0] == '\0')
        return false;
    template = unit_name_template(name);
    if (filter->units.count > 0 && !strlist_has(&filter->units, name) &&
        !requirements_glob_any(&filter->units, name) && !matches_application(filter, registry, name) &&
        (template == NULL || !strlist_has(&filter->units, template)))
        return false;
    unit = registry_unit(registry, name);
    return api_labels_fit(&filter->labels,
                          unit == NULL && template != NULL ? registry_unit(registry, template) : unit);
}

/* Whether 'word' is in 'text', and not only a part of a longer word. */
static bool has_words(const char *text, const char *word)
{
    const size_t size = strlen(word);

    for (const char *at = text; (at = strstr(at, word)) != NULL; at++)
        if ((at == text || at[-1] == ' ' || at[-1] == '(') && strchr(" )", at[size]) != NULL)
            return true;
    return false;
}

/* "alice" matches "alice (uid 1000) on node1" and "client alice". */
static bool matches_user(const struct strlist *users, const char *user)
{
    for (size_t i = 0; i < users->count && user[0] != '\0'; i++)
        if (has_words(user, streq(users->items[i], "root") ? "uid 0" : users->items[i]) ||
            requirements_glob(users->items[i], user))
            return true;
    return users->count == 0;
}

static bool is_of_addon(const struct registry *registry, const char *name)
{
    const struct registry_unit *unit = name[0] != '\0' ? registry_application_member(registry, name) : NULL;

    return unit != NULL && unit->requirements->addon.name != NULL;
}

/* Whether the event tells of no trouble, shell, release or stop, and is about an add-on or a job of "fleetctl
 * run". */
static bool is_routine(const struct registry *registry, const struct registry_event *event)
{
    const char *caller =
        str_has_prefix(event->user, USER_UNIT_PREFIX) ? event->user + strlen(USER_UNIT_PREFIX) : "";
    _cleanup_(freep) char *name = xstrndup(caller, strcspn(caller, " "));

    if ((event->kind == EVENT_CHANGED || event->kind == EVENT_STOPPED) && is_of_addon(registry, event->unit))
        return false;
    return event->severity == SEVERITY_INFO && event->kind != EVENT_PROBLEM_ENDED &&
           event->kind != EVENT_STREAM_OPENED &&
           (is_of_addon(registry, event->unit[0] != '\0' ? event->unit : name) ||
            fnmatch(RUN_JOBS, event->unit, 0) == 0);
}

bool event_filter_matches(const struct event_filter *filter, const struct registry *registry,
                          const struct registry_event *event)
{
    return filter->kinds[event->kind] && event->severity >= filter->least &&
           event->severity <= filter->most && event->wall_ms >= filter->since_wall_ms &&
           event->wall_ms <= filter->until_wall_ms &&
           (filter->machine_ids.count == 0 || strlist_has(&filter->machine_ids, event->machine_id)) &&
           matches_user(&filter->users, event->user) && matches_unit(filter, registry, event->unit) &&
           !(filter->hides_routine && is_routine(registry, event));
}
