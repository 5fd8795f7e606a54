/* SPDX-License-Identifier: Apache-2.0 */
/* cat: prints stored unit files. */
#include <config.h>

#include <inttypes.h>

#include "base/cleanup.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/changes/unit_questions.h"
#include "fleetctl/files/stored.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/unit_sections.h"
#include "fleetctl/revisions.h"
#include "fleetctl/verbs.h"

static int read_text(struct ctl *ctl, const char *name, char **ret)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(json_decrefp) json_t *unit = NULL;
    unsigned revision;
    int code;

    if (ctl->options.revisions.count > 0) {
        code = revisions_parse(&ctl->options, &revision, 1);
        return code != CTL_EXIT_DONE ? code : revisions_read(ctl, name, &revision, ret);
    }
    code = unit_sections_read(ctl, "units", name, &unit);
    if (code != CTL_EXIT_DONE)
        return code;
    file = cluster_units_options(unit);
    *ret = unit_file_serialize(file, NULL);
    return CTL_EXIT_DONE;
}

/* As comments, so that the output is a unit file. */
static int list_files(struct ctl *ctl, const char *name, const char *text)
{
    _cleanup_(manifest_done) struct manifest manifest = {0};
    struct err err = {0};
    const int r = stored_manifest_read(ctl, text, &manifest, &err);

    for (size_t i = 0; i < manifest.count; i++) {
        const struct manifest_entry *entry = &manifest.entries[i];

        if (entry->kind == MANIFEST_DIRECTORY)
            print_line("# %%Y/%s/ (empty)", entry->path);
        else
            print_line("# %%Y/%s (%" PRIu64 " bytes%s, SHA-256 %s)", entry->path, entry->size,
                       entry->kind == MANIFEST_PROGRAM ? ", executable" : "", entry->hash);
    }
    return r < 0 ? ctl_fail(&err, r, "Error retrieving the files of %s", name) : CTL_EXIT_DONE;
}

static int print_file(struct ctl *ctl, const char *name, struct unit_sections *printed)
{
    _cleanup_(freep) char *text = NULL;
    const int code = read_text(ctl, name, &text);

    if (code != CTL_EXIT_DONE)
        return code;
    unit_sections_separate(printed);
    if (printed->several)
        print_line("# %s", name);
    print_content(text);
    return list_files(ctl, name, text);
}

#define PROPERTY "FragmentText"

static int print_generated_unit(const char *name, const json_t *answer, struct unit_sections *printed)
{
    const json_t *machines = json_object_get(answer, "machines");
    int code = unit_questions_check_answer(name, answer);

    JSON_FOREACH (machine, machines) {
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

/* --generated: prints the unit files that the machines have written for systemd. Returns an exit status. */
static int print_generated(struct ctl *ctl, const struct strlist *args)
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
        code = print_generated_unit(names.items[i], json_object_get(answers, names.items[i]), &printed);
        worst = code > worst ? code : worst;
    }
    return r < 0 ? ctl_fail(&err, r, "Error retrieving generated unit files") : worst;
}

int verb_cat(struct ctl *ctl, const struct strlist *args)
{
    if (ctl->options.generated && ctl->options.revisions.count > 0)
        return ctl_usage(
            "--generated cannot be used with --revision: a machine has only one file for each unit");
    if (ctl->options.generated)
        return print_generated(ctl, args);
    return unit_sections_print(ctl, args, false, print_file);
}
