/* SPDX-License-Identifier: Apache-2.0 */
/* The part of fleet-health that runs Podman's check of a container in place of Podman's timer, from the
 * container's start to its end (docs/design/containers.md, "Starts and checks"). */
#pragma once

#include "fleetd/agent/health/start_arguments.h"

/* Each returns an exit status. */
int start_checks_confirm(void);
int start_checks_launch(const char *program, const char *service, const char *limit, const char *action);
int start_checks_follow(const char *unit, const char *limit, const char *action);
