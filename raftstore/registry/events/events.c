/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/events/events.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "raftstore/registry/state.h"
#include "units/name.h"

static const struct {
    size_t size;
    enum event_queue_id audit; /* This queue is sure of one half. */
} rings[EVENT_RING_COUNT] = {
    [EVENT_RING_UNITS] = {REGISTRY_EVENTS_MAX, EVENT_QUEUE_UNIT_AUDIT},
    [EVENT_RING_CLUSTER] = {REGISTRY_CLUSTER_EVENTS_MAX, EVENT_QUEUE_AUDIT},
};

static const enum event_ring_id ring_of_queue[EVENT_QUEUE_COUNT] = {
    [EVENT_QUEUE_UNITS] = EVENT_RING_UNITS,        [EVENT_QUEUE_UNIT_AUDIT] = EVENT_RING_UNITS,
    [EVENT_QUEUE_UNIT_REPORTS] = EVENT_RING_UNITS, [EVENT_QUEUE_CLUSTER] = EVENT_RING_CLUSTER,
    [EVENT_QUEUE_AUDIT] = EVENT_RING_CLUSTER,      [EVENT_QUEUE_REPORTS] = EVENT_RING_CLUSTER,
    [EVENT_QUEUE_JOINS] = EVENT_RING_CLUSTER,
};

/* ---- reading ---- */

const struct registry_event *registry_events(const struct registry *registry)
{
    return registry->event_rings[EVENT_RING_UNITS].events;
}

const struct registry_event *registry_events_without_gaps(const struct registry *registry)
{
    const struct registry_event *event = registry_events(registry);

    while (event != NULL && (event->number < registry->event_queues[EVENT_QUEUE_UNITS].dropped.number ||
                             event->number < registry->event_queues[EVENT_QUEUE_UNIT_AUDIT].dropped.number))
        event = event->next;
    return event;
}

bool registry_events_are_full(const struct registry *registry)
{
    return registry->event_rings[EVENT_RING_UNITS].count >= REGISTRY_EVENTS_MAX;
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

static const struct registry_event *earlier(const struct event_ring *ring, const struct registry_event *event)
{
    return event != ring->events ? event->prev : NULL;
}

void event_reader_init(struct event_reader *reader, const struct registry *registry, uint64_t after)
{
    reader->registry = registry;
    for (size_t i = 0; i < EVENT_RING_COUNT; i++) {
        const struct event_ring *ring = &registry->event_rings[i];
        const struct registry_event *event = ring->events != NULL ? ring->events->prev : NULL;

        while (event != NULL && event->number > after)
            event = earlier(ring, event);
        reader->before[i] = event;
    }
}

const struct registry_event *event_reader_next(struct event_reader *reader)
{
    const struct registry_event *first = NULL;
    size_t ring = 0;

    for (size_t i = 0; i < EVENT_RING_COUNT; i++) {
        const struct registry_event *event =
            reader->before[i] != NULL ? reader->before[i]->next : reader->registry->event_rings[i].events;

        if (event != NULL && (first == NULL || event->number < first->number)) {
            first = event;
            ring = i;
        }
    }
    if (first != NULL)
        reader->before[ring] = first;
    return first;
}

const struct registry_event *event_reader_previous(struct event_reader *reader)
{
    const struct registry_event *last = NULL;
    size_t ring = 0;

    for (size_t i = 0; i < EVENT_RING_COUNT; i++)
        if (reader->before[i] != NULL && (last == NULL || reader->before[i]->number > last->number)) {
            last = reader->before[i];
            ring = i;
        }
    if (last != NULL)
        reader->before[ring] = earlier(&reader->registry->event_rings[ring], last);
    return last;
}

/* ---- adding and dropping ---- */

static enum event_origin origin_of(const struct registry_event *event)
{
    if (event->by_unit)
        return ORIGIN_MACHINE;
    return event->user[0] != '\0' ? ORIGIN_USER : event_kind_origin(event->kind);
}

static enum event_queue_id queue_of(const struct registry *registry, const struct registry_event *event)
{
    const bool of_unit =
        event->unit[0] != '\0' || event_kind_is_history(event->kind) || event->kind == EVENT_OMITTED;

    if (registry->level < FEATURE_LEVEL_EVENT_ORIGINS && of_unit)
        return EVENT_QUEUE_UNITS;
    if (registry->level < FEATURE_LEVEL_EVENT_ORIGINS)
        return event->user[0] != '\0' ? EVENT_QUEUE_AUDIT : EVENT_QUEUE_CLUSTER;
    switch (origin_of(event)) {
    case ORIGIN_USER: return of_unit ? EVENT_QUEUE_UNIT_AUDIT : EVENT_QUEUE_AUDIT;
    case ORIGIN_MACHINE: return of_unit ? EVENT_QUEUE_UNIT_REPORTS : EVENT_QUEUE_REPORTS;
    case ORIGIN_TOKEN: return EVENT_QUEUE_JOINS;
    case ORIGIN_LEADER: break;
    }
    return of_unit ? EVENT_QUEUE_UNITS : EVENT_QUEUE_CLUSTER;
}

static bool is_overfull(const struct registry *registry, enum event_ring_id ring)
{
    return registry->event_rings[ring].count > rings[ring].size;
}

/* The users' queue if it has more than half of the ring, or else the longest other one. */
static struct event_queue *queue_to_shorten(struct registry *registry, enum event_ring_id ring)
{
    struct event_queue *audit = &registry->event_queues[rings[ring].audit], *longest = NULL;

    if (audit->count > rings[ring].size / 2)
        return audit;
    for (size_t i = 0; i < EVENT_QUEUE_COUNT; i++) {
        struct event_queue *queue = &registry->event_queues[i];

        if (ring_of_queue[i] == ring && queue != audit && (longest == NULL || queue->count > longest->count))
            longest = queue;
    }
    assert(longest != NULL);
    return longest;
}

/* The oldest event of the queue. The latest backup stays, because monitoring needs its time. */
static struct registry_event *event_to_drop(const struct registry *registry, const struct event_queue *queue)
{
    struct registry_event *oldest = queue->events;

    if (oldest->kind != EVENT_BACKUP_MADE || registry->level < FEATURE_LEVEL_LAST_BACKUP)
        return oldest;
    for (const struct registry_event *later = oldest->queue_next; later != NULL; later = later->queue_next)
        if (later->kind == EVENT_BACKUP_MADE)
            return oldest;
    return oldest->queue_next;
}

static void remove_event(struct registry *registry, struct event_queue *queue, struct registry_event *event)
{
    struct event_ring *ring = &registry->event_rings[ring_of_queue[queue - registry->event_queues]];

    DL_DELETE2(queue->events, event, queue_prev, queue_next);
    queue->count--;
    DL_DELETE(ring->events, event);
    ring->count--;
    registry_event_free(event);
}

static enum event_ring_id enqueue(struct registry *registry, struct registry_event *event)
{
    const enum event_queue_id id = queue_of(registry, event);

    DL_APPEND2(registry->event_queues[id].events, event, queue_prev, queue_next);
    registry->event_queues[id].count++;
    return ring_of_queue[id];
}

/* Returns the event's ring. */
static enum event_ring_id append(struct registry *registry, struct registry_event *event)
{
    const enum event_ring_id id = enqueue(registry, event);

    DL_APPEND(registry->event_rings[id].events, event);
    registry->event_rings[id].count++;
    return id;
}

static bool is_muted(const struct registry *registry, const struct registry_event *event)
{
    if (registry->level < FEATURE_LEVEL_EVENT_ORIGINS || origin_of(event) != ORIGIN_MACHINE)
        return false;
    for (size_t i = 0; i < registry->muted_count; i++)
        if (streq(registry->muted[i], event->unit[0] != '\0' ? event->unit : event->machine_id))
            return true;
    return false;
}

static char *copy_text(const char *text, size_t max)
{
    char *copy = text == NULL ? xstrdup("") : max == SIZE_MAX ? xstrdup(text) : xstrndup(text, max + 1);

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
    enum event_ring_id ring;

    /* Hosts with an older version must reach the same registry. */
    if (registry->level < FEATURE_LEVEL_ROLLOUTS || (!is_numbered && !event_kind_is_history(what->kind)))
        return;
    event = copy_event(what, is_numbered);
    event->by_unit = registry->level >= FEATURE_LEVEL_UNIT_EVENTS &&
                     (what->by_unit || str_has_prefix(event->user, USER_UNIT_PREFIX));
    if (is_muted(registry, event)) {
        registry_event_free(event);
        return;
    }
    event->number = is_numbered ? ++registry->last_event_number : 0;
    event->wall_ms = registry->wall_ms;
    if (event->kind != EVENT_PROBLEM_BEGAN)
        event->severity = event_kind_severity(event->kind);
    ring = append(registry, event);
    if (!is_overfull(registry, ring))
        return;
    full = queue_to_shorten(registry, ring);
    event = event_to_drop(registry, full);
    if (is_numbered) {
        if (event->number > full->dropped.number)
            full->dropped.number = event->number;
        full->dropped.displaced_by = registry->last_event_number;
        if (event->wall_ms > full->dropped.wall_ms)
            full->dropped.wall_ms = event->wall_ms;
    }
    remove_event(registry, full, event);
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
    for (struct registry_event *event = registry->event_rings[EVENT_RING_UNITS].events; event != NULL;
         event = event->next)
        event->number = ++registry->last_event_number;
    registry->event_queues[EVENT_QUEUE_CLUSTER].dropped.wall_ms = registry->wall_ms;
}

/* The records of dropped events stay, so that a reader still learns of an earlier gap. */
void registry_events_requeue(struct registry *registry)
{
    for (size_t i = 0; i < EVENT_QUEUE_COUNT; i++)
        registry->event_queues[i] = (struct event_queue){.dropped = registry->event_queues[i].dropped};
    for (size_t i = 0; i < EVENT_RING_COUNT; i++)
        for (struct registry_event *event = registry->event_rings[i].events; event != NULL;
             event = event->next)
            enqueue(registry, event);
}

void registry_events_clear(struct registry *registry)
{
    for (size_t i = 0; i < EVENT_QUEUE_COUNT; i++)
        while (registry->event_queues[i].events != NULL)
            remove_event(registry, &registry->event_queues[i], registry->event_queues[i].events);
}

/* ---- snapshots ---- */

#define EVENT_FIELDS(F)                                                                         \
    F(number), F(severity), F(wall_ms), F(unit), F(machine_id), F(user), F(reason), F(problem), \
        F(former_hostname), F(by_unit), F(began_wall_ms), F(duration_ms)
#define DROP_FIELDS(F) F(number), F(wall_ms), F(displaced_by)

void registry_write_events(const struct registry *registry, struct snapshot_writer *writer)
{
    struct event_reader reader = {.registry = registry}; /* Before the first event. */
    const struct registry_event *event;

    while ((event = event_reader_next(&reader)) != NULL) {
        Fleet__SnapshotEvent message = FLEET__SNAPSHOT_EVENT__INIT;

        COPY_FIELDS(EVENT_FIELDS, &message, event);
        if (event_kind_is_history(event->kind))
            message.kind = (Fleet__EventKind)event->kind;
        else
            message.name = (char *)event_kind_to_string(event->kind);
        snapshot_write(writer, &message.base);
    }
}

void registry_write_event_queues(const struct registry *registry, Fleet__SnapshotHeader *header)
{
    header->event_queues = message_list_new(&fleet__snapshot_event_queue__descriptor, EVENT_QUEUE_COUNT);
    for (size_t i = 0; i < EVENT_QUEUE_COUNT; i++)
        COPY_FIELDS(DROP_FIELDS, header->event_queues[i], &registry->event_queues[i].dropped);
    if (registry->level >= FEATURE_LEVEL_EVENT_ORIGINS)
        header->n_event_queues = EVENT_QUEUE_COUNT;
    else
        header->n_event_queues = registry->level >= FEATURE_LEVEL_EVENTS ? EVENT_QUEUE_CLUSTER + 1 : 0;
}

void registry_restore_event_queues(struct registry *registry, const Fleet__SnapshotHeader *header)
{
    for (size_t i = 0; i < header->n_event_queues && i < EVENT_QUEUE_COUNT; i++)
        COPY_FIELDS(DROP_FIELDS, &registry->event_queues[i].dropped, header->event_queues[i]);
}

static bool read_kind(const Fleet__SnapshotEvent *message, enum registry_event_kind *ret)
{
    if (message->name[0] != '\0')
        return message->number > 0 && event_kind_from_string(message->name, ret);
    *ret = (enum registry_event_kind)message->kind;
    return (unsigned)message->kind <= EVENT_DESTROYED;
}

/* Nothing is cut: events from before FEATURE_LEVEL_EVENTS may have longer texts. */
int registry_restore_event(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    const Fleet__SnapshotEvent *message = record->event;
    struct registry_event event = {0};
    const bool is_in_order = registry->level >= FEATURE_LEVEL_EVENTS
                                 ? message->number > registry->last_event_number
                                 : message->number == 0;

    if (!is_in_order || message->severity >= SEVERITY_COUNT || !read_kind(message, &event.kind))
        return err_set(err, -EBADMSG, "the snapshot has an invalid event");
    COPY_FIELDS(EVENT_FIELDS, &event, message);
    registry->last_event_number = event.number;
    if (is_overfull(registry, append(registry, copy_event(&event, false))))
        return err_set(err, -EBADMSG, "the snapshot has too many events");
    return 0;
}
