/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/record_queue.h"

#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "base/alloc.h"
#include "protocol/watch.h"
#include "protocol/wire.h"

#define FIELD_RECORDS 1u /* Of ServiceRecords. */
#define FIELD_NAME    1u /* Of ServiceRecord. protobuf-c writes it first. */

struct queued_record {
    UT_hash_handle hh; /* The key is the name within 'bytes'. */
    size_t size;
    uint8_t bytes[]; /* One field of ServiceRecords, with its tag. */
};

static void drop(struct record_queue *queue, struct queued_record *record)
{
    HASH_DEL(queue->records, record);
    queue->size -= sizeof *record + record->size;
    free(record);
}

static void forget(struct record_queue *queue, const void *name, size_t name_size)
{
    struct queued_record *record;

    HASH_FIND(hh, queue->records, name, name_size, record);
    if (record != NULL)
        drop(queue, record);
}

void record_queue_forget(struct record_queue *queue, const char *name)
{
    forget(queue, name, strlen(name));
}

/* 'begin' is the tag of 'field'. */
static void add_record(struct record_queue *queue, const uint8_t *begin, const struct wire_field *field)
{
    const uint8_t *at = field->content, *end = field->content + field->content_size;
    const size_t size = (size_t)(end - begin);
    struct queued_record *record;
    struct wire_field name;

    if (!wire_next_field(&at, end, &name) || name.id != FIELD_NAME || name.content == NULL)
        return; /* No receiver can use a record without a name. */
    forget(queue, name.content, name.content_size);
    record = xmalloc(sizeof *record + size);
    record->size = size;
    memcpy(record->bytes, begin, size);
    HASH_ADD_KEYPTR(hh, queue->records, record->bytes + (name.content - begin), name.content_size, record);
    queue->size += sizeof *record + size;
}

void record_queue_add(struct record_queue *queue, const uint8_t *bytes, size_t size)
{
    const uint8_t *at = bytes, *end = bytes + size;
    struct strbuf settings = {0};
    struct wire_field field;

    for (const uint8_t *begin = at; wire_next_field(&at, end, &field); begin = at) {
        if (field.id == FIELD_RECORDS && field.content != NULL)
            add_record(queue, begin, &field);
        else
            strbuf_add_bytes(&settings, begin, (size_t)(at - begin));
    }
    if (settings.size == 0)
        return;
    strbuf_done(&queue->settings);
    queue->settings = settings;
}

bool record_queue_take(struct record_queue *queue, struct strbuf *piece)
{
    for (size_t count = 0; queue->records != NULL && count < WATCH_PIECE_NAMES; count++) {
        if (count > 0 && piece->size + queue->records->size + queue->settings.size > RECORD_PIECE_SIZE)
            break;
        strbuf_add_bytes(piece, queue->records->bytes, queue->records->size);
        drop(queue, queue->records);
    }
    if (queue->settings.size > 0)
        strbuf_add_bytes(piece, queue->settings.text, queue->settings.size);
    strbuf_done(&queue->settings);
    return piece->size > 0;
}

void record_queue_done(struct record_queue *queue)
{
    while (queue->records != NULL)
        drop(queue, queue->records);
    strbuf_done(&queue->settings);
}
