/* SPDX-License-Identifier: Apache-2.0 */
/* Judges the outcome of a scenario, and writes it as the response of POST /plan (fleet-api(7)). */
#pragma once

#include "fleetd/api/plan/measure.h"

struct plan_voters {
    struct plan_voter {
        char machine_id[MACHINE_ID_SIZE]; /* "": the server has no machine. */
        bool is_up;
    } items[RAFT_SERVERS_MAX];
    size_t count;
    char leader[MACHINE_ID_SIZE];
};

void plan_voters_read(const struct api_request *request, struct plan_voters *ret);

struct plan_report {
    const struct scenario *scenario;
    const struct scenario_outcome *outcome;
    const struct plan_voters *voters;
    const struct ask_group *measurement; /* May be empty. */
};

/* The response with all lists, and an entry of its "losses" with only their sizes. The caller owns both. */
json_t *plan_report_full(const struct plan_report *report);
json_t *plan_report_brief(const struct plan_report *report);
