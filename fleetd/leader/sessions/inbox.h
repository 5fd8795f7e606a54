/* SPDX-License-Identifier: Apache-2.0 */
/* The messages of one session that wait for their machine's budget (fleetd/scheduler/machine_budget.h), in
 * the order of their arrival. Reports that wait next to each other leave as one message, which costs as much
 * as one. So a busy host's reports are batched, and none is lost. Of several registrations, only the last
 * one stays. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "protocol/fleet.pb-c.h"
#include "protocol/limits.h"

/* No correct fleetd sends that much while it waits, which is half a second for each rare message. */
#define INBOX_BYTES_MAX (4 * (size_t)FRAME_MAX)

/* {0} is an empty one. */
struct inbox {
    struct inbox_item *items;
    size_t bytes;
};

/* What the message costs, in tokens. 0: it causes no proposal, journal line or plan by itself, or has another
 * budget, so it need not wait. A kind of message that is not known to be free is a rare one. */
unsigned inbox_cost(const Fleet__SessionUp *message);

/* Adds a copy of an encoded SessionUp that decodes. False: the inbox is full. */
bool inbox_add(struct inbox *inbox, const Fleet__SessionUp *message, const uint8_t *bytes, size_t size);
bool inbox_is_empty(const struct inbox *inbox);

/* Removes the oldest message, and calls 'use' with it. The inbox is not empty. */
void inbox_take(struct inbox *inbox, void (*use)(const Fleet__SessionUp *message, void *data), void *data);
void inbox_done(struct inbox *inbox);
