/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/application.h"

#include <unistd.h>

#include "units/directory/repository.h"
#include "units/name.h"

const char *compose_suffix_of(const char *directory)
{
    const char *dot = strrchr(directory, '.');

    return dot != NULL && matches_any(dot, ".yaml/?* .yml/?*") ? strchr(dot, '/') : NULL;
}

static const char *place_of(struct compose *c, const json_t *application)
{
    const char *directory = ctl_api_text(application, "directory");

    return project_strip(&c->project, "", directory, compose_suffix_of(directory) ?: "");
}

static enum repository_match match_repository(const struct compose *c, const json_t *application)
{
    return repository_compare(ctl_api_text(application, "repository"), c->marks);
}

/* The cluster cuts the beginning off a long path. Before "git init", the place was the whole path. */
static bool is_at_place(struct compose *c, const json_t *application)
{
    const char *place = place_of(c, application);

    return match_repository(c, application) != REPOSITORY_OTHER &&
           (streq(place, c->place) || (place[0] == '/' && str_has_suffix(c->real_path, place)));
}

/* Outside git, each computer has its own path, so only the file's name can tell. */
static bool is_own(struct compose *c, const json_t *application)
{
    const char *place = place_of(c, application);

    return is_at_place(c, application) ||
           (place[0] == '/' && c->place[0] == '/' && streq(basename(place), basename(c->place)));
}

/* The caller owns the array of names. */
static json_t *read_units(struct compose *c, const json_t *application)
{
    _cleanup_(json_decrefp) json_t *parts =
        compose_get(c, compose_path(c, "applications/", ctl_api_text(application, "id"), ""), NULL);

    return json_incref(json_object_get(parts, "units"));
}

/* A converted directory may have units that its user has written. Those stay in their application. */
static void mark_units(struct compose *c, const json_t *units, bool is_directory)
{
    JSON_FOREACH (item, units) {
        const char *name = json_string_value(item) ?: "";
        struct compose_unit *unit = unit_name_is_instance(name) ? NULL : compose_stored(c, name);

        if (unit != NULL &&
            (!is_directory || str_has_suffix(unit_file_last(unit->file, "Unit", "Description"),
                                             project_text(&c->project, " of %s", c->project.name))))
            unit->is_own = true;
    }
}

/* 'application' may be NULL. */
static void add_claim(struct compose *c, const char *subject, const json_t *application)
{
    const char *key = project_text(&c->project, "%zu", name_map_count(&c->edit.claims));

    *NAME_MAP_ENSURE(&c->edit.claims, key, struct edit_claim) =
        (struct edit_claim){.subject = subject,
                            .place = application != NULL ? place_of(c, application) : NULL,
                            .is_other_repository = match_repository(c, application) == REPOSITORY_OTHER};
}

/* A stored unit with the name of a service that the project's application lacks; NULL: there is none. */
static struct compose_unit *find_foreign(struct compose *c, const struct name_set *names)
{
    NAME_SET_FOREACH (name, names)
        if (!compose_stored(c, name->name)->is_own)
            return compose_stored(c, name->name);
    return NULL;
}

static void take_over(struct compose *c, struct compose_unit *unit, const json_t *applications)
{
    _cleanup_(json_decrefp) json_t *name = json_string(unit->name);

    unit->is_own = true;
    JSON_FOREACH (application, applications) {
        _cleanup_(json_decrefp) json_t *units = read_units(c, application);

        if (ctl_api_contains(units, name)) {
            mark_units(c, units, true);
            add_claim(c, unit->name, application);
            return;
        }
    }
    add_claim(c, unit->name, NULL);
}

/* Whether the application's file is gone from this repository or computer, and this file has its services. */
static bool has_moved_here(struct compose *c, const json_t *application)
{
    struct project *p = &c->project;
    const char *place = place_of(c, application), *prefix = ctl_api_text(application, "name");
    _cleanup_(json_decrefp) json_t *units = NULL;

    if (place[0] != c->place[0] || match_repository(c, application) == REPOSITORY_OTHER ||
        access(project_text(p, "%s%s", project_strip(p, "", c->real_path, c->place + 1), place + 1), F_OK) ==
            0)
        return false;
    units = read_units(c, application);
    JSON_FOREACH (item, units) {
        const char *name = json_string_value(item) ?: "";

        if (!unit_name_is_instance(name) && !edit_is_timer(name) &&
            name_map_get(&c->edit.after,
                         project_text(p, "%s%s", p->name, project_strip(p, prefix, name, ""))) == NULL)
            return false;
    }
    return true;
}

static void find_twin(struct compose *c, const json_t *application)
{
    struct project *p = &c->project;
    const char *suffix = compose_suffix_of(ctl_api_text(application, "directory"));

    if (suffix == NULL || !streq(strchrnul(suffix + 1, '/'), strchrnul(c->suffix + 1, '/')) ||
        !(is_at_place(c, application) || has_moved_here(c, application)))
        return;
    suffix = project_keep(p, xstrndup(suffix + 1, strcspn(suffix + 1, "/")));
    NAME_MAP_ENSURE(&c->edit.twins, suffix, struct edit_twin)->place = place_of(c, application);
}

void compose_find_application(struct compose *c)
{
    _cleanup_(json_decrefp) json_t *applications = compose_get(c, "applications", "applications");
    _cleanup_(name_set_done) struct name_set named = {0};
    bool exists = false;

    NAME_MAP_FOREACH (struct compose_unit, unit, &c->edit.before)
        if (unit->file != NULL)
            name_set_add(&named, unit->name);
    JSON_FOREACH (application, applications)
        if (streq(compose_suffix_of(ctl_api_text(application, "directory")) ?: "", c->suffix)) {
            _cleanup_(json_decrefp) json_t *units = read_units(c, application);

            exists = true;
            mark_units(c, units, false);
            if (!is_own(c, application))
                add_claim(c, project_text(&c->project, "the project %s", c->project.name), application);
        }
    for (struct compose_unit *unit; (unit = find_foreign(c, &named)) != NULL;)
        take_over(c, unit, applications);
    if (exists || edit_takes_over(&c->edit))
        return;
    JSON_FOREACH (application, applications)
        find_twin(c, application);
}
