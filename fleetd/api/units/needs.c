/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/needs.h"

#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/rollouts/needs_gate.h"
#include "fleetd/scheduler/scheduler.h"
#include "protocol/service_ranges.h"
#include "raftstore/registry/job_state.h"
#include "raftstore/registry/replicas.h"
#include "units/name.h"

/* ---- the service network ---- */

static bool has_service_network(const struct registry *registry)
{
    const char *network = registry_setting(registry, "service_network");

    return network != NULL && network[0] != '\0';
}

static const char *suggest_network(const struct registry *registry, const struct scheduler *scheduler)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);
    const bool is_ipv6 = count > 0 && strchr(machines[0]->public_ip, ':') != NULL;

    return service_ranges_find_free(scheduler_routed_ranges(scheduler), is_ipv6) ?: "UNUSED-RANGE";
}

int api_require_service_network(const struct registry *registry, const struct scheduler *scheduler,
                                const char *feature, struct err *err)
{
    if (has_service_network(registry))
        return 0;
    return err_set(err, -EINVAL,
                   "%s needs a service network, and the cluster has none; set one first: fleetctl set "
                   "service_network=%s",
                   feature, suggest_network(registry, scheduler));
}

/* Whether the unit relies on names that only /etc/hosts can give it. A plain Needs= gets a warning instead,
 * because it may only order the units. */
static bool needs_addresses(const struct requirements *r)
{
    return r->quadlet != NULL &&
           (r->service.aliases.count > 0 || r->service.known.count > r->service.needs.count);
}

/* ---- checks ---- */

static const struct api_unit_after *find_changed(const struct api_unit_after *changed, size_t count,
                                                 const char *name)
{
    return bsearch(&(struct api_unit_after){.name = name}, changed, count, sizeof *changed,
                   api_unit_after_compare);
}

/* Whether an instance may be running. One that has always waited for its jobs is not. */
static bool may_run(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        if (instance->desired == UNIT_STATE_LAUNCHED &&
            (instance->has_run || instance->requirements->service.jobs.count == 0))
            return true;
    return false;
}

static int check_job(const struct registry *registry, const struct api_unit_after *unit, const char *name,
                     const struct api_unit_after *job, struct err *err)
{
    const struct registry_unit *before = registry_unit(registry, unit->name);
    const enum job_state state = registry_job_state(registry, name);
    _cleanup_(freep) char *not_a_job = service_not_a_job_text(name);

    if (job != NULL ? job->requirements != NULL && !job->requirements->job.run_once : state == JOB_NOT_A_JOB)
        return err_set(err, -EINVAL, "%s", not_a_job);
    if (!unit->replaces_at_once || unit->requirements->job.run_once || before == NULL ||
        !may_run(registry, before) || (state == JOB_SUCCEEDED && (job == NULL || !job->launches)))
        return 0;
    return err_set(
        err, -EINVAL,
        "this command replaces the unit at once, and cannot wait for Needs=%s; run that job first, or "
        "use fleetctl apply without --all-at-once",
        name);
}

int api_needs_check(const struct registry *registry, const struct scheduler *scheduler,
                    struct api_unit_after *changed, size_t count, struct err *err)
{
    qsort(changed, count, sizeof *changed, api_unit_after_compare);
    for (size_t i = 0; i < count; i++) {
        const struct strlist *jobs = changed[i].has_text ? &changed[i].requirements->service.jobs : NULL;

        if (changed[i].has_text && needs_addresses(changed[i].requirements) &&
            api_require_service_network(registry, scheduler, "a container with Needs=", err) < 0)
            return err_prefix(err, -EINVAL, "unit %s", changed[i].name);
        for (size_t j = 0; jobs != NULL && j < jobs->count; j++) {
            const int r = check_job(registry, &changed[i], jobs->items[j],
                                    find_changed(changed, count, jobs->items[j]), err);

            if (r < 0)
                return err_prefix(err, r, "unit %s", changed[i].name);
        }
    }
    return api_needs_check_cycles(registry, changed, count, err);
}

/* The ports of a template are complete only for an instance. */
static void remove_announced(const struct api_unit_after *unit, struct strlist *missing)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(requirements_freep) struct requirements *first = NULL;
    _cleanup_(freep) char *name = unit_name_instance(unit->name, "1");

    if (unit->text != NULL && unit_name_is_template(unit->name) &&
        unit_file_parse(unit->text, unit->text_size, &file, NULL) == 0)
        first = requirements_new(file, name);
    if (unit->requirements != NULL)
        service_add_names(&(first ?: unit->requirements)->service, unit->name, &names);
    for (size_t i = 0; i < names.count; i++)
        strlist_remove(missing, names.items[i]);
}

static bool will_have_job(const struct registry *registry, const struct api_unit_after *job, const char *name,
                          const struct strlist *pruned)
{
    const enum job_state state = registry_job_state(registry, name);

    if (job != NULL && job->requirements != NULL)
        return true;
    return state == JOB_SUCCEEDED || (state != JOB_MISSING && job == NULL && !strlist_has(pruned, name));
}

/* Whether a stored unit that the request leaves alone announces the service. */
static bool stays_announced(const struct registry *registry, const struct api_unit_after *changed,
                            size_t count, const struct strlist *pruned, const char *service)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_ANNOUNCING, service) {
        const char *root = registry_history_owner(registry, unit)->name;

        if (find_changed(changed, count, root) == NULL && !strlist_has(pruned, root))
            return true;
    }
    return false;
}

void api_needs_add_missing(const struct registry *registry, const struct api_unit_after *changed,
                           size_t count, const struct strlist *pruned, struct strlist *missing)
{
    for (size_t i = 0; i < count; i++) {
        const struct service_rules *rules = changed[i].has_text ? &changed[i].requirements->service : NULL;

        for (size_t j = 0; rules != NULL && j < rules->needs.count; j++)
            if (!strlist_has(missing, rules->needs.items[j]))
                strlist_add(missing, rules->needs.items[j]);
        for (size_t j = 0; rules != NULL && j < rules->jobs.count; j++)
            if (!strlist_has(missing, rules->jobs.items[j]) &&
                !will_have_job(registry, find_changed(changed, count, rules->jobs.items[j]),
                               rules->jobs.items[j], pruned))
                strlist_add(missing, rules->jobs.items[j]);
    }
    for (size_t i = 0; i < count && missing->count > 0; i++)
        remove_announced(&changed[i], missing);
    for (size_t i = missing->count; i-- > 0;)
        if (stays_announced(registry, changed, count, pruned, missing->items[i])) {
            _cleanup_(freep) char *name = xstrdup(missing->items[i]);

            strlist_remove(missing, name);
        }
}

/* ---- answers ---- */

bool api_waits_for_needs(const struct registry *registry, const struct scheduler *scheduler,
                         const struct registry_unit *unit)
{
    _cleanup_(need_cause_done) struct need_cause cause = {0};
    const struct registry_unit *instance;

    for (size_t i = 0;
         cause.state == NEED_MET && (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        need_cause_add_unit(scheduler, instance, &cause);
    return cause.state != NEED_MET;
}

void api_needs_warn(json_t *json, const struct requirements *requirements, const struct strlist *missing)
{
    for (size_t i = 0; i < missing->count && requirements != NULL; i++) {
        const char *need = missing->items[i];

        if (strlist_has(&requirements->service.needs, need) ||
            strlist_has(&requirements->service.jobs, need)) {
            _cleanup_(freep) char *text = service_missing_need_text(need, "stored unit and no unit file");

            http_json_add_text(json, "warnings", text);
        }
    }
}

static void warn_of_network(json_t *json, const char *lack, const char *network)
{
    _cleanup_(freep) char *text = xasprintf("%s: fleetctl set service_network=%s)", lack, network);

    http_json_add_text(json, "warnings", text);
}

void api_ports_warn(json_t *json, const struct registry *registry, const struct scheduler *scheduler,
                    const struct requirements *requirements, bool has_srv_client)
{
    if (requirements == NULL || has_service_network(registry))
        return;
    if (requirements->service.dynamic && !has_srv_client)
        warn_of_network(json,
                        "DynamicPort=yes: the cluster has no service network, so clients find the "
                        "ports only in SRV records (to get an address with the announced ports",
                        suggest_network(registry, scheduler));
    if (requirements->quadlet != NULL && requirements->service.needs.count > 0 &&
        !strlist_has(&requirements->quadlet->networks, "host")) {
        http_json_set_if_true(json, "lacksServiceNetwork",
                              requirements->quadlet->networks.count == 0 &&
                                  quadlet_pod(requirements->quadlet) == NULL);
        warn_of_network(json,
                        "Needs=: the cluster has no service network, so the names of services may not "
                        "resolve in the container (to get one",
                        suggest_network(registry, scheduler));
    }
}

static json_t *cause_json(const struct need_cause *cause)
{
    static const char *const words[] = {
        [NEED_MET] = "met", [NEED_COMING] = "coming", [NEED_ABSENT] = "absent", [NEED_FAILED] = "failed"};
    json_t *json = json_object();

    http_json_set_text(json, "state", words[cause->state]);
    http_json_set_text(json, "unit", cause->unit);
    http_json_set_text(json, "reason", cause->text);
    return json;
}

void api_need_set(json_t *json, const struct scheduler *scheduler, const struct registry_unit *unit)
{
    _cleanup_(need_cause_done) struct need_cause cause = {0};

    if (unit != NULL && scheduler_leads(scheduler))
        need_cause_add_unit(scheduler, unit, &cause);
    if (cause.state != NEED_MET)
        json_object_set_new(json, "need", cause_json(&cause));
}

void api_need_set_of_rollout(json_t *json, const struct scheduler *scheduler,
                             const struct registry_unit *unit)
{
    _cleanup_(need_cause_done) struct need_cause cause = {0};
    const struct registry_revision *rollout = registry_rollout(unit);
    json_t *need;

    if (rollout == NULL || !scheduler_leads(scheduler) ||
        (rollout->state != ROLLOUT_RUNNING && rollout->paused_for_needs == 0))
        return;
    rollout_find_need(scheduler, unit, &cause);
    if (cause.state == NEED_MET && rollout->paused_for_needs == 0)
        return;
    need = cause_json(&cause);
    http_json_set_if_true(need, "continues", rollout_may_continue(scheduler, unit, &cause));
    json_object_set_new(json, "need", need);
}
