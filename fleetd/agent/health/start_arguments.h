/* SPDX-License-Identifier: Apache-2.0 */
/* The arguments with which fleet-health checks a starting container. */
#pragma once

/* fleet-health starting SERVICE KIND: an ExecStartPre= that starts the temporary service SERVICE.
 * fleet-health follow UNIT KIND: that service. */
#define START_CHECKS_LAUNCH "starting"
#define START_CHECKS_FOLLOW "follow"
#define START_CHECKS_SERVER "server" /* The KIND of a container that announces a TCP port. */
