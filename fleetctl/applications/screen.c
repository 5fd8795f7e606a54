/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/applications/screen.h"

#include <inttypes.h>
#include <stdint.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/times.h"
#include "base/utf8.h"
#include "fleetctl/applications/screen_texts.h"
#include "fleetctl/client/api.h"
#include "fleetctl/output/output.h"
#include "fleetctl/overview/problem_text.h"
#include "fleetctl/overview/problems.h"
#include "fleetctl/restore_points/words.h"

#define INDENT    13u /* Behind a label, as in "systemctl status". */
#define WIDTH_MIN 60u
#define GAP       2u

#define ERROR_LINES_MAX 3u

/* How much is said. */
struct detail {
    size_t lines;         /* For one text. */
    size_t problem_lines; /* For one problem, without its advice. */
    bool has_advice;
    size_t items; /* URLs, and lines of data. */
};

/* The first one that fits is used. */
static const struct detail details[] = {
    {6, 8, true, SIZE_MAX}, {4, 6, true, 6},  {4, 6, false, 6}, {3, 4, false, 4},
    {3, 3, false, 4},       {3, 2, false, 3}, {2, 1, false, 3}, {2, 1, false, 2},
};

struct screen {
    const json_t *status;
    const char *argument;
    size_t width;
    struct detail detail;
    size_t problems_max;
    struct strlist lines;
};

/* ---- lines ---- */

/* The size in bytes of the first 'width' characters. */
static size_t prefix_size(const char *text, size_t width)
{
    const char *end = text + strlen(text), *p = text;
    uint32_t rune;

    for (size_t i = 0; i < width && p < end; i++)
        p += utf8_rune(p, end, &rune);
    return (size_t)(p - text);
}

/* How much of the text goes into one line: whole words, unless the first one is too long. */
static size_t line_size(const char *text, size_t width)
{
    const size_t most = prefix_size(text, width);
    size_t size = most;

    while (size > 0 && text[size] != ' ' && text[size] != '\0')
        size--;
    return size > 0 ? size : most;
}

/* Wraps the text behind 'head', and cuts it after 'max' lines. Takes over 'text'. */
static void add_text(struct screen *screen, const char *head, char *text, size_t max)
{
    const size_t indent = text_width(head),
                 width = screen->width - MIN(indent, screen->width - WIDTH_MIN / 4);
    const char *rest = text;

    utf8_make_plain(text);
    for (size_t i = 0; i < max && (i == 0 || rest[0] != '\0'); i++) {
        const bool is_cut = i + 1 == max && text_width(rest) > width;
        const size_t size = line_size(rest, width - is_cut);

        strlist_take(&screen->lines, xasprintf("%*s%.*s%s", (int)(i == 0 ? 0 : indent), i == 0 ? head : "",
                                               (int)size, rest, is_cut ? "…" : ""));
        rest += size + strspn(rest + size, " ");
    }
    free(text);
}

/* With the label "", the text continues the field before it. */
static void add_field(struct screen *screen, const char *label, char *text, size_t max)
{
    _cleanup_(freep) char *head = xasprintf("%*s%c ", (int)INDENT - 2, label, label[0] != '\0' ? ':' : ' ');

    add_text(screen, head, text, max);
}

static void add_list(struct screen *screen, const char *label, const struct strlist *texts,
                     const char *command)
{
    const size_t shown = texts->count <= screen->detail.items ? texts->count : screen->detail.items - 1;

    for (size_t i = 0; i < shown; i++)
        add_field(screen, i == 0 ? label : "", xstrdup(texts->items[i]), screen->detail.lines - 1);
    if (shown < texts->count)
        add_field(screen, "", xasprintf("and %zu more (fleetctl %s)", texts->count - shown, command), 1);
}

/* ---- the parts ---- */

static void add_site(struct screen *screen)
{
    _cleanup_(strlist_done) struct strlist urls = {0};
    _cleanup_(freep) char *head = xasprintf("%s ", screen_dot(screen->status));

    add_text(screen, head, screen_headline(screen->status), MIN(screen->detail.lines - 1, 2));
    screen_add_urls(screen->status, &urls);
    add_list(screen, urls.count > 1 ? "URLs" : "URL", &urls, "list-applications");
}

static void add_release(struct screen *screen)
{
    const json_t *release = json_object_get(screen->status, "release"),
                 *good = json_object_get(screen->status, "lastGoodRelease"),
                 *error = json_object_get(screen->status, "lastError");
    const char *reason = ctl_api_text(release, "reason");

    if (release != NULL)
        add_field(screen, "Release", screen_release(release), 2);
    if (reason[0] != '\0' && !streq(ctl_api_text(release, "verdict"), "done"))
        add_field(screen, "Why", xstrdup(reason), screen->detail.lines);
    if (error != NULL) {
        add_field(screen, "Last error", xstrdup(ctl_api_text(error, "text")),
                  MIN(screen->detail.lines - 1, ERROR_LINES_MAX));
        add_field(screen, "", xstrdup(ctl_api_text(error, "command")), 2);
    }
    if (good != NULL)
        add_field(screen, "Last good", screen_release(good), MIN(screen->detail.lines - 1, 2));
}

static void add_restore_point(struct screen *screen)
{
    const json_t *point = json_object_get(screen->status, "restorePoint");
    _cleanup_(freep) char *state = point != NULL ? point_words_state(point, wall_ms()) : NULL,
                          *obstacle = NULL;

    if (point == NULL)
        return;
    if (ctl_api_flag(point, "open")) {
        add_field(screen, "Update", TAKE_PTR(state), screen->detail.lines);
        return;
    }
    add_field(screen, "Rollback", xasprintf("to the restore point %s", state), 2);
    if (!point_has_outcome(point, "failed"))
        return;
    obstacle = point_words_obstacle(point);
    add_field(screen, "", xasprintf("not by itself, because %s", obstacle), screen->detail.lines);
    add_field(screen, "", xasprintf("fleetctl rollback --with-state %s", screen->argument), 2);
}

static void add_survival(struct screen *screen)
{
    const char *summary = ctl_api_text(json_object_get(screen->status, "survival"), "summary");

    if (summary[0] != '\0')
        add_field(screen, "Host loss", xstrdup(summary), screen->detail.lines);
}

static void add_data(struct screen *screen)
{
    _cleanup_(strlist_done) struct strlist rows = {0};

    screen_add_data(screen->status, &rows);
    add_list(screen, "Data", &rows, "list-mirrors");
}

/* Only the last column is cut. */
static void add_services(struct screen *screen)
{
    _cleanup_(strlist_done) struct strlist cells = {0};
    size_t widths[SCREEN_COLUMNS] = {0};
    const uint64_t left_out = ctl_api_count(screen->status, "servicesLeftOut");

    screen_add_service_cells(screen->status, &cells);
    for (size_t i = 0; i < cells.count; i++) {
        utf8_make_plain(cells.items[i]);
        widths[i % SCREEN_COLUMNS] = MAX(widths[i % SCREEN_COLUMNS], text_width(cells.items[i]));
    }
    strlist_add(&screen->lines, "");
    for (size_t row = 0; row < cells.count; row += SCREEN_COLUMNS) {
        _cleanup_(strbuf_done) struct strbuf head = {0};
        char *const *cell = cells.items + row;
        char *line;

        for (size_t i = 0; i + 1 < SCREEN_COLUMNS; i++)
            strbuf_addf(&head, "%*s%s%*s", i == 0 ? (int)GAP : 0, "", cell[i],
                        (int)(widths[i] - text_width(cell[i]) + GAP), "");
        add_text(screen, head.text, xstrdup(cell[SCREEN_COLUMNS - 1]), 1);
        line = screen->lines.items[screen->lines.count - 1];
        for (size_t size = strlen(line); size > 0 && line[size - 1] == ' ';)
            line[--size] = '\0';
    }
    if (left_out > 0)
        add_text(screen, "  ", xasprintf("and %" PRIu64 " more", left_out), 1);
    strlist_add(&screen->lines, "");
}

/* A command that is wrapped is hard to copy, so the problem's name and age make room for it. */
static void add_advice(struct screen *screen, const json_t *problem)
{
    _cleanup_(freep) char *whole = problem_advice_text(problem);

    if (INDENT + text_width(whole) <= screen->width)
        add_field(screen, "", TAKE_PTR(whole), 1);
    else
        add_field(screen, "", xasprintf("try: %s", ctl_api_text(problem, "advice")), 3);
}

/* Outages, then their causes, then the rest. */
static json_t *ordered_problems(const json_t *list)
{
    _cleanup_(json_decrefp) json_t *causes = json_array(), *rest = json_array();
    json_t *ordered = json_array();

    JSON_FOREACH (problem, list) {
        if (json_object_get(problem, "causes") != NULL)
            json_array_append(ordered, (json_t *)problem);
        else
            json_array_append(problem_is_cause(list, problem) ? causes : rest, (json_t *)problem);
    }
    json_array_extend(ordered, causes);
    json_array_extend(ordered, rest);
    return ordered;
}

static void add_problems(struct screen *screen)
{
    _cleanup_(json_decrefp) json_t *problems = ordered_problems(json_object_get(screen->status, "problems"));
    const size_t shown = MIN(json_array_size(problems), screen->problems_max);
    const uint64_t more =
        json_array_size(problems) - shown + ctl_api_count(screen->status, "problemsLeftOut");

    for (size_t i = 0; i < shown; i++) {
        const json_t *problem = json_array_get(problems, i);

        add_field(screen, problem_is_cause(problems, problem) ? "Cause" : problem_label(problem),
                  problem_text(problem), screen->detail.problem_lines);
        if (screen->detail.has_advice && ctl_api_text(problem, "advice")[0] != '\0')
            add_advice(screen, problem);
    }
    if (more > 0)
        add_field(screen, "", xasprintf("and %" PRIu64 " more problems (fleetctl status)", more), 1);
}

static void add_former_hosts(struct screen *screen)
{
    _cleanup_(strbuf_done) struct strbuf names = {0};

    JSON_FOREACH (host, json_object_get(screen->status, "formerHosts"))
        strbuf_addf(&names, "%s%s", names.size > 0 ? ", " : "", json_string_value(host) ?: "");
    if (names.size > 0)
        add_field(screen, "Note",
                  xasprintf("the exit status is 1, because old copies may still run on a lost host: %s",
                            names.text),
                  2);
}

static void draw(struct screen *screen)
{
    strlist_done(&screen->lines);
    add_site(screen);
    add_release(screen);
    add_restore_point(screen);
    add_survival(screen);
    add_data(screen);
    add_services(screen);
    add_problems(screen);
    add_former_hosts(screen);
    add_field(screen, "More",
              xasprintf("fleetctl status --full %s; fleetctl journal %s", screen->argument, screen->argument),
              2);
}

char *application_screen(const json_t *status, const char *argument, size_t width)
{
    const size_t services = json_array_size(json_object_get(status, "services"));
    const size_t lines_max = SCREEN_LINES + (services > SCREEN_SERVICES ? services - SCREEN_SERVICES : 0);
    struct screen screen = {
        .status = status,
        .argument = argument,
        .width = MAX(width, WIDTH_MIN),
        .problems_max = MIN(json_array_size(json_object_get(status, "problems")), lines_max),
    };
    _cleanup_(freep) char *text = NULL;

    for (size_t i = 0; i < ARRAY_SIZE(details) && (i == 0 || screen.lines.count > lines_max); i++) {
        screen.detail = details[i];
        draw(&screen);
    }
    while (screen.lines.count > lines_max && screen.problems_max > 1) {
        screen.problems_max--;
        draw(&screen);
    }
    text = strlist_join(&screen.lines, "\n");
    strlist_done(&screen.lines);
    return xasprintf("%s\n", text);
}
