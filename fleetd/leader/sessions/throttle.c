/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/sessions/throttle.h"

#include <stdlib.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetd/leader/sessions/inbox.h"

struct throttled {
    struct throttle *throttle;
    const char *machine_id;
    throttle_deliver *deliver;
    void *data;
    struct inbox inbox;
    bool begun; /* The message that opens the session was passed on. */
    bool floods, is_held;
    struct throttled *prev, *next;
};

struct throttle_work {
    void (*run)(void *data);
    void *data;
    struct throttle_work *prev, *next;
};

static uint64_t ready_ms(const struct throttled *link)
{
    if (link->is_held)
        return UINT64_MAX;
    return link->throttle->callbacks->ready_ms(link->machine_id, link->throttle->data);
}

static bool is_slice_used(const struct throttle *throttle)
{
    return throttle->paused || (throttle->slice_ms > 0 && throttle->spent_ms >= throttle->slice_ms);
}

static void pass_on(const Fleet__SessionUp *message, void *data)
{
    struct throttled *link = data;
    const uint64_t begin_ms = now_ms();

    link->begun = link->begun || inbox_cost(message) > 0;
    link->deliver(message, link->data);
    link->throttle->spent_ms += now_ms() - begin_ms;
    if (inbox_cost(message) > 0 && message->message_case != FLEET__SESSION_UP__MESSAGE_OPEN)
        link->throttle->callbacks->charge(link->machine_id, inbox_cost(message), link->throttle->data);
}

/* Free messages overtake those that wait, but only heartbeats overtake the one that opens the session. */
static bool must_wait(const struct throttled *link, const Fleet__SessionUp *message)
{
    if (message->message_case == FLEET__SESSION_UP__MESSAGE_HEARTBEAT)
        return false;
    if (inbox_cost(message) == 0)
        return !link->begun && !inbox_is_empty(&link->inbox);
    return !inbox_is_empty(&link->inbox) || is_slice_used(link->throttle) || ready_ms(link) > now_ms();
}

static void hold_back(struct throttled *link, const Fleet__SessionUp *message, const uint8_t *bytes,
                      size_t size)
{
    if (inbox_is_empty(&link->inbox))
        DL_APPEND(link->throttle->waiting, link);
    if (inbox_add(&link->inbox, message, bytes, size) || link->floods)
        return;
    link->floods = true;
    link->throttle->callbacks->on_flood(link->machine_id, link->throttle->data);
}

struct throttled *throttled_new(struct throttle *throttle, const char *machine_id, throttle_deliver *deliver,
                                void *data)
{
    struct throttled *link = NEW0(struct throttled);

    *link =
        (struct throttled){.throttle = throttle, .machine_id = machine_id, .deliver = deliver, .data = data};
    return link;
}

void throttled_receive(struct throttled *link, const Fleet__SessionUp *message, const uint8_t *bytes,
                       size_t size)
{
    if (must_wait(link, message))
        hold_back(link, message, bytes, size);
    else
        pass_on(message, link);
}

void throttled_hold(struct throttled *link, bool is_held)
{
    link->is_held = is_held;
}

void throttled_free(struct throttled *link)
{
    if (!inbox_is_empty(&link->inbox))
        DL_DELETE(link->throttle->waiting, link);
    inbox_done(&link->inbox);
    free(link);
}

static void end_first_work(struct throttle *throttle, bool runs)
{
    struct throttle_work *work = throttle->work;
    const uint64_t begin_ms = now_ms();

    DL_DELETE(throttle->work, work);
    if (runs)
        work->run(work->data);
    throttle->spent_ms += now_ms() - begin_ms;
    free(work->data);
    free(work);
}

static void run_work(struct throttle *throttle)
{
    while (throttle->work != NULL && !is_slice_used(throttle))
        end_first_work(throttle, true);
}

void throttle_defer(struct throttle *throttle, void (*run)(void *data), void *data)
{
    struct throttle_work *work = NEW0(struct throttle_work);

    *work = (struct throttle_work){.run = run, .data = data};
    DL_APPEND(throttle->work, work);
    run_work(throttle);
}

void throttle_drop_deferred(struct throttle *throttle)
{
    while (throttle->work != NULL)
        end_first_work(throttle, false);
}

void throttle_step(struct throttle *throttle)
{
    struct throttled *link, *next;

    throttle->spent_ms = 0;
    run_work(throttle);
    DL_FOREACH_SAFE (throttle->waiting, link, next) {
        if (is_slice_used(throttle))
            return;
        while (!inbox_is_empty(&link->inbox) && !is_slice_used(throttle) && ready_ms(link) <= now_ms())
            inbox_take(&link->inbox, pass_on, link);
        if (inbox_is_empty(&link->inbox))
            DL_DELETE(throttle->waiting, link);
    }
}

uint64_t throttle_deadline_ms(const struct throttle *throttle)
{
    uint64_t deadline_ms = UINT64_MAX;

    if (throttle->work != NULL)
        return now_ms();
    if (throttle->waiting != NULL && is_slice_used(throttle))
        return now_ms();
    for (const struct throttled *link = throttle->waiting; link != NULL; link = link->next)
        if (ready_ms(link) < deadline_ms)
            deadline_ms = ready_ms(link);
    return deadline_ms;
}

unsigned throttle_waiting_openings(const struct throttle *throttle)
{
    unsigned count = 0;

    if (!is_slice_used(throttle))
        return 0;
    for (const struct throttled *link = throttle->waiting; link != NULL; link = link->next)
        count += !link->begun && ready_ms(link) <= now_ms();
    return count;
}
