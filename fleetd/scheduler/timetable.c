/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/timetable.h"

#include <stdlib.h>
#include <string.h>

#include "base/hash_free.h"
#include "base/name_hash.h"

struct timetable_entry {
    char *unit;
    uint64_t due_ms;
    UT_hash_handle hh;
};

static int compare_due(const void *key, union ordered_item item)
{
    const struct timetable_entry *a = key, *b = item.pointer;

    if (a->due_ms != b->due_ms)
        return a->due_ms < b->due_ms ? -1 : 1;
    return strcmp(a->unit, b->unit);
}

void timetable_add(struct timetable *times, const char *unit, uint64_t due_ms)
{
    struct timetable_entry *entry;

    NAME_HASH_FIND(times->by_unit, unit, entry);
    if (due_ms >= (entry != NULL ? entry->due_ms : UINT64_MAX))
        return;
    if (entry != NULL) {
        ordered_remove(&times->by_time, compare_due, entry);
    } else {
        entry = NEW_NAMED(struct timetable_entry, unit, unit);
        NAME_HASH_ADD(times->by_unit, unit, entry);
    }
    entry->due_ms = due_ms;
    ordered_add(&times->by_time, compare_due, entry, (union ordered_item){.pointer = entry});
}

void timetable_remove(struct timetable *times, const char *unit)
{
    struct timetable_entry *entry;

    NAME_HASH_FIND(times->by_unit, unit, entry);
    if (entry == NULL)
        return;
    ordered_remove(&times->by_time, compare_due, entry);
    HASH_DEL(times->by_unit, entry);
    free(entry);
}

void timetable_list_due(const struct timetable *times, uint64_t now_ms, size_t max, struct strlist *to)
{
    struct ordered_cursor at = ordered_begin(&times->by_time);
    const struct timetable_entry *entry;

    while (to->count < max && (entry = ordered_next_pointer(&at)) != NULL && entry->due_ms <= now_ms)
        strlist_add(to, entry->unit);
}

uint64_t timetable_deadline_ms(const struct timetable *times)
{
    struct ordered_cursor at = ordered_begin(&times->by_time);
    const struct timetable_entry *first = ordered_next_pointer(&at);

    return first != NULL ? first->due_ms : UINT64_MAX;
}

void timetable_done(struct timetable *times)
{
    HASH_FREE_ALL(times->by_unit, free);
    ordered_done(&times->by_time);
    *times = (struct timetable){0};
}
