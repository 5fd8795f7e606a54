/* SPDX-License-Identifier: Apache-2.0 */
/* The fields of a checked report. Only gate.c, which fills them, and checked_report.c, which reads them, may
 * include this file; tools/lint checks that. So no other code can make a checked report. */
#pragma once

#include "fleetd/scheduler/checked_report.h"

enum standing {
    REJECTED,
    STRAY,
    ASSIGNED,
};

struct checked_report {
    const Fleet__UnitReport *message;
    Fleet__UnitReport without_ports; /* 'message' points here if its ports were rejected. */
    enum standing standing;
    bool timer_counts;
    bool run_counts[]; /* For each of its ended runs. */
};
