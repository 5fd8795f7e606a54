/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/journal_reader.h"

#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/changes/unit_questions.h"
#include "fleetctl/labels.h"
#include "fleetctl/output/journal_line.h"
#include "fleetctl/output/journal_view.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/timestamp.h"
#include "fleetctl/wait/retry.h"
#include "protocol/limits.h"

#define ROUND_MS  25000 /* For new entries, in one request; the API allows 30000. */
#define LAME_MS   2000  /* The same while a machine does not answer: it may return soon. */
#define ANSWER_MS 15000 /* For the hosts' answers, besides that. */
#define PAUSE_MS  1000  /* Between requests that do not wait. */
#define GATHER_MS 200   /* After new entries, so that further ones come together. */
#define LINES_MAX 10000 /* For one request. */
#define WIDENING  8     /* The factor for the next request, if too few entries were lines. */

struct journal {
    struct ctl *ctl;
    enum output_mode output;
    struct journal_view view;
    bool names_services;
    const struct strlist *units;
    json_t *search;         /* The search for POST /journals; NULL: the last lines of one unit. */
    const char *machine_id; /* NULL: all machines. */
    char *cursor;           /* The place in the journals for the next request; "": the beginning. */
    json_t *told;           /* Machine id -> its problem that was printed last. */
    json_t *held;           /* Entries that are not printed yet. */
    size_t machines, reached;
    bool more;
    uint64_t safe_usec; /* All entries up to this time have arrived. */
    bool has_answer, printed;
    bool is_following; /* The old entries are printed. */
    /* While following: machines without a cursor are read from this time on, by the leader's clock. */
    json_int_t since_usec;
    json_t *not_asked; /* The machines that the units have left, and that could not be read. */
    bool is_cut;       /* It was printed that new units are not followed. */
};

static void journal_done(struct journal *j)
{
    journal_view_done(&j->view);
    free(j->cursor);
    json_decref(j->told);
    json_decref(j->held);
    json_decref(j->not_asked);
}

static bool has_all_fields(const struct journal *j)
{
    return j->view.is_raw || j->view.shows_routine;
}

/* The query parameters that choose the machines, and where their journals begin. The caller owns them. */
static char *make_query(const struct journal *j)
{
    struct strbuf query = {0};

    if (j->machine_id != NULL)
        strbuf_addf(&query, "&machineID=%s", j->machine_id);
    if (j->is_following)
        strbuf_addf(&query, "&followSinceUsec=%" JSON_INTEGER_FORMAT, j->since_usec);
    else
        strbuf_add(&query, "&past=yes");
    return strbuf_take(&query);
}

static char *make_path(const struct journal *j, size_t lines, uint64_t wait_ms)
{
    _cleanup_(freep) char *name = ctl_api_escape(j->units->items[0]), *cursor = ctl_api_escape(j->cursor),
                          *query = make_query(j);

    return xasprintf("journal/%s?lines=%zu%s%s%s&waitMs=%llu%s", name, lines,
                     has_all_fields(j) ? "&fields=all" : "", cursor[0] != '\0' ? "&cursor=" : "", cursor,
                     (unsigned long long)wait_ms, query);
}

static int call(struct journal *j, size_t lines, uint64_t wait_ms, json_t **ret, struct err *err)
{
    _cleanup_(freep) char *path = NULL, *labeled = NULL, *query = NULL;
    int r;

    if (j->search == NULL) {
        path = make_path(j, lines, wait_ms);
        return ctl_api_call(j->ctl->api, "GET", path, NULL, wait_ms + ANSWER_MS, ret, err);
    }
    json_object_set_new(j->search, "lines", json_integer((json_int_t)lines));
    json_object_set_new(j->search, "waitMs", json_integer((json_int_t)wait_ms));
    if (has_all_fields(j))
        json_object_set_new(j->search, "fields", json_string("all"));
    json_object_set_new(j->search, "cursor", json_string(j->cursor));
    labeled = labels_path(j->ctl, "journals");
    query = make_query(j);
    path = xasprintf("%s%c%s", labeled, strchr(labeled, '?') != NULL ? '&' : '?', query + 1);
    r = ctl_api_call(j->ctl->api, "POST", path, j->search, wait_ms + ANSWER_MS, ret, err);
    if (!unit_questions_has_path(j->ctl, r))
        return err_set(
            err, -ENOTSUP,
            "fleetd on this machine or on the leader is too old to search or merge journals; upgrade it");
    return r;
}

/* Computes the time up to which all entries have arrived: a machine with more entries may still send later
 * ones. */
static void note_safe(struct journal *j, const json_t *reply)
{
    uint64_t safe = UINT64_MAX;

    JSON_FOREACH (machine, json_object_get(reply, "machines")) {
        uint64_t last = j->safe_usec;

        if (!ctl_api_flag(machine, "more"))
            continue;
        JSON_FOREACH (entry, json_object_get(reply, "entries"))
            if (streq(ctl_api_text(entry, "_MACHINE_ID"), ctl_api_text(machine, "machineID")))
                last = journal_line_usec(entry);
        if (last < safe)
            safe = last;
    }
    j->safe_usec = safe;
}

static void note_searched(const json_t *machine)
{
    _cleanup_(freep) char *text = moment_text(ctl_api_number(machine, "searchedFrom"));

    if (text[0] != '\0')
        print_error(
            "Machine %s (%.8s): only entries since %s were searched; use --since to search further back",
            ctl_api_text(machine, "hostname"), ctl_api_text(machine, "machineID"), text);
}

/* Prints once for each machine why it does not answer, and which part of its journal it had no time to
 * search. */
static void note_machines(struct journal *j, const json_t *reply)
{
    j->machines = j->reached = 0;
    JSON_FOREACH (machine, json_object_get(reply, "machines")) {
        const char *id = ctl_api_text(machine, "machineID"), *error = ctl_api_text(machine, "error");

        j->machines++;
        if (error[0] == '\0') {
            j->reached++;
            json_object_del(j->told, id);
            note_searched(machine);
            continue;
        }
        if (json_object_get(j->told, id) == NULL)
            print_error("Machine %s (%.8s): %s", ctl_api_text(machine, "hostname"), id, error);
        json_object_set_new(j->told, id, json_true());
    }
}

/* The leader adds the units that match the patterns now. The next request names them, too. */
static void note_followed(struct journal *j, const json_t *reply)
{
    json_t *units = json_object_get(reply, "followed");

    if (json_object_get(j->search, "follow") == NULL)
        return;
    if (json_array_size(units) > 0)
        json_object_set(j->search, "units", units);
    if (j->is_cut || (units != NULL && !ctl_api_flag(reply, "unitsLeftOut")))
        return;
    j->is_cut = true;
    if (units == NULL)
        print_error("New units and replicas are not followed: the leader's fleetd is older than 2.8.0");
    else
        print_error("Some new units are not followed: at most %u journals can be read together",
                    API_UNITS_ASKED_MAX);
}

static int read_round(struct journal *j, size_t lines, uint64_t wait_ms, struct err *err)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;
    json_t *entries;
    int r = call(j, lines, wait_ms, &reply, err);

    if (r < 0)
        return r;
    if (j->ctl->options.past_run != 0 && json_object_get(reply, "run") == NULL)
        return err_set(err, -ENOTSUP, "the leader's fleetd is too old for --run; upgrade it");
    if (!j->has_answer)
        ctl_note_left_out(reply);
    j->has_answer = true;
    if (j->since_usec == 0)
        j->since_usec = ctl_api_number(reply, "askedUsec");
    if (j->not_asked == NULL)
        j->not_asked = json_incref(json_object_get(reply, "notAsked"));
    note_followed(j, reply);
    note_machines(j, reply);
    note_safe(j, reply);
    j->more = ctl_api_flag(reply, "more");
    entries = json_object_get(reply, "entries");
    if (entries != NULL)
        json_array_extend(j->held, entries);
    if (ctl_api_text(reply, "cursor")[0] != '\0') {
        free(j->cursor);
        j->cursor = xstrdup(ctl_api_text(reply, "cursor"));
    }
    return 0;
}

struct line {
    const json_t *entry;
    uint64_t usec;
    size_t order; /* Entries of the same time keep their order. */
};

static int compare_lines(const void *a, const void *b)
{
    const struct line *x = a, *y = b;

    if (x->usec != y->usec)
        return x->usec < y->usec ? -1 : 1;
    return x->order < y->order ? -1 : 1;
}

/* Removes the entries that are complete from j->held, and returns them ordered by time. */
static json_t *take_ready(struct journal *j)
{
    const size_t count = json_array_size(j->held);
    _cleanup_(freep) struct line *lines = xcalloc(count, sizeof *lines);
    json_t *taken = json_array(), *rest = json_array();
    size_t ready = 0, whole;

    for (size_t i = 0; i < count; i++) {
        json_t *entry = json_array_get(j->held, i);

        if (journal_line_usec(entry) > j->safe_usec)
            json_array_append(rest, entry);
        else
            lines[ready++] = (struct line){entry, journal_line_usec(entry), i};
    }
    if (ready > 1)
        qsort(lines, ready, sizeof *lines, compare_lines);
    /* The next answer has the rest of an unfinished line. */
    for (whole = ready; j->more && whole > 0 && ready - whole < UNIT_LOG_PIECES_MAX; whole--)
        if (!journal_view_is_partial(lines[whole - 1].entry))
            break;
    for (size_t i = 0; i < whole; i++)
        json_array_append(taken, (json_t *)lines[i].entry);
    for (size_t i = whole; i < ready; i++)
        json_array_insert(rest, i - whole, (json_t *)lines[i].entry);
    json_decref(j->held);
    j->held = rest;
    return taken;
}

/* Prints the lines that are complete, but only the last 'most'. */
static void print_held(struct journal *j, size_t most)
{
    _cleanup_(json_decrefp) json_t *entries = take_ready(j), *lines = journal_view_lines(&j->view, entries);
    const size_t count = json_array_size(lines);

    for (size_t i = count > most ? count - most : 0; i < count; i++)
        journal_line_print(json_array_get(lines, i), j->output, j->names_services);
    j->printed = j->printed || count > 0;
    fflush(stdout);
}

/* Does not wait for any further entries. */
static void print_rest(struct journal *j, size_t most)
{
    j->safe_usec = UINT64_MAX;
    j->more = false;
    print_held(j, most);
}

/* Reads until there is an answer. Entries that wait for earlier ones of other machines are printed before:
 * there may never be one. */
static int read_patiently(struct journal *j, size_t lines, uint64_t wait_ms, struct err *err)
{
    struct retry retry = {.limit_ms = RETRY_TIMEOUT_MS, .pause_ms = PAUSE_MS};

    for (;;) {
        struct err why = {0};
        int r = read_round(j, lines, wait_ms, &why);

        if (r == 0)
            return 0;
        print_rest(j, SIZE_MAX);
        if (ctl_api_is_transient(r) && retry.waits == 0)
            print_error("%s (retrying for %d s)", err_text(&why, r), RETRY_TIMEOUT_MS / 1000);
        if (!ctl_api_is_transient(r) || retry_wait(&retry, r) < 0)
            return err_set(err, r, "%s", err_text(&why, r));
    }
}

/* Prints all entries as they arrive, because they may exceed this computer's memory. */
static int read_all(struct journal *j, struct err *err)
{
    int r;

    json_object_set_new(j->search, "oldestFirst", json_true());
    do {
        r = j->ctl->options.follow ? read_patiently(j, LINES_MAX, 0, err) : read_round(j, LINES_MAX, 0, err);
        if (r == 0)
            print_held(j, SIZE_MAX);
    } while (r == 0 && j->more && ferror(stdout) == 0);
    json_object_del(j->search, "oldestFirst");
    return r;
}

static size_t count_finished(const struct journal *j)
{
    size_t count = 0;

    JSON_FOREACH (entry, j->held)
        count += j->view.is_raw || !journal_view_is_partial(entry);
    return count;
}

/* Reads the last entries, with several requests if necessary. */
static int read_last_entries(struct journal *j, size_t count, struct err *err)
{
    int r = read_round(j, count, 0, err);

    while (r == 0 && j->more && count_finished(j) < count * (j->machines > 0 ? j->machines : 1) &&
           json_array_size(j->held) < count * (j->machines > 0 ? j->machines : 1) * UNIT_LOG_PIECES_MAX) {
        const size_t before = json_array_size(j->held);

        r = read_round(j, count, 0, err);
        if (r == 0 && json_array_size(j->held) == before)
            break;
    }
    return r;
}

static size_t count_lines(const struct journal *j, const json_t *entries)
{
    _cleanup_(journal_view_done) struct journal_view view = j->view;
    _cleanup_(json_decrefp) json_t *lines = NULL;

    view.originals = (struct log_originals){0};
    lines = journal_view_lines(&view, entries);
    return json_array_size(lines);
}

/* Whether a machine has sent all 'asked' entries, but they have too few lines. A host before 3.3 does that.
 */
static bool lacks_lines(const struct journal *j, size_t asked, size_t lines)
{
    _cleanup_(json_decrefp) json_t *by_machine = json_object();
    const char *id;
    json_t *entries;

    JSON_FOREACH (entry, j->held) {
        id = ctl_api_text(entry, "_MACHINE_ID");
        if (json_object_get(by_machine, id) == NULL)
            json_object_set_new(by_machine, id, json_array());
        json_array_append(json_object_get(by_machine, id), (json_t *)entry);
    }
    json_object_foreach (by_machine, id, entries)
        if (json_array_size(entries) >= asked &&
            count_lines(j, entries) < lines + journal_view_may_begin_in_line(entries))
            return true;
    return false;
}

static int read_last(struct journal *j, size_t lines, struct err *err)
{
    size_t asked = lines;
    int r = read_last_entries(j, asked, err);

    while (r == 0 && asked < LINES_MAX && lacks_lines(j, asked, lines)) {
        asked = MIN(asked * WIDENING, LINES_MAX);
        json_array_clear(j->held);
        j->cursor[0] = '\0';
        r = read_last_entries(j, asked, err);
    }
    return r;
}

/* Prints new entries until it is interrupted, or until nobody reads them. */
static int follow(struct journal *j, struct err *err)
{
    bool news = false;

    j->is_following = true;
    while (ferror(stdout) == 0) {
        const uint64_t start = now_ms(), wait_ms = news ? 0 : j->reached < j->machines ? LAME_MS : ROUND_MS;
        bool idle;
        int r = read_patiently(j, LINES_MAX, wait_ms, err);

        if (r < 0)
            return r;
        /* A request that waits ends with the first machine that has news. One that does not wait hears all
         * machines, also the slow ones, which would never have their turn beside a busy one. */
        news = json_array_size(j->held) > 0;
        /* The server has not waited: the unit is between two machines, its machines are lost, or the
         * server answers too early. */
        idle = wait_ms > 0 && !news && now_ms() - start < PAUSE_MS;
        print_held(j, SIZE_MAX);
        if (idle)
            pause_ms(PAUSE_MS);
        else if (news && !j->more)
            pause_ms(GATHER_MS);
    }
    return 0;
}

/* Names the past machines whose entries are missing, unless the last 'lines' entries are all newer. */
static void say_not_asked(const struct journal *j, size_t lines)
{
    JSON_FOREACH (machine, j->not_asked) {
        const json_int_t until_usec = ctl_api_number(machine, "until") * 1000;
        const char *id = ctl_api_text(machine, "machineID"), *hostname = ctl_api_text(machine, "hostname");
        _cleanup_(freep) char *until = moment_text(until_usec);
        size_t newer = 0;

        JSON_FOREACH (entry, j->held)
            newer += until_usec > 0 && journal_line_usec(entry) > (uint64_t)until_usec;
        if (newer < lines)
            print_error("Unit %s was on %s%s%s; its entries there are not shown: %s",
                        ctl_api_text(machine, "name"),
                        hostname[0] != '\0' ? hostname : ctl_hostname(j->ctl, id),
                        until[0] != '\0' ? " until " : "", until, ctl_api_text(machine, "error"));
    }
}

/* Whether a machine of a named unit could not be read. Those of removed replicas do not count. */
static bool lacks_past_machine(const struct journal *j)
{
    JSON_FOREACH (machine, j->not_asked)
        if (strlist_has(j->units, ctl_api_text(machine, "name")))
            return true;
    return false;
}

static struct journal_view view_of(const struct journal_query *query, enum output_mode output)
{
    return (struct journal_view){.priorities = (unsigned)ctl_api_number(query->search, "priorities"),
                                 .is_raw = output == OUTPUT_JSON || output == OUTPUT_JSON_PRETTY,
                                 .shows_routine = query->shows_routine,
                                 .has_gaps = json_object_get(query->search, "pattern") != NULL,
                                 .keeps_colours = true};
}

int journal_reader_print(struct ctl *ctl, const struct journal_query *query)
{
    const enum output_mode output = query->as_text ? OUTPUT_TEXT : ctl->options.output;
    _cleanup_(journal_done) struct journal j = {.ctl = ctl,
                                                .output = output,
                                                .view = view_of(query, output),
                                                .names_services = query->names_services,
                                                .units = query->units,
                                                .search = query->search,
                                                .machine_id = query->machine_id,
                                                .since_usec = query->all ? 1 : 0,
                                                .cursor = xstrdup(""),
                                                .told = json_object(),
                                                .held = json_array(),
                                                .safe_usec = UINT64_MAX};
    const size_t lines = query->lines < LINES_MAX ? query->lines : LINES_MAX;
    const char *first = query->units->items[0];
    struct err err = {0};
    int r = query->all ? read_all(&j, &err) : read_last(&j, lines, &err);

    if (r == 0)
        say_not_asked(&j, query->all ? SIZE_MAX : lines);
    if (query->may_be_absent && (r == -ENOENT || r == -ENOTSUP || (r == 0 && j.machines == 0)))
        return CTL_EXIT_NO_UNIT;
    if (r == 0 && j.machines == 0 && query->machine_id != NULL)
        return ctl_error("%s does not have unit %s. Reading the journal of a unit that has left a machine "
                         "requires the operator role and a leader with fleet 2.2.0 or newer",
                         query->machine_name, first);
    if (r == 0 && j.machines == 0)
        return ctl_error("Unit %s does not appear to be running.", first);
    if (r == 0) {
        print_rest(&j, query->all ? SIZE_MAX : lines);
        if (!j.printed && !ctl->options.follow && j.reached > 0)
            print_error("-- No entries --");
        if (ctl->options.follow)
            r = follow(&j, &err);
    }
    if (r < 0)
        return ctl_fail(&err, r, "Error reading the journal of unit %s", first);
    return j.reached < j.machines || (query->all && lacks_past_machine(&j)) ? CTL_EXIT_FAILED : CTL_EXIT_DONE;
}
