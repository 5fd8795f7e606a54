/* SPDX-License-Identifier: Apache-2.0 */
/* What a service gets to know of the services that it needs: REDIS_SERVICE_HOST and so on. The variables are
 * in DIRECTORY/UNIT.d/60-fleet-needs.env, which systemd reads at each start. So a change needs no reload. The
 * runtime drop-in 60-fleet-needs.conf beside it names this file. */
#pragma once

#include <stdbool.h>

#include "base/err.h"

/* Whether the service has such a drop-in. */
bool agent_environment_exists(const char *directory, const char *unit);

/* Writes the variables, a line for each, and the drop-in if it is missing. */
int agent_environment_write(const char *directory, const char *unit, const char *text, struct err *err);
void agent_environment_remove(const char *directory, const char *unit);
