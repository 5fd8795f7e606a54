/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/attach.h"

#include "base/alloc.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/changes/dropin_files.h"
#include "fleetctl/files/proxy_snippets.h"
#include "fleetctl/files/tree_checks.h"
#include "fleetctl/quadlet/companions.h"
#include "fleetctl/quadlet/local_names.h"
#include "units/files/named_paths.h"
#include "units/name.h"

#define LEVEL_FILES 9

static bool is_stored_without_files(struct ctl_api *api, const char *name)
{
    _cleanup_(json_decrefp) json_t *unit = NULL;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    if (name == NULL || ctl_api_get(api, "units", name, &unit, NULL) < 0)
        return false;
    file = cluster_units_options(unit);
    return named_paths_predate_files(file);
}

static bool is_accepted_without_files(struct ctl_api *api, const char *name)
{
    _cleanup_(freep) char *template = unit_name_template(name);
    _cleanup_(json_decrefp) json_t *level = NULL;
    const int r = ctl_api_call(api, "GET", "level", NULL, 0, &level, NULL);

    if (r < 0)
        return r == -ENOENT;
    return ctl_api_number(level, "level") < LEVEL_FILES || is_stored_without_files(api, name) ||
           is_stored_without_files(api, template);
}

static int attach(struct ctl *ctl, struct local_file *unit, const char *name, struct err *err)
{
    _cleanup_(json_decrefp) json_t *texts = json_object();
    struct err why = {0};
    int r;

    ctl->read_meter.api = ctl->api;
    ctl->read_meter.progress.quiet = ctl->options.quiet;
    local_names_translate(unit->file, unit->path);
    r = companions_read(unit, name, ctl, texts, err);
    if (r < 0)
        return r;
    r = local_tree_read(unit->path, unit->file, &ctl->read_meter, texts, unit->image, &unit->tree, &why);
    if (r == 0 && unit->tree.manifest.count > 0)
        manifest_set_in_unit(unit->file, unit->tree.hash);
    local_file_update_hash(unit);
    if (r == 0) {
        proxy_snippets_check(ctl, unit);
        return tree_check(unit, err);
    }
    if (ctl->api == NULL || !named_paths_predate_files(unit->file) ||
        !is_accepted_without_files(ctl->api, name))
        return err_set(err, r, "%s", why.text);
    unit_warnings_add(&unit->notes, 0, xstrdup("it is sent without files, as before version 2.9.0"),
                      xstrdup(why.text));
    return 0;
}

int files_read_unit(struct ctl *ctl, const char *path, const char *name, const struct strlist *links,
                    const struct notation *notation, struct local_file **ret, struct err *err)
{
    int r = dropin_files_read_unit(path, name, links, ret, err);

    if (r < 0)
        return r;
    (*ret)->file->notation = notation;
    r = attach(ctl, *ret, name, err);
    return r == 0 ? local_file_check(*ret, name, err) : r;
}

int files_build_unit(struct ctl *ctl, const char *name, const struct strlist *links, enum builds_mode mode,
                     const char *as, struct local_file **unit, struct err *err)
{
    _cleanup_(local_file_freep) struct local_file *built = NULL;
    int r;

    if ((*unit)->orders.count == 0)
        return 0;
    r = builds_fill(ctl, *unit, mode, as, err);
    if (r < 0)
        return r;
    r = files_read_unit(ctl, (*unit)->path, name, links, (*unit)->file->notation, &built, err);
    if (r < 0)
        return r;
    if (built->orders.count > 0)
        return err_set(err, -EINVAL, "it has changed during the build: repeat the command");
    local_file_free(*unit);
    *unit = TAKE_PTR(built);
    return 0;
}

int files_read_and_build(struct ctl *ctl, const char *path, const char *name, enum builds_mode mode,
                         struct local_file **ret, struct err *err)
{
    const int r = files_read_unit(ctl, path, name, NULL, NULL, ret, err);

    return r < 0 ? r : files_build_unit(ctl, name, NULL, mode, NULL, ret, err);
}
