/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/daemon.h"

#include <assert.h>
#include <signal.h>
#include <stdlib.h>
#include <systemd/sd-daemon.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/heap.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/agent/trees/tree_disk.h"
#include "fleetd/debug_dump.h"
#include "fleetd/leader/sessions/invitations.h"
#include "fleetd/leader/sessions/succession.h"
#include "fleetd/machine/interfaces.h"
#include "fleetd/machine/last_ip.h"
#include "fleetd/membership/moved_address.h"
#include "fleetd/membership/removal.h"
#include "fleetd/membership/renewal.h"
#include "fleetd/parts.h"
#include "fleetd/reload.h"
#include "fleetd/stream_gateway.h"
#include "fleetd/worker/members.h"
#include "fleetd/worker/shutdown/last_rounds.h"
#include "fleetd/worker/shutdown/stop_notice.h"
#include "fleetd/worker/streams/streams.h"

#define CHORES_MS 1000u
#define SYSTEMD_REPLY_MS                                                                                   \
    50u                     /* A stop that has asked systemd for its state is tried again after this time. \
                             */
#define IDENTITY_TURNS 60u  /* In seconds. */
#define TURN_MS        100u /* More than a turn of the loop takes. */
#define READS_MAX      3u

/* The order in which fleetd ends. No unit is stopped. */
enum close_step {
    CLOSE_API,
    CLOSE_NOTICE, /* The leader is told that the units run on. */
    CLOSE_MEMBERSHIP,
    CLOSE_SESSION,
    CLOSE_STORE, /* The store gives leadership away. */
    CLOSE_LEADER,
    CLOSE_PORT, /* The session and the store have used it. */
    CLOSE_WORKER,
    CLOSE_HANDLES,
};

struct daemon {
    struct parts parts;
    struct config config;
    struct reload *reload;
    struct debug_dump *dump;
    int interfaces; /* From interfaces_watch(). */
    bool wants_stop;
    uint64_t stop_postponed_ms; /* Since when a voter waits to stop; 0: it does not. */
    bool stopping;
    enum close_step close_step; /* The next one. */

    uv_prepare_t prepare; /* Once in each turn of the loop, before it sleeps. */
    uv_timer_t timer;     /* For leader_timeout(). */
    uv_timer_t chores;    /* Once a second. */
    uv_signal_t signals[4];

    unsigned reads;            /* Extra turns of the loop since the timer's deadline. */
    uint64_t reads_since_ms;   /* When the last one of them began. */
    unsigned turn;             /* Counts the chores. */
    uint64_t watchdog_ms;      /* How often systemd wants a sign of life; 0: never. */
    uint64_t watchdog_sent_ms; /* When it got the last one. */
};

/* ---- once in a turn of the loop ---- */

static void on_timer(uv_timer_t *timer);

static void arm_timer(struct daemon *daemon)
{
    uint64_t deadline = leader_deadline_ms(daemon->parts.leader), now;

    if (deadline == UINT64_MAX) {
        uv_timer_stop(&daemon->timer);
        return;
    }
    now = now_ms();
    if (deadline > now)
        daemon->reads = 0;
    uv_timer_start(&daemon->timer, on_timer, deadline > now ? deadline - now : 0, 0);
}

/* libuv runs timers before it reads from connections. If fleetd was busy, or stood still, for a moment, the
 * heartbeat of a host whose deadline has come may be waiting to be read. So the loop turns once more before
 * the deadline counts, and again if fleetd stood still during that turn. on_prepare() starts the timer for
 * that turn: if this callback did, libuv 1.44 would run it again before it reads. */
static void on_timer(uv_timer_t *timer)
{
    struct daemon *daemon = timer->data;
    uint64_t now = now_ms();

    if (daemon->reads == 0 || (daemon->reads < READS_MAX && now - daemon->reads_since_ms > TURN_MS)) {
        daemon->reads++;
        daemon->reads_since_ms = now;
        return;
    }
    daemon->reads = 0;
    leader_timeout(daemon->parts.leader);
}

static void turn_file_store(const struct parts *parts)
{
    const struct uplink *uplink = worker_uplink(parts->worker);

    file_store_turn(parts->file_store, uplink != NULL ? uplink_leader(uplink) : "",
                    leader_store(parts->leader));
}

static void on_prepare(uv_prepare_t *prepare)
{
    struct daemon *daemon = prepare->data;

    worker_turn(daemon->parts.worker); /* Also without a cluster: reports must not pile up. */
    turn_file_store(&daemon->parts);
    if (!leader_is_open(daemon->parts.leader))
        return;
    leader_turn(daemon->parts.leader);
    heap_turn();
    if (!daemon->stopping)
        arm_timer(daemon);
}

/* ---- once a second ---- */

/* After a change of the host's addresses, and once a minute for its name (tests/COMPATIBILITY.md §5.4). */
static void refresh_identity(struct daemon *daemon)
{
    struct identity fresh;
    struct err err = {0};
    int r = identity_read(daemon->config.public_ip, &fresh, &err);

    if (r < 0) {
        log_warn("Unable to refresh machine state: %s", err_text(&err, r));
        return;
    }
    cluster_refresh_identity(daemon->parts.cluster, &fresh);
}

static void try_stop(struct daemon *daemon);

static void on_chores(uv_timer_t *timer)
{
    struct daemon *daemon = timer->data;
    const struct parts *parts = &daemon->parts;

    daemon->turn++;
    if (!daemon->stopping) {
        if (interfaces_changed(daemon->interfaces) || daemon->turn % IDENTITY_TURNS == 1)
            refresh_identity(daemon);
        if (local_machine_refresh_podman(parts->machine))
            worker_announce(parts->worker);
        cluster_tick(parts->cluster);
        membership_tick(parts->membership);
        moved_address_tick(parts->membership, leader_store(parts->leader));
        removal_tick(parts->membership);
        leader_tick(parts->leader);
        file_store_tick(parts->file_store);
        stream_gateway_tick(api_service_gateway(parts->api_service));
        worker_tick(parts->worker, now_ms());
    }
    status_update(parts->status);
    heap_tick();
    /* By the clock: after a process was frozen, the watchdog must not wait for the next turn. */
    if (daemon->watchdog_ms > 0 && now_ms() - daemon->watchdog_sent_ms >= daemon->watchdog_ms) {
        sd_notify(0, "WATCHDOG=1");
        daemon->watchdog_sent_ms = now_ms();
    }
    if (daemon->wants_stop && !daemon->stopping)
        try_stop(daemon);
}

/* ---- what the parts tell each other ---- */

static void on_status(void *data)
{
    struct daemon *daemon = data;

    status_update(daemon->parts.status);
}

static int on_member(struct err *err, void *data)
{
    struct daemon *daemon = data;

    last_ip_save(&daemon->config, local_machine_identity(daemon->parts.machine));
    local_machine_refresh_lost_ip(daemon->parts.machine);
    return cluster_enter(daemon->parts.cluster, err);
}

static void on_members(void *data)
{
    struct daemon *daemon = data;

    worker_update_members(daemon->parts.worker);
}

static bool on_accepted(const Fleet__SessionAccepted *accepted, void *data)
{
    struct daemon *daemon = data;
    struct cluster_history history;

    if (!history_read(accepted->recoveries, &accepted->history, &history) ||
        !cluster_follow_history(daemon->parts.cluster, &history))
        return false;
    if (accepted->part == FLEET__CONSENSUS_PART__CONSENSUS_PART_NONE)
        cluster_retire(daemon->parts.cluster);
    return true;
}

static void on_connected(void *data)
{
    struct daemon *daemon = data;
    struct router *router = api_service_router(daemon->parts.api_service);

    if (router != NULL) /* The router ends before the session does. */
        router_connected(router);
    membership_connected(daemon->parts.membership);
}

static void on_disconnected(void *data)
{
    struct daemon *daemon = data;
    struct router *router = api_service_router(daemon->parts.api_service);

    if (router != NULL)
        router_disconnected(router);
}

static void on_message(const Fleet__SessionDown *message, void *data)
{
    struct daemon *daemon = data;
    struct router *router = api_service_router(daemon->parts.api_service);

    switch (message->message_case) {
    case FLEET__SESSION_DOWN__MESSAGE_API_REPLY:
        stream_gateway_reply(api_service_gateway(daemon->parts.api_service), message->api_reply);
        if (router != NULL)
            router_reply(router, message->api_reply);
        break;
    case FLEET__SESSION_DOWN__MESSAGE_CREDENTIALS:
        renewal_on_credentials(daemon->parts.membership, message->credentials);
        break;
    case FLEET__SESSION_DOWN__MESSAGE_CERTIFICATE:
        renewal_on_certificate(daemon->parts.membership, message->certificate);
        break;
    case FLEET__SESSION_DOWN__MESSAGE_REMOVED: removal_begin(daemon->parts.membership); break;
    default: break; /* A message of a newer version. */
    }
}

static void on_reports(Fleet__UnitReport *const *reports, size_t count, void *data)
{
    struct daemon *daemon = data;

    leader_report_local(daemon->parts.leader, reports, count);
}

static size_t count_spares(void *data)
{
    const struct daemon *daemon = data;

    return invitations_spare_count(daemon->parts.leader);
}

/* ---- the end ---- */

static void close_handles(struct daemon *daemon)
{
    uv_close((uv_handle_t *)&daemon->prepare, NULL);
    uv_close((uv_handle_t *)&daemon->timer, NULL);
    uv_close((uv_handle_t *)&daemon->chores, NULL);
    for (size_t i = 0; i < ARRAY_SIZE(daemon->signals); i++)
        uv_close((uv_handle_t *)&daemon->signals[i], NULL);
}

/* Each part calls this again when it has closed. */
static void close_next(void *data)
{
    struct daemon *daemon = data;
    const struct parts *parts = &daemon->parts;

    switch (daemon->close_step++) {
    case CLOSE_API: api_service_close(parts->api_service, close_next, daemon); break;
    case CLOSE_NOTICE: stop_notice_begin(parts->worker, close_next, daemon); break;
    case CLOSE_MEMBERSHIP: membership_close(parts->membership, close_next, daemon); break;
    case CLOSE_SESSION: worker_disconnect(parts->worker, close_next, daemon); break;
    case CLOSE_STORE:
        file_store_stop(parts->file_store);
        leader_forget_registry(parts->leader);
        cluster_close_store(parts->cluster, close_next, daemon);
        break;
    case CLOSE_LEADER: leader_close(parts->leader, close_next, daemon); break;
    case CLOSE_PORT: cluster_close_port(parts->cluster, close_next, daemon); break;
    case CLOSE_WORKER: worker_close(parts->worker, close_next, daemon); break;
    case CLOSE_HANDLES: close_handles(daemon); break;
    }
}

static void stop(struct daemon *daemon)
{
    const struct parts *parts = &daemon->parts;

    log_info("Gracefully shutting down; units keep running");
    status_stop(parts->status);
    daemon->stopping = true;
    leader_set_stopping(parts->leader);
    worker_set_stopping(parts->worker);
    membership_set_stopping(parts->membership);
    cluster_set_stopping(parts->cluster);
    uv_timer_stop(&daemon->timer);
    reload_stop(daemon->reload);
    close_next(daemon);
}

static void try_stop(struct daemon *daemon)
{
    struct uplink *uplink = worker_uplink(daemon->parts.worker);

    daemon->wants_stop = true;
    if (last_rounds_postpone_stop(daemon->parts.worker))
        return;
    if (uplink == NULL || !succession_postpones_stop(daemon->parts.leader, uplink_may_stop(uplink),
                                                     &daemon->stop_postponed_ms)) {
        stop(daemon);
        return;
    }
    uplink_ask_to_stop(uplink);
    status_postpone_stop(daemon->parts.status);
}

/* ---- signals ---- */

static void on_signal(uv_signal_t *handle, int number)
{
    struct daemon *daemon = handle->data;

    if (daemon->stopping)
        return;
    switch (number) {
    case SIGHUP: reload_begin(daemon->reload); break;
    case SIGUSR1: debug_dump_begin(daemon->dump); break;
    default: uv_timer_start(&daemon->chores, on_chores, SYSTEMD_REPLY_MS, CHORES_MS); try_stop(daemon);
    }
}

/* Blocks these signals until fleetd handles them, because their default action ends the process. */
static void mask_signals(int how)
{
    sigset_t set;

    sigemptyset(&set);
    sigaddset(&set, SIGHUP);
    sigaddset(&set, SIGUSR1);
    sigprocmask(how, &set, NULL);
}

void daemon_block_signals(void)
{
    mask_signals(SIG_BLOCK);
}

static void watch_signals(struct daemon *daemon)
{
    static const int numbers[] = {SIGTERM, SIGINT, SIGHUP, SIGUSR1};

    static_assert(ARRAY_SIZE(numbers) == ARRAY_SIZE(((struct daemon *)0)->signals), "one handle for each");
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++) {
        uv_signal_init(daemon->parts.loop, &daemon->signals[i]);
        daemon->signals[i].data = daemon;
        uv_signal_start(&daemon->signals[i], on_signal, numbers[i]);
    }
    mask_signals(SIG_UNBLOCK);
}

/* ---- the start ---- */

/* How often to tell systemd that fleetd lives: a third of WatchdogSec=, which leaves room for a stall. 0:
 * systemd does not watch. */
static uint64_t watchdog_ms(void)
{
    uint64_t usec;

    if (sd_watchdog_enabled(0, &usec) <= 0)
        return 0;
    return usec / 3000;
}

static int make_parts(struct daemon *daemon, struct err *err)
{
    static const struct worker_callbacks worker_callbacks = {
        .on_accepted = on_accepted,
        .on_connected = on_connected,
        .on_disconnected = on_disconnected,
        .on_message = on_message,
        .on_reports = on_reports,
        .on_status = on_status,
        .count_spares = count_spares,
    };
    static const struct membership_callbacks membership_callbacks = {.on_member = on_member,
                                                                     .on_status = on_status};
    static const struct leader_callbacks leader_callbacks = {.on_members = on_members};
    struct parts *parts = &daemon->parts;
    const struct config *config = &daemon->config;
    _cleanup_(freep) char *large_files = xasprintf("%s/" LARGE_NAME, config->files_directory);
    struct identity identity;
    int r = identity_read(config->public_ip, &identity, err);

    if (r < 0)
        return r;
    last_ip_restore(config, &identity);
    r = local_machine_new(config, &identity, &parts->machine, err);
    if (r < 0)
        return r;
    local_machine_refresh_podman(parts->machine);
    parts->file_store = file_store_new(parts->loop, config->data_dir, large_files, parts->machine);
    parts->worker =
        worker_new(parts->loop, config, parts->machine, parts->file_store, &worker_callbacks, daemon);
    parts->membership =
        membership_new(parts->loop, config, parts->machine, parts->worker, &membership_callbacks, daemon);
    parts->leader = leader_new(parts->loop, config, parts->machine, &leader_callbacks, daemon);
    parts->cluster = cluster_new(parts);
    parts->api_service = api_service_new(parts);
    parts->status = status_new(parts);
    return 0;
}

static int start_parts(const struct parts *parts, struct err *err)
{
    int r = worker_start(parts->worker, err);

    if (r >= 0)
        r = api_service_start(parts->api_service, err);
    if (r >= 0)
        r = cluster_listen(parts->cluster, err);
    if (r >= 0)
        r = membership_start(parts->membership, cluster_port(parts->cluster),
                             api_service_router(parts->api_service),
                             api_service_listeners(parts->api_service), err);
    return r;
}

int daemon_start(uv_loop_t *loop, struct config *config, const char *config_file, struct daemon **ret,
                 struct err *err)
{
    struct daemon *daemon = NEW0(struct daemon);
    int r;

    daemon->config = *config;
    *config = (struct config){0};
    daemon->parts.loop = loop;
    daemon->parts.config = &daemon->config;
    daemon->watchdog_ms = watchdog_ms();
    daemon->interfaces = interfaces_watch();
    r = make_parts(daemon, err);
    if (r < 0)
        return r;
    daemon->reload = reload_new(&daemon->parts, config_file);
    daemon->dump = debug_dump_new(&daemon->parts);
    uv_prepare_init(loop, &daemon->prepare);
    uv_timer_init(loop, &daemon->timer);
    uv_timer_init(loop, &daemon->chores);
    daemon->prepare.data = daemon->timer.data = daemon->chores.data = daemon;
    watch_signals(daemon);
    r = start_parts(&daemon->parts, err);
    if (r < 0)
        return r;
    uv_prepare_start(&daemon->prepare, on_prepare);
    uv_timer_start(&daemon->chores, on_chores, 0, CHORES_MS);
    *ret = daemon;
    return 0;
}

void daemon_free(struct daemon *daemon)
{
    const struct parts *parts = &daemon->parts;

    leader_free(parts->leader);
    worker_free(parts->worker);
    file_store_free(parts->file_store);
    membership_free(parts->membership);
    cluster_free(parts->cluster);
    api_service_free(parts->api_service);
    status_free(parts->status);
    local_machine_free(parts->machine);
    reload_free(daemon->reload);
    debug_dump_free(daemon->dump);
    closep(&daemon->interfaces);
    config_done(&daemon->config);
    free(daemon);
}
