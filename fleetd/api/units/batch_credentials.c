/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the credentials in the unit files of one POST /units. */
#include <config.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/credentials/check.h"
#include "fleetd/api/units/batch.h"
#include "raftstore/registry/contents.h"
#include "units/name.h"

/* The unit as it is stored, or else its template; or NULL. */
static const struct registry_unit *find_stored(const struct batch *batch, const struct item *item)
{
    _cleanup_(freep) char *template = item->before == NULL ? unit_name_template(item->name) : NULL;

    return template != NULL ? registry_unit(batch->registry, template) : item->before;
}

/* Checks the item's unit file as it reads for the unit 'name': the item itself, or one of its replicas. */
static int check_as(const struct batch *batch, struct item *item, const char *name,
                    struct credential_check *check, struct err *err)
{
    const struct registry_unit *stored = find_stored(batch, item);
    const struct registry_content *content = stored != NULL ? registry_wanted_content(stored) : NULL;
    _cleanup_(requirements_freep) struct requirements *after = NULL, *before = NULL;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    const int r = unit_file_parse(item->text.text, item->text.size, &file, err);

    if (r < 0)
        return r;
    after = requirements_new(file, name);
    before = content != NULL ? registry_content_requirements(content, name) : NULL;
    return credential_check_unit(check, &after->credentials, before != NULL ? &before->credentials : NULL,
                                 item->before == NULL || content == NULL ||
                                     !streq(content->hash, item->text.hash),
                                 &item->credential_warnings, err);
}

static int check_item(const struct batch *batch, struct item *item, struct credential_check *check,
                      struct err *err)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    int r = 0;

    if (item->requirements->credentials.vary && unit_name_is_template(item->name))
        batch_add_replicas(batch, item, &names);
    if (names.count == 0)
        strlist_add(&names, item->name);
    for (size_t i = 0; i < names.count; i++) {
        const int own = check_as(batch, item, names.items[i], check, r < 0 ? NULL : err);

        r = r < 0 ? r : own;
    }
    return r;
}

int batch_check_credentials(struct batch *batch, struct strlist *ret_unknown, struct err *err)
{
    struct credential_check check = {.registry = batch->registry, .survey = batch->survey};
    int r = 0;

    for (size_t i = 0; i < batch->count && (r >= 0 || check.missing.count > 0); i++) {
        struct item *item = &batch->items[i];

        if (item->destroy || item->requirements == NULL || item->requirements->credentials.section == NULL)
            continue;
        if (r < 0) { /* The error names the other missing credentials, too. */
            (void)check_item(batch, item, &check, NULL);
            continue;
        }
        r = check_item(batch, item, &check, err);
        if (r < 0)
            err_prefix(err, r, "unit %s", item->name);
    }
    for (size_t i = 1; i < check.missing.count; i++) {
        _cleanup_(freep) char *before = xstrdup(err_text(err, r));

        err_set(err, r, "%s%s %s", before, i == 1 ? "; also missing:" : ",", check.missing.items[i]);
    }
    strlist_done(&check.missing);
    *ret_unknown = check.unknown;
    return r;
}
