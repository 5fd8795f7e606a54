/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/events/events.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "raftstore/registry/state.h"
#include "units/name.h"

/* ---- reading ---- */

const struct registry_event *registry_events(const struct registry *registry)
{
    return registry->event_queues[EVENT_QUEUE_UNITS].events;
}

bool registry_events_are_full(const struct registry *registry)
{
    return registry->event_queues[EVENT_QUEUE_UNITS].count >= REGISTRY_EVENTS_MAX;
}

uint64_t registry_last_event_number(const struct registry *registry)
{
    return registry->last_event_number;
}

uint64_t registry_events_kept_since_ms(const struct registry *registry)
{
    uint64_t since_ms = 0;

    for (size_t i = 0; i < EVENT_QUEUE_COUNT; i++)
        if (registry->event_queues[i].dropped.wall_ms > since_ms)
            since_ms = registry->event_queues[i].dropped.wall_ms;
    return since_ms;
}

bool registry_events_dropped(const struct registry *registry, uint64_t after, uint64_t seen)
{
    for (size_t i = 0; i < EVENT_QUEUE_COUNT; i++) {
        const struct event_drop *dropped = &registry->event_queues[i].dropped;

        if (dropped->number > after && dropped->displaced_by > seen)
            return true;
    }
    return false;
}

static const struct registry_event *earlier(const struct event_queue *queue,
                                            const struct registry_event *event)
{
    return event != queue->events ? event->prev : NULL;
}

void event_reader_init(struct event_reader *reader, const struct registry *registry, uint64_t after)
{
    reader->registry = registry;
    for (size_t i = 0; i < EVENT_QUEUE_COUNT; i++) {
        const struct event_queue *queue = &registry->event_queues[i];
        const struct registry_event *event = queue->events != NULL ? queue->events->prev : NULL;

        while (event != NULL && event->number > after)
            event = earlier(queue, event);
        reader->before[i] = event;
    }
}

const struct registry_event *event_reader_next(struct event_reader *reader)
{
    const struct registry_event *first = NULL;
    size_t queue = 0;

    for (size_t i = 0; i < EVENT_QUEUE_COUNT; i++) {
        const struct registry_event *event =
            reader->before[i] != NULL ? reader->before[i]->next : reader->registry->event_queues[i].events;

        if (event != NULL && (first == NULL || event->number < first->number)) {
            first = event;
            queue = i;
        }
    }
    if (first != NULL)
        reader->before[queue] = first;
    return first;
}

const struct registry_event *event_reader_previous(struct event_reader *reader)
{
    const struct registry_event *last = NULL;
    size_t queue = 0;

    for (size_t i = 0; i < EVENT_QUEUE_COUNT; i++)
        if (reader->before[i] != NULL && (last == NULL || reader->before[i]->number > last->number)) {
            last = reader->before[i];
            queue = i;
        }
    if (last != NULL)
        reader->before[queue] = earlier(&reader->registry->event_queues[queue], last);
    return last;
}

/* ---- adding and dropping ---- */

static struct event_queue *queue_of(struct registry *registry, const struct registry_event *event)
{
    if (event->unit[0] != '\0' || event_kind_is_history(event->kind) || event->kind == EVENT_OMITTED)
        return &registry->event_queues[EVENT_QUEUE_UNITS];
    return &registry->event_queues[event->user[0] != '\0' ? EVENT_QUEUE_AUDIT : EVENT_QUEUE_CLUSTER];
}

/* The queue that must drop an event; NULL: both rings have space. */
static struct event_queue *overfull_queue(struct registry *registry)
{
    struct event_queue *units = &registry->event_queues[EVENT_QUEUE_UNITS],
                       *audit = &registry->event_queues[EVENT_QUEUE_AUDIT],
                       *cluster = &registry->event_queues[EVENT_QUEUE_CLUSTER];

    if (units->count > REGISTRY_EVENTS_MAX)
        return units;
    if (audit->count + cluster->count <= REGISTRY_CLUSTER_EVENTS_MAX)
        return NULL;
    return audit->count > cluster->count ? audit : cluster;
}

/* The oldest event of the full queue. The latest backup stays, because monitoring needs its time. */
static struct registry_event *event_to_drop(const struct registry *registry, const struct event_queue *queue)
{
    struct registry_event *oldest = queue->events;

    if (oldest->kind != EVENT_BACKUP_MADE || registry->level < FEATURE_LEVEL_LAST_BACKUP)
        return oldest;
    for (const struct registry_event *later = oldest->next; later != NULL; later = later->next)
        if (later->kind == EVENT_BACKUP_MADE)
            return oldest;
    return oldest->next;
}

static void remove_event(struct event_queue *queue, struct registry_event *event)
{
    DL_DELETE(queue->events, event);
    queue->count--;
    registry_event_free(event);
}

static void append(struct registry *registry, struct registry_event *event)
{
    struct event_queue *queue = queue_of(registry, event);

    DL_APPEND(queue->events, event);
    queue->count++;
}

static char *copy_text(const char *text, size_t max)
{
    char *copy =
        xstrndup(text != NULL ? text : "", text != NULL ? strnlen(text, max < SIZE_MAX ? max + 1 : max) : 0);

    if (strlen(copy) > max)
        utf8_cut(copy, max);
    return copy;
}

static struct registry_event *copy_event(const struct registry_event *what, bool cuts)
{
    struct registry_event *event = xmemdup(what, sizeof *what);

    event->unit = copy_text(what->unit, cuts ? UNIT_NAME_MAX : SIZE_MAX);
    event->machine_id = copy_text(what->machine_id, cuts ? MACHINE_ID_SIZE - 1 : SIZE_MAX);
    event->user = copy_text(what->user, cuts ? EVENT_USER_MAX : SIZE_MAX);
    event->reason = copy_text(what->reason, cuts ? EVENT_REASON_MAX : SIZE_MAX);
    event->problem = copy_text(what->problem, PROBLEM_KIND_MAX);
    event->former_hostname = copy_text(what->former_hostname, SIZE_MAX);
    return event;
}

struct registry_event *registry_event_copy(const struct registry_event *what)
{
    return copy_event(what, true);
}

void registry_event_free(struct registry_event *event)
{
    free(event->unit);
    free(event->machine_id);
    free(event->user);
    free(event->reason);
    free(event->problem);
    free(event->former_hostname);
    free(event);
}

void registry_event_add(struct registry *registry, const struct registry_event *what)
{
    const bool is_numbered = registry->level >= FEATURE_LEVEL_EVENTS;
    struct registry_event *event;
    struct event_queue *full;

    /* Hosts with an older version must reach the same registry. */
    if (registry->level < FEATURE_LEVEL_ROLLOUTS || (!is_numbered && !event_kind_is_history(what->kind)))
        return;
    event = copy_event(what, is_numbered);
    event->number = is_numbered ? ++registry->last_event_number : 0;
    event->wall_ms = registry->wall_ms;
    if (event->kind != EVENT_PROBLEM_BEGAN)
        event->severity = event_kind_severity(event->kind);
    append(registry, event);
    full = overfull_queue(registry);
    if (full == NULL)
        return;
    event = event_to_drop(registry, full);
    if (is_numbered) {
        if (event->number > full->dropped.number)
            full->dropped.number = event->number;
        full->dropped.displaced_by = registry->last_event_number;
        if (event->wall_ms > full->dropped.wall_ms)
            full->dropped.wall_ms = event->wall_ms;
    }
    remove_event(full, event);
}

void registry_note(struct registry *registry, enum registry_event_kind kind, const char *unit,
                   const char *machine_id, const char *format, ...)
{
    _cleanup_(freep) char *reason = NULL;
    va_list ap;

    va_start(ap, format);
    reason = xvasprintf(format, ap);
    va_end(ap);
    registry_event_add(registry, &(struct registry_event){.kind = kind,
                                                          .unit = (char *)unit,
                                                          .machine_id = (char *)machine_id,
                                                          .user = (char *)registry->user,
                                                          .reason = reason});
}

void registry_events_begin(struct registry *registry)
{
    for (struct registry_event *event = registry->event_queues[EVENT_QUEUE_UNITS].events; event != NULL;
         event = event->next)
        event->number = ++registry->last_event_number;
    registry->event_queues[EVENT_QUEUE_CLUSTER].dropped.wall_ms = registry->wall_ms;
}

void registry_events_clear(struct registry *registry)
{
    for (size_t i = 0; i < EVENT_QUEUE_COUNT; i++)
        while (registry->event_queues[i].events != NULL)
            remove_event(&registry->event_queues[i], registry->event_queues[i].events);
}

/* ---- snapshots ---- */

size_t registry_event_count(const struct registry *registry)
{
    size_t count = 0;

    for (size_t i = 0; i < EVENT_QUEUE_COUNT; i++)
        count += registry->event_queues[i].count;
    return count;
}

void registry_event_message(const struct registry_event *event, Fleet__SnapshotEvent *ret)
{
    fleet__snapshot_event__init(ret);
    if (event_kind_is_history(event->kind))
        ret->kind = (Fleet__EventKind)event->kind;
    else
        ret->name = (char *)event_kind_to_string(event->kind);
    ret->number = event->number;
    ret->severity = event->severity;
    ret->wall_ms = event->wall_ms;
    ret->unit = event->unit;
    ret->machine_id = event->machine_id;
    ret->user = event->user;
    ret->reason = event->reason;
    ret->problem = event->problem;
    ret->former_hostname = event->former_hostname;
}

void registry_event_queue_messages(const struct registry *registry, struct event_queue_messages *messages,
                                   Fleet__SnapshotHeader *header)
{
    for (size_t i = 0; i < EVENT_QUEUE_COUNT; i++) {
        messages->list[i] = &messages->items[i];
        fleet__snapshot_event_queue__init(&messages->items[i]);
        messages->items[i].number = registry->event_queues[i].dropped.number;
        messages->items[i].wall_ms = registry->event_queues[i].dropped.wall_ms;
        messages->items[i].displaced_by = registry->event_queues[i].dropped.displaced_by;
    }
    header->event_queues = messages->list;
    header->n_event_queues = registry->level >= FEATURE_LEVEL_EVENTS ? EVENT_QUEUE_COUNT : 0;
}

void registry_restore_event_queues(struct registry *registry, const Fleet__SnapshotHeader *header)
{
    for (size_t i = 0; i < header->n_event_queues && i < EVENT_QUEUE_COUNT; i++)
        registry->event_queues[i].dropped = (struct event_drop){
            .number = header->event_queues[i]->number,
            .wall_ms = header->event_queues[i]->wall_ms,
            .displaced_by = header->event_queues[i]->displaced_by,
        };
}

static bool read_kind(const Fleet__SnapshotEvent *message, enum registry_event_kind *ret)
{
    if (message->name[0] != '\0')
        return message->number > 0 && event_kind_from_string(message->name, ret);
    *ret = (enum registry_event_kind)message->kind;
    return (unsigned)message->kind <= EVENT_DESTROYED;
}

/* Nothing is cut: events from before FEATURE_LEVEL_EVENTS may have longer texts. */
int registry_restore_event(struct registry *registry, const Fleet__SnapshotEvent *message, struct err *err)
{
    struct registry_event event = {.number = message->number,
                                   .severity = (enum severity)message->severity,
                                   .wall_ms = message->wall_ms,
                                   .unit = message->unit,
                                   .machine_id = message->machine_id,
                                   .user = message->user,
                                   .reason = message->reason,
                                   .problem = message->problem,
                                   .former_hostname = message->former_hostname};
    const bool is_in_order = registry->level >= FEATURE_LEVEL_EVENTS
                                 ? event.number > registry->last_event_number
                                 : event.number == 0;

    if (!is_in_order || message->severity >= SEVERITY_COUNT || !read_kind(message, &event.kind))
        return err_set(err, -EBADMSG, "the snapshot has an invalid event");
    registry->last_event_number = event.number;
    append(registry, copy_event(&event, false));
    return overfull_queue(registry) != NULL ? err_set(err, -EBADMSG, "the snapshot has too many events") : 0;
}
