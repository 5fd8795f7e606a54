/* SPDX-License-Identifier: Apache-2.0 */
/* cat: prints stored unit files. */
#include <config.h>

#include <inttypes.h>

#include "base/cleanup.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/files/stored.h"
#include "fleetctl/output/generated_units.h"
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

int verb_cat(struct ctl *ctl, const struct strlist *args)
{
    if (ctl->options.generated && ctl->options.revisions.count > 0)
        return ctl_usage(
            "--generated cannot be used with --revision: a machine has only one file for each unit");
    if (ctl->options.generated)
        return generated_units_print(ctl, args);
    return unit_sections_print(ctl, args, false, print_file);
}
