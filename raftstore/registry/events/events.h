/* SPDX-License-Identifier: Apache-2.0 */
/* What has happened in the cluster, in order, and who wanted it (docs/design/problems.md). Pure.
 *
 * All events share one sequence of numbers. They are kept in two rings, so that many jobs do not displace the
 * loss of a machine. Each ring has a queue for each origin, so that hosts do not displace what users did.
 *
 * Below FEATURE_LEVEL_EVENTS there is only the history of units, without numbers. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "raftstore/registry/events/event_kinds.h"

#define REGISTRY_EVENTS_MAX         10000u /* Events of units. */
#define REGISTRY_CLUSTER_EVENTS_MAX 2000u  /* All others. */
#define EVENT_REASON_MAX            512u   /* In bytes. A longer text is cut. */
#define EVENT_USER_MAX              256u

struct registry;

enum event_ring_id {
    EVENT_RING_UNITS,
    EVENT_RING_CLUSTER,
    EVENT_RING_COUNT,
};

/* Snapshots have the queues in this order. */
enum event_queue_id {
    EVENT_QUEUE_UNITS,   /* The rest of the ring of units. */
    EVENT_QUEUE_AUDIT,   /* The users' events in the ring of the cluster. */
    EVENT_QUEUE_CLUSTER, /* The rest of that ring. */
    /* Since FEATURE_LEVEL_EVENT_ORIGINS. */
    EVENT_QUEUE_UNIT_AUDIT,   /* The users' events in the ring of units. */
    EVENT_QUEUE_UNIT_REPORTS, /* ORIGIN_MACHINE in the ring of units. */
    EVENT_QUEUE_REPORTS,      /* ORIGIN_MACHINE in the ring of the cluster. */
    EVENT_QUEUE_JOINS,        /* ORIGIN_TOKEN. */
    EVENT_QUEUE_COUNT,
};

/* A stored event has no NULL text. In an event that is to be added, NULL means "". */
struct registry_event {
    uint64_t number; /* From 1. */
    enum registry_event_kind kind;
    enum severity severity;
    uint64_t wall_ms; /* By the leader's clock, which may jump. Only the numbers give the order. */
    char *unit;
    char *machine_id;
    char *user;            /* Who wanted it; "": the leader has decided or seen it. */
    char *reason;          /* "": none is known. */
    char *problem;         /* The kind of the problem that has begun or ended. */
    char *former_hostname; /* The machine's name at that time; "": it still has that name. */
    bool by_unit;          /* A unit has caused it, with MaySetCredential=. */
    /* Of something that had ended when it was recorded, by the machine's clock. Otherwise both are 0. */
    uint64_t began_wall_ms, duration_ms;
    struct registry_event *prev, *next; /* In its ring. The first one's 'prev' is the last one. */
    struct registry_event *queue_prev, *queue_next;
};

/* The 'user' of a command, revision or credential begins with this if it is a unit. */
#define USER_UNIT_PREFIX "unit "

/* A copy whose texts are within their limits. */
struct registry_event *registry_event_copy(const struct registry_event *what);
void registry_event_free(struct registry_event *event);

/* The oldest event of a unit; 'next' leads to the newest. NULL: there is none. */
const struct registry_event *registry_events(const struct registry *registry);
/* The same, but without the old events that have outlasted later placements or changes of units. */
const struct registry_event *registry_events_without_gaps(const struct registry *registry);
/* Whether the ring of units is full, so that events may have been dropped from it. */
bool registry_events_are_full(const struct registry *registry);

/* The name that the event's machine had at that time; "": unknown. Borrowed. */
const char *registry_event_hostname(const struct registry *registry, const struct registry_event *event);

uint64_t registry_last_event_number(const struct registry *registry); /* 0: there is none. */

/* Events that were dropped, or never recorded, are not later than this time. 0: none is missing. */
uint64_t registry_events_kept_since_ms(const struct registry *registry);

/* Whether an event after number 'after' was dropped since the last event had number 'seen'. */
bool registry_events_dropped(const struct registry *registry, uint64_t after, uint64_t seen);

/* A position between two events of both rings. It is valid until the next command. */
struct event_reader {
    const struct registry *registry;
    const struct registry_event *before[EVENT_RING_COUNT]; /* The last one before it; NULL: none. */
};

/* Sets the position behind event number 'after'. Takes a step for each later event. */
void event_reader_init(struct event_reader *reader, const struct registry *registry, uint64_t after);
/* These step over one event and return it. NULL: there is none. */
const struct registry_event *event_reader_next(struct event_reader *reader);
const struct registry_event *event_reader_previous(struct event_reader *reader);
