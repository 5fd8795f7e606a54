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

/* This leader has a majority as long as nothing is lost. 'lost' has ids. */
bool plan_voters_keep_majority(const struct plan_voters *voters, const struct name_set *lost);

/* Like scheduler_try_scenario(), but finds out itself whether the leader is lost. */
struct scenario_outcome *plan_try_scenario(const struct api_request *request,
                                           const struct plan_voters *voters, const struct scenario *scenario);

/* Sets "lossSeconds", unless the loss is MOVE_LOSS_UNKNOWN. */
void plan_report_set_loss(json_t *json, uint64_t loss_ms);

struct plan_report {
    const struct scenario *scenario;
    const struct scenario_outcome *outcome;
    const struct plan_voters *voters;
    const struct ask_group *measurement; /* May be empty. */
};

/* The response with all lists, and an entry of its "losses" with only their sizes. The caller owns both. */
json_t *plan_report_full(const struct plan_report *report);
json_t *plan_report_brief(const struct plan_report *report);
