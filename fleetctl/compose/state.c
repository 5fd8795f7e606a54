/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/state.h"

struct compose *compose_of(struct apply_source *source)
{
    return CONTAINER_OF(source, struct compose, source);
}

json_t *compose_get(struct compose *c, const char *path, const char *key)
{
    struct err err = {0};
    json_t *reply = NULL;
    int r;

    if (c->cluster == NULL || c->result < 0)
        return NULL;
    r = c->cluster->get(c->ctl, path, key, &reply, &err);
    if (r < 0 && r != -ENOENT)
        c->result = err_set(&c->err, r, "%s", err_text(&err, r));
    return reply;
}

const char *compose_path(struct compose *c, const char *before, const char *name, const char *after)
{
    return project_text(&c->project, "%s%s%s", before, project_keep(&c->project, ctl_api_escape(name)),
                        after);
}

struct compose_unit *compose_stored(struct compose *c, const char *name)
{
    struct project *p = &c->project;
    struct compose_unit *unit = NAME_MAP_ENSURE(&c->edit.before, name, struct compose_unit);
    _cleanup_(json_decrefp) json_t *revision = NULL;
    const char *text;

    if (unit->name != NULL)
        return unit->file != NULL ? unit : NULL;
    unit->name = name_map_name(unit);
    revision = compose_get(c, compose_path(c, "history/", name, "?revision=0"), NULL);
    text = ctl_api_text(revision, "unitFile");
    if (text[0] == '\0' || (c->result = unit_file_parse(text, strlen(text), &unit->file, &c->err)) < 0)
        return NULL;
    unit->rules = requirements_new(unit->file, name);
    unit->service = project_strip(p, project_text(p, "%s-", p->name),
                                  project_keep(p, xstrndup(name, strcspn(name, "@."))), "");
    return unit;
}

const json_t *compose_stored_credentials(struct compose *c)
{
    if (c->credentials == NULL)
        c->credentials = compose_get(c, "credentials", "credentials");
    return c->credentials;
}

const char *compose_unit_name(const struct draft *service)
{
    return project_text(service->project, "%s%s.service", service->name, service->has_replicas ? "@" : "");
}

void compose_list_note(struct compose *c, const char *name, const struct draft *service)
{
    json_array_append_new(c->source.notes, json_pack("{s:s, s:s}", "name", name, "service",
                                                     service != NULL ? service->node->key : ""));
}

static const struct draft *service_of(struct project *p, const char *unit)
{
    NAME_MAP_FOREACH (struct draft, d, &p->services)
        if (unit != NULL && streq(compose_unit_name(d), unit))
            return d;
    return NULL;
}

void compose_report(struct compose *c, const struct findings *findings)
{
    apply_source_report(&c->source, findings);
    if (c->may_pull)
        apply_source_ask(&c->source, findings);
    for (size_t i = 0; i < findings->count; i++)
        if (findings->items[i].severity != SEVERITY_QUESTION)
            compose_list_note(c, findings->items[i].check, service_of(&c->project, findings->items[i].unit));
}
