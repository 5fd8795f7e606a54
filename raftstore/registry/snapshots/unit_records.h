/* SPDX-License-Identifier: Apache-2.0 */
/* The snapshot records of all units, in the order in which the units were added. A view keeps the records of
 * one moment while commands go on. It shares the records, so taking it copies only pointers. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct unit_records;

struct unit_record {     /* Its bytes never change. */
    unsigned references; /* By its slot, and by views. */
    uint32_t size;
    uint8_t bytes[];
};

struct unit_records *unit_records_new(void);
/* All slots must be removed. Views stay valid. */
void unit_records_free(struct unit_records *records);

/* Appends an empty slot. '*slot' gets its number, now and whenever unit_records_remove() changes that. */
void unit_records_add(struct unit_records *records, uint32_t *slot);
void unit_records_set(struct unit_records *records, size_t slot, const uint8_t *bytes, size_t size);
/* NULL: the slot is empty. */
const struct unit_record *unit_records_get(const struct unit_records *records, size_t slot);
void unit_records_remove(struct unit_records *records, size_t slot);

struct unit_records_view {
    struct unit_record **items;
    size_t count;
};

void unit_records_view_init(struct unit_records_view *view, struct unit_records *records);
void unit_records_view_done(struct unit_records_view *view);
