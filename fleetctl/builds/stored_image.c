/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/builds/stored_image.h"

#include "base/alloc.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/files/local_tree.h"
#include "fleetctl/files/store_upload.h"
#include "fleetctl/files/stored.h"
#include "units/name.h"
#include "units/quadlet/values.h"

void stored_image_done(struct stored_image *image)
{
    unit_file_free(image->file);
    free(image->value);
    manifest_done(&image->files);
    manifest_done(&image->held);
    *image = (struct stored_image){0};
}

static int read_files(struct ctl *ctl, struct stored_image *image, struct err *err)
{
    const struct unit_option option = {.section = "Container", .name = "Image"};
    _cleanup_(freep) char *path = quadlet_relative_path(&option, image->value),
                          *text = unit_file_serialize(image->file, NULL);
    _cleanup_(manifest_done) struct manifest all = {0};
    int r;

    if (path == NULL)
        return 0;
    r = stored_manifest_read(ctl, text, &all, err);
    for (size_t i = 0; i < all.count; i++)
        if (local_tree_below(all.entries[i].path, path + (str_has_prefix(path, "./") ? strlen("./") : 0)) !=
            NULL)
            manifest_add(&image->files, &all.entries[i]);
    return r;
}

int stored_image_read(struct ctl *ctl, const char *name, struct stored_image *ret, struct err *err)
{
    _cleanup_(freep) char *template = unit_name_template(name);
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(json_decrefp) json_t *unit = NULL;
    int r = ctl_api_get(ctl->api, "units", name, &unit, err);

    if (r == -ENOENT && template != NULL)
        r = ctl_api_get(ctl->api, "units", template, &unit, err);
    if (r < 0)
        return r == -ENOENT ? 0 : r;
    file = cluster_units_options(unit);
    if (unit_file_last(file, "Container", "Image")[0] == '\0')
        return 0;
    ret->value = quadlet_last(file, "Container", "Image");
    ret->file = TAKE_PTR(file);
    return read_files(ctl, ret, err);
}

int stored_image_find_held(struct ctl *ctl, struct stored_image *image, struct err *err)
{
    _cleanup_(freep) struct store_source *sources = xcalloc(image->files.count, sizeof *sources);
    int r;

    for (size_t i = 0; i < image->files.count; i++)
        sources[i] = (struct store_source){
            .hash = image->files.entries[i].hash, .size = image->files.entries[i].size, .is_of_image = true};
    r = store_upload(ctl, sources, image->files.count, true, err);
    for (size_t i = 0; i < image->files.count && r == 0; i++)
        if (!sources[i].was_missing)
            manifest_add(&image->held, &image->files.entries[i]);
    return r;
}
