/* SPDX-License-Identifier: Apache-2.0 */
/* Asks this host's Podman about volumes and secrets. Podman cannot run in fleetd's sandbox, so each question
 * is a temporary service. Blocks: call it in a thread of its own (unit_queries.h). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <systemd/sd-bus.h>

struct podman_asker {
    sd_bus *bus;
    int cancel_fd;
    uint64_t request;  /* The id of the leader's request. */
    uint64_t until_ms; /* now_ms() */
    unsigned count;    /* Of the questions so far. */
};

#define PODMAN_ASK_MS 3000u /* The leader waits longer than this. */

/* Whether a shell script succeeds in time, outside the sandbox. The argument is its $0, and has no "$". */
bool script_confirms(struct podman_asker *asker, const char *script, const char *argument);

/* These are true only if Podman has confirmed it in time. */
bool podman_lacks_volume(struct podman_asker *asker, const char *name);
bool podman_volume_is_empty(struct podman_asker *asker, const char *name);
bool podman_lacks_secret(struct podman_asker *asker, const char *name);

/* Whether Podman accepts this name for a volume or secret, and systemd passes it on unchanged. */
bool podman_name_is_valid(const char *name);
