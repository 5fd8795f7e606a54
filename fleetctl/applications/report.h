/* SPDX-License-Identifier: Apache-2.0 */
/* The lines of "status" and "destroy" about the applications among their arguments. */
#pragma once

#include "fleetctl/ctl.h"

/* Prints the states, unless the output is JSON. Returns CTL_EXIT_DONE if all applications are running. */
int applications_report_states(const struct ctl *ctl);

/* Prints the data and credentials that remain, with the commands that delete them. */
void applications_report_remains(const struct ctl *ctl);
