/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "programs/health/signal_trial.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "protocol/container_trial.h"

#define CHILD_S 10u

int signal_trial_run(void)
{
    const pid_t child = fork();

    if (child < 0) {
        perror("Cannot start a second process");
        return EXIT_FAILURE;
    }
    if (child == 0) {
        sleep(CHILD_S);
        _exit(EXIT_SUCCESS);
    }
    return kill(child, SIGTERM) == 0 ? EXIT_SUCCESS : CONTAINER_TRIAL_NO_SIGNALS;
}
