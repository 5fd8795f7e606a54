/* SPDX-License-Identifier: Apache-2.0 */
/* A notice is the latest word of a program about one topic of a unit, such as its backup
 * (docs/reference/notices.md). The registry only stores it; the leader makes problems of it. A notice ends
 * with its unit, and with the unit that has sent it. Pure. */
#pragma once

#include "base/err.h"
#include "base/name_map.h"
#include "protocol/fleet.pb-c.h"
#include "raftstore/registry/copies.h"
#include "raftstore/registry/events/event_kinds.h"

#define NOTICES_MAX          10000u
#define NOTICES_PER_UNIT_MAX 8u
#define NOTICE_TEXT_MAX      400u /* Bytes. With its topic, it fits into the reason of a problem. */
#define NOTICE_PROXY_TTL_MS  45000u

struct registry;

struct registry_notice {
    char *unit, *topic, *text;
    enum severity severity;
    uint64_t ttl_ms; /* 0: it is never overdue. */
    char *author;    /* The unit that has sent it; "": a user has. */
    char machine_id[MACHINE_ID_SIZE];
    uint64_t wall_ms;      /* By the leader's clock. */
    uint64_t good_wall_ms; /* When its severity was last SEVERITY_INFO; 0: never. */
};

/* The notices of one unit. There is at least one. */
struct unit_notices {
    struct registry_notice *items[NOTICES_PER_UNIT_MAX]; /* By topic. */
    size_t count;
};

/* These return NULL if there is none. */
const struct unit_notices *registry_notices_of(const struct registry *registry, const char *unit);
const struct registry_notice *registry_notice(const struct registry *registry, const char *unit,
                                              const char *topic);

/* Maps the names of units to their struct unit_notices. */
const struct name_map *registry_notices(const struct registry *registry);

/* Whether a proxy has sent the notice about a site. All proxies share it, and it holds only while one of them
 * repeats it. So it also ends if the proxy's host dies, or the site loses its Publish=. */
bool notice_is_from_proxy(const struct registry *registry, const struct registry_notice *notice);
/* Whether no proxy has repeated its notice in time. It stays stored, but counts for nothing. */
bool notice_has_lapsed(const struct registry *registry, const struct registry_notice *notice,
                       uint64_t wall_ms);

/* Why the registry would refuse the command: -EINVAL, -ENOENT or -ENOSPC. */
int registry_check_notice(const struct registry *registry, const Fleet__Notice *message, struct err *err);

static inline bool notice_is_overdue(const struct registry_notice *notice, uint64_t wall_ms)
{
    return notice->ttl_ms != 0 && wall_ms > notice->wall_ms && wall_ms - notice->wall_ms > notice->ttl_ms;
}
