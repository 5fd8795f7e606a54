/* SPDX-License-Identifier: Apache-2.0 */
/* The program of the container that "fleetctl check-host" starts. */
#pragma once

/* Sends a signal to a child. Returns an exit status (protocol/container_trial.h). */
int signal_trial_run(void);
