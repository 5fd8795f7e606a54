/* SPDX-License-Identifier: Apache-2.0 */
/* A machine's report of a unit, with the gate's verdict on each of its parts (gate.h). It borrows its
 * message. The code that stores reports reads them through this file, which cannot make one. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/cleanup.h"
#include "protocol/fleet.pb-c.h"

struct checked_report;
void checked_report_free(struct checked_report *report);
DEFINE_FREEP(struct checked_report, checked_report)

const char *checked_report_unit(const struct checked_report *report);
/* The unit's state on the machine; NULL: it does not count. */
const Fleet__UnitReport *checked_report_state(const struct checked_report *report);
bool checked_report_is_stray(const struct checked_report *report);
/* The timer's last run; NULL: there is none that counts. */
const Fleet__TimerReport *checked_report_timer(const struct checked_report *report);
/* The ended runs, the oldest first; NULL: there are no more. A run that does not count is only acknowledged.
 */
const Fleet__Run *checked_report_run(const struct checked_report *report, size_t index, bool *ret_counts);
