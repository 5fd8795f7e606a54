/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/events/query.h"

#include <errno.h>
#include <inttypes.h>
#include <syslog.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/machine.h"
#include "fleetctl/output/timestamp.h"
#include "fleetctl/priorities.h"
#include "fleetctl/quadlet/stored_names.h"

#define LINES_END 1000 /* For --pager-end, like journalctl. */
#define ID_DIGITS 32

static void add(struct events_query *query, const char *key, const char *value)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(value);

    strbuf_addf(&query->filter, "&%s=%s", key, escaped);
}

static void add_all(struct events_query *query, const char *key, const struct strlist *values)
{
    for (size_t i = 0; i < values->count; i++)
        add(query, key, values->items[i]);
}

/* A unit need not exist any more. */
static void add_units(struct events_query *query, struct ctl *ctl, const struct strlist *words)
{
    for (size_t i = 0; i < words->count; i++) {
        _cleanup_(freep) char *name = cluster_units_is_pattern(words->items[i])
                                          ? application_pattern(ctl, words->items[i])
                                          : stored_names_unit(ctl, words->items[i]);

        add(query, "unit", name);
    }
}

static void add_kinds(struct events_query *query, const struct strlist *words)
{
    _cleanup_(strlist_done) struct strlist kinds = {0};

    for (size_t i = 0; i < words->count; i++)
        strlist_add_split(&kinds, words->items[i], ',');
    add_all(query, "kind", &kinds);
}

static const char *severity_of(int priority)
{
    if (priority == LOG_WARNING)
        return "warning";
    return priority < LOG_WARNING ? "error" : "info";
}

static int add_priorities(struct events_query *query, const char *text, struct err *err)
{
    unsigned bits;
    int r, worst = LOG_EMERG, least = LOG_DEBUG;

    if (text == NULL)
        return 0;
    r = priorities_parse(text, &bits, err);
    if (r < 0)
        return r;
    while ((bits & 1u << worst) == 0)
        worst++;
    while ((bits & 1u << least) == 0)
        least--;
    strbuf_addf(&query->filter, "&severity=%s..%s", severity_of(least), severity_of(worst));
    return 0;
}

static int add_time(struct events_query *query, const char *key, const char *text, uint64_t *ret_ms,
                    struct err *err)
{
    uint64_t usec;
    int r;

    if (text == NULL)
        return 0;
    r = moment_parse(text, wall_ms() * 1000, &usec, err);
    if (r < 0)
        return err_prefix(err, r, "--%s", key);
    *ret_ms = usec / 1000;
    strbuf_addf(&query->filter, "&%s=%" PRIu64, key, *ret_ms);
    return 0;
}

/* Adds the removed machines with this host name, unless it selects a member. Returns whether there are any.
 */
static bool add_removed(struct ctl *ctl, const char *word, struct events_query *query)
{
    const json_t *machine;
    const char *id;
    bool has_any = false;

    if (ctl_has_member_named(ctl, word))
        return false;
    json_object_foreach ((json_t *)ctl_removed_machines(ctl), id, machine)
        if (streq(ctl_api_text(machine, "hostname"), word)) {
            add(query, "machineID", id);
            has_any = true;
        }
    return has_any;
}

/* A whole ID may be that of a machine that was removed. */
static int add_machines(struct ctl *ctl, struct events_query *query)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(json_decrefp) json_t *ids = json_array();
    int code = CTL_EXIT_DONE;

    for (size_t i = 0; i < ctl->options.machines.count; i++) {
        const char *word = ctl->options.machines.items[i];

        if (strlen(word) == ID_DIGITS && strspn(word, "0123456789abcdef") == ID_DIGITS)
            add(query, "machineID", word);
        else if (!add_removed(ctl, word, query))
            strlist_add(&names, word);
    }
    if (names.count > 0)
        code = machine_read_ids(ctl, &names, ids);
    for (size_t i = 0; i < json_array_size(ids); i++)
        add(query, "machineID", json_string_value(json_array_get(ids, i)));
    return code;
}

static int count_last(const struct ctl_options *o)
{
    if (ctl_options_given(o, "lines") != NULL)
        return o->lines;
    if (o->end)
        return LINES_END;
    return o->follow && o->since == NULL ? OPTIONS_LINES_DEFAULT : OPTIONS_LINES_ALL;
}

static int check_options(const struct ctl_options *o, struct err *err)
{
    if (o->lines < 0)
        return err_set(err, -EINVAL, "--lines must not be negative");
    if (o->grep != NULL)
        return err_set(err, -EINVAL,
                       "events has no --grep: select by unit, --kind or --user, or use grep(1)");
    if (o->follow && o->until != NULL)
        return err_set(err, -EINVAL, "--follow cannot be used with --until");
    if (o->events.after_cursor != NULL && o->events.cursor_file != NULL)
        return err_set(err, -EINVAL, "--after-cursor cannot be used with --cursor-file");
    if (o->events.exec != NULL && o->events.exec[0] == '\0')
        return err_set(err, -EINVAL, "--exec needs a command");
    return 0;
}

int events_query_read(struct ctl *ctl, const struct strlist *args, struct events_query *query)
{
    const struct ctl_options *o = &ctl->options;
    uint64_t until_ms = UINT64_MAX;
    struct err err = {0};
    int r = check_options(o, &err);

    strbuf_add(&query->filter, "");
    if (r >= 0)
        r = add_priorities(query, o->priority, &err);
    if (r >= 0)
        r = add_time(query, "since", o->since, &query->since_wall_ms, &err);
    if (r >= 0)
        r = add_time(query, "until", o->until, &until_ms, &err);
    if (r >= 0 && until_ms < query->since_wall_ms)
        r = err_set(&err, -EINVAL, "--since must not be after --until");
    if (r < 0)
        return ctl_usage("%s", err.text);
    add_units(query, ctl, args);
    add_units(query, ctl, &o->units);
    add_kinds(query, &o->events.kinds);
    add_all(query, "user", &o->users);
    add_all(query, "label", &o->labels);
    query->last = count_last(o);
    return add_machines(ctl, query);
}
