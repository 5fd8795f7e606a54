/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/quadlet/companions.h"

#include <errno.h>
#include <unistd.h>

#include "base/alloc.h"
#include "fleetctl/builds/builds.h"
#include "fleetctl/builds/platform.h"
#include "fleetctl/changes/dropin_files.h"
#include "fleetctl/quadlet/local_names.h"
#include "fleetctl/quadlet/pods.h"
#include "units/name.h"
#include "units/quadlet/check.h"
#include "units/quadlet/quadlet.h"
#include "units/quadlet/reach.h"
#include "units/quadlet/shipped_mounts.h"
#include "units/requirements.h"
#include "units/slips.h"
#include "units/xfleet.h"

struct reader {
    struct local_file *unit;
    struct ctl *ctl;
    json_t *texts;
    struct err *err;
};

static int read_file(const struct reader *rd, const char *name, struct local_file **ret)
{
    _cleanup_(freep) char *path = local_file_template_path(rd->unit->path, name),
                          *service =
                              quadlet_is_scheduled(quadlet_kind_of(name)) ? local_names_unit(path) : NULL;
    int r = service != NULL ? dropin_files_read_unit(path, service, NULL, ret, rd->err)
                            : dropin_files_read_quadlet(path, name, ret, rd->err);

    if (r == -ENOENT)
        return err_set(rd->err, -EINVAL, "it needs %s, which is not in its directory: copy or link it there",
                       name);
    if (r == 0 && service != NULL && quadlet_stored_name((*ret)->file) == NULL)
        r = err_set(rd->err, -EINVAL, "it is empty");
    if (r == 0)
        r = unit_file_check((*ret)->file, rd->err);
    if (r == 0)
        r = quadlet_check_lines((*ret)->file, rd->err);
    if (r < 0)
        return err_prefix(rd->err, r, "%s", name);
    for (size_t i = 0; i < (*ret)->directories.count; i++)
        strlist_add(&rd->unit->companion_paths, (*ret)->directories.items[i]);
    strlist_take(&rd->unit->companion_paths, TAKE_PTR(path));
    return 0;
}

/* What does not reach the generator or the processes is left out, so that a change there restarts nothing. */
static void add_text(const struct reader *rd, const char *name, struct unit_file *file)
{
    _cleanup_(freep) char *options = NULL,
                          *header = xasprintf("[%s]\n", quadlet_section(quadlet_kind_of(name))), *text = NULL;

    unit_file_remove(file, XFLEET_SECTION, NULL);
    unit_file_remove(file, QUADLET_SECTION, NULL);
    unit_file_remove(file, "Unit", "Description");
    unit_file_remove(file, "Unit", "Documentation");
    options = unit_file_serialize(file, NULL);
    text = xasprintf("%s%s", options, strstr(options, header) == NULL ? header : "");
    json_object_set_new_nocheck(rd->texts, name, json_string_nocheck(text));
}

static void note_slips(const struct reader *rd, const char *name, const struct unit_file *file)
{
    _cleanup_(unit_warnings_done) struct unit_warnings slips = {0};

    if (shipped_mounts_has_device(file))
        unit_warnings_add(&slips, 0,
                          xstrdup("a container could change the unit's files through Device=, so fleet runs "
                                  "it with a read-only mount"),
                          xstrdup("mount the path itself, with the option ro"));
    for (size_t i = 0; i < file->count; i++)
        slips_find_in_option(&file->options[i], &slips);
    for (size_t i = 0; i < slips.count; i++)
        unit_warnings_add(&rd->unit->notes, 0, xstrdup(name), unit_warning_text(&slips.items[i]));
}

/* The container gets what this file of its pod or volume has. */
static void note_reach(const struct reader *rd, const char *name, const struct unit_file *file)
{
    _cleanup_(requirements_freep) struct requirements *r = requirements_new(rd->unit->file, NULL);
    _cleanup_(unit_warnings_done) struct unit_warnings found = {0};

    if (r->released_by.count > 0)
        quadlet_reach_warn(file, quadlet_kind_of(name), &found);
    for (size_t i = 0; i < found.count; i++)
        unit_warnings_add(&rd->unit->notes, 0, xasprintf("%s: %s", name, found.items[i].what),
                          xstrdup(found.items[i].suggestion));
}

/* Adds the networks and volumes that 'file' names. */
static int add_named(const struct reader *rd, struct unit_file *file)
{
    _cleanup_(quadlet_freep) struct quadlet *quadlet = quadlet_new(file, NULL);

    for (size_t i = 0; i < quadlet->companion_count; i++) {
        const char *name = quadlet->companions[i].file;
        _cleanup_(local_file_freep) struct local_file *local = NULL;
        _cleanup_(freep) char *volume = NULL, *line = NULL;
        int r;

        /* unit_check() refuses the other names. */
        if (quadlet->companions[i].kind == QUADLET_POD || strpbrk(name, "/%$") != NULL ||
            json_object_get(rd->texts, name) != NULL)
            continue;
        r = read_file(rd, name, &local);
        if (r < 0)
            return r;
        note_slips(rd, name, local->file);
        if (file == rd->unit->file || quadlet->kind == QUADLET_POD)
            note_reach(rd, name, local->file);
        volume = quadlet_last(local->file, "Volume", "VolumeName");
        line = xasprintf("%s %s", name, volume);
        if (volume[0] != '\0' && file == rd->unit->file)
            unit_file_add(file, QUADLET_SECTION, QUADLET_VOLUME_OPTION, line);
        add_text(rd, name, local->file);
    }
    return 0;
}

/* The text names the manifest of the file's own files. So all units of a pod change if one of them does. */
static int add_pod_file(const struct reader *rd, struct local_file *local)
{
    const char *name = local_file_name(local->path);
    _cleanup_(freep) char *service = quadlet_service_name(name, local->file);
    int r = add_named(rd, local->file);

    if (r == 0)
        r = builds_order(rd->ctl, local, service, &rd->unit->orders, rd->err);
    if (r == 0)
        r = local_tree_read(local->path, local->file, &rd->ctl->read_meter, NULL, local->image, &local->tree,
                            rd->err);
    if (r < 0)
        return streq(local->path, rd->unit->path) ? r : err_prefix(rd->err, r, "%s", name);
    if (local->image != NULL && quadlet_kind_of(rd->unit->path) == QUADLET_POD)
        platform_keep(rd->unit->file, local->file);
    manifest_set_in_unit(local->file, local->tree.manifest.count > 0 ? local->tree.hash : NULL);
    add_text(rd, name, local->file);
    return 0;
}

static void add_members(struct unit_file *pod, struct local_file *const *members, size_t count)
{
    pods_add_needs(pod, members, count);
    for (size_t i = 0; i < count; i++) {
        _cleanup_(freep) char *service =
            quadlet_service_name(local_file_name(members[i]->path), members[i]->file);

        unit_file_add(pod, QUADLET_SECTION, QUADLET_MEMBER_OPTION, service);
    }
}

/* 'paths': of the pod and its containers. */
static int add_pod(const struct reader *rd, const struct strlist *paths)
{
    _cleanup_(freep) struct local_file **files = xcalloc(paths->count, sizeof(struct local_file *));
    int r = 0;

    for (size_t i = 0; i < paths->count && r == 0; i++) {
        r = read_file(rd, local_file_name(paths->items[i]), &files[i]);
        if (r == 0)
            local_names_translate(files[i]->file, files[i]->path);
    }
    if (r == 0 && quadlet_kind_of(rd->unit->path) == QUADLET_POD) {
        add_members(rd->unit->file, files + 1, paths->count - 1);
    } else if (r == 0) {
        note_reach(rd, local_file_name(files[0]->path), files[0]->file);
        r = pods_join(rd->unit->file, files[0], rd->err);
    }
    for (size_t i = 0; i < paths->count; i++) {
        r = r < 0 ? r : add_pod_file(rd, files[i]);
        local_file_free(files[i]);
    }
    return r;
}

static int check_twin(const struct local_file *unit, const char *name, struct err *err)
{
    _cleanup_(freep) char *template =
        unit_name_is_template(local_file_name(unit->path)) ? unit_name_template(name) : NULL,
                          *twin = local_file_template_path(unit->path, template ?: name);

    if (access(twin, F_OK) < 0)
        return 0;
    return err_set(err, -EINVAL, "it and %s are both unit %s: remove or rename one", twin, template ?: name);
}

int companions_read(struct local_file *unit, const char *name, struct ctl *ctl, json_t *texts,
                    struct err *err)
{
    const struct reader rd = {.unit = unit, .ctl = ctl, .texts = texts, .err = err};
    _cleanup_(strlist_done) struct strlist pod = {0};
    int r;

    if (!quadlet_is_scheduled(quadlet_kind_of(unit->path)) || quadlet_stored_name(unit->file) == NULL)
        return 0;
    r = check_twin(unit, name, err);
    if (r == 0)
        r = add_named(&rd, unit->file);
    if (r == 0)
        r = builds_order(ctl, unit, name, &unit->orders, err);
    if (r == 0)
        r = pods_find_files(unit, &pod, err);
    return r == 0 && pod.count > 0 ? add_pod(&rd, &pod) : r;
}
