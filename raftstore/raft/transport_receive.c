/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/raft/transport_state.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "raftstore/raft/codec.h"

#define BAD_LOG_MS 10000u

#define WAITING_MAX (QUEUE_LIMIT + FRAME_MAX) /* Bytes that a caller may send before it is verified. */

static void refuse_message(struct link *link, const char *text)
{
    struct transport *net = link->net;
    uint64_t now = net_now(net);

    if (net->bad_log_ms == 0 || now - net->bad_log_ms >= BAD_LOG_MS) {
        log_warn("server %016" PRIx64 " at %s: %s", link->server_id, conn_peer(link->conn), text);
        net->bad_log_ms = now;
    }
    conn_close(link->conn, text);
}

static void note_message(struct transport_peer *peer, uint64_t now_ms)
{
    peer->last_heard_ms = now_ms;
    peer->unanswered_since_ms = 0;
}

static void receive(struct link *link, const uint8_t *bytes, size_t size)
{
    struct transport *net = link->net;
    struct raft_message message;
    struct codec_piece piece;
    struct err err = {0};
    int r;

    if (net->recv == NULL)
        return;
    r = codec_decode(bytes, size, &message, &piece, &err);
    if (r == -ENOMSG)
        return;
    if (r < 0) {
        refuse_message(link, err.text);
        return;
    }
    note_message(transport_peer_get(net, link->server_id), net_now(net));
    if (message.type == RAFT_IO_INSTALL_SNAPSHOT && !assembly_add(&link->assembly, &message, &piece))
        return;
    message.server_id = link->server_id;
    message.server_address = link->address;
    net->recv(net->io, &message);
}

/* ---- messages of an unverified caller ---- */

static void keep_waiting(struct link *link, const uint8_t *bytes, size_t size)
{
    struct waiting *waiting;

    if (link->waiting_size + size > WAITING_MAX) {
        refuse_message(link, "it sends too much before it is identified");
        return;
    }
    waiting = xmalloc(sizeof(*waiting) + size);
    waiting->size = size;
    memcpy(waiting->bytes, bytes, size);
    DL_APPEND(link->waiting, waiting);
    link->waiting_size += size;
}

void transport_drop_waiting(struct link *link)
{
    struct waiting *waiting, *next;

    DL_FOREACH_SAFE (link->waiting, waiting, next) {
        DL_DELETE(link->waiting, waiting);
        free(waiting);
    }
    link->waiting_size = 0;
}

/* ---- accepting and refusing a caller ---- */

static bool is_older(const struct link *old, const struct link *link)
{
    if (link->verified || memcmp(old->boot_id, link->boot_id, BOOT_ID_SIZE) == 0)
        return true;
    /* This limits the number of unverified connections. */
    return !old->verified && link->begun_ms - old->begun_ms >= DIAL_STALE_MS;
}

void transport_close_older(struct link *link)
{
    struct link *old;

    DL_FOREACH (link->net->links, old) {
        if (old == link || old->dialled || !old->open || old->server_id != link->server_id ||
            !is_older(old, link))
            continue;
        old->open = false;
        conn_close(old->conn, "replaced by a newer connection");
    }
}

/* Handling the caller's messages may close the link. */
static void accept_link(struct link *link)
{
    struct transport_peer *peer = transport_peer_find(link->net, link->server_id);

    link->verified = true;
    transport_close_older(link);
    /* An idle connection does not notice a power cut, and would swallow the next request for a vote. */
    if (peer != NULL && peer->out != NULL && peer->out->open &&
        memcmp(peer->out->boot_id, link->boot_id, BOOT_ID_SIZE) != 0)
        transport_peer_redial(link->net, peer, "was rebooted");
    while (link->waiting != NULL && link->open) {
        struct waiting *waiting = link->waiting;

        DL_DELETE(link->waiting, waiting);
        if (link->net->recv != NULL)
            receive(link, waiting->bytes, waiting->size);
        free(waiting);
    }
    transport_drop_waiting(link);
}

/* The caller may be a copy of a host that is only switched off. This server cannot know, so the journal names
 * the address. */
static void accept_moved_link(struct link *link)
{
    log_notice("Server %016" PRIx64
               ", the only voter, connects from %s, and no host responds at its old address %s: accepting it",
               link->server_id, conn_peer(link->conn), link->address);
    accept_link(link);
}

/* If no host answers at the server's address, the caller is only disconnected, and calls again. If another
 * host answers, the journal says so. */
static void refuse_link(struct link *link, enum identify_result result)
{
    _cleanup_(freep) char *text = xasprintf(
        result == IDENTIFY_NOBODY ? "no host responds at this server's address, %s"
                                  : "another host responds as this server at %s: was its disk copied?",
        link->address);

    link->open = false;
    transport_drop_waiting(link);
    if (result == IDENTIFY_NOBODY)
        conn_close(link->conn, text);
    else
        refuse_message(link, text);
}

/* ---- asking at the server's address ---- */

static void inquire(struct link *link);

/* Whether the only voter calls again in the boot for which the question was asked. If it has moved, the
 * question at its old address takes longer than the voter waits for a response. */
static bool is_repeated_call(const struct inquiry *inquiry, const struct link *link)
{
    return link->may_move && memcmp(inquiry->boot_id, link->boot_id, BOOT_ID_SIZE) == 0;
}

/* Accepts or refuses the callers of a server, now that it is known who answers at the server's address. If a
 * caller came after the question, the answer may be outdated, because the host may have rebooted since. So
 * the question is asked again. */
static void check_callers(struct inquiry *inquiry, enum identify_result result, const uint8_t *boot_id)
{
    struct link *link, *next, *later = NULL;

    DL_FOREACH_SAFE (inquiry->net->links, link, next) {
        if (link->server_id != inquiry->server_id || link->dialled || !link->open || link->verified)
            continue;
        if (!streq(link->address, inquiry->address))
            later = link;
        else if (result == IDENTIFY_OLD ||
                 (result == IDENTIFY_THERE && memcmp(link->boot_id, boot_id, BOOT_ID_SIZE) == 0))
            accept_link(link);
        else if (inquiry->begun_ms < link->begun_ms && !is_repeated_call(inquiry, link))
            later = link;
        else if (link->may_move && result != IDENTIFY_THERE)
            accept_moved_link(link);
        else
            refuse_link(link, result);
    }
    if (later != NULL && later->open)
        inquire(later);
}

static void on_identified(enum identify_result result, const uint8_t *boot_id, void *data)
{
    struct inquiry *inquiry = data;
    struct transport *net = inquiry->net;
    struct transport_peer *peer = transport_peer_find(net, inquiry->server_id);
    bool current = peer != NULL && peer->inquiry == inquiry;

    if (current)
        peer->inquiry = NULL;
    DL_DELETE(net->inquiries, inquiry);
    if (current && net->recv != NULL)
        check_callers(inquiry, result, boot_id);
    free(inquiry);
    transport_maybe_closed(net);
}

/* Cancels a question that began before the server called. It may wait for a host that was away. */
static void cancel_stale_inquiry(struct transport_peer *peer, const struct link *link)
{
    struct inquiry *inquiry = peer->inquiry;

    if (inquiry == NULL || link->begun_ms < inquiry->begun_ms + DIAL_STALE_MS ||
        is_repeated_call(inquiry, link))
        return;
    peer->inquiry = NULL;
    identify_cancel(inquiry->identify);
}

static void inquire(struct link *link)
{
    struct transport *net = link->net;
    struct transport_peer *peer = transport_peer_get(net, link->server_id);
    struct inquiry *inquiry;

    cancel_stale_inquiry(peer, link);
    if (peer->inquiry != NULL)
        return;
    inquiry = NEW0(struct inquiry);
    inquiry->net = net;
    inquiry->server_id = link->server_id;
    inquiry->begun_ms = net_now(net);
    strcpy(inquiry->address, link->address);
    memcpy(inquiry->boot_id, link->boot_id, BOOT_ID_SIZE);
    DL_APPEND(net->inquiries, inquiry);
    peer->inquiry = inquiry;
    inquiry->identify =
        identify_start(net->port, inquiry->address, inquiry->server_id, NULL, on_identified, inquiry);
}

static int locate(const struct transport *net, uint64_t server_id, char *address, bool *ret_may_move)
{
    *ret_may_move = false;
    return net->callbacks.on_locate != NULL
               ? net->callbacks.on_locate(server_id, address, ret_may_move, net->data)
               : net->callbacks.on_resolve(server_id, address, net->data);
}

void transport_check_caller(struct link *link)
{
    char address[ADDRESS_MAX + 1];
    bool may_move;

    if (link->dialled || locate(link->net, link->server_id, address, &may_move) < 0 ||
        (link->verified && streq(link->address, address)))
        return;
    strcpy(link->address, address);
    link->may_move = may_move;
    link->verified = false;
    inquire(link);
}

void transport_receive(struct link *link, const uint8_t *bytes, size_t size)
{
    if (link->net->recv == NULL)
        return;
    transport_check_caller(link);
    if (link->verified)
        receive(link, bytes, size);
    else
        keep_waiting(link, bytes, size);
}
