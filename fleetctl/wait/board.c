/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/board.h"

#include <stdarg.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/output/live_lines.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/terminal.h"

void board_init(struct board *board, const struct ctl_options *options)
{
    const char *kind = getenv("TERM") ?: "", *no_color = getenv("NO_COLOR") ?: "";
    /* Many CI systems give a script a terminal, and keep all that is written to it. */
    const bool is_watched = output_is_seen_together() && getenv("CI") == NULL;

    *board = (struct board){.begin_ms = now_ms()};
    board->has_rows = is_watched && options->output == OUTPUT_TEXT && !options->no_block;
    board->redraws = board->has_rows && kind[0] != '\0' && !streq(kind, "dumb");
    board->has_color = board->redraws && no_color[0] == '\0';
}

void board_done(struct board *board)
{
    board_end(board);
    rows_done(&board->rows);
}

static bool is_open(const struct board *board)
{
    return board != NULL && !board->has_ended;
}

bool board_has_rows(const struct board *board)
{
    return is_open(board) && board->has_rows;
}

static uint64_t elapsed_ms(const struct board *board)
{
    return now_ms() - board->begin_ms;
}

void board_wait(struct board *board, const char *unit, const char *step)
{
    if (is_open(board))
        rows_wait(&board->rows, unit, step);
}

void board_settle(struct board *board, const char *unit, enum row_state state, const char *outcome)
{
    if (is_open(board))
        rows_settle(&board->rows, unit, state, outcome, elapsed_ms(board));
}

static void __attribute__((format(printf, 2, 0)))
print_unless_row(const struct board *board, const char *format, va_list ap)
{
    _cleanup_(freep) char *line = xvasprintf(format, ap);

    if (!board_has_rows(board))
        print_line("%s", line);
}

void board_print_result(struct board *board, const char *unit, const char *outcome, const char *format, ...)
{
    va_list ap;

    board_settle(board, unit, ROW_DONE, outcome);
    va_start(ap, format);
    print_unless_row(board, format, ap);
    va_end(ap);
}

void board_print_remark(struct board *board, const char *unit, const char *remark, const char *format, ...)
{
    va_list ap;

    if (is_open(board))
        rows_add_remark(&board->rows, unit, remark);
    va_start(ap, format);
    print_unless_row(board, format, ap);
    va_end(ap);
}

static void tell(struct board *board, bool is_last)
{
    _cleanup_(strlist_done) struct strlist lines = {0};

    rows_tell(&board->rows, elapsed_ms(board), is_last, &lines);
    for (size_t i = 0; i < lines.count; i++)
        print_error("%s", lines.items[i]);
}

void board_update(struct board *board)
{
    _cleanup_(strlist_done) struct strlist lines = {0};
    struct rows_screen screen = {0};

    if (!is_open(board))
        return;
    terminal_size(&screen.lines, &screen.columns);
    if (!board->redraws || screen.lines < 2 || !live_lines_may_draw()) {
        tell(board, false);
        return;
    }
    screen.lines--; /* For the cursor. */
    screen.has_color = board->has_color;
    rows_render(&board->rows, elapsed_ms(board), &screen, &lines);
    live_lines_draw(&lines);
}

void board_end(struct board *board)
{
    _cleanup_(strlist_done) struct strlist lines = {0};

    if (!is_open(board))
        return;
    board->has_ended = true;
    if (!board->has_rows) {
        tell(board, true);
        return;
    }
    rows_render(&board->rows, elapsed_ms(board), &(struct rows_screen){.has_color = board->has_color},
                &lines);
    live_lines_erase();
    for (size_t i = 0; i < lines.count; i++)
        puts(lines.items[i]);
    (void)fflush(stdout);
}
