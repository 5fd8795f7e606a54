/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/directory_source.h"

#include "base/alloc.h"
#include "fleetctl/changes/apply_request.h"

/* ---- places ---- */

static char *locate(struct apply_source *source, const char *path, const struct local_file *unit,
                    unsigned line)
{
    const unsigned part = line / LOCAL_FILE_PART_LINES, number = line % LOCAL_FILE_PART_LINES;

    if (part > 0)
        path = unit->parts.items[part - 1];
    return number > 0 ? xasprintf("%s: line %u", path, number) : xstrdup(path);
}

static const char *title(struct apply_source *source, const struct local_file *unit)
{
    return local_file_name(unit->path);
}

static const char *cite(struct apply_source *source, const char *unit, const char *option, const char *value)
{
    return NULL; /* A file has the name of its unit. */
}

/* ---- stages ---- */

static int read_files(struct apply_source *source, struct apply_request *request, const struct strlist *args)
{
    const struct ctl_options *options = &source->ctl->options;

    if (options->regenerate || options->update_credentials)
        return ctl_usage("--regenerate and --update-credentials need a Compose file");
    if (options->prune) /* The leader knows which units are from the directory. */
        json_object_set_new(request->change.more, "prune", json_true());
    request->files.as = options->as;
    return apply_request_read_files(request, args);
}

static int compare(struct apply_source *source, struct apply_request *request, json_int_t level,
                   struct err *err)
{
    return 0; /* The leader does that. */
}

static void complete(struct apply_source *source, struct apply_request *request)
{
}

static json_t *trial_units(struct apply_source *source, const json_t *units)
{
    return json_deep_copy(units);
}

static int store(struct apply_source *source, struct apply_request *request, const json_t *trial,
                 struct err *err)
{
    return 0;
}

static bool print_plan(struct apply_source *source)
{
    return false;
}

static const char *why_pruned(struct apply_source *source, const char *unit)
{
    return "its file is no longer in the directory";
}

static void tidy(struct apply_source *source)
{
}

static void free_source(struct apply_source *source)
{
    free(source);
}

static const struct apply_source_type directory_type = {
    .why_pruned = why_pruned,
    .locate = locate,
    .title = title,
    .cite = cite,
    .read = read_files,
    .compare = compare,
    .complete = complete,
    .trial_units = trial_units,
    .store = store,
    .print_plan = print_plan,
    .tidy = tidy,
    .free = free_source,
};

struct apply_source *directory_source_new(struct ctl *ctl)
{
    struct apply_source *source = NEW0(struct apply_source);

    *source = (struct apply_source){.type = &directory_type, .ctl = ctl};
    return source;
}
