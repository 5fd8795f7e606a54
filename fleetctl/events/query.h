/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the arguments and options of "events" into the parameters of GET /events. */
#pragma once

#include "fleetctl/ctl.h"

struct events_query {
    struct strbuf filter;   /* "&kind=..." for every request. */
    int last;               /* The number of past events to show without a cursor, or OPTIONS_LINES_ALL. */
    uint64_t since_wall_ms; /* 0: not given. */
};

/* Returns an enum ctl_exit, and prints its errors. The caller frees 'filter' in any case. */
int events_query_read(struct ctl *ctl, const struct strlist *args, struct events_query *query);
