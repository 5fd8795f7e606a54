/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that runs TLS handshakes. */
#include <config.h>

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <utlist.h>

#include "base/cleanup.h"
#include "net/tls_handshake_state.h"

#define TLS_FIRST_BYTE 0x16 /* The first byte of a TLS handshake (RFC 8446 §5.1). */
#define LINGER_BYTES_MAX                                                               \
    (256u * 1024) /* The most that is read from a refused peer that continues to send. \
                   */

/* ---- ending ---- */

static void on_handle_closed(uv_handle_t *handle)
{
    struct tls_handshake *handshake = handle->data;

    if (--handshake->handles > 0)
        return;
    DL_DELETE2(handshake->handshaker->active, handshake, active_prev, active_next);
    tls_handshake_unref(handshake);
}

/* Closes the duplicate at once. That is possible because libuv does not use it after uv_poll_stop(). */
static void handshake_close(struct tls_handshake *handshake)
{
    if (handshake->closing)
        return;
    handshake->closing = true;
    uv_poll_stop(&handshake->poll);
    uv_close((uv_handle_t *)&handshake->poll, on_handle_closed);
    uv_close((uv_handle_t *)&handshake->timer, on_handle_closed);
    if (handshake->session != NULL)
        gnutls_deinit(handshake->session);
    handshake->session = NULL;
    close(handshake->fd);
    handshake->fd = -1;
}

/* Returns the handshake to its owner. The thread must not use its results any more. */
static void handshake_report(struct tls_handshake *handshake)
{
    if (handshake->reported)
        return;
    handshake->reported = true;
    tls_handshake_hand_back(handshake);
}

static void on_timeout(uv_timer_t *timer);
static void on_ready(uv_poll_t *poll, int status, int events);

static void handshake_poll(struct tls_handshake *handshake, int events)
{
    if (handshake->polled == events)
        return;
    handshake->polled = events;
    if (uv_poll_start(&handshake->poll, events, on_ready) < 0)
        handshake_close(handshake);
}

/* Waits until the peer has received the alert. close() would send a reset if received bytes were not read,
 * and the reset could overtake the alert. */
static void handshake_linger(struct tls_handshake *handshake)
{
    handshake->lingers = true;
    (void)shutdown(handshake->fd, SHUT_WR);
    uv_timer_start(&handshake->timer, on_timeout, TLS_LINGER_MS, 0);
    handshake_poll(handshake, UV_READABLE);
}

static void handshake_drain(struct tls_handshake *handshake)
{
    struct tls_handshaker *handshaker = handshake->handshaker;
    ssize_t n;

    do {
        n = recv(handshake->fd, handshaker->drain, sizeof(handshaker->drain), MSG_DONTWAIT);
        handshake->drained += n > 0 ? (size_t)n : 0;
    } while (n > 0 && handshake->drained < LINGER_BYTES_MAX);
    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    handshake_close(handshake);
}

static void handshake_fail(struct tls_handshake *handshake, int r)
{
    bool linger = handshake->alert >= 0;

    if (linger) /* If there is no room for these few bytes, the peer does not read anyway. */
        (void)gnutls_alert_send(handshake->session, GNUTLS_AL_FATAL,
                                (gnutls_alert_description_t)handshake->alert);
    handshake->r = r;
    handshake_report(handshake);
    if (linger)
        handshake_linger(handshake);
    else
        handshake_close(handshake);
}

static void on_timeout(uv_timer_t *timer)
{
    struct tls_handshake *handshake = timer->data;

    if (handshake->lingers) {
        handshake_close(handshake);
        return;
    }
    handshake->alert = -1;
    handshake_fail(handshake, err_set(&handshake->err, -ETIMEDOUT,
                                      "the other side did not finish the TLS handshake in time"));
}

/* ---- running ---- */

static void handshake_succeed(struct tls_handshake *handshake)
{
    const struct tls_options *options = &handshake->options;
    bool must = options->client || handshake->protocol == NULL ||
                handshake->protocol->demand == TLS_DEMAND_CERTIFICATE;

    /* GnuTLS has checked all this, but the security of the cluster depends on it. */
    if (gnutls_protocol_get_version(handshake->session) != GNUTLS_TLS1_3 ||
        tls_session_protocol(handshake) < 0 || (must && !handshake->verified)) {
        handshake->alert = GNUTLS_A_INTERNAL_ERROR;
        handshake_fail(handshake,
                       err_set(&handshake->err, -EPROTO, "the other side's identity cannot be verified"));
        return;
    }
    handshake->stream =
        tls_stream_new(TAKE_PTR(handshake->session), tls_credentials_ref(options->credentials));
    handshake->r = 0;
    /* The duplicate must be closed first, because the owner reads from the socket after the result. */
    handshake_close(handshake);
    handshake_report(handshake);
}

/* Whether the client starts TLS. Leaves the byte in the socket. */
static bool is_tls(struct tls_handshake *handshake)
{
    uint8_t byte;
    ssize_t n = recv(handshake->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);

    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return false;
    if (n < 0) {
        n = errno;
        handshake_fail(handshake, err_set(&handshake->err, -(int)n, "%s", strerror((int)n)));
        return false;
    }
    if (n == 0) {
        handshake_fail(handshake, err_set(&handshake->err, -ECONNRESET,
                                          "the other side disconnected without sending anything"));
        return false;
    }
    handshake->first_byte = byte;
    if (byte == TLS_FIRST_BYTE)
        return true;
    handshake_fail(handshake, err_set(&handshake->err, -EPROTONOSUPPORT, "the other side does not use TLS"));
    return false;
}

/* Whether the client has closed the connection while its ClientHello waited. Then the key exchange and the
 * signature would be in vain. */
static bool has_left(struct tls_handshake *handshake)
{
    struct pollfd socket = {.fd = handshake->fd, .events = POLLRDHUP};

    if (poll(&socket, 1, 0) <= 0)
        return false;
    handshake_fail(handshake, err_set(&handshake->err, -ECONNRESET,
                                      "the other side closed the connection in the TLS handshake"));
    return true;
}

/* Creates the session. A server does this only when the client has started TLS, so that other peers cost no
 * memory. */
static bool has_session(struct tls_handshake *handshake)
{
    int r;

    if (handshake->session != NULL)
        return true;
    if (!handshake->options.client && (!is_tls(handshake) || has_left(handshake)))
        return false;
    r = tls_session_init(handshake);
    if (r < 0)
        handshake_fail(handshake,
                       err_set(&handshake->err, -EPROTO, "cannot begin TLS: %s", gnutls_strerror(r)));
    return r >= 0;
}

static void handshake_step(struct tls_handshake *handshake)
{
    int code;

    if (!has_session(handshake))
        return;
    errno = 0;
    code = gnutls_handshake(handshake->session);
    if (code == GNUTLS_E_SUCCESS)
        handshake_succeed(handshake);
    else if (code == GNUTLS_E_AGAIN || code == GNUTLS_E_INTERRUPTED)
        handshake_poll(handshake,
                       gnutls_record_get_direction(handshake->session) == 0 ? UV_READABLE : UV_WRITABLE);
    else
        handshake_fail(handshake, tls_session_translate(handshake, code, errno));
}

static void on_ready(uv_poll_t *poll, int status, int events)
{
    struct tls_handshake *handshake = poll->data;

    if (handshake->closing)
        return;
    if (handshake->lingers)
        handshake_drain(handshake);
    else
        handshake_step(handshake); /* If status < 0, the socket returns the error. */
}

static void handshake_begin(struct tls_handshake *handshake)
{
    struct tls_handshaker *handshaker = handshake->handshaker;
    int r;

    DL_APPEND2(handshaker->active, handshake, active_prev, active_next);
    handshake->poll.data = handshake->timer.data = handshake;
    r = uv_poll_init(&handshaker->own, &handshake->poll, handshake->fd);
    if (r < 0) { /* The descriptor may not be a socket any more. */
        handshake->handles = 1;
        uv_timer_init(&handshaker->own, &handshake->timer);
        uv_close((uv_handle_t *)&handshake->timer, on_handle_closed);
        close(handshake->fd);
        handshake->fd = -1;
        handshake->closing = true;
        handshake->r = err_set(&handshake->err, r, "%s", uv_strerror(r));
        handshake_report(handshake);
        return;
    }
    uv_timer_init(&handshaker->own, &handshake->timer);
    handshake->handles = 2;
    uv_timer_start(&handshake->timer, on_timeout, handshake->options.timeout_ms, 0);
    handshake_poll(handshake, UV_READABLE);
    handshake_step(handshake);
}

static void handshake_stop(struct tls_handshake *handshake)
{
    if (!handshake->reported)
        handshake->r = err_set(&handshake->err, -ENOBUFS, "too many unfinished TLS handshakes");
    handshake_close(handshake);
    handshake_report(handshake);
}

/* Takes the newest submitted handshake, because its peer is the least likely to give up before the end. */
static struct tls_handshake *take_submitted(struct tls_handshaker *handshaker, bool *ret_stop, bool *ret_more)
{
    struct tls_handshake *handshake;

    uv_mutex_lock(&handshaker->lock);
    handshake = handshaker->submitted != NULL ? handshaker->submitted->queue_prev : NULL;
    if (handshake != NULL) {
        DL_DELETE2(handshaker->submitted, handshake, queue_prev, queue_next);
        handshake->taken = true;
    }
    *ret_stop = handshaker->stop;
    *ret_more = handshaker->submitted != NULL;
    uv_mutex_unlock(&handshaker->lock);
    return handshake;
}

/* Begins one handshake in each turn of the thread's loop, so that those that have begun finish first. */
void tls_thread_on_wake(void *data)
{
    struct tls_handshaker *handshaker = data;
    bool stop, more;
    struct tls_handshake *handshake = take_submitted(handshaker, &stop, &more);

    if (handshake != NULL)
        handshake_begin(handshake);
    if (atomic_exchange(&handshaker->has_dropped, false) || stop)
        for (handshake = handshaker->active; handshake != NULL; handshake = handshake->active_next)
            if (stop || atomic_load(&handshake->stop))
                handshake_stop(handshake);
    if (more)
        loop_wakeup_ring(&handshaker->wake);
    else if (stop)
        loop_wakeup_close(&handshaker->wake, NULL);
}

void tls_thread_run(void *data)
{
    struct tls_handshaker *handshaker = data;
    int r;

    if (handshaker->nice != 0) /* On Linux this concerns only this thread. */
        (void)setpriority(PRIO_PROCESS, (id_t)gettid(), handshaker->nice);
    uv_run(&handshaker->own, UV_RUN_DEFAULT); /* Runs until 'wake' and all other handles are closed. */
    r = uv_loop_close(&handshaker->own);
    assert(r == 0);
    uv_mutex_lock(&handshaker->lock);
    handshaker->ended = true;
    uv_mutex_unlock(&handshaker->lock);
    loop_wakeup_ring(&handshaker->reports);
}
