/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/snapshots/unit_records.h"

#include <assert.h>
#include <stdbool.h>
#include <stdlib.h>

#include "base/alloc.h"

struct unit_records {
    struct unit_record *items;
    size_t count, capacity;
    size_t removed_count; /* Of the items. */
    size_t size;          /* Of all records. */

    unsigned view_count;
    uint8_t **retired; /* Replaced records that a view may still have. */
    size_t retired_count, retired_capacity;
    bool is_orphan; /* Only views use it any more. */
};

struct unit_records *unit_records_new(void)
{
    return NEW0(struct unit_records);
}

/* Frees what neither the owner nor a view needs. */
static void release(struct unit_records *records)
{
    if (records->view_count > 0)
        return;
    while (records->retired_count > 0)
        free(records->retired[--records->retired_count]);
    if (!records->is_orphan)
        return;
    free(records->retired);
    free(records->items);
    free(records);
}

void unit_records_free(struct unit_records *records)
{
    assert(records->count == 0);
    records->is_orphan = true;
    release(records);
}

void unit_records_add(struct unit_records *records, size_t *slot)
{
    GROW(records->items, records->capacity, records->count + 1);
    *slot = records->count++;
    records->items[*slot] = (struct unit_record){.slot = slot};
}

void unit_records_set(struct unit_records *records, size_t slot, uint8_t *bytes, size_t size)
{
    struct unit_record *record = &records->items[slot];

    if (records->view_count > 0 && record->bytes != NULL) {
        GROW(records->retired, records->retired_capacity, records->retired_count + 1);
        records->retired[records->retired_count++] = record->bytes;
    } else {
        free(record->bytes);
    }
    records->size = records->size - record->size + size;
    record->bytes = bytes;
    record->size = size;
}

const struct unit_record *unit_records_get(const struct unit_records *records, size_t slot)
{
    return &records->items[slot];
}

static void close_gaps(struct unit_records *records)
{
    size_t kept = 0;

    for (size_t i = 0; i < records->count; i++)
        if (records->items[i].slot != NULL) {
            *records->items[i].slot = kept;
            records->items[kept++] = records->items[i];
        }
    records->count = kept;
    records->removed_count = 0;
}

void unit_records_remove(struct unit_records *records, size_t slot)
{
    unit_records_set(records, slot, NULL, 0);
    records->items[slot].slot = NULL;
    if (++records->removed_count > records->count / 2)
        close_gaps(records);
}

void unit_records_view_init(struct unit_records_view *view, struct unit_records *records)
{
    records->view_count++;
    *view = (struct unit_records_view){
        .records = records,
        .items = xmemdup(records->items, records->count * sizeof *records->items),
        .count = records->count,
        .size = records->size,
    };
}

void unit_records_view_done(struct unit_records_view *view)
{
    free(view->items);
    view->records->view_count--;
    release(view->records);
    *view = (struct unit_records_view){0};
}
