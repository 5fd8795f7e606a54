/* SPDX-License-Identifier: Apache-2.0 */
/* journal: prints the entries of units from all of their machines, ordered by time. The hosts search their
 * journals and send them through the API, without SSH. A host or leader that is too old for this says so. */
#include <config.h>

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/changes/unit_questions.h"
#include "fleetctl/machine.h"
#include "fleetctl/output/journal_line.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/timestamp.h"
#include "fleetctl/verbs.h"
#include "protocol/limits.h"

#define ROUND_MS   25000 /* For new entries, in one request; the API allows 30000. */
#define LAME_MS    2000  /* The same while a machine does not answer: it may return soon. */
#define ANSWER_MS  15000 /* For the hosts' answers, besides that. */
#define TROUBLE_MS 30000 /* Without an answer: for a new leader, or an upgrade of fleetd. */
#define PAUSE_MS   1000  /* Between requests that do not wait. */
#define GATHER_MS  200   /* After new entries, so that further ones come together. */
#define LINES_MAX  10000 /* For one request. */
#define LINES_END  1000  /* For --pager-end, like journalctl. */

struct journal {
    struct ctl *ctl;
    struct strlist units;
    json_t *search; /* The search for POST /journals; NULL: the last lines of one unit. */
    char *only;     /* "machineID=ID" for one machine; "": all that have the units. */
    char *cursor;   /* The place in the journals for the next request; "": the beginning. */
    json_t *told;   /* Machine id -> its problem that was printed last. */
    json_t *held;   /* Entries that are not printed yet. */
    size_t machines, reached;
    bool more;
    uint64_t safe_usec; /* All entries up to this time have arrived. */
    bool printed;
};

static void journal_done(struct journal *j)
{
    free(j->cursor);
    json_decref(j->told);
    json_decref(j->held);
    json_decref(j->search);
    free(j->only);
    strlist_done(&j->units);
}

static bool has_all_fields(const struct journal *j)
{
    const enum output_mode mode = j->ctl->options.output;

    return mode == OUTPUT_JSON || mode == OUTPUT_JSON_PRETTY;
}

static char *make_path(const struct journal *j, size_t lines, uint64_t wait_ms)
{
    _cleanup_(freep) char *name = ctl_api_escape(j->units.items[0]), *cursor = ctl_api_escape(j->cursor);

    return xasprintf("journal/%s?lines=%zu%s%s%s&waitMs=%llu%s%s", name, lines,
                     has_all_fields(j) ? "&fields=all" : "", cursor[0] != '\0' ? "&cursor=" : "", cursor,
                     (unsigned long long)wait_ms, j->only[0] != '\0' ? "&" : "", j->only);
}

static int call(struct journal *j, size_t lines, uint64_t wait_ms, json_t **ret, struct err *err)
{
    _cleanup_(freep) char *path = NULL;
    int r;

    if (j->search == NULL) {
        path = make_path(j, lines, wait_ms);
        return ctl_api_call(j->ctl->api, "GET", path, NULL, wait_ms + ANSWER_MS, ret, err);
    }
    json_object_set_new(j->search, "lines", json_integer((json_int_t)lines));
    json_object_set_new(j->search, "waitMs", json_integer((json_int_t)wait_ms));
    json_object_set_new(j->search, "cursor", json_string(j->cursor));
    path = xasprintf("journals%s%s", j->only[0] != '\0' ? "?" : "", j->only);
    r = ctl_api_call(j->ctl->api, "POST", path, j->search, wait_ms + ANSWER_MS, ret, err);
    if (!unit_questions_has_path(r, err))
        return err_set(
            err, -ENOTSUP,
            "fleetd on this machine or on the leader is too old to search or merge journals; upgrade it");
    return r;
}

/* Computes the time up to which all entries have arrived: a machine with more entries may still send later
 * ones. */
static void note_safe(struct journal *j, const json_t *reply)
{
    const json_t *machine, *entry;
    uint64_t safe = UINT64_MAX;
    size_t i, k;

    json_array_foreach (json_object_get(reply, "machines"), i, machine) {
        uint64_t last = j->safe_usec;

        if (!json_is_true(json_object_get(machine, "more")))
            continue;
        json_array_foreach (json_object_get(reply, "entries"), k, entry)
            if (streq(ctl_api_text(entry, "_MACHINE_ID"), ctl_api_text(machine, "machineID")))
                last = journal_line_usec(entry);
        if (last < safe)
            safe = last;
    }
    j->safe_usec = safe;
}

static void note_searched(const json_t *machine)
{
    _cleanup_(freep) char *text = moment_text(json_integer_value(json_object_get(machine, "searchedFrom")));

    if (text[0] != '\0')
        print_error(
            "Machine %s (%.8s): only entries since %s were searched; use --since to search further back",
            ctl_api_text(machine, "hostname"), ctl_api_text(machine, "machineID"), text);
}

/* Prints once for each machine why it does not answer, and which part of its journal it had no time to
 * search. */
static void note_machines(struct journal *j, const json_t *reply)
{
    const json_t *machine;
    size_t i;

    j->machines = j->reached = 0;
    json_array_foreach (json_object_get(reply, "machines"), i, machine) {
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

static int read_round(struct journal *j, size_t lines, uint64_t wait_ms, struct err *err)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;
    json_t *entries;
    int r = call(j, lines, wait_ms, &reply, err);

    if (r < 0)
        return r;
    if (j->ctl->options.past_run != 0 && json_object_get(reply, "run") == NULL)
        return err_set(err, -ENOTSUP, "the leader's fleetd is too old for --run; upgrade it");
    if (j->cursor[0] == '\0') /* In the first answer. */
        ctl_note_left_out(reply);
    note_machines(j, reply);
    note_safe(j, reply);
    j->more = json_is_true(json_object_get(reply, "more"));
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

/* Prints the entries that are complete, ordered by time, but only the last 'most'. */
static void print_held(struct journal *j, size_t most)
{
    const size_t count = json_array_size(j->held);
    _cleanup_(freep) struct line *lines = xcalloc(count, sizeof *lines);
    json_t *rest = json_array();
    size_t ready = 0;

    for (size_t i = 0; i < count; i++) {
        json_t *entry = json_array_get(j->held, i);

        if (journal_line_usec(entry) > j->safe_usec)
            json_array_append(rest, entry);
        else
            lines[ready++] = (struct line){entry, journal_line_usec(entry), i};
    }
    if (ready > 1)
        qsort(lines, ready, sizeof *lines, compare_lines);
    for (size_t i = ready > most ? ready - most : 0; i < ready; i++)
        journal_line_print(lines[i].entry, j->ctl->options.output);
    j->printed = j->printed || ready > 0;
    json_decref(j->held);
    j->held = rest;
    fflush(stdout);
}

static void pause_ms(uint64_t ms)
{
    const struct timespec ts = {.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000) * 1000000};

    nanosleep(&ts, NULL);
}

/* Whether to try again without an answer. A change of leader, or a restart of fleetd, is no reason to give
 * up at once. */
static bool is_borne(int r, const struct err *err, uint64_t *trouble_ms)
{
    if (r != -EAGAIN && !ctl_api_is_unanswered(r))
        return false;
    if (*trouble_ms == 0) {
        *trouble_ms = now_ms();
        print_error("%s (retrying for %d s)", err_text(err, r), TROUBLE_MS / 1000);
    }
    if (now_ms() - *trouble_ms >= TROUBLE_MS)
        return false;
    pause_ms(PAUSE_MS);
    return true;
}

/* Reads until there is an answer. Entries that wait for earlier ones of other machines are printed before:
 * there may never be one. */
static int read_patiently(struct journal *j, size_t lines, uint64_t wait_ms, struct err *err)
{
    uint64_t trouble_ms = 0;

    for (;;) {
        struct err why = {0};
        int r = read_round(j, lines, wait_ms, &why);

        if (r == 0)
            return 0;
        j->safe_usec = UINT64_MAX;
        print_held(j, SIZE_MAX);
        if (!is_borne(r, &why, &trouble_ms))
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

/* Reads the last lines, with several requests if necessary. */
static int read_last(struct journal *j, size_t lines, struct err *err)
{
    int r = read_round(j, lines, 0, err);

    while (r == 0 && j->more && json_array_size(j->held) < lines * (j->machines > 0 ? j->machines : 1)) {
        const size_t before = json_array_size(j->held);

        r = read_round(j, lines, 0, err);
        if (r == 0 && json_array_size(j->held) == before)
            break;
    }
    return r;
}

/* Prints new entries until it is interrupted, or until nobody reads them. */
static int follow(struct journal *j, struct err *err)
{
    bool news = false;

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

/* ---- arguments ---- */

/* Finds the units of the arguments and of --unit. */
static int find_units(struct journal *j, const struct strlist *args)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist words = {0};
    struct err err = {0};
    int r;

    for (size_t i = 0; i < args->count; i++)
        strlist_add(&words, args->items[i]);
    for (size_t i = 0; i < j->ctl->options.units.count; i++)
        strlist_add(&words, j->ctl->options.units.items[i]);
    if (words.count == 0) {
        print_error("Name a unit, or '*' for all (usage: fleetctl journal [OPTION...] UNIT|PATTERN...)");
        return CTL_EXIT_USAGE;
    }
    r = cluster_units_init(&stored, j->ctl, words.count, &err);
    if (r == 0)
        r = cluster_units_resolve_all(&stored, &words, CLUSTER_UNITS_RUN, &j->units, &err);
    for (size_t i = 0; i < j->units.count && r == 0; i++) {
        const json_t *unit;

        r = cluster_units_get(&stored, j->units.items[i], &unit, &err);
        if (r == 0 && unit == NULL) {
            cluster_units_say_missing(j->ctl, j->units.items[i]);
            return CTL_EXIT_NO_UNIT;
        }
    }
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving unit %s", words.items[0]);
    if (j->units.count > API_UNITS_ASKED_MAX) {
        print_error("Too many units (%zu): at most %u journals can be read together", j->units.count,
                    API_UNITS_ASKED_MAX);
        return CTL_EXIT_FAILED;
    }
    return CTL_EXIT_DONE;
}

/* Parses "err" or "3", this priority and more serious ones, or a range "warning..err". Bit N of *ret
 * stands for priority N. */
static int parse_priorities(const char *text, unsigned *ret, struct err *err)
{
    static const char *const names[] = {"emerg",   "alert",  "crit", "err",
                                        "warning", "notice", "info", "debug"};
    const char *dots = strstr(text, "..");
    _cleanup_(freep) char *first = dots != NULL ? xstrndup(text, (size_t)(dots - text)) : NULL;
    const char *const words[] = {first != NULL ? first : "0", dots != NULL ? dots + 2 : text};
    unsigned ends[2], low;

    for (size_t i = 0; i < 2; i++) {
        for (ends[i] = 0; ends[i] < ARRAY_SIZE(names); ends[i]++)
            if (streq(names[ends[i]], words[i]) ||
                (words[i][0] == (char)('0' + ends[i]) && words[i][1] == '\0'))
                break;
        if (ends[i] == ARRAY_SIZE(names))
            return err_set(err, -EINVAL,
                           "--priority: \"%s\" is not a priority (use emerg, alert, crit, err, warning, "
                           "notice, info, debug, 0 to 7, or a range such as err..info)",
                           text);
    }
    low = ends[0] < ends[1] ? ends[0] : ends[1];
    *ret = 0;
    for (unsigned i = low; i <= ends[0] + ends[1] - low; i++)
        *ret |= 1u << i;
    return 0;
}

static int add_moment(json_t *search, const char *key, const char *option, const char *text, struct err *err)
{
    uint64_t usec;
    int r;

    if (text == NULL)
        return 0;
    r = moment_parse(text, wall_ms() * 1000, &usec, err);
    if (r < 0)
        return err_prefix(err, r, "%s", option);
    json_object_set_new(search, key, json_integer((json_int_t)usec));
    return 0;
}

/* Sets j->search, unless only the last lines of one unit are wanted. */
static int read_search(struct journal *j, bool all, struct err *err)
{
    const struct ctl_options *o = &j->ctl->options;
    unsigned priorities = 0;
    int r;

    if (!all && j->units.count == 1 && o->since == NULL && o->until == NULL && o->grep == NULL &&
        o->priority == NULL && o->past_run == 0)
        return 0;
    if (o->past_run != 0 && j->units.count > 1)
        return err_set(err, -EINVAL, "--run needs exactly one unit, but %zu are selected", j->units.count);
    j->search = json_pack("{s:[]}", "units");
    for (size_t i = 0; i < j->units.count; i++)
        json_array_append_new(json_object_get(j->search, "units"), json_string(j->units.items[i]));
    if (o->past_run != 0)
        json_object_set_new(j->search, "run", json_integer(o->past_run));
    if (has_all_fields(j))
        json_object_set_new(j->search, "fields", json_string("all"));
    if (o->grep != NULL)
        json_object_set_new(j->search, "pattern", json_string(o->grep));
    r = add_moment(j->search, "sinceUsec", "--since", o->since, err);
    if (r == 0)
        r = add_moment(j->search, "untilUsec", "--until", o->until, err);
    if (r == 0 && o->priority != NULL)
        r = parse_priorities(o->priority, &priorities, err);
    json_object_set_new(j->search, "priorities", json_integer(priorities));
    return r;
}

/* Restricts the request to one machine. Returns an enum ctl_exit. */
static int read_machine(struct journal *j, char *word)
{
    _cleanup_(json_decrefp) json_t *ids = json_array();
    int code = machine_read_ids(j->ctl, &(struct strlist){.items = &word, .count = 1}, ids);

    if (code == CTL_EXIT_DONE) {
        free(j->only);
        j->only = xasprintf("machineID=%s", json_string_value(json_array_get(ids, 0)));
    }
    return code;
}

int verb_journal(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(journal_done) struct journal j = {.ctl = ctl,
                                                .cursor = xstrdup(""),
                                                .told = json_object(),
                                                .held = json_array(),
                                                .only = xstrdup(""),
                                                .safe_usec = UINT64_MAX};
    const struct ctl_options *o = &ctl->options;
    const bool counted = (o->used & OPTION_LINES) != 0,
               span = o->since != NULL || o->until != NULL || o->past_run != 0;
    const bool all = counted ? o->lines == OPTIONS_LINES_ALL : span && !o->end;
    const size_t wanted = !counted && o->end ? LINES_END : (size_t)o->lines,
                 lines = wanted < LINES_MAX ? wanted : LINES_MAX;
    struct err err = {0};
    int code, r;

    if (o->lines < 0) {
        print_error("--lines must not be negative");
        return CTL_EXIT_USAGE;
    }
    if (o->past_run == 0 && (o->used & OPTION_PAST_RUN) != 0) {
        print_error("--run=0: run numbers start at 1; -1 is the latest run");
        return CTL_EXIT_USAGE;
    }
    code = find_units(&j, args);
    if (code == CTL_EXIT_DONE && o->machine != NULL)
        code = read_machine(&j, o->machine);
    if (code != CTL_EXIT_DONE || j.units.count == 0)
        return code;
    if (read_search(&j, all, &err) < 0) {
        print_error("%s", err.text);
        return CTL_EXIT_USAGE;
    }
    r = all ? read_all(&j, &err) : read_last(&j, lines, &err);
    if (r == 0 && j.machines == 0 && o->machine != NULL) {
        print_error("%s does not have unit %s. Reading the journal of a unit that has left a machine "
                    "requires the operator role and a leader with fleet 2.2.0 or newer",
                    o->machine, j.units.items[0]);
        return CTL_EXIT_FAILED;
    }
    if (r == 0 && j.machines == 0) {
        print_error("Unit %s does not appear to be running.", j.units.items[0]);
        return CTL_EXIT_FAILED;
    }
    if (r == 0) {
        j.safe_usec = UINT64_MAX;
        print_held(&j, all ? SIZE_MAX : lines);
        if (!j.printed && !o->follow && j.reached > 0)
            print_error("-- No entries --");
        if (o->follow)
            r = follow(&j, &err);
    }
    if (r < 0)
        return ctl_fail(&err, r, "Error reading the journal of unit %s", j.units.items[0]);
    return j.reached < j.machines ? CTL_EXIT_FAILED : CTL_EXIT_DONE;
}
