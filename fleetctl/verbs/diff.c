/* SPDX-License-Identifier: Apache-2.0 */
/* diff: compares unit files with the stored units, or two revisions of a unit, by diff(1). */
#include <config.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/changes/apply_request.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/files/unit_diff.h"
#include "fleetctl/output/output.h"
#include "fleetctl/revisions.h"
#include "fleetctl/sources.h"
#include "fleetctl/verbs.h"
#include "units/quadlet/quadlet.h"

/* A release is no difference, but the file alone does not tell what runs. */
static void print_release(const struct unit_file *stored, const struct apply_file *file)
{
    _cleanup_(quadlet_freep) struct quadlet *before = quadlet_new(stored, file->name),
                                            *after = quadlet_new(file->local->file, file->name);

    if (before == NULL || after == NULL || before->release[0] == '\0')
        return;
    print_line(streq(before->image, after->image) ? "Unit %s keeps the release %s (%.19s) of Image=%s"
                                                  : "Unit %s would leave the release %s (%.19s) for Image=%s",
               file->name, before->release, before->digest, after->image);
    fflush(stdout);
}

static int compare(struct cluster_units *stored, const struct apply_file *file, struct apply_source *source)
{
    _cleanup_(freep) char *place = source->type->locate(source, file->local->path, file->local, 0);
    _cleanup_(freep) char *text = unit_file_serialize(file->local->file, NULL), *old_text = NULL,
                          *label = NULL;
    _cleanup_(unit_file_freep) struct unit_file *options = NULL;
    struct err err = {0};
    const json_t *unit;
    int r = cluster_units_get(stored, file->name, &unit, &err);

    if (r < 0) {
        ctl_fail(&err, r, "Error retrieving Unit %s", file->name);
        return DIFF_FAILED;
    }
    if (unit != NULL) {
        options = cluster_units_options(unit);
        print_release(options, file);
        unit_file_remove(options, QUADLET_SECTION, QUADLET_RELEASER_OPTION); /* The leader adds it. */
        if (unit_file_get(file->local->file, QUADLET_SECTION, QUADLET_DIGEST_OPTION) == NULL)
            quadlet_set_digest(options, ""); /* "apply" keeps it. */
        old_text = unit_file_serialize(options, NULL);
    }
    label = xasprintf("%s (%s)", file->name, unit != NULL ? "stored" : "not stored");
    return unit_diff_print(stored->ctl,
                           &(struct diff_side){.label = label, .text = unit != NULL ? old_text : ""},
                           &(struct diff_side){.label = place, .text = text, .tree = &file->local->tree});
}

static int worse(int a, int b)
{
    return a > b ? a : b;
}

static int compare_revisions(struct ctl *ctl, const char *name, unsigned from, unsigned to)
{
    _cleanup_(freep) char *old_text = NULL, *new_text = NULL, *old_label = NULL, *new_label = NULL;

    if (revisions_read(ctl, name, &from, &old_text) != CTL_EXIT_DONE ||
        revisions_read(ctl, name, &to, &new_text) != CTL_EXIT_DONE)
        return DIFF_FAILED;
    old_label = xasprintf("%s (revision %u)", name, from);
    new_label = xasprintf("%s (revision %u)", name, to);
    return unit_diff_print(ctl, &(struct diff_side){.label = old_label, .text = old_text},
                           &(struct diff_side){.label = new_label, .text = new_text});
}

static int diff_revisions(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist names = {0};
    struct err err = {0};
    unsigned numbers[2];
    int code = DIFF_SAME, r;

    if (revisions_parse(&ctl->options, numbers, ARRAY_SIZE(numbers)) != CTL_EXIT_DONE)
        return DIFF_FAILED;
    r = cluster_units_init(&stored, ctl, 0, &err);
    if (r == 0)
        r = cluster_units_resolve_all(&stored, args, CLUSTER_UNITS_ALL, &names, &err);
    if (r < 0)
        ctl_fail(&err, r, "Error retrieving units");
    if (r < 0 || names.count == 0)
        return DIFF_FAILED;
    for (size_t i = 0; i < names.count; i++)
        code = worse(code, compare_revisions(ctl, names.items[i], numbers[0], numbers[1]));
    return code;
}

int verb_diff(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(apply_request_done) struct apply_request request = {0};
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    struct err err = {0};
    json_int_t level = 0;
    const json_t *unit;
    int code = DIFF_SAME, r;
    size_t i;

    if (ctl->options.revisions.count > 0)
        return diff_revisions(ctl, args);
    if (apply_request_load(&request, sources_open(ctl, args, SOURCE_COMPARE), args) != CTL_EXIT_DONE)
        return DIFF_FAILED;
    r = apply_request_read_level(ctl, &level, &err);
    if (r == 0)
        r = cluster_units_init(&stored, ctl, request.files.count, &err);
    if (r < 0) {
        ctl_fail(&err, r, "Error retrieving units");
        return DIFF_FAILED;
    }
    apply_request_preview(&request, ctl, level);
    if (request.source->is_incomplete)
        code = DIFF_FAILED;
    for (i = 0; i < request.files.count; i++)
        code = worse(code, compare(&stored, &request.files.items[i], request.source));
    if (request.source->type->print_plan(request.source) || request.source->is_refused)
        code = worse(code, DIFF_OTHER);
    json_array_foreach (request.change.replies, i, unit) {
        apply_request_print_effect(unit);
        if (ctl_api_flag(unit, "destroyed"))
            code = worse(code, DIFF_OTHER);
    }
    return code;
}
