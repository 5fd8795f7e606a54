/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which callers get a TLS handshake (docs/design/liveness.md). Until its greeting is accepted, a
 * caller has a place in one lane, and each lane has a limit.
 *
 *      accept -> LANE_ARRIVED --ClientHello--+--> LANE_CONSENSUS
 *                                            +--> LANE_ORDINARY
 *                                            \--> turned away, with a time to come back
 *
 * Without TLS a caller stays in LANE_ARRIVED, because its greeting costs next to nothing. */
#include <config.h>

#include <errno.h>
#include <sys/socket.h>

#include <utlist.h>

#include "base/cleanup.h"
#include "base/log.h"
#include "net/conn_state.h"
#include "net/tls_alert.h"

#define PEEK_SIZE       2048u
#define URGENT_PLACES   16u /* Further places in LANE_ORDINARY. */
#define URGENT_PAUSE_MS 500u

/* After this time a caller may lose its place to a new one. It gets longer while members complete handshakes:
 * then the lane is full of slow members, not of strangers who never finish. */
#define STALLED_MS      250u
#define STALLED_BUSY_MS 2000u

#define RATE_MIN 100u /* Handshakes a second that are assumed at least. */

static void enter_lane(struct conn *conn, enum lane_kind kind)
{
    conn_leave_lane(conn);
    conn->lane = &conn->port->lanes[kind];
    conn->lane->count++;
    conn->entered_ms = uv_now(conn->port->loop);
    DL_APPEND2(conn->lane->conns, conn, lane_prev, lane_next);
}

/* ---- making room ---- */

/* Among the oldest callers of a lane, the oldest one from the place that has the most (base/origin.h). */
static struct conn *find_dispensable(const struct lane *lane)
{
    struct conn *conns[HANDSHAKES_MAX];
    struct origin origins[HANDSHAKES_MAX];
    size_t count = 0;

    for (struct conn *conn = lane->conns; conn != NULL && count < ARRAY_SIZE(conns); conn = conn->lane_next) {
        origins[count] = conn->origin;
        conns[count++] = conn;
    }
    return conns[origin_of_crowd(origins, count)];
}

static void drop(struct conn *conn)
{
    port_log_stranger(conn->port, conn->peer, "dropped: too many unidentified connections");
    conn_shut(conn, "too many unfinished greetings");
}

/* Whether the origin of 'conn' has far more places in the lane than that of 'other'. */
static bool is_crowding(const struct lane *lane, const struct conn *conn, const struct conn *other)
{
    bool (*same)(const struct origin *, const struct origin *) =
        origin_same_network(&conn->origin, &other->origin) ? origin_same_address : origin_same_network;
    unsigned own = 0, others = 0;

    for (const struct conn *each = lane->conns; each != NULL; each = each->lane_next) {
        own += same(&each->origin, &conn->origin);
        others += same(&each->origin, &other->origin);
    }
    return own >= 2 * others + HANDSHAKES_MAX / 8;
}

/* Unlike the other lanes, this one prefers the callers that it has. If every new caller displaced an older
 * one, no handshake would finish while many hosts call. */
static bool find_ordinary_place(struct conn *conn)
{
    struct port *port = conn->port;
    const struct lane *lane = &port->lanes[LANE_ORDINARY];
    const uint64_t stalled_ms = port_members_per_second(port) > 0 ? STALLED_BUSY_MS : STALLED_MS;
    struct conn *other;

    if (conn->rank == CONN_RANK_SPARE)
        return lane->count + port->load.backlog < HANDSHAKES_MAX / 2;
    if (lane->count + port->load.backlog <
        HANDSHAKES_MAX + (conn->rank == CONN_RANK_URGENT ? URGENT_PLACES : 0))
        return true;
    if (lane->count == 0)
        return false;
    other = find_dispensable(lane);
    if (!is_crowding(lane, other, conn)) {
        /* A crowd must not displace a slow caller from elsewhere. */
        if (!is_crowding(lane, other, lane->conns))
            other = lane->conns;
        if (other->entered_ms + stalled_ms > uv_now(port->loop))
            return false;
    }
    drop(other);
    return true;
}

/* ---- turning away ---- */

/* How long this port needs for all callers that it has turned away, and one more. */
static uint64_t book_pause_ms(struct port *port)
{
    const unsigned rate = port_members_per_second(port);
    const uint64_t now_us = uv_now(port->loop) * 1000, latest_us = now_us + TLS_BUSY_MS_MAX * 1000ull;
    uint64_t *booked_us = &port->load.booked_us;

    *booked_us = (*booked_us > now_us ? *booked_us : now_us) + 1000000 / (rate > RATE_MIN ? rate : RATE_MIN);
    if (*booked_us > latest_us)
        *booked_us = latest_us;
    return (*booked_us - now_us) / 1000;
}

static void end_with_alert(struct conn *conn, int fd, const uint8_t record[TLS_ALERT_RECORD_SIZE],
                           const char *why)
{
    /* With unread bytes, close() would send a reset, which could overtake the alert. */
    (void)recv(fd, conn->port->plain, sizeof(conn->port->plain), MSG_DONTWAIT);
    (void)send(fd, record, TLS_ALERT_RECORD_SIZE, MSG_DONTWAIT | MSG_NOSIGNAL);
    conn_shut(conn, why);
}

static void send_on(struct conn *conn, int fd)
{
    uint8_t record[TLS_ALERT_RECORD_SIZE];

    tls_alert_not_leader_record(record);
    end_with_alert(conn, fd, record, "this host does not lead");
}

static void turn_away(struct conn *conn, int fd)
{
    struct port *port = conn->port;
    uint64_t pause_ms = book_pause_ms(port);
    uint8_t record[TLS_ALERT_RECORD_SIZE];

    if (conn->rank == CONN_RANK_URGENT && pause_ms > URGENT_PAUSE_MS)
        pause_ms = URGENT_PAUSE_MS;
    pause_ms = tls_alert_busy_record(pause_ms, record);
    if (uv_now(port->loop) + pause_ms > port->load.busy_until_ms)
        port->load.busy_until_ms = uv_now(port->loop) + pause_ms;
    port_log_stranger(port, conn->peer, "asked to call again: too many hosts connect at once");
    end_with_alert(conn, fd, record, "too many hosts connect at once");
}

/* ---- arriving ---- */

/* Moves a caller on if it has sent something, or has gone. The bytes stay in the socket for the handshake. */
static void sort_in(struct conn *conn)
{
    struct port *port = conn->port;
    uint8_t bytes[PEEK_SIZE];
    int fd = -1, r;
    ssize_t size;

    uv_fileno((uv_handle_t *)&conn->tcp, &fd);
    size = recv(fd, bytes, sizeof(bytes), MSG_PEEK | MSG_DONTWAIT);
    if (size < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    if (size <= 0) {
        /* The machines check each other's port like this. */
        log_debug("connection from %s: closed without sending anything", conn->peer);
        conn_shut(conn, "closed by the peer before the greeting");
        return;
    }
    uv_read_stop((uv_stream_t *)&conn->tcp);
    conn->rank = conn_claimed_rank(bytes, (size_t)size);
    if (conn->rank == CONN_RANK_SEEKING && !port->leads) {
        send_on(conn, fd);
        return;
    }
    if (conn->rank != CONN_RANK_CONSENSUS && !find_ordinary_place(conn)) {
        turn_away(conn, fd);
        return;
    }
    if (conn->rank == CONN_RANK_CONSENSUS && port->lanes[LANE_CONSENSUS].count >= HANDSHAKES_MAX)
        drop(find_dispensable(&port->lanes[LANE_CONSENSUS]));
    enter_lane(conn, conn->rank == CONN_RANK_CONSENSUS ? LANE_CONSENSUS : LANE_ORDINARY);
    conn_move(conn, CONN_HANDSHAKING);
    r = conn_start_handshake(conn);
    if (r < 0)
        conn_shut(conn, uv_strerror(r));
}

/* Without a buffer, libuv reports that the socket is readable, and reads nothing. */
static void on_alloc_nothing(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    *buf = uv_buf_init(NULL, 0);
}

static void on_readable(uv_stream_t *stream, ssize_t size, const uv_buf_t *buf)
{
    sort_in(stream->data);
}

/* The loop may accept hundreds of connections before it reads any. So the oldest one may not be silent. */
static void make_room_to_arrive(struct lane *lane)
{
    struct conn *conn = find_dispensable(lane);

    if (conn->state == CONN_ARRIVED)
        sort_in(conn);
    if (conn->lane == lane)
        drop(conn);
}

int conn_admit(struct conn *conn)
{
    struct lane *lane = &conn->port->lanes[LANE_ARRIVED];

    if (lane->count >= ARRIVALS_MAX)
        make_room_to_arrive(lane);
    enter_lane(conn, LANE_ARRIVED);
    conn_start_timer(conn, conn->port->greeting_ms);
    if (conn->credentials == NULL)
        return conn_start_greeting(conn);
    sort_in(conn); /* Now, so that its cost counts against the listener's batch. */
    if (conn->state != CONN_ARRIVED)
        return 0;
    return uv_read_start((uv_stream_t *)&conn->tcp, on_alloc_nothing, on_readable);
}

void port_set_leads(struct port *port, bool leads)
{
    port->leads = leads;
}

void port_set_backlog(struct port *port, unsigned count)
{
    port->load.backlog = count;
}

bool port_is_busy(const struct port *port)
{
    return uv_now(port->loop) < port->load.busy_until_ms;
}
