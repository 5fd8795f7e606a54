/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/shutdown/last_rounds.h"

#include <systemd/sd-daemon.h>

#include "base/log.h"
#include "base/times.h"
#include "fleetd/worker/state.h"

#define ASKING_MS     2000u
#define LEADERLESS_MS 5000u /* For an election. */

static void announce(struct worker *worker)
{
    Fleet__HostShutdown shutdown = FLEET__HOST_SHUTDOWN__INIT;

    shutdown.stops = true;
    if (worker->last_rounds.state == LAST_ROUNDS_WAITING && worker->last_rounds.is_understood &&
        worker->uplink != NULL && uplink_is_open(worker->uplink))
        uplink_send(worker->uplink, SESSION_UP(SHUTDOWN, .shutdown = &shutdown));
}

static void on_system_state(bool is_stopping, void *data)
{
    struct worker *worker = data;

    if (worker->last_rounds.state != LAST_ROUNDS_ASKING)
        return;
    worker->last_rounds.state = is_stopping ? LAST_ROUNDS_WAITING : LAST_ROUNDS_OVER;
    if (is_stopping)
        sd_notifyf(0, "EXTEND_TIMEOUT_USEC=%llu", 2000ull * LAST_ROUNDS_MS);
    announce(worker);
}

bool last_rounds_postpone_stop(struct worker *worker)
{
    struct last_rounds *last = &worker->last_rounds;

    if (!last->has_mirrors || !last->is_understood || worker->uplink == NULL)
        return false;
    if (last->state == LAST_ROUNDS_UNASKED && agent_bus_connected(worker->agent)) {
        last->state = LAST_ROUNDS_ASKING;
        last->begin_ms = last->connected_ms = now_ms();
        agent_ask_stopping(worker->agent, on_system_state, worker);
    }
    if (uplink_is_open(worker->uplink))
        last->connected_ms = now_ms();
    if (last->state == LAST_ROUNDS_ASKING && now_ms() < last->begin_ms + ASKING_MS)
        return true;
    if (last->state == LAST_ROUNDS_WAITING) {
        if (now_ms() < last->begin_ms + LAST_ROUNDS_MS && now_ms() < last->connected_ms + LEADERLESS_MS)
            return true;
        log_warn(
            "The leader has not confirmed the last rounds of this host's mirrors: the shutdown continues");
    }
    last->state = LAST_ROUNDS_OVER;
    return false;
}

void last_rounds_accepted(struct worker *worker, bool is_understood)
{
    worker->last_rounds.is_understood = is_understood;
    announce(worker);
}

void last_rounds_ready(struct worker *worker)
{
    if (worker->last_rounds.state == LAST_ROUNDS_WAITING)
        worker->last_rounds.state = LAST_ROUNDS_OVER;
}
