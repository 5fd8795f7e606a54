/* SPDX-License-Identifier: Apache-2.0 */
/* Passes the page's queries to the ViewerPort= of the add-on "metrics" (addons/metrics/bin/viewers.py). All
 * tabs share one stream, which stays open, because a tunnel starts one ssh for each. Any thread may ask. */
#pragma once

#include "base/cleanup.h"
#include "fleetctl/dashboard/reply.h"
#include "fleetctl/options.h"

struct dashboard_series;

/* The arguments are those of dashboard_upstream_new(). It connects with the first query. */
int dashboard_series_new(const struct ctl_options *options, int stop_fd, struct dashboard_series **ret,
                         struct err *err);
void dashboard_series_free(struct dashboard_series *series);
DEFINE_FREEP(struct dashboard_series, dashboard_series)

/* Blocks until there is a response or an error. The caller owns the result. */
struct dashboard_reply dashboard_series_ask(struct dashboard_series *series, const json_t *queries);
