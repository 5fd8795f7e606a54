/* SPDX-License-Identifier: Apache-2.0 */
/* The parameters of GET /events that select events (docs/api). An event must match each parameter that is
 * given, and one value of a parameter that is repeated. */
#pragma once

#include "fleetd/api/request.h"
#include "units/selector.h"

#define EVENT_FILTER_VALUES_MAX 64u /* Of one parameter. */

struct event_filter {
    struct strlist units, machine_ids, users;
    bool kinds[EVENT_KIND_COUNT];
    bool hides_routine;
    enum severity least, most;
    uint64_t since_wall_ms, until_wall_ms;
    struct selector labels;
};

/* Fails with -EINVAL. Call event_filter_done() in any case. */
int event_filter_read(const struct api_request *request, struct event_filter *filter, struct err *err);
void event_filter_done(struct event_filter *filter);

bool event_filter_matches(const struct event_filter *filter, const struct registry *registry,
                          const struct registry_event *event);
