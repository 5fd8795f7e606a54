/* SPDX-License-Identifier: Apache-2.0 */
/* The containers of a pod, and what a share says of a container or pod besides its unit file
 * (docs/design/containers.md). */
#pragma once

#include "raftstore/registry/registry.h"

/* Appends the units of the containers in this revision of the pod; nothing if the unit is no pod. */
void pod_list_members(const struct registry_unit *pod, const struct registry_content *content,
                      struct strlist *ret);
/* If the unit is a pod or one of its containers, appends all its containers, and then the pod. */
void pod_list_units(const struct registry *registry, const struct registry_unit *unit, struct strlist *ret);

/* What makes the exit of a service no failure: "set Type=oneshot". Static. */
const char *unit_exit_advice(const struct registry_unit *unit);

/* The lists that a ShareUnit borrows. */
struct share_container {
    struct strlist kept_images, old_images, needed_hosts;
    char *registry_auth;
};

/* Fills the members of 'ret' for the revision 'content' of the unit, if that is a Quadlet file. */
void share_container_fill(const struct registry *registry, const char *machine_id,
                          const struct registry_unit *unit, const struct registry_content *content,
                          struct share_container *lists, Fleet__ShareUnit *ret);
void share_container_done(struct share_container *lists);
