/* SPDX-License-Identifier: Apache-2.0 */
/* The machines of "run --all", and of several --machine options. Each gets an instance of the unit, which is
 * named after its ID and has MachineID=%i. */
#pragma once

#include <jansson.h>
#include <stdbool.h>

#include "base/err.h"
#include "base/str.h"
#include "fleetctl/ctl.h"
#include "units/file.h"

/* Adds the IDs of the machines where the job of 'file' fits, and prints why each other machine is left out.
 * *ret_missed counts those that are left out only because they do not respond. The leader decides: the unit
 * 'probe' is stored for a moment, and never started. */
int run_machines_choose(struct ctl *ctl, const char *probe, const struct unit_file *file, json_t *ids,
                        size_t *ret_missed, struct err *err);

/* Adds those of 'jobs' whose machine is lost or removed, and which would wait for it forever. */
void run_machines_find_lost(struct ctl *ctl, const struct strlist *jobs, struct strlist *lost);
