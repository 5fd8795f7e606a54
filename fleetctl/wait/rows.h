/* SPDX-License-Identifier: Apache-2.0 */
/* What a command that waits shows of its units: a row for each on a terminal, and elsewhere a line for a wait
 * that lasts. Pure; board.h prints the lines. All times count from the beginning of the wait.
 *
 *     db      11s  started on node1, mirror on node3
 *     web      8s  1 of 3 healthy; web@2: it must run for 10s to count as healthy
 *     worker       unchanged */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/name_map.h"
#include "base/str.h"

/* A wait lasts if it is longer than a start with the default UpdateWatchSec=. */
#define ROWS_LASTING_MS 15000u
#define ROWS_REPEAT_MS  60000u /* For a step that stays the same: CI systems end a job that is silent. */
#define ROWS_TOLD_MAX   5u     /* Lines at a time. */

/* If the terminal is too short, the first ones are shown. */
enum row_state { ROW_FAILED, ROW_WAITING, ROW_DONE, ROW_STATE_COUNT };

/* All zero is an empty one. */
struct rows {
    struct name_map by_unit;
    char *application; /* The rows' titles lack this prefix of the units; NULL: none. */
};

struct rows_screen {
    size_t columns, lines; /* 0: no limit. */
    bool has_color;
};

void rows_done(struct rows *rows);

/* The command waits for the unit. 'step' says for what; "" keeps the last one. */
void rows_wait(struct rows *rows, const char *unit, const char *step);

/* The wait has ended, or there was none. With 'outcome' NULL, the row keeps its last one; a row without any
 * is not shown. */
void rows_settle(struct rows *rows, const char *unit, enum row_state state, const char *outcome,
                 uint64_t now_ms);

/* Appends to the outcome. */
void rows_add_remark(struct rows *rows, const char *unit, const char *remark);

/* The unit's title. The caller owns it. */
char *rows_title(const struct rows *rows, const char *unit);

/* Adds the lines of a terminal, as plain text except for the colors. */
void rows_render(const struct rows *rows, uint64_t now_ms, const struct rows_screen *screen,
                 struct strlist *lines);

/* Adds a line for each wait that lasts and is due for one. 'is_last': for each step that has had no line. */
void rows_tell(struct rows *rows, uint64_t now_ms, bool is_last, struct strlist *lines);
