/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/deadline.h"
#include "fleetd/scheduler/rollouts/state.h"

static void ask_again(const struct review *r, uint64_t due_ms)
{
    r->scheduler->rollouts->due_ms = earlier_ms(r->scheduler->rollouts->due_ms, due_ms);
}

/* How long the rollout may get no further in all. */
static uint64_t limit_ms(const struct review *r)
{
    const uint64_t watch_ms = r->view->policy.watch_ms;
    uint64_t limit = ROLLOUT_STALL_MS;

    for (size_t i = 0; i < r->count; i++)
        if (!r->instances[i].outdated && r->instances[i].state == INSTANCE_STARTING)
            limit = ROLLOUT_STALL_START_MS;
    return limit + (r->view->before_ms > 0 ? 2 * watch_ms : watch_ms);
}

bool rollout_is_stuck(const struct review *r, uint64_t *ret_ms)
{
    const struct rollout_view *view = r->view;
    uint64_t limit = limit_ms(r), due_ms;

    if (limit < view->before_ms + ROLLOUT_NOTE_MS)
        limit = view->before_ms + ROLLOUT_NOTE_MS;
    due_ms = view->changed_ms + limit - view->before_ms;
    *ret_ms = limit;
    ask_again(r, due_ms);
    return r->scheduler->now_ms >= due_ms;
}

bool rollout_needs_note(const struct review *r, uint64_t *ret_ms)
{
    const uint64_t now_ms = r->scheduler->now_ms, all_ms = r->view->before_ms + now_ms - r->view->changed_ms,
                   rest_ms = all_ms % ROLLOUT_NOTE_MS;

    if (registry_level(r->scheduler->registry) < FEATURE_LEVEL_NOTES)
        return false;
    *ret_ms = all_ms - rest_ms;
    ask_again(r, now_ms + ROLLOUT_NOTE_MS - rest_ms);
    return *ret_ms != r->rollout->stalled_ms;
}
