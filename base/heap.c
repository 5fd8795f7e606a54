/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/heap.h"

#include <malloc.h>

/* M_MMAP_THRESHOLD and M_TRIM_THRESHOLD of mallopt(3). */
#define MAP_BYTES          (256 * 1024)
#define TRIM_BYTES         (128 * 1024)
#define KEEPING_MAP_BYTES  (4 * 1024 * 1024)
#define KEEPING_TRIM_BYTES (16 * 1024 * 1024)

#define KEEPING_TICKS 5u

static unsigned ticks_left;

/* libraft reads whole segments of 8 MiB at the start. Without fixed thresholds, glibc would take that for the
 * usual size from then on, and keep the memory. */
void heap_init(void)
{
    mallopt(M_MMAP_THRESHOLD, MAP_BYTES);
    mallopt(M_TRIM_THRESHOLD, TRIM_BYTES);
}

void heap_keep_blocks(void)
{
    if (ticks_left == 0) {
        mallopt(M_MMAP_THRESHOLD, KEEPING_MAP_BYTES);
        mallopt(M_TRIM_THRESHOLD, KEEPING_TRIM_BYTES);
    }
    ticks_left = KEEPING_TICKS;
}

void heap_tick(void)
{
    if (ticks_left == 0 || --ticks_left > 0)
        return;
    heap_init();
    malloc_trim(0);
}
