/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/deadline.h"

/* How long the rollout may get no further in all. */
static uint64_t limit_ms(const struct review *r, bool may_start)
{
    const uint64_t watch_ms = r->view->policy.watch_ms;
    uint64_t limit = ROLLOUT_STALL_MS;

    for (size_t i = 0; i < r->count && may_start; i++)
        if (!r->instances[i].outdated && r->instances[i].state == INSTANCE_STARTING)
            limit = ROLLOUT_STALL_START_MS;
    return limit + r->view->prepare_ms + (r->view->before_ms > 0 ? 2 * watch_ms : watch_ms);
}

bool rollout_is_stuck(const struct review *r, bool may_start, uint64_t *ret_ms)
{
    const struct rollout_view *view = r->view;
    uint64_t limit = limit_ms(r, may_start), due_ms;

    /* All new leaders together add a minute at most, but each first hears from the machines. */
    if (limit < view->before_ms + ROLLOUT_NOTE_MS)
        limit = earlier_ms(view->before_ms, limit) + ROLLOUT_NOTE_MS;
    if (limit < view->before_ms + r->scheduler->ttl_ms)
        limit = view->before_ms + r->scheduler->ttl_ms;
    due_ms = view->changed_ms + limit - view->before_ms;
    *ret_ms = limit;
    review_again_at(r, due_ms);
    return r->scheduler->now_ms >= due_ms;
}

/* When the note after the one at 'ms' is due, both counted from this leader's beginning or the last progress.
 */
static uint64_t next_note_ms(uint64_t ms)
{
    return ms == 0 ? ROLLOUT_NOTE_MS / 4 : ms + earlier_ms(ms, ROLLOUT_NOTE_MS);
}

bool rollout_needs_note(const struct review *r, uint64_t *ret_ms)
{
    const uint64_t own_ms = r->scheduler->now_ms - r->view->changed_ms;
    uint64_t noted_ms = own_ms - own_ms % ROLLOUT_NOTE_MS;

    if (registry_level(r->scheduler->registry) < FEATURE_LEVEL_NOTES)
        return false;
    while (next_note_ms(noted_ms) <= own_ms)
        noted_ms = next_note_ms(noted_ms);
    *ret_ms = r->view->before_ms + noted_ms;
    review_again_at(r, r->view->changed_ms + next_note_ms(noted_ms));
    return *ret_ms != r->rollout->stalled_ms;
}
