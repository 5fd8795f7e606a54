/* SPDX-License-Identifier: Apache-2.0 */
/* The id by which the registry recognises a repeated change (docs/design/consensus.md §8).
 *
 * A client chooses it with the header "Idempotency-Key". The id is a hash of that key, the caller and the
 * whole request. So every host computes the same id for a retry, and a key never yields the result of another
 * caller or another request. A request without a key gets a random id, which only its host can repeat. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "fleetd/http/server.h"
#include "raftstore/registry/registry.h"

#define IDEMPOTENCY_KEY_MIN 16u /* In characters. The secret of a join token is derived from the id. */
#define IDEMPOTENCY_KEY_MAX 255u

struct request_id {
    uint8_t bytes[REQUEST_ID_SIZE];
    bool is_retry;          /* The client has sent the request before, and does not know the outcome. */
    uint64_t since_version; /* Of a retry: the registry had this version before the first attempt. Not 0. */
};

/* Fails with -EINVAL if a header is invalid. */
int request_id_of(const struct http_request *request, struct request_id *ret, struct err *err);
