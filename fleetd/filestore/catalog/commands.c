/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/catalog/commands.h"

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/filestore/catalog/reach.h"
#include "raftstore/registry/files.h"

struct admission {
    const struct catalog *catalog;
    const struct catalog_view *view;
    struct strlist manifests; /* Those that were checked. */
    struct file_id *ids;
    size_t count, capacity;
};

static void admission_done(struct admission *admission)
{
    strlist_done(&admission->manifests);
    free(admission->ids);
}

/* 'missing' says what it means that the store lacks a file. */
static int check_files(struct admission *a, const struct manifest *manifest, const char *missing,
                       struct err *err)
{
    for (size_t i = 0; manifest != NULL && i < manifest->count; i++) {
        const struct manifest_entry *entry = &manifest->entries[i];
        struct catalog_status status;
        struct file_id id;

        if (!entry->is_large || !file_id_make(entry->hash, entry->size, &id))
            continue;
        status = catalog_status(a->catalog, a->view, &id);
        if (status.state != CATALOG_STORED && !catalog_is_informed(a->catalog, a->view))
            return err_set(err, -EAGAIN, CATALOG_NOT_INFORMED);
        if (status.state == CATALOG_MISSING)
            return err_set(err, -ESTALE, "file %s %s", entry->path, missing);
        if (status.state == CATALOG_COPYING)
            return err_set(err, -EAGAIN, "file %s is on only %u of %u voters so far (%s); retry later",
                           entry->path, status.copies, catalog_voters(a->view),
                           status.error != NULL ? status.error : "it is being copied");
        GROW(a->ids, a->capacity, a->count + 1);
        a->ids[a->count++] = id;
    }
    return 0;
}

static int check_unit(struct admission *a, const Fleet__UnitChange *change, struct err *err)
{
    const struct registry_unit *unit = registry_unit(a->view->registry, change->name);
    const struct registry_content *stored = unit != NULL ? registry_wanted_content(unit) : NULL;
    _cleanup_(manifest_done) struct manifest manifest = {0};
    char hash[FILE_HASH_SIZE];
    int r;

    if (change->text.len == 0 || !manifest_of_text((const char *)change->text.data, change->text.len, hash) ||
        strlist_has(&a->manifests, hash))
        return 0;
    if (stored != NULL && stored->text_size == change->text.len &&
        memcmp(stored->text, change->text.data, change->text.len) == 0)
        return 0;
    strlist_add(&a->manifests, hash);
    if (registry_read_manifest(a->view->registry, hash, &manifest, NULL) < 0)
        return 0; /* The registry refuses the command. */
    r = check_files(a, &manifest, "is not in the file store: apply the unit's directory to upload it", err);
    return r < 0 ? err_prefix(err, r, "unit %s", change->name) : 0;
}

static int check_rollback(struct admission *a, const Fleet__RolloutChange *change, struct err *err)
{
    const struct registry_unit *unit = registry_unit(a->view->registry, change->unit);
    const struct registry_revision *to;
    _cleanup_(freep) char *reach = NULL, *missing = NULL;
    int r;

    if (unit == NULL || change->step != FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK)
        return 0;
    to = registry_rollback_target(unit, change->back_to);
    if (to == NULL)
        return 0; /* The registry refuses the command. */
    reach = catalog_describe_reach(a->catalog, a->view->registry, unit);
    missing = xasprintf("is no longer in the file store, which drops old revisions on a low disk or at "
                        "file_store_size, and is not in backups: apply that revision's directory again; %s",
                        reach);
    r = check_files(a, registry_manifest_of(to->content), missing, err);
    return r < 0 ? err_prefix(err, r, "revision %u of %s", to->number, unit->name) : 0;
}

static int check_rollbacks(struct admission *a, const Fleet__Command *command, struct err *err)
{
    int r = 0;

    if (command->body_case == FLEET__COMMAND__BODY_CHANGE_ROLLOUTS)
        for (size_t i = 0; i < command->change_rollouts->n_changes && r >= 0; i++)
            r = check_rollback(a, command->change_rollouts->changes[i], err);
    return r;
}

int catalog_check_dry_run(const struct catalog *catalog, const struct catalog_view *view,
                          const Fleet__Command *command, struct err *err)
{
    _cleanup_(admission_done) struct admission a = {.catalog = catalog, .view = view};

    return check_rollbacks(&a, command, err);
}

int catalog_admit_command(struct catalog *catalog, const struct catalog_view *view,
                          const Fleet__Command *command, struct err *err)
{
    _cleanup_(admission_done) struct admission a = {.catalog = catalog, .view = view};
    int r = 0;

    if (command->body_case == FLEET__COMMAND__BODY_CHANGE_UNITS)
        for (size_t i = 0; i < command->change_units->n_changes && r >= 0; i++)
            r = check_unit(&a, command->change_units->changes[i], err);
    r = r ?: check_rollbacks(&a, command, err);
    for (size_t i = 0; i < a.count && r >= 0; i++)
        catalog_pin(catalog, &a.ids[i]);
    return r;
}
