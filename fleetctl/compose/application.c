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
    struct project *p = &c->project;
    _cleanup_(json_decrefp) json_t *parts = compose_get(
        c,
        project_text(p, "applications/%s", project_keep(p, ctl_api_escape(ctl_api_text(application, "id")))),
        NULL);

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

static void object_to_takeover(struct compose *c, const char *unit, const json_t *application)
{
    struct project *p = &c->project;

    c->takes_over = true;
    compose_object(
        c, NULL, c->ctl->options.force,
        project_text(p, "%s was applied from %s%s", unit,
                     application != NULL ? place_of(c, application) : "a unit file",
                     match_repository(c, application) == REPOSITORY_OTHER ? " of another repository" : ""),
        "if this file replaces that, use --force once; otherwise give the project another top-level name");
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
            object_to_takeover(c, unit->name, application);
            return;
        }
    }
    object_to_takeover(c, unit->name, NULL);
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

        if (!unit_name_is_instance(name) &&
            name_map_get(&c->after, project_text(p, "%s%s", p->name, project_strip(p, prefix, name, ""))) ==
                NULL)
            return false;
    }
    return true;
}

static void check_renamed(struct compose *c, const json_t *application)
{
    struct project *p = &c->project;
    const char *suffix = compose_suffix_of(ctl_api_text(application, "directory"));

    if (suffix == NULL || !streq(strchrnul(suffix + 1, '/'), strchrnul(c->suffix + 1, '/')) ||
        !(is_at_place(c, application) || has_moved_here(c, application)))
        return;
    c->is_second = true;
    suffix = project_keep(p, xstrndup(suffix + 1, strcspn(suffix + 1, "/")));
    compose_object(
        c, NULL, c->ctl->options.force,
        project_text(p, "%s runs as the project %s, and %s starts beside it, without its data",
                     place_of(c, application), suffix, p->name),
        project_text(
            p,
            "to update it, write \"name: %s\" at the top; for a second application, use --as=NAME or --force",
            suffix));
}

/* How surely the new unit continues the stored one under another name; 0: it does not. */
static unsigned likeness(struct compose *c, const struct compose_unit *old, const struct compose_unit *new)
{
    const struct quadlet *a = old->rules->quadlet, *b = new->rules->quadlet;

    if (new->draft->stored != NULL || a == NULL)
        return new->draft->stored == old->file ? 3 : 0;
    if (state_overlaps(&old->rules->state.written, &new->rules->state.used))
        return 2;
    for (size_t i = 0; i < a->mount_count; i++)
        for (size_t j = 0; j < b->mount_count; j++)
            if (a->mounts[i].is_writable && streq(a->mounts[i].target, b->mounts[j].target))
                return 1;
    return quadlet_pulls(a) && streq(project_keep(&c->project, quadlet_repository(a->image)),
                                     project_keep(&c->project, quadlet_repository(b->image)));
}

static void check_orphan(struct compose *c, struct compose_unit *old)
{
    struct project *p = &c->project;
    const char *what = "has no active service in the file any more";
    unsigned best = 0;

    NAME_MAP_FOREACH (struct compose_unit, new, &c->after)
        if (likeness(c, old, new) > best) {
            best = likeness(c, old, new);
            old->successor = new;
        }
    if (old->successor != NULL)
        what = project_text(p, "is replaced by %s, which interrupts the service", old->successor->name);
    else if (old->rules->state.written.count > 0)
        what = project_text(p, "%s, and its data stays on its machine (see fleetctl list-data --all)", what);
    compose_object(c, old->successor != NULL ? old->successor->draft : NULL, c->ctl->options.prune,
                   project_text(p, "%s %s", old->name, what), "to destroy the old unit, use --prune");
}

void compose_find_application(struct compose *c)
{
    _cleanup_(json_decrefp) json_t *applications = compose_get(c, "applications", "applications");
    _cleanup_(name_set_done) struct name_set named = {0};
    bool exists = false;

    NAME_MAP_FOREACH (struct compose_unit, unit, &c->before)
        if (unit->file != NULL)
            name_set_add(&named, unit->name);
    JSON_FOREACH (application, applications)
        if (streq(compose_suffix_of(ctl_api_text(application, "directory")) ?: "", c->suffix)) {
            _cleanup_(json_decrefp) json_t *units = read_units(c, application);

            exists = true;
            mark_units(c, units, false);
            if (!is_own(c, application))
                object_to_takeover(c, project_text(&c->project, "the project %s", c->project.name),
                                   application);
        }
    for (struct compose_unit *unit; (unit = find_foreign(c, &named)) != NULL;)
        take_over(c, unit, applications);
    JSON_FOREACH (application, exists || c->takes_over ? NULL : applications)
        check_renamed(c, application);
    /* Without --force, no remedy may destroy the units of what may be another application. */
    NAME_MAP_FOREACH (struct compose_unit, old, &c->before) {
        old->successor = old->is_own ? name_map_get(&c->after, old->name) : NULL;
        if (compose_is_orphan(c, old) && (!c->takes_over || c->ctl->options.force))
            check_orphan(c, old);
    }
}
