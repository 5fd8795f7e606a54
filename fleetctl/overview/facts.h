/* SPDX-License-Identifier: Apache-2.0 */
/* What fleetctl reads for the status of the cluster. */
#pragma once

#include "fleetctl/ctl.h"

struct overview {
    json_t *problems;                            /* The response to GET /problems. */
    json_t *machines, *units, *states, *members; /* Lists of the API; 'members' is a whole response. */
    json_t *by_name, *by_id;                     /* The items of 'units', and of 'machines'. */
};

void overview_done(struct overview *o);

/* Reads all but the problems, unless that was done before. */
int overview_read_lists(struct ctl *ctl, struct overview *o, struct err *err);

const char *overview_hostname(const struct overview *o, const char *machine_id); /* Borrowed. */
