/* SPDX-License-Identifier: Apache-2.0 */
/* A local .pod file and the .container files beside it that name it (docs/design/containers.md). */
#pragma once

#include "fleetctl/changes/local_files.h"

#define POD_MEMBERS_MAX 64u

/* If the Quadlet file is a pod or one of its containers, appends the paths of the pod and then of all its
 * containers. For an instance, these are the templates. Fails with -E2BIG beyond the limit. */
int pods_find_files(const struct local_file *unit, struct strlist *ret, struct err *err);

/* Podman knows the names of services only in a pod's /etc/hosts. So the pod needs all services that its
 * containers need from outside. 'members' are their files. */
void pods_add_needs(struct unit_file *pod, struct local_file *const *members, size_t count);

/* Gives a container the lines of [X-Fleet] that keep it with its pod. Fails with -EINVAL if the two files
 * contradict each other. */
int pods_join(struct unit_file *member, const struct local_file *pod, struct err *err);
