/* SPDX-License-Identifier: Apache-2.0 */
/* The progress of a long step, on standard error. A terminal shows one line that changes. Other output gets
 * the first text, and then one every few seconds. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* All zero is the initial state. */
struct progress {
    uint64_t shown_ms; /* 0: nothing was shown. */
    bool quiet;
    bool on_screen; /* The terminal's line is not empty. */
};

void progress_show(struct progress *progress, const char *format, ...) __attribute__((format(printf, 2, 3)));
void progress_done(struct progress *progress); /* Clears the terminal's line. */
