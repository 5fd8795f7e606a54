/* SPDX-License-Identifier: Apache-2.0 */
/* The part of fleet-health that checks a starting container with Notify=healthy, so that the start does not
 * wait for Podman's HealthInterval= (docs/design/containers.md). If it fails, Podman's own checks end the
 * start. */
#pragma once

/* fleet-health starting SERVICE KIND: an ExecStartPre= that starts the temporary service SERVICE.
 * fleet-health follow UNIT KIND: that service. */
#define START_CHECKS_LAUNCH "starting"
#define START_CHECKS_FOLLOW "follow"
#define START_CHECKS_SERVER "server" /* The KIND of a container that announces a TCP port. */

/* Both return an exit status. */
int start_checks_launch(const char *program, const char *service, const char *kind);
int start_checks_follow(const char *unit, const char *kind);
