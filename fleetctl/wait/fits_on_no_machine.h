/* SPDX-License-Identifier: Apache-2.0 */
/* Says that a unit fits on no machine, and what speaks against each machine. constraints/reasons.h finds the
 * reasons. */
#pragma once

#include <jansson.h>

/* 'unit' is its state in an answer to POST /wait. */
void say_fits_on_no_machine(const json_t *unit);

/* " node1 (1234abcd): why" for each machine with a reason. */
void say_machines(const json_t *unit);
