/* SPDX-License-Identifier: Apache-2.0 */
/* The variables that tell a service where its Needs= are: REDIS_SERVICE_HOST and so on. They are Environment=
 * lines in the runtime drop-in DIRECTORY/UNIT.d/00-fleet-needs.conf. So they are defaults: systemd prefers
 * every EnvironmentFile= and every later drop-in. The caller leaves out those that the unit file sets. */
#pragma once

#include <stdbool.h>

#include "base/err.h"

/* Whether the service has such a drop-in. */
bool agent_environment_exists(const char *directory, const char *unit);

/* 'text' has a line for each variable. Returns 1 if the drop-in has changed, and 0 if it has not. */
int agent_environment_write(const char *directory, const char *unit, const char *text, struct err *err);
void agent_environment_remove(const char *directory, const char *unit);
