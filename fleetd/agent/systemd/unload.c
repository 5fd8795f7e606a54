/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/systemd/unload.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "fleetd/agent/files/host_unit.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/systemd/call.h"
#include "units/name.h"
#include "units/requirements.h"

/* ---- questions about a unit ---- */

/* A property of a unit, and the values that it may have: patterns for a text or each item of a list. A number
 * or a truth value must be 0. */
struct question {
    bool of_service; /* The property belongs to services, not to all units. */
    const char *property, *type, *allowed[6];
};

/* What a service refers to by default. */
#define DEFAULTS "*.target", "*.mount", "system.slice", "system-*.slice", "-.slice"

static const struct question running_questions[] = {
    {false, "RequiredBy", "as", {0}},
    {false, "RequisiteOf", "as", {0}},
    {false, "BoundBy", "as", {0}},
    {false, "UpheldBy", "as", {0}},
    {false, "WantedBy", "as", {0}},
    {false, "ConsistsOf", "as", {0}},
    {false, "TriggeredBy", "as", {0}},
    {false, "PropagatesStopTo", "as", {0}},
    {false, "OnSuccess", "as", {0}},
    {false, "Before", "as", {"shutdown.target"}},
    /* A wanted or required unit with StopWhenUnneeded=yes would stop, too. */
    {false, "Wants", "as", {DEFAULTS}},
    {false, "Requires", "as", {DEFAULTS}},
    {true, "NFileDescriptorStore", "u", {0}},
    {true, "RuntimeDirectoryPreserve", "s", {"no", "yes"}},
};

static const struct question content_questions[] = {
    {false, "LoadState", "s", {"loaded"}},
    {false, "Requires", "as", {"sysinit.target", "*.mount", "system.slice", "system-*.slice", "-.slice"}},
    {false, "BindsTo", "as", {0}},
    {false, "Requisite", "as", {0}},
    {false, "RefuseManualStart", "b", {0}},
    /* A oneshot that has ended looks like one that was not started: a new fleetd would run it again. */
    {true, "Type", "s", {"simple", "exec", "forking", "notify*", "idle"}},
};

static bool is_allowed(const struct question *question, const char *text)
{
    for (size_t i = 0; i < ARRAY_SIZE(question->allowed) && question->allowed[i] != NULL; i++)
        if (requirements_glob(question->allowed[i], text))
            return true;
    return false;
}

static bool answer_is_good(const struct question *question, sd_bus_message *m)
{
    uint32_t number = 1; /* Also large enough for a truth value. */
    const char *text;
    int r;

    if (streq(question->type, "s"))
        return sd_bus_message_read(m, "v", "s", &text) >= 0 && is_allowed(question, text);
    if (!streq(question->type, "as"))
        return sd_bus_message_read(m, "v", question->type, &number) >= 0 && number == 0;
    if (sd_bus_message_enter_container(m, 'v', "as") < 0 || sd_bus_message_enter_container(m, 'a', "s") < 0)
        return false;
    while ((r = sd_bus_message_read(m, "s", &text)) > 0)
        if (!is_allowed(question, text))
            return false;
    return r == 0;
}

/* Asks all questions at once, each with its index as the tag. systemd answers them in their order. */
static void ask(struct agent *agent, const char *name, const struct question *questions, size_t count,
                systemd_reply *reply, struct local_unit *unit)
{
    for (size_t i = 0; i < count; i++)
        systemd_send_tagged(agent,
                            questions[i].of_service
                                ? systemd_new_get_service(agent, name, questions[i].property)
                                : systemd_new_get(agent, name, questions[i].property),
                            reply, unit, i);
}

/* ---- the new content ---- */

static void on_content_answer(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent_trial *trial = &call->agent->trial;

    if (error != NULL || !answer_is_good(&content_questions[call->tag], m))
        trial->good = false;
}

char *systemd_trial_name(const char *unit)
{
    struct unit_name_parts parts;

    if (unit_name_split(unit, &parts) < 0)
        return NULL;
    return xasprintf(UNIT_NAME_TRIAL "%.*s%s",
                     (int)(parts.instance_size > 0 ? parts.instance_size : parts.name_size),
                     parts.instance_size > 0 ? parts.instance : unit, strrchr(unit, '.'));
}

/* Has systemd load the unit's content as an instance of the trial's template. The answers arrive before those
 * for the unit. */
static bool try_content(struct agent *agent, const struct local_unit *unit)
{
    struct agent_trial *trial = &agent->trial;
    _cleanup_(freep) char *name = systemd_trial_name(unit->name);

    if (name == NULL || agent_files_overwrite(agent->links, UNIT_NAME_TRIAL ".service", unit->written->text,
                                              unit->written->size) < 0)
        return false;
    *trial = (struct agent_trial){.good = true};
    snprintf(trial->hash, sizeof trial->hash, "%s", revision_hash(unit->written));
    ask(agent, name, content_questions, ARRAY_SIZE(content_questions), on_content_answer, NULL);
    return true;
}

/* ---- the unit ---- */

/* The last answer. */
static void on_run(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent_trial *trial = &call->agent->trial;
    struct local_unit *unit = call->units[0];

    agent_unit_set_idle(call->agent, unit);
    unit->job.ending_generation = unit->generation;
    unit->job.ending_invocation[0] = '\0';
    if (error == NULL)
        systemd_read_invocation(m, unit->job.ending_invocation);
    unit->unload = unit->unload == UNLOAD_EXAMINING && trial->good && unit->job.ending_invocation[0] != '\0'
                       ? UNLOAD_ALLOWED
                       : UNLOAD_REJECTED;
    if (--trial->users > 0)
        return;
    /* The file is only needed for the trial. An empty one is a mask (systemd.unit(5)). */
    agent_files_overwrite(call->agent->links, UNIT_NAME_TRIAL ".service", "", 0);
    if (!trial->good) /* Not kept: systemd may have missed the first file, which was new to its directory. */
        trial->hash[0] = '\0';
}

static void on_unit_answer(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct local_unit *unit = call->units[0];

    if (error != NULL || !answer_is_good(&running_questions[call->tag], m))
        unit->unload = UNLOAD_REJECTING;
}

void systemd_examine_unit(struct agent *agent, struct local_unit *unit)
{
    struct agent_trial *trial = &agent->trial;
    bool is_tried = revision_has_hash(unit->written, trial->hash);

    if (trial->users > 0 && !is_tried)
        return; /* One content at a time. The unit stays dirty until a call has ended. */
    /* The system bus would refuse so many calls. */
    if (!agent->direct || agent->links == NULL || !str_has_suffix(unit->name, ".service") ||
        unit->file.install != AGENT_INSTALL_NONE || /* Others refer to it, perhaps by another name. */
        !host_unit_is_alone(agent->links, agent->directory, unit->name, agent->user) ||
        (!is_tried && !try_content(agent, unit))) {
        unit->unload = UNLOAD_REJECTED;
        return;
    }
    trial->users++;
    unit->unload = UNLOAD_EXAMINING;
    agent_unit_set_busy(agent, unit, true);
    ask(agent, unit->name, running_questions, ARRAY_SIZE(running_questions), on_unit_answer, unit);
    systemd_send(agent, systemd_new_get(agent, unit->name, "InvocationID"), on_run, &unit, 1);
}

/* ---- the stop ---- */

static void on_unloading(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent *agent = call->agent;
    struct local_unit *unit = call->units[0];
    const char *path;

    agent_unit_set_idle(agent, unit);
    if (error != NULL || sd_bus_message_read(m, "o", &path) < 0) {
        unit->unload = UNLOAD_REJECTED;
        unit->record.halfway = false;
        unit->record.restarting = 0;
        agent_unit_save_record(agent, unit);
        return;
    }
    unit->job.type = AGENT_JOB_STOP;
    unit->job.id = systemd_job_id(path);
    unit->link.stale = AGENT_STALE_UNKNOWN;
}

void systemd_unload_unit(struct agent *agent, struct local_unit *unit)
{
    unit->unload = UNLOAD_UNEXAMINED;
    unit->record.halfway = true;
    unit->record.start_sent = false;
    unit->record.restarting = unit->job.ending_generation;
    memcpy(unit->record.invocation, unit->job.ending_invocation, sizeof unit->record.invocation);
    agent_unit_save_record(agent, unit);
    agent_records_flush(&agent->records);
    agent_unit_set_busy(agent, unit, false);
    agent_log(unit->name, LOG_INFO, "stopping, to start its new revision");
    systemd_send(agent, systemd_new_job(agent, "StopUnit", unit->name), on_unloading, &unit, 1);
}

static bool awaits_reload(const struct agent *agent, const struct local_unit *unit)
{
    return agent->reload_asked && unit->work.busy && unit->link.stale == AGENT_STALE_YES;
}

/* fleetd exits without the reply to its pending daemon-reload, which may fail. So fleetd calls Reload()
 * again, and waits for the result. */
static bool confirm_reload(struct agent *agent)
{
    for (const struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        if (unit->record.halfway && awaits_reload(agent, unit))
            return systemd_send_and_wait(agent, systemd_new_call(agent, "Reload", "")) >= 0;
    return false;
}

/* Returns the method that starts the unit, and records whether the next fleetd may leave that run alone. */
static const char *prepare_last_start(struct agent *agent, struct local_unit *unit, bool has_reloaded)
{
    const bool is_loaded = unit->link.stale == AGENT_STALE_NO;

    if (unit->record.start_sent || (is_loaded && agent_unit_is_up(unit)))
        return "StartUnit";
    if (!is_loaded && (agent_unit_is_up(unit) || !has_reloaded || !awaits_reload(agent, unit))) {
        agent_unit_distrust_runs(agent, unit); /* systemd may still have the older content. */
        return "StartUnit";
    }
    unit->record.start_sent = true;
    agent_unit_save_record(agent, unit);
    /* An operator or another unit may have started the old revision before the daemon-reload. */
    return is_loaded ? "StartUnit" : "RestartUnit";
}

void systemd_start_halfway(struct agent *agent)
{
    const bool has_reloaded = agent->attached && confirm_reload(agent);

    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next) {
        const char *method;

        if (!agent->attached || !unit->record.halfway || unit->stop_ms > 0 || unit->dropin.stop_ms > 0)
            continue; /* Meanwhile the unit may need a lease: then the next fleetd starts it under that. */
        method = prepare_last_start(agent, unit, has_reloaded);
        unit->job.generation = unit->record.restarting;
        systemd_send(agent, systemd_new_job(agent, method, unit->name), systemd_ignore_reply, NULL, 0);
    }
}
