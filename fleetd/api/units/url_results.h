/* SPDX-License-Identifier: Apache-2.0 */
/* What the response to a request of a published URL means, for the registry and for the user. */
#pragma once

#include "raftstore/registry/registry.h"
#include "units/publish.h"

/* The unit file that a request reaches; "": unknown, because a rollout has not ended. */
const char *url_responding_hash(const struct registry_unit *unit);
/* Whether the registry would learn nothing from a success. */
bool url_is_recorded(const struct registry *registry, const struct registry_unit *unit,
                     const struct published_url *url);
/* What a proxy's status from 500 on means. Static. */
const char *url_proxy_cause(unsigned status);
