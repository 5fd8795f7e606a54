/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/rows.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "fleetctl/output/output.h"
#include "units/short_name.h"

#define TEXT_MAX    1000u /* Bytes of a step or an outcome. */
#define TIME_WIDTH  4u    /* "999s" */
#define CUT_MARK    "..."
#define CAUSE_WIDTH 20u /* The end of a long step, if the line has three times that width. */
#define COLOR_RED   "\033[31m"
#define COLOR_GREEN "\033[32m"
#define COLOR_OFF   "\033[0m"

struct row {
    enum row_state state;
    char *step, *outcome; /* NULL: it has none yet. */
    bool has_waited;      /* For its outcome. Only then does that have a time. */
    uint64_t end_ms;
    uint64_t told_ms; /* Of its last line in rows_tell(). */
    bool is_step_told;
};

static void row_done(void *data)
{
    struct row *row = data;

    free(row->step);
    free(row->outcome);
}

void rows_done(struct rows *rows)
{
    name_map_done(&rows->by_unit, row_done);
    free(TAKE_PTR(rows->application));
}

static void set_text(char **text, const char *value)
{
    free(*text);
    *text = utf8_plain(value, TEXT_MAX);
}

void rows_wait(struct rows *rows, const char *unit, const char *step)
{
    struct row *row = NAME_MAP_ENSURE(&rows->by_unit, unit, struct row);
    _cleanup_(freep) char *before = xstrdup(row->step ?: "");

    row->state = ROW_WAITING;
    row->has_waited = row->has_waited || row->outcome == NULL;
    if (step[0] == '\0')
        return;
    set_text(&row->step, step);
    row->is_step_told = row->is_step_told && streq(before, row->step);
}

void rows_settle(struct rows *rows, const char *unit, enum row_state state, const char *outcome,
                 uint64_t now_ms)
{
    struct row *row = NAME_MAP_ENSURE(&rows->by_unit, unit, struct row);

    assert(state != ROW_WAITING);
    if (row->state == ROW_WAITING)
        row->end_ms = now_ms;
    row->state = state;
    free(TAKE_PTR(row->step));
    if (outcome != NULL)
        set_text(&row->outcome, outcome);
}

void rows_add_remark(struct rows *rows, const char *unit, const char *remark)
{
    struct row *row = name_map_get(&rows->by_unit, unit);
    _cleanup_(freep) char *text = NULL;

    if (row == NULL || row->outcome == NULL) {
        rows_settle(rows, unit, ROW_DONE, remark, 0);
        return;
    }
    text = xasprintf("%s, %s", row->outcome, remark);
    set_text(&row->outcome, text);
}

char *rows_title(const struct rows *rows, const char *unit)
{
    char *title = unit_short_name(unit, rows->application ?: "");

    utf8_make_plain(title);
    return title;
}

/* "8s", "125s", "17m". The caller owns it. */
static char *time_text(uint64_t ms)
{
    const uint64_t seconds = ms / 1000;

    return seconds < 1000 ? xasprintf("%" PRIu64 "s", seconds) : xasprintf("%" PRIu64 "m", seconds / 60);
}

/* ---- on a terminal ---- */

struct shown_row {
    const struct row *row;
    char *title;
};

static int compare_titles(const void *a, const void *b)
{
    const struct shown_row *x = a, *y = b;

    return strverscmp(x->title, y->title) ?: strcmp(name_map_name(x->row), name_map_name(y->row));
}

/* Returns at most 'width' characters. The caller owns them. */
static char *cut(const char *text, size_t width)
{
    const char *mark = width > 2 * strlen(CUT_MARK) ? CUT_MARK : "", *end = text;
    uint32_t rune;

    if (text_width(text) <= width)
        return xstrdup(text);
    for (size_t i = 0; i < width - strlen(mark); i++)
        end += utf8_rune(end, text + strlen(text), &rune);
    return xasprintf("%.*s%s", (int)(end - text), text, mark);
}

/* A step ends with its cause, such as the status of a URL. So its row loses the middle. */
static char *cut_waiting(const char *text, size_t width)
{
    _cleanup_(freep) char *start = NULL;
    const char *cause = text;
    uint32_t rune;

    if (text_width(text) <= width || width / 3 < CAUSE_WIDTH)
        return cut(text, width);
    for (size_t left = text_width(text); left > CAUSE_WIDTH; left--)
        cause += utf8_rune(cause, cause + strlen(cause), &rune);
    start = cut(text, width - CAUSE_WIDTH);
    return xasprintf("%s%s", start, cause);
}

static const char *color_of(const struct row *row)
{
    if (row->state == ROW_FAILED)
        return COLOR_RED;
    return row->state == ROW_DONE && row->has_waited ? COLOR_GREEN : NULL;
}

/* The last column stays free, because some terminals wrap as soon as it is filled. */
static size_t line_width(const struct rows_screen *screen)
{
    return screen->columns == 0 ? SIZE_MAX : screen->columns - 1;
}

static char *render_row(const struct shown_row *shown, size_t title_width, bool has_times, uint64_t now_ms,
                        const struct rows_screen *screen)
{
    const struct row *row = shown->row;
    const bool waits = row->state == ROW_WAITING;
    const char *color = screen->has_color ? color_of(row) : NULL;
    _cleanup_(freep) char *title = cut(shown->title, title_width), *line = NULL,
                          *time = (waits || row->has_waited) ? time_text(waits ? now_ms : row->end_ms)
                                                             : xstrdup("");
    _cleanup_(strbuf_done) struct strbuf whole = {0};

    strbuf_addf(&whole, "%s%*s", title, (int)(title_width - text_width(title)), "");
    if (has_times)
        strbuf_addf(&whole, " %*s", (int)TIME_WIDTH, time);
    strbuf_addf(&whole, "  %s", waits ? (row->step ?: "waiting") : row->outcome);
    line = waits ? cut_waiting(whole.text, line_width(screen)) : cut(whole.text, line_width(screen));
    return color != NULL ? xasprintf("%s%s" COLOR_OFF, color, line) : TAKE_PTR(line);
}

static char *render_rest(const size_t hidden[static ROW_STATE_COUNT], const struct rows_screen *screen)
{
    static const char *const words[ROW_STATE_COUNT] = {
        [ROW_FAILED] = "failed", [ROW_WAITING] = "in progress", [ROW_DONE] = "done"};
    _cleanup_(strbuf_done) struct strbuf line = {0};
    const char *separator = ":";

    strbuf_addf(&line, "and %zu more", hidden[ROW_FAILED] + hidden[ROW_WAITING] + hidden[ROW_DONE]);
    for (enum row_state state = 0; state < ROW_STATE_COUNT; state++) {
        if (hidden[state] == 0)
            continue;
        strbuf_addf(&line, "%s %zu %s", separator, hidden[state], words[state]);
        separator = ",";
    }
    return cut(line.text, line_width(screen));
}

void rows_render(const struct rows *rows, uint64_t now_ms, const struct rows_screen *screen,
                 struct strlist *lines)
{
    _cleanup_(freep) struct shown_row *all = xcalloc(name_map_count(&rows->by_unit), sizeof *all);
    size_t count = 0, title_width = 0, room, hidden[ROW_STATE_COUNT] = {0}, places[ROW_STATE_COUNT];
    bool has_times = false, is_cut;

    NAME_MAP_FOREACH (struct row, row, &rows->by_unit) {
        if (row->state != ROW_WAITING && row->outcome == NULL)
            continue;
        all[count] = (struct shown_row){row, rows_title(rows, name_map_name(row))};
        title_width = MAX(title_width, text_width(all[count].title));
        has_times = has_times || row->has_waited || row->state == ROW_WAITING;
        hidden[row->state]++;
        count++;
    }
    qsort(all, count, sizeof *all, compare_titles);
    title_width = MIN(title_width, line_width(screen) / 2);
    is_cut = screen->lines > 0 && count > screen->lines;
    room = is_cut ? screen->lines - 1 : count;
    for (enum row_state state = 0; state < ROW_STATE_COUNT; state++) {
        places[state] = MIN(room, hidden[state]);
        hidden[state] -= places[state];
        room -= places[state];
    }
    for (size_t i = 0; i < count; i++) {
        if (places[all[i].row->state] > 0) {
            places[all[i].row->state]--;
            strlist_take(lines, render_row(&all[i], title_width, has_times, now_ms, screen));
        }
        free(all[i].title);
    }
    if (is_cut)
        strlist_take(lines, render_rest(hidden, screen));
}

/* ---- elsewhere ---- */

static bool is_due(const struct row *row, uint64_t now_ms, bool is_last)
{
    if (row->state != ROW_WAITING)
        return false;
    if (is_last)
        return row->step != NULL && !row->is_step_told;
    return now_ms - row->told_ms >= (row->is_step_told ? ROWS_REPEAT_MS : ROWS_LASTING_MS);
}

void rows_tell(struct rows *rows, uint64_t now_ms, bool is_last, struct strlist *lines)
{
    _cleanup_(freep) char *time = time_text(now_ms);
    size_t count = 0;

    NAME_MAP_FOREACH (struct row, row, &rows->by_unit) {
        if (!is_due(row, now_ms, is_last))
            continue;
        row->told_ms = now_ms;
        row->is_step_told = true;
        if (count++ < ROWS_TOLD_MAX)
            strlist_take(lines,
                         xasprintf("%s after %s: %s", name_map_name(row), time, row->step ?: "waiting"));
    }
    if (count > ROWS_TOLD_MAX)
        strlist_take(lines, xasprintf("... and %zu more units", count - ROWS_TOLD_MAX));
}
