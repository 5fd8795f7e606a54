/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/survey.h"

#include "fleetctl/compose/application.h"
#include "fleetctl/compose/credentials.h"
#include "fleetctl/compose/image_volumes.h"
#include "fleetctl/compose/keep.h"
#include "fleetctl/compose/private_values.h"

/* ---- the data of destroyed units ---- */

static json_t *read_homes(struct compose *c, const char *key, const char *value)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(value), *path = xasprintf("homes?%s=%s", key, escaped);
    _cleanup_(json_decrefp) json_t *reply = compose_get(c, path, NULL);

    return json_incref(json_object_get(reply, "homes"));
}

static void add_left(struct compose *c, const json_t *home, const char *data)
{
    struct project *p = &c->project;
    const char *key = project_text(p, "%zu", name_map_count(&c->edit.left));

    *NAME_MAP_ENSURE(&c->edit.left, key, struct edit_left_data) =
        (struct edit_left_data){.data = project_text(p, "%s", data),
                                .unit = project_text(p, "%s", ctl_api_text(home, "unit")),
                                .host = project_text(p, "%s", ctl_api_text(home, "hostname"))};
}

/* The cluster also names the homes with a part of the data, or with a directory above it. */
static void find_left_in(struct compose *c, const char *data)
{
    _cleanup_(json_decrefp) json_t *homes = read_homes(c, "data", data);

    JSON_FOREACH (home, homes)
        if (json_array_size(json_object_get(home, "leftData")) > 0)
            add_left(c, home, data);
}

static void find_left_by(struct compose *c, const char *unit)
{
    _cleanup_(json_decrefp) json_t *homes = read_homes(c, "unit", unit);

    JSON_FOREACH (home, homes)
        JSON_FOREACH (data, json_object_get(home, "leftData"))
            add_left(c, home, json_string_value(data) ?: "");
}

/* Only new data and new services need a request. */
static void find_left(struct compose *c, const struct compose_unit *new)
{
    const struct strlist *written = &new->rules->state.written;

    for (size_t i = 0; i < written->count; i++)
        if (!edit_has_writer(&c->edit.before, written->items[i]))
            find_left_in(c, written->items[i]);
    if (new->stored != NULL)
        return;
    find_left_by(c, project_text(&c->project, "%s.service", new->stem));
    find_left_by(c, project_text(&c->project, "%s@1.service", new->stem));
}

/* ---- the proxies ---- */

#define PROXY_SERVICE "publish-proxy"

static enum edit_proxies find_proxies(struct compose *c)
{
    _cleanup_(json_decrefp) json_t *services = compose_get(c, "services", "services"), *machines = NULL;
    const json_t *proxy = ctl_api_find(services, "name", PROXY_SERVICE);

    if (proxy == NULL)
        return PROXIES_NOWHERE;
    machines = compose_get(c, "machines", "machines");
    JSON_FOREACH (machine, machines)
        if (streq(ctl_api_text(machine, "state"), "ready") &&
            ctl_api_find(json_object_get(proxy, "instances"), "machineID", ctl_api_text(machine, "id")) ==
                NULL)
            return PROXIES_ON_SOME_MACHINES;
    return PROXIES_ON_ALL_MACHINES;
}

/* ---- all facts ---- */

/* A preview may have one container where its original has replicas. */
static const struct compose_unit *find_original(struct compose *c, const struct compose_unit *new)
{
    struct project *p = &c->project;
    const char *stem = project_strip(p, project_prefixed(p, ""), new->stem, "");

    return compose_stored(c, project_text(p, "%s.service", stem))
               ?: compose_stored(c, project_text(p, "%s@.service", stem));
}

void compose_survey(struct compose *c)
{
    struct project *p = &c->project;
    bool takes_web_port = false;

    compose_credentials_expect(c);
    compose_find_application(c);
    edit_find_successors(&c->edit);
    compose_keep(c);
    NAME_MAP_FOREACH (struct compose_unit, new, &c->edit.after) {
        if (new->is_kept)
            continue;
        find_left(c, new);
        takes_web_port |= edit_takes_port(new, PORT_HTTP) || edit_takes_port(new, PORT_HTTPS);
        if (p->preview != NULL)
            new->original = find_original(c, new);
        private_values_compare_original(c, new);
    }
    c->edit.needs_proxies = p->needs_proxies;
    c->edit.proxies = takes_web_port ? find_proxies(c) : PROXIES_NOWHERE;
    compose_find_empty_volumes(c);
    compose_credentials_compare(c);
}
