/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/shutdown/stop_notice.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/log.h"
#include "fleetd/worker/state.h"

struct stop_notice {
    struct worker *worker;
    uv_timer_t timer;
    void (*done)(void *data);
    void *done_data;
};

static void on_timer_closed(uv_handle_t *handle)
{
    struct stop_notice *stop_notice = handle->data;
    void (*done)(void *) = stop_notice->done;
    void *done_data = stop_notice->done_data;

    free(stop_notice);
    done(done_data);
}

void stop_notice_answered(struct worker *worker)
{
    struct stop_notice *stop_notice = worker->stop_notice;

    if (stop_notice == NULL)
        return;
    worker->stop_notice = NULL;
    uv_close((uv_handle_t *)&stop_notice->timer, on_timer_closed);
}

static void on_timer(uv_timer_t *timer)
{
    struct stop_notice *stop_notice = timer->data;

    log_info("The leader does not respond in time; stopping without its acknowledgment");
    stop_notice_answered(stop_notice->worker);
}

static void on_system_state(bool stopping, void *data)
{
    struct worker *worker = data;
    Fleet__Goodbye goodbye = FLEET__GOODBYE__INIT;

    if (worker->stop_notice == NULL)
        return; /* The notice has ended already. */
    if (stopping || worker->uplink == NULL ||
        !uplink_send(worker->uplink, SESSION_UP(GOODBYE, .goodbye = &goodbye)))
        stop_notice_answered(worker);
}

void stop_notice_begin(struct worker *worker, void (*done)(void *data), void *data)
{
    struct stop_notice *stop_notice;

    if (worker->uplink == NULL || !uplink_is_open(worker->uplink)) {
        done(data);
        return;
    }
    stop_notice = worker->stop_notice = NEW0(struct stop_notice);
    stop_notice->worker = worker;
    stop_notice->done = done;
    stop_notice->done_data = data;
    uv_timer_init(worker->loop, &stop_notice->timer);
    stop_notice->timer.data = stop_notice;
    uv_timer_start(&stop_notice->timer, on_timer, STOP_NOTICE_MS, 0);
    agent_ask_stopping(worker->agent, on_system_state, worker);
}
