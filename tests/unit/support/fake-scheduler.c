/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "tests/unit/support/fake-scheduler.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/scheduler/discovery/routes.h"
#include "fleetd/scheduler/homes/restore.h"
#include "fleetd/scheduler/mirrors/failover.h"
#include "fleetd/scheduler/mirrors/outlook.h"
#include "fleetd/scheduler/move/fit.h"
#include "fleetd/scheduler/move/mover.h"
#include "fleetd/scheduler/move/returns.h"
#include "fleetd/scheduler/placement/facts.h"
#include "fleetd/scheduler/placement/machine_facts.h"
#include "fleetd/scheduler/problems/conditions.h"
#include "fleetd/scheduler/reboots/queue.h"
#include "fleetd/scheduler/reboots/stops.h"
#include "fleetd/scheduler/restore_points/progress.h"
#include "fleetd/scheduler/rollouts/needs_gate.h"
#include "fleetd/scheduler/rollouts/retry.h"
#include "fleetd/scheduler/rollouts/rollback_group.h"
#include "fleetd/scheduler/scenarios/scenario.h"
#include "fleetd/scheduler/urls/verdict.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/route_table.h"

void fake_scheduler_report(struct scheduler *scheduler, const char *unit, const char *machine_id,
                           const char *active, bool launched)
{
    struct fake_report *fake = &scheduler->reports[scheduler->report_count++];

    *fake = (struct fake_report){
        .unit = unit,
        .machine_id = machine_id,
        .details = REPORT_NO_DETAILS,
        .report = {.load_state = (char *)"loaded",
                   .active_state = (char *)active,
                   .parsed_active = active_state_from_string(active),
                   .parsed_result = JOB_RESULT_DONE,
                   .sub_state = (char *)"running",
                   .hash = (char *)"abc",
                   .result = (char *)"done",
                   .error = (char *)"",
                   .skipped = (char *)"",
                   .details = &fake->details,
                   .generation = 7,
                   .launched = launched},
    };
}

void fake_scheduler_status(struct scheduler *scheduler, const char *unit, enum unit_outcome outcome,
                           const char *machine_id, const char *reason)
{
    struct fake_status *status = NULL;

    for (size_t i = 0; i < scheduler->status_count; i++)
        if (streq(scheduler->statuses[i].unit, unit))
            status = &scheduler->statuses[i];
    if (status == NULL)
        status = &scheduler->statuses[scheduler->status_count++];
    *status = (struct fake_status){.unit = unit,
                                   .outcome = outcome,
                                   .machine_id = machine_id,
                                   .reason = reason,
                                   .active = "",
                                   .sub = ""};
}

const char *machine_state_to_string(enum machine_state state)
{
    static const char *const words[] = {"expected", "ready", "suspected", "hung", "missing", "lost"};

    return words[state];
}

uint64_t scheduler_ttl_ms(const struct scheduler *scheduler)
{
    return scheduler->ttl_ms ?: 10000;
}

bool scheduler_leads(const struct scheduler *scheduler)
{
    return scheduler->leads;
}

enum machine_state scheduler_machine_state(const struct scheduler *scheduler, const char *machine_id)
{
    if (scheduler->lost != NULL && streq(scheduler->lost, machine_id))
        return MACHINE_LOST;
    if (scheduler->missing != NULL && streq(scheduler->missing, machine_id))
        return MACHINE_MISSING;
    if (scheduler->expected != NULL && streq(scheduler->expected, machine_id))
        return MACHINE_EXPECTED;
    return MACHINE_READY;
}

struct machine_capacity scheduler_capacity(const struct scheduler *scheduler, const char *machine_id)
{
    return scheduler->capacity;
}

uint64_t scheduler_machine_silent_ms(const struct scheduler *scheduler, const char *machine_id,
                                     uint64_t now_ms)
{
    return scheduler->lost != NULL && streq(scheduler->lost, machine_id) ? 34000 : 0;
}

const struct scheduler_report *scheduler_report(const struct scheduler *scheduler, const char *machine_id,
                                                const char *unit)
{
    for (size_t i = 0; i < scheduler->report_count; i++)
        if (streq(scheduler->reports[i].unit, unit) && streq(scheduler->reports[i].machine_id, machine_id))
            return &scheduler->reports[i].report;
    return NULL;
}

/* Its header, fleetd/scheduler/prepare/old_copy.h, has the real struct scheduler. */
bool scheduler_old_copy_reserves(const struct scheduler *scheduler, const struct registry_copy *copy);

bool scheduler_old_copy_reserves(const struct scheduler *scheduler, const struct registry_copy *copy)
{
    return false;
}

bool scheduler_machine_has(const struct scheduler *scheduler, const char *machine_id, const char *unit)
{
    return scheduler_report(scheduler, machine_id, unit) != NULL &&
           !streq(machine_id, scheduler->stray ?: "");
}

bool scheduler_machine_had(const struct scheduler *scheduler, const char *machine_id, const char *unit)
{
    return scheduler_machine_state(scheduler, machine_id) == MACHINE_LOST && scheduler->lost_had != NULL &&
           streq(scheduler->lost_had, unit);
}

bool scheduler_awaits_removed(const struct scheduler *scheduler, const char *machine_id)
{
    return scheduler->leaving != NULL && streq(scheduler->leaving, machine_id);
}

bool scheduler_remembers_removed(const struct scheduler *scheduler, const char *machine_id)
{
    return scheduler_awaits_removed(scheduler, machine_id);
}

bool scheduler_machine_shuts_down(const struct scheduler *scheduler, const char *machine_id)
{
    return scheduler->going != NULL && streq(scheduler->going, machine_id);
}

void scheduler_reports_each(const struct scheduler *scheduler, const char *from,
                            bool (*each)(const char *unit, const char *machine_id,
                                         const struct scheduler_report *report, void *data),
                            void *data)
{
    for (size_t i = 0; i < scheduler->report_count; i++)
        if (scheduler_machine_state(scheduler, scheduler->reports[i].machine_id) != MACHINE_LOST &&
            strcmp(scheduler->reports[i].unit, from) >= 0 &&
            !each(scheduler->reports[i].unit, scheduler->reports[i].machine_id, &scheduler->reports[i].report,
                  data))
            return;
}

bool scheduler_machine_wants(const struct scheduler *scheduler, const char *machine_id,
                             const struct registry_unit *unit)
{
    return unit->requirements->global ? unit->desired != UNIT_STATE_INACTIVE
                                      : streq(unit->target, machine_id);
}

bool scheduler_is_at_work(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return unit->requirements->job.run_once;
}

struct registry_timer scheduler_timer_run(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return unit->requirements->global ? (struct registry_timer){0} : registry_extras(unit)->timer;
}

static const struct fake_status *find_status(const struct scheduler *scheduler, const char *unit)
{
    for (size_t i = 0; i < scheduler->status_count; i++)
        if (streq(scheduler->statuses[i].unit, unit))
            return &scheduler->statuses[i];
    return NULL;
}

static struct machine_reasons make_list(const struct fake_status *fake, size_t count)
{
    struct machine_reasons list = {xcalloc(count, sizeof *list.items), count};

    for (size_t i = 0; i < count; i++) {
        snprintf(list.items[i].machine_id, MACHINE_ID_SIZE, "%s", fake->machine);
        list.items[i].hostname = xstrdup("");
        list.items[i].reason = xstrdup(fake->machine_reason);
    }
    return list;
}

struct scheduler_status *scheduler_status_new(const struct scheduler *scheduler, const char *unit)
{
    const struct fake_status *fake = find_status(scheduler, unit);
    struct scheduler_status *status = NEW0(struct scheduler_status);

    ((struct scheduler *)scheduler)->questions++;
    status->outcome = registry_unit(scheduler->registry, unit) != NULL ? OUTCOME_WAITING : OUTCOME_GONE;
    if (fake != NULL) {
        status->outcome = fake->outcome;
        snprintf(status->machine_id, sizeof status->machine_id, "%s", fake->machine_id);
    }
    status->result = "";
    status->active_state = xstrdup(fake != NULL ? fake->active : "");
    status->serves = streq(status->active_state, "active");
    status->sub_state = xstrdup(fake != NULL ? fake->sub : "");
    status->reason = xstrdup(fake != NULL ? fake->reason : "");
    if (fake != NULL && fake->machine != NULL) {
        status->machines = make_list(fake, fake->machine_times > 0 ? fake->machine_times : 1);
        status->unheard = make_list(fake, fake->unheard);
    }
    return status;
}

struct scheduler_status *scheduler_status_with(const struct scheduler *scheduler, const char *unit,
                                               size_t machines_max)
{
    return scheduler_status_new(scheduler, unit);
}

bool scheduler_global_waits(const struct scheduler *scheduler, const struct registry_unit *unit,
                            char machine_id[MACHINE_ID_SIZE])
{
    return false; /* The status tells. */
}

void scheduler_status_free(struct scheduler_status *status)
{
    if (status == NULL)
        return;
    machine_reasons_free(status->machines.items, status->machines.count);
    machine_reasons_free(status->unheard.items, status->unheard.count);
    free(status->active_state);
    free(status->sub_state);
    free(status->reason);
    free(status);
}

struct machine_reason *scheduler_explain(const struct scheduler *scheduler, const struct registry_unit *unit,
                                         size_t *ret_count)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(scheduler->registry, &count);
    struct machine_reason *list = xcalloc(count, sizeof *list);

    for (size_t i = 0; i < count; i++) {
        snprintf(list[i].machine_id, MACHINE_ID_SIZE, "%s", machines[i]->id);
        list[i].hostname = xstrdup(machines[i]->hostname);
        list[i].reason = xstrdup(i == 0 ? "" : "too far");
        list[i].allowed = true;
    }
    *ret_count = count;
    return list;
}

char *scheduler_try_changes(const struct scheduler *scheduler, struct forecast *forecast)
{
    return forecast->count > 0 ? xstrdup(scheduler->no_machine) : NULL;
}

char *scheduler_in_place_reason(const struct scheduler *scheduler, const struct registry_unit *unit,
                                const struct requirements *after)
{
    return xstrdup(scheduler->no_other_machine);
}

/* Every machine is available, and has 1G of memory. */
const struct plan_facts *scheduler_facts(const struct scheduler *scheduler)
{
    static struct plan_machine *machines;
    static struct plan_label *labels;
    static struct plan_unit *units;
    static struct plan_facts facts;
    const struct registry_unit *const *stored = registry_units(scheduler->registry, &facts.unit_count);

    free(machines);
    free(labels);
    free(units);
    facts.machines = machines = machine_facts_new(scheduler->registry, &labels, &facts.machine_count);
    facts.units = units = xcalloc(facts.unit_count, sizeof *units);
    for (size_t i = 0; i < facts.machine_count; i++) {
        machines[i].available = true;
        machines[i].capacity =
            (struct plan_capacity){.known = true, .installed = 1 << 30, .memory = 1 << 30, .cpu = 200};
    }
    for (size_t i = 0; i < facts.unit_count; i++)
        units[i] = (struct plan_unit){.name = stored[i]->name,
                                      .requirements = stored[i]->requirements,
                                      .desired = stored[i]->desired,
                                      .target = stored[i]->target[0] != '\0' ? stored[i]->target : NULL};
    return &facts;
}

void scheduler_forecast(const struct scheduler *scheduler, struct forecast *forecast)
{
    forecast_run(forecast, scheduler_facts(scheduler));
}

/* The units of a lost or drained machine move to the last other one, which has 1G of memory, unless they
 * reserve some. */
static void add_prospect(const struct scheduler *scheduler, const struct scenario *scenario,
                         const struct registry_unit *unit, struct scenario_outcome *outcome)
{
    const bool reserves = unit->requirements->reservation.memory_option != NULL;
    struct prospect *prospect =
        scenario_outcome_add(outcome, reserves ? PROSPECT_UNPLACED : PROSPECT_MOVES, unit->name, unit->target,
                             xstrdup(reserves ? "too large" : "it fits"));
    size_t count;
    const struct registry_machine *const *machines = registry_machines(scheduler->registry, &count);

    prospect->is_on_lost = name_set_has(&scenario->lost, unit->target);
    prospect->obstacle = reserves ? OBSTACLE_ROOM : OBSTACLE_NONE;
    prospect->room.capacity = (struct plan_capacity){.known = true, .memory = 1 << 30};
    for (size_t i = 0; i < count && !reserves; i++)
        if (!streq(machines[i]->id, unit->target))
            memcpy(prospect->to, machines[i]->id, sizeof prospect->to);
}

struct scenario_outcome *scheduler_try_scenario(const struct scheduler *scheduler,
                                                const struct scenario *scenario)
{
    struct scenario_outcome *outcome;
    const struct registry_unit *unit;

    ((struct scheduler *)scheduler)->questions++;
    if (scheduler->expected != NULL)
        return NULL;
    outcome = NEW0(struct scenario_outcome);
    outcome->brakes = name_set_count(&scenario->lost) > 1;
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ALL, "")
        if (name_set_has(&scenario->lost, unit->target) || name_set_has(&scenario->drained, unit->target))
            add_prospect(scheduler, scenario, unit, outcome);
    return outcome;
}

bool scheduler_room(const struct scheduler *scheduler, const char *machine_id, struct plan_room *ret)
{
    *ret = (struct plan_room){.capacity = {.known = true, .installed = 4096, .memory = 2048, .cpu = 200},
                              .memory = 1024,
                              .cpu = 50};
    return true;
}

char *scheduler_avoided_text(const struct scheduler *scheduler, const struct registry_unit *unit,
                             const char *machine_id)
{
    return NULL;
}

void machine_reasons_free(struct machine_reason *machines, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        free(machines[i].hostname);
        free(machines[i].reason);
    }
    free(machines);
}

bool scheduler_rollout_progress(const struct scheduler *scheduler, const char *unit,
                                struct scheduler_progress *ret)
{
    *ret = (struct scheduler_progress){.count = 3, .updated = 2, .healthy = 1, .waits_for = "it must run"};
    return scheduler->rolls;
}

/* No report has dynamic ports. */
unsigned reported_port(const struct reported_ports *ports, unsigned announced)
{
    return 0;
}

char *scheduler_pause_text(const struct scheduler *scheduler, const char *unit, const char *reason)
{
    return xstrdup(reason);
}

void scheduler_rollback_group(const struct scheduler *scheduler, bool whole_pods,
                              struct rollback_group *group)
{
    group->required = group->names.count;
    if (scheduler->waiting != NULL && !strlist_has(&group->names, scheduler->waiting))
        strlist_add(&group->names, scheduler->waiting);
}

enum retry_verdict scheduler_retry_verdict(const struct scheduler *scheduler,
                                           const struct registry_unit *unit)
{
    return RETRY_NO;
}

bool scheduler_failed_before_start(const struct scheduler *scheduler, const struct registry_unit *instance)
{
    return false;
}

void need_cause_add_unit(const struct scheduler *scheduler, const struct registry_unit *unit,
                         struct need_cause *cause)
{
}

void rollout_find_need(const struct scheduler *scheduler, const struct registry_unit *unit,
                       struct need_cause *ret)
{
    *ret = (struct need_cause){0};
}

bool rollout_may_continue(const struct scheduler *scheduler, const struct registry_unit *unit,
                          const struct need_cause *cause)
{
    return false;
}

bool scheduler_instance(const struct scheduler *scheduler, const char *unit, const char *machine_id,
                        struct scheduler_instance *ret)
{
    *ret = (struct scheduler_instance){.state = "healthy", .why = "", .updated = true};
    return scheduler->rolls;
}

bool scheduler_routes_are_current(const struct scheduler *scheduler)
{
    _cleanup_(freep) char *table = registry_route_table(scheduler->registry);

    return registry_credential_has_value(registry_credential(scheduler->registry, CREDENTIAL_ROUTES), table,
                                         strlen(table));
}

/* Of each unit that announces the service, and was reported as active. */
Fleet__ServiceRecord *scheduler_service(const struct scheduler *scheduler, const char *name)
{
    Fleet__ServiceRecord *record = NEW0(Fleet__ServiceRecord);

    fleet__service_record__init(record);
    record->name = xstrdup(name);
    record->instances = xcalloc(scheduler->report_count, sizeof *record->instances);
    for (size_t i = 0; i < scheduler->report_count; i++) {
        const struct fake_report *report = &scheduler->reports[i];
        const struct registry_unit *unit = registry_unit(scheduler->registry, report->unit);
        _cleanup_(strlist_done) struct strlist names = {0};

        if (unit != NULL)
            service_add_names(&unit->requirements->service, unit->name, &names);
        if (strlist_has(&names, name) && streq(report->report.active_state, "active")) {
            Fleet__ServiceInstance *instance = NEW0(Fleet__ServiceInstance);

            fleet__service_instance__init(instance);
            instance->unit = xstrdup(report->unit);
            instance->machine_id = xstrdup(report->machine_id);
            record->instances[record->n_instances++] = instance;
        }
    }
    return record;
}

struct scheduler_move *scheduler_moves(const struct scheduler *scheduler, size_t max, size_t *ret_count,
                                       bool *ret_more)
{
    struct scheduler_move *moves = xcalloc(scheduler->move_count, sizeof *moves);

    *ret_count = scheduler->move_count < max ? scheduler->move_count : max;
    *ret_more = *ret_count == max;
    for (size_t i = 0; i < *ret_count; i++) {
        moves[i] = scheduler->moves[i];
        moves[i].reason = xstrdup(moves[i].reason);
    }
    return moves;
}

void scheduler_moves_free(struct scheduler_move *moves, size_t count)
{
    for (size_t i = 0; i < count; i++)
        free(moves[i].reason);
    free(moves);
}

char *scheduler_move_reason(const struct scheduler_move *move)
{
    return xstrdup(move->reason);
}

const struct registry_run *scheduler_global_run(const struct scheduler *scheduler, const char *machine_id,
                                                const char *unit)
{
    return scheduler->global_run.machine_id != NULL && streq(scheduler->global_run.machine_id, machine_id)
               ? &scheduler->global_run
               : NULL;
}

const struct plan_pending *scheduler_queued_job(const struct scheduler *scheduler, const char *unit)
{
    for (size_t i = 0; i < scheduler->queue_count; i++)
        if (streq(scheduler->queue[i].unit, unit))
            return &scheduler->queue[i];
    return NULL;
}

char *scheduler_move_refusal(const struct scheduler *scheduler, const struct registry_unit *unit,
                             const char *machine_id)
{
    return NULL;
}

char *move_misfit(const struct scheduler *scheduler, const struct move_group *group, const char *machine_id)
{
    return NULL;
}

const char *returns_obstacle(const struct scheduler *scheduler, const struct registry_move *move)
{
    return NULL;
}

/* No mirror has a copy. */
struct failover failover_judge(const struct scheduler *scheduler, const struct registry_move *mirror,
                               const char *unit, bool by_user)
{
    return (struct failover){FAILOVER_BLOCKED, .why = {"it has no complete copy"},
                             .loss_ms = MOVE_LOSS_UNKNOWN};
}

struct mirror_outlook mirror_outlook_of(const struct scheduler *scheduler, const char *unit)
{
    return (struct mirror_outlook){
        .state = "none", .mirror_id = "", .mirror_name = "", .loss_ms = MOVE_LOSS_UNKNOWN};
}

bool mirror_outlook_carries(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    return false;
}

uint64_t failover_run_on_ms(const struct scheduler *scheduler, uint64_t stop_ms)
{
    return scheduler_ttl_ms(scheduler) + stop_ms;
}

const char *mirror_awaited_by(const struct scheduler *scheduler, const char *unit)
{
    return NULL;
}

const char *point_doing(const struct scheduler *scheduler, const struct registry_point *point)
{
    return point->reason[0] != '\0' ? point->reason : point_phase_to_string(point->phase);
}

char *mover_describe(const struct scheduler *scheduler, const struct registry_move *move)
{
    return xstrdup("");
}

struct move_progress mover_progress(const struct scheduler *scheduler, const struct registry_move *move)
{
    return (struct move_progress){0};
}

const char *scheduler_lost_owner(const struct scheduler *scheduler, const char *data)
{
    return scheduler->lost_owner;
}

enum rival_cause scheduler_rival(const struct scheduler *scheduler, const struct registry_home *home)
{
    return RIVAL_NONE;
}

char *scheduler_move_obstacle(const struct scheduler *scheduler)
{
    return scheduler->obstacle != NULL ? xstrdup(scheduler->obstacle) : NULL;
}

/* ---- problems ---- */

const struct problem *scheduler_problems(const struct scheduler *scheduler, enum problem_kind kind)
{
    return scheduler->problems[kind];
}

size_t scheduler_problem_count(const struct scheduler *scheduler, enum problem_kind kind)
{
    size_t count = 0;

    for (const struct problem *problem = scheduler->problems[kind]; problem != NULL; problem = problem->next)
        count++;
    return count;
}

size_t scheduler_affected_units(const struct scheduler *scheduler, const struct problem *problem, size_t max,
                                struct strlist *names)
{
    if (scheduler->affected != NULL && problem->unit[0] == '\0')
        strlist_add(names, scheduler->affected);
    return names->count;
}

/* The first lost machine explains each outage. */
size_t scheduler_problem_causes(const struct scheduler *scheduler, const struct problem *problem,
                                const struct problem *ret[PROBLEM_CAUSES_MAX])
{
    ret[0] = scheduler->problems[PROBLEM_MACHINE_LOST];
    return ret[0] != NULL;
}

enum condition scheduler_condition(const struct scheduler *scheduler, const struct registry_unit *unit,
                                   const char *machine_id, char **ret_reason)
{
    const struct fake_status *fake = find_status(scheduler, unit->name);
    const bool has_failed = fake != NULL && fake->outcome == OUTCOME_FAILED;

    ((struct scheduler *)scheduler)->questions++;
    *ret_reason = has_failed ? xstrdup(fake->reason) : NULL;
    if (has_failed)
        return CONDITION_FAILED;
    return unit->desired == UNIT_STATE_LAUNCHED ? CONDITION_ACTIVE : CONDITION_INACTIVE;
}

bool scheduler_is_settled(const struct scheduler *scheduler)
{
    return true;
}

bool scheduler_expects_machines(const struct scheduler *scheduler)
{
    return scheduler->expected != NULL;
}

bool scheduler_is_gathering(const struct scheduler *scheduler, uint64_t now_ms)
{
    return scheduler->expected != NULL;
}

size_t scheduler_voter_count(const struct scheduler *scheduler, size_t *ret_away)
{
    *ret_away = scheduler_problem_count(scheduler, PROBLEM_VOTER_AWAY);
    return 3;
}

bool scheduler_template_is_needed(const struct scheduler *scheduler, const char *template)
{
    return false;
}

const char *scheduler_ports_obstacle(const struct scheduler *scheduler,
                                     const struct registry_machine *machine)
{
    return NULL;
}

bool scheduler_reboot_required(const struct scheduler *scheduler, const char *machine_id)
{
    return false;
}

uint32_t scheduler_routed_ranges(const struct scheduler *scheduler)
{
    return 0;
}

bool scheduler_knows_health(const struct scheduler *scheduler, const char *machine_id)
{
    return scheduler_machine_state(scheduler, machine_id) == MACHINE_READY;
}

int scheduler_recall_reboot(const struct scheduler *scheduler, const struct registry_reboot *reboot)
{
    return 0;
}

const char *scheduler_reboot_reason(const struct scheduler *scheduler, const struct registry_reboot *reboot)
{
    return reboot->reason;
}

/* No unit can move. */
void reboot_predict_stops(const struct scheduler *scheduler, const char *machine_id, struct reboot_stops *ret)
{
    const struct registry_unit *unit;

    *ret = (struct reboot_stops){0};
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, machine_id) {
        GROW(ret->items, ret->capacity, ret->count + 1);
        ret->items[ret->count++] = (struct reboot_stop){unit, (char *)"it cannot move", .is_downtime = true};
    }
}

void reboot_stops_done(struct reboot_stops *stops)
{
    free(stops->items);
}

size_t scheduler_count_missing(const struct scheduler *scheduler, size_t *ret_of)
{
    assert(ret_of == NULL);
    return scheduler->missing != NULL;
}

/* No machine has requested a URL. */
enum urls_health urls_health(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return URLS_HEALTHY;
}

struct url_response urls_best_response(const struct scheduler *scheduler, const struct registry_unit *unit,
                                       const struct published_url *url)
{
    return (struct url_response){.status = URL_STATUS_NONE};
}
