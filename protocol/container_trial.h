/* SPDX-License-Identifier: Apache-2.0 */
/* How "fleetctl check-host" runs fleet-health in a container. */
#pragma once

#define CONTAINER_TRIAL_VERB       "try-signals"
#define CONTAINER_TRIAL_NO_SIGNALS 77 /* Its exit status if it may not signal its child. */

/* With this variable, check-host starts no container. fleet-host sets it, because it checks all the time. */
#define CONTAINER_TRIAL_OFF "FLEET_CHECK_NO_CONTAINER"
