/* SPDX-License-Identifier: Apache-2.0 */
/* The restore points in snapshots. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/restore_points/store.h"
#include "raftstore/registry/state.h"

#define NUMBER_FIELDS(F)                                                                              \
    F(set), F(release), F(is_forced), F(was_opened), F(wall_ms), F(stop_wall_ms), F(verdict_wall_ms), \
        F(verdict_version), F(work_id)
#define TEXT_FIELDS(F) F(unit), F(reason), F(remark), F(leak), F(doubt), F(user)
#define ENTRY_FIELDS(F) \
    F(revision), F(is_changed), F(is_switched), F(is_removed), F(is_waiting), F(was_healthy)

static void write_point(const struct registry_point *point, struct snapshot_writer *writer)
{
    _cleanup_(freep) Fleet__SnapshotPointUnit **units =
        message_list_new(&fleet__snapshot_point_unit__descriptor, name_map_count(&point->units));
    Fleet__SnapshotPoint message = FLEET__SNAPSHOT_POINT__INIT;

    COPY_FIELDS(NUMBER_FIELDS, &message, point);
    COPY_FIELDS(TEXT_FIELDS, &message, point);
    message.id = point->id;
    message.phase = point->phase;
    message.outcome = point->outcome;
    message.parts = point->parts;
    message.n_parts = point->part_count;
    message.units = units;
    NAME_MAP_FOREACH (struct point_unit, entry, &point->units) {
        Fleet__SnapshotPointUnit *unit = units[message.n_units++];

        COPY_FIELDS(ENTRY_FIELDS, unit, entry);
        unit->name = (char *)name_map_name(entry);
        unit->hash = entry->hash;
        unit->state = registry_desired_of(entry->state);
        unit->finished = entry->finished;
    }
    snapshot_write(writer, &message.base);
}

void registry_write_points(const struct registry *registry, struct snapshot_writer *writer)
{
    for (const struct registry_point *point = registry->points; point != NULL; point = point->next)
        write_point(point, writer);
}

static bool is_valid(const struct registry *registry, const Fleet__SnapshotPoint *message)
{
    if (message->phase >= POINT_PHASE_COUNT || message->outcome >= POINT_OUTCOME_COUNT || message->set == 0 ||
        registry_point(registry, message->id) != NULL)
        return false;
    for (size_t i = 0; i < message->n_units; i++)
        if (strlen(message->units[i]->hash) >= UNIT_HASH_SIZE ||
            message->units[i]->finished >= RUN_RESULT_COUNT)
            return false;
    return true;
}

int registry_restore_point(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    const Fleet__SnapshotPoint *message = record->point;
    struct registry_point *point;

    if (!is_valid(registry, message))
        return err_set(err, -EBADMSG, "the snapshot has an invalid restore point");
    point = points_append(registry, message->id, (enum point_phase)message->phase);
    COPY_FIELDS(NUMBER_FIELDS, point, message);
    point->outcome = (enum point_outcome)message->outcome;
    registry_set_string(&point->unit, message->unit);
    registry_set_string(&point->reason, message->reason);
    registry_set_string(&point->remark, message->remark);
    registry_set_string(&point->leak, message->leak);
    registry_set_string(&point->doubt, message->doubt);
    registry_set_string(&point->user, message->user);
    point->parts = xcalloc(message->n_parts, sizeof *point->parts);
    for (; point->part_count < message->n_parts; point->part_count++)
        point->parts[point->part_count] = message->parts[point->part_count];
    for (size_t i = 0; i < message->n_units; i++) {
        const Fleet__SnapshotPointUnit *unit = message->units[i];
        struct point_unit *entry = NAME_MAP_ENSURE(&point->units, unit->name, struct point_unit);

        COPY_FIELDS(ENTRY_FIELDS, entry, unit);
        (void)stpcpy(entry->hash, unit->hash);
        entry->state = registry_state_of(unit->state);
        entry->finished = (enum run_result)unit->finished;
    }
    return 0;
}
