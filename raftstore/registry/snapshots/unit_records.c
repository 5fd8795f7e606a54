/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/snapshots/unit_records.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"

struct slot {
    struct unit_record *record; /* NULL: the slot is empty. */
    uint32_t *number; /* Where its unit keeps the number of this slot; NULL: the unit was removed. */
};

struct unit_records {
    struct slot *items;
    size_t count, capacity;
    size_t removed_count; /* Of the items. */
};

struct unit_records *unit_records_new(void)
{
    return NEW0(struct unit_records);
}

static void record_unref(struct unit_record *record)
{
    if (record != NULL && --record->references == 0)
        free(record);
}

void unit_records_free(struct unit_records *records)
{
    assert(records->count == 0);
    free(records->items);
    free(records);
}

void unit_records_add(struct unit_records *records, uint32_t *slot)
{
    GROW(records->items, records->capacity, records->count + 1);
    *slot = (uint32_t)records->count++;
    records->items[*slot] = (struct slot){.number = slot};
}

void unit_records_set(struct unit_records *records, size_t slot, const uint8_t *bytes, size_t size)
{
    struct unit_record *record = xmalloc(sizeof *record + size);

    record->references = 1;
    record->size = (uint32_t)size;
    memcpy(record->bytes, bytes, size);
    record_unref(records->items[slot].record);
    records->items[slot].record = record;
}

const struct unit_record *unit_records_get(const struct unit_records *records, size_t slot)
{
    return records->items[slot].record;
}

static void close_gaps(struct unit_records *records)
{
    size_t kept = 0;

    for (size_t i = 0; i < records->count; i++)
        if (records->items[i].number != NULL) {
            *records->items[i].number = (uint32_t)kept;
            records->items[kept++] = records->items[i];
        }
    records->count = kept;
    records->removed_count = 0;
}

void unit_records_remove(struct unit_records *records, size_t slot)
{
    record_unref(records->items[slot].record);
    records->items[slot] = (struct slot){0};
    if (++records->removed_count > records->count / 2)
        close_gaps(records);
}

void unit_records_view_init(struct unit_records_view *view, struct unit_records *records)
{
    *view = (struct unit_records_view){.items = xcalloc(records->count, sizeof *view->items)};
    for (size_t i = 0; i < records->count; i++) {
        struct unit_record *record = records->items[i].record;

        if (record != NULL) {
            record->references++;
            view->items[view->count++] = record;
        }
    }
}

void unit_records_view_done(struct unit_records_view *view)
{
    for (size_t i = 0; i < view->count; i++)
        record_unref(view->items[i]);
    free(view->items);
    *view = (struct unit_records_view){0};
}
