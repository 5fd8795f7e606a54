/* SPDX-License-Identifier: Apache-2.0 */
/* Why a container has failed. systemd knows only the exit status of Podman, or that the start has timed out.
 * Podman's own error, and the output of the last health check, are in the journal. Blocks: call it in a
 * thread. */
#pragma once

#include <stdint.h>

#include <systemd/sd-journal.h>

/* The unit was started at 'start_us', and has failed after 'since_us' (CLOCK_MONOTONIC). Changes the
 * journal's matches. Returns NULL if there is nothing to add. The caller owns the text. */
char *container_last_words(sd_journal *journal, const char *unit, uint64_t since_us, uint64_t start_us);

/* The same for a container that runs. NULL unless its last check since 'since_us' has left it unhealthy. */
char *container_health_fault(sd_journal *journal, const char *unit, uint64_t since_us);

/* The last health check of the container that a helper has started since 'since_us'. NULL: there is none, or
 * it has passed. */
char *container_failed_check(sd_journal *journal, const char *service, uint64_t since_us);

/* The text for a field PODMAN_HEALTH_LOG; NULL: the check has passed. Pure. The caller owns the text. */
char *container_describe_check(const char *json);
