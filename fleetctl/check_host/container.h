/* SPDX-License-Identifier: Apache-2.0 */
/* Starts one container on this host. It needs no image and no network, and is removed at once. */
#pragma once

enum container_trial_result {
    TRIAL_UNTRIED,
    TRIAL_WORKS,
    TRIAL_DOES_NOT_START,
    TRIAL_CANNOT_SIGNAL, /* With no-new-privileges, its processes cannot signal each other. */
};

struct container_trial {
    enum container_trial_result result;
    char *error; /* With TRIAL_DOES_NOT_START: Podman's words. The caller frees them. */
};

/* The caller must be root. */
struct container_trial container_trial_run(void);
