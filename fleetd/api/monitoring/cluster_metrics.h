/* SPDX-License-Identifier: Apache-2.0 */
/* GET /metrics/cluster: problems, instances and machines, by name (docs/guide/monitoring.md).
 *
 * No label has a value that is new for each run or revision, because Prometheus keeps every series that it
 * has seen. The text is bounded: what is beyond a limit is counted in fleet_metrics_left_out. */
#pragma once

#include "fleetd/scheduler/scheduler.h"

#define CLUSTER_METRICS_CACHE_MS     5000u /* All scrapes within this time get the same text. */
#define CLUSTER_METRICS_MACHINES_MAX 1000u
#define CLUSTER_METRICS_UNITS_MAX    10000u /* A template counts once. */

/* 'scheduler' leads. The caller owns the text. */
char *cluster_metrics_text(const struct registry *registry, const struct scheduler *scheduler);
