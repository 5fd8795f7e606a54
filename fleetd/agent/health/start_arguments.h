/* SPDX-License-Identifier: Apache-2.0 */
/* The arguments with which fleet-health runs Podman's check of a container. */
#pragma once

/* fleet-health starting SERVICE LIMIT ACTION: an ExecStartPre= that starts the temporary service SERVICE.
 * fleet-health follow UNIT LIMIT ACTION: that service.
 *
 * LIMIT is the time in milliseconds after which the start is late; 0: the start waits for no check. ACTION is
 * the command of Podman for a container that has become unhealthy. */
#define START_CHECKS_LAUNCH    "starting"
#define START_CHECKS_FOLLOW    "follow"
#define START_CHECKS_NO_ACTION "none"

/* fleet-health confirm: an ExecStartPost= that fails if the container has already failed. */
#define START_CHECKS_CONFIRM "confirm"
