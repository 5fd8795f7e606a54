/* SPDX-License-Identifier: Apache-2.0 */
/* journal: turns the arguments and options into a query for journal_reader.h. */
#include <config.h>

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/journal_reader.h"
#include "fleetctl/machine.h"
#include "fleetctl/output/timestamp.h"
#include "fleetctl/priorities.h"
#include "fleetctl/quadlet/stored_names.h"
#include "fleetctl/verbs.h"
#include "protocol/limits.h"
#include "units/name.h"

#define LINES_END 1000 /* For --pager-end, like journalctl. */

struct journal {
    struct ctl *ctl;
    struct strlist units;
    json_t *patterns;    /* With --follow: the arguments that further units can come to match. */
    json_t *search;      /* See struct journal_query. */
    json_t *machine_ids; /* The ID of --machine, or nothing. */
    size_t templates;    /* How many of 'units' are templates that stand for their removed replicas. */
    bool has_missing;    /* One of 'units' does not exist. The machines may still have its entries. */
};

static void journal_done(struct journal *j)
{
    strlist_done(&j->units);
    json_decref(j->patterns);
    json_decref(j->search);
    json_decref(j->machine_ids);
}

static void find_patterns(struct journal *j, const struct strlist *words)
{
    for (size_t i = 0; i < words->count && j->ctl->options.follow && j->ctl->options.past_run == 0; i++) {
        const bool is_pattern = cluster_units_is_pattern(words->items[i]);
        _cleanup_(freep) char *name = is_pattern ? application_pattern(j->ctl, words->items[i])
                                                 : stored_names_unit(j->ctl, words->items[i]);

        if (is_pattern || unit_name_is_template(name))
            json_array_append_new(j->patterns, json_string(name));
    }
}

/* The templates that the arguments name, by themselves or as units of an application. */
static void list_templates(struct ctl *ctl, const struct strlist *words, struct strlist *ret)
{
    for (size_t i = 0; i < words->count; i++) {
        json_t *units = json_object_get(json_object_get(ctl->applications, words->items[i]), "units"), *value;
        _cleanup_(freep) char *name = stored_names_unit(ctl, words->items[i]);
        const char *member;

        if (!cluster_units_is_choice(ctl, words->items[i]) && unit_name_is_template(name))
            strlist_add(ret, name);
        json_object_foreach (units, member, value)
            if (unit_name_is_template(member))
                strlist_add(ret, member);
    }
}

/* Adds those templates that have replicas. The leader replaces them with their removed replicas. */
static int add_templates(struct journal *j, struct cluster_units *stored, const struct strlist *words,
                         struct err *err)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    list_templates(j->ctl, words, &names);
    for (size_t i = 0; i < names.count && j->units.count < API_UNITS_ASKED_MAX; i++) {
        const json_t *unit;
        int r;

        if (strlist_has(&j->units, names.items[i]))
            continue;
        r = cluster_units_get(stored, names.items[i], &unit, err);
        if (r < 0)
            return r;
        if (json_object_get(unit, "replicas") != NULL && cluster_units_has_labels(j->ctl, unit)) {
            strlist_add(&j->units, names.items[i]);
            j->templates++;
        }
    }
    return 0;
}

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
    if (words.count == 0)
        return ctl_usage("Name a unit, or '*' for all (usage: fleetctl journal [OPTION...] UNIT|PATTERN...)");
    find_patterns(j, &words);
    r = cluster_units_init(&stored, j->ctl, words.count, &err);
    if (r == 0)
        r = cluster_units_resolve_all(&stored, &words, CLUSTER_UNITS_RUN, &j->units, &err);
    for (size_t i = 0; i < j->units.count && r == 0; i++) {
        const json_t *unit;
        char *aliased;

        r = cluster_units_get(&stored, j->units.items[i], &unit, &err);
        if (r < 0 || unit != NULL)
            continue;
        aliased = cluster_units_find_aliased(j->ctl, j->units.items[i]);
        if (aliased == NULL) {
            cluster_units_say_missing(j->ctl, j->units.items[i]);
            if (j->ctl->options.past_run != 0 || j->ctl->options.follow)
                return CTL_EXIT_NO_UNIT;
            j->has_missing = true;
            continue;
        }
        free(j->units.items[i]);
        j->units.items[i] = aliased;
    }
    if (r == 0 && j->ctl->options.past_run == 0 && (j->units.count > 0 || !j->ctl->options.follow))
        r = add_templates(j, &stored, &words, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving unit %s", words.items[0]);
    if (j->units.count > API_UNITS_ASKED_MAX)
        return ctl_error("Too many units (%zu): at most %u journals can be read together", j->units.count,
                         API_UNITS_ASKED_MAX);
    return CTL_EXIT_DONE;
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
        o->priority == NULL && o->past_run == 0 && json_array_size(j->patterns) == 0 && j->templates == 0 &&
        !j->has_missing)
        return 0;
    if (o->past_run != 0 && j->units.count > 1)
        return err_set(err, -EINVAL, "--run needs exactly one unit, but %zu are selected", j->units.count);
    j->search = json_pack("{s:o}", "units", ctl_api_array(&j->units));
    if (json_array_size(j->patterns) > 0)
        json_object_set(j->search, "follow", j->patterns);
    if (o->past_run != 0)
        json_object_set_new(j->search, "run", json_integer(o->past_run));
    if (o->grep != NULL)
        json_object_set_new(j->search, "pattern", json_string(o->grep));
    r = add_moment(j->search, "sinceUsec", "--since", o->since, err);
    if (r == 0)
        r = add_moment(j->search, "untilUsec", "--until", o->until, err);
    if (r == 0 && o->priority != NULL)
        r = priorities_parse(o->priority, &priorities, err);
    json_object_set_new(j->search, "priorities", json_integer(priorities));
    return r;
}

int verb_journal(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(journal_done) struct journal j = {
        .ctl = ctl, .patterns = json_array(), .machine_ids = json_array()};
    const struct ctl_options *o = &ctl->options;
    const bool counted = ctl_options_given(o, "lines") != NULL,
               span = o->since != NULL || o->until != NULL || o->past_run != 0;
    const bool all = counted ? o->lines == OPTIONS_LINES_ALL : span && !o->end;
    const size_t lines = !counted && o->end ? LINES_END : (size_t)o->lines;
    char *machine = o->machine;
    struct err err = {0};
    int code;

    if (o->lines < 0)
        return ctl_usage("--lines must not be negative");
    if (o->past_run == 0 && ctl_options_given(o, "run") != NULL)
        return ctl_usage("--run=0: run numbers start at 1; -1 is the latest run");
    code = find_units(&j, args);
    if (code == CTL_EXIT_DONE && o->machine != NULL)
        code = machine_read_ids(ctl, &(struct strlist){.items = &machine, .count = 1}, j.machine_ids);
    if (code != CTL_EXIT_DONE || j.units.count == 0)
        return code;
    if (read_search(&j, all, &err) < 0)
        return ctl_usage("%s", err.text);
    code = journal_reader_print(
        ctl, &(struct journal_query){.units = &j.units,
                                     .search = j.search,
                                     .machine_id = json_string_value(json_array_get(j.machine_ids, 0)),
                                     .machine_name = machine,
                                     .lines = lines,
                                     .all = all,
                                     .shows_routine = o->all,
                                     .names_services = json_object_size(ctl->applications) > 0,
                                     .may_be_absent = j.has_missing || j.templates == j.units.count});
    if (j.has_missing)
        return CTL_EXIT_NO_UNIT;
    return code == CTL_EXIT_NO_UNIT && j.templates == j.units.count ? CTL_EXIT_DONE : code;
}
