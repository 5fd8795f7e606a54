/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/links.h"

#include <utlist.h>

#include "base/alloc.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/filestore/message.h"
#include "protocol/decode.h"

#define STALL_MS 20000u /* The longest wait for a piece. */
#define IDLE_MS  5000u

struct link {
    struct links *links;
    struct conn *conn;
    char *address;
    bool open, closing;
    const struct link_callbacks *callbacks; /* NULL: it is not in use. */
    void *data;
    unsigned asked;    /* Requests without a piece. */
    uint64_t since_ms; /* The latest progress. */
    struct link *prev, *next;
};

static void link_close(struct link *link, const char *why)
{
    link->closing = true;
    conn_close(link->conn, why);
}

static void on_open(struct conn *conn, const Fleet__Welcome *welcome, void *data)
{
    struct link *link = data;

    link->open = true;
    link->since_ms = now_ms();
    if (link->callbacks != NULL)
        link->callbacks->on_open(link->data);
}

static void on_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
    struct link *link = data;
    Fleet__Piece *piece = decode(&fleet__piece__descriptor, bytes, size);

    if (piece == NULL || link->asked == 0 || link->callbacks == NULL) {
        link_close(link, "it has sent an invalid message");
    } else {
        link->asked--;
        link->since_ms = now_ms();
        link->callbacks->on_piece(piece, link->data);
    }
    decode_free(piece);
}

static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    struct link *link = data;

    DL_DELETE(link->links->all, link);
    if (link->callbacks != NULL)
        link->callbacks->on_failed(reason, link->data);
    free(link->address);
    free(link);
}

struct link *link_take(struct links *links, struct port *port, const char *address,
                       const struct link_callbacks *callbacks, void *data)
{
    static const struct conn_callbacks conn_callbacks = {
        .on_open = on_open, .on_message = on_message, .on_close = on_close};
    struct link *link = links->all;

    while (link != NULL && (link->callbacks != NULL || link->closing || !streq(link->address, address)))
        link = link->next;
    if (link == NULL) {
        link = NEW0(struct link);
        link->links = links;
        link->address = xstrdup(address);
        link->conn =
            port_dial(port, address, FLEET__PURPOSE__PURPOSE_FILE_TRANSFER, 0, &conn_callbacks, link);
        DL_APPEND(links->all, link);
    }
    link->callbacks = callbacks;
    link->data = data;
    return link;
}

void link_give_back(struct link *link)
{
    if (link == NULL)
        return;
    link->callbacks = NULL;
    link->since_ms = now_ms();
    if (link->asked > 0)
        link_close(link, "the transfer has ended");
}

bool link_is_open(const struct link *link)
{
    return link->open;
}

void link_ask(struct link *link, const struct file_id *id, uint64_t offset, size_t size)
{
    Fleet__PieceRequest request = FLEET__PIECE_REQUEST__INIT;

    request.file = (char *)id->name;
    request.offset = offset;
    request.size = (uint32_t)size;
    request.list = size == 0;
    if (link->asked++ == 0)
        link->since_ms = now_ms();
    message_send(link->conn, &request);
}

void link_complain(struct link *link, const struct file_id *id)
{
    Fleet__PieceRequest request = FLEET__PIECE_REQUEST__INIT;

    request.file = (char *)id->name;
    request.damaged = true;
    message_send(link->conn, &request);
}

void links_tick(struct links *links)
{
    const uint64_t now = now_ms();

    for (struct link *link = links->all; link != NULL; link = link->next) {
        if (link->asked > 0 && now - link->since_ms > STALL_MS)
            link_close(link, "it has stopped sending");
        else if (link->callbacks == NULL && now - link->since_ms > IDLE_MS)
            link_close(link, "the connection is idle");
    }
}
