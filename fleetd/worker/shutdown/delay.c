/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/shutdown/delay.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/worker/shutdown/logind.h"
#include "fleetd/worker/state.h"

/* fleetd finishes this long before logind's own timeout, or a quarter of the timeout if that is shorter. */
#define MARGIN_MS 250u

/* The time for the election of another leader. If there is none by then, nothing can move, and the shutdown
 * goes on. */
#define LEADERLESS_MS 2000u

enum state {
    STATE_UP,
    STATE_WAITING,
    STATE_LET_GO,
};

struct shutdown_delay {
    struct worker *worker;
    struct logind *logind; /* NULL: "drain_on_shutdown" is off. */
    enum state state;
    bool announced; /* The leader was told in this session that the state is not UP. */
    bool moves;     /* The leader moves units off hosts that are shut down. Older versions do not. */
    uv_timer_t timer;
    uint64_t began_ms, wait_ms;
    uint64_t lost_ms; /* When the last session ended; 0: there was none. */
};

static bool has_session(const struct shutdown_delay *down)
{
    return down->worker->uplink != NULL && uplink_is_open(down->worker->uplink);
}

/* ---- the leader ---- */

/* How much longer the shutdown waits; at least 1, because 0 means "unknown". */
static uint32_t left_ms(const struct shutdown_delay *down)
{
    const uint64_t now = now_ms(), until = down->state == STATE_WAITING ? down->began_ms + down->wait_ms : 0;

    return until <= now ? 1 : until - now > UINT32_MAX ? UINT32_MAX : (uint32_t)(until - now);
}

static void announce(struct shutdown_delay *down)
{
    bool begins = down->state != STATE_UP;
    Fleet__HostShutdown shutdown = FLEET__HOST_SHUTDOWN__INIT;

    if (down->announced == begins || !has_session(down))
        return;
    shutdown.begins = begins;
    shutdown.wait_ms = left_ms(down);
    if (uplink_send(down->worker->uplink, SESSION_UP(SHUTDOWN, .shutdown = &shutdown)))
        down->announced = begins;
}

/* ---- waiting ---- */

static void let_go(struct shutdown_delay *down, int priority, const char *why)
{
    if (down->state != STATE_WAITING)
        return;
    down->state = STATE_LET_GO;
    uv_timer_stop(&down->timer);
    log_message(priority, NULL, "%s: the shutdown continues after %.1f s", why,
                (double)(now_ms() - down->began_ms) / 1000);
    logind_let_go(down->logind);
}

static void on_timer(uv_timer_t *timer);

/* Decides whether the shutdown must still wait. */
static void check(struct shutdown_delay *down)
{
    uint64_t now = now_ms(), until = down->began_ms + down->wait_ms,
             leaderless = down->lost_ms + LEADERLESS_MS;

    if (down->state != STATE_WAITING)
        return;
    if (down->worker->uplink != NULL && !has_session(down)) {
        uplink_hurry(down->worker->uplink);
        if (uplink_is_invited(down->worker->uplink))
            leaderless = now + LEADERLESS_MS;
    }
    if (has_session(down) && !down->moves) {
        let_go(down, LOG_INFO, "The leader is too old to move units before a shutdown");
    } else if (!has_session(down) && now >= leaderless) {
        let_go(down, LOG_INFO, "No leader is available to move units");
    } else if (now >= until) {
        let_go(down, LOG_WARNING,
               "Not all movable units have moved within the delay that systemd-logind allows "
               "(InhibitDelayMaxSec= in logind.conf(5))");
    } else {
        if (!has_session(down) && leaderless < until)
            until = leaderless;
        uv_timer_start(&down->timer, on_timer, until - now, 0);
    }
}

static void on_timer(uv_timer_t *timer)
{
    check(timer->data);
}

/* logind does not wait: tells the leader, who moves what it can meanwhile, and logs it. */
static void begin_at_once(struct shutdown_delay *down)
{
    log_message(LOG_NOTICE, log_fields(MESSAGE_GOES_DOWN),
                "This host is being shut down at once: systemd-logind gives no time to move units first "
                "(InhibitDelayMaxSec= in logind.conf(5), or it gave fleetd no lock). Its units are stopped "
                "with the host");
    down->state = STATE_LET_GO;
    announce(down);
    logind_let_go(down->logind);
}

static void begin(struct shutdown_delay *down, uint64_t wait_ms)
{
    uint64_t margin_ms = wait_ms / 4 < MARGIN_MS ? wait_ms / 4 : MARGIN_MS;

    if (wait_ms == 0) {
        begin_at_once(down);
        return;
    }
    log_message(LOG_NOTICE, log_fields(MESSAGE_GOES_DOWN),
                "This host is being shut down: moving units to other machines first, for at most %.1f s",
                (double)wait_ms / 1000);
    down->state = STATE_WAITING;
    down->began_ms = now_ms();
    down->wait_ms = wait_ms - margin_ms;
    announce(down);
    check(down);
}

static void give_up(struct shutdown_delay *down)
{
    if (down->state == STATE_UP)
        return;
    down->state = STATE_UP;
    uv_timer_stop(&down->timer);
    announce(down);
}

/* ---- logind ---- */

static void on_shutdown(bool begins, uint64_t wait_ms, void *data)
{
    struct shutdown_delay *down = data;

    if (begins) {
        begin(down, wait_ms);
        return;
    }
    log_notice("The shutdown was canceled: this machine accepts units again");
    give_up(down);
}

void shutdown_delay_configure(struct shutdown_delay *down)
{
    static const struct logind_callbacks callbacks = {.on_shutdown = on_shutdown};
    const struct config *config = down->worker->config;
    bool wanted =
        config->drain_on_shutdown &&
        !config->systemd_user; /* The units of a user's systemd end with the user, not with the host. */

    if (wanted && down->logind == NULL)
        down->logind = logind_new(down->worker->loop, &callbacks, down);
    if (wanted || down->logind == NULL)
        return;
    logind_close(TAKE_PTR(down->logind), NULL, NULL);
    give_up(down);
}

/* ---- sessions ---- */

bool shutdown_delay_opening(struct shutdown_delay *down)
{
    down->announced = down->state != STATE_UP;
    return down->announced;
}

void shutdown_delay_accepted(struct shutdown_delay *down, bool moves)
{
    down->moves = moves;
    announce(down); /* The state may have changed while the session was opening. */
    check(down);
}

void shutdown_delay_session_lost(struct shutdown_delay *down)
{
    down->lost_ms = now_ms();
    check(down);
}

void shutdown_delay_ready(struct shutdown_delay *down)
{
    let_go(down, LOG_INFO, "All movable units have moved");
}

/* ---- life ---- */

struct shutdown_delay *shutdown_delay_new(struct worker *worker)
{
    struct shutdown_delay *down = NEW0(struct shutdown_delay);

    down->worker = worker;
    uv_timer_init(worker->loop, &down->timer);
    down->timer.data = down;
    shutdown_delay_configure(down);
    return down;
}

static void on_timer_closed(uv_handle_t *handle)
{
    free(handle->data);
}

static void on_logind_closed(void *data)
{
    struct shutdown_delay *down = data;

    uv_close((uv_handle_t *)&down->timer, on_timer_closed);
}

void shutdown_delay_close(struct shutdown_delay *down)
{
    if (down->logind != NULL)
        logind_close(TAKE_PTR(down->logind), on_logind_closed, down);
    else
        on_logind_closed(down);
}
