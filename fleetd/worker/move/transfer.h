/* SPDX-License-Identifier: Apache-2.0 */
/* The two ends of a move's stream, which is standard input. The receiver begins with its boot id. Then the
 * sender gives orders, and the receiver answers each one. */
#pragma once

#include <stddef.h>

#include "fleetd/worker/move/site.h"

/* The sender keeps this at the beginning of its standard output. */
struct transfer_progress {
    uint64_t pass, done_bytes, total_bytes;
};

/* 'is_last': nothing may write to the data. After a success, the receiver's copy is SITE_COMPLETE. */
int transfer_send(struct site *sites, size_t count, bool is_last, struct err *err);
int transfer_receive(struct site *sites, size_t count, struct err *err);
