/* SPDX-License-Identifier: Apache-2.0 */
/* Waits until units run with the present value of a credential. The functions return an enum ctl_exit. */
#pragma once

#include "fleetctl/wait/url_comparison.h"

/* Waits for all units of the credential. It serves a caller without a role, which cannot follow rollouts. */
int delivery_wait(struct ctl *ctl, const char *credential);

/* Waits until the proxies have the routes of these units, unless --no-block is given. Then adds their URLs to
 * the comparison, and runs it. */
int delivery_wait_for_routes(struct url_comparison *comparison, const struct strlist *units);
