/* SPDX-License-Identifier: Apache-2.0 */
/* Shows the rows of a command's wait (rows.h).
 *
 * | stdout and stderr are      | during the wait             | results          |
 * |----------------------------|-----------------------------|------------------|
 * | one terminal               | the rows are redrawn        | rows, at the end |
 * | one terminal, with "dumb"  | a line for a wait that lasts | rows, at the end |
 * | anything else, or with $CI | a line for a wait that lasts | a line for each  |
 *
 * Errors and warnings are printed at once, above the rows. Each function takes NULL for a command without a
 * board. */
#pragma once

#include "fleetctl/ctl.h"
#include "fleetctl/wait/rows.h"

#define BOARD_UPDATE_MS 1000u /* A wait calls board_update() at least that often. */

struct board {
    struct rows rows;
    uint64_t begin_ms;
    bool has_rows; /* The results are rows, and not lines. */
    bool redraws, has_color;
    bool has_ended;
};

void board_init(struct board *board, const struct ctl_options *options);
void board_done(struct board *board); /* Calls board_end(). */

/* As in rows.h. */
void board_wait(struct board *board, const char *unit, const char *step);
void board_settle(struct board *board, const char *unit, enum row_state state, const char *outcome);

/* Reports a success: as the outcome of the unit's row, or else as the line of 'format' on stdout. */
void board_print_result(struct board *board, const char *unit, const char *outcome, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* The same for a further success of the unit, which is appended to its outcome. */
void board_print_remark(struct board *board, const char *unit, const char *remark, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* Whether a result would become a row. */
bool board_has_rows(const struct board *board);

void board_update(struct board *board);

/* Prints the final rows, or else the steps of the unfinished waits. Later results are lines. */
void board_end(struct board *board);
