/* SPDX-License-Identifier: Apache-2.0 */
/* GET /events: a page of the cluster's events, perhaps after a wait for the next one. The leader keeps only
 * the position of a waiting reader. */
#include <config.h>

#include "fleetd/api/events/events.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "fleetd/api/events/cursor.h"
#include "fleetd/api/events/filter.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "protocol/api_reasons.h"
#include "raftstore/registry/security.h"

#define API_EVENTS_MAX 1000u /* In one response. */
/* Of the texts in one response. Escapes make them at most six times as long. */
#define PAGE_TEXT_MAX ((size_t)256 * 1024)

struct api_events_read {
    struct api_request *request;
    struct event_filter filter;
    struct event_cursor cursor;
    uint64_t deadline_ms;
};

/* ---- responses ---- */

static void set_cursor(json_t *json, const struct event_cursor *cursor)
{
    _cleanup_(freep) char *text = event_cursor_format(cursor);

    http_json_set_text(json, "cursor", text);
}

json_t *api_event_json(const struct registry *registry, const struct registry_event *event)
{
    const struct event_cursor cursor = event_cursor_at(registry, event);
    _cleanup_(freep) char *plain = utf8_plain(event->reason, EVENT_REASON_MAX);
    /* The event has the problem's last reason, which alone would read like a new alarm. */
    _cleanup_(freep) char *reason = xasprintf(
        "%s%s", event->kind == EVENT_PROBLEM_ENDED && plain[0] != '\0' ? "no longer true: " : "", plain);
    json_t *json = json_object();

    http_json_set_count(json, "number", event->number);
    http_json_set_count(json, "at", event->wall_ms);
    http_json_set_text(json, "kind", event_kind_to_string(event->kind));
    http_json_set_text(json, "severity", severity_to_string(event->severity));
    http_json_set_text(json, "problem", event->problem);
    http_json_set_text(json, "unit", event->unit);
    http_json_set_text(json, "machineID", event->machine_id);
    http_json_set_text(json, "hostname", registry_event_hostname(registry, event));
    http_json_set_text(json, "user", event->user);
    http_json_set_text(json, "reason", reason);
    if (event->began_wall_ms != 0) {
        http_json_set_count(json, "began", event->began_wall_ms);
        http_json_set_count(json, "durationMs", event->duration_ms);
    }
    set_cursor(json, &cursor);
    return json;
}

/* Moves the cursor over the events of one page, and over all that the filter leaves out. Returns whether more
 * events match. */
static bool read_page(struct api_events_read *read, json_t *events)
{
    const struct registry *registry = api_registry(read->request);
    const struct registry_event *event;
    struct event_reader reader;
    size_t size = 0;

    event_reader_init(&reader, registry, read->cursor.number);
    read->cursor.seen = registry_last_event_number(registry);
    while ((event = event_reader_next(&reader)) != NULL) {
        if (event_filter_matches(&read->filter, registry, event)) {
            if (json_array_size(events) == API_EVENTS_MAX || size > PAGE_TEXT_MAX)
                return true;
            json_array_append_new(events, api_event_json(registry, event));
            size += strlen(event->unit) + strlen(event->user) + strlen(event->reason);
        }
        read->cursor = event_cursor_at(registry, event);
    }
    return false;
}

static int answer_gone(struct api_events_read *read, enum cursor_state state)
{
    const struct event_cursor resumed = event_cursor_resume(api_registry(read->request), &read->cursor);
    _cleanup_(freep) char *detail = event_cursor_format(&resumed);

    return api_answer_reason(
        read->request, 410, API_REASON_EVENTS_MISSED, detail,
        state == CURSOR_OVERTAKEN
            ? "events after the cursor were dropped to make space for newer ones"
            : "the cursor is from another cluster, or from before a restore or a recovery");
}

/* A reader that waits has passed all events. */
static uint64_t due_ms(const struct api_request *request)
{
    const struct api_events_read *read = request->work;

    return registry_last_event_number(api_registry(request)) > read->cursor.number ? 0 : read->deadline_ms;
}

static int answer_or_wait(struct api_request *request, struct err *err)
{
    struct api_events_read *read = request->work;
    struct api *api = request->api;
    const enum cursor_state state = event_cursor_check(api_registry(request), &read->cursor);
    _cleanup_(http_json_decrefp) json_t *events = json_array();
    bool more = false;
    json_t *json;

    if (state == CURSOR_VALID)
        more = read_page(read, events);
    else if (state != CURSOR_AHEAD || !request->stale)
        return answer_gone(read, state);
    if (json_array_size(events) == 0 && api_now_ms(api) < read->deadline_ms)
        return api_request_sleep(request, API_SLEEPERS, due_ms, answer_or_wait);
    json = json_pack("{s:O, s:b}", "events", events, "more", more);
    set_cursor(json, &read->cursor);
    http_json_set_count(json, "keptSince", registry_events_kept_since_ms(api_registry(request)));
    return api_answer_json(request, json);
}

/* ---- requests ---- */

static void read_free(void *data)
{
    struct api_events_read *read = data;

    event_filter_done(&read->filter);
    free(read);
}

/* The cursor before the last 'count' events that match. */
static struct event_cursor find_last(const struct api_events_read *read, uint64_t count)
{
    const struct registry *registry = api_registry(read->request);
    const struct registry_event *event;
    struct event_reader reader;

    event_reader_init(&reader, registry, UINT64_MAX);
    while ((event = event_reader_previous(&reader)) != NULL && count > 0)
        count -= event_filter_matches(&read->filter, registry, event);
    return event_cursor_at(registry, event);
}

static int read_position(struct api_events_read *read, struct err *err)
{
    const struct api_request *request = read->request;
    const char *cursor = api_query(request, "cursor");
    uint64_t wait_ms = 0, last = UINT64_MAX;
    int r = api_query_wait_ms(request, 0, &wait_ms, err);

    if (r >= 0)
        r = api_query_number(request, "last", UINT64_MAX, &last, err);
    if (r < 0)
        return r;
    if (cursor[0] != '\0' && !event_cursor_parse(cursor, &read->cursor))
        return err_set(err, -EINVAL, "\"%.80s\" is not a cursor of events", cursor);
    if (cursor[0] == '\0')
        read->cursor =
            last < UINT64_MAX ? find_last(read, last) : event_cursor_at(api_registry(request), NULL);
    if (!request->stale)
        read->deadline_ms = api_now_ms(request->api) + wait_ms;
    return 0;
}

int api_events_get(struct api_request *request, struct err *err)
{
    struct api_events_read *read = api_work_new(request, sizeof *read, read_free);

    read->request = request;
    if (registry_level(api_registry(request)) < FEATURE_LEVEL_EVENTS)
        return api_answer_error(
            request, 409,
            "the list of events begins when all hosts of the cluster run fleet %s or newer (fleetctl "
            "list-machines says which do not); fleetctl history shows the events of a unit",
            level_row(FEATURE_LEVEL_EVENTS)->version);
    if (event_filter_read(request, &read->filter, err) < 0 || read_position(read, err) < 0)
        return -EINVAL;
    return answer_or_wait(request, err);
}
