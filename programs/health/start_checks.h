/* SPDX-License-Identifier: Apache-2.0 */
/* The part of fleet-health that checks a starting container with Notify=healthy, so that the start does not
 * wait for Podman's HealthInterval= (docs/design/containers.md). If it fails, Podman's own checks end the
 * start. */
#pragma once

#include "fleetd/agent/health/start_arguments.h"

/* Both return an exit status. */
int start_checks_launch(const char *program, const char *service, const char *kind);
int start_checks_follow(const char *unit, const char *kind);
