/* SPDX-License-Identifier: Apache-2.0 */
/* How a machine is named to a person. A removed machine keeps its name while the registry remembers it, which
 * it does for the last REMOVED_REMEMBERED_MAX. All results are borrowed from the registry or the caller. */
#pragma once

#include <stddef.h>

#include "raftstore/registry/security.h"

/* The host name, for a JSON member beside the id; "": it is not known. */
const char *registry_hostname(const struct registry *registry, const char *machine_id);

/* For a sentence: the host name, or the id if that is not known. */
const char *registry_machine_name(const struct registry *registry, const char *machine_id);

/* For a printed command: the host name of a member, and otherwise the id. A new host may have taken the name
 * of a removed or lost machine, and the command must not act on that host. */
const char *registry_machine_argument(const struct registry *registry, const char *machine_id);

/* The removed machines, ordered by id. The caller owns the array. */
const struct registry_removed **registry_removed_machines(const struct registry *registry, size_t *ret_count);
