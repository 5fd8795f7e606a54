/* SPDX-License-Identifier: Apache-2.0 */
/* The table of the steps of the prepare phase. */
#pragma once

#include "fleetd/agent/prepare/step.h"
#include "fleetd/agent/report.h"

/* In the order in which they run; NULL after the last one. */
const struct prepare_step *prepare_step_at(size_t index);

/* The steps that have no other interface. */
extern const struct prepare_step state_check_step;         /* prepare/state_check.c */
extern const struct prepare_step prepare_credentials_step; /* credentials/step.c */
extern const struct prepare_step health_step;              /* health/step.c */
extern const struct prepare_step prepare_command_step;     /* prepare/command.c */

/* The error of a unit whose directory or volume 'data' is missing. The caller owns the text. */
char *state_check_describe_missing(const char *unit, const struct unit_file *file, const char *data);

/* Reports a missing state directory as the error of a unit that should run. */
void state_check_fill_report(const struct local_unit *unit, struct unit_report *report);
