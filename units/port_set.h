/* SPDX-License-Identifier: Apache-2.0 */
/* A set of announced ports has a bit for the index of each one in its revision's Announce=. */
#pragma once

#include "units/requirements.h"

_Static_assert(ANNOUNCED_PORTS_MAX <= 32, "a set of ports has 32 bits");

uint32_t port_set_of_number(const struct service_rules *service, unsigned port, bool udp);
uint32_t port_set_of_url(const struct published_url *url, const struct service_rules *service);

/* The ports that a copy must serve once they have served: all but the unpublished ones in OptionalPorts=. */
uint32_t port_set_vital(const struct requirements *r);

/* The vital ports of a new revision that take over from the ports 'served' of its predecessor
 * (docs/design/rollouts.md). The registry stores the result, so another rule needs a feature level. */
uint32_t port_set_inherit(const struct requirements *before, uint32_t served,
                          const struct requirements *after);

/* Says why the first port of 'required' is not in 'serving'. 'fault' is the probe's text for the first of all
 * ports that do not serve, or "". The caller owns the result. */
char *port_set_explain(const struct service_rules *service, uint32_t required, uint32_t serving,
                       const char *fault);
