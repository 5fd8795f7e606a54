/* SPDX-License-Identifier: Apache-2.0 */
/* One start of a job, as its client knows it. A name is not enough: other users can start the job again, or
 * replace it by another unit. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "raftstore/registry/registry.h"

struct api_launch {
    const char *hash; /* Of the unit file; "": any. */
    uint64_t version; /* Of the registry, after the start; 0: the latest start. */
};

/* Returns NULL if the name belongs to no unit, or to one with another unit file. */
const struct registry_unit *api_launch_unit(const struct api_launch *launch, const struct registry *registry,
                                            const char *name);

/* The run with which the launch had ended when the job was started again; NULL: it was not started again. A
 * restart that interrupts a run continues the launch, because that has no result yet. */
const struct registry_run *api_launch_final_run(const struct api_launch *launch,
                                                const struct registry_unit *unit);

/* Whether the unit, or one of its replicas, was started after this version of the registry. False for 0. */
bool api_launch_is_after(const struct registry *registry, const struct registry_unit *unit, uint64_t version);
