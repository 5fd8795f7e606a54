/* SPDX-License-Identifier: Apache-2.0 */
/* What a host does for its clients while an older version leads. That leader ignores the options and members
 * that it does not know, and responds to an unknown path without a message. */
#pragma once

#include <stdbool.h>

#include "base/err.h"
#include "protocol/fleet.pb-c.h"

/* Fails with -EPROTO and the reason if the request changes units in a way that needs more than the feature
 * level 'level'. An invalid request passes: the leader refuses it. */
int older_leader_check(const Fleet__ApiRequest *request, unsigned level, struct err *err);

/* Whether the response to a request for a known route means that the leader does not have the route. */
bool older_leader_lacks_route(const Fleet__ApiReply *reply);
