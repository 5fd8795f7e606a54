/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/relaunch/survey.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/agent/jobs/placeholder.h"
#include "fleetd/agent/systemd/call.h"

#define RELATED_MAX 256u

/* The reply to GetAll, besides the numbers of struct related_unit. The texts live as long as the message. */
struct properties {
    const char *load, *active, *sub, *result, *type, *restart;
    int remains, stops_unneeded, condition;
    uint64_t condition_us;
    uint32_t job;
    struct strlist bound, required, conflicts;
};

static void properties_done(struct properties *p)
{
    strlist_done(&p->bound);
    strlist_done(&p->required);
    strlist_done(&p->conflicts);
}

/* Appends to a struct strlist. */
static int read_names(sd_bus_message *m, void *list)
{
    _cleanup_(freep) char **names = NULL;
    int r = sd_bus_message_enter_container(m, 'v', "as");

    if (r > 0)
        r = sd_bus_message_read_strv(m, &names);
    for (size_t i = 0; names != NULL && names[i] != NULL; i++) {
        strlist_add(list, names[i]);
        free(names[i]);
    }
    return r >= 0 ? sd_bus_message_exit_container(m) : r;
}

static int read_properties(sd_bus_message *m, struct related_unit *unit, struct properties *p)
{
    const struct systemd_property properties[] = {
        {"LoadState", &p->load, "s", NULL},
        {"ActiveState", &p->active, "s", NULL},
        {"SubState", &p->sub, "s", NULL},
        {"Result", &p->result, "s", NULL},
        {"Type", &p->type, "s", NULL},
        {"Restart", &p->restart, "s", NULL},
        {"RemainAfterExit", &p->remains, "b", NULL},
        {"StopWhenUnneeded", &p->stops_unneeded, "b", NULL},
        {"ConditionResult", &p->condition, "b", NULL},
        {"ConditionTimestampMonotonic", &p->condition_us, "t", NULL},
        {"Job", &p->job, NULL, systemd_read_job_id},
        {"BindsTo", &p->bound, NULL, read_names},
        {"Requires", &p->required, NULL, read_names},
        {"Requisite", &p->required, NULL, read_names},
        {"Conflicts", &p->conflicts, NULL, read_names},
        {"ConflictedBy", &p->conflicts, NULL, read_names},
        {"NRestarts", &unit->restarts, "u", NULL},
        {"InactiveExitTimestampMonotonic", &unit->began_us, "t", NULL},
        {"ActiveEnterTimestampMonotonic", &unit->entered_us, "t", NULL},
        {"ActiveExitTimestampMonotonic", &unit->left_us, "t", NULL},
        {"ExecMainExitTimestampMonotonic", &unit->exit_us, "t", NULL},
    };

    return systemd_read_properties(m, properties, ARRAY_SIZE(properties));
}

static bool is_on_demand(const struct related_unit *unit, const struct properties *p,
                         const struct local_unit *own)
{
    if (own != NULL && (own->is_job || placeholder_is(own)))
        return true;
    return (streq(p->type, "oneshot") && !p->remains) || p->stops_unneeded ||
           (p->condition_us != 0 && !p->condition) || str_has_suffix(unit->name, ".slice");
}

static void describe(const struct agent *agent, struct related_unit *unit, const struct properties *p)
{
    const struct local_unit *own = agent_find(agent, unit->name);
    static const char *const results[] = {
        [RESULT_SUCCESS] = "success", [RESULT_SIGNAL] = "signal", [RESULT_START_LIMIT] = "start-limit-hit"};
    const int result = STR_INDEX(results, p->result);

    unit->active = active_state_from_string(p->active);
    unit->sub = sub_state_from_string(p->sub);
    unit->result = result >= 0 ? result : RESULT_OTHER;
    unit->has_job = p->job != 0;
    unit->is_on_demand = is_on_demand(unit, p, own);
    unit->is_retried =
        (own == NULL || !own->is_job) && (streq(p->type, "oneshot") || str_has_suffix(unit->name, ".mount"));
    if (own != NULL)
        unit->stopped_us = own->record.relaunch.stopped_us;
    else if (load_state_from_string(p->load) == LOAD_STATE_NOT_FOUND) /* The agent may have removed it. */
        unit->stopped_us = agent->last_stop_us;
}

static void add_unit(struct relaunch_facts *facts, const char *name, enum relation relation)
{
    for (size_t i = 0; i < facts->count; i++)
        if (streq(facts->units[i].name, name))
            return;
    if (facts->count == RELATED_MAX)
        return;
    GROW(facts->units, facts->capacity, facts->count + 1);
    facts->units[facts->count++] = (struct related_unit){.name = xstrdup(name), .relation = relation};
}

/* The lease keeper and the guard of a state directory start with the service, and have rules of their own. */
static void add_units(struct relaunch_facts *facts, const struct strlist *names, enum relation relation)
{
    for (size_t i = 0; i < names->count; i++)
        if (!streq(names->items[i], AGENT_KEEPER_UNIT) && !str_has_prefix(names->items[i], "fleet-state@"))
            add_unit(facts, names->items[i], relation);
}

static systemd_reply on_properties;

static void ask(struct agent *agent, struct local_unit *unit, size_t index)
{
    systemd_send_tagged(agent, systemd_new_get_all(agent, unit->relaunch.survey->units[index].name, ""),
                        on_properties, unit, index);
}

/* A requirement that is down or has a job may have been taken down by its own requirements. */
static void on_properties(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct local_unit *unit = call->units[0];
    struct relaunch_facts *facts = unit->relaunch.survey;
    struct related_unit *related = &facts->units[call->tag];
    _cleanup_(properties_done) struct properties p = {
        .load = "", .result = "success", .type = "", .restart = "no"};
    const enum relation relation = related->relation;

    if (error != NULL || read_properties(m, related, &p) < 0) {
        agent_log(unit->name, LOG_WARNING, "cannot find out why it is down: systemd does not describe %s: %s",
                  related->name, error != NULL ? systemd_error_text(error) : "unreadable reply");
        relaunch_facts_free(TAKE_PTR(unit->relaunch.survey));
        unit->relaunch.due_ms = uv_now(call->agent->loop) + RELAUNCH_PAUSE_MAX_MS;
        agent_unit_set_idle(call->agent, unit);
        return;
    }
    describe(call->agent, related, &p);
    if (relation == RELATION_SELF)
        facts->restarts = !streq(p.restart, "no") && !streq(p.type, "oneshot");
    if (facts->restarts && relation != RELATION_CONFLICT &&
        (related->has_job || !active_state_is_active_or_reloading(related->active))) {
        add_units(facts, &p.bound, RELATION_BOUND);
        add_units(facts, &p.required, RELATION_REQUIRED);
        if (relation == RELATION_SELF)
            add_units(facts, &p.conflicts, RELATION_CONFLICT);
    }
    if (call->tag + 1 < facts->count)
        ask(call->agent, unit, call->tag + 1);
    else
        agent_unit_set_idle(call->agent, unit);
}

void relaunch_survey(struct agent *agent, struct local_unit *unit)
{
    unit->relaunch.step = AGENT_RELAUNCH_NOTHING;
    unit->relaunch.is_outdated = false;
    unit->relaunch.survey = NEW0(struct relaunch_facts);
    add_unit(unit->relaunch.survey, unit->name, RELATION_SELF);
    agent_unit_set_busy(agent, unit, false);
    ask(agent, unit, 0);
}
