/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/sessions/prober.h"

#include <assert.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include <uthash.h>
#include <utlist.h>

#include "base/alloc.h"
#include "base/str.h"
#include "net/address.h"
#include "net/identify.h"

/* Keep-alives (tcp(7)): the first after this silence, in seconds, and then at this interval. As many as
 * possible may be lost, so that a failure of the network does not end a connection that only another machine
 * would reset. */
#define KEEPALIVE_S     1
#define KEEPALIVES_LOST 127
#define ACKNOWLEDGED_MS \
    2500u /* If the last acknowledgement is younger than this, the peer's kernel is there. */
#define CONNECT_TICKS_MAX \
    3u /* Then a new connection is tried, because the kernel repeats a lost SYN ever more slowly. */

/* For this many ticks after a machine has named itself, a new connection counts as a sign of life. A fleetd
 * that starts reads its log first, after it has taken the port over from the stand-in
 * (fleetd/worker/shutdown/stand_in.h), which ends connections every PORT_GREETING_MS. */
#define NAMED_TICKS 8u
/* At the same time. Handshakes take CPU time that hosts that connect need, too. Half of them may wait for a
 * slow peer without a time limit. */
#define INQUIRIES_MAX 64u

/* A fleetd keeps an idle connection for PORT_GREETING_MS. A peer that ends one much sooner is not slow. */
#define IDLE_MS   (PORT_GREETING_MS - 1000u)
#define GAP_TICKS 2u /* After this many ticks without a response, the host may have been booted. */
/* A peer is no fleetd if it ends this many inquiries in a row without showing the machine's key. */
#define REBUFFS_MAX 3u

/* A machine that is probed. */
struct subject {
    struct subject *prev, *next;
    char *machine_id, *address;
    uint64_t server_id;
    bool wanted;
    bool doubtful;    /* Another machine may have its address; only its name counts now. */
    bool unasked;     /* The peer that has accepted is yet to be asked for its name. */
    bool is_rebuffed; /* The peer has ended the last inquiry. The next tick asks again. */
    unsigned named;   /* Ticks for which the machine's last answer to that question still counts. */
    /* A slow fleetd has ended a connection, and its kernel has responded ever since. Each response counts,
     * even a refusal: the watchdog may have killed fleetd, and the stand-in starts as slowly. */
    bool is_slow;
    unsigned gap;        /* Ticks since the last response. */
    unsigned rebuffs;    /* See REBUFFS_MAX. */
    unsigned misses;     /* Probes that have not connected. Each one selects the next address of a name. */
    struct probe *probe; /* NULL: no connection. For 'inquiry': no question is under way. */
    struct inquiry *inquiry;
    UT_hash_handle hh;
};

/* A question to a peer: which machine is it? */
struct inquiry {
    struct prober *prober;
    struct subject *subject; /* NULL: the machine is not probed any more. */
    struct identify *identify;
    bool is_patient; /* It has no time limit, so only the peer can end it. */
};

/* One connection. */
struct probe {
    struct prober *prober;
    struct probe *prev, *next;
    struct subject *subject; /* NULL: closing. */
    bool connected, resolving;
    bool believed; /* While this connection lasts, the machine is there. */
    bool is_named; /* The machine has named itself since the connection was begun. */
    bool is_hasty; /* The next tick tries another address, unless this one has connected. */
    uint64_t connected_ms;
    unsigned refs;  /* References: the handle, and the resolver, which cannot always be cancelled. */
    unsigned ticks; /* Ticks since the connection was begun. */
    uv_tcp_t tcp;
    uv_connect_t connect;
    uv_getaddrinfo_t resolve;
};

struct prober {
    uv_loop_t *loop;
    struct port *port;
    struct prober_callbacks callbacks;
    void *data;
    struct subject *subjects;
    struct subject *by_id; /* The same subjects. */
    struct probe *probes;  /* Includes probes that are closing. */
    unsigned inquiries;
    void (*done)(void *data);
    void *done_data;
    bool closing;
};

struct prober *prober_new(uv_loop_t *loop, struct port *port, const struct prober_callbacks *callbacks,
                          void *data)
{
    struct prober *prober = NEW0(struct prober);

    *prober = (struct prober){.loop = loop, .port = port, .callbacks = *callbacks, .data = data};
    return prober;
}

/* ---- the end of a probe ---- */

static void prober_finish(struct prober *prober)
{
    if (!prober->closing || prober->probes != NULL || prober->inquiries > 0)
        return;
    prober->done(prober->done_data);
    free(prober);
}

static void probe_unref(struct probe *probe)
{
    struct prober *prober = probe->prober;

    if (--probe->refs > 0)
        return;
    DL_DELETE(prober->probes, probe);
    free(probe);
    prober_finish(prober);
}

static void on_closed(uv_handle_t *handle)
{
    probe_unref(handle->data);
}

/* The probe is freed in a later turn of the loop. */
static void probe_close(struct probe *probe)
{
    if (probe->subject == NULL)
        return;
    probe->subject->misses += !probe->connected;
    probe->subject->probe = NULL;
    probe->subject = NULL;
    if (probe->resolving)
        uv_cancel((uv_req_t *)&probe->resolve);
    uv_close((uv_handle_t *)&probe->tcp, on_closed);
}

static void report_answer(const struct prober *prober, struct subject *subject, bool is_up)
{
    subject->gap = 0;
    prober->callbacks.on_answer(subject->machine_id, is_up, prober->data);
}

/* ---- asking who it is ---- */

static void ask_waiting(struct prober *prober);

/* The peer is not the machine, or not in the boot in which its units run. */
static void disbelieve(struct subject *subject)
{
    subject->doubtful = true;
    subject->is_slow = false;
    subject->named = 0;
    if (subject->probe != NULL)
        subject->probe->believed = false;
}

static void believe(struct subject *subject)
{
    subject->doubtful = false;
    subject->named = NAMED_TICKS;
    if (subject->probe != NULL)
        subject->probe->believed = subject->probe->is_named = true;
}

static void take_result(const struct inquiry *inquiry, enum identify_result result, const uint8_t *boot_id)
{
    const struct prober *prober = inquiry->prober;
    const struct identify_details *details = identify_details(inquiry->identify);
    struct subject *subject = inquiry->subject;

    if (result == IDENTIFY_NOBODY && !details->has_key) {
        if (!inquiry->is_patient || !details->has_connected)
            return;
        subject->is_rebuffed = true;
        if (++subject->rebuffs >= REBUFFS_MAX)
            disbelieve(subject);
        return;
    }
    if (result == IDENTIFY_OTHER ||
        (result != IDENTIFY_NOBODY &&
         !prober->callbacks.on_named(subject->machine_id, boot_id, prober->data))) {
        disbelieve(subject);
        return;
    }
    subject->rebuffs = 0;
    if (result != IDENTIFY_NOBODY)
        believe(subject);
    if (prober->callbacks.on_details != NULL)
        prober->callbacks.on_details(subject->machine_id, details, prober->data);
}

static void on_identified(enum identify_result result, const uint8_t *boot_id, void *data)
{
    struct inquiry *inquiry = data;
    struct prober *prober = inquiry->prober;

    prober->inquiries--;
    if (inquiry->subject != NULL) {
        inquiry->subject->inquiry = NULL;
        take_result(inquiry, result, boot_id);
    }
    free(inquiry);
    if (!prober->closing)
        ask_waiting(prober);
    prober_finish(prober);
}

static void cancel_inquiry(struct subject *subject)
{
    if (subject->inquiry == NULL)
        return;
    identify_cancel(subject->inquiry->identify);
    subject->inquiry->subject = NULL;
    subject->inquiry = NULL;
}

static void inquire(struct prober *prober, struct subject *subject)
{
    subject->unasked = subject->is_rebuffed = false;
    subject->inquiry = NEW0(struct inquiry);
    *subject->inquiry = (struct inquiry){.prober = prober, .subject = subject};
    prober->inquiries++;
    subject->inquiry->identify = identify_start(prober->port, subject->address, subject->server_id,
                                                subject->machine_id, on_identified, subject->inquiry);
    subject->inquiry->is_patient =
        subject->probe != NULL && subject->probe->believed && prober->inquiries <= INQUIRIES_MAX / 2;
    if (subject->inquiry->is_patient)
        identify_set_patient(subject->inquiry->identify);
}

/* Asks the next machines in turn. A machine that was asked moves to the end of the list. */
static void ask_waiting(struct prober *prober)
{
    struct subject *subject, *next, *last = prober->subjects != NULL ? prober->subjects->prev : NULL;

    DL_FOREACH_SAFE (prober->subjects, subject, next) {
        if (prober->inquiries >= INQUIRIES_MAX)
            return;
        if (subject->unasked && subject->inquiry == NULL) {
            DL_DELETE(prober->subjects, subject);
            DL_APPEND(prober->subjects, subject);
            inquire(prober, subject);
        }
        if (subject == last)
            return;
    }
}

/* ---- connecting ---- */

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
    static char nobody_reads[256];

    *ret = uv_buf_init(nobody_reads, sizeof nobody_reads);
}

static bool read_tcp_info(const struct probe *probe, struct tcp_info *ret)
{
    socklen_t size = sizeof *ret;
    uv_os_fd_t fd;

    return uv_fileno((const uv_handle_t *)&probe->tcp, &fd) == 0 &&
           getsockopt(fd, IPPROTO_TCP, TCP_INFO, ret, &size) == 0;
}

/* Whether the kernel that accepted the connection has ended it. Any other kernel does not know the
 * connection, and resets it only in response to a keep-alive. */
static bool is_ended_by_same_kernel(const struct probe *probe, ssize_t status)
{
    struct tcp_info info = {0};

    return status == UV_EOF ||
           (status == UV_ECONNRESET && read_tcp_info(probe, &info) && info.tcpi_probes == 0);
}

static void probe_start(struct prober *prober, struct subject *subject);

/* The connection has ended, or the peer sends data without being asked, which no fleetd does. */
static void on_read(uv_stream_t *stream, ssize_t count, const uv_buf_t *buffer)
{
    struct probe *probe = stream->data;
    struct subject *subject = probe->subject;
    bool is_same;

    if (count == 0 || subject == NULL)
        return;
    is_same = is_ended_by_same_kernel(probe, count);
    subject->doubtful = true;
    probe_close(probe);
    if (!is_same) {
        subject->is_slow = false;
        cancel_inquiry(subject);
    } else if (probe->believed && uv_now(probe->prober->loop) - probe->connected_ms >= IDLE_MS) {
        if (probe->is_named && subject->named > 0)
            subject->named = NAMED_TICKS;
        else
            subject->is_slow = true;
        report_answer(probe->prober, subject, true);
        probe_start(probe->prober, subject); /* At once, before another host can take the address. */
    }
}

static void keep_alive(struct probe *probe)
{
    const int interval = KEEPALIVE_S, lost = KEEPALIVES_LOST;
    uv_os_fd_t fd;

    uv_tcp_keepalive(&probe->tcp, 1, KEEPALIVE_S);
    if (uv_fileno((uv_handle_t *)&probe->tcp, &fd) < 0)
        return;
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval, sizeof interval);
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &lost, sizeof lost);
}

static void on_connected(uv_connect_t *request, int status)
{
    struct probe *probe = request->data;

    if (probe->subject == NULL)
        return;
    if (status == UV_ECONNREFUSED) {
        probe->subject->rebuffs = 0; /* The end of the process explains them. */
        report_answer(probe->prober, probe->subject, probe->subject->is_slow);
    }
    if (status < 0 || uv_read_start((uv_stream_t *)&probe->tcp, on_alloc, on_read) < 0) {
        probe_close(probe);
        return;
    }
    keep_alive(probe);
    probe->connected = true;
    probe->connected_ms = uv_now(probe->prober->loop);
    probe->believed = !probe->subject->doubtful || probe->subject->named > 0 || probe->subject->is_slow;
    probe->subject->unasked = probe->subject->inquiry == NULL;
    if (probe->believed)
        report_answer(probe->prober, probe->subject, true);
    ask_waiting(probe->prober);
}

static void connect_to(struct probe *probe, const struct sockaddr *address)
{
    if (uv_tcp_connect(&probe->connect, &probe->tcp, address, on_connected) < 0)
        probe_close(probe);
}

/* A firewall may drop the packets for one address of a name. The machine would be lost before
 * CONNECT_TICKS_MAX ticks have passed, so the first round gives each address only one. */
static void connect_to_next(struct probe *probe, const struct addrinfo *addresses)
{
    const unsigned misses = probe->subject->misses;
    unsigned count = 1;

    for (const struct addrinfo *other = addresses->ai_next; other != NULL; other = other->ai_next)
        count++;
    for (unsigned skip = misses % count; skip > 0 && addresses->ai_next != NULL; skip--)
        addresses = addresses->ai_next;
    probe->is_hasty = misses < count - 1;
    connect_to(probe, addresses->ai_addr);
}

static void on_resolved(uv_getaddrinfo_t *request, int status, struct addrinfo *addresses)
{
    struct probe *probe = request->data;

    probe->resolving = false;
    if (probe->subject != NULL && status < 0)
        probe_close(probe);
    else if (probe->subject != NULL)
        connect_to_next(probe, addresses);
    uv_freeaddrinfo(addresses);
    probe_unref(probe);
}

static void probe_resolve(struct probe *probe, const struct address *address)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    char service[8];

    snprintf(service, sizeof service, "%d", address->port);
    if (uv_getaddrinfo(probe->prober->loop, &probe->resolve, on_resolved, address->host, service, &hints) <
        0) {
        probe_close(probe);
        return;
    }
    probe->resolving = true;
    probe->refs++;
}

static void probe_start(struct prober *prober, struct subject *subject)
{
    struct probe *probe = NEW0(struct probe);
    struct sockaddr_storage literal;
    struct address address;

    probe->prober = prober;
    probe->subject = subject;
    probe->refs = 1;
    subject->probe = probe;
    uv_tcp_init(prober->loop, &probe->tcp);
    probe->tcp.data = probe->connect.data = probe->resolve.data = probe;
    DL_APPEND(prober->probes, probe);
    if (address_parse(subject->address, &address, NULL) < 0)
        probe_close(probe);
    else if (uv_ip4_addr(address.host, address.port, (struct sockaddr_in *)&literal) == 0 ||
             uv_ip6_addr(address.host, address.port, (struct sockaddr_in6 *)&literal) == 0)
        connect_to(probe, (const struct sockaddr *)&literal);
    else
        probe_resolve(probe, &address);
}

/* ---- asking ---- */

/* The age of the last acknowledgement of the peer's kernel; UINT32_MAX if this kernel does not tell. */
static uint32_t acknowledged_ms(const struct probe *probe)
{
    struct tcp_info info = {0};

    return read_tcp_info(probe, &info) && info.tcpi_state == TCP_ESTABLISHED ? info.tcpi_last_ack_recv
                                                                             : UINT32_MAX;
}

static void probe_tick(struct probe *probe)
{
    if (probe->connected) {
        if (!probe->believed || probe->subject->is_rebuffed)
            probe->subject->unasked = true;
        if (probe->believed && acknowledged_ms(probe) <= ACKNOWLEDGED_MS)
            report_answer(probe->prober, probe->subject, true);
    } else if (probe->is_hasty) {
        struct subject *subject = probe->subject;

        probe_close(probe);
        probe_start(probe->prober, subject);
    } else if (++probe->ticks > CONNECT_TICKS_MAX) {
        probe_close(probe);
    }
}

static struct subject *subject_new(struct prober *prober, const struct prober_target *target)
{
    struct subject *subject = NEW0(struct subject);

    subject->machine_id = xstrdup(target->machine_id);
    subject->address = xstrdup(target->address);
    subject->server_id = target->server_id;
    DL_APPEND(prober->subjects, subject);
    HASH_ADD_KEYPTR(hh, prober->by_id, subject->machine_id, strlen(subject->machine_id), subject);
    return subject;
}

static void subject_free(struct prober *prober, struct subject *subject)
{
    if (subject->probe != NULL)
        probe_close(subject->probe);
    cancel_inquiry(subject);
    DL_DELETE(prober->subjects, subject);
    HASH_DEL(prober->by_id, subject);
    free(subject->machine_id);
    free(subject->address);
    free(subject);
}

/* A machine with another address or server id begins as a new subject. */
static struct subject *subject_get(struct prober *prober, const struct prober_target *target)
{
    struct subject *subject;

    HASH_FIND_STR(prober->by_id, target->machine_id, subject);
    if (subject != NULL && streq(subject->address, target->address) &&
        subject->server_id == target->server_id)
        return subject;
    if (subject != NULL)
        subject_free(prober, subject);
    return subject_new(prober, target);
}

static void drop_unwanted(struct prober *prober)
{
    struct subject *subject, *next;

    DL_FOREACH_SAFE (prober->subjects, subject, next)
        if (!subject->wanted)
            subject_free(prober, subject);
}

void prober_tick(struct prober *prober, const struct prober_target *targets, size_t count)
{
    struct subject *subject;

    assert(!prober->closing);
    DL_FOREACH (prober->subjects, subject)
        subject->wanted = false;
    for (size_t i = 0; i < count; i++) {
        subject = subject_get(prober, &targets[i]);
        subject->wanted = true;
        subject->is_slow = subject->is_slow && subject->gap++ < GAP_TICKS;
        if (subject->probe != NULL)
            probe_tick(subject->probe);
        else
            probe_start(prober, subject);
        subject->named -= subject->named > 0;
    }
    drop_unwanted(prober);
    ask_waiting(prober);
}

void prober_close(struct prober *prober, void (*done)(void *data), void *data)
{
    struct subject *subject;

    prober->closing = true;
    prober->done = done;
    prober->done_data = data;
    DL_FOREACH (prober->subjects, subject)
        subject->wanted = false;
    drop_unwanted(prober);
    prober_finish(prober); /* Finishes at once if no probe is left. */
}
