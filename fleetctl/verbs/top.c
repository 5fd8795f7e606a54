/* SPDX-License-Identifier: Apache-2.0 */
/* top: what machines and units reserve and use, again and again on a terminal, or once. */
#include <config.h>

#include <ctype.h>
#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "fleetctl/labels.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/terminal.h"
#include "fleetctl/verbs.h"
#include "fleetctl/verbs/top_table.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/retry.h"

#define DELAY_MS 3000u /* As top(1). */
#define KEYS     "Keys: P CPU, M memory, T time, N name, R reverse, q quit"

static uint64_t delay_of(const struct ctl *ctl)
{
    return ctl->options.delay_ms > 0 ? ctl->options.delay_ms : DELAY_MS;
}

static int read_machines(struct ctl *ctl, json_t **ret, struct err *err)
{
    _cleanup_(freep) char *path = labels_path(ctl, "usage");

    return ctl_read_all(ctl, path, "machines", false, ret, err);
}

/* ---- for scripts ---- */

static int print_once(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *machines = NULL, *rows = NULL;
    _cleanup_(freep) char *text = NULL;
    struct err err = {0};
    int r = read_machines(ctl, &machines, &err);

    if (r < 0)
        return ctl_fail(&err, r, "Unable to query the machines");
    rows = top_rows(ctl, machines, args, (struct top_order){TOP_CPU, false});
    if (ctl->options.output != OUTPUT_TEXT) {
        listing_print_json(ctl, rows);
        return CTL_EXIT_DONE;
    }
    text = top_text(rows, !ctl->options.no_legend, 0);
    fputs(text, stdout);
    return CTL_EXIT_DONE;
}

static int print_each(struct ctl *ctl, const struct strlist *args)
{
    const int count = ctl->options.once || ctl->options.iterations <= 0 ? 1 : ctl->options.iterations;
    int r = print_once(ctl, args);

    for (int i = 1; i < count && r == CTL_EXIT_DONE; i++) {
        fflush(stdout);
        pause_ms(delay_of(ctl));
        if (ctl->options.output == OUTPUT_TEXT)
            putchar('\n');
        r = print_once(ctl, args);
    }
    return r;
}

/* ---- on a terminal ---- */

struct live {
    struct ctl *ctl;
    const struct strlist *args;
    struct top_order order;
    json_t *machines; /* The latest answer; NULL: there is none yet. */
    struct err err;   /* Why there is no newer one. */
    int left;         /* How many tables are still to be drawn; negative: any number. */
};

static void draw(const struct live *live)
{
    static const char *const keys[] = {
        [TOP_CPU] = "CPU", [TOP_MEMORY] = "memory", [TOP_TIME] = "time", [TOP_NAME] = "name"};
    _cleanup_(json_decrefp) json_t *rows = top_rows(live->ctl, live->machines, live->args, live->order);
    _cleanup_(freep) char *tables = NULL, *text = NULL;
    const size_t machines = json_array_size(json_object_get(rows, "machines")),
                 units = json_array_size(json_object_get(rows, "units"));
    size_t lines, columns;

    terminal_size(&lines, &columns);
    tables = top_text(rows, true, lines > 2 ? lines - 2 : 1);
    text = xasprintf("%zu machine%s, %zu unit%s, by %s%s\n%s\n%s", machines, machines == 1 ? "" : "s", units,
                     units == 1 ? "" : "s", keys[live->order.key], live->order.reverse ? ", reversed" : "",
                     live->err.text[0] != '\0' ? live->err.text : KEYS, tables);
    terminal_draw(text);
}

/* Returns whether the key ends the command. */
static bool press(struct live *live, int key)
{
    static const char letters[] = {[TOP_CPU] = 'P', [TOP_MEMORY] = 'M', [TOP_TIME] = 'T', [TOP_NAME] = 'N'};
    const int letter = toupper(key);

    if (letter == 'R')
        live->order.reverse = !live->order.reverse;
    for (size_t i = 0; i < ARRAY_SIZE(letters); i++)
        if (letters[i] == letter)
            live->order = (struct top_order){(enum top_key)i, false};
    return letter == 'Q';
}

/* Asks the machines. A key interrupts this, and the old answer stays. */
static int refresh(struct live *live)
{
    _cleanup_(json_decrefp) json_t *machines = NULL;
    struct err err = {0};
    int r = read_machines(live->ctl, &machines, &err);

    if (r == -EINTR)
        return r;
    live->err = err;
    utf8_make_plain(live->err.text); /* A host has written it. */
    if (r < 0)
        return live->machines == NULL ? r : 0; /* A leader may soon be there again. */
    json_decref(live->machines);
    live->machines = TAKE_PTR(machines);
    live->left -= live->left > 0;
    return 0;
}

/* Returns an enum ctl_exit, or a negative errno if the first answer does not come. */
static int run(struct live *live)
{
    int r, key;

    for (;;) {
        r = refresh(live);
        if (r < 0 && r != -EINTR)
            return r;
        if (live->machines != NULL)
            draw(live);
        if (live->left == 0)
            return CTL_EXIT_DONE;
        while ((key = terminal_key(r == -EINTR ? 0 : delay_of(live->ctl))) != 0) {
            if (key < 0)
                return CTL_EXIT_INTERRUPTED;
            if (press(live, key))
                return CTL_EXIT_DONE;
            if (live->machines != NULL)
                draw(live);
        }
    }
}

static int show_live(struct ctl *ctl, const struct strlist *args)
{
    struct live live = {.ctl = ctl,
                        .args = args,
                        .order = {TOP_CPU, false},
                        .left = ctl->options.iterations > 0 ? ctl->options.iterations : -1};
    struct interrupt interrupt;
    int fd, r;

    interrupt_begin(&interrupt, ctl->api);
    fd = terminal_begin(interrupt.fd);
    if (fd >= 0) {
        ctl_api_set_interrupt(ctl->api, fd);
        r = run(&live);
        if (live.machines != NULL)
            putchar('\n');
        terminal_end();
    } else {
        r = err_set(&live.err, fd, "cannot read from the terminal");
    }
    interrupt_end(&interrupt, ctl->api);
    json_decref(live.machines);
    return r < 0 ? ctl_fail(&live.err, r, "Unable to query the machines") : r;
}

int verb_top(struct ctl *ctl, const struct strlist *args)
{
    if (!ctl->options.once && ctl->options.output == OUTPUT_TEXT && terminal_is_there())
        return show_live(ctl, args);
    return print_each(ctl, args);
}
