/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/read_queue.h"

#include <assert.h>
#include <stddef.h>

#include <utlist.h>

static const struct budget_rate time_rate = {.burst = 200, .refill_ms = 400};

static struct read_entry **list_of(struct read_queue *queue, const struct quota_client *client)
{
    return client->class == QUOTA_UNPRIVILEGED ? &queue->unprivileged : &queue->privileged;
}

void read_queue_add(struct read_queue *queue, struct read_entry *entry, const struct quota_client *client,
                    uint64_t now_ms)
{
    struct read_entry **list = list_of(queue, client), *other = NULL;

    assert(entry->client == NULL);
    *entry = (struct read_entry){.client = client, .expires_ms = now_ms + READ_QUEUED_MS};
    if (client->class == QUOTA_UNPRIVILEGED && *list != NULL) {
        entry->round = (*list)->round;
        DL_FOREACH (*list, other)
            if (other->round > entry->round)
                break;
            else if (quota_same_client(other->client, client))
                entry->round = other->round + 1;
    }
    DL_PREPEND_ELEM(*list, other, entry); /* At the end if 'other' is NULL. */
}

void read_queue_remove(struct read_queue *queue, struct read_entry *entry)
{
    struct read_entry **list;

    if (entry->client == NULL)
        return;
    list = list_of(queue, entry->client);
    DL_DELETE(*list, entry);
    entry->client = NULL;
}

bool read_queue_has_time(const struct read_queue *queue, uint64_t now_ms)
{
    return budget_ready_ms(&queue->time, time_rate, 1) <= now_ms;
}

struct read_entry *read_queue_next(const struct read_queue *queue, uint64_t now_ms)
{
    if (queue->turn_ms >= READ_TURN_MS)
        return NULL;
    if (queue->unprivileged != NULL && read_queue_has_time(queue, now_ms) &&
        (queue->privileged == NULL || queue->unprivileged_next))
        return queue->unprivileged;
    return queue->privileged;
}

struct read_entry *read_queue_expired(const struct read_queue *queue, uint64_t now_ms)
{
    struct read_entry *entry;

    DL_FOREACH (queue->unprivileged, entry)
        if (entry->expires_ms <= now_ms)
            return entry;
    return NULL;
}

void read_queue_charge(struct read_queue *queue, const struct quota_client *client, uint64_t begin_ms,
                       uint64_t end_ms)
{
    queue->turn_ms += end_ms - begin_ms;
    queue->unprivileged_next = client->class != QUOTA_UNPRIVILEGED;
    if (client->class == QUOTA_UNPRIVILEGED)
        budget_charge(&queue->time, time_rate, (uint32_t)(end_ms - begin_ms), end_ms);
}

uint64_t read_queue_deadline_ms(const struct read_queue *queue)
{
    if (queue->privileged != NULL)
        return 0;
    return queue->unprivileged != NULL ? budget_ready_ms(&queue->time, time_rate, 1) : UINT64_MAX;
}

void read_queue_begin_turn(struct read_queue *queue)
{
    queue->turn_ms = 0;
}
