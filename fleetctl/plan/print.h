/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the response of POST /plan for people. */
#pragma once

#include "fleetctl/ctl.h"

/* The full size of a list: "moves", "unplaced", ... */
json_int_t plan_count(const json_t *plan, const char *list);

/* 'with_waiting': also the units that have no machine at present. */
void plan_print(struct ctl *ctl, const json_t *plan, bool with_waiting);
