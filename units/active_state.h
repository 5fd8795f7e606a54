/* SPDX-License-Identifier: Apache-2.0 */
/* systemd's ActiveState of a unit. Parse the word once, where it arrives, and keep it only for output. */
#pragma once

enum active_state {
    ACTIVE_STATE_NONE, /* No word: systemd has not been asked yet. */
    ACTIVE_STATE_INACTIVE,
    ACTIVE_STATE_ACTIVATING,
    ACTIVE_STATE_ACTIVE,
    ACTIVE_STATE_RELOADING,
    ACTIVE_STATE_DEACTIVATING,
    ACTIVE_STATE_FAILED,
    ACTIVE_STATE_OTHER, /* "maintenance", and the words of newer versions of systemd. */
    ACTIVE_STATE_COUNT,
};

/* `word` may be NULL. */
enum active_state active_state_from_string(const char *word);
