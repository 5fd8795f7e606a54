/* SPDX-License-Identifier: Apache-2.0 */
/* The lines that Needs= adds to a container's /etc/hosts. That file outranks DNS, and a service's address
 * reaches only announced ports. So a short name is left out if the container may know it otherwise. Pure. */
#pragma once

#include "raftstore/registry/registry.h"

/* Appends "NAME:ADDRESS" for a revision of a container or pod. */
void host_names_list(const struct registry *registry, const struct registry_unit *unit,
                     const struct registry_content *content, struct strlist *ret);
