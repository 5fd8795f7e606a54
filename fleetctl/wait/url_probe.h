/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the cluster request published URLs through a proxy. */
#pragma once

#include "fleetctl/ctl.h"
#include "units/time_to_serve.h"

/* To be called before a unit changes. The cluster then knows that its site has served, even if no command has
 * probed it yet, as after an upgrade. */
void url_probe_before_change(struct ctl *ctl, const char *unit);

struct url_patience {
    uint64_t deadline_ms;
    struct time_to_serve time; /* The unit's. Some errors end the wait before the deadline. */
};

/* Probes until the result is final, or the patience has ended; at least once. *ret is a URLProbe (docs/api).
 * -EINTR: interrupted. */
int url_probe_until(struct ctl *ctl, const char *unit, const char *url, const struct url_patience *patience,
                    json_t **ret, struct err *err);
