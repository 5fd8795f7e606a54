/* SPDX-License-Identifier: Apache-2.0 */
/* Prints what a command has written, as it was written. journald has it as entries, one for each line. */
#pragma once

#include <jansson.h>
#include <stdbool.h>

/* 'several': of several jobs, so the line begins with the job's number. */
void run_output_print(const json_t *entry, bool several);

/* Returns the number in "run-1a2b@7.service" for people: "7". Another name stays as it is. The caller owns
 * it. */
char *run_output_instance(const char *unit);
