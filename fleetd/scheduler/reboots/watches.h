/* SPDX-License-Identifier: Apache-2.0 */
/* What the leader remembers of the queue of reboots between its decisions. A new leader begins without it. */
#pragma once

#include "base/name_map.h"
#include "raftstore/registry/reboots/reboots.h"

/* Belongs to one entry in one state. */
struct reboot_watch {
    uint64_t version;    /* The entry's. */
    uint64_t since_ms;   /* When this leader first saw the drain; 0: it has not. */
    char *waits_for;     /* NULL: not known yet. */
    uint64_t due_ms;     /* When the time for this state is over; 0: not computed yet. */
    uint64_t blocked_ms; /* Since when an obstacle has held its drain or its order; 0: none does. */
    bool is_delayed;     /* At the last decision, a RebootDelaySec= had not passed. */
    /* The order. */
    uint64_t order_ms; /* Not before this time; UINT64_MAX: one is on its way, or was accepted. */
    bool is_accepted;
    bool is_declined; /* The latest answer says that the host does not reboot. */
    unsigned refusals;
    char *refusal; /* The latest answer other than an acceptance; NULL: none. */
};

struct reboot_watches {
    struct name_map by_machine;
    char *obstacle; /* What all queued machines wait for; NULL: each has its own reason. */
    size_t skip;    /* The search for the next machine goes on behind so many queued ones. */
};

/* NULL: there is none for this version of the entry. */
struct reboot_watch *reboot_watch_find(const struct reboot_watches *watches, const char *machine_id,
                                       uint64_t version);
struct reboot_watch *reboot_watch_get(struct reboot_watches *watches, const struct registry_reboot *reboot);
void reboot_watches_clear(struct reboot_watches *watches);

struct scheduler;
void scheduler_init_reboots(struct scheduler *scheduler);
void scheduler_forget_reboots(struct scheduler *scheduler);
