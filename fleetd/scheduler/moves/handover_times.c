/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/moves/handover_times.h"

#include <stdlib.h>
#include <string.h>

#include "base/hash_free.h"
#include "base/name_hash.h"

struct handover_time {
    char *unit;
    uint64_t due_ms;
    UT_hash_handle hh;
};

static int compare_due(const void *key, union ordered_item item)
{
    const struct handover_time *a = key, *b = item.pointer;

    if (a->due_ms != b->due_ms)
        return a->due_ms < b->due_ms ? -1 : 1;
    return strcmp(a->unit, b->unit);
}

void handover_times_add(struct handover_times *times, const char *unit, uint64_t due_ms)
{
    struct handover_time *entry;

    NAME_HASH_FIND(times->by_unit, unit, entry);
    if (due_ms >= (entry != NULL ? entry->due_ms : UINT64_MAX))
        return;
    if (entry != NULL) {
        ordered_remove(&times->by_time, compare_due, entry);
    } else {
        entry = NEW_NAMED(struct handover_time, unit, unit);
        NAME_HASH_ADD(times->by_unit, unit, entry);
    }
    entry->due_ms = due_ms;
    ordered_add(&times->by_time, compare_due, entry, (union ordered_item){.pointer = entry});
}

void handover_times_remove(struct handover_times *times, const char *unit)
{
    struct handover_time *entry;

    NAME_HASH_FIND(times->by_unit, unit, entry);
    if (entry == NULL)
        return;
    ordered_remove(&times->by_time, compare_due, entry);
    HASH_DEL(times->by_unit, entry);
    free(entry);
}

void handover_times_list_due(const struct handover_times *times, uint64_t now_ms, struct strlist *to)
{
    struct ordered_cursor at = ordered_begin(&times->by_time);
    const struct handover_time *entry;

    while ((entry = ordered_next_pointer(&at)) != NULL && entry->due_ms <= now_ms)
        strlist_add(to, entry->unit);
}

uint64_t handover_times_deadline_ms(const struct handover_times *times)
{
    struct ordered_cursor at = ordered_begin(&times->by_time);
    const struct handover_time *first = ordered_next_pointer(&at);

    return first != NULL ? first->due_ms : UINT64_MAX;
}

void handover_times_done(struct handover_times *times)
{
    HASH_FREE_ALL(times->by_unit, free);
    ordered_done(&times->by_time);
    *times = (struct handover_times){0};
}
