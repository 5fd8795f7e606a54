/* SPDX-License-Identifier: Apache-2.0 */
/* What one reader of /overview wants to see, and the parts of the response. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

#include "fleetd/api/overview/survey.h"
#include "fleetd/api/request.h"
#include "protocol/limits.h"
#include "units/selector.h"

#define OVERVIEW_ROWS_MAX     200u /* Units, instances, problems and rollouts, each. */
#define OVERVIEW_MACHINES_MAX 1000u
/* Of each list, as it is printed. A response has six lists, and must fit into one frame. */
#define OVERVIEW_LIST_BYTES_MAX (API_BODY_MAX / 8)

/* The texts are borrowed from the request; "" chooses everything. */
struct overview_view {
    const struct api_request *request;
    const char *pattern, *unit, *machine_id, *application_id;
    struct selector labels;
    int condition; /* -1: any. */
    uint64_t offset;
    bool lists_problems, lists_machines, lists_units;
};

/* Reads the request's query. Fails with -EINVAL. */
int overview_view_read(const struct api_request *request, struct overview_view *view, struct err *err);
void overview_view_done(struct overview_view *view);

/* A pattern without wildcards matches any part of a name, in any case. */
bool overview_matches(const struct overview_view *view, const char *name);

/* An array that ends where a response would become too large. */
struct overview_list {
    json_t *items;
    size_t max, bytes;
};

bool overview_list_has_room(const struct overview_list *list);
void overview_list_add(struct overview_list *list, json_t *item); /* Takes over 'item'. */

/* The conditions that occur, with their numbers, worst first. */
json_t *overview_counts_json(const size_t counts[CONDITION_COUNT]);

/* These set their members of the response. */
void overview_add_causes(const struct overview_view *view, json_t *json); /* To the problems that it has. */
void overview_add_applications(const struct overview_view *view, const struct unit_survey *survey,
                               json_t *json);
void overview_add_units(const struct overview_view *view, const struct unit_survey *survey, json_t *json);
void overview_add_machines(const struct overview_view *view, const struct unit_survey *survey, json_t *json);
