/* SPDX-License-Identifier: Apache-2.0 */
/* Indexes of the registry's units, so that no change, report or tick has to look at all of them. They follow
 * from the units, are current after each command, and are not stored. Each list is sorted by unit name. */
#pragma once

#include "base/ordered.h"
#include "base/str.h"

struct registry;
struct registry_unit;

/* The key is "" unless one is named here. */
enum registry_index {
    INDEX_ALL,
    INDEX_GLOBAL,     /* The unit is global, or was: any machine may have a copy. */
    INDEX_UNPLACED,   /* It is active and not global, and has no machine. */
    INDEX_ON_MACHINE, /* Key: the id of its target, or of a machine with a previous copy. */
    INDEX_MOVED,      /* It has a machine, and has previous copies or was global. */
    INDEX_HANDOVER,   /* registry_in_handover() */
    /* Key: a unit in its MachineOf=, Requires= or Wants=, a job in its Needs=, or the unit that it starts as
     * a timer. */
    INDEX_NAMING,
    INDEX_WITH_INSTANCES, /* Key: a template of which it names an instance that systemd makes. */
    INDEX_ANNOUNCING,     /* Key: a service that it announces. */
    INDEX_NEEDING,        /* It has a Needs=, and others can need it: it is a job, or announces a port. */
    INDEX_SET,            /* Key: its directory, by registry_set_key(). */
    INDEX_LEASED,         /* It has OnDisconnect=stop, */
    INDEX_LEASED_ACTIVE,  /* and is active, */
    INDEX_LEASED_OPEN,    /* and has a machine, and previous copies or one without a lease. */
    INDEX_SERVICES,       /* It announces or needs a service, or has a copy of another revision. */
    INDEX_DATA,           /* Key: the name of data that it uses. */
    INDEX_DATA_BELOW,     /* Key: a state directory below which it writes data. */
    INDEX_SHARED_NAMES,   /* It is in an application. Key: a service in its Needs=, a network or a credential.
                           */
    INDEX_EXPIRING,       /* It has ExpireSec= or RemoveAfterSec=. */
    INDEX_WITH_FILES,     /* Its unit file has a manifest, or one of its revisions or copies has. */
    INDEX_ROUTES,         /* Key: a route that one of its revisions claims (route_table.h). */
    INDEX_PROXIES,        /* It loads the route table. */
    INDEX_GROWING,        /* It is a template with fewer replicas than it wants. */
    INDEX_MIRRORED,       /* It has MirrorIntervalSec=, and is no template. */
    INDEX_TIED,           /* It has a tied lease, a deferred one, or an anchor. */
    INDEX_ANCHORED,       /* Key: its anchor. */
    INDEX_DATA_OPENED,    /* Key: data that it opens by a path, or a parent of that. */
    INDEX_ACTIVATING,     /* Key: the unit that it starts as a socket or path unit. */
    INDEX_CLIENTS,        /* Key: a service in its Needs=. */
    INDEX_DEVICES,        /* Key: a device of its unit file, of its rollout, or of one of its copies. */
    INDEX_COUNT,
};

#define REGISTRY_SET_KEY_SIZE 17
void registry_set_key(uint64_t set, char ret[REGISTRY_SET_KEY_SIZE]);

/* The first unit whose name is not less than 'from'. The cursor is valid until the next command. */
struct ordered_cursor registry_index_seek(const struct registry *registry, enum registry_index index,
                                          const char *key, const char *from);
size_t registry_index_count(const struct registry *registry, enum registry_index index, const char *key);
/* Adds the keys that have units, in no defined order. */
void registry_index_add_keys(const struct registry *registry, enum registry_index index, struct strlist *to);

/* 'unit' is a variable of the caller, of type const struct registry_unit *. */
#define REGISTRY_FOREACH(unit, registry, index, key)                                      \
    for (struct ordered_cursor unit##_at = registry_index_seek(registry, index, key, ""); \
         ((unit) = ordered_next_pointer(&unit##_at)) != NULL;)

/* ---- for the registry itself ---- */

/* The lists that a unit is in. */
struct registry_listings {
    struct registry_list **items;
    uint32_t count, capacity;
};

void registry_index_update(struct registry *registry, struct registry_unit *unit);
void registry_index_changes(struct registry *registry); /* The units that have changed since the last call. */
void registry_index_remove(struct registry *registry, struct registry_unit *unit);

/* Whether the leader has yet to add missing replicas (replicas.h). */
bool registry_is_growing(const struct registry *registry);
