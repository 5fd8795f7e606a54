/* SPDX-License-Identifier: Apache-2.0 */
/* Lookups, sorted lists, refusals and conversions of enums, for all sources of the registry. */
#include <config.h>

#include "raftstore/registry/state.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/alloc.h"
#include "base/name_index.h"

void registry_copy_id(char to[MACHINE_ID_SIZE], const char *from)
{
    snprintf(to, MACHINE_ID_SIZE, "%s", strlen(from) < MACHINE_ID_SIZE ? from : "");
}

enum unit_state registry_state_of(Fleet__DesiredState desired)
{
    switch (desired) {
    case FLEET__DESIRED_STATE__DESIRED_LOADED: return UNIT_STATE_LOADED;
    case FLEET__DESIRED_STATE__DESIRED_LAUNCHED: return UNIT_STATE_LAUNCHED;
    default: return UNIT_STATE_INACTIVE;
    }
}

Fleet__DesiredState registry_desired_of(enum unit_state state)
{
    static const Fleet__DesiredState desired[UNIT_STATE_COUNT] = {
        [UNIT_STATE_INACTIVE] = FLEET__DESIRED_STATE__DESIRED_INACTIVE,
        [UNIT_STATE_LOADED] = FLEET__DESIRED_STATE__DESIRED_LOADED,
        [UNIT_STATE_LAUNCHED] = FLEET__DESIRED_STATE__DESIRED_LAUNCHED,
    };

    return desired[state];
}

void snapshot_write(struct snapshot_writer *writer, const ProtobufCMessage *message)
{
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;
    size_t size;

    record.record_case = writer->kind;
    record.header = (Fleet__SnapshotHeader *)message; /* The pointers of all kinds are in one union. */
    size = fleet__snapshot_record__get_packed_size(&record);
    GROW(writer->bytes, writer->capacity, writer->size + 4 + size);
    put_be32(writer->bytes + writer->size, size);
    fleet__snapshot_record__pack(&record, writer->bytes + writer->size + 4);
    writer->size += 4 + size;
    writer->count++;
}

void snapshot_write_packed(struct snapshot_writer *writer, const uint8_t *record, size_t size)
{
    GROW(writer->bytes, writer->capacity, writer->size + size);
    memcpy(writer->bytes + writer->size, record, size);
    writer->size += size;
    writer->count++;
}

uint8_t *registry_pack_record(Fleet__SnapshotRecord__RecordCase kind, const ProtobufCMessage *message,
                              size_t *ret_size)
{
    struct snapshot_writer writer = {.kind = kind};

    snapshot_write(&writer, message);
    *ret_size = writer.size;
    return writer.bytes;
}

int registry_refuse(struct registry *registry, int status, const char *format, ...)
{
    va_list ap;

    free(registry->last.text);
    va_start(ap, format);
    registry->last.text = xvasprintf(format, ap);
    va_end(ap);
    return status;
}

/* Keeps the sorted list, if there is one. Nothing in it may have been freed. */
void registry_machine_changed(struct registry *registry, const char *id)
{
    const struct registry_machine *machine = registry_machine(registry, id);
    const struct registry_machine **list = registry->sorted_machines;
    size_t first = 0, end = registry->sorted_machine_count;

    registry->changes.machines = true;
    strlist_add(&registry->changes.machine_ids, id);
    if (list == NULL || machine == NULL || !machine->registered)
        return;
    while (first < end) {
        const size_t middle = (first + end) / 2;

        if (list[middle] == machine)
            return;
        if (strcmp(list[middle]->id, id) < 0)
            first = middle + 1;
        else
            end = middle;
    }
    list = registry->sorted_machines = xrealloc(list, (registry->sorted_machine_count + 1) * sizeof *list);
    memmove(&list[first + 1], &list[first], (registry->sorted_machine_count++ - first) * sizeof *list);
    list[first] = machine;
}

void registry_set_string(char **to, const char *value)
{
    free(*to);
    *to = xstrdup(value);
}

const uint8_t *registry_cluster_id(const struct registry *registry)
{
    return registry->cluster_id;
}

const struct cluster_history *registry_history(const struct registry *registry)
{
    return &registry->history;
}

uint64_t registry_version(const struct registry *registry)
{
    return registry->version;
}

unsigned registry_level(const struct registry *registry)
{
    return registry->level;
}

bool registry_is_behind(const struct registry *registry)
{
    return registry->behind;
}

uint64_t registry_lease_ms(const struct registry *registry)
{
    return registry->lease_ms;
}

void registry_unit_open(struct registry *registry, struct registry_unit *unit)
{
    if (unit->opened_prev == NULL)
        DL_APPEND2(registry->opened, unit, opened_prev, opened_next);
}

const struct registry_unit *registry_unit(const struct registry *registry, const char *name)
{
    struct registry_unit *unit = name_index_item(&registry->units_by_name, name);

    if (unit != NULL && registry->applying)
        registry_unit_open((struct registry *)registry, unit);
    return unit;
}

const struct registry_machine *registry_machine(const struct registry *registry, const char *id)
{
    return name_index_item(&registry->machines_by_id, id);
}

size_t registry_unit_count(const struct registry *registry)
{
    return registry->units_by_name.count;
}

size_t registry_machine_count(const struct registry *registry)
{
    return registry->machines_by_id.count;
}

static int compare_machines(const void *a, const void *b)
{
    return strcmp((*(const struct registry_machine *const *)a)->id,
                  (*(const struct registry_machine *const *)b)->id);
}

const struct registry_machine *const *registry_machines(const struct registry *borrowed, size_t *ret_count)
{
    struct registry *registry = (struct registry *)borrowed;
    size_t count = 0;

    if (registry->sorted_machines == NULL) {
        registry->sorted_machines =
            xcalloc(registry->machines_by_id.count, sizeof *registry->sorted_machines);
        for (struct registry_machine *machine = registry->machines; machine != NULL;
             machine = machine->hh.next)
            if (machine->registered)
                registry->sorted_machines[count++] = machine;
        qsort(registry->sorted_machines, count, sizeof *registry->sorted_machines, compare_machines);
        registry->sorted_machine_count = count;
    }
    *ret_count = registry->sorted_machine_count;
    return registry->sorted_machines;
}

const struct registry_machine *registry_first_unjoined(const struct registry *registry)
{
    const struct registry_machine *first = NULL;

    for (const struct registry_machine *machine = registry->machines; machine != NULL;
         machine = machine->hh.next)
        if (machine->registered && machine->awaited && !machine->lost &&
            (first == NULL || strcmp(machine->id, first->id) < 0))
            first = machine;
    return first;
}

const struct registry_changes *registry_changes_peek(const struct registry *registry)
{
    return &registry->changes;
}

void registry_changes_take(struct registry *registry, struct registry_changes *ret)
{
    *ret = registry->changes;
    registry->changes = (struct registry_changes){0};
    registry->indexed_count = 0;
}

void registry_changes_done(struct registry_changes *changes)
{
    strlist_done(&changes->units);
    strlist_done(&changes->services);
    strlist_done(&changes->credential_users);
    strlist_done(&changes->state_users);
    strlist_done(&changes->left_homes);
    strlist_done(&changes->machine_ids);
}
