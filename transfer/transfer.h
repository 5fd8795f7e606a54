/* SPDX-License-Identifier: Apache-2.0 */
/* The two ends of a move's stream, which is standard input. The receiver begins with its boot id. Then the
 * sender gives orders, and the receiver answers each one. */
#pragma once

#include <stddef.h>

#include "fleetd/worker/move/progress.h"
#include "transfer/site.h"
#include "transfer/trees/scan.h"

void transfer_publish(const struct transfer_progress *progress);

/* 'is_last': nothing may write to the data. After a success, the receiver's copy is SITE_COMPLETE. */
int transfer_send(struct site *sites, size_t count, bool is_last, struct err *err);
int transfer_receive(struct site *sites, size_t count, struct err *err);

/* The same for a round of a mirror: the sites' shadows go into the directories 'slot'. 'salt' is for the
 * sender's stamps of that slot. 'digest' is NULL unless the sender has backlogs; it follows the slot's
 * changes. */
int transfer_send_shadows(struct site *sites, size_t count, const char *slot,
                          char ret_salt[static SCAN_SALT_SIZE], struct err *err);
int transfer_receive_slot(struct site *sites, size_t count, const char *slot, const char *salt,
                          uint64_t *digest, struct err *err);

/* Write to the stream, and read from it. */
int transfer_put(const void *bytes, size_t size, struct err *err);
int transfer_get(void *bytes, size_t size, struct err *err);
