/* SPDX-License-Identifier: Apache-2.0 */
/* The kinds of events, and their severities. Pure.
 *
 * Commands and snapshots have a kind's name, so the order of the enum is free, except for the first eight. A
 * new kind needs a feature level, a row in event_kinds.c, and a line in docs/reference/events.md. */
#pragma once

#include <stdbool.h>

/* These numbers are stored. */
enum severity {
    SEVERITY_INFO,
    SEVERITY_WARNING,
    SEVERITY_ERROR,
    SEVERITY_COUNT,
};

/* Who can cause an event that names no user. Events of one origin cannot displace all those of another. */
enum event_origin {
    ORIGIN_LEADER,  /* The leader has decided or seen it. */
    ORIGIN_USER,    /* It follows from the request of a user. */
    ORIGIN_MACHINE, /* A machine has reported it, and can do that at will. */
    ORIGIN_TOKEN,   /* The holder of a join token. */
};

enum registry_event_kind {
    /* The history of a unit. The numbers are those of EventKind in protocol/fleet.proto. */
    EVENT_STARTED,
    EVENT_STOPPED,
    EVENT_UNLOADED,
    EVENT_RESTARTED,
    EVENT_SCALED,
    EVENT_PLACED,
    EVENT_UNPLACED,
    EVENT_DESTROYED, /* Of a unit that may exist again. */
    /* Since FEATURE_LEVEL_EVENTS. */
    EVENT_CHANGED,
    EVENT_CRASHED,
    EVENT_MOVED,
    EVENT_CLEANED,
    EVENT_ROLLOUT_STARTED,
    EVENT_ROLLOUT_PAUSED,
    EVENT_ROLLOUT_RESUMED,
    EVENT_ROLLOUT_DONE,
    EVENT_ROLLOUT_FAILED,
    EVENT_ROLLOUT_REPLACED,
    EVENT_RUN_FAILED,
    EVENT_ORDER_SENT,
    EVENT_MACHINE_JOINED,
    EVENT_MACHINE_REBOOTED,
    EVENT_MACHINE_CHANGED,
    EVENT_MACHINE_CORDONED,
    EVENT_MACHINE_DRAINING,
    EVENT_MACHINE_UNCORDONED,
    EVENT_MACHINE_STOPPED,
    EVENT_MACHINE_LOST,
    EVENT_MACHINE_BACK,
    EVENT_MACHINE_REMOVED,
    EVENT_LEADER_CHANGED,
    EVENT_VOTER_ADDED,
    EVENT_VOTER_REMOVED,
    EVENT_VOTER_CHANGED,
    EVENT_SETTING_CHANGED,
    EVENT_TOKEN_CREATED,
    EVENT_TOKEN_REVOKED,
    EVENT_CERTIFICATE_ISSUED,
    EVENT_CERTIFICATE_REVOKED,
    EVENT_CERTIFICATE_ROTATED,
    EVENT_CREDENTIAL_SET,
    EVENT_CREDENTIAL_REMOVED,
    EVENT_BACKUP_MADE,
    EVENT_CLUSTER_CREATED,
    EVENT_CLUSTER_UPGRADED,
    EVENT_CLUSTER_RECOVERED,
    EVENT_CLUSTER_RESTORED,
    EVENT_PROBLEM_BEGAN,
    EVENT_PROBLEM_ENDED,
    EVENT_OMITTED,

    /* Since FEATURE_LEVEL_REBOOTS. */
    EVENT_REBOOT_QUEUED,
    EVENT_REBOOT_DRAINING,
    EVENT_REBOOT_REBOOTING,
    EVENT_REBOOT_SETTLING,
    EVENT_REBOOT_DONE,
    EVENT_REBOOT_FAILED,
    EVENT_REBOOT_CANCELLED,
    EVENT_REBOOT_RESUMED,

    EVENT_IMAGE_RESOLVED, /* Since FEATURE_LEVEL_RESOLUTIONS. */
    EVENT_STREAM_OPENED,  /* Since FEATURE_LEVEL_STREAMS. */

    /* Since FEATURE_LEVEL_MOVES. */
    EVENT_MOVE_STARTED,
    EVENT_MOVE_FAILED,
    EVENT_MOVE_CANCELLED,
    EVENT_MOVE_CLEANED,

    /* Since FEATURE_LEVEL_MIRRORS. */
    EVENT_MIRROR_CHANGED,
    EVENT_FAILED_OVER,

    EVENT_INTERRUPTED,   /* Since FEATURE_LEVEL_INTERRUPTIONS. */
    EVENT_LEASE_STOPPED, /* Since FEATURE_LEVEL_LEASE_STOPS. */
    EVENT_DATA_RESTORED, /* Since FEATURE_LEVEL_RESTORES. */
    EVENT_FILES_DROPPED, /* Since FEATURE_LEVEL_DROPS. */
    /* Since FEATURE_LEVEL_POINTS: */
    EVENT_POINT_MADE,
    EVENT_POINT_FAILED,
    EVENT_POINT_RETURNED,
    EVENT_POINT_ENDED,
    EVENT_KIND_COUNT,
};

const char *severity_to_string(enum severity severity); /* "info", "warning", "error". Static. */
bool severity_from_string(const char *word, enum severity *ret);

const char *event_kind_to_string(enum registry_event_kind kind); /* "unit.started". Static. */
bool event_kind_from_string(const char *name, enum registry_event_kind *ret);
enum severity event_kind_severity(enum registry_event_kind kind);
enum event_origin event_kind_origin(enum registry_event_kind kind);

/* Whether the kind is a change of a unit's desired state or place. Only these exist below
 * FEATURE_LEVEL_EVENTS. */
static inline bool event_kind_is_history(enum registry_event_kind kind)
{
    return kind <= EVENT_DESTROYED;
}
