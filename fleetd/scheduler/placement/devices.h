/* SPDX-License-Identifier: Apache-2.0 */
/* What the leader derives from the devices that machines report (units/quadlet/devices.h). */
#pragma once

#include "raftstore/registry/registry.h"

/* The digest of the names that the machine has looked for; "": none. Borrowed. */
const char *devices_checked_by(const struct registry_machine *machine);

/* Names the devices that the machine has lost under running units; NULL: none. The caller owns the text. */
char *devices_describe_gone(const struct registry *registry, const struct registry_machine *machine);
