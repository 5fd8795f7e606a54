/* SPDX-License-Identifier: Apache-2.0 */
/* Protects the scopes of credentials during an upgrade. Below FEATURE_LEVEL_IDENTITY, a join does not let the
 * entries of its machine lapse (raftstore/registry/scopes.h). So the leader first stores each such credential
 * again, with the same value and the lapsed entry. Every version applies that command alike. */
#pragma once

#include "base/err.h"
#include "protocol/fleet.pb-c.h"

struct leader;

/* Whether the join may be proposed now. -EAGAIN with a text: scopes are being changed. */
int early_lapse_check(struct leader *leader, const Fleet__RegisterMachine *joining, struct err *err);
