/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/proposals.h"

#include <assert.h>

#include "base/alloc.h"
#include "fleetd/scheduler/state.h"
#include "protocol/limits.h"

/* Each member of the command's oneof has its own type of message. */
static void set_body(Fleet__Command *command, const ProtobufCMessage *body)
{
    const ProtobufCFieldDescriptor *field = fleet__command__descriptor.fields;
    void *copy = xmemdup(body, body->descriptor->sizeof_message);

    while (field->descriptor != body->descriptor) {
        field++;
        assert(field < fleet__command__descriptor.fields + fleet__command__descriptor.n_fields);
    }
    command->body_case = (Fleet__Command__BodyCase)field->id;
    memcpy((char *)command + field->offset, &copy, sizeof copy);
}

Fleet__Command *scheduler_propose(struct scheduler *scheduler, enum proposal_kind kind,
                                  const ProtobufCMessage *body, struct effects *out)
{
    struct effect *effect = effects_add(out, EFFECT_PROPOSE);

    scheduler->proposals[kind].in_flight = kind != PROPOSAL_MACHINES;
    effect->proposal = kind;
    effect->command = NEW0(Fleet__Command);
    fleet__command__init(effect->command);
    effect->command->if_term = scheduler->term;
    set_body(effect->command, body);
    return effect->command;
}

void proposal_end(struct proposal *proposal, bool applied, uint64_t now_ms, struct effects *out)
{
    for (size_t i = 0; i < proposal->log.count && applied; i++)
        effects_move(out, &proposal->log.items[i]);
    effects_done(&proposal->log);
    proposal->in_flight = false;
    proposal->retry_ms = applied ? 0 : now_ms + SCHEDULER_RETRY_MS;
}

void proposal_done(struct proposal *proposal)
{
    effects_done(&proposal->log);
    name_map_done(&proposal->due, NULL);
}

uint64_t proposal_next_ms(const struct proposal *proposal)
{
    return proposal->in_flight ? UINT64_MAX : proposal->retry_ms;
}

void *proposal_grow(void *items, size_t count, size_t item_size)
{
    /* A message has no field for the capacity: it is the count, rounded up to a power of two. */
    const bool is_full = (count & (count - 1)) == 0;

    return is_full ? xrealloc(items, (count > 0 ? 2 * count : 1) * item_size) : items;
}

/* ---- batches ---- */

/* Returns whether the unit, which may be NULL, is due. */
static bool enqueue_if_due(struct scheduler *scheduler, const struct unit_batch *batch,
                           const struct registry_unit *unit)
{
    struct name_map *due = &scheduler->proposals[batch->kind].due;

    if (unit == NULL || !batch->is_due(scheduler, unit))
        return false;
    if (name_map_get(due, unit->name) == NULL)
        *NAME_MAP_ENSURE(due, unit->name, uint64_t) = scheduler->now_ms + batch->delay_ms;
    return true;
}

uint64_t unit_batch_deadline_ms(const struct scheduler *scheduler, const struct unit_batch *batch)
{
    const struct proposal *proposal = &scheduler->proposals[batch->kind];
    const uint64_t *first_ms = name_map_first(&proposal->due);

    return first_ms != NULL ? later_ms(*first_ms, proposal_next_ms(proposal)) : UINT64_MAX;
}

static void review_at_level(struct scheduler *scheduler, const struct unit_batch *batch)
{
    struct proposal *proposal = &scheduler->proposals[batch->kind];
    const bool has_lacked = proposal->lacks_level;
    const struct registry_unit *unit;

    proposal->lacks_level = registry_level(scheduler->registry) < batch->level;
    if (has_lacked && !proposal->lacks_level)
        REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ALL, "")
            enqueue_if_due(scheduler, batch, unit);
}

void unit_batch_review(struct scheduler *scheduler, const struct unit_batch *batch, struct effects *out)
{
    struct name_map *due = &scheduler->proposals[batch->kind].due;
    _cleanup_(freep) ProtobufCMessage *body = NULL;
    size_t added = 0;

    review_at_level(scheduler, batch);
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        enqueue_if_due(scheduler, batch, mark->found);
    if (scheduler->now_ms < unit_batch_deadline_ms(scheduler, batch))
        return;

    body = xmalloc(batch->body->sizeof_message);
    protobuf_c_message_init(batch->body, body);
    for (size_t left = name_map_count(due); left > 0 && added < CHANGES_PER_COMMAND_MAX; left--) {
        uint64_t *due_ms = name_map_first(due);
        const struct registry_unit *unit = registry_unit(scheduler->registry, name_map_name(due_ms));

        if (scheduler->now_ms < *due_ms)
            break;
        name_map_remove(due, due_ms);
        if (enqueue_if_due(scheduler, batch, unit))
            added += batch->add(scheduler, unit, body);
    }
    if (added > 0)
        scheduler_propose(scheduler, batch->kind, body, out);
}
