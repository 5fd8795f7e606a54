/* SPDX-License-Identifier: Apache-2.0 */
/* The address of a machine that clients are sent to: in DNS records, and in the targets of Prometheus. Pure.
 */
#pragma once

#include "raftstore/registry/registry.h"

/* A machine chooses its own addresses. They must not lead clients to their own host, to their link, or to
 * another service. A name is not usable. */
bool service_address_is_usable(const struct registry *registry, const struct registry_machine *machine,
                               const char *address);

/* The machine's address in records; "": it has no usable one. */
const char *service_machine_address(const struct registry *registry, const struct registry_machine *machine);
