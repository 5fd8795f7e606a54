/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/quadlet/pods.h"

#include <errno.h>

#include "base/alloc.h"
#include "fleetctl/changes/dropin_files.h"
#include "units/name.h"
#include "units/options.h"
#include "units/quadlet/restriction.h"

static bool is_member(const char *path, const char *pod)
{
    _cleanup_(local_file_freep) struct local_file *local = NULL;
    _cleanup_(freep) char *named = NULL, *template = NULL;

    if (quadlet_kind_of(path) != QUADLET_CONTAINER || unit_name_is_instance(local_file_name(path)) ||
        dropin_files_read_quadlet(path, local_file_name(path), &local, NULL) < 0)
        return false;
    named = quadlet_last(local->file, "Container", "Pod");
    template = unit_name_template(named);
    return streq(template ?: named, pod);
}

/* The name of the pod's file; NULL: the unit has nothing to do with a pod. The caller owns it. */
static char *pod_of(const struct local_file *unit)
{
    _cleanup_(quadlet_freep) struct quadlet *quadlet = quadlet_new(unit->file, NULL);
    const char *name = local_file_name(unit->path);

    if (quadlet == NULL || quadlet_kind_of(name) != quadlet->kind)
        return NULL;
    if (quadlet->kind == QUADLET_POD)
        return unit_name_template(name) ?: xstrdup(name);
    return quadlet_pod(quadlet) != NULL ? xstrdup(quadlet_pod(quadlet)->file) : NULL;
}

int pods_find_files(const struct local_file *unit, struct strlist *ret, struct err *err)
{
    _cleanup_(freep) char *directory = local_file_template_path(unit->path, "."), *pod = pod_of(unit);
    _cleanup_(strlist_done) struct strlist names = {0};

    if (pod == NULL || strpbrk(pod, "/%$") != NULL) /* unit_check() refuses such a name. */
        return 0;
    strlist_take(ret, local_file_template_path(unit->path, pod));
    dropin_files_list(directory, &names);
    for (size_t i = 0; i < names.count; i++) {
        _cleanup_(freep) char *path = local_file_template_path(unit->path, names.items[i]);

        if (is_member(path, pod))
            strlist_take(ret, TAKE_PTR(path));
        if (ret->count > POD_MEMBERS_MAX + 1)
            return err_set(err, -E2BIG, "%s has more than %u containers", pod, POD_MEMBERS_MAX);
    }
    return 0;
}

/* Adds the line unless the file has it, as the output of "fleetctl cat" does. */
static void add_line(struct unit_file *file, enum xfleet_option option, const char *value)
{
    const char *name = xfleet_row(option)->name;
    _cleanup_(strlist_done) struct strlist values = {0};

    quadlet_list(file, XFLEET_SECTION, name, &values);
    if (!strlist_has(&values, value))
        unit_file_add(file, XFLEET_SECTION, name, value);
}

static bool publishes(const struct quadlet *pod, const struct announced_port *port)
{
    for (size_t i = 0; i < pod->port_count; i++)
        if (pod->ports[i].udp == port->udp && pod->ports[i].first <= port->port &&
            port->port <= pod->ports[i].last)
            return true;
    return strlist_has(&pod->networks, "host");
}

/* The ports of templates are compared for their first instance. */
static int check_ports(const struct unit_file *member, const struct local_file *pod, struct err *err)
{
    _cleanup_(requirements_freep) struct requirements *own = requirements_new(member, "any@1.service");
    _cleanup_(quadlet_freep) struct quadlet *quadlet = quadlet_new(pod->file, "any@1.service");

    for (size_t i = 0; i < own->service.port_count && !own->service.dynamic; i++) {
        const struct announced_port *port = &own->service.ports[i];

        if (!publishes(quadlet, port))
            return err_set(err, -EINVAL,
                           "it announces port %u, which its pod does not publish: add PublishPort=%u:%u%s to "
                           "%s, or move Announce= there",
                           port->port, port->port, port->port, port->udp ? "/udp" : "",
                           local_file_name(pod->path));
    }
    return 0;
}

/* Adds the services that the file announces; a template, as its first instance. */
static void add_announced(const struct unit_file *file, struct strlist *ret)
{
    _cleanup_(freep) char *service = quadlet_service_name(quadlet_stored_name(file), file),
                          *name = unit_name_instance(service, "1");
    struct requirements *r = requirements_new(file, name);

    service_add_names(&r->service, name, ret);
    requirements_free(r);
}

/* The containers share the pod's /etc/hosts. */
static void add_without_waiting(struct unit_file *pod, const struct strlist *names,
                                const struct strlist *except)
{
    for (size_t i = 0; i < names->count; i++) {
        _cleanup_(freep) char *word = xasprintf("-%s", names->items[i]);

        if (!strlist_has(except, names->items[i]))
            add_line(pod, XFLEET_NEEDS, word);
    }
}

void pods_add_needs(struct unit_file *pod, struct local_file *const *members, size_t count)
{
    _cleanup_(strlist_done) struct strlist inside = {0};

    add_announced(pod, &inside);
    for (size_t i = 0; i < count; i++)
        add_announced(members[i]->file, &inside);
    for (size_t i = 0; i < count; i++) {
        _cleanup_(requirements_freep) struct requirements *r = requirements_new(members[i]->file, NULL);

        for (size_t j = 0; j < r->service.needs.count; j++)
            if (!strlist_has(&inside, r->service.needs.items[j]) &&
                !strlist_has(&r->service.hidden, r->service.needs.items[j]))
                add_line(pod, XFLEET_NEEDS, r->service.needs.items[j]);
        add_without_waiting(pod, &r->service.known, &r->service.needs);
        add_without_waiting(pod, &r->service.aliases, &r->service.needs);
    }
}

/* A container may have an UpdateWatchSec= of its own. The other options say when and how the whole pod is
 * updated. Their order is that of the lines in the stored unit, so it must not change. */
static int inherit_updates(struct unit_file *member, const struct local_file *pod, struct err *err)
{
    static const enum xfleet_option options[] = {XFLEET_UPDATE_WATCH, XFLEET_UPDATE_PARALLEL,
                                                 XFLEET_UPDATE_CANARY, XFLEET_UPDATE_ON_FAILURE};

    for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
        const char *name = xfleet_row(options[i])->name, *own = unit_file_last(member, XFLEET_SECTION, name),
                   *its = unit_file_last(pod->file, XFLEET_SECTION, name);

        if (own[0] == '\0' && its[0] != '\0')
            unit_file_add(member, XFLEET_SECTION, name, its);
        else if (options[i] != XFLEET_UPDATE_WATCH && !streq(own, its))
            return err_set(err, -EINVAL, "a pod is updated as a whole: move %s= to %s", name,
                           local_file_name(pod->path));
    }
    return 0;
}

int pods_join(struct unit_file *member, const struct local_file *pod, struct err *err)
{
    const char *file_name = local_file_name(pod->path);
    _cleanup_(requirements_freep) struct requirements *own = requirements_new(member, NULL),
                                                      *its = requirements_new(pod->file, NULL);
    _cleanup_(freep) char *service = quadlet_service_name(file_name, pod->file),
                          *peer = unit_name_instance(service, "%i"),
                          *replicas = xasprintf("%u", its->replicas);

    if ((own->has_replicas && (!its->has_replicas || own->replicas != its->replicas)) ||
        (own->global && !its->global))
        return err_set(err, -EINVAL, "a container runs wherever its pod does: move %s= to %s",
                       own->global ? "Global" : "Replicas", file_name);
    if (its->service.is_restricted && restriction_check_member(member, err) < 0)
        return -EINVAL;
    if (its->global)
        add_line(member, XFLEET_GLOBAL, "yes");
    else
        add_line(member, XFLEET_MACHINE_OF, peer);
    if (its->stop_ms > 0 &&
        own->stop_ms == 0) /* The pod's lease does not bound the stop of its containers. */
        unit_file_add(member, XFLEET_SECTION, xfleet_row(XFLEET_ON_DISCONNECT)->name, "stop");
    if (its->has_replicas)
        add_line(member, XFLEET_REPLICAS, replicas);
    return inherit_updates(member, pod, err) < 0 ? -EINVAL : check_ports(member, pod, err);
}
