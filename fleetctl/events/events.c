/* SPDX-License-Identifier: Apache-2.0 */
/* events: reads page after page, and delivers each event once. The cursor is all the state, so another leader
 * can serve the next request. */
#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <sys/epoll.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/events/cursor_file.h"
#include "fleetctl/events/output.h"
#include "fleetctl/events/query.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/timestamp.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/retry.h"
#include "protocol/api_reasons.h"

#define WAIT_MS 30000u

struct reading {
    struct ctl *ctl;
    struct events_query query;
    struct cursor_file file;
    char *cursor;  /* "": none yet. */
    bool answered; /* A page has arrived. */
    bool missed;   /* There was a gap. */
};

static void reading_done(struct reading *reading)
{
    strbuf_done(&reading->query.filter);
    cursor_file_done(&reading->file);
    free(reading->cursor);
}

static void set_cursor(struct reading *reading, const char *cursor)
{
    free(reading->cursor);
    reading->cursor = xstrdup(cursor);
}

/* A request without a cursor does not wait: if it were repeated, it would begin at a later event. */
static char *next_path(const struct reading *reading)
{
    const struct events_query *query = &reading->query;
    _cleanup_(freep) char *cursor = ctl_api_escape(reading->cursor);

    if (cursor[0] != '\0')
        return xasprintf("events?cursor=%s&waitMs=%u%s", cursor,
                         reading->ctl->options.follow && reading->answered ? WAIT_MS : 0, query->filter.text);
    if (query->last != OPTIONS_LINES_ALL)
        return xasprintf("events?last=%d%s", query->last, query->filter.text);
    return xasprintf("events?waitMs=0%s", query->filter.text);
}

/* Once it has begun, a follower outlasts any outage. */
static int follow(const struct reading *reading, const char *path, json_t **ret, struct err *err)
{
    struct retry retry = {.limit_ms = RETRY_TIMEOUT_MS, .pause_ms = RETRY_PAUSE_MS};

    for (;;) {
        struct err why = {0};
        const int r = ctl_api_call(reading->ctl->api, "GET", path, NULL, WAIT_MS, ret, &why);

        if (r >= 0)
            return 0;
        if (!ctl_api_is_transient(r) || r == -ENOLINK || (r == -ENOTCONN && !reading->answered))
            return err_set(err, r, "%s", err_text(&why, r));
        if (retry_wait(&retry, r) == 0)
            continue;
        if (!reading->answered)
            return err_set(err, r, "%s", err_text(&why, r));
        print_warning("%s; still trying", err_text(&why, r));
        retry.limit_ms = UINT64_MAX;
    }
}

static void warn_of_reach(const struct reading *reading, const json_t *page)
{
    const json_int_t kept_ms = ctl_api_number(page, "keptSince");
    _cleanup_(freep) char *kept = moment_text(kept_ms * 1000);

    if (reading->ctl->options.since != NULL && kept_ms > 0 &&
        reading->query.since_wall_ms <= (uint64_t)kept_ms)
        print_warning("the cluster has all events only since %s; some earlier ones are missing", kept);
}

/* The cursor is saved only when the events before it have been delivered. */
static int deliver(struct reading *reading, const json_t *page, struct err *err)
{
    const struct ctl_options *o = &reading->ctl->options;
    const json_t *events = json_object_get(page, "events");
    int r = 0;

    if (ctl_api_text(page, "cursor")[0] == '\0')
        return err_set(err, -EBADMSG, "the response of fleetd has no cursor");
    for (size_t i = 0; i < json_array_size(events) && r >= 0; i++) {
        const json_t *event = json_array_get(events, i);

        if (o->events.exec == NULL) {
            event_print(event, o->output);
            continue;
        }
        r = event_pass(event, o->events.exec, err);
        if (r >= 0)
            r = cursor_file_save(&reading->file, ctl_api_text(event, "cursor"), err);
    }
    if (r >= 0 && (fflush(stdout) != 0 || ferror(stdout)))
        r = err_set(err, -EIO, "cannot write to standard output");
    set_cursor(reading, ctl_api_text(page, "cursor"));
    return r < 0 ? r : cursor_file_save(&reading->file, reading->cursor, err);
}

/* Returns whether to go on, or a negative errno. */
static int read_page(struct reading *reading, struct err *err)
{
    struct ctl *ctl = reading->ctl;
    _cleanup_(freep) char *path = next_path(reading);
    _cleanup_(json_decrefp) json_t *page = NULL;
    struct err why = {0};
    int r = ctl->options.follow ? follow(reading, path, &page, &why) : ctl_read(ctl, path, &page, &why);

    if (r < 0 && streq(ctl_api_reason(ctl->api), API_REASON_EVENTS_MISSED) &&
        !streq(ctl_api_detail(ctl->api), reading->cursor)) {
        print_warning("some events were missed: %s; continuing with those that are kept", why.text);
        set_cursor(reading, ctl_api_detail(ctl->api));
        reading->missed = true;
        return 1;
    }
    if (r < 0)
        return err_set(err, r, "%s", err_text(&why, r));
    if (!reading->answered)
        warn_of_reach(reading, page);
    reading->answered = true;
    r = deliver(reading, page, err);
    return r < 0 ? r : ctl->options.follow || ctl_api_flag(page, "more");
}

/* Returns a descriptor that becomes readable when the reader of standard output has gone, as "head" does; or
 * -1. */
static int watch_reader(void)
{
    _cleanup_(closep) int fd = epoll_create1(EPOLL_CLOEXEC);

    return fd >= 0 && epoll_ctl(fd, EPOLL_CTL_ADD, STDOUT_FILENO, &(struct epoll_event){0}) == 0 ? TAKE_FD(fd)
                                                                                                 : -1;
}

int verb_events(struct ctl *ctl, const struct strlist *args)
{
    const struct events_options *o = &ctl->options.events;
    _cleanup_(reading_done) struct reading reading = {.ctl = ctl, .file = {.directory_fd = -1}};
    _cleanup_(closep) int reader_fd = ctl->options.follow && o->exec == NULL ? watch_reader() : -1;
    struct err err = {0};
    int r = events_query_read(ctl, args, &reading.query);

    if (r != CTL_EXIT_DONE)
        return r;
    r = cursor_file_open(&reading.file, o->cursor_file, &err);
    set_cursor(&reading, o->after_cursor != NULL ? o->after_cursor : reading.file.saved);
    ctl_api_set_interrupt(ctl->api, reader_fd);
    if (r >= 0)
        do
            r = read_page(&reading, &err);
        while (r > 0);
    ctl_api_set_interrupt(ctl->api, -1);
    if (r < 0 && r != -EINTR)
        return ctl_fail(&err, r, "Error reading events");
    return reading.missed ? CTL_EXIT_FAILED : CTL_EXIT_DONE;
}
