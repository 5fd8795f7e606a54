/* SPDX-License-Identifier: Apache-2.0 */
/* The calls that fleetd makes to the simulated systemd. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/jobs/recorder_name.h"
#include "fleetd/agent/state.h"
#include "fleetd/agent/systemd/failure_reason.h"
#include "tests/sim/sim-systemd.h"

/* ---- units and jobs ---- */

/* Takes ownership of 'message'. */
static void fail(sd_bus_message *reply, const char *name, char *message)
{
    reply->failed = true;
    reply->error.name = xstrdup(name);
    reply->error.message = message;
}

static const char *base_name(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash != NULL ? slash + 1 : path;
}

/* Refuses some starts for reasons that are not the unit's: systemd may not find a unit that was linked a
 * moment ago, once; and it takes no job that a shutdown would undo. No random numbers: a seed stays what it
 * was. */
static bool turns_away(struct systemd *systemd, struct sim_unit *unit, sd_bus_message *reply)
{
    if (unit->linked_ms + 5 > sim.now_ms && !unit->overlooked && unit->loaded_hash[0] == '\0') {
        unit->overlooked = true;
        fail(reply, SYSTEMD ".NoSuchUnit", xasprintf("Unit %s not found.", unit->name));
    } else if (++systemd->starts % 32 == 7) {
        fail(reply, SYSTEMD ".TransactionIsDestructive", xstrdup("Transaction is destructive."));
    } else {
        return false;
    }
    unit->turned_away = true;
    return true;
}

static void call_job(struct systemd *systemd, const sd_bus_message *m, sd_bus_message *reply, int job)
{
    struct sim_unit *unit = sim_systemd_unit(systemd->host, m->values[0].text);
    _cleanup_(freep) char *path = NULL;
    uint32_t id;
    bool is_there = unit != NULL && sim_unit_is_found(unit);

    if (!is_there) {
        fail(reply, SYSTEMD ".NoSuchUnit", xasprintf("Unit %s not found.", m->values[0].text));
        return;
    }
    if (job == SIM_JOB_START && turns_away(systemd, unit, reply))
        return;
    /* The job's id, which the answer needs before the job begins: signals of a job that is done at once
     * come after the answer. */
    id = unit->job != SIM_JOB_NONE && unit->job == (unsigned)job && job != SIM_JOB_RESTART
             ? unit->job_id
             : systemd->last_job + 1;
    path = xasprintf(JOB_PATH "%u", id);
    sim_message_add_text(reply, path);
}

static void call_helper_job(struct systemd *systemd, const char *name, sd_bus_message *reply, int job)
{
    const uint32_t id = sim_helper_job(systemd, name, job == SIM_JOB_STOP);
    _cleanup_(freep) char *path = xasprintf(JOB_PATH "%u", id);

    if (id == 0)
        fail(reply, SYSTEMD ".NoSuchUnit", xasprintf("Unit %s not found.", name));
    else
        sim_message_add_text(reply, path);
}

static void do_job(struct systemd *systemd, const sd_bus_message *m, int job)
{
    struct sim_unit *unit = sim_systemd_unit(systemd->host, m->values[0].text);

    if (job == SIM_JOB_RESTART || (job == SIM_JOB_START && unit->job != SIM_JOB_START))
        unit->triggered_for_wall_ms = 0;
    unit->job_generation = unit->generation;
    sim_unit_job(systemd, unit, job);
}

static void call_list(struct systemd *systemd, const sd_bus_message *m, sd_bus_message *reply)
{
    static const char *const jobs[] = {"", "start", "stop", "restart"};

    for (size_t i = 0; i < m->count; i++) {
        struct sim_unit *unit;
        bool found;

        if (m->values[i].text[0] == '.')
            continue; /* This is no unit name, so systemd returns no row. */
        /* A recorder is listed after its job. Here it takes no time, so it has the job's states. */
        unit =
            sim_systemd_get(systemd, m->values[i - str_has_prefix(m->values[i].text, RECORDER_PREFIX)].text);
        found = sim_unit_is_found(unit);

        sim_message_add_text(reply, m->values[i].text);
        sim_message_add_text(reply, "");
        sim_message_add_text(reply, found ? "loaded" : "not-found");
        sim_message_add_text(reply, sim_active_word(unit->state));
        sim_message_add_text(reply, sim_unit_sub_word(unit));
        sim_message_add_text(reply, "");
        sim_message_add_text(reply, "/");
        sim_message_add_number(reply, unit->job_id);
        sim_message_add_text(reply, jobs[unit->job]);
        sim_message_add_text(reply, "/");
    }
}

/* Whether disabling the unit always fails. From version 255 on, systemd reads a unit's file before it
 * disables the unit, and cannot read some files that fleet accepts. */
static bool is_odd(const struct systemd *systemd, const char *name)
{
    return ((unsigned)name[1] + systemd->host->index) % 8 == 5;
}

static void call_files(struct systemd *systemd, const sd_bus_message *m, sd_bus_message *reply, bool linked)
{
    struct sim_unit *unit;

    for (size_t i = 0; i < m->count && !linked; i++)
        if (m->values[i].type == 's' && is_odd(systemd, m->values[i].text)) {
            fail(reply, "System.Error.EBADMSG", xstrdup("Bad message"));
            return;
        }
    for (size_t i = 0; i < m->count; i++) {
        if (m->values[i].type != 's')
            continue;
        unit = sim_systemd_get(systemd, base_name(m->values[i].text));
        if (sim_chance(60) || (systemd->unlinkable != NULL && streq(unit->name, systemd->unlinkable))) {
            unit->turned_away = false; /* fleetd tells of this failure. */
            fail(reply, "org.freedesktop.DBus.Error.LimitsExceeded",
                 xstrdup("it does not work at the moment"));
            return;
        }
        unit->linked_ms = linked && !unit->linked ? sim.now_ms : unit->linked_ms;
        unit->overlooked = unit->overlooked && unit->linked;
        unit->linked = linked;
    }
}

static void signal_reloading(struct systemd *systemd, bool begins)
{
    sd_bus_message *m = sim_signal_new("Reloading");

    sim_message_add_number(m, begins);
    sim_bus_post(systemd, NULL, m);
}

static void call_reload(struct systemd *systemd)
{
    struct sim_unit *unit;

    signal_reloading(systemd, true);
    LL_FOREACH (systemd->units, unit) {
        if (unit->loaded_hash[0] == '\0' || unit->text == NULL)
            continue;
        sim_unit_load(unit);
        if (unit->running && str_has_suffix(unit->name, ".timer")) /* It has no process of the old file. */
            memcpy(unit->running_hash, unit->loaded_hash, sizeof unit->running_hash);
    }
    signal_reloading(systemd, false);
}

static bool needs_reload(const struct sim_unit *unit)
{
    return unit->loaded_hash[0] != '\0' &&
           (unit->loaded_stamp != unit->stamp || unit->loaded_dropin.token != unit->dropin.token ||
            unit->loaded_dropin.stop_ms != unit->dropin.stop_ms ||
            unit->loaded_dropin.job != unit->dropin.job);
}

/* A unit of the simulation depends on no other one. The trial of a content always succeeds. */
static bool answer_for_any(const struct systemd *systemd, const char *property, sd_bus_message *reply)
{
    static const char *const lists[] = {
        "RequiredBy",       "RequisiteOf", "BoundBy", "UpheldBy", "WantedBy", "ConsistsOf", "TriggeredBy",
        "PropagatesStopTo", "OnSuccess",   "Before",  "Wants",    "Requires", "BindsTo",    "Requisite"};

    if (STR_INDEX(lists, property) >= 0)
        return true;
    if (streq(property, "LoadState"))
        sim_message_add_text(reply, "loaded");
    else if (streq(property, "Type"))
        sim_message_add_text(reply, systemd->tries_job ? "oneshot" : "simple");
    else if (streq(property, "FragmentPath"))
        sim_message_add_text(reply, "");
    else if (streq(property, "RuntimeDirectoryPreserve"))
        sim_message_add_text(reply, "no");
    else if (streq(property, "NFileDescriptorStore") || streq(property, "RefuseManualStart"))
        sim_message_add_number(reply, 0);
    else
        return false;
    return true;
}

static void call_get_unit(struct systemd *systemd, const char *name, sd_bus_message *reply)
{
    const struct sim_unit *unit = sim_systemd_unit(systemd->host, name);

    if (unit == NULL || unit->loaded_hash[0] == '\0')
        fail(reply, SYSTEMD ".NoSuchUnit", xasprintf("Unit %s not loaded.", name));
}

static void call_get(struct systemd *systemd, const sd_bus_message *m, sd_bus_message *reply)
{
    struct sim_unit *unit;

    if (streq(m->values[1].text, "SystemState")) {
        sim_message_add_text(reply, systemd->host->shutdown == SIM_GOES_DOWN ? "stopping" : "running");
        return;
    }
    if (streq(m->values[1].text, "ActiveState")) {
        sim_message_add_text(reply, sim_active_word(systemd->keeper.state));
        return;
    }
    if (answer_for_any(systemd, m->values[1].text, reply))
        return;
    unit = sim_systemd_get(systemd, base_name(m->path));
    if (streq(m->values[1].text, "NeedDaemonReload")) {
        sim_message_add_number(reply, needs_reload(unit));
    } else if (streq(m->values[1].text, "InactiveExitTimestamp")) {
        sim_message_add_number(reply, unit->began_wall_ms * 1000);
    } else if (streq(m->values[1].text, "InvocationID")) {
        sim_message_add_number(reply, unit->run);
    } else if (streq(m->values[1].text, "Result")) {
        sim_message_add_text(reply, unit->state == SIM_FAILED ? "exit-code" : "success");
    } else {
        sim_message_add_text(reply, "");
        sim_message_add_text(reply, "");
    }
}

static void call_get_all(struct systemd *systemd, const sd_bus_message *m, sd_bus_message *reply)
{
    if (str_has_suffix(m->path, ".timer"))
        sim_timer_add_properties(sim_systemd_get(systemd, base_name(m->path)), reply);
    else
        sim_restart_add_properties(systemd, base_name(m->path), reply);
}

static void call_reset(struct systemd *systemd, struct sim_unit *unit)
{
    unit->limit_count = unit->restarts = 0;
    if (unit->state != SIM_FAILED)
        return;
    sim_unit_set_state(systemd, unit, SIM_INACTIVE);
    sim_unit_unload(systemd, unit);
}

/* ---- any call ---- */

struct call {
    struct systemd *systemd;
    uint64_t connection;
    sd_bus_slot *slot;
    sd_bus_message *m;
};

static void execute(struct systemd *systemd, const struct call *call)
{
    static const char *const questions[] = {"ListUnitsByNames", "Get", "GetUnit", "Subscribe"};
    const sd_bus_message *m = call->m;
    sd_bus_message *reply = sim_message_new();
    int job = streq(m->member, "StartUnit")     ? SIM_JOB_START
              : streq(m->member, "StopUnit")    ? SIM_JOB_STOP
              : streq(m->member, "RestartUnit") ? SIM_JOB_RESTART
                                                : SIM_JOB_NONE;
    bool deed_question = false;

    for (size_t i = 0; i < ARRAY_SIZE(questions); i++)
        deed_question = deed_question || streq(m->member, questions[i]);
    sim.actions += sim.calm && !deed_question;
    if (job != SIM_JOB_NONE && sim_is_helper(m->values[0].text))
        call_helper_job(systemd, m->values[0].text, reply, job);
    else if (job != SIM_JOB_NONE)
        call_job(systemd, m, reply, job);
    else if (streq(m->member, "ListUnitsByNames"))
        call_list(systemd, m, reply);
    else if (streq(m->member, "LinkUnitFiles") || streq(m->member, "EnableUnitFiles"))
        call_files(systemd, m, reply, true);
    else if (streq(m->member, "DisableUnitFiles"))
        call_files(systemd, m, reply, false);
    else if (streq(m->member, "Reload"))
        call_reload(systemd);
    else if (streq(m->member, "GetUnit"))
        call_get_unit(systemd, m->values[0].text, reply);
    else if (streq(m->member, "Get"))
        call_get(systemd, m, reply);
    else if (streq(m->member, "GetAll"))
        call_get_all(systemd, m, reply);
    else if (streq(m->member, "ResetFailedUnit"))
        call_reset(systemd, sim_systemd_get(systemd, m->values[0].text));
    if (job != SIM_JOB_NONE && (reply->failed || sim_is_helper(m->values[0].text)))
        job = SIM_JOB_NONE;
    call->slot->references++;
    sim_bus_answer(systemd, call->slot, reply,
                   job != SIM_JOB_NONE ? sim_systemd_get(systemd, m->values[0].text) : NULL);
    if (job != SIM_JOB_NONE)
        do_job(systemd, m, job);
}

/* Checks the laws at the moment when fleetd makes the call. */
static void check_call(struct systemd *systemd, const sd_bus_message *m)
{
    bool start = streq(m->member, "StartUnit"), restart = streq(m->member, "RestartUnit");
    struct sim_unit *unit;

    if ((!start && !restart && !streq(m->member, "StopUnit")) || sim_is_helper(m->values[0].text))
        return;
    unit = sim_systemd_get(systemd, m->values[0].text);
    sim_note(systemd->host, "    asks: %s %s", m->member, unit->name);
    if (!start)
        sim_law_stopping(systemd->host, unit, restart);
    if (start || restart)
        sim_law_starting(systemd->host, unit);
}

static void on_call(void *data, bool lost)
{
    struct call *call = data;

    if (!lost)
        execute(call->systemd, call);
    if (--call->slot->references == 0)
        free(call->slot);
    sd_bus_message_unref(call->m);
    free(call);
}

int sd_bus_call_async(sd_bus *bus, sd_bus_slot **slot, sd_bus_message *m, sd_bus_message_handler_t handler,
                      void *data, uint64_t usec)
{
    struct systemd *systemd = bus->systemd;
    struct call *call;

    *slot = NEW0(sd_bus_slot);
    **slot = (sd_bus_slot){.references = 1, .handler = handler, .data = data};
    if (sim_dies_here())
        return 0;
    check_call(systemd, m);
    (*slot)->references++;
    m->references++;
    call = NEW0(struct call);
    *call = (struct call){.systemd = systemd, .slot = *slot, .m = m};
    if (systemd->busy_until_ms < sim.now_ms)
        systemd->busy_until_ms = sim.now_ms;
    systemd->busy_until_ms += sim_random(4) == 0 ? sim_random(20) : 0;
    sim_after(systemd->busy_until_ms - sim.now_ms, SIM_HOST, systemd->host, on_call, call);
    return 0;
}

/* Only for systemd_calls_deliver(). Here, the calls of a closed connection arrive anyway. */
int sd_bus_call(sd_bus *bus, sd_bus_message *m, uint64_t usec, sd_bus_error *error, sd_bus_message **reply)
{
    return 0;
}

/* ---- fleetd/agent/systemd/failure_reason.c: the journal has nothing to add ---- */

void failure_reason_ask(struct agent *agent, struct local_unit *unit, uint64_t since_us)
{
}

void failure_reason_ask_oom(struct agent *agent, struct local_unit *unit, uint64_t since_us,
                            const char *cause)
{
    unit->exit.is_pending = false;
}

void failure_reason_drop(struct agent *agent)
{
}
