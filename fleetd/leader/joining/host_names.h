/* SPDX-License-Identifier: Apache-2.0 */
/* A host name stays with the machine that had it first. MachineID=, --machine=, NAME.machine and certificates
 * name machines by it, so a host that took another one's name would get its units and its clients. */
#pragma once

#include "protocol/fleet.pb-c.h"
#include "raftstore/registry/registry.h"

/* The name under which the machine is registered: the one that it asks for, unless that names another
 * machine, which is then *ret_owner (otherwise NULL). In that case a member keeps its present name, and a new
 * machine gets the start of its id as a suffix. The caller owns the text. */
char *host_name_grant(const struct registry *registry, const Fleet__RegisterMachine *machine,
                      const struct registry_machine **ret_owner);

/* The journal line for a name that was not granted. The caller owns it. */
char *host_name_refusal(const Fleet__RegisterMachine *machine, const char *granted,
                        const struct registry_machine *owner);
