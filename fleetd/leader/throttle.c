/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/throttle.h"

#include <stdlib.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/leader/inbox.h"
#include "protocol/decode.h"

struct throttled {
    struct throttle *throttle;
    struct conn *conn;
    char *machine_id;
    const struct conn_callbacks *inner;
    void *inner_data;
    struct inbox inbox;
    bool begun; /* Its first message, which opens the session, was passed on. */
    bool floods;
    struct throttled *prev, *next;
};

static uint64_t ready_ms(const struct throttled *link)
{
    return link->throttle->callbacks->ready_ms(link->machine_id, link->throttle->data);
}

static void pass_on(struct throttled *link, const Fleet__SessionUp *message, const uint8_t *bytes,
                    size_t size)
{
    link->begun = true;
    link->inner->on_message(link->conn, bytes, size, link->inner_data);
    if (inbox_cost(message) > 0 && message->message_case != FLEET__SESSION_UP__MESSAGE_OPEN)
        link->throttle->callbacks->charge(link->machine_id, inbox_cost(message), link->throttle->data);
}

static void pass_on_held(const Fleet__SessionUp *message, void *data)
{
    _cleanup_(freep) uint8_t *bytes = xmalloc(fleet__session_up__get_packed_size(message) + 1);

    pass_on(data, message, bytes, fleet__session_up__pack(message, bytes));
}

/* Free messages overtake those that wait, except the one that opens the session. */
static bool must_wait(const struct throttled *link, const Fleet__SessionUp *message)
{
    if (inbox_cost(message) == 0)
        return !link->begun && !inbox_is_empty(&link->inbox);
    return !inbox_is_empty(&link->inbox) || ready_ms(link) > now_ms();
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

static void on_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
    struct throttled *link = data;
    Fleet__SessionUp *message = decode(&fleet__session_up__descriptor, bytes, size);

    if (message == NULL)
        link->inner->on_message(conn, bytes, size, link->inner_data); /* The downlink reports it. */
    else if (must_wait(link, message))
        hold_back(link, message, bytes, size);
    else
        pass_on(link, message, bytes, size);
    decode_free(message);
}

static void on_drain(struct conn *conn, void *data)
{
    const struct throttled *link = data;

    if (link->inner->on_drain != NULL)
        link->inner->on_drain(conn, link->inner_data);
}

/* The host reports all its units again in its next session. */
static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    struct throttled *link = data;

    if (!inbox_is_empty(&link->inbox))
        DL_DELETE(link->throttle->waiting, link);
    link->inner->on_close(conn, reason, refusal, link->inner_data);
    inbox_done(&link->inbox);
    free(link->machine_id);
    free(link);
}

void throttle_wrap(struct throttle *throttle, struct conn *conn, const char *machine_id,
                   const struct conn_callbacks **callbacks, void **data)
{
    static const struct conn_callbacks own = {
        .on_message = on_message, .on_close = on_close, .on_drain = on_drain};
    struct throttled *link = NEW0(struct throttled);

    *link = (struct throttled){
        .throttle = throttle,
        .conn = conn,
        .machine_id = xstrdup(machine_id),
        .inner = *callbacks,
        .inner_data = *data,
    };
    *callbacks = &own;
    *data = link;
}

void throttle_step(struct throttle *throttle)
{
    struct throttled *link, *next;

    DL_FOREACH_SAFE (throttle->waiting, link, next) {
        while (!inbox_is_empty(&link->inbox) && ready_ms(link) <= now_ms())
            inbox_take(&link->inbox, pass_on_held, link);
        if (inbox_is_empty(&link->inbox))
            DL_DELETE(throttle->waiting, link);
    }
}

uint64_t throttle_deadline_ms(const struct throttle *throttle)
{
    uint64_t deadline_ms = UINT64_MAX;

    for (const struct throttled *link = throttle->waiting; link != NULL; link = link->next)
        if (ready_ms(link) < deadline_ms)
            deadline_ms = ready_ms(link);
    return deadline_ms;
}
