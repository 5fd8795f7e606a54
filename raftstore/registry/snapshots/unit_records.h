/* SPDX-License-Identifier: Apache-2.0 */
/* The snapshot records of all units, in the order in which the units were added. A view keeps the records of
 * one moment while commands go on. Taking it copies one array, and touches no unit and no record. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct unit_records;

struct unit_record {
    uint8_t *bytes; /* NULL: the slot is empty, and 'size' is 0. */
    size_t size;
    size_t *slot; /* Where its unit keeps the number of this slot; NULL: the unit was removed. */
};

struct unit_records *unit_records_new(void);
/* All slots must be removed. Views stay valid. */
void unit_records_free(struct unit_records *records);

/* Appends an empty slot. '*slot' gets its number, now and whenever unit_records_remove() changes that. */
void unit_records_add(struct unit_records *records, size_t *slot);
void unit_records_set(struct unit_records *records, size_t slot, uint8_t *bytes,
                      size_t size); /* Takes them. */
const struct unit_record *unit_records_get(const struct unit_records *records, size_t slot);
void unit_records_remove(struct unit_records *records, size_t slot);

struct unit_records_view {
    struct unit_records *records;
    struct unit_record *items; /* With empty slots. */
    size_t count;
    size_t size; /* Of all records. */
};

void unit_records_view_init(struct unit_records_view *view, struct unit_records *records);
void unit_records_view_done(struct unit_records_view *view);
