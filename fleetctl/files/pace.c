/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/pace.h"

#include <sys/param.h>

#include "base/cleanup.h"
#include "protocol/upload_limits.h"

#define PIECE_LEAST   ((size_t)1024 * 1024)
#define DOUBLINGS_MAX 2u
#define PIECE_MS      5000u /* A longer request would endanger the reservation, which lasts 30 s. */
#define MEMORY_BYTES  (16 * PIECE_LEAST)
#define STEP_UP_AFTER 16u /* Pieces. The computer may have been busy only for a moment. */

/* A small computer compresses at each level about as fast as its link could send the file as it is. */
static const struct {
    uint64_t below_bytes_per_ms;
    int level;
} levels[] = {{UINT64_MAX, 0}, {50000, 3}, {5000, 9}};

/* One piece is taken to have travelled in no time. So a request without bytes tells a far host from a near
 * one, and the noise of small requests is not taken for a slow link. */
static uint64_t bytes_per_ms(const struct pace *pace)
{
    return (pace->bytes + PIECE_LEAST) / MAX(pace->link_ms, 1);
}

static size_t piece_size(const struct pace *pace)
{
    return pace->is_limited ? PIECE_LEAST : MIN(PIECE_LEAST << pace->doublings, UPLOAD_BYTES_MAX);
}

static void adapt_size(struct pace *pace, const struct pace_sample *sample)
{
    if (sample->took_ms > PIECE_MS)
        pace->doublings = 0;
    else if (sample->bytes * PIECE_MS >= 2 * piece_size(pace) * MAX(sample->took_ms, 1))
        pace->doublings = MIN(pace->doublings + 1, DOUBLINGS_MAX);
}

/* A level must be quicker than the link would be with the next lower one. Level 3 makes about a tenth more
 * bytes than level 9, and needs time, too. */
static void adapt_level(struct pace *pace, const struct pace_sample *sample)
{
    const bool is_highest = sample->level == levels[ARRAY_SIZE(levels) - 1].level;
    const size_t other_bytes = is_highest ? sample->bytes + sample->bytes / 4 : sample->file_bytes;

    if (sample->compress_ms > MAX(other_bytes, PIECE_LEAST) / MAX(bytes_per_ms(pace), 1)) {
        pace->barred = MAX(pace->barred, is_highest ? 1u : 2u);
        pace->pieces_since = 0;
    } else if (pace->barred > 0 && ++pace->pieces_since == STEP_UP_AFTER) {
        pace->barred--;
        pace->pieces_since = 0;
    }
}

void pace_add(struct pace *pace, const struct pace_sample *sample)
{
    if (pace->bytes > MEMORY_BYTES) {
        pace->bytes /= 2;
        pace->link_ms /= 2;
    }
    pace->bytes += sample->bytes;
    pace->link_ms += sample->took_ms - MIN(sample->host_ms, sample->took_ms);
    adapt_size(pace, sample);
    adapt_level(pace, sample);
}

struct pace_choice pace_choose(const struct pace *pace)
{
    size_t row = 0;

    while (row + 1 + pace->barred < ARRAY_SIZE(levels) &&
           bytes_per_ms(pace) < levels[row + 1].below_bytes_per_ms)
        row++;
    return (struct pace_choice){.level = levels[row].level,
                                .bytes_max = row > 0 ? piece_size(pace) : PIECE_LEAST};
}

bool pace_limit(struct pace *pace, size_t bytes)
{
    pace->is_limited = true;
    return bytes > PIECE_LEAST;
}

void pace_forget(struct pace *pace)
{
    *pace = (struct pace){.is_limited = pace->is_limited};
}
