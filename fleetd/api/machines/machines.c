/* SPDX-License-Identifier: Apache-2.0 */
/* GET /machines, and GET /explain/UNIT: whether the unit fits on each machine, and why not. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/list_wait.h"
#include "fleetd/api/machines/machines.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/copy_state.h"
#include "fleetd/scheduler/problems/problems.h"
#include "raftstore/registry/machine_names.h"
#include "raftstore/registry/reboots/reboots.h"

int api_find_machine(const struct registry *registry, const char *id, const struct registry_machine **ret,
                     struct err *err)
{
    const struct registry_machine *machine = registry_machine(registry, id);

    if (machine == NULL || !machine->registered)
        return err_set(err, -ENOENT, "machine %s does not exist", id);
    if (ret != NULL)
        *ret = machine;
    return 0;
}

static size_t count_units_on(const struct api_request *request, const char *machine_id)
{
    const struct registry_unit *unit;
    size_t count = 0;

    REGISTRY_FOREACH (unit, api_registry(request), INDEX_GLOBAL, "")
        count +=
            unit->requirements->global && scheduler_machine_wants(api_scheduler(request), machine_id, unit);
    REGISTRY_FOREACH (unit, api_registry(request), INDEX_ON_MACHINE, machine_id)
        count += streq(unit->target, machine_id) && !unit->requirements->global;
    return count;
}

/* ---- the list ---- */

const char *api_machine_state(const struct scheduler *scheduler, const struct registry_machine *machine)
{
    enum machine_state state;

    if (!scheduler_leads(scheduler))
        return "";
    state = scheduler_machine_state(scheduler, machine->id);
    if (state != MACHINE_READY && machine_is_down_as_planned(machine))
        return "rebooting";
    if (state != MACHINE_LOST && state != MACHINE_READY && machine->daemon_stopped)
        return "stopped"; /* Only fleetd has stopped, not the machine. */
    if ((state == MACHINE_READY || state == MACHINE_SUSPECTED) &&
        scheduler_machine_shuts_down(scheduler, machine->id))
        return "shutting-down";
    /* A machine that has not called this leader yet is joining, for a user. */
    return state == MACHINE_EXPECTED ? "joining" : machine_state_to_string(state);
}

char *api_machine_silence(const struct api_request *request, const char *machine_id)
{
    const struct scheduler *scheduler = api_scheduler(request);
    const struct registry_machine *machine = registry_machine(api_registry(request), machine_id);
    enum machine_state state = scheduler_machine_state(scheduler, machine_id);
    uint64_t silent_ms;

    if (request->stale)
        return xstrdup("there is no leader to query it");
    if (state == MACHINE_READY)
        return NULL;
    if (state == MACHINE_EXPECTED)
        return xstrdup("it has not connected to the leader yet");
    silent_ms = scheduler_machine_silent_ms(scheduler, machine_id, api_now_ms(request->api));
    return xasprintf("it does not respond: %s, no heartbeat for %llu s",
                     machine != NULL ? api_machine_state(scheduler, machine) : machine_state_to_string(state),
                     (unsigned long long)silent_ms / 1000);
}

const char *api_machine_availability(const struct registry_machine *machine)
{
    static const char *const words[] = {
        [MACHINE_ACTIVE] = "active",
        [MACHINE_CORDONED] = "cordoned",
        [MACHINE_DRAINING] = "draining",
    };

    return words[machine->availability];
}

void api_machine_add_capacity(json_t *json, const struct machine_capacity *capacity)
{
    if (!capacity->known)
        return;
    http_json_set_count(json, "memory", capacity->memory);
    http_json_set_count(json, "otherMemory", capacity->other_memory);
    http_json_set_count(json, "cpuPercent", capacity->cpu);
    http_json_set_count(json, "otherCpuPercent", capacity->other_cpu);
}

const char *api_machine_label(const struct registry_machine *machine, const char *key)
{
    for (size_t i = 0; i < machine->label_count; i++)
        if (streq(machine->labels[i].key, key))
            return machine->labels[i].value;
    return "";
}

void api_machine_set_metadata(json_t *json, const struct registry_machine *machine)
{
    json_t *metadata = json_object();

    for (size_t i = 0; i < machine->label_count; i++)
        if (json_object_set_new(metadata, machine->labels[i].key, http_json_text(machine->labels[i].value)) <
            0)
            continue; /* A key that is not UTF-8 cannot be shown. */
    if (json_object_size(metadata) > 0)
        json_object_set_new(json, "metadata", metadata);
    else
        json_decref(metadata);
}

static void set_stored_metadata(json_t *json, const struct registry_machine *machine)
{
    json_t *stored = json_object();

    for (size_t i = 0; i < machine->override_label_count; i++)
        if (machine->override_labels[i].value != NULL)
            http_json_set_text(stored, machine->override_labels[i].key, machine->override_labels[i].value);
    if (json_object_size(stored) > 0)
        json_object_set_new(json, "storedMetadata", stored);
    else
        json_decref(stored);
}

static json_t *machine_json(const struct api_request *request, const struct registry_machine *machine)
{
    const struct scheduler *scheduler = api_scheduler(request);
    const struct machine_capacity capacity = scheduler_capacity(scheduler, machine->id);
    json_t *json = json_object();

    api_machine_set_metadata(json, machine);
    if (streq(api_query(request, "stored"), "yes"))
        set_stored_metadata(json, machine);
    http_json_set_text(json, "id", machine->id);
    http_json_set_text(json, "primaryIP", machine->public_ip);
    http_json_set_text(json, "hostname", machine->hostname);
    http_json_set_text(json, "address", machine->cluster_address);
    http_json_set_text(json, "version", machine->version);
    http_json_set_nonzero(json, "featureLevel", machine->level);
    http_json_set_text(json, "state", api_machine_state(scheduler, machine));
    if (machine->availability != MACHINE_ACTIVE)
        http_json_set_text(json, "availability", api_machine_availability(machine));
    if (machine->reboot != NULL)
        http_json_set_text(json, "reboot", reboot_state_to_string(machine->reboot->state));
    http_json_set_if_true(json, "rebootRequired", scheduler_reboot_required(scheduler, machine->id));
    http_json_set_count(json, "units", count_units_on(request, machine->id));
    api_machine_add_capacity(json, &capacity);
    return json;
}

/* A releaser needs only the names of the machines on which its units may run. */
static json_t *name_json(const struct registry_machine *machine)
{
    json_t *json = json_object();

    http_json_set_text(json, "id", machine->id);
    http_json_set_text(json, "hostname", machine->hostname);
    return json;
}

/* Lists the machines. Clients of the first fleet expect only live ones. So lost machines, and those that
 * only the mass-failure brake keeps from being lost, are listed only on request. */
static const struct registry_machine **listed_machines(const struct api_request *request, size_t *ret_count)
{
    size_t count, listed = 0;
    const struct registry_machine *const *all = registry_machines(api_registry(request), &count);
    const struct registry_machine **machines = xcalloc(count, sizeof *machines);
    bool lost_too = streq(api_query(request, "lost"), "yes");

    for (size_t i = 0; i < count; i++)
        if (lost_too || machine_is_down_as_planned(all[i]) ||
            scheduler_machine_state(api_scheduler(request), all[i]->id) < MACHINE_MISSING)
            machines[listed++] = all[i];
    *ret_count = listed;
    return machines;
}

static int build_page(const struct api_request *request, json_t **ret, struct err *err)
{
    _cleanup_(freep) const struct registry_machine **machines = NULL;
    struct api_page page;
    size_t count;

    if (api_request_page(request, &page, err) < 0)
        return -EINVAL;
    machines = listed_machines(request, &count);
    for (size_t i = 0; i < count && !page.full; i++)
        if (api_page_wants(&page, machines[i]->id))
            api_page_add(&page, api_is_releaser(request) ? name_json(machines[i])
                                                         : machine_json(request, machines[i]));
    *ret = api_page_end(&page, "machines");
    return 0;
}

/* Old runs, moves and revisions still refer to these machines. */
static int build_page_of_removed(const struct api_request *request, json_t **ret, struct err *err)
{
    _cleanup_(freep) const struct registry_removed **removed = NULL;
    struct api_page page;
    size_t count;

    if (api_request_page(request, &page, err) < 0)
        return -EINVAL;
    removed = registry_removed_machines(api_registry(request), &count);
    for (size_t i = 0; i < count && !page.full; i++)
        if (api_page_wants(&page, removed[i]->machine_id))
            api_page_add(&page, json_pack("{s:s, s:o, s:b}", "id", removed[i]->machine_id, "hostname",
                                          http_json_text(removed[i]->hostname), "removed", true));
    *ret = api_page_end(&page, "machines");
    return 0;
}

static void summarize_removed(const struct api_request *request, struct strbuf *text)
{
    size_t count;
    _cleanup_(freep) const struct registry_removed **removed =
        registry_removed_machines(api_registry(request), &count);

    for (size_t i = 0; i < count; i++)
        strbuf_addf(text, "%s\n", removed[i]->machine_id);
}

static void summarize_labels(const struct registry_label *labels, size_t count, struct strbuf *text)
{
    for (size_t i = 0; i < count; i++)
        strbuf_addf(text, "%s=%s,", labels[i].key, labels[i].value ?: "");
    strbuf_add(text, "\n");
}

/* The load is left out, because it changes all the time. */
static void summarize(const struct api_request *request, struct strbuf *text)
{
    size_t count;
    _cleanup_(freep) const struct registry_machine **machines = listed_machines(request, &count);

    for (size_t i = 0; i < count; i++) {
        const struct registry_machine *m = machines[i];

        strbuf_addf(text, "%s %s ", m->id, m->hostname);
        if (api_is_releaser(request))
            continue;
        strbuf_addf(text, "%s %s %s %s %s %s ", m->public_ip, m->cluster_address, m->version,
                    api_machine_state(api_scheduler(request), m), api_machine_availability(m),
                    m->reboot != NULL ? reboot_state_to_string(m->reboot->state) : "");
        summarize_labels(m->labels, m->label_count, text);
        summarize_labels(m->override_labels, m->override_label_count, text);
    }
}

int api_machines_get(struct api_request *request, struct err *err)
{
    static const struct waited_list members = {build_page, summarize},
                                    removed = {build_page_of_removed, summarize_removed};

    return api_answer_list(request, streq(api_query(request, "removed"), "only") ? &removed : &members, err);
}

/* ---- explaining ---- */

static json_t *explanation_json(const struct api_request *request, const struct registry_unit *unit)
{
    const struct scheduler *scheduler = api_scheduler(request);
    json_t *list = json_array();
    size_t count;
    struct machine_reason *machines = scheduler_explain(scheduler, unit, &count);

    for (size_t i = 0; i < count; i++) {
        const char *id = machines[i].machine_id, *reason = machines[i].reason;
        const bool wanted = scheduler_machine_wants(scheduler, id, unit);
        _cleanup_(freep) char *avoided =
            reason[0] == '\0' && !wanted ? scheduler_avoided_text(scheduler, unit, id) : NULL;
        json_t *json = json_object();

        http_json_set_text(json, "machineID", id);
        http_json_set_text(json, "hostname", machines[i].hostname);
        http_json_set_count(json, "units", count_units_on(request, id));
        if (machines[i].weighed)
            http_json_set_count(json, "instances", machines[i].instances);
        if (machines[i].weighed && machines[i].reserved >= 0)
            http_json_set_count(json, "reservedPercent", (uint64_t)machines[i].reserved);
        json_object_set_new(json, "reason",
                            http_json_text(avoided != NULL ? avoided : reason)); /* "": the unit fits. */
        if (!machines[i].allowed)
            json_object_set_new(json, "allowed", json_false());
        http_json_set_if_true(json, "wanted", wanted);
        json_array_append_new(list, json);
    }
    machine_reasons_free(machines, count);
    return list;
}

/* 'status' may be NULL. The caller owns the text. */
static char *explain_state(const struct scheduler *scheduler, const struct registry_unit *unit,
                           const struct scheduler_status *status)
{
    const struct scheduler_report *report = scheduler_report(scheduler, unit->target, unit->name);
    const char *reason = status != NULL && status->reason[0] != '\0' ? status->reason : unit->reason;

    if (status == NULL || !copy_is_relaunched(report))
        return xstrdup(reason);
    return xasprintf("%s; %s", reason, report->details->relaunch);
}

int api_explain_get(struct api_request *request, struct err *err)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), request->name);
    _cleanup_(scheduler_status_freep) struct scheduler_status *status = NULL;
    _cleanup_(freep) char *reason = NULL, *rollout = NULL;
    const struct scheduler *scheduler = api_scheduler(request);
    json_t *json;

    if (unit == NULL)
        return api_answer_error(request, 404, "unit does not exist");
    if (api_admit_scheduler(request, unit->requirements->placement.scheduler, err) < 0)
        return -EACCES;
    if (scheduler_leads(scheduler))
        status = scheduler_status_brief(scheduler, unit->name);
    json = json_object();
    http_json_set_text(json, "name", unit->name);
    http_json_set_text(json, "target", unit->target);
    reason = explain_state(scheduler, unit, status);
    http_json_set_text(json, "reason", reason);
    rollout = api_rollout_text(api_registry(request), scheduler, unit);
    http_json_set_text(json, "rollout", rollout);
    http_json_set_array(json, "machines", explanation_json(request, unit));
    return api_answer_json(request, json);
}
