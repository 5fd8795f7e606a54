/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when the leader computes the response to a read, which may take tens of milliseconds. Pure.
 *
 * Reads get READ_TURN_MS in one turn of the event loop, so heartbeats and Raft are served in between.
 * Unprivileged clients together get half of the leader's time, and take turns with each other and with
 * privileged clients. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/budget.h"
#include "fleetd/security/quota.h"

#define READ_TURN_MS 20u
/* An unprivileged read expires after this time in the queue, before its host gives up (ROUTER_READ_MS). */
#define READ_QUEUED_MS 2000u

/* Part of a request. */
struct read_entry {
    const struct quota_client *client; /* Borrowed. NULL: the entry is not queued. */
    uint64_t round, expires_ms;
    struct read_entry *prev, *next;
};

/* {0} is a new one. */
struct read_queue {
    struct read_entry *privileged;   /* The oldest first. */
    struct read_entry *unprivileged; /* Ordered by round. A client has one entry in each round. */
    bool unprivileged_next;
    uint64_t turn_ms;   /* Spent in this turn. */
    struct budget time; /* Of unprivileged clients, in milliseconds. */
};

void read_queue_add(struct read_queue *queue, struct read_entry *entry, const struct quota_client *client,
                    uint64_t now_ms);
void read_queue_remove(struct read_queue *queue, struct read_entry *entry); /* It need not be queued. */

/* The entry to serve now, or one that has expired. NULL if there is none. It stays in the queue. */
struct read_entry *read_queue_next(const struct read_queue *queue, uint64_t now_ms);
struct read_entry *read_queue_expired(const struct read_queue *queue, uint64_t now_ms);

/* Whether unprivileged clients have time left, for work that cannot be queued. */
bool read_queue_has_time(const struct read_queue *queue, uint64_t now_ms);

/* Records the time of work for this client, queued or not. */
void read_queue_charge(struct read_queue *queue, const struct quota_client *client, uint64_t begin_ms,
                       uint64_t end_ms);

/* When to call read_queue_begin_turn() and serve the queue. UINT64_MAX: it is empty. */
uint64_t read_queue_deadline_ms(const struct read_queue *queue);
void read_queue_begin_turn(struct read_queue *queue);
