/* SPDX-License-Identifier: Apache-2.0 */
/* How the agent learns that the checker has ended a service: by systemd's StatusText, and by the unit's file.
 */
#pragma once

#define HEALTH_FAILED_STATUS "Health check failed: "                  /* The reason follows. */
#define HEALTH_WAITING       "Waiting for the health check to pass: " /* In the journal. The reason follows. */
#define HEALTH_REASON_MAX    128u               /* Bytes of it that the agent reports. */
#define HEALTH_PROCESS       "fleet-health"     /* The name of the process that checks. */
#define HEALTH_COMMAND       "/fleet-health --" /* In a written unit that has a check. */
