/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that the services and jobs in Needs= exist, and that the unit can wait for them and resolve their
 * names. */
#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/alloc.h"
#include "base/name_set.h"
#include "fleetd/scheduler/checks/rows.h"
#include "fleetd/scheduler/problems/problems.h"
#include "protocol/service_ranges.h"
#include "raftstore/registry/job_state.h"
#include "units/name.h"

/* ---- the service network ---- */

static bool has_service_network(const struct registry *registry)
{
    const char *network = registry_setting(registry, "service_network");

    return network != NULL && network[0] != '\0';
}

static const char *suggest_network(const struct unit_changes *changes)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(changes->registry, &count);
    const bool is_ipv6 = count > 0 && strchr(machines[0]->public_ip, ':') != NULL;

    return service_ranges_find_free(scheduler_routed_ranges(changes->scheduler), is_ipv6) ?: "UNUSED-RANGE";
}

int check_require_network(const struct unit_changes *changes, const char *feature, struct err *err)
{
    if (has_service_network(changes->registry))
        return 0;
    return err_set(err, -EINVAL,
                   "%s needs a service network, and the cluster has none; set one first: fleetctl set "
                   "service_network=%s",
                   feature, suggest_network(changes));
}

/* Whether a unit file of the transaction names an SRV record of the unit's service, and so will find its
 * ports. */
static bool has_srv_client(const struct unit_changes *changes, const char *unit)
{
    _cleanup_(freep) char *service = service_name_of(unit), *record = xasprintf("._tcp.%s.", service ?: "");

    CHANGES_FOREACH (other, changes)
        if (service != NULL && other->requirements != NULL &&
            memmem(other->text, other->text_size, record, strlen(record)) != NULL)
            return true;
    return false;
}

/* Warns of options that work only in part without a service network. */
int check_service_network(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct requirements *r = change->requirements;

    if (has_service_network(changes->registry))
        return 0;
    if (r->service.dynamic && !has_srv_client(changes, change->name))
        change_warn(
            change,
            "DynamicPort=yes: the cluster has no service network, so clients find the ports only in SRV "
            "records (to get an address with the announced ports: fleetctl set service_network=%s)",
            suggest_network(changes));
    if (r->quadlet != NULL && r->service.needs.count > 0 && !strlist_has(&r->quadlet->networks, "host")) {
        change->lacks_service_network = r->quadlet->networks.count == 0 && quadlet_pod(r->quadlet) == NULL;
        change_warn(change,
                    "Needs=: the cluster has no service network, so the names of services may not resolve in "
                    "the container (to get one: fleetctl set service_network=%s)",
                    suggest_network(changes));
    }
    return 0;
}

/* ---- needs that cannot be met ---- */

/* Whether the unit relies on names that only /etc/hosts can give it. A plain Needs= gets a warning instead,
 * because it may only order the units, unless the container is restricted to service addresses. */
static bool needs_addresses(const struct requirements *r)
{
    return r->quadlet != NULL &&
           (r->service.aliases.count > 0 || (r->service.is_restricted && r->service.known.count > 0) ||
            r->service.known.count > r->service.needs.count);
}

/* A kept or held back copy has an older revision. */
static bool has_copy_without_jobs(const struct registry_unit *unit)
{
    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy))
        if (copy->content != NULL && registry_requirements(unit, copy->content)->service.jobs.count == 0)
            return true;
    return unit->requirements->service.jobs.count == 0;
}

/* Whether an instance may be running. One that has always waited for its jobs is not. */
static bool may_run(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        if (instance->desired == UNIT_STATE_LAUNCHED &&
            (instance->has_run || has_copy_without_jobs(instance)))
            return true;
    return false;
}

static int check_job(const struct unit_changes *changes, const struct unit_change *change, const char *name,
                     struct err *err)
{
    const struct unit_change *job = changes_find(changes, name);
    const enum job_state state = registry_job_state(changes->registry, name);
    _cleanup_(freep) char *not_a_job = service_spell_not_a_job(NULL, name);

    if (job != NULL ? !job->destroy && !change_requirements(job)->job.run_once : state == JOB_NOT_A_JOB)
        return err_set(err, -EINVAL, "%s", not_a_job);
    if (!change_replaces_at_once(change) || change->requirements->job.run_once ||
        !may_run(changes->registry, change->before) ||
        (state == JOB_SUCCEEDED && (job == NULL || job->desired != FLEET__DESIRED_STATE__DESIRED_LAUNCHED)))
        return 0;
    return err_set(
        err, -EINVAL,
        "this command replaces the unit at once, and cannot wait for Needs=%s; run that job first, or "
        "use fleetctl apply without --all-at-once",
        name);
}

static int check_restricted_family(const struct registry *registry, const struct service_rules *rules,
                                   struct err *err)
{
    if (!rules->is_restricted || rules->known.count == 0 ||
        strchr(registry_setting(registry, "service_network") ?: "", ':') == NULL)
        return 0;
    return err_set(err, -EINVAL,
                   "a container with RestrictServices=yes has only IPv4, and cannot reach its Needs= in an "
                   "IPv6 service network: remove the option");
}

/* Refuses an alias that cannot resolve, a needed unit that is no job, and a change that cannot wait for its
 * job. */
int check_needs(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct strlist *jobs = &change->requirements->service.jobs;
    int r = needs_addresses(change->requirements)
                ? check_require_network(changes, "a container with Needs=", err)
                : 0;

    if (r == 0)
        r = check_restricted_family(changes->registry, &change->requirements->service, err);
    /* A stored unit waits for such a job, and its status says why. */
    for (size_t i = 0; i < jobs->count && r == 0 && changes->way != WAY_STORED; i++)
        r = check_job(changes, change, jobs->items[i], err);
    return r;
}

/* ---- needs that no unit provides ---- */

/* The ports of a template are complete only for an instance. */
static void add_announced(struct unit_change *change, struct name_set *services)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    service_add_names(
        &(change->requirements != NULL ? change_first_instance(change) : change->before->requirements)
             ->service,
        change->name, &names);
    for (size_t i = 0; i < names.count; i++)
        name_set_add(services, names.items[i]);
}

static bool will_have_job(const struct unit_changes *changes, const char *name)
{
    const struct unit_change *job = changes_find(changes, name);
    const enum job_state state = registry_job_state(changes->registry, name);

    return state == JOB_SUCCEEDED || (job != NULL ? !job->destroy : state != JOB_MISSING);
}

/* Whether a stored unit that the transaction does not name announces the service. */
static bool stays_announced(const struct unit_changes *changes, const char *service)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, changes->registry, INDEX_ANNOUNCING, service)
        if (changes_find(changes, registry_history_owner(changes->registry, unit)->name) == NULL)
            return true;
    return false;
}

static void warn_of_missing(struct unit_change *change, const char *need)
{
    _cleanup_(freep) char *text = service_spell_missing_need(NULL, need, "stored unit and no unit file");

    change_warn(change, "%s", text);
}

int check_missing_needs(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    _cleanup_(name_set_done) struct name_set announced = {0};
    bool any = false;

    CHANGES_FOREACH (change, changes)
        any = any || (change->requirements != NULL && change->requirements->service.needs.count > 0);
    CHANGES_FOREACH (change, changes)
        if (any && !change->destroy)
            add_announced(change, &announced);
    CHANGES_FOREACH (change, changes) {
        const struct service_rules *rules =
            change->requirements != NULL ? &change->requirements->service : NULL;

        for (size_t i = 0; rules != NULL && i < rules->needs.count; i++)
            if (!name_set_has(&announced, rules->needs.items[i]) &&
                !stays_announced(changes, rules->needs.items[i]))
                warn_of_missing(change, rules->needs.items[i]);
        for (size_t i = 0; rules != NULL && i < rules->jobs.count; i++)
            if (!will_have_job(changes, rules->jobs.items[i]))
                warn_of_missing(change, rules->jobs.items[i]);
    }
    return 0;
}
