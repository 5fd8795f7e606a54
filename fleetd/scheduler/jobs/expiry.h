/* SPDX-License-Identifier: Apache-2.0 */
/* Which units go by themselves, and when: ExpireSec= and RemoveAfterSec= (fleet.unit(5)). Pure. After a
 * change of a unit only that unit is looked at again.
 *
 * The replicas of a template go together with the template, which would replace a single one.
 *
 * The leader's wall clock counts. A clock that goes far ahead at once may be wrong, and counts only if it is
 * still so after EXPIRY_DOUBT_MS. So it destroys no unit years early. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "raftstore/registry/registry.h"

#define EXPIRY_JUMP_MS                                                                   \
    (24 * 3600 * UINT64_C(1000)) /* A clock that goes further ahead at once is in doubt. \
                                  */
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
