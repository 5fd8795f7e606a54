/* SPDX-License-Identifier: Apache-2.0 */
/* The lines of a wait, for each size of a terminal, and for a log. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/rows.h"

#define NOW_MS 14200

static struct rows shop(void)
{
    struct rows rows = {.application = xstrdup("shop")};

    rows_settle(&rows, "shop-worker.service", ROW_DONE, "unchanged", 0);
    rows_wait(&rows, "shop-web@.service", "pulling\033[2J größer:1");
    rows_wait(&rows, "shop-db.service", "");
    rows_settle(&rows, "shop-db.service", ROW_DONE, "started on node1", 11900);
    rows_add_remark(&rows, "shop-db.service", "mirror on node3");
    rows_wait(&rows, "shop-mail.service", "starting");
    rows_settle(&rows, "shop-mail.service", ROW_FAILED, "failed", 3000);
    rows_wait(&rows, "shop-dump.timer", "");
    rows_wait(&rows, "shop-dump.service", "preparing");
    rows_settle(&rows, "shop-dump.service", ROW_DONE, NULL, 1000);
    return rows;
}

static const struct view {
    const char *name;
    struct rows_screen screen;
    const char *text;
} views[] = {
    {"the end",
     {0},
     "db          11s  started on node1, mirror on node3\n"
     "dump.timer  14s  waiting\n"
     "mail         3s  failed\n"
     "web         14s  pulling [2J größer:1\n"
     "worker           unchanged"},
    {"narrow",
     {.columns = 37},
     "db          11s  started on node1...\n"
     "dump.timer  14s  waiting\n"
     "mail         3s  failed\n"
     "web         14s  pulling [2J größ...\n"
     "worker           unchanged"},
    {"a title takes half of a line at most",
     {.columns = 17, .lines = 3},
     "dump....  14s...\n"
     "mail       3s...\n"
     "and 3 more: 1..."},
    {"short: failures and waits come first",
     {.lines = 4},
     "dump.timer  14s  waiting\n"
     "mail         3s  failed\n"
     "web         14s  pulling [2J größer:1\n"
     "and 2 more: 2 done"},
    {"one line", {.lines = 1}, "and 5 more: 1 failed, 2 in progress, 2 done"},
    {"colors",
     {.has_color = true},
     "\033[32mdb          11s  started on node1, mirror on node3\033[0m\n"
     "dump.timer  14s  waiting\n"
     "\033[31mmail         3s  failed\033[0m\n"
     "web         14s  pulling [2J größer:1\n"
     "worker           unchanged"},
};

static void a_view_has_its_lines(void **state)
{
    const struct view *view = *state;
    _cleanup_(rows_done) struct rows rows = shop();
    _cleanup_(strlist_done) struct strlist lines = {0};
    _cleanup_(freep) char *text = NULL;

    rows_render(&rows, NOW_MS, &view->screen, &lines);
    text = strlist_join(&lines, "\n");
    assert_string_equal(text, view->text);
}

static void the_lines_fit_each_terminal(void **state)
{
    _cleanup_(rows_done) struct rows rows = shop();

    for (size_t columns = 1; columns < 70; columns++)
        for (size_t height = 1; height < 7; height++) {
            _cleanup_(strlist_done) struct strlist lines = {0};

            rows_render(&rows, NOW_MS, &(struct rows_screen){.columns = columns, .lines = height}, &lines);
            assert_int_equal(lines.count, height < 5 ? height : 5);
            for (size_t i = 0; i < lines.count; i++)
                assert_true(text_width(lines.items[i]) < columns);
        }
}

static void a_long_step_keeps_its_cause(void **state)
{
    _cleanup_(rows_done) struct rows rows = {.application = xstrdup("shop")};
    _cleanup_(strlist_done) struct strlist lines = {0};

    rows_wait(&rows, "shop-web.service",
              "preparing: at the new copy, https://www.example.com/größer/größe responds with 500");
    rows_render(&rows, NOW_MS, &(struct rows_screen){.columns = 80}, &lines);
    assert_string_equal(lines.items[0],
                        "web  14s  preparing: at the new copy, https://www.exampl...ße responds with 500");
}

static void a_log_gets_a_line_for_a_wait_that_lasts(void **state)
{
    static const struct {
        unsigned second;
        const char *step, *line;
        bool is_last;
    } story[] = {
        {1, "pulling", "", false},
        {14, "starting", "", false},
        {15, "", "web.service after 15s: starting", false},
        {16, "checking", "", false},
        {30, "checking", "web.service after 30s: checking", false},
        {89, "checking", "", false},
        {90, "checking", "web.service after 90s: checking", false},
        {91, "checking", "", true},
        {92, "stopping", "web.service after 92s: stopping", true},
        {1200, "", "web.service after 20m: stopping", false},
    };
    _cleanup_(rows_done) struct rows rows = {0};

    rows_settle(&rows, "db.service", ROW_DONE, "unchanged", 0);
    for (size_t i = 0; i < ARRAY_SIZE(story); i++) {
        _cleanup_(strlist_done) struct strlist lines = {0};
        _cleanup_(freep) char *text = NULL;

        rows_wait(&rows, "web.service", story[i].step);
        rows_tell(&rows, story[i].second * UINT64_C(1000), story[i].is_last, &lines);
        text = strlist_join(&lines, "\n");
        assert_string_equal(text, story[i].line);
    }
}

static void many_waits_are_counted(void **state)
{
    _cleanup_(rows_done) struct rows rows = {0};
    _cleanup_(strlist_done) struct strlist lines = {0};

    for (char name[] = "a"; name[0] <= 'z'; name[0]++)
        rows_wait(&rows, name, "");
    rows_tell(&rows, ROWS_LASTING_MS, false, &lines);
    assert_int_equal(lines.count, ROWS_TOLD_MAX + 1);
    assert_string_equal(lines.items[ROWS_TOLD_MAX], "... and 21 more units");
}

int main(void)
{
    struct CMUnitTest tests[ARRAY_SIZE(views) + 4] = {
        cmocka_unit_test(the_lines_fit_each_terminal), cmocka_unit_test(a_long_step_keeps_its_cause),
        cmocka_unit_test(a_log_gets_a_line_for_a_wait_that_lasts), cmocka_unit_test(many_waits_are_counted)};

    for (size_t i = 0; i < ARRAY_SIZE(views); i++)
        tests[i + 4] = (struct CMUnitTest){
            .name = views[i].name, .test_func = a_view_has_its_lines, .initial_state = (void *)&views[i]};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
