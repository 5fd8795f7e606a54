/* SPDX-License-Identifier: Apache-2.0 */
/* Service records that wait to be sent to one receiver. The queue keeps only the latest record of each name,
 * and gives them out in messages of a bounded size. So the sender can wait for a slow receiver, however many
 * names it watches, and however often they change. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/str.h"

/* A piece has at most WATCH_PIECE_NAMES records, and is larger than this only if it has a single one. */
#define RECORD_PIECE_SIZE ((size_t)256 * 1024)

/* {0} is an empty one. */
struct record_queue {
    struct queued_record *records; /* By name, the oldest first. */
    struct strbuf settings;        /* The encoded fields that are no records: domain and network. */
    size_t size;                   /* Bytes of memory for the records. */
};

/* Adds a ServiceRecords message that this process has encoded. */
void record_queue_add(struct record_queue *queue, const uint8_t *bytes, size_t size);
void record_queue_forget(struct record_queue *queue, const char *name);

/* Appends the next encoded ServiceRecords message to 'piece', which is empty. False: the queue is empty. */
bool record_queue_take(struct record_queue *queue, struct strbuf *piece);

void record_queue_done(struct record_queue *queue);
