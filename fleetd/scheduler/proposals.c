/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/proposals.h"

#include "base/alloc.h"
#include "fleetd/scheduler/state.h"

Fleet__Command *scheduler_propose(struct scheduler *scheduler, enum proposal_kind kind, struct effects *out)
{
    struct effect *effect = effects_add(out, EFFECT_PROPOSE);

    scheduler->proposals[kind].in_flight = kind != PROPOSAL_MACHINES;
    effect->proposal = kind;
    effect->command = NEW0(Fleet__Command);
    fleet__command__init(effect->command);
    effect->command->if_term = scheduler->term;
    return effect->command;
}

void proposal_end(struct proposal *proposal, bool applied, uint64_t now_ms, struct effects *out)
{
    for (size_t i = 0; i < proposal->log.count && applied; i++)
        effects_move(out, &proposal->log.items[i]);
    proposal_reset(proposal);
    if (!applied)
        proposal->retry_ms = now_ms + SCHEDULER_RETRY_MS;
}

void proposal_reset(struct proposal *proposal)
{
    effects_done(&proposal->log);
    *proposal = (struct proposal){0};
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
