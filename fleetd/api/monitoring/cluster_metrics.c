/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/monitoring/cluster_metrics.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/machines/machines.h"
#include "fleetd/api/metrics.h"
#include "fleetd/api/monitoring/exposition.h"
#include "fleetd/api/monitoring/instances.h"
#include "fleetd/api/monitoring/problems.h"
#include "fleetd/api/routes.h"
#include "fleetd/scheduler/homes/replication.h"
#include "fleetd/scheduler/mirrors/outlook.h"
#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/security/authority.h"

/* The text must fit into one frame, however long the names are. */
#define NAME_BYTES_MAX (384u * 1024) /* For the units of one family. */

/* What is not exported. */
struct left_out {
    size_t units, runs, machines;
};

/* ---- problems ---- */

/* The jobs of "fleetctl run" have a new name each time, and others that are removed after their run may have.
 */
static bool is_transient(const struct registry_unit *unit)
{
    return unit->requirements->job.run_once &&
           (unit->requirements->job.is_removed ||
            (str_has_prefix(unit->name, "run-") &&
             strspn(unit->name + strlen("run-"), "0123456789abcdef") == 8));
}

static void add_problem_counts(struct strbuf *out, const struct scheduler *scheduler)
{
    exposition_family(out, "fleet_problems", "gauge", "Open problems, by kind.");
    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++) {
        const struct problem_kind_row *row = problem_kind_row(kind);

        exposition_sample(out, "fleet_problems",
                          LABELS("kind", row->name, "severity", severity_to_string(row->severity)),
                          scheduler_problem_count(scheduler, kind));
    }
}

/* Returns how many problems have a series of their own. All others of the kind share one without names. */
static size_t add_problems_of_kind(struct strbuf *out, const struct registry *registry,
                                   const struct scheduler *scheduler, enum problem_kind kind, size_t max)
{
    const struct problem_kind_row *row = problem_kind_row(kind);
    const char *severity = severity_to_string(row->severity);
    size_t seen = 0, named = 0;

    for (const struct problem *problem = scheduler_problems(scheduler, kind); problem != NULL && seen < max;
         problem = problem->next, seen++) {
        const struct registry_unit *unit = registry_unit(registry, problem->unit);
        const struct registry_machine *machine = registry_machine(registry, problem->machine_id);

        if (unit != NULL ? is_transient(unit) : machine == NULL || problem->unit[0] != '\0')
            continue;
        exposition_sample(out, "fleet_problem",
                          LABELS("kind", row->name, "severity", severity, "unit", problem->unit, "machine",
                                 machine != NULL ? machine->hostname : problem->machine_id),
                          1);
        named++;
    }
    if (named < scheduler_problem_count(scheduler, kind))
        exposition_sample(out, "fleet_problem",
                          LABELS("kind", row->name, "severity", severity, "unit", "", "machine", ""),
                          scheduler_problem_count(scheduler, kind) - named);
    return named;
}

static void add_problems(struct strbuf *out, const struct registry *registry,
                         const struct scheduler *scheduler)
{
    size_t named = 0;

    add_problem_counts(out, scheduler);
    exposition_family(out, "fleet_problem", "gauge",
                      "An open problem; without unit and machine, the number of others.");
    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
        named += add_problems_of_kind(out, registry, scheduler, kind, API_PROBLEMS_MAX - named);
}

/* ---- units ---- */

static void add_instances(struct strbuf *out, const struct registry *registry,
                          const struct scheduler *scheduler, struct left_out *left_out)
{
    _cleanup_(instance_counts_done) struct instance_counts counts = {0};
    size_t shown = 0;

    instance_counts_make(registry, scheduler, &counts);
    for (size_t bytes = 0;
         shown < counts.count && shown < CLUSTER_METRICS_UNITS_MAX && bytes < NAME_BYTES_MAX; shown++)
        bytes += strlen(counts.items[shown].name);
    left_out->units = counts.count - shown;
    exposition_family(out, "fleet_instances_wanted", "gauge",
                      "Instances that are to run, by unit or template.");
    for (size_t i = 0; i < shown; i++)
        exposition_sample(out, "fleet_instances_wanted", LABELS("unit", counts.items[i].name),
                          counts.items[i].wanted);
    exposition_family(out, "fleet_instances_active", "gauge", "Those among them that are active.");
    for (size_t i = 0; i < shown; i++)
        exposition_sample(out, "fleet_instances_active", LABELS("unit", counts.items[i].name),
                          counts.items[i].active);
}

static uint64_t last_success_ms(const struct registry_unit *unit)
{
    for (size_t i = unit->runs.count; i-- > 0;)
        if (unit->runs.items[i].result == RUN_SUCCEEDED)
            return unit->runs.items[i].end_wall_ms;
    return 0;
}

static void add_runs(struct strbuf *out, const struct registry *registry, struct left_out *left_out)
{
    static const char name[] = "fleet_run_last_success_timestamp_seconds";
    size_t count;
    const struct registry_unit *const *units = registry_units(registry, &count);
    const size_t begin = out->size;

    exposition_family(out, name, "gauge",
                      "When a run of the unit last succeeded; 0 if none of its last ten runs did.");
    for (size_t i = 0; i < count; i++) {
        if (units[i]->runs.count == 0 || is_transient(units[i]))
            continue;
        if (out->size - begin > NAME_BYTES_MAX)
            left_out->runs++;
        else
            exposition_sample_milli(out, name, LABELS("unit", units[i]->name), last_success_ms(units[i]));
    }
}

/* ---- data ---- */

enum data_family { DATA_FAILOVER, DATA_AGE, DATA_LOSS, DATA_FAMILY_COUNT };

static const struct {
    const char *name, *help;
} data_families[DATA_FAMILY_COUNT] = {
    [DATA_FAILOVER] = {"fleet_data_failover",
                       "A sticky unit, its home, and what follows if that home is lost."},
    [DATA_AGE] = {"fleet_mirror_age_seconds", "The age of the complete copy on the unit's mirror."},
    [DATA_LOSS] = {"fleet_mirror_loss_seconds",
                   "An automatic failover would lose the writes of at most this time."},
};

static void add_sticky_unit(struct strbuf *parts, const struct registry *registry,
                            const struct scheduler *scheduler, const struct registry_home *home)
{
    const struct mirror_outlook outlook = mirror_outlook_of(scheduler, home->unit);
    const char *machine = registry_home_name(registry, home);
    const bool is_replicated =
        replication_without(scheduler, registry, registry_unit(registry, home->unit), NULL).is_available;

    exposition_sample(&parts[DATA_FAILOVER], data_families[DATA_FAILOVER].name,
                      LABELS("unit", home->unit, "machine", machine, "failover",
                             is_replicated ? "replicated" : outlook_kind_to_string(outlook.kind)),
                      1);
    if (outlook.has_age)
        exposition_sample_milli(&parts[DATA_AGE], data_families[DATA_AGE].name,
                                LABELS("unit", home->unit, "machine", machine, "mirror", outlook.mirror_name),
                                outlook.age_ms);
    if (outlook.loss_ms != MOVE_LOSS_UNKNOWN)
        exposition_sample_milli(&parts[DATA_LOSS], data_families[DATA_LOSS].name,
                                LABELS("unit", home->unit, "machine", machine), outlook.loss_ms);
}

static void add_data(struct strbuf *out, const struct registry *registry, const struct scheduler *scheduler,
                     struct left_out *left_out)
{
    struct strbuf parts[DATA_FAMILY_COUNT] = {0};

    for (const struct registry_home *home = registry_first_home(registry); home != NULL;
         home = registry_next_home(registry, home)) {
        const struct registry_unit *unit = registry_unit(registry, home->unit);

        if (unit == NULL || registry_home_of(registry, unit) == NULL || is_transient(unit))
            continue;
        if (parts[DATA_FAILOVER].size + parts[DATA_AGE].size + parts[DATA_LOSS].size > NAME_BYTES_MAX)
            left_out->units++;
        else
            add_sticky_unit(parts, registry, scheduler, home);
    }
    for (enum data_family family = 0; family < DATA_FAMILY_COUNT; family++) {
        exposition_family(out, data_families[family].name, "gauge", data_families[family].help);
        strbuf_add(out, parts[family].text ?: "");
        strbuf_done(&parts[family]);
    }
}

/* ---- machines ---- */

static void add_machine_states(struct strbuf *out, const struct scheduler *scheduler,
                               const struct registry_machine *const *machines, size_t count)
{
    static const char *const states[] = {"joining", "ready",   "shutting-down", "suspected", "stopped",
                                         "hung",    "missing", "lost",          "rebooting"};

    exposition_family(out, "fleet_machine_state", "gauge",
                      "1 for the machine's state, and 0 for all others.");
    for (size_t i = 0; i < count; i++) {
        const char *state = api_machine_state(scheduler, machines[i]);

        for (size_t j = 0; j < ARRAY_SIZE(states); j++)
            exposition_sample(out, "fleet_machine_state",
                              LABELS("machine", machines[i]->hostname, "state", states[j]),
                              streq(state, states[j]));
    }
    exposition_family(out, "fleet_machine_cordoned", "gauge", "Whether the machine is cordoned or drained.");
    for (size_t i = 0; i < count; i++)
        exposition_sample(out, "fleet_machine_cordoned", LABELS("machine", machines[i]->hostname),
                          machines[i]->availability != MACHINE_ACTIVE);
    exposition_family(out, "fleet_machine_reboot_required", "gauge",
                      "Whether the host has /run/reboot-required.");
    for (size_t i = 0; i < count; i++)
        exposition_sample(out, "fleet_machine_reboot_required", LABELS("machine", machines[i]->hostname),
                          scheduler_reboot_required(scheduler, machines[i]->id));
}

enum resource { MEMORY, RESERVED_MEMORY, CPU, RESERVED_CPU, RESOURCE_COUNT };

static void add_resource(struct strbuf *out, const char *name, enum resource resource, const char *hostname,
                         const struct plan_room *room)
{
    if (resource == MEMORY || resource == RESERVED_MEMORY)
        exposition_sample(out, name, LABELS("machine", hostname),
                          resource == MEMORY ? room->capacity.memory : room->memory);
    else
        exposition_sample_milli(out, name, LABELS("machine", hostname),
                                10 * (resource == CPU ? room->capacity.cpu : room->cpu));
}

static void add_resources(struct strbuf *out, const struct scheduler *scheduler,
                          const struct registry_machine *const *machines, size_t count)
{
    static const struct {
        const char *name, *help;
    } families[RESOURCE_COUNT] = {
        [MEMORY] = {"fleet_machine_memory_bytes", "Memory that the machine has for units."},
        [RESERVED_MEMORY] = {"fleet_machine_reserved_memory_bytes",
                             "Memory that units reserve on the machine."},
        [CPU] = {"fleet_machine_cpu_cores", "CPUs that the machine has for units."},
        [RESERVED_CPU] = {"fleet_machine_reserved_cpu_cores", "CPUs that units reserve on the machine."},
    };
    _cleanup_(freep) struct plan_room *rooms = xcalloc(count, sizeof *rooms);

    for (size_t i = 0; i < count; i++)
        scheduler_room(scheduler, machines[i]->id, &rooms[i]);
    for (enum resource resource = 0; resource < RESOURCE_COUNT; resource++) {
        exposition_family(out, families[resource].name, "gauge", families[resource].help);
        for (size_t i = 0; i < count; i++)
            if (rooms[i].capacity.known)
                add_resource(out, families[resource].name, resource, machines[i]->hostname, &rooms[i]);
    }
}

static bool is_ready(const struct scheduler *scheduler, const struct registry_machine *machine)
{
    return streq(api_machine_state(scheduler, machine), "ready");
}

/* Beyond the limit, ready machines are left out first: the alerts ask for the state of the others. */
static size_t choose_machines(const struct scheduler *scheduler,
                              const struct registry_machine *const *machines, size_t count,
                              const struct registry_machine **ret)
{
    size_t unready = 0, chosen = 0;

    for (size_t i = 0; i < count; i++)
        unready += !is_ready(scheduler, machines[i]);
    for (size_t i = 0; i < count && chosen < CLUSTER_METRICS_MACHINES_MAX; i++) {
        const bool ready = is_ready(scheduler, machines[i]);

        unready -= !ready;
        if (!ready || chosen + unready < CLUSTER_METRICS_MACHINES_MAX)
            ret[chosen++] = machines[i];
    }
    return chosen;
}

static void add_machines(struct strbuf *out, const struct registry *registry,
                         const struct scheduler *scheduler, struct left_out *left_out)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);
    const struct registry_machine *chosen[CLUSTER_METRICS_MACHINES_MAX];
    const size_t shown = choose_machines(scheduler, machines, count, chosen);

    left_out->machines = count - shown;
    add_machine_states(out, scheduler, chosen, shown);
    add_resources(out, scheduler, chosen, shown);
}

/* ---- the cluster ---- */

static uint64_t last_backup_ms(const struct registry *registry)
{
    const struct registry_event *event;
    struct event_reader reader;

    event_reader_init(&reader, registry, registry_last_event_number(registry));
    while ((event = event_reader_previous(&reader)) != NULL)
        if (event->kind == EVENT_BACKUP_MADE)
            return event->wall_ms;
    return 0;
}

static void add_cluster(struct strbuf *out, const struct registry *registry,
                        const struct scheduler *scheduler)
{
    const uint64_t authority_ms = authority_expires_ms(registry);
    size_t away;
    const size_t voters = scheduler_voter_count(scheduler, &away);

    exposition_family(out, "fleet_voters", "gauge", "Voters, by whether they respond to the leader.");
    exposition_sample(out, "fleet_voters", LABELS("state", "ready"), voters > away ? voters - away : 0);
    exposition_sample(out, "fleet_voters", LABELS("state", "away"), away);
    exposition_family(out, "fleet_backup_last_timestamp_seconds", "gauge",
                      "When the latest backup was made; 0 if none was.");
    exposition_sample_milli(out, "fleet_backup_last_timestamp_seconds", NULL, last_backup_ms(registry));
    if (authority_ms == 0)
        return;
    exposition_family(out, "fleet_authority_expiry_timestamp_seconds", "gauge",
                      "When the certificate authority expires.");
    exposition_sample(out, "fleet_authority_expiry_timestamp_seconds", NULL, authority_ms / 1000);
}

char *cluster_metrics_text(const struct registry *registry, const struct scheduler *scheduler)
{
    struct left_out left_out = {0};
    struct strbuf out = {0};

    add_problems(&out, registry, scheduler);
    add_instances(&out, registry, scheduler, &left_out);
    add_runs(&out, registry, &left_out);
    add_data(&out, registry, scheduler, &left_out);
    add_machines(&out, registry, scheduler, &left_out);
    add_cluster(&out, registry, scheduler);
    exposition_family(&out, "fleet_metrics_left_out", "gauge",
                      "Units and machines that are beyond the limits of this page.");
    exposition_sample(&out, "fleet_metrics_left_out", LABELS("type", "units"),
                      left_out.units + left_out.runs);
    exposition_sample(&out, "fleet_metrics_left_out", LABELS("type", "machines"), left_out.machines);
    return strbuf_take(&out);
}

int api_cluster_metrics_get(struct api_request *request, struct err *err)
{
    struct api *api = request->api;
    const uint64_t now_ms = api_now_ms(api);

    /* All units would seem to be down. The asked host retries. */
    if (scheduler_is_gathering(api_scheduler(request), now_ms))
        return api_answer_no_leader(request, "the new leader has not heard from all machines yet");
    if (api->cluster_metrics == NULL || now_ms >= api->cluster_metrics_ms + CLUSTER_METRICS_CACHE_MS) {
        free(api->cluster_metrics);
        api->cluster_metrics = cluster_metrics_text(api_registry(request), api_scheduler(request));
        api->cluster_metrics_ms = now_ms;
    }
    return api_answer(request, 200, METRICS_CONTENT_TYPE, api->cluster_metrics, strlen(api->cluster_metrics));
}
