/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/places.h"

#include "fleetctl/compose/notation.h"
#include "fleetctl/compose/state.h"

/* 'name' is that of a service's unit, of one of its replicas, or of its Quadlet file. NULL: it is none. */
static struct draft *find_service(struct project *p, const char *name)
{
    const size_t size = strcspn(name, "@.");

    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        const bool has_stem = strlen(d->name) == size && strncmp(d->name, name, size) == 0;

        if (has_stem &&
            matches_any(name + size, d->has_replicas ? "@*.service @.container" : ".service .container"))
            return d;
        if (has_stem && d->is_scheduled && streq(name + size, ".timer"))
            return d;
    }
    return NULL;
}

/* An option that the converter has added by itself has the position of its service. */
static struct position find_position(const struct draft *d, const char *option, const char *value)
{
    const struct project_credential *credential = NULL;
    const struct position *line;
    const struct node *key;

    if (option == NULL)
        return d->node->at;
    if (streq(option, "Secret") && value != NULL)
        credential = name_map_get(&d->project->credentials, value);
    if (credential != NULL)
        return credential->at;
    line = value != NULL ? name_map_get(&d->places, project_text(d->project, "%s=%s", option, value)) : NULL;
    if (line != NULL)
        return *line;
    key = compose_key_of(option) != NULL ? node_child(d->node, compose_key_of(option))
                                         : draft_fleet_key(d, option);
    return key != NULL ? key->at : d->node->at;
}

const char *compose_cite(struct apply_source *source, const char *unit, const char *option, const char *value)
{
    struct project *p = &compose_of(source)->project;
    const struct draft *d;

    if (unit == NULL)
        return p->file_name;
    d = find_service(p, unit);
    if (d == NULL)
        return NULL;
    return project_text(p, "%s: service %s", project_where(p, find_position(d, option, value)), d->node->key);
}

/* The user has never seen the temporary directory, so any other path in it stands for the Compose file. */
char *compose_locate(struct apply_source *source, const char *path, const struct local_file *unit,
                     unsigned line)
{
    const char *option = NULL, *place;

    if (line > 0)
        UNIT_OPTION_FOREACH (candidate, unit->file, NULL, NULL)
            if (candidate->line == line)
                option = candidate->name;
    place = compose_cite(source, local_file_name(path), option, NULL);
    return xstrdup(place ?: compose_of(source)->project.file_name);
}

const char *compose_title(struct apply_source *source, const struct local_file *unit)
{
    const char *name = local_file_name(unit->path);
    const struct draft *d = find_service(&compose_of(source)->project, name);

    return d != NULL ? d->node->key : name;
}
