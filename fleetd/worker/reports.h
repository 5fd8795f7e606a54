/* SPDX-License-Identifier: Apache-2.0 */
/* Reports about this host's units, until they are sent to the leader. */
#pragma once

#include "fleetd/worker/state.h"

void reports_add(const Fleet__UnitReport *report, void *data); /* 'data': a struct report_list. */
void reports_clear(struct report_list *list);
void reports_done(struct report_list *list);
/* Sends what has changed. Without a session the reports are dropped: the next one begins with all of them. */
void reports_send(struct worker *worker);
