/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/uplink.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/alloc.h"
#include "base/budget.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/worker/redial.h"
#include "fleetd/worker/spares.h"
#include "net/tls_alert.h"
#include "protocol/decode.h"
#include "protocol/limits.h"
#include "protocol/report_pieces.h"
#include "raftstore/registry/copies.h"
#include "raftstore/registry/feature_level.h"

#define REFUSED_MS         500u
#define NAMED_FAILURES_MAX 20u
#define REDIRECTS_MAX      3u /* In a row. A host with two addresses could otherwise keep a caller forever. */
/* The timeout for one address. It is short, because a dead host does not answer, and others may. */
#define DIALLING_MS           1000u
#define HURRY_MS              250u  /* The longest pause when a request begins to wait. */
#define INFORMED_MS           1000u /* How long to wait for systemd to tell which units run here. */
#define OPENING_MS            3000u /* How long to wait for the answer to SessionOpen. */
#define INVITED_MS            12000u /* The same after an invitation, counted from the leader's last message. */
#define HEARTBEAT_MS_MIN      100u
#define HEARTBEATS_MISSED_MAX 3u
#define UNPROVED_LOG_MS       60000u
/* After a message that does not decode, the next session probably gets it again. The pause before that
 * session doubles each time, and stays below the default agent_ttl. */
#define UNDECODED_MS_MIN    250u
#define UNDECODED_MS_MAX    4000u
#define UNDECODED_FORGET_MS 60000u
/* Counted from the leader's last message. A host that gets pings needs no further heartbeat. */
#define HEARTBEAT_POLL 3u
#define SILENT_POLL    6u
/* The spread grows by 1 ms with each machine. More machines would burden the leader with heartbeats. */
#define POLLED_SPREAD_MS_MAX   500u
#define UNSPARED_SPREAD_MS_MAX UNSPARED_MACHINES_MAX

static const struct budget_rate undecoded_log_rate = {.burst = 2, .refill_ms = 120000};

enum uplink_state {
    UPLINK_SEARCHING,
    UPLINK_WAITING,
    UPLINK_GREETING,
    UPLINK_OPENING,
    UPLINK_OPEN,
    UPLINK_CLOSED,
};

struct uplink {
    uv_loop_t *loop;
    struct port *port;
    struct uplink_callbacks callbacks;
    void *data;
    enum uplink_state state;
    struct conn *conn; /* NULL: there is none, or on_close() is yet to come. */
    uv_timer_t
        timer; /* In SEARCHING, the time of the next attempt. Otherwise, the time of the next heartbeat. */
    struct redial redial;
    uint64_t dialled_ms;           /* When 'conn' was dialled. */
    uint64_t timer_ms;             /* When the timer fires. */
    bool leased;                   /* The latest heartbeat has asked for a lease. */
    bool keeps_data;               /* The latest leader had this host as a voter or a standby. */
    bool gave_up;                  /* This host ends 'conn'. */
    bool timed_out;                /* It does so because the connected peer has not responded. */
    bool uninformed;               /* systemd has not responded in time for a session, nor since then. */
    char leader[ADDRESS_MAX + 1];  /* The leader's address, from Raft or a member; "": unknown. */
    char dialled[ADDRESS_MAX + 1]; /* The address that 'conn' was opened to. */
    char leader_id[MACHINE_ID_SIZE];
    unsigned silent_polls;
    uint64_t leader_term;
    unsigned leader_level; /* The feature level of the peer's version. */
    unsigned failures;     /* Consecutive failures to reach the leader that Raft names. */
    unsigned redirects;    /* Consecutive refusals that have named another leader. */
    bool greeted;          /* In GREETING: the peer has answered. */
    /* The leader has refused the session. Do not ask other members, and wait before the next attempt. */
    bool refused;
    bool named; /* Raft has named 'leader'. Then no other member is asked. */
    struct strlist members;
    size_t next_member;
    struct spares spares;
    uint64_t invitation_due_ms; /* Until then, members with a spare connection are not called. */
    bool was_turned_away;       /* The latest call has reached a running fleetd. */
    bool invited;               /* 'conn' was a spare connection. */
    uint64_t invited_term;      /* Of that invitation. */
    bool is_hurried;            /* A request waits for the session. */
    bool is_staggered;          /* The session has had its random interval between two heartbeats. */
    size_t sought;              /* Calls with CONN_RANK_SEEKING since a leader was known last. */
    enum conn_rank rank;        /* Of 'conn'. */
    uint64_t heartbeat_ms, ttl_ms;
    uint64_t heard_ms; /* When the leader was heard last, on the loop's clock. */
    uint64_t sequence, share_version;
    uint64_t version; /* The latest version of the registry that the leader has sent. */
    /* Since when each answer to a heartbeat has had discard_log (0: the last had not), and the last one. */
    uint64_t discard_since_ms, discard_last_ms;
    bool wants_stop, may_stop; /* Heartbeat.stop, up and down. */
    struct followed_leader followed;
    char trouble[512];
    enum uplink_clock clock;
    uint64_t unproved_ms; /* When a peer was last logged that claims to lead without proof; 0: never. */
    struct budget undecoded_logged;
    uint64_t undecoded_ms;       /* When such a message has ended a session last. */
    unsigned undecoded_pause_ms; /* The pause after that session; 0: there was none. */
    bool undecoded;              /* This session ends for such a message. */
    void (*closed)(void *data);
    void *closed_data;
};

static void search(struct uplink *uplink);

static void set_trouble(struct uplink *uplink, const char *why)
{
    snprintf(uplink->trouble, sizeof uplink->trouble, "%s", why);
}

/* Notes why a host that was asked is not followed. "this host" in its answer means that host, not this
 * one. */
static void set_trouble_with(struct uplink *uplink, const char *address, const char *why)
{
    snprintf(uplink->trouble, sizeof uplink->trouble, "%s: %s", address, why);
}

static uint32_t random_number(void)
{
    uint32_t number;

    if (getrandom(&number, sizeof number, 0) != (ssize_t)sizeof number)
        abort();
    return number;
}

static bool send_up(struct uplink *uplink, const Fleet__SessionUp *message)
{
    size_t size = fleet__session_up__get_packed_size(message);
    _cleanup_(freep) uint8_t *bytes = xmalloc(size);

    fleet__session_up__pack(message, bytes);
    return conn_send(uplink->conn, bytes, size) >= 0;
}

/* ---- timer ---- */

static void on_timer(uv_timer_t *timer);

static void set_timer(struct uplink *uplink, uint64_t ms)
{
    uplink->timer_ms = uv_now(uplink->loop) + ms;
    uv_timer_start(&uplink->timer, on_timer, ms, 0);
}

/* Ends the connection. search() begins again when it has closed. */
static void give_up(struct uplink *uplink, const char *why)
{
    if (uplink->conn == NULL)
        return;
    uplink->gave_up = true;
    conn_close(uplink->conn, why);
}

static void time_out(struct uplink *uplink)
{
    uplink->timed_out = conn_is_connected(uplink->conn);
    give_up(uplink, "no response in time");
}

/* A peer whose kernel has accepted the connection may only be busy, and a new call would add to its work. */
static void await_greeting(struct uplink *uplink)
{
    const uint64_t end_ms = uplink->dialled_ms + redial_patience_ms(&uplink->redial, DIALLING_MS);

    if (conn_is_connected(uplink->conn) && uv_now(uplink->loop) < end_ms)
        set_timer(uplink, end_ms - uv_now(uplink->loop));
    else
        time_out(uplink);
}

static void send_heartbeat(struct uplink *uplink, bool urgent)
{
    Fleet__Heartbeat heartbeat = FLEET__HEARTBEAT__INIT;
    Fleet__HostHealth health = FLEET__HOST_HEALTH__INIT;

    heartbeat.sequence = ++uplink->sequence;
    heartbeat.stop = uplink->wants_stop;
    heartbeat.share_version = uplink->share_version;
    heartbeat.urgent = urgent;
    heartbeat.wall_ms = wall_ms();
    heartbeat.health = &health;
    if (uplink->callbacks.fill_health != NULL)
        uplink->callbacks.fill_health(&health, uplink->data);
    heartbeat.lease = uplink->leased = uplink->callbacks.on_heartbeat(heartbeat.sequence, uplink->data);
    if (!send_up(uplink, SESSION_UP(HEARTBEAT, .heartbeat = &heartbeat)))
        give_up(uplink, "the leader does not read");
}

static bool send_piece(const Fleet__SessionUp *piece, void *data)
{
    return send_up(data, piece);
}

static bool send_open(struct uplink *uplink, Fleet__SessionOpen open)
{
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;

    message.message_case = FLEET__SESSION_UP__MESSAGE_OPEN;
    message.open = &open;
    reports_cut_texts(open.reports, open.n_reports);
    if (fleet__session_up__get_packed_size(&message) > OPENING_BYTES_MAX)
        return false;
    if (fleet__session_up__get_packed_size(&message) > FRAME_MAX) {
        if (!reports_send_pieces(open.reports, open.n_reports, send_piece, uplink))
            return false;
        open.n_reports = 0;
    }
    return send_up(uplink, &message);
}

static void open_session(struct uplink *uplink)
{
    Fleet__SessionOpen *open = uplink->callbacks.on_open(uplink->data);

    uplink->share_version = 0;
    uplink->state = UPLINK_OPENING;
    set_timer(uplink,
              uplink->invited ? uplink->heartbeat_ms : redial_patience_ms(&uplink->redial, OPENING_MS));
    if (!send_open(uplink, *open))
        give_up(uplink, "this machine has too many units to report them all");
    fleet__session_open__free_unpacked(open, NULL);
}

/* Returns the time until the next heartbeat. Sessions open together, so one random interval spreads the calls
 * of the hosts, which a voter would otherwise turn away. */
static uint64_t keep_spares(struct uplink *uplink)
{
    if (uplink->redial.spread_ms <= UNSPARED_SPREAD_MS_MAX || uplink->named ||
        uplink->leader_level < FEATURE_LEVEL_LARGE || conn_peer_info(uplink->conn) == NULL) {
        spares_tick(&uplink->spares, 0, false, 0);
    } else if (uplink->is_staggered) {
        spares_tick(&uplink->spares, uplink->redial.spread_ms, uplink->leased, random_number());
    } else {
        uplink->is_staggered = true;
        return 1 + random_number() % uplink->heartbeat_ms;
    }
    return uplink->heartbeat_ms;
}

/* The session opens when systemd has told which units run here. */
static void begin_opening(struct uplink *uplink)
{
    uplink->state = UPLINK_GREETING;
    uplink->greeted = true;
    set_timer(uplink, INFORMED_MS);
    uplink_continue(uplink);
}

static void beat(struct uplink *uplink)
{
    const uint64_t silent_ms = uv_now(uplink->loop) - uplink->heard_ms;

    if (silent_ms > HEARTBEATS_MISSED_MAX * uplink->heartbeat_ms &&
        (uplink->state != UPLINK_OPENING || silent_ms > INVITED_MS)) {
        give_up(uplink, "the leader is silent");
        return;
    }
    set_timer(uplink, uplink->state == UPLINK_OPEN ? keep_spares(uplink) : uplink->heartbeat_ms);
    send_heartbeat(uplink, false);
}

static void on_timer(uv_timer_t *timer)
{
    struct uplink *uplink = timer->data;

    switch (uplink->state) {
    case UPLINK_SEARCHING: search(uplink); break;
    case UPLINK_WAITING:
        beat(uplink);
        if (!uplink->gave_up && (uplink->is_hurried || uplink->keeps_data))
            begin_opening(uplink);
        break;
    case UPLINK_GREETING:
        if (!uplink->greeted) {
            await_greeting(uplink);
            break;
        }
        uplink->uninformed = true;
        open_session(uplink);
        break;
    case UPLINK_OPENING:
        if (uplink->invited)
            beat(uplink);
        else
            time_out(uplink);
        break;
    case UPLINK_OPEN: beat(uplink); break;
    case UPLINK_CLOSED: break;
    }
}

/* ---- messages ---- */

/* Whether the peer may lead. Its certificate proves only which machine it is; a leader must also prove that
 * it has the cluster's data. */
static bool is_leader(struct uplink *uplink, const struct conn *conn)
{
    const struct pki_name *name = conn_peer_name(conn);
    uint64_t now = uv_now(uplink->loop);

    if (name == NULL || conn_peer_proved(conn))
        return true;
    if (uplink->unproved_ms == 0 || now - uplink->unproved_ms >= UNPROVED_LOG_MS) {
        uplink->unproved_ms = now > 0 ? now : 1;
        log_error("Machine %s at %s says that it leads, and does not prove that it has the cluster's data: "
                  "it is not followed. That host may be compromised",
                  name->id, conn_peer(conn));
    }
    return false;
}

static void meet_leader(struct uplink *uplink, const char *machine_id, unsigned level)
{
    uplink->leader_level = level;
    snprintf(uplink->leader_id, sizeof uplink->leader_id, "%s", machine_id);
}

static void on_open(struct conn *conn, const Fleet__Welcome *welcome, void *data)
{
    struct uplink *uplink = data;

    if (!is_leader(uplink, conn)) {
        give_up(uplink, "a host says that it leads, and does not prove that it has the cluster's data");
        return;
    }
    meet_leader(uplink, welcome->machine_id, welcome->level);
    begin_opening(uplink);
}

/* Whether the peer was deposed, and does not know it yet. It would make this host run units again that its
 * successor has placed elsewhere. After a recovery, terms start anew. */
static bool is_deposed(const struct uplink *uplink, const Fleet__SessionAccepted *accepted)
{
    return accepted->recoveries == uplink->followed.recoveries && accepted->term < uplink->followed.term;
}

static void on_accepted(struct uplink *uplink, const Fleet__SessionAccepted *accepted)
{
    if (uplink->state != UPLINK_OPENING)
        return;
    if (is_deposed(uplink, accepted)) {
        give_up(uplink, "the leader is outdated: there is a newer one");
        return;
    }
    uplink->state = UPLINK_OPEN;
    uplink->version = accepted->version;
    uplink->discard_since_ms = 0;
    uplink->may_stop = false;
    uplink->keeps_data = accepted->part == FLEET__CONSENSUS_PART__CONSENSUS_PART_VOTER ||
                         accepted->part == FLEET__CONSENSUS_PART__CONSENSUS_PART_STANDBY;
    redial_succeeded(&uplink->redial);
    uplink->sought = 0;
    uplink->ttl_ms = accepted->ttl_ms;
    uplink->heartbeat_ms =
        accepted->heartbeat_ms > HEARTBEAT_MS_MIN ? accepted->heartbeat_ms : HEARTBEAT_MS_MIN;
    uplink->invitation_due_ms = 0;
    uplink->is_hurried = false;
    uplink->silent_polls = 0;
    spares_set_members(&uplink->spares, accepted->members, accepted->n_members, uplink->dialled);
    set_trouble(uplink, "");
    set_timer(uplink, uplink->heartbeat_ms);
    if (uplink->callbacks.on_accepted(accepted, uplink->data) < 0) {
        give_up(uplink, "the leader's data are from another epoch than this machine's");
        return;
    }
    uplink->followed = (struct followed_leader){.term = accepted->term, .recoveries = accepted->recoveries};
    if (uplink->invited && uplink->leased) /* The leader may hold the first assignments back. */
        send_heartbeat(uplink, false);
}

static void on_share(struct uplink *uplink, const Fleet__Share *share)
{
    if (uplink->state != UPLINK_OPEN)
        return;
    if (!share->more)
        uplink->share_version = share->version;
    if (uplink->callbacks.on_share(share, uplink->data) < 0)
        give_up(uplink, "the assignments were invalid");
}

/* Tells both journals. Service records are skipped, because no unit's state depends on them. After any other
 * message, the host and the leader may disagree, so the session ends. */
static void on_undecoded(struct uplink *uplink, const uint8_t *bytes, size_t size)
{
    const uint64_t now = uv_now(uplink->loop);
    Fleet__Undecoded undecoded = FLEET__UNDECODED__INIT;
    bool skip;

    undecoded.kind = (char *)decode_kind(&fleet__session_down__descriptor, bytes, size);
    undecoded.size = size;
    skip = streq(undecoded.kind, "service_records");
    if (budget_take(&uplink->undecoded_logged, undecoded_log_rate, 1, now)) {
        log_error("Cannot decode a message from the leader (%s, %zu bytes): %s. This is a bug in fleet",
                  undecoded.kind, size, skip ? "DNS names may be outdated" : "reconnecting");
        send_up(uplink, SESSION_UP(UNDECODED, .undecoded = &undecoded));
    }
    if (skip)
        return;
    if (uplink->undecoded_pause_ms == 0 || now - uplink->undecoded_ms > UNDECODED_FORGET_MS)
        uplink->undecoded_pause_ms = UNDECODED_MS_MIN;
    else if (uplink->undecoded_pause_ms < UNDECODED_MS_MAX)
        uplink->undecoded_pause_ms *= 2;
    uplink->undecoded_ms = now;
    uplink->undecoded = true;
    give_up(uplink, "a message of the leader does not decode");
}

static void on_heartbeat_answer(struct uplink *uplink, const Fleet__Heartbeat *answer)
{
    if (answer->version > uplink->version)
        uplink->version = answer->version;
    if (answer->reconnect_ms > 0)
        redial_set_spread(&uplink->redial, answer->reconnect_ms);
    if (answer->lease_ms > 0) {
        if (uplink->state == UPLINK_OPEN || uplink->invited)
            uplink->callbacks.on_lease(answer->sequence, answer->lease_ms, uplink->data);
        return;
    }
    uplink->may_stop = answer->stop;
    if (!answer->discard_log) {
        uplink->discard_since_ms = 0;
    } else {
        uplink->discard_last_ms = uplink->heard_ms;
        if (uplink->discard_since_ms == 0)
            uplink->discard_since_ms = uplink->heard_ms;
    }
}

static void on_members(struct uplink *uplink, const Fleet__SessionDown *message)
{
    if (uplink->state != UPLINK_OPEN)
        return;
    spares_set_members(&uplink->spares, message->members->addresses, message->members->n_addresses,
                       uplink->dialled);
    uplink->callbacks.on_message(message, uplink->data);
}

static void on_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
    struct uplink *uplink = data;
    Fleet__SessionDown *message = decode(&fleet__session_down__descriptor, bytes, size);

    if (message == NULL) {
        on_undecoded(uplink, bytes, size);
        return;
    }
    uplink->heard_ms = uv_now(uplink->loop);
    if (uplink->state == UPLINK_OPEN)
        uplink->silent_polls = 0;
    switch (message->message_case) {
    case FLEET__SESSION_DOWN__MESSAGE_ACCEPTED: on_accepted(uplink, message->accepted); break;
    case FLEET__SESSION_DOWN__MESSAGE_SHARE: on_share(uplink, message->share); break;
    case FLEET__SESSION_DOWN__MESSAGE_HEARTBEAT: on_heartbeat_answer(uplink, message->heartbeat); break;
    case FLEET__SESSION_DOWN__MESSAGE_PROCEED:
        if (uplink->state == UPLINK_WAITING)
            begin_opening(uplink);
        break;
    case FLEET__SESSION_DOWN__MESSAGE_PING:
        if (uplink->state == UPLINK_OPEN)
            send_up(uplink, SESSION_UP(PONG, .pong = message->ping));
        break;
    case FLEET__SESSION_DOWN__MESSAGE_MEMBERS: on_members(uplink, message); break;
    case FLEET__SESSION_DOWN__MESSAGE_PRIVATE_PORTS:
    case FLEET__SESSION_DOWN__MESSAGE_HOST_REQUEST:
        if (uplink->state == UPLINK_OPEN)
            uplink->callbacks.on_message(message, uplink->data);
        break;
    case FLEET__SESSION_DOWN__MESSAGE_REFUSED:
        uplink->refused = true;
        give_up(uplink, message->refused);
        uplink->callbacks.on_refused(message->refused, uplink->data);
        break;
    default: uplink->callbacks.on_message(message, uplink->data); break;
    }
    decode_free(message);
}

static void on_timer_closed(uv_handle_t *handle)
{
    struct uplink *uplink = handle->data;
    void (*closed)(void *) = uplink->closed;
    void *closed_data = uplink->closed_data;

    strlist_done(&uplink->members);
    free(uplink);
    closed(closed_data);
}

static bool names_another_leader(const struct uplink *uplink, const Fleet__Welcome *refusal)
{
    return refusal != NULL && refusal->leader_address[0] != '\0' &&
           !streq(refusal->leader_address, uplink->dialled);
}

static enum redial_cause cause_of_end(const struct uplink *uplink, const Fleet__Welcome *refusal)
{
    if (uplink->state == UPLINK_OPEN)
        return uplink->gave_up ? REDIAL_LEFT : REDIAL_CLOSED;
    if (names_another_leader(uplink, refusal))
        return REDIAL_REDIRECTED;
    return uplink->timed_out ? REDIAL_TIMED_OUT : REDIAL_FAILED;
}

/* That host may not lead any more. Perhaps it is only overloaded, so the search begins with cheap calls
 * again. */
static void forget_leader(struct uplink *uplink)
{
    uplink->leader[0] = '\0';
    uplink->sought = 0;
}

/* Decides whom to call next: 'leader', or the members if that is empty. */
static void choose_address(struct uplink *uplink, enum redial_cause cause, uint64_t busy_ms,
                           const Fleet__Welcome *refusal)
{
    if (uplink->state == UPLINK_OPEN || uplink->refused)
        uplink->failures = 0;
    else if (uplink->named && (++uplink->failures >= NAMED_FAILURES_MAX || cause == REDIAL_REDIRECTED))
        uplink->named = false; /* The address from Raft may be outdated. */
    uplink->redirects = cause == REDIAL_REDIRECTED ? uplink->redirects + 1 : 0;
    if (uplink->named)
        return;
    if (uplink->redirects > REDIRECTS_MAX) {
        uplink->redirects = 0;
        forget_leader(uplink);
        return;
    }
    if (cause == REDIAL_REDIRECTED)
        snprintf(uplink->leader, sizeof uplink->leader, "%s", refusal->leader_address);
    /* After a closed session, only that connection may have broken. Only a leader is too busy for a seeker.
     */
    else if (cause == REDIAL_CLOSED || (uplink->rank == CONN_RANK_SEEKING && busy_ms > TLS_NOT_LEADER_MS))
        snprintf(uplink->leader, sizeof uplink->leader, "%s", uplink->dialled);
    else if (busy_ms == 0 && streq(uplink->leader, uplink->dialled))
        forget_leader(uplink);
}

static uint64_t choose_pause_ms(struct uplink *uplink, enum redial_cause cause, uint64_t busy_ms)
{
    /* An expired lease gets the usual backoff: thousands of urgent retries would overload the leader. */
    const uint64_t lease_end_ms = uplink->heard_ms + uplink->ttl_ms;
    uint64_t pause_ms;

    uplink->redial.urgent =
        uplink->is_hurried || (uplink->leased && uv_now(uplink->loop) < lease_end_ms) || uplink->keeps_data;
    pause_ms = redial_pause_ms(&uplink->redial, cause, busy_ms, random_number());
    if (uplink->undecoded)
        return uplink->undecoded_pause_ms;
    if (uplink->refused)
        return pause_ms > REFUSED_MS ? pause_ms : REFUSED_MS;
    return uplink->named ? REDIAL_MS_MIN : pause_ms; /* A named leader is elected, and soon ready. */
}

static void forget_call(struct uplink *uplink)
{
    uplink->invited = uplink->greeted = uplink->is_staggered = false;
    uplink->refused = uplink->undecoded = uplink->gave_up = uplink->timed_out = false;
}

static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    struct uplink *uplink = data;
    const bool was_open = uplink->state == UPLINK_OPEN;
    const enum redial_cause cause = cause_of_end(uplink, refusal);

    uplink->conn = NULL;
    if (uplink->state == UPLINK_CLOSED) {
        uv_close((uv_handle_t *)&uplink->timer, on_timer_closed);
        return;
    }
    if (conn_handshake_error(conn) == -EKEYEXPIRED)
        uplink->clock = UPLINK_CLOCK_SUSPECT;
    else if (was_open) /* The handshake may have been long ago. */
        uplink->clock = UPLINK_CLOCK_UNKNOWN;
    else if (conn_peer_name(conn) != NULL)
        uplink->clock = UPLINK_CLOCK_PLAUSIBLE;
    if (was_open || uplink->refused)
        set_trouble(uplink, reason);
    else
        set_trouble_with(uplink, uplink->dialled, reason);
    /* A new leader waits for the spread and agent_ttl. A broken spare connection ends by its keepalives. */
    if (was_open || uplink->invited)
        uplink->invitation_due_ms = uv_now(uplink->loop) + 2 * uplink->redial.spread_ms;
    uplink->was_turned_away = refusal != NULL || conn_busy_ms(conn) > 0;
    choose_address(uplink, cause, conn_busy_ms(conn), refusal);
    set_timer(uplink, choose_pause_ms(uplink, cause, conn_busy_ms(conn)));
    uplink->state = UPLINK_SEARCHING;
    forget_call(uplink);
    if (was_open)
        uplink->callbacks.on_lost(reason, uplink->data);
}

static const struct conn_callbacks conn_callbacks = {
    .on_open = on_open, .on_message = on_message, .on_close = on_close};

/* An open session ends only for a later term. Its leader may have lost power, and would be missed too late
 * for the lease. */
static bool on_invitation(struct conn *conn, const struct spare_peer *peer,
                          const Fleet__Invitation *invitation, void *data)
{
    static const char why[] = "switching to a new leader";
    struct uplink *uplink = data;
    const bool was_open = uplink->state == UPLINK_OPEN;

    if (uplink->named || invitation->recoveries != uplink->followed.recoveries ||
        invitation->term < uplink->followed.term + was_open ||
        (uplink->invited && invitation->term < uplink->invited_term))
        return false;
    if (uplink->conn != NULL) { /* It may linger for a second, which this host does not wait for. */
        conn_set_callbacks(uplink->conn, NULL, NULL);
        conn_close(uplink->conn, why);
    }
    forget_call(uplink);
    set_trouble(uplink, why);
    forget_leader(uplink);
    snprintf(uplink->dialled, sizeof uplink->dialled, "%s", peer->address);
    uplink->state = UPLINK_WAITING;
    uplink->conn = conn;
    uplink->heard_ms = uv_now(uplink->loop);
    uplink->invited = true;
    uplink->invited_term = invitation->term;
    conn_set_callbacks(conn, &conn_callbacks, uplink);
    meet_leader(uplink, peer->machine_id, peer->level);
    set_timer(uplink, uplink->leased || uplink->is_hurried || uplink->keeps_data ? 0 : uplink->heartbeat_ms);
    if (was_open)
        uplink->callbacks.on_lost(why, uplink->data);
    return true;
}

/* The next member in turn, but not the one that has just failed. */
static const char *next_member(struct uplink *uplink)
{
    const struct strlist *members = &uplink->members;

    if (members->count > 1 && streq(members->items[uplink->next_member % members->count], uplink->dialled))
        uplink->next_member++;
    return members->items[uplink->next_member++ % members->count];
}

static enum conn_rank rank_of(const struct uplink *uplink)
{
    if (uplink->named || uplink->keeps_data)
        return CONN_RANK_CONSENSUS;
    if (uplink->redial.urgent)
        return CONN_RANK_URGENT;
    /* In a large cluster the first round spares the members a handshake for a redirection. Later rounds need
     * it: the leader may be none of the members that this host knows. */
    if (uplink->leader[0] == '\0' && uplink->redial.spread_ms > REDIAL_MS_MIN &&
        uplink->sought < uplink->members.count)
        return CONN_RANK_SEEKING;
    return CONN_RANK_ORDINARY;
}

/* Skips a member that invites this host if it leads. The search slows down only if no other member seems to
 * be able to lead, so spare connections do not delay the calls to a leader that has none. */
static void skip_member(struct uplink *uplink)
{
    const bool expects_invitation =
        uplink->leader[0] != '\0' || (spares_reach_all(&uplink->spares) && !uplink->was_turned_away);
    const uint64_t round_ms = expects_invitation ? uplink->redial.spread_ms / 2 : REDIAL_MS_MIN;

    uplink->leader[0] = '\0';
    set_timer(uplink, round_ms / spares_count(&uplink->spares));
}

static void search(struct uplink *uplink)
{
    const char *address = uplink->leader;

    if (uplink->state != UPLINK_SEARCHING || uplink->conn != NULL)
        return;
    if (address[0] == '\0' && uplink->members.count > 0)
        address = next_member(uplink);
    if (address[0] == '\0') {
        set_trouble(uplink, "no member of the cluster is known");
        set_timer(uplink, REDIAL_MS_MAX);
        return;
    }
    snprintf(uplink->dialled, sizeof uplink->dialled, "%s", address);
    if (!uplink->named && uv_now(uplink->loop) < uplink->invitation_due_ms &&
        spares_reach(&uplink->spares, address)) {
        skip_member(uplink);
        return;
    }
    uplink->state = UPLINK_GREETING;
    uplink->conn =
        port_dial(uplink->port, address, FLEET__PURPOSE__PURPOSE_SESSION, 0, &conn_callbacks, uplink);
    uplink->rank = rank_of(uplink);
    uplink->sought += uplink->rank == CONN_RANK_SEEKING;
    conn_set_rank(uplink->conn, uplink->rank);
    uplink->dialled_ms = uv_now(uplink->loop);
    set_timer(uplink, DIALLING_MS);
}

/* ---- interface ---- */

struct uplink *uplink_new(uv_loop_t *loop, struct port *port, const struct uplink_callbacks *callbacks,
                          void *data)
{
    struct uplink *uplink = NEW0(struct uplink);

    uplink->loop = loop;
    uplink->port = port;
    uplink->callbacks = *callbacks;
    uplink->data = data;
    uplink->spares =
        (struct spares){.loop = loop, .port = port, .on_invitation = on_invitation, .data = uplink};
    uplink->next_member = random_number(); /* So the hosts do not all ask the same member first. */
    set_trouble(uplink, "looking for the leader");
    uv_timer_init(loop, &uplink->timer);
    uplink->timer.data = uplink;
    set_timer(uplink, 0);
    return uplink;
}

void uplink_set_leader(struct uplink *uplink, const char *address, uint64_t term)
{
    if (uplink->state == UPLINK_CLOSED)
        return;
    if (address[0] == '\0') {
        uplink->named = false;
        return;
    }
    if (uplink->named && streq(uplink->leader, address) && uplink->leader_term == term)
        return;
    uplink->named = true;
    uplink->failures = 0;
    uplink->leader_term = term;
    snprintf(uplink->leader, sizeof uplink->leader, "%s", address);
    uplink->redial.backoff_ms = 0;
    if (uplink->conn != NULL && !streq(uplink->dialled, address))
        give_up(uplink, "switching to a new leader");
    else if (uplink->conn == NULL)
        set_timer(uplink, 0);
}

void uplink_set_followed(struct uplink *uplink, const struct followed_leader *leader)
{
    uplink->followed = *leader;
}

void uplink_set_members(struct uplink *uplink, const struct strlist *addresses)
{
    strlist_copy(&uplink->members, addresses);
}

void uplink_send_heartbeat(struct uplink *uplink)
{
    if (uplink->state == UPLINK_OPEN && uplink->conn != NULL)
        send_heartbeat(uplink, true);
}

bool uplink_poll_silence(struct uplink *uplink)
{
    if (uplink->state == UPLINK_OPEN && uplink->conn != NULL &&
        uplink->redial.spread_ms <= POLLED_SPREAD_MS_MAX && ++uplink->silent_polls == HEARTBEAT_POLL)
        send_heartbeat(uplink, false);
    return uplink->silent_polls >= SILENT_POLL;
}

const char *uplink_leader_id(const struct uplink *uplink)
{
    return uplink->leader_id;
}

void uplink_continue(struct uplink *uplink)
{
    if (uplink->uninformed && uplink->callbacks.is_informed(uplink->data))
        uplink->uninformed = false;
    if (uplink->state == UPLINK_GREETING && uplink->greeted &&
        (uplink->uninformed || uplink->callbacks.is_informed(uplink->data)))
        open_session(uplink);
}

void uplink_hurry(struct uplink *uplink)
{
    const uint64_t now = uv_now(uplink->loop);

    if (uplink->state == UPLINK_OPEN || uplink->state == UPLINK_CLOSED)
        return;
    uplink->is_hurried = true;
    if (uplink->state == UPLINK_WAITING)
        set_timer(uplink, 0);
    if (uplink->redial.urgent)
        return;
    uplink->redial.urgent = true;
    uplink->invitation_due_ms = 0;
    if (uplink->state == UPLINK_SEARCHING && uplink->timer_ms > now + HURRY_MS)
        set_timer(uplink, random_number() % HURRY_MS);
}

bool uplink_is_invited(const struct uplink *uplink)
{
    return uplink->invited && uplink->state != UPLINK_OPEN;
}

bool uplink_is_opening(const struct uplink *uplink)
{
    return uplink->state == UPLINK_OPENING;
}

uint64_t uplink_share_count(const struct uplink *uplink)
{
    return uplink->share_version;
}

size_t uplink_queued(const struct uplink *uplink)
{
    return uplink->state == UPLINK_OPEN && uplink->conn != NULL ? conn_queued(uplink->conn) : 0;
}

uint64_t uplink_discard_asked_ms(const struct uplink *uplink)
{
    return uplink->state == UPLINK_OPEN && uplink->discard_since_ms != 0
               ? uplink->discard_last_ms - uplink->discard_since_ms
               : 0;
}

void uplink_ask_to_stop(struct uplink *uplink)
{
    uplink->wants_stop = true;
    uplink_send_heartbeat(uplink);
}

bool uplink_may_stop(const struct uplink *uplink)
{
    return uplink->state == UPLINK_OPEN ? uplink->may_stop
                                        : uv_now(uplink->loop) - uplink->heard_ms > uplink->ttl_ms;
}

uint64_t uplink_version(const struct uplink *uplink)
{
    return uplink->version;
}

unsigned uplink_leader_level(const struct uplink *uplink)
{
    return uplink->leader_level;
}

bool uplink_is_open(const struct uplink *uplink)
{
    return uplink->state == UPLINK_OPEN;
}

size_t uplink_spare_count(const struct uplink *uplink)
{
    return spares_count(&uplink->spares);
}

const char *uplink_leader(const struct uplink *uplink)
{
    return uplink->state == UPLINK_OPEN ? uplink->dialled : "";
}

const char *uplink_trouble(const struct uplink *uplink)
{
    return uplink->trouble;
}

enum uplink_clock uplink_clock(const struct uplink *uplink)
{
    return uplink->clock;
}

bool uplink_send(struct uplink *uplink, const Fleet__SessionUp *message)
{
    if (uplink->state != UPLINK_OPEN || uplink->conn == NULL)
        return false;
    if (send_up(uplink, message))
        return true;
    give_up(uplink, "the leader does not read");
    return false;
}

void uplink_close(struct uplink *uplink, void (*done)(void *data), void *data)
{
    uplink->state = UPLINK_CLOSED;
    uplink->closed = done;
    uplink->closed_data = data;
    uv_timer_stop(&uplink->timer);
    spares_done(&uplink->spares);
    if (uplink->conn != NULL)
        conn_close(uplink->conn, "fleetd is stopping");
    else
        uv_close((uv_handle_t *)&uplink->timer, on_timer_closed);
}
