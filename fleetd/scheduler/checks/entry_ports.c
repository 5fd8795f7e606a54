/* SPDX-License-Identifier: Apache-2.0 */
/* Checks Publish=tcp://: the proxies can have the port on each entry host, and its author knows who gets in.
 * urls.c gives each port to one service. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/scheduler/checks/rows.h"
#include "fleetd/scheduler/placement/machine_facts.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/route_claims.h"
#include "raftstore/registry/route_table.h"

#define HOSTS_NAMED_MAX 5u

/* The entry hosts. Without a proxy, each machine may become one. */
struct entry {
    struct plan_machine *machines;
    struct plan_label *labels;
    size_t count;
    struct strlist parts; /* The proxies' units. The first one listens. */
    bool is_known;
};

static void entry_done(struct entry *entry)
{
    free(entry->machines);
    free(entry->labels);
    strlist_done(&entry->parts);
}

static bool may_run_on(const struct plan_machine *machine, const struct requirements *requirements)
{
    _cleanup_(freep) char *unmet =
        plan_unmet_option(&(struct plan_facts){.machines = machine, .machine_count = 1}, requirements);

    return unmet == NULL;
}

/* Of the unit after the transaction; NULL: it is destroyed. */
static const struct requirements *future_of(const struct unit_changes *changes,
                                            const struct registry_unit *unit)
{
    const struct unit_change *change = changes_find(changes, unit->name);

    return change != NULL ? change_requirements(change) : registry_wanted_requirements(unit);
}

static bool is_entry_host(const struct unit_changes *changes, const struct plan_machine *machine)
{
    const struct registry_unit *loader;
    bool has_proxy = false;

    REGISTRY_FOREACH (loader, changes->registry, INDEX_PROXIES, "") {
        const struct requirements *requirements = future_of(changes, loader);

        /* The issuer of certificates loads the table, too. */
        if (requirements == NULL || requirements->job.ends)
            continue;
        if (may_run_on(machine, requirements))
            return true;
        has_proxy = true;
    }
    return !has_proxy;
}

static void entry_find(struct entry *entry, const struct unit_changes *changes)
{
    const struct registry_unit *loader;
    size_t count;

    if (entry->is_known)
        return;
    entry->is_known = true;
    entry->machines = machine_facts_new(changes->registry, &entry->labels, &count);
    for (size_t i = 0; i < count; i++)
        if (is_entry_host(changes, &entry->machines[i]))
            entry->machines[entry->count++] = entry->machines[i];
    REGISTRY_FOREACH (loader, changes->registry, INDEX_PROXIES, "")
        if (!loader->requirements->job.ends)
            route_add_proxy_parts(loader, &entry->parts);
}

/* A stored unit with a revision that publishes the port; NULL: there is none. With 'only_staying', its newest
 * one does, and the transaction leaves it alone. */
static const struct registry_unit *find_publisher(const struct unit_changes *changes, unsigned port,
                                                  bool only_staying)
{
    _cleanup_(strlist_done) struct strlist claims = {0};
    _cleanup_(freep) char *prefix = xasprintf(":%u ", port);
    const struct registry_unit *unit;

    registry_index_add_keys(changes->registry, INDEX_ROUTES, &claims);
    strlist_sort(&claims);
    for (size_t i = 0; i < claims.count; i++) {
        if (!str_has_prefix(claims.items[i], prefix))
            continue;
        REGISTRY_FOREACH (unit, changes->registry, INDEX_ROUTES, claims.items[i]) {
            const struct registry_unit *owner = registry_history_owner(changes->registry, unit);

            if (!only_staying ||
                (changes_leave_file(changes, owner) &&
                 publish_find_entry_port(&registry_wanted_requirements(owner)->publish, port) != NULL))
                return owner;
        }
    }
    return NULL;
}

/* ---- units that take the port on their hosts ---- */

static bool is_in_the_way(const struct unit_changes *changes, struct entry *entry, const char *name,
                          const struct requirements *requirements, unsigned port)
{
    if (!service_announces(&requirements->service, &(struct announced_port){.port = port}))
        return false;
    entry_find(entry, changes);
    for (size_t i = 0; i < entry->count && !strlist_has(&entry->parts, name); i++)
        if (may_run_on(&entry->machines[i], requirements))
            return true;
    return false;
}

static const char *remedy(const struct requirements *requirements, unsigned port)
{
    const struct service_rules *service = &requirements->service;

    for (size_t i = 0; i < service->published_count; i++)
        if (service->published[i].port == port && !service->published[i].udp)
            return "remove that PublishPort=, or entry of ports";
    return requirements->quadlet != NULL ? "add DynamicPort=yes" : "add DynamicPort=yes, and listen on $PORT";
}

/* Refuses a file that takes a port which some unit publishes after the transaction. */
static int check_taker(struct unit_changes *changes, struct entry *entry, struct unit_change *change,
                       struct err *err)
{
    const struct requirements *own = change_first_instance(change);

    for (size_t i = 0; i < service_taken_count(&own->service); i++) {
        const unsigned port = service_taken(&own->service, i)->port;
        const struct registry_unit *stored = find_publisher(changes, port, true);
        const char *publisher = stored != NULL ? stored->name : NULL;

        CHANGES_FOREACH (other, changes)
            if (other->requirements != NULL && publish_find_entry_port(&other->requirements->publish, port))
                publisher = other->name;
        if (publisher != NULL && is_in_the_way(changes, entry, change->name, own, port))
            return err_set(
                err, -EINVAL,
                "it takes port %u of its host, which the proxies need for Publish=tcp:// of %s: %s", port,
                publisher, remedy(own, port));
    }
    return 0;
}

/* Refuses a port that a unit outside of the transaction takes. */
static int check_stored_takers(const struct unit_changes *changes, struct entry *entry,
                               const struct published_url *url, struct err *err)
{
    _cleanup_(freep) char *text = published_url_text(url);
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, changes->registry, INDEX_ALL, "") {
        const struct unit_change *change = changes_find(changes, unit->name);

        if (changes_leave_file(changes, unit) && (change == NULL || !change->destroy) &&
            is_in_the_way(changes, entry, unit->name, unit->requirements, url->entry_port))
            return err_set(err, -EINVAL,
                           "Publish=%s: %s takes that port on its host: choose another port, or in that "
                           "unit, %s",
                           text, unit->name, remedy(unit->requirements, url->entry_port));
    }
    return 0;
}

static bool is_new_port(const struct unit_changes *changes, const struct published_url *url)
{
    return url->entry_port != 0 && find_publisher(changes, url->entry_port, false) == NULL;
}

static bool has_tcp(const struct requirements *requirements)
{
    return requirements != NULL && (publish_rules_used(&requirements->publish) & 1u << PROXY_RULE_TCP) != 0;
}

int check_entry_ports(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    _cleanup_(entry_done) struct entry entry = {0};
    bool is_used = false, takes_any = false;

    CHANGES_FOREACH (change, changes) {
        is_used = is_used || has_tcp(change->requirements);
        takes_any = takes_any || (change->requirements != NULL &&
                                  (service_taken_count(&change->requirements->service) > 0 ||
                                   change->requirements->service.has_open_ports));
    }
    if (!is_used && !(takes_any && (route_rules_claimed(changes->registry) & 1u << PROXY_RULE_TCP) != 0))
        return 0;
    CHANGES_FOREACH (change, changes) {
        int r;

        if (change->requirements == NULL || !change_is_new(change))
            continue;
        r = check_taker(changes, &entry, change, err);
        for (size_t i = 0; i < change->requirements->publish.count && r >= 0; i++)
            if (is_new_port(changes, &change->requirements->publish.urls[i]))
                r = check_stored_takers(changes, &entry, &change->requirements->publish.urls[i], err);
        *culprit = change;
        if (r < 0)
            return r;
    }
    return 0;
}

/* ---- other programs ---- */

/* Whether the transaction takes the port from a unit that has it on its host, and gives it to the proxies. */
static bool is_handed_over(const struct unit_changes *changes, unsigned port)
{
    CHANGES_FOREACH (change, changes)
        if (change->before != NULL &&
            service_announces(&change->before->requirements->service, &(struct announced_port){.port = port}))
            return true;
    return false;
}

static int check_free(struct unit_changes *changes, struct entry *entry, struct unit_change *change,
                      const struct published_url *url, struct err *err)
{
    _cleanup_(freep) char *query = xasprintf(PORT_QUERY_PREFIX "%u:%s", url->entry_port,
                                             entry->parts.count > 0 ? entry->parts.items[0] : ""),
                          *text = published_url_text(url);
    _cleanup_(strbuf_done) struct strbuf hosts = {0};
    const char *silent = NULL;
    size_t count = 0;

    for (size_t i = 0; i < entry->count; i++) {
        const struct plan_machine *machine = &entry->machines[i];
        struct program_result result;

        if (!changes->ask_host(changes->data, machine->id, query, &result))
            return 0;
        if (!result.is_known)
            silent = machine->hostname;
        else if (result.has && count++ < HOSTS_NAMED_MAX)
            strbuf_addf(&hosts, "%s%s", count > 1 ? ", " : "", machine->hostname);
    }
    if (count > HOSTS_NAMED_MAX)
        strbuf_addf(&hosts, " and %zu more", count - HOSTS_NAMED_MAX);
    if (count > 0)
        return err_set(
            err, -EINVAL,
            "Publish=%s: another program listens on that port on %s (\"ss -ltnp sport = %u\" names "
            "it there): stop it, or choose another port",
            text, hosts.text, url->entry_port);
    if (silent != NULL)
        change_warn(change, "%s could not be asked whether port %u is free", silent, url->entry_port);
    return 0;
}

/* Below the feature level, a host would not understand the query, and the command is refused anyway. */
int check_free_ports(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    _cleanup_(entry_done) struct entry entry = {0};

    if (changes->ask_host == NULL || registry_level(changes->registry) < FEATURE_LEVEL_REACH)
        return 0;
    CHANGES_FOREACH (change, changes)
        for (size_t i = 0; change->requirements != NULL && i < change->requirements->publish.count; i++) {
            const struct published_url *url = &change->requirements->publish.urls[i];

            if (!is_new_port(changes, url) || is_handed_over(changes, url->entry_port))
                continue;
            entry_find(&entry, changes);
            *culprit = change;
            if (check_free(changes, &entry, change, url, err) < 0)
                return -EINVAL;
        }
    return 0;
}

/* ---- advice ---- */

int check_tcp_advice(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct publish_rules *rules = &change->requirements->publish,
                               *before = change->before != NULL
                                             ? &registry_wanted_requirements(change->before)->publish
                                             : &(struct publish_rules){0};
    const bool has_password = (publish_rules_used(rules) & 1u << PROXY_RULE_PASSWORD) != 0;

    for (size_t i = 0; i < rules->count; i++) {
        const struct published_url *url = &rules->urls[i];
        _cleanup_(freep) char *text = NULL;

        if (url->entry_port == 0 || publish_find_entry_port(before, url->entry_port) != NULL)
            continue;
        text = published_url_text(url);
        if (!publish_guards_path(rules, PROXY_RULE_ALLOW, "/"))
            change_warn(change, "%s is open to the internet%s: PublishAllow= limits the clients", text,
                        has_password ? ", without the password" : "");
        change_warn(change,
                    "on a TCP port, the service sees the entry host's address instead of the client's, so it "
                    "must not trust or ban addresses");
    }
    return 0;
}

/* The proxies have the ports 80 and 443, for URLs with HTTP. */
int check_moving_port(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct quadlet *quadlet = change->requirements->quadlet;

    if (quadlet == NULL || change->requirements->mirror.interval_ms == 0 || !change_is_new(change))
        return 0;
    for (size_t i = 0; i < quadlet->port_count; i++) {
        const struct quadlet_port *port = &quadlet->ports[i];

        if (port->udp || port->is_loopback || port->first == 80 || port->first == 443)
            continue;
        return err_set(err, -EINVAL,
                       "port %u is only on the unit's host, so a failover changes its address; "
                       "Publish=tcp://NAME:%u puts it on every entry host",
                       port->first, port->first);
    }
    return 0;
}
