/* SPDX-License-Identifier: Apache-2.0 */
/* One entry of a journal as JSON, in the form of "journalctl -o json" and systemd's
 * JOURNAL_EXPORT_FORMATS.md. A field is a string, an array of bytes if it is not printable UTF-8, an array of
 * such values if it is set several times, or null if it is too large.
 *
 * Services write these fields, so their content is not trusted, and an entry never exceeds its limit: what
 * does not fit becomes null, and a message is cut. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include <jansson.h>
#include <systemd/sd-journal.h>

#define JOURNAL_FIELD_MAX        4096  /* The maximum size of a field other than the message, in bytes. */
#define JOURNAL_MESSAGE_MAX      16384 /* The message is cut at this size. */
#define JOURNAL_ENTRY_FIELDS_MAX 256

struct journal_entry {
    json_t *json; /* An object. The caller owns it. */
    size_t size;  /* An upper bound of its size as text. */
    size_t max;
    size_t message_max; /* The message is cut at this size; at first JOURNAL_MESSAGE_MAX. */
};

/* 'max': the maximum size of the entry as text. */
void journal_entry_init(struct journal_entry *entry, size_t max);

/* Adds "NAME=value", as the journal has it. Leaves it out if the name is not valid. */
void journal_entry_add(struct journal_entry *entry, const void *field, size_t size);

/* Adds a field of our own, such as "__CURSOR". */
void journal_entry_set(struct journal_entry *entry, const char *name, const char *value);

/* Returns a copy of a field of the journal's present entry; NULL: it has none. */
char *journal_entry_field(sd_journal *journal, const char *name);

/* Only entries with this value are wanted, as with sd_journal_add_match(). */
int journal_entry_match(sd_journal *journal, const char *field, const char *value);

/* Adds an alternative to the matches so far: entries that have both of these values. */
int journal_entry_match_or(sd_journal *journal, const char *field, const char *value, const char *other_field,
                           const char *other_value);
