/* SPDX-License-Identifier: Apache-2.0 */
/* Gives protocol/unit_log.h what it needs from this host's journal: an entry, and the entries around it.
 * Blocks, like unit_journal.h. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include <systemd/sd-journal.h>

#include "protocol/unit_log.h"

/* An entry that owns its texts. */
struct log_copy {
    struct log_entry entry;
    char *message, *fields[LOG_FIELD_COUNT];
};

/* Copies the journal's present entry. */
void log_copy_init(struct log_copy *copy, sd_journal *journal);
void log_copy_done(struct log_copy *copy);

/* {0} is a new one. */
struct log_lookup {
    sd_journal *journal;        /* Opened when it is needed. */
    struct log_window *windows; /* One for each unit. */
    size_t window_count, window_capacity;
};

/* log_is_shown() for 'entry', which is the present entry of 'journal'. If Podman has just printed it, this
 * waits a moment for the original. */
bool log_lookup_is_shown(struct log_lookup *lookup, sd_journal *journal, const struct log_entry *entry);

void log_lookup_done(struct log_lookup *lookup);
