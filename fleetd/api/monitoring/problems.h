/* SPDX-License-Identifier: Apache-2.0 */
/* GET /problems: what is wrong in the cluster now (fleetd/scheduler/problems/problems.h). */
#pragma once

#include <stdint.h>

#include <jansson.h>

#define API_PROBLEMS_MAX 1000u /* Further problems are only counted. */

struct api_request;
struct problem;
struct strlist;

/* One item of the list. The caller owns it. */
json_t *api_problem_json(const struct api_request *request, const struct problem *problem);

/* The leader's response, whose list ends after 'max' problems or 'bytes_max' bytes. The caller owns it. */
json_t *api_problems_json(const struct api_request *request, size_t max, size_t bytes_max);

/* The response of a host that reaches no leader, and whose lease has stopped the units 'stopped'. The caller
 * owns it. */
json_t *api_problems_without_leader(const char *why, uint64_t since_wall_ms, const struct strlist *stopped);
