/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the journal's current entry, for those who search the reason of a failure. Blocks. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <systemd/sd-journal.h>

/* The field as plain text of at most 'max' bytes; NULL: the entry does not have it. The caller owns it. */
char *journal_field_text(sd_journal *journal, const char *field, size_t max);

/* Whether the entry is from this boot, and not older than 'since_us' (CLOCK_MONOTONIC). In a file of an
 * earlier boot, a seek by monotonic time leads to its first entry. */
bool journal_entry_is_since(sd_journal *journal, uint64_t since_us);
