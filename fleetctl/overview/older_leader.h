/* SPDX-License-Identifier: Apache-2.0 */
/* A fleetd before 2.9.0 has no GET /problems. Then fleetctl finds the problems that the lists show. */
#pragma once

#include "fleetctl/overview/facts.h"

/* Reads the lists, and sets o->problems. No problem has a time. */
int older_leader_find_problems(struct ctl *ctl, struct overview *o, struct err *err);
