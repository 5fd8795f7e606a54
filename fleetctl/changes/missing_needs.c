/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/missing_needs.h"

#include <jansson.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/output/output.h"
#include "units/name.h"
#include "units/requirements.h"

/* Maps the file's services to true, and its unit name to whether it is a job. */
static void add_provided(const struct apply_file *file, json_t *provided)
{
    const char *at = strchr(file->name, '@');
    /* The ports of a template are complete only for an instance. */
    _cleanup_(freep) char *instance = unit_name_is_template(file->name)
                                          ? xasprintf("%.*s@1%s", (int)(at - file->name), file->name, at + 1)
                                          : xstrdup(file->name);
    _cleanup_(requirements_freep) struct requirements *r = requirements_new(file->local->file, instance);
    _cleanup_(strlist_done) struct strlist services = {0};

    service_add_names(&r->service, instance, &services);
    for (size_t i = 0; i < services.count; i++)
        json_object_set_new(provided, services.items[i], json_true());
    json_object_set_new(provided, file->name, json_boolean(r->job.run_once));
}

static bool check_needs(struct apply_source *source, const char *unit, const struct strlist *needs,
                        const json_t *provided, bool warns)
{
    const struct notation *notation = source->type->notation;
    bool good = true;

    for (size_t i = 0; i < needs->count; i++) {
        const json_t *provider = json_object_get(provided, needs->items[i]);
        _cleanup_(freep) char *text =
            provider == NULL ? service_spell_missing_need(notation, needs->items[i], "given unit file")
                             : service_spell_not_a_job(notation, needs->items[i]);

        if (provider == NULL && warns)
            print_warning("%s: %s", apply_source_cite(source, unit), text);
        if (json_is_false(provider))
            print_error("%s: %s", apply_source_cite(source, unit), text);
        good = good && !json_is_false(provider);
    }
    return good;
}

static json_t *find_provided(const struct apply_files *files)
{
    json_t *provided = json_object();

    for (size_t i = 0; i < files->count; i++)
        add_provided(&files->items[i], provided);
    return provided;
}

static bool has_all(const json_t *provided, const struct strlist *needs)
{
    for (size_t i = 0; i < needs->count; i++)
        if (json_object_get(provided, needs->items[i]) == NULL)
            return false;
    return true;
}

bool missing_needs_exist(const struct apply_files *files)
{
    _cleanup_(json_decrefp) json_t *provided = find_provided(files);

    for (size_t i = 0; i < files->count; i++) {
        const struct apply_file *file = &files->items[i];
        _cleanup_(requirements_freep) struct requirements *r =
            requirements_new(file->local->file, file->name);

        if (!has_all(provided, &r->service.needs) || !has_all(provided, &r->service.jobs))
            return true;
    }
    return false;
}

bool missing_needs_check(const struct apply_files *files, bool warns)
{
    _cleanup_(json_decrefp) json_t *provided = find_provided(files);
    bool good = true;

    for (size_t i = 0; i < files->count; i++) {
        const struct apply_file *file = &files->items[i];
        _cleanup_(requirements_freep) struct requirements *r =
            requirements_new(file->local->file, file->name);

        good = check_needs(files->source, file->name, &r->service.needs, provided, warns) && good;
        good = check_needs(files->source, file->name, &r->service.jobs, provided, warns) && good;
    }
    return good;
}
