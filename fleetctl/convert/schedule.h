/* SPDX-License-Identifier: Apache-2.0 */
/* OnCalendar in a service's x-fleet: the service is a job, and a timer of its name starts it. */
#pragma once

#include "fleetctl/convert/draft.h"

#define SCHEDULE_KEY         "OnCalendar"
#define SCHEDULE_DESCRIPTION "Schedule for " /* How the Description= of its timer begins. */

/* Makes the service a job if it has the key. Comes before the dependencies of any service are read. */
void schedule_read(struct draft *d);

/* Adds the timer's file to the project's results, if the service has one. */
void schedule_write_timer(struct draft *d);
