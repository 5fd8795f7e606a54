/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/reach.h"

#include "fleetctl/output/output.h"
#include "fleetctl/quadlet/compose_record.h"

static bool needs(const struct compose_unit *unit, const char *service)
{
    const struct service_rules *rules = &unit->rules->service;

    return strlist_has(&rules->known, service) && !strlist_has(&rules->hidden, service);
}

/* Whether the unit has a name for 'other' in the project's Podman network. */
static bool is_local(const struct compose_unit *unit, const struct compose_unit *other)
{
    const char *network = other != NULL ? unit_file_get(other->file, "Container", "Network") : NULL;

    return network != NULL && unit_file_get(other->file, "Container", "NetworkAlias") != NULL &&
           streq(unit_file_last(unit->file, "Container", "Network"), network);
}

/* Lists the services of the file that the stored unit reaches, and the new one does not. */
static void list_lost(struct compose *c, const struct compose_unit *old, const struct compose_unit *new,
                      struct strlist *ret)
{
    NAME_MAP_FOREACH (struct compose_unit, other, &c->edit.after) {
        const bool has_reached = needs(old, other->stem) || is_local(old, compose_stored(c, other->name));

        if (other != new &&has_reached && !needs(new, other->stem) && !is_local(new, other))
            strlist_add(ret, other->service);
    }
}

bool reach_is_withdrawn(struct compose *c, const struct compose_unit *old, const struct compose_unit *new)
{
    _cleanup_(strlist_done) struct strlist lost = {0};

    if (old->rules->service.all_ports)
        list_lost(c, old, new, &lost);
    return lost.count > 0;
}

/* Earlier versions gave no name to a database, and none for a service without ports. That is no news. */
static bool was_left_out(struct compose *c, const struct compose_unit *old, const struct compose_unit *new,
                         const char *need)
{
    const char *service = project_text(&c->project, "%.*s", (int)strcspn(need, ":"), need);

    NAME_MAP_FOREACH (struct compose_unit, other, &c->edit.after)
        if (streq(other->stem, service + (service[0] == '-')) && other->stored != NULL)
            return !old->rules->service.all_ports &&
                   (new->draft->is_server || other->rules->service.port_count == 0);
    return false;
}

static void explain_kept(struct compose *c, const struct compose_unit *old, const struct compose_unit *new)
{
    struct project *p = &c->project;
    _cleanup_(strlist_done) struct strlist unknown = {0}, excess = {0};

    UNIT_OPTION_FOREACH (option, new->file, XFLEET_SECTION, "Needs")
        if (!record_has(old->file, "Needs", option->value) && strchr(option->value, ':') != NULL &&
            !was_left_out(c, old, new, option->value))
            strlist_add(&unknown, strchr(option->value, ':') + 1);
    if (unknown.count > 0)
        print_error("Service %s is unchanged, and cannot reach %s until it is renewed: fleetctl apply "
                    "--regenerate %s",
                    new->service, project_keep(p, strlist_join(&unknown, ", ")), c->arguments);
    list_lost(c, old, new, &excess);
    if (excess.count > 0)
        print_error("Service %s is unchanged, and reaches %s without a shared network until it is renewed: "
                    "fleetctl apply --regenerate %s",
                    new->service, project_keep(p, strlist_join(&excess, ", ")), c->arguments);
}

static void explain_renewed(struct compose *c, const struct compose_unit *old, const struct compose_unit *new)
{
    struct project *p = &c->project;
    _cleanup_(strlist_done) struct strlist lost = {0};

    list_lost(c, old, new, &lost);
    if (lost.count > 0)
        print_warning("service %s no longer reaches %s: if it must, give them a shared network", new->service,
                      project_keep(p, strlist_join(&lost, ", ")));
    if (!old->rules->service.is_restricted && new->rules->service.is_restricted &&
        draft_fleet_key(new->draft, "RestrictServices") == NULL)
        print_warning("service %s no longer reaches other applications: if it must, name them in x-fleet: "
                      "{Needs: ...}",
                      new->service);
}

void reach_explain(struct compose *c, bool is_edited)
{
    _cleanup_(strlist_done) struct strlist closed = {0};

    NAME_MAP_FOREACH (struct compose_unit, new, &c->edit.after) {
        const struct compose_unit *old = compose_stored(c, new->name);

        if (old == NULL || old->rules->quadlet == NULL)
            continue;
        if (new->is_kept)
            explain_kept(c, old, new);
        else
            explain_renewed(c, old, new);
        if (new->is_kept &&new->rules->service.all_ports && !old->rules->service.all_ports)
            strlist_add(&closed, new->service);
    }
    if (is_edited && closed.count > 0)
        print_error("Only the announced ports of %s can be reached, until fleetctl apply --regenerate %s",
                    project_keep(&c->project, strlist_join(&closed, ", ")), c->arguments);
}
