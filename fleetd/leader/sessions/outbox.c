/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/sessions/outbox.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"

#define UNSENT_MAX ((size_t)1024 * 1024) /* A connection with this many unsent bytes gets no more. */

struct outbox_item {
    struct outbox_item *prev, *next;
    size_t size;
    uint8_t bytes[];
};

static struct outbox_item *item_new(const Fleet__SessionDown *message)
{
    const size_t size = fleet__session_down__get_packed_size(message);
    struct outbox_item *item = xmalloc(sizeof *item + size);

    item->size = fleet__session_down__pack(message, item->bytes);
    return item;
}

/* Frees the item. */
static bool send_item(struct outbox *outbox, struct outbox_item *item)
{
    const int r = conn_send(outbox->conn, item->bytes, item->size);

    free(item);
    return r >= 0;
}

static struct outbox_item *take_first(struct outbox *outbox)
{
    struct outbox_item *item = outbox->items;

    if (item == outbox->first_last) {
        outbox->first_last = item->next;
        outbox->last_bytes -= item->size;
    }
    outbox->bytes -= item->size;
    DL_DELETE(outbox->items, item);
    return item;
}

/* Wraps an encoded ServiceRecords message. */
static struct outbox_item *records_item_new(const struct strbuf *piece)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(&fleet__session_down__descriptor, "service_records");
    Fleet__SessionDown message = FLEET__SESSION_DOWN__INIT;
    ProtobufCMessageUnknownField encoded = {.tag = field->id,
                                            .wire_type = PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED};
    _cleanup_(freep) uint8_t *bytes = xmalloc(piece->size + 10);
    size_t length = 0;

    /* protobuf-c writes unknown fields as they are: the length in base 128, the lowest digit first, and the
     * bytes. */
    for (size_t rest = piece->size; length == 0 || rest > 0; rest >>= 7)
        bytes[length++] = (uint8_t)((rest & 127) | (rest > 127 ? 128 : 0));
    memcpy(bytes + length, piece->text, piece->size);
    encoded.data = bytes;
    encoded.len = length + piece->size;
    message.base.n_unknown_fields = 1;
    message.base.unknown_fields = &encoded;
    return item_new(&message);
}

/* NULL: nothing waits. Records are encoded as late as possible, so that a newer one replaces an older one. */
static struct outbox_item *take_next(struct outbox *outbox)
{
    _cleanup_(strbuf_done) struct strbuf piece = {0};

    if (outbox->items == outbox->first_last && record_queue_take(&outbox->records, &piece))
        return records_item_new(&piece);
    return outbox->items != NULL ? take_first(outbox) : NULL;
}

bool outbox_flush(struct outbox *outbox)
{
    while (conn_queued(outbox->conn) < UNSENT_MAX) {
        struct outbox_item *item = take_next(outbox);

        if (item == NULL)
            break;
        if (!send_item(outbox, item))
            return false;
    }
    return true;
}

bool outbox_send(struct outbox *outbox, const Fleet__SessionDown *message, enum outbox_priority priority)
{
    struct outbox_item *item;

    if (priority == OUTBOX_AT_ONCE)
        return send_item(outbox, item_new(message));
    if (outbox->bytes > OUTBOX_BYTES_MAX)
        return false;
    item = item_new(message);
    outbox->bytes += item->size;
    if (priority == OUTBOX_NORMAL) {
        DL_PREPEND_ELEM(outbox->items, outbox->first_last, item); /* Appends if there is no such item. */
    } else {
        DL_APPEND(outbox->items, item);
        outbox->last_bytes += item->size;
        if (outbox->first_last == NULL)
            outbox->first_last = item;
    }
    return outbox_flush(outbox);
}

void outbox_done(struct outbox *outbox)
{
    while (outbox->items != NULL)
        free(take_first(outbox));
    record_queue_done(&outbox->records);
}
