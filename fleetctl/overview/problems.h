/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and prints the cluster's problems. The leader decides what is one, and sends all texts. */
#pragma once

#include "fleetctl/overview/facts.h"

/* Sets o->problems. Without a leader, later reads use this host's copy of the data. */
int overview_read_problems(struct ctl *ctl, struct overview *o, struct err *err);

bool overview_is_running(const struct overview *o);
/* "node2 is lost, a.service has failed and 2 more"; "" if there is no problem. The caller owns it. */
char *overview_summary(const struct overview *o);

void overview_print_state(const struct overview *o); /* The first two lines of the status. */
void overview_print_problems(const struct overview *o);

/* Whether the problem is a cause of an outage in the list. */
bool problem_is_cause(const json_t *list, const json_t *problem);
