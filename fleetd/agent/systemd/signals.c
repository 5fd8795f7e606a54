/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/systemd/signals.h"

#include <endian.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "base/times.h"
#include "base/utf8.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/files/edited_files.h"
#include "fleetd/agent/health/status.h"
#include "fleetd/agent/jobs/recorder.h"
#include "fleetd/agent/jobs/systemd_runs.h"
#include "fleetd/agent/jobs/timers.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/relaunch/relaunch.h"
#include "fleetd/agent/systemd/call.h"
#include "fleetd/agent/systemd/exit_cause.h"
#include "fleetd/agent/systemd/failure_reason.h"
#include "fleetd/agent/systemd/jobs.h"

#define EXIT_EXEC 203 /* Of systemd.exec(5). */
#define UNIT_PATH "/org/freedesktop/systemd1/unit"

/* On a message bus any process may send signals. */
static bool is_from_systemd(const struct agent *agent, sd_bus_message *m)
{
    const char *sender = sd_bus_message_get_sender(m);

    return agent->direct || (agent->owner != NULL && sender != NULL && streq(sender, agent->owner));
}

/* The error for the result of a start job (org.freedesktop.systemd1(5)). The caller owns it. */
static char *start_error(const char *result)
{
    static const struct {
        const char *result, *text;
    } map[] = {
        {"assert", "an Assert...= of its unit file is not met on this host"},
        {"canceled", "start was canceled by a stop"},
        {"dependency", "a unit that it requires did not start"},
        {"failed", "start failed"},
        {"timeout", "start timed out"},
        {"unsupported", "systemd on this host does not support this type of unit"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(map); i++)
        if (streq(result, map[i].result))
            return xstrdup(map[i].text);
    return xasprintf("start job ended with the result '%s'", result);
}

#define ASSERTIONS_TEXT_MAX 400

/* Takes over 'error', and appends the unit's assertions: systemd does not log which one has failed. */
static char *with_assertions(const struct local_unit *unit, char *error)
{
    const struct unit_file *file = revision_file(unit->written);
    struct strbuf text = {0};
    const char *separator = ": ";

    if (file == NULL)
        return error;
    strbuf_add(&text, error);
    free(error);
    for (size_t i = 0; i < file->count && text.size < ASSERTIONS_TEXT_MAX; i++)
        if (str_has_prefix(file->options[i].name, "Assert")) {
            strbuf_addf(&text, "%s%s=%.*s", separator, file->options[i].name, ASSERTIONS_TEXT_MAX,
                        file->options[i].value);
            separator = " or ";
        }
    return strbuf_take(&text);
}

static void start_job_removed(struct agent *agent, struct local_unit *unit, const char *result)
{
    _cleanup_(freep) char *error = NULL;

    /* The job of a loaded unit is that of its timer, for example. It carries out no generation. */
    if (!unit->record.launched && unit->record.generation > unit->job.accepted_generation)
        return;
    if (!streq(result, "done")) {
        const char *keeper = streq(result, "dependency") ? agent_lease_keeper_error(agent, unit) : NULL;

        error = keeper != NULL ? xstrdup(keeper) : start_error(result);
        if (streq(result, "assert"))
            error = with_assertions(unit, error);
        agent_log(unit->name, LOG_WARNING, "%s", error);
        agent_unit_set_error(agent, unit, error);
        if (streq(result, "failed"))
            unit->error.kind = AGENT_ERROR_UNEXPLAINED;
        if (streq(result, "failed") || streq(result, "timeout"))
            failure_reason_ask(agent, unit, unit->job.asked_us);
    } else if (streq(unit->record.result, "timeout")) { /* The start was late (containers/late_start.h). */
        agent_unit_set_error(agent, unit, NULL);
    }
    if (!unit->job.signalled) /* The unit was active already, so no signal had its states. */
        unit->state.known = false;
    agent_unit_set_result(agent, unit, unit->job.accepted_generation, result);
}

static void set_queued(struct agent *agent, struct local_unit *unit, bool has_job)
{
    const bool is_queued = has_job && unit->state.active == ACTIVE_STATE_INACTIVE;

    unit->job.has_other = has_job;
    if (unit->job.is_queued != is_queued)
        agent_unit_mark_unreported(agent, unit);
    unit->job.is_queued = is_queued;
}

static int on_job_removed(sd_bus_message *m, void *data, sd_bus_error *ret_error)
{
    struct agent *agent = data;
    const char *path, *name, *result;
    struct local_unit *unit;
    enum agent_job job;
    uint32_t id;

    if (!is_from_systemd(agent, m) || sd_bus_message_read(m, "uoss", &id, &path, &name, &result) < 0)
        return 0;
    unit = agent_find(agent, name);
    if (unit == NULL) {
        agent_templates_job_removed(agent, name);
        recorder_job_removed(agent, name);
        helpers_job_removed(agent, name, id, result);
    } else if (!agent_unit_is_foreign(unit)) {
        set_queued(agent, unit, false);
        unit->outside.is_stopping = false;
        systemd_runs_job_removed(agent, unit, result);
        relaunch_note_job(agent, unit, result);
    }
    if (unit == NULL || agent_unit_is_foreign(unit) || unit->job.type == AGENT_JOB_NONE || unit->job.id != id)
        return 0;
    job = unit->job.type;
    unit->job.type = AGENT_JOB_NONE;
    unit->job.id = 0;
    if (unit->work.busy && streq(result, "canceled"))
        ; /* The agent's next job has replaced it. */
    else if (job == AGENT_JOB_START)
        start_job_removed(agent, unit, result);
    else if (!streq(result, "done") && !unit->record.halfway)
        agent_unit_fail(agent, unit, "stop", result);
    agent_unit_mark_dirty(agent, unit);
    return 0;
}

/* The properties of a unit in PropertiesChanged; NULL or 0 if they have not changed. Valid as long as the
 * message. */
struct changes {
    const char *active, *sub;
    enum active_state state;                /* Parsed from 'active'. */
    char invocation[AGENT_INVOCATION_SIZE]; /* Another one for each start of the unit. */
    uint64_t begin_us;     /* When the unit has left the state "inactive", by the wall clock. */
    uint64_t up_us;        /* The same by CLOCK_MONOTONIC. */
    uint32_t job;          /* The id of the unit's job. */
    int condition;         /* Whether the unit's conditions were met. */
    uint64_t condition_us; /* When they were tested; 0: never. */
};

/* Returns false if the message could not be read to its end. */
static bool read_changes(sd_bus_message *m, struct changes *ret)
{
    const struct systemd_property properties[] = {
        {"ActiveState", &ret->active, "s", NULL},
        {"SubState", &ret->sub, "s", NULL},
        {"InvocationID", ret->invocation, NULL, systemd_read_invocation},
        {"InactiveExitTimestamp", &ret->begin_us, "t", NULL},
        {"InactiveExitTimestampMonotonic", &ret->up_us, "t", NULL},
        {"Job", &ret->job, NULL, systemd_read_job_id},
        {"ConditionResult", &ret->condition, "b", NULL},
        {"ConditionTimestampMonotonic", &ret->condition_us, "t", NULL},
    };

    *ret = (struct changes){0};
    return systemd_read_properties(m, properties, ARRAY_SIZE(properties)) >= 0;
}

/* Records that systemd has skipped a start because a condition was not met: the job is "done", and nothing
 * runs. systemd unloads such a unit at once, so only this signal has the result. */
static void note_conditions(struct agent *agent, struct local_unit *unit, const struct changes *c)
{
    bool skipped = c->state == ACTIVE_STATE_INACTIVE && !c->condition;

    if (c->condition_us == 0 || skipped == unit->record.skipped || (skipped && !unit->record.launched))
        return;
    agent_unit_set_skipped(agent, unit, skipped);
    agent_unit_save_record(agent, unit);
}

/* Podman ends a container with signals, and systemd sees an exit status of 137 or 143. SuccessExitStatus=
 * cannot excuse those: the same ones follow a failed health check. But only a stop runs ExecStop= first. */
static void excuse_container_stop(struct agent *agent, struct local_unit *unit, struct changes *c)
{
    if (c->active == NULL || c->sub == NULL)
        return;
    if (sub_state_from_string(c->sub) == SUB_STATE_STOP)
        unit->exit.ran_exec_stop = true;
    else if (c->state != ACTIVE_STATE_DEACTIVATING && c->state != ACTIVE_STATE_FAILED)
        unit->exit.ran_exec_stop = false;
    if (c->state != ACTIVE_STATE_FAILED || !unit->exit.ran_exec_stop ||
        (unit->exit.status != 128 + SIGKILL && unit->exit.status != 128 + SIGTERM) ||
        !container_is_unit(unit->written))
        return;
    /* The keeper may have killed "podman rm" since. systemd may announce the failure twice. */
    unit->exit.needs_cleanup |= unit->dropin.stop_ms > 0 && unit->state.active != ACTIVE_STATE_INACTIVE;
    systemd_reset_failed(agent, unit->name);
    c->state = ACTIVE_STATE_INACTIVE;
    c->active = "inactive";
    c->sub = "dead";
}

/* systemd announces the InvocationID of a start while the unit still has its old state. Together they would
 * say that the new run has failed. The next signal repeats the id. */
static bool is_run_ahead_of_state(const struct local_unit *unit, const struct changes *c)
{
    return c->sub != NULL && streq(c->sub, unit->state.sub_word) &&
           (unit->state.sub == SUB_STATE_FAILED || sub_state_is_auto_restart(unit->state.sub));
}

/* The first bytes of an InvocationID; 0 for "". */
static uint64_t first_bytes(const char *invocation)
{
    char digits[2 * sizeof(uint64_t) + 1] = "";

    memcpy(digits, invocation, sizeof digits - 1);
    return htobe64(strtoull(digits, NULL, 16));
}

/* A restart is one job that stops a run and begins the next. It can take the place of the agent's start job,
 * which lasts for the whole run of a oneshot. */
static void note_outside_restart(struct local_unit *unit, const struct changes *c, uint64_t run)
{
    struct unit_outside *outside = &unit->outside;

    if ((!unit->work.busy && unit->job.type != AGENT_JOB_START) ||
        (c->state == ACTIVE_STATE_ACTIVATING && unit->state.active != ACTIVE_STATE_ACTIVATING))
        outside->is_own_start = false;
    if (outside->is_own_start || sub_state_is_auto_restart(unit->state.sub)) {
        outside->is_stopping = false;
    } else if (c->state == ACTIVE_STATE_DEACTIVATING) {
        outside->is_stopping = c->job != 0;
    } else if (outside->is_stopping && run != 0 && run != unit->state.run) {
        outside->is_stopping = false;
        outside->run = run;
        agent_log(unit->name, LOG_NOTICE, "systemd restarts it, and fleet has not asked for that");
    }
}

/* Reads PropertiesChanged up to the properties. Returns the unit's name, which the caller owns; "" if the
 * signal must be ignored. */
static char *read_subject(const struct agent *agent, sd_bus_message *m)
{
    char *name;

    if (!is_from_systemd(agent, m) || sd_bus_message_skip(m, "s") < 0 ||
        sd_bus_path_decode(sd_bus_message_get_path(m), UNIT_PATH, &name) <= 0)
        return xstrdup("");
    return name;
}

/* The cluster's unit of this name, unless systemd has the host's own; or NULL. */
static struct local_unit *find_own(const struct agent *agent, const char *name)
{
    struct local_unit *unit = agent_find(agent, name);

    return unit != NULL && !agent_unit_is_foreign(unit) ? unit : NULL;
}

/* A unit that is not the cluster's may be a helper, or a requirement. */
static void note_host_unit(struct agent *agent, const char *name, sd_bus_message *m)
{
    struct changes c;

    if ((agent->helpers.all == NULL && !name_set_has(&agent->awaited, name)) || !read_changes(m, &c) ||
        c.active == NULL)
        return;
    helpers_note_state(agent, name, c.active);
    if (active_state_from_string(c.active) == ACTIVE_STATE_ACTIVE)
        relaunch_note_active(agent, name);
}

static int on_properties(sd_bus_message *m, void *data, sd_bus_error *ret_error)
{
    _cleanup_(freep) char *name = read_subject(data, m);
    struct agent *agent = data;
    const bool is_keeper = streq(name, AGENT_KEEPER_UNIT);
    struct local_unit *unit = is_keeper ? NULL : agent_find(agent, name);
    struct changes c;
    uint64_t run;
    bool whole;

    if (!is_keeper && unit == NULL)
        note_host_unit(agent, name, m);
    if (!is_keeper && (unit == NULL || agent_unit_is_foreign(unit)))
        return 0;
    whole = read_changes(m, &c);
    c.state = active_state_from_string(c.active);
    if (is_keeper) {
        agent_lease_set_keeper_state(agent, c.state);
        return 0;
    }
    excuse_container_stop(agent, unit, &c);
    run = is_run_ahead_of_state(unit, &c) ? 0 : first_bytes(c.invocation);
    note_outside_restart(unit, &c, run);
    agent_edit_note_start(agent, unit, c.state);
    agent_unit_set_states(agent, unit, NULL, c.active, c.sub);
    if (c.active != NULL)
        set_queued(agent, unit,
                   active_state_is_down(c.state) && c.job != 0 && unit->job.type == AGENT_JOB_NONE &&
                       !unit->work.busy);
    if (run != 0 && run != unit->state.run) {
        unit->state.run = run;
        agent_unit_mark_unreported(agent, unit);
    }
    if (unit->watch != NULL) {
        if (c.job != 0)
            systemd_runs_note_job(unit);
        systemd_runs_note_states(agent, unit, c.invocation, c.begin_us / 1000);
        systemd_adopt_restart(agent, unit, c.invocation);
    }
    note_conditions(agent, unit, &c);
    if (c.active != NULL) {
        agent_unit_check_recovery(agent, unit);
        relaunch_note_states(agent, unit, c.up_us, c.job != 0);
    }
    if (whole)
        unit->job.signalled = true;
    agent_unit_mark_dirty(agent, unit);
    return 0;
}

static int on_timer(sd_bus_message *m, void *data, sd_bus_error *ret_error)
{
    _cleanup_(freep) char *name = read_subject(data, m);
    struct local_unit *unit = find_own(data, name);
    uint64_t last_us = 0; /* 0: the timer has not run since it was started. */

    if (unit == NULL)
        return 0;
    systemd_read_properties(m, &(struct systemd_property){"LastTriggerUSec", &last_us, "t", NULL}, 1);
    agent_timer_triggered(data, unit, last_us);
    return 0;
}

/* The properties of a service in PropertiesChanged or GetAll. Valid as long as the message. */
struct service_changes {
    const char *id;          /* Only from GetAll. */
    uint32_t restarts;       /* UINT32_MAX: the signal does not have it. */
    const char *result;      /* NULL: the signal does not have it. */
    const char *status_text; /* The same. */
    int code, status;        /* Of the main process, as in waitid(2); 0: it has not ended. */
    uint64_t exit_us;
};

static void read_service_changes(sd_bus_message *m, struct service_changes *ret)
{
    const struct systemd_property properties[] = {
        {"Id", &ret->id, "s", NULL},
        {"NRestarts", &ret->restarts, "u", NULL},
        {"Result", &ret->result, "s", NULL},
        {"StatusText", &ret->status_text, "s", NULL},
        {"ExecMainCode", &ret->code, "i", NULL},
        {"ExecMainStatus", &ret->status, "i", NULL},
        {"ExecMainExitTimestampMonotonic", &ret->exit_us, "t", NULL},
    };

    *ret = (struct service_changes){.restarts = UINT32_MAX};
    systemd_read_properties(m, properties, ARRAY_SIZE(properties));
}

/* Whether the start of the present run has timed out in the checker, which is the last ExecStartPost=. */
static bool has_missed_readiness(struct local_unit *unit)
{
    if (unit->state.sub == SUB_STATE_START_POST && revision_contains(unit->written, HEALTH_COMMAND))
        unit->exit.unready_run = unit->state.run;
    return unit->state.run != 0 && unit->exit.unready_run == unit->state.run;
}

/* Whether the result says no more than the exit status or the signal. */
static bool is_obvious(const char *result)
{
    static const char *const obvious[] = {"success", "exit-code", "signal", "core-dump"};

    return STR_INDEX(obvious, result) >= 0;
}

/* The caller owns the text. */
static char *describe_exit(struct local_unit *unit, const struct service_changes *c)
{
    struct strbuf text = {0};

    if (streq(c->result, "watchdog") && c->status_text != NULL &&
        str_has_prefix(c->status_text, HEALTH_FAILED_STATUS)) {
        _cleanup_(freep) char *why =
            utf8_plain(c->status_text + strlen(HEALTH_FAILED_STATUS), HEALTH_REASON_MAX);

        return xasprintf("a failed health check: %s", why);
    }
    if (streq(c->result, "timeout") && has_missed_readiness(unit))
        return xstrdup("no passed health check within TimeoutStartSec=");
    if (c->code == CLD_EXITED && (c->status != 0 || streq(c->result, "success")))
        strbuf_addf(&text, "exit status %d%s", c->status,
                    c->status == EXIT_EXEC ? ", as if its program is missing" : "");
    else if ((c->code == CLD_KILLED || c->code == CLD_DUMPED) && sigabbrev_np(c->status) != NULL)
        strbuf_addf(&text, "signal %s", sigabbrev_np(c->status));
    if (text.size == 0 || !is_obvious(c->result))
        strbuf_addf(&text, "%sresult %.24s", text.size > 0 ? ", " : "", c->result);
    return strbuf_take(&text);
}

/* systemd forgets how a process has ended when it restarts the service. It sends this signal before the one
 * with the unit's new state, which causes the report. */
static void note_exit(struct agent *agent, struct local_unit *unit, const struct service_changes *c)
{
    if (c->result == NULL || (c->code == 0 && streq(c->result, "success")))
        return;
    exit_cause_find(agent, unit, &(struct service_exit){c->result, c->code, c->status, c->exit_us});
    unit->exit.status = c->code == CLD_EXITED && is_obvious(c->result) ? c->status : 0;
    free(unit->exit.text);
    unit->exit.text = describe_exit(unit, c);
}

static int on_service(sd_bus_message *m, void *data, sd_bus_error *ret_error)
{
    struct agent *agent = data;
    _cleanup_(freep) char *name = read_subject(data, m);
    struct local_unit *unit = find_own(agent, name);
    struct service_changes c;

    if (unit == NULL && !streq(name, AGENT_KEEPER_UNIT))
        return 0;
    read_service_changes(m, &c);
    if (unit == NULL) {
        agent_lease_set_keeper_result(agent, c.result);
        return 0;
    }
    note_exit(agent, unit, &c);
    if (c.restarts == UINT32_MAX || c.restarts == unit->record.restarts)
        return 0;
    /* In other states the number is from before the agent began, or was reset. */
    if (c.restarts > unit->record.restarts && sub_state_is_auto_restart(unit->state.sub)) {
        unit->record.restarted_wall_ms = wall_ms();
        agent->restart_count++;
    }
    unit->record.restarts = c.restarts;
    agent_unit_save_record(agent, unit);
    agent_unit_mark_unreported(agent, unit);
    return 0;
}

static void on_recalled(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct service_changes c;
    struct local_unit *unit;

    if (error != NULL)
        return;
    read_service_changes(m, &c);
    unit = c.id != NULL ? find_own(call->agent, c.id) : NULL;
    if (unit == NULL)
        return;
    note_exit(call->agent, unit, &c);
    agent_unit_mark_unreported(call->agent, unit);
}

void systemd_recall_exit(struct agent *agent, const struct local_unit *unit)
{
    if (unit->exit.text == NULL && str_has_suffix(unit->name, ".service") &&
        (unit->state.sub == SUB_STATE_FAILED || unit->state.sub == SUB_STATE_AUTO_RESTART))
        systemd_send(agent, systemd_new_get_all(agent, unit->name, ""), on_recalled, NULL, 0);
}

/* systemd unloads stopped units, and during a reload all units for a moment. A failed unit that is
 * unloaded at once (CollectMode=inactive-or-failed) has still failed. */
static int on_unit_removed(sd_bus_message *m, void *data, sd_bus_error *ret_error)
{
    struct agent *agent = data;
    const char *name, *path;
    struct local_unit *unit;

    if (!is_from_systemd(agent, m) || agent->reloading || sd_bus_message_read(m, "so", &name, &path) < 0)
        return 0;
    unit = agent_find(agent, name);
    if (unit == NULL || agent_unit_is_foreign(unit) || !unit->state.known ||
        unit->state.active == ACTIVE_STATE_FAILED)
        return 0;
    agent_unit_set_inactive(agent, unit);
    agent_unit_mark_dirty(agent, unit);
    return 0;
}

/* After a reload, whoever asked for it, units may be loaded from other files: asks for all states, in one
 * call. */
static int on_reloading(sd_bus_message *m, void *data, sd_bus_error *ret_error)
{
    struct agent *agent = data;
    int reloading;

    if (!is_from_systemd(agent, m) || sd_bus_message_read(m, "b", &reloading) < 0)
        return 0;
    agent->reloading = reloading;
    if (!reloading)
        agent_check_all(agent);
    return 0;
}

/* On a message bus this means that systemd has executed itself again. */
static int on_owner_changed(sd_bus_message *m, void *data, sd_bus_error *ret_error)
{
    struct agent *agent = data;

    bus_fail(agent->bus, "systemd has left the bus");
    return 0;
}

int systemd_signals_match(struct agent *agent, sd_bus *sd)
{
    static const struct {
        const char *rule; /* On a message bus the sender is added. */
        sd_bus_message_handler_t handler;
    } rules[] = {
        {"interface='" SYSTEMD ".Manager',member='JobRemoved'", on_job_removed},
        {"interface='" SYSTEMD ".Manager',member='UnitRemoved'", on_unit_removed},
        {"interface='" SYSTEMD ".Manager',member='Reloading'", on_reloading},
        {"interface='org.freedesktop.DBus.Properties',member='PropertiesChanged',path_namespace='" UNIT_PATH
         "',arg0='" SYSTEMD ".Unit'",
         on_properties},
        {"interface='org.freedesktop.DBus.Properties',member='PropertiesChanged',path_namespace='" UNIT_PATH
         "',arg0='" SYSTEMD ".Timer'",
         on_timer},
        {"interface='org.freedesktop.DBus.Properties',member='PropertiesChanged',path_namespace='" UNIT_PATH
         "',arg0='" SYSTEMD ".Service'",
         on_service},
    };
    int r = 0;

    for (size_t i = 0; i < ARRAY_SIZE(rules) && r >= 0; i++) {
        _cleanup_(freep) char *rule =
            xasprintf("type='signal',%s%s", agent->direct ? "" : "sender='" SYSTEMD "',", rules[i].rule);

        r = sd_bus_add_match_async(sd, &agent->matches[i], rule, rules[i].handler, NULL, agent);
    }
    if (r >= 0 && !agent->direct)
        r = sd_bus_add_match_async(
            sd, &agent->matches[ARRAY_SIZE(rules)],
            "type='signal',sender='org.freedesktop.DBus',interface='org.freedesktop.DBus',"
            "member='NameOwnerChanged',arg0='" SYSTEMD "'",
            on_owner_changed, NULL, agent);
    return r;
}
