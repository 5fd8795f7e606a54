/* SPDX-License-Identifier: Apache-2.0 */
/* show: prints systemd's properties of units, for scripts. */
#include <config.h>

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/changes/unit_questions.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/timestamp.h"
#include "fleetctl/verbs.h"

static bool is_moment(const char *name)
{
    return str_has_suffix(name, "Timestamp") || streq(name, "LastTriggerUSec") ||
           streq(name, "NextElapseUSecRealtime");
}

/* Returns a value as systemctl shows it. On D-Bus, times and timespans are numbers of microseconds. The
 * caller owns it. */
static char *value_text(const char *name, const char *value)
{
    char *end;
    const uint64_t usec = strtoull(value, &end, 10);

    if (value[0] == '\0' || *end != '\0')
        return xstrdup(value);
    if (is_moment(name))
        return moment_text((int64_t)usec);
    if (strstr(name, "USec") != NULL && usec > 0 && usec % 1000 == 0)
        return duration_format(usec / 1000);
    return xstrdup(value);
}

static void print_property(const struct ctl *ctl, const char *name, const json_t *properties)
{
    _cleanup_(freep) char *text = value_text(name, ctl_api_text(properties, name));

    if (json_object_get(properties, name) == NULL)
        return; /* Like systemctl: units of this type do not have the property. */
    if (ctl->options.value)
        print_line("%s", text);
    else
        print_line("%s=%s", name, text);
}

static void print_machine(const struct ctl *ctl, const json_t *properties, const struct strlist *wanted)
{
    _cleanup_(strlist_done) struct strlist all = {0};
    const struct strlist *names = wanted->count > 0 ? wanted : &all;
    const char *name;
    json_t *value;

    json_object_foreach ((json_t *)properties, name, value)
        strlist_add(&all, name);
    strlist_sort(&all);
    for (size_t i = 0; i < names->count; i++)
        print_property(ctl, names->items[i], properties);
}

static int print_unit(struct ctl *ctl, const char *name, const json_t *answer, const struct strlist *wanted,
                      bool *first)
{
    const json_t *machines = json_object_get(answer, "machines");
    int code = unit_questions_check_answer(name, answer);

    JSON_FOREACH (machine, machines) {
        const char *hostname = ctl_api_text(machine, "hostname");

        if (ctl_api_text(machine, "error")[0] != '\0') {
            print_error("Unit %s on %s: %s", name, hostname, ctl_api_text(machine, "error"));
            code = CTL_EXIT_FAILED;
            continue;
        }
        if (!*first)
            putchar('\n');
        *first = false;
        if (json_array_size(machines) > 1 && !ctl->options.value)
            print_line("Machine=%s", hostname);
        print_machine(ctl, json_object_get(machine, "properties"), wanted);
    }
    ctl_note_left_out(answer);
    return code;
}

int verb_show(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist names = {0}, wanted = {0};
    _cleanup_(json_decrefp) json_t *body = json_object(), *answers = json_object();
    struct err err = {0};
    int r = cluster_units_init(&stored, ctl, 0, &err), worst = CTL_EXIT_DONE;
    bool first = true;

    for (size_t i = 0; i < ctl->options.properties.count; i++)
        strlist_add_split(&wanted, ctl->options.properties.items[i], ',');
    json_object_set_new(body, "properties", ctl_api_array(&wanted));
    if (r == 0)
        r = cluster_units_resolve_all(&stored, args, CLUSTER_UNITS_PLACED, &names, &err);
    for (size_t i = 0; i < names.count && r == 0; i++) {
        int code;

        r = unit_questions_send(ctl, "properties", body, &names, i, 0, answers, &err);
        if (r < 0)
            break;
        code = print_unit(ctl, names.items[i], json_object_get(answers, names.items[i]), &wanted, &first);
        worst = code > worst ? code : worst;
    }
    return r < 0 ? ctl_fail(&err, r, "Error retrieving properties") : worst;
}
