/* SPDX-License-Identifier: Apache-2.0 */
/* What several handlers say about machines. */
#pragma once

#include "fleetd/api/request.h"
#include "fleetd/scheduler/placement/capacity.h"

/* Finds a registered machine, or fails with -ENOENT. 'ret' may be NULL. */
int api_find_machine(const struct registry *registry, const char *id, const struct registry_machine **ret,
                     struct err *err);

/* "ready", "suspected", "stopped", "hung", "missing", "lost", "joining" or "shutting-down"; "" on a host that
 * does not lead, because only the leader knows. */
const char *api_machine_state(const struct scheduler *scheduler, const struct registry_machine *machine);

const char *api_machine_availability(const struct registry_machine *machine);

/* The value of a key of its metadata; "": it has none. */
const char *api_machine_label(const struct registry_machine *machine, const char *key);

void api_machine_set_metadata(json_t *json, const struct registry_machine *machine);

/* Why the machine cannot be asked now; NULL: it can. The caller owns the text. */
char *api_machine_silence(const struct api_request *request, const char *machine_id);

/* Sets what the machine has for programs, and what everything uses that fleet did not place there: memory,
 * otherMemory, cpuPercent and otherCpuPercent. Nothing, if that is not known. */
void api_machine_add_capacity(json_t *json, const struct machine_capacity *capacity);
