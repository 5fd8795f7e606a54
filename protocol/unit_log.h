/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which entries of a unit's journal a person sees (docs/design/agent.md, "The lines of a log"). Pure.
 *
 * A host decides it while it searches. fleetctl decides it again, because a host before 3.3 sends every
 * entry, with only some of its fields. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* conmon cuts a long line into pieces of 8 to 16 KiB. A line ends after so many of them. */
#define UNIT_LOG_PIECES_MAX 64

enum log_field {
    LOG_FIELD_COMM,
    LOG_FIELD_CONTAINER_ID,
    LOG_FIELD_IDENTIFIER,
    LOG_FIELD_INVOCATION,
    LOG_FIELD_LINE_BREAK,
    LOG_FIELD_PARTIAL,
    LOG_FIELD_PRIORITY,
    LOG_FIELD_UNIT,
    LOG_FIELD_COUNT,
};

extern const char *const log_field_names[LOG_FIELD_COUNT];

/* All members are borrowed. */
struct log_entry {
    const char *message; /* Any bytes. */
    size_t size;
    const char *fields[LOG_FIELD_COUNT]; /* NULL: the entry lacks it. */
};

enum log_kind {
    LOG_KIND_PLAIN,     /* From systemd, or from a program outside a container. */
    LOG_KIND_CONTAINER, /* A container's output, from conmon. */
    LOG_KIND_ROUTINE,   /* An event of Podman, or a note of conmon. */
    LOG_KIND_PRINTED,   /* Perhaps printed by Podman: an error, or a repetition of another entry. */
};

/* The texts that Podman may repeat, as hashes. It has a fixed size, and forgets the oldest. {0} is empty. */
struct log_originals {
    uint64_t *newer, *older;
    size_t newer_count;
    bool is_in_repetition; /* The last printed entry was a piece of one. */
};

/* It holds at least the texts of so many entries. */
#define LOG_ORIGINALS_MIN 8192

enum log_kind log_kind_of(const struct log_entry *entry);

/* From 0 to 7. Standard error of a container is no priority. */
unsigned log_priority_of(const struct log_entry *entry);

/* Whether the line continues in a later entry of the same container. */
bool log_is_partial(const struct log_entry *entry);

/* Takes the entries in the order of the journal. */
void log_originals_add(struct log_originals *originals, const struct log_entry *entry);
void log_originals_done(struct log_originals *originals);

/* 'originals' has the entries before and after this one. It is read only for LOG_KIND_PRINTED. */
bool log_is_shown(const struct log_entry *entry, const struct log_originals *originals);
