/* SPDX-License-Identifier: Apache-2.0 */
/* A list of machines, each with a sentence about a unit: why it does not fit there, or how it failed there.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "raftstore/registry/registry.h"

struct scheduler;

struct machine_reason {
    char machine_id[MACHINE_ID_SIZE];
    char *hostname, *reason; /* Never NULL. */
    /* From scheduler_explain(), as in struct plan_verdict. */
    bool allowed; /* By the unit's MachineID= and MachineMetadata=. */
    bool weighed;
    size_t instances;
    int reserved;
};

struct machine_reasons {
    struct machine_reason *items;
    size_t count;
};

void machine_reasons_add(struct machine_reasons *list, const struct scheduler *scheduler,
                         const char *machine_id, const char *reason);
void machine_reasons_free(struct machine_reason *machines, size_t count);
