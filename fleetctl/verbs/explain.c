/* SPDX-License-Identifier: Apache-2.0 */
/* explain: why units are where they are. */
#include <config.h>

#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/unit_sections.h"
#include "fleetctl/verbs.h"
#include "units/name.h"

/* Whether the unit should be on this machine. Versions before 2.2 tell this only for the unit's target. */
static bool is_wanted(const json_t *answer, const json_t *machine)
{
    return ctl_api_flag(machine, "wanted") ||
           streq(ctl_api_text(machine, "machineID"), ctl_api_text(answer, "target"));
}

/* Returns "on 4dc72d9f.../10.0.0.1", "global" or "on no machine". */
static char *place_text(struct ctl *ctl, const json_t *answer)
{
    const char *target = ctl_api_text(answer, "target");
    _cleanup_(freep) char *legend = ctl_machine_name(ctl, target, NULL);

    if (target[0] != '\0')
        return xasprintf("on %s", legend);
    JSON_FOREACH (machine, json_object_get(answer, "machines"))
        if (is_wanted(answer, machine))
            return xstrdup("global");
    return xstrdup("not on any machine");
}

static bool any_has(const json_t *machines, const char *key)
{
    JSON_FOREACH (machine, machines) {
        if (json_object_get(machine, key) != NULL)
            return true;
    }
    return false;
}

/* The last two columns are only for units with options for which they count. */
static void print_machines(struct ctl *ctl, const json_t *answer)
{
    static const struct {
        const char *title, *key;
    } numbers[] = {{"UNITS", "units"}, {"INSTANCES", "instances"}, {"RESERVED%", "reservedPercent"}};
    const json_t *machines = json_object_get(answer, "machines");
    bool shown[] = {true, any_has(machines, "instances"), any_has(machines, "reservedPercent")};
    struct table t = {.column_count = 4 + shown[1] + shown[2]};

    table_add(&t, "MACHINE");
    table_add(&t, "HOSTNAME");
    for (size_t j = 0; j < ARRAY_SIZE(numbers); j++)
        if (shown[j])
            table_add(&t, numbers[j].title);
    table_add(&t, "REASON");
    JSON_FOREACH (machine, machines) {
        const char *id = ctl_api_text(machine, "machineID"), *why = ctl_api_text(machine, "reason");
        _cleanup_(freep) char *short_id = ctl_id_legend(ctl, id, "");

        table_add(&t, short_id);
        table_add(&t, ctl_api_text(machine, "hostname")[0] != '\0' ? ctl_api_text(machine, "hostname") : "-");
        for (size_t j = 0; j < ARRAY_SIZE(numbers); j++) {
            _cleanup_(freep) char *number = listing_number(machine, numbers[j].key);

            if (shown[j])
                table_add(&t, number[0] != '\0' ? number : "-");
        }
        table_add(&t, why[0] != '\0' ? why : is_wanted(answer, machine) ? "is here" : "would fit");
    }
    listing_print_table(ctl, &t);
    table_done(&t);
}

static void print_explanation(struct ctl *ctl, const char *name, const json_t *answer)
{
    const char *reason = ctl_api_text(answer, "reason");
    _cleanup_(freep) char *place = place_text(ctl, answer);

    if (unit_name_is_template(name)) {
        print_line("%s is a template: only its instances are placed", name);
        return;
    }
    print_line("%s is %s%s%s", name, place, reason[0] != '\0' ? ": " : "", reason);
    if (ctl_api_text(answer, "rollout")[0] != '\0')
        print_line("Rollout: %s", ctl_api_text(answer, "rollout"));
    putchar('\n');
    print_machines(ctl, answer);
}

static int explain(struct ctl *ctl, const char *name, struct unit_sections *printed)
{
    _cleanup_(json_decrefp) json_t *answer = NULL;
    int code = unit_sections_read(ctl, "explain", name, &answer);

    if (code != CTL_EXIT_DONE)
        return code;
    if (ctl->options.output != OUTPUT_TEXT) {
        listing_print_json(ctl, answer);
    } else {
        unit_sections_separate(printed);
        print_explanation(ctl, name, answer);
    }
    return CTL_EXIT_DONE;
}

int verb_explain(struct ctl *ctl, const struct strlist *args)
{
    return unit_sections_print(ctl, args, true, explain);
}
