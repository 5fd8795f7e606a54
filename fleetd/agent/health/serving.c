/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/health/serving.h"

#include <sys/param.h>

#include "base/alloc.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/health/status.h"

#define INTERVAL_MS  10000u
#define PAUSE_MIN_MS 50u
#define PAUSE_MAX_MS 2000u
#define HURRY_MS     120000u /* For this long, a failed probe is soon repeated: a rollout may wait for it. */
#define NOT_YET_MS   3000u   /* How long a new program may take to listen. */
#define STOPPED_MS   20000u  /* How long a regression must last: a program may reload, or restart. */

#define EARLIER_FAULT "it did not serve at its last probe"

struct serving_unit {
    char hash[UNIT_HASH_SIZE];
    uint64_t asked, run; /* As in the unit's report. */
    struct inspection inspection;
    Fleet__Serving state;
    uint32_t ports; /* Those that have served since its start, and have not stopped for STOPPED_MS. */
    bool is_active, is_in_round;
    bool is_surge; /* It has no local unit, and no report. */
    uint64_t due_ms;
    uint64_t failing_ms; /* Since when it has its kind of fault; 0: it has none. */
};

struct serving {
    struct name_map units; /* struct serving_unit */
    uv_timer_t timer;
    uv_work_t work;
    bool is_working; /* A thread owns 'round'. */
    struct inspection_round round;
};

/* The history outlasts Restart=, a restart of fleetd, and an update that restarts nothing. */
static void save_history(struct agent *agent, struct local_unit *unit, uint64_t ports, bool has_stopped)
{
    if (ports == unit->record.served.ports && has_stopped == unit->record.served.has_stopped)
        return;
    unit->record.served = (struct agent_served){ports, has_stopped};
    agent_unit_save_record(agent, unit);
}

static bool is_current(const struct serving_unit *watched, const struct local_unit *unit)
{
    return revision_has_hash(unit->written, watched->hash) && watched->asked == unit->record.asked;
}

static bool has_same_ports(const struct inspection *before, const struct local_unit *unit)
{
    struct inspection now;

    if (unit->written == NULL)
        return false;
    inspection_init(&now, unit->name, unit->written);
    for (size_t i = 0; i < ANNOUNCED_PORTS_MAX; i++)
        if (now.ports[i].on_host != before->ports[i].on_host || now.ports[i].udp != before->ports[i].udp)
            return false;
    return true;
}

/* Returns whether the unit's report has changed. */
static bool take_result(struct serving_unit *unit, const struct inspection *result, uint64_t now_ms)
{
    const Fleet__Serving before = unit->state;
    const uint32_t ports = unit->ports;
    const bool is_new = !streq(unit->inspection.fault, result->fault);

    unit->due_ms = (now_ms / INTERVAL_MS + 1) * INTERVAL_MS; /* All steady units share a round. */
    /* A unit that serves none of its optional ports has no fault, but its clients prefer other instances. */
    if (result->fault[0] == '\0' &&
        result->awaits_listener) { /* It may never listen, so no rollout waits for it. */
        unit->failing_ms = unit->failing_ms ?: now_ms;
        unit->state = FLEET__SERVING__SERVING_NOT_YET;
    } else if (result->fault[0] == '\0' && (result->optional == 0 || result->serving != 0)) {
        unit->failing_ms = 0;
        unit->state = FLEET__SERVING__SERVING_NO_FAULT;
    } else {
        if (unit->failing_ms == 0 || result->is_regression != unit->inspection.is_regression)
            unit->failing_ms = now_ms;
        if (now_ms - unit->failing_ms >= (result->is_regression ? STOPPED_MS : NOT_YET_MS))
            unit->state =
                result->is_regression ? FLEET__SERVING__SERVING_STOPPED : FLEET__SERVING__SERVING_NOT_YET;
    }
    if (unit->failing_ms != 0 && now_ms - unit->failing_ms < HURRY_MS)
        unit->due_ms = now_ms + MIN(PAUSE_MIN_MS + (now_ms - unit->failing_ms) / 4, PAUSE_MAX_MS);
    unit->ports = result->serving | (unit->state == FLEET__SERVING__SERVING_STOPPED ? 0 : ports);
    unit->inspection = *result;
    return unit->state != before || unit->ports != ports ||
           (is_new && before >= FLEET__SERVING__SERVING_NOT_YET);
}

static void on_timer(uv_timer_t *timer);

static void on_work(uv_work_t *work)
{
    inspection_run(&((struct agent *)work->data)->serving->round);
}

static void on_done(uv_work_t *work, int status)
{
    struct agent *agent = work->data;
    struct serving *serving = agent->serving;

    serving->is_working = false;
    NAME_MAP_FOREACH (const struct inspection, result, &serving->round.units) {
        struct serving_unit *watched = name_map_get(&serving->units, name_map_name(result));
        struct local_unit *unit = agent_find(agent, name_map_name(result));

        if (watched != NULL && watched->is_surge) {
            if (watched->is_in_round)
                take_result(watched, result, uv_now(agent->loop));
        } else if (unit == NULL) {
            name_map_remove(&serving->units, watched);
        } else if (watched != NULL && watched->is_in_round && !agent->closing) {
            if (take_result(watched, result, uv_now(agent->loop)))
                agent_unit_mark_unreported(agent, unit);
            if (is_current(watched, unit))
                save_history(agent, unit, result->passed & ~PROBE_HEALTH,
                             watched->state == FLEET__SERVING__SERVING_STOPPED);
        }
    }
    name_map_done(&serving->round.units, NULL);
    free(serving->round.address);
    if (agent->closing)
        agent_part_closed(agent);
    else
        uv_timer_start(&serving->timer, on_timer, PAUSE_MIN_MS, 0);
}

static void on_timer(uv_timer_t *timer)
{
    struct agent *agent = timer->data;
    struct serving *serving = agent->serving;
    uint64_t next_ms = UINT64_MAX;

    NAME_MAP_FOREACH (struct serving_unit, unit, &serving->units) {
        unit->is_in_round = unit->is_active && unit->due_ms <= uv_now(agent->loop);
        if (unit->is_in_round)
            *NAME_MAP_ENSURE(&serving->round.units, name_map_name(unit), struct inspection) =
                unit->inspection;
        else if (unit->is_active && unit->due_ms < next_ms)
            next_ms = unit->due_ms;
    }
    serving->is_working = name_map_count(&serving->round.units) > 0;
    if (serving->is_working) {
        serving->round.address = xstrdup(agent->own_address(agent->data));
        uv_queue_work(agent->loop, &serving->work, on_work, on_done);
    } else if (next_ms != UINT64_MAX) {
        uv_timer_start(timer, on_timer, next_ms - uv_now(agent->loop), 0);
    }
}

static void begin_probing(struct serving *serving, struct serving_unit *unit)
{
    unit->state = FLEET__SERVING__SERVING_PROBING;
    unit->ports = 0;
    unit->is_in_round = false;
    unit->due_ms = unit->failing_ms = 0;
    if (!serving->is_working)
        uv_timer_start(&serving->timer, on_timer, 0, 0);
}

/* A pod is active before its containers are, so each of them renews the time that the pod has to listen. */
static void renew_pod(struct agent *agent, const struct local_unit *member)
{
    const char *name = unit_file_last(revision_file(member->written), "Install", "WantedBy");
    struct serving_unit *watched = name_map_get(&agent->serving->units, name);
    struct local_unit *pod = agent_find(agent, name);
    uint64_t failing_ms;

    if (pod == NULL || watched == NULL || watched->state == FLEET__SERVING__SERVING_STOPPED)
        return;
    failing_ms = watched->inspection.is_regression ? watched->failing_ms : 0;
    begin_probing(agent->serving, watched);
    watched->failing_ms = failing_ms; /* A container that restarts again and again hides no regression. */
    agent_unit_mark_unreported(agent, pod);
}

static bool is_probed(const struct local_unit *unit)
{
    return revision_contains(unit->written, "Announce") || revision_contains(unit->written, HEALTH_COMMAND) ||
           container_is_unit(unit->written);
}

void serving_review(struct agent *agent, struct local_unit *unit)
{
    const bool is_active = active_state_is_active_or_reloading(unit->state.active) && !unit->record.restart &&
                           !agent_unit_is_foreign(unit);
    struct serving *serving = agent->serving;
    struct serving_unit *watched;
    struct agent_served before = {0}; /* Of a process that has run before this watch. */

    if (serving == NULL)
        return;
    watched = name_map_get(&serving->units, unit->name);
    if (watched != NULL && !is_current(watched, unit)) {
        if (!has_same_ports(&watched->inspection, unit))
            save_history(agent, unit, 0, false);
        name_map_remove(&serving->units, TAKE_PTR(watched));
    }
    if (watched == NULL) {
        if (!is_active || !is_probed(unit))
            return;
        watched = NAME_MAP_ENSURE(&serving->units, unit->name, struct serving_unit);
        memcpy(watched->hash, unit->written->hash, sizeof watched->hash);
        watched->asked = unit->record.asked;
        before = unit->record.served;
    }
    if (is_active && (!watched->is_active || watched->run != unit->state.run)) {
        inspection_init(&watched->inspection, unit->name, unit->written);
        watched->inspection.passed |= unit->record.served.ports; /* These must serve again. */
        begin_probing(serving, watched);
        watched->ports = before.has_stopped ? 0 : (uint32_t)before.ports;
        if (watched->inspection.is_container)
            renew_pod(agent, unit);
    }
    if (before.has_stopped) { /* It gets no clients until a probe passes. */
        watched->state = FLEET__SERVING__SERVING_STOPPED;
        watched->inspection.is_regression = true;
        snprintf(watched->inspection.fault, sizeof watched->inspection.fault, EARLIER_FAULT);
    }
    watched->is_active = is_active;
    watched->run = unit->state.run;
}

void serving_fill_report(const struct agent *agent, Fleet__UnitReport *report)
{
    struct serving_unit *unit =
        agent->serving != NULL ? name_map_get(&agent->serving->units, report->name) : NULL;
    const struct local_unit *local = agent_find(agent, report->name);

    if (unit != NULL && unit->is_active) {
        report->serving = unit->state;
        report->serving_ports = unit->ports;
        report->serving_fault = unit->state >= FLEET__SERVING__SERVING_NOT_YET ? unit->inspection.fault : "";
    } else if (unit == NULL && local != NULL && local->record.served.has_stopped && is_probed(local)) {
        report->serving = FLEET__SERVING__SERVING_STOPPED; /* A full report may precede the first review. */
        report->serving_fault = EARLIER_FAULT;
    }
}

uint32_t serving_ports(const struct agent *agent, const char *name, const char **ret_fault)
{
    const struct serving_unit *unit =
        agent->serving != NULL ? name_map_get(&agent->serving->units, name) : NULL;
    const struct local_unit *local = agent_find(agent, name);

    if (ret_fault != NULL)
        *ret_fault =
            unit != NULL && unit->state >= FLEET__SERVING__SERVING_NOT_YET ? unit->inspection.fault : "";
    if (unit == NULL || !unit->is_active || (local != NULL && unit->run != local->state.run))
        return 0;
    return unit->ports;
}

void serving_add_surge(struct agent *agent, const char *helper, const struct inspection *inspection)
{
    struct serving_unit *unit;

    if (agent->serving == NULL || name_map_get(&agent->serving->units, helper) != NULL)
        return;
    unit = NAME_MAP_ENSURE(&agent->serving->units, helper, struct serving_unit);
    *unit = (struct serving_unit){.inspection = *inspection, .is_active = true, .is_surge = true};
    begin_probing(agent->serving, unit);
}

void serving_remove_surge(struct agent *agent, const char *helper)
{
    if (agent->serving != NULL)
        name_map_remove(&agent->serving->units, name_map_get(&agent->serving->units, helper));
}

void serving_start(struct agent *agent, const struct agent_config *config)
{
    if (config->own_address == NULL)
        return;
    agent->serving = NEW0(struct serving);
    uv_timer_init(agent->loop, &agent->serving->timer);
    agent->serving->timer.data = agent->serving->work.data = agent;
}

int serving_close(struct agent *agent)
{
    if (agent->serving == NULL)
        return 0;
    agent->serving->round.is_cancelled = true;
    uv_close((uv_handle_t *)&agent->serving->timer, agent_handle_closed);
    return 1 + agent->serving->is_working;
}

void serving_free(struct agent *agent)
{
    if (agent->serving != NULL)
        name_map_done(&agent->serving->units, NULL);
    free(agent->serving);
}
