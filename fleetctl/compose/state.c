/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/state.h"

#include "fleetctl/output/output.h"

json_t *compose_get(struct compose *c, const char *path, const char *key)
{
    struct err err = {0};
    json_t *reply = NULL;
    int r;

    if (c->is_offline || c->result < 0)
        return NULL;
    r = key != NULL ? ctl_read_all(c->ctl, path, key, true, &reply, &err)
                    : ctl_read(c->ctl, path, &reply, &err);
    if (r < 0 && r != -ENOENT)
        c->result = err_set(&c->err, r, "%s", err_text(&err, r));
    return reply;
}

struct compose_unit *compose_stored(struct compose *c, const char *name)
{
    struct project *p = &c->project;
    struct compose_unit *unit = NAME_MAP_ENSURE(&c->before, name, struct compose_unit);
    _cleanup_(json_decrefp) json_t *revision = NULL;
    const char *text;

    if (unit->name != NULL)
        return unit->file != NULL ? unit : NULL;
    unit->name = name_map_name(unit);
    revision =
        compose_get(c, project_text(p, "history/%s?revision=0", project_keep(p, ctl_api_escape(name))), NULL);
    text = ctl_api_text(revision, "unitFile");
    if (text[0] == '\0' || (c->result = unit_file_parse(text, strlen(text), &unit->file, &c->err)) < 0)
        return NULL;
    unit->rules = requirements_new(unit->file, name);
    unit->service = project_strip(p, project_text(p, "%s-", p->name),
                                  project_keep(p, xstrndup(name, strcspn(name, "@."))), "");
    return unit;
}

bool compose_is_orphan(const struct compose *c, const struct compose_unit *unit)
{
    return unit->is_own && name_map_get(&c->after, unit->name) == NULL;
}

void compose_object_at(struct compose *c, const struct draft *d, struct position at, bool is_allowed,
                       const char *what, const char *remedy)
{
    struct project *p = &c->project;
    const char *where =
        d != NULL ? project_text(p, "%s: service %s", project_where(p, at), d->node->key) : p->file_name;

    if (is_allowed)
        print_warning("%s: %s", where, what);
    else
        print_error("Error: %s: %s: %s", where, what, remedy);
    c->is_refused |= !is_allowed;
}

void compose_object(struct compose *c, const struct draft *d, bool is_allowed, const char *what,
                    const char *remedy)
{
    compose_object_at(c, d, d != NULL ? d->node->at : (struct position){0}, is_allowed, what, remedy);
}

void compose_object_to_loss(struct compose *c, const struct compose_unit *new, const char *what,
                            const char *remedy)
{
    compose_object(c, new->draft, c->ctl->options.force && !c->takes_over, what,
                   project_text(&c->project, "%s%s", remedy, c->takes_over ? "" : ", or use --force"));
}
