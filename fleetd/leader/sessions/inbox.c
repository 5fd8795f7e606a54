/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/sessions/inbox.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "fleetd/scheduler/machine_budget.h"
#include "protocol/decode.h"

/* Encoded, because a decoded message may be many times as large. */
struct inbox_item {
    struct inbox_item *prev, *next;
    Fleet__SessionUp__MessageCase kind;
    size_t size;
    uint8_t bytes[];
};

unsigned inbox_cost(const Fleet__SessionUp *message)
{
    switch (message->message_case) {
    case FLEET__SESSION_UP__MESSAGE__NOT_SET: /* Of a newer version. */
    case FLEET__SESSION_UP__MESSAGE_HEARTBEAT:
    case FLEET__SESSION_UP__MESSAGE_PONG:
    case FLEET__SESSION_UP__MESSAGE_API_REQUEST:
    case FLEET__SESSION_UP__MESSAGE_API_CANCEL:
    case FLEET__SESSION_UP__MESSAGE_HOST_REPLY:
    case FLEET__SESSION_UP__MESSAGE_PREPARATION:
    case FLEET__SESSION_UP__MESSAGE_WATCH_SERVICES: return 0;
    case FLEET__SESSION_UP__MESSAGE_FILES_REQUEST:
    case FLEET__SESSION_UP__MESSAGE_STREAM_CHECKS:
    case FLEET__SESSION_UP__MESSAGE_REPORTS: return MACHINE_COST_ROUTINE;
    case FLEET__SESSION_UP__MESSAGE_CAPACITY: return MACHINE_COST_CAPACITY;
    default: return MACHINE_COST_RARE;
    }
}

static bool is_reports(const struct inbox_item *item)
{
    return item != NULL && item->kind == FLEET__SESSION_UP__MESSAGE_REPORTS;
}

static void remove_item(struct inbox *inbox, struct inbox_item *item)
{
    DL_DELETE(inbox->items, item);
    inbox->bytes -= sizeof *item + item->size;
    free(item);
}

/* A registration describes the whole machine, so it replaces an earlier one. Any message in between, except
 * reports, may rely on the earlier one. */
static void drop_outdated_registration(struct inbox *inbox)
{
    struct inbox_item *item = inbox->items != NULL ? inbox->items->prev : NULL;

    while (item != inbox->items && is_reports(item))
        item = item->prev;
    if (item != NULL && item->kind == FLEET__SESSION_UP__MESSAGE_MACHINE)
        remove_item(inbox, item);
}

bool inbox_add(struct inbox *inbox, const Fleet__SessionUp *message, const uint8_t *bytes, size_t size)
{
    struct inbox_item *item;

    if (inbox->bytes + sizeof *item + size > INBOX_BYTES_MAX)
        return false;
    if (message->message_case == FLEET__SESSION_UP__MESSAGE_MACHINE)
        drop_outdated_registration(inbox);
    item = xcalloc(1, sizeof *item + size);
    item->kind = message->message_case;
    item->size = size;
    memcpy(item->bytes, bytes, size);
    DL_APPEND(inbox->items, item);
    inbox->bytes += sizeof *item + size;
    return true;
}

bool inbox_is_empty(const struct inbox *inbox)
{
    return inbox->items == NULL;
}

static Fleet__SessionUp *take_first(struct inbox *inbox)
{
    Fleet__SessionUp *message =
        decode(&fleet__session_up__descriptor, inbox->items->bytes, inbox->items->size);

    assert(message != NULL);
    remove_item(inbox, inbox->items);
    return message;
}

/* A batch has as many bytes as one frame at most. */
static void take_reports(struct inbox *inbox, void (*use)(const Fleet__SessionUp *message, void *data),
                         void *data)
{
    Fleet__SessionUp batch = FLEET__SESSION_UP__INIT, **parts = NULL;
    Fleet__Reports all = FLEET__REPORTS__INIT;
    size_t part_count = 0, part_capacity = 0, capacity = 0, bytes = 0;

    do {
        const Fleet__Reports *part;

        bytes += inbox->items->size;
        GROW(parts, part_capacity, part_count + 1);
        parts[part_count] = take_first(inbox);
        part = parts[part_count++]->reports;
        GROW(all.reports, capacity, all.n_reports + part->n_reports);
        for (size_t i = 0; i < part->n_reports; i++)
            all.reports[all.n_reports++] = part->reports[i];
    } while (is_reports(inbox->items) && bytes + inbox->items->size <= FRAME_MAX);

    batch.message_case = FLEET__SESSION_UP__MESSAGE_REPORTS;
    batch.reports = &all;
    use(&batch, data);
    for (size_t i = 0; i < part_count; i++)
        decode_free(parts[i]);
    free(parts);
    free(all.reports);
}

void inbox_take(struct inbox *inbox, void (*use)(const Fleet__SessionUp *message, void *data), void *data)
{
    Fleet__SessionUp *message;

    if (is_reports(inbox->items)) {
        take_reports(inbox, use, data);
        return;
    }
    message = take_first(inbox);
    use(message, data);
    decode_free(message);
}

void inbox_done(struct inbox *inbox)
{
    while (inbox->items != NULL)
        remove_item(inbox, inbox->items);
}
