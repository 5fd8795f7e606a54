/* SPDX-License-Identifier: Apache-2.0 */
/* The names by which fleetctl, fleetd and the relay find a job's pipe (docs/design/streams.md). The unit
 * files fleet-pipe@.service and fleet-pipe-once@.service in data/ have the same names. */
#pragma once

#include <stdbool.h>
#include <string.h>

#define PIPE_UNIT_PREFIX      "fleet-pipe@"
#define PIPE_ONCE_UNIT_PREFIX "fleet-pipe-once@"
#define PIPE_DIRECTORY        "/run/fleet-pipe" /* Each relay has the subdirectory ID. */
#define PIPE_SOCKET           "socket"

#define PIPE_ID_BYTES 16 /* Random bytes of an id, and of a key. Both are written as hex digits. */
#define PIPE_ID_SIZE  (2 * PIPE_ID_BYTES + 1)

/* A few requests of each machine may carry this many bytes, instead of PIPE_CHUNK_MAX (limits.h). */
#define PIPE_BULK_MAX          (1024u * 1024)
#define PIPE_BULK_REQUESTS_MAX 4u

#define PIPE_WAIT_MS_MAX 30000u

/* Of the bodies of POST /pipe: a line of JSON, and then bytes. */
#define PIPE_CONTENT_TYPE "application/octet-stream"

static inline bool pipe_id_is_valid(const char *id)
{
    return strlen(id) == PIPE_ID_SIZE - 1 && strspn(id, "0123456789abcdef") == PIPE_ID_SIZE - 1;
}
