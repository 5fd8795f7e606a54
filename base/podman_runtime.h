/* SPDX-License-Identifier: Apache-2.0 */
/* With no-new-privileges, crun stacks its own AppArmor profile on the container's. Podman's profile does not
 * know that label, so the container's processes cannot signal each other. runc does not do that. */
#pragma once

#include <stdbool.h>

#define PODMAN_RUNC_FLAG "--runtime=runc"

/* Whether such a container gets runc on this host: AppArmor has a profile for crun, runc is installed, and
 * containers.conf names no other runtime. */
bool podman_prefers_runc(void);
