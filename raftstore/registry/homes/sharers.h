/* SPDX-License-Identifier: Apache-2.0 */
/* A sharer uses the data of a sticky unit on that unit's home; a writer is a sharer that may change the data.
 * Leases, rounds and moves all find them here (docs/design/leases.md#the-writers-of-mirrored-data). Pure. */
#pragma once

#include "base/name_set.h"
#include "raftstore/registry/homes/homes.h"

/* {0} is empty. */
struct sharers {
    struct name_set units; /* The home's unit, the sharers that can follow it, and the units tied to these. */
    struct name_set fixed; /* The writers that cannot follow. */
    struct strlist data;   /* What those of 'units' write that have a home. */
};

enum sharers_scope {
    SHARERS_PRESENT,  /* The units that are placed on the machine, or have their home there. */
    SHARERS_EXPECTED, /* Also the units without a machine that will come there. */
};

/* The home must be that of an existing unit. */
void sharers_find(const struct registry *registry, const struct registry_home *home, enum sharers_scope scope,
                  struct sharers *ret);
void sharers_done(struct sharers *sharers);

/* Why such a sharer cannot follow the data, or cannot have a lease: "it is global". Static. NULL: it can. */
const char *sharer_why_fixed(const struct registry *registry, const struct requirements *r);
const char *sharer_why_no_lease(const char *name, const struct requirements *r);

/* Whether it surely has no data of its own, even if it is sticky. Only a container names all that it writes.
 */
bool sharer_only_reads(const struct requirements *r);

/* Adds the further units that a copy of the machine's data must freeze: each one that may write it there, and
 * the helpers for ExecPrepare=. */
void sharers_add_frozen(const struct registry *registry, const char *machine_id, const struct strlist *data,
                        struct strlist *units);
