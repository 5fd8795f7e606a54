/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses how the next piece of an upload travels, from what the earlier requests have taken. A slow link
 * gets compressed pieces, and large ones, because it is idle for a round trip after each. A fast link gets
 * the file as it is, because compression would take longer than it saves. Pure. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* All zero is the state before the first request. */
struct pace {
    uint64_t bytes, link_ms; /* Sums over the latest requests. */
    unsigned doublings;      /* Of a piece's size. */
    unsigned barred;         /* So many of the highest levels, for which this computer was too slow. */
    unsigned pieces_since;   /* That it was. */
    bool is_limited;         /* A large piece was refused, so pieces do not grow. */
};

struct pace_sample {
    size_t bytes;         /* That have travelled. */
    size_t file_bytes;    /* That they stand for. */
    uint64_t took_ms;     /* From the request to its response. */
    uint64_t host_ms;     /* The host's own part of that, which compression would not shorten. */
    int level;            /* With which the piece was made. */
    uint64_t compress_ms; /* To read and compress it. */
};

struct pace_choice {
    int level;        /* Of zstd; 0: no compression. */
    size_t bytes_max; /* That may travel in one request. */
};

void pace_add(struct pace *pace, const struct pace_sample *sample);
struct pace_choice pace_choose(const struct pace *pace);

/* Limits all further pieces to 1 MiB, the size that versions before 3.3.0 send. Call it when fleetd or a
 * reverse proxy has refused a request body of 'bytes' with HTTP status 413 (Content Too Large). Returns
 * whether the limit is below 'bytes', so that a retry can succeed. */
bool pace_limit(struct pace *pace, size_t bytes);

/* Forgets the measurements, but not the limit. */
void pace_forget(struct pace *pace);
