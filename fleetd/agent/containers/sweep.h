/* SPDX-License-Identifier: Apache-2.0 */
/* Removes the images and secrets of fleet (owned.h) that no unit of this host needs any more. It lists the
 * host's images first, and then removes one thing. An image stays if a user has given it a tag, and
 * while a container that is not fleet's uses it. On a low disk, the images of history go, too
 * (docs/design/disks.md). */
#pragma once

#include "fleetd/agent/state.h"

/* 'used' has the tokens of the step. */
void sweep_collect(struct agent *agent, const struct strlist *used);

/* Does what is due. Returns when more is due at the latest; UINT64_MAX: never. */
uint64_t sweep_advance(struct agent *agent);
