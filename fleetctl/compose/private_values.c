/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/private_values.h"

#include "fleetctl/convert/env_files.h"
#include "fleetctl/output/output.h"
#include "fleetctl/quadlet/compose_record.h"
#include "units/files/private_paths.h"
#include "units/quadlet/data_change.h"

/* Appends "NAME (changed)" for each difference from the stored private file. */
static void list_changes(const struct draft *d, struct strlist *ret)
{
    const struct variables_file *own = &d->private.own, *stored = &d->private.stored;

    if (d->private.is_unknown)
        return;
    for (size_t i = 0; i < own->count; i++) {
        const struct variables_entry *entry = &own->entries[i];
        const char *before = variables_file_get(stored, VARIABLES_VALUE, entry->name);

        if (entry->kind == VARIABLES_VALUE && (before == NULL || !streq(before, entry->text)))
            strlist_take(ret, xasprintf("%s (%s)", entry->name, before == NULL ? "new" : "changed"));
        else if (env_files_have_moved(d, entry->name))
            strlist_take(ret, xasprintf("%s (from another file)", entry->name));
    }
    for (size_t i = 0; i < stored->count; i++)
        if (stored->entries[i].kind == VARIABLES_VALUE &&
            name_map_get(&d->environment, stored->entries[i].name) == NULL)
            strlist_take(ret, xasprintf("%s (removed)", stored->entries[i].name));
}

bool private_values_match(const struct compose_unit *old, const struct compose_unit *new)
{
    _cleanup_(strlist_done) struct strlist changes = {0};

    if (private_variables_path(old->file) == NULL)
        return record_has(old->file, RECORD_CHECKSUM, new->draft->public_checksum);
    list_changes(new->draft, &changes);
    return changes.count == 0 && record_has(old->file, RECORD_CHECKSUM, new->draft->checksum);
}

void private_values_record(const struct compose_unit *new)
{
    const struct variables_file *own = &new->draft->private.own;
    _cleanup_(strlist_done) struct strlist paths = {0};

    for (size_t i = 0; i < own->count && private_variables_path(new->file) != NULL; i++)
        if (own->entries[i].kind == VARIABLES_VALUE)
            data_change_list_paths(new->rules->quadlet, own->entries[i].name, own->entries[i].text, &paths);
    for (size_t i = 0; i < paths.count; i++)
        record_add(new->file, RECORD_PATH, paths.items[i]);
}

/* Whether the new unit hides a value that the stored one has in its text. */
static bool hides_more(const struct compose_unit *new)
{
    const struct variables_file *own = &new->draft->private.own;

    if (new->stored == NULL || private_variables_path(new->stored) != NULL ||
        private_variables_path(new->file) == NULL ||
        unit_file_get(new->stored, "Container", "Environment") == NULL)
        return false;
    for (size_t i = 0; i < own->count; i++)
        if (own->entries[i].kind == VARIABLES_VALUE && own->entries[i].text[0] != '\0')
            return true;
    return false;
}

static void explain_changes(struct project *p, const struct compose_unit *new)
{
    _cleanup_(strlist_done) struct strlist changes = {0};

    if (private_variables_path(new->stored) != NULL)
        list_changes(new->draft, &changes);
    if (changes.count > 0)
        print_error("The env_file of %s differs from the cluster's: %s", new->service,
                    project_keep(p, strlist_join(&changes, ", ")));
}

void private_values_explain(struct compose *c)
{
    struct project *p = &c->project;
    _cleanup_(strlist_done) struct strlist kept = {0}, renewed = {0};

    NAME_MAP_FOREACH (struct compose_unit, new, &c->edit.after) {
        if (hides_more(new))
            strlist_add(new->is_kept ? &kept : &renewed, new->service);
        explain_changes(p, new);
    }
    if (kept.count > 0)
        print_error("Every viewer and local user can read the env_file values of %s, until fleetctl apply "
                    "--regenerate %s",
                    project_keep(p, strlist_join(&kept, ", ")), c->arguments);
    if (renewed.count > 0)
        print_error("The env_file values of %s become private; viewers can still read earlier revisions, so "
                    "replace any secret among them",
                    project_keep(p, strlist_join(&renewed, ", ")));
}

void private_values_compare_original(struct compose *c, const struct compose_unit *new)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    if (new->original != NULL)
        env_files_list_shared(new->draft, new->original->file, &names);
    if (names.count > 0)
        print_error("The copy of %s has env_file values of its original (%s); give it other values for any "
                    "secret among them",
                    new->service, project_keep(&c->project, strlist_join(&names, ", ")));
}
