/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when the leader destroys expired units: ExpireSec= and RemoveAfterSec= (fleet.unit(5)). Pure. After
 * a change of a unit, only that unit is checked again.
 *
 * Replicas are destroyed together with their template, because the template would replace a single one.
 *
 * Expiry uses the leader's wall clock. If that clock jumps far ahead, it may be wrong. The new time counts
 * only after EXPIRY_DOUBT_MS, so that a wrong clock does not destroy units years early. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "raftstore/registry/events/events.h"
#include "raftstore/registry/registry.h"

/* A jump of the clock by more than this is in doubt. */
#define EXPIRY_JUMP_MS  (24 * 3600 * UINT64_C(1000))
#define EXPIRY_DOUBT_MS (3600 * UINT64_C(1000))

struct expiry;

/* 'registry' is borrowed. */
struct expiry *expiry_new(const struct registry *registry);
void expiry_free(struct expiry *expiry);
DEFINE_FREEP(struct expiry, expiry)

/* This host begins to lead: looks at all units. */
void expiry_begin(struct expiry *expiry, uint64_t wall_ms, uint64_t now_ms);
/* To be called after each change of the registry. */
void expiry_changed(struct expiry *expiry, const struct registry_changes *changes);

/* A unit to destroy now. */
struct expired_unit {
    char *name, *reason;
    uint64_t generation; /* Of the decision: a unit that was started again since stays. */
};

/* Units that are due, at most 'max'. They are returned again until they are gone. The
 * caller frees them with expired_units_free(). */
struct expired_unit *expiry_due(struct expiry *expiry, uint64_t wall_ms, uint64_t now_ms, size_t max,
                                size_t *ret_count);
void expired_units_free(struct expired_unit *units, size_t count);

/* Whether the event is the end of a unit that the leader has destroyed for its ExpireSec=. */
bool expiry_has_caused(const struct registry_event *event);
