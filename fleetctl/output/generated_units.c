/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/output/generated_units.h"

#include "base/cleanup.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/changes/unit_questions.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/unit_sections.h"

#define PROPERTY "FragmentText"

static int print_unit(const char *name, const json_t *answer, struct unit_sections *printed)
{
    const json_t *machines = json_object_get(answer, "machines"), *machine;
    int code = unit_questions_check_answer(name, answer);
    size_t i;

    json_array_foreach (machines, i, machine) {
        const json_t *properties = json_object_get(machine, "properties");
        const char *hostname = ctl_api_text(machine, "hostname"), *error = ctl_api_text(machine, "error");

        if (error[0] == '\0' && json_object_get(properties, PROPERTY) == NULL)
            error = "its fleetd is too old for --generated";
        else if (error[0] == '\0' && ctl_api_text(properties, PROPERTY)[0] == '\0')
            error = "the unit file is not written yet";
        if (error[0] != '\0') {
            print_error("Unit %s on %s: %s", name, hostname, error);
            code = CTL_EXIT_FAILED;
            continue;
        }
        unit_sections_separate(printed);
        if (printed->several || json_array_size(machines) > 1)
            print_line("# %s on %s", name, hostname);
        print_content(ctl_api_text(properties, PROPERTY));
    }
    ctl_note_left_out(answer);
    return code;
}

int generated_units_print(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:[s]}", "properties", PROPERTY),
                                   *answers = json_object();
    struct unit_sections printed = {0};
    struct err err = {0};
    int r = cluster_units_init(&stored, ctl, 0, &err), worst = CTL_EXIT_DONE;

    if (r == 0)
        r = cluster_units_resolve_all(&stored, args, CLUSTER_UNITS_PLACED, &names, &err);
    printed.several = names.count > 1;
    for (size_t i = 0; i < names.count && r == 0; i++) {
        int code;

        r = unit_questions_send(ctl, "properties", body, &names, i, 0, answers, &err);
        if (r < 0)
            break;
        code = print_unit(names.items[i], json_object_get(answers, names.items[i]), &printed);
        worst = code > worst ? code : worst;
    }
    return r < 0 ? ctl_fail(&err, r, "Error retrieving generated unit files") : worst;
}
