/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/timers.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/agent/jobs/recorder.h"
#include "fleetd/agent/jobs/systemd_runs.h"
#include "fleetd/agent/jobs/timer_stamp.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/systemd/call.h"
#include "fleetd/agent/systemd/jobs.h"
#include "units/timer.h"

static bool is_timer(const struct local_unit *unit)
{
    return str_has_suffix(unit->name, ".timer");
}

static struct timer_options options_of(const struct local_unit *unit)
{
    const struct unit_file *file = is_timer(unit) ? revision_file(unit->written) : NULL;

    return file != NULL ? timer_options_read(file) : (struct timer_options){0};
}

/* The cluster's unit that the timer starts; NULL: it is not on this host. */
static struct local_unit *service_of(const struct agent *agent, const struct local_unit *unit)
{
    return unit->timer.starts != NULL ? agent_find(agent, unit->timer.starts) : NULL;
}

void agent_timer_new_content(struct agent *agent, struct local_unit *unit)
{
    const struct unit_file *file = is_timer(unit) ? revision_file(unit->written) : NULL;
    struct local_unit *service;

    if (file == NULL)
        return;
    if (unit->timer.starts == NULL)
        DL_APPEND2(agent->timers, unit, timer.prev, timer.next);
    free(unit->timer.starts);
    unit->timer.starts = timer_starts(file, unit->name);
    service = service_of(agent, unit);
    if (service == NULL || service->written == NULL)
        return;
    if (service->watch == NULL && service->state.active != ACTIVE_STATE_INACTIVE) {
        service->state.known = false; /* The next check finds its run. */
        agent_unit_mark_dirty(agent, service);
    }
    systemd_runs_new_content(agent, service);
}

/* ---- the last run ---- */

/* What is known of the timer's last run: by the cluster, or here since then. */
static const struct agent_timer *last_run(const struct unit_timer *timer)
{
    return timer->seen.planned_ms > timer->cluster.planned_ms ? &timer->seen : &timer->cluster;
}

static void set_seen(struct agent *agent, struct local_unit *unit, const struct agent_timer *run)
{
    struct local_unit *service = service_of(agent, unit);

    unit->timer.seen = *run;
    agent_unit_mark_unreported(agent, unit);
    if (service != NULL) /* Its run has a planned time now. */
        agent_unit_mark_unreported(agent, service);
}

void agent_timer_want(struct agent *agent, struct local_unit *unit, const Fleet__ShareUnit *wanted)
{
    const Fleet__TimerRun *run = wanted->timer;
    const struct agent_timer cluster =
        run != NULL ? (struct agent_timer){run->planned_wall_ms, run->triggered_wall_ms}
                    : (struct agent_timer){0};
    struct unit_timer *timer = &unit->timer;
    struct local_unit *service = service_of(agent, unit);

    if (!is_timer(unit))
        return;
    if (service != NULL && cluster.planned_ms > last_run(timer)->planned_ms)
        agent_unit_mark_unreported(agent, service); /* Its run may have a planned time now. */
    timer->cluster = cluster;
    timer->calendar_ms = wanted->calendar_wall_ms;
    if (unit->generation != wanted->generation) /* The start is tried at once, if one is wanted. */
        timer->held_ms = 0;
    /* The cluster may have forgotten a run, so that it is repeated, or one by a wrong clock. */
    if (unit->token != wanted->token || timer->seen.planned_ms > wall_ms()) {
        timer->seen = (struct agent_timer){0};
        timer->last_trigger_ms = timer->signalled_ms = 0;
        agent_timer_outdated(agent, unit);
    }
}

/* ---- the start ---- */

static void hold(struct agent *agent, struct local_unit *unit, uint64_t until_ms, uint64_t now)
{
    if (unit->timer.held_ms != until_ms) {
        agent_log(unit->name, LOG_NOTICE,
                  "this host's clock is before the timer's last run: it starts in %" PRIu64 " s",
                  (until_ms - now + 999) / 1000);
        unit->timer.held_ms = until_ms;
        agent_unit_mark_unreported(agent, unit);
    }
    agent_unit_pause(agent, unit, until_ms - now + 1);
}

static void set_stamp(struct agent *agent, struct local_unit *unit, uint64_t ms)
{
    struct err err = {0};

    if (timer_stamp_write(agent->user, unit->name, unit->token, ms, &err) < 0)
        agent_log(unit->name, LOG_WARNING, "%s", err.text);
}

/* Whether the unit that the timer starts is about to be loaded for a new generation. The agent stops it then,
 * and would end a run that the timer begins at once. */
static bool is_being_loaded(const struct local_unit *unit)
{
    struct agent_facts facts;

    if (unit == NULL || unit->error.text != NULL || unit->update.waits)
        return false;
    facts = agent_facts(unit);
    return facts.desired == AGENT_DESIRED_LOADED && !facts.done;
}

bool agent_timer_prepare(struct agent *agent, struct local_unit *unit)
{
    const struct timer_options options = options_of(unit);
    const uint64_t now = wall_ms();
    uint64_t stamp_ms;
    struct agent_timer last;
    struct timer_start start;

    if (is_being_loaded(service_of(agent, unit)))
        return false; /* The timer stays dirty until then. */
    if (!options.has_calendar)
        return true;
    stamp_ms = options.persistent ? timer_stamp_read(agent->user, unit->name, unit->token) : 0;
    if (stamp_ms == unit->timer.calendar_ms || stamp_ms == unit->timer.stamp_ms) /* No run has written it. */
        stamp_ms = 0;
    last = timer_last_run(last_run(&unit->timer), stamp_ms, now);
    start = timer_start_from(&last, now);
    start.stamp_ms = timer_stamp_for_calendar(start.stamp_ms, unit->timer.calendar_ms, now);
    if (unit->state.active == ACTIVE_STATE_ACTIVE && (start.hold_ms != 0 || unit->timer.ahead)) {
        /* systemd forgets the timer before the next start. After a restart it would go on from the last one.
         */
        systemd_stop_unit(agent, unit);
        return false;
    }
    if (start.hold_ms != 0) {
        hold(agent, unit, start.hold_ms, now);
        return false;
    }
    unit->timer.ahead = false;
    unit->timer.held_ms = 0;
    unit->timer.due_ms = unit->timer.next_ms = 0;
    unit->timer.stamp_ms = start.stamp_ms;
    if (last.planned_ms > last_run(&unit->timer)->planned_ms)
        set_seen(agent, unit, &last); /* It could not be reported before. */
    if (start.stamp_ms != 0 && options.persistent)
        set_stamp(agent, unit, start.stamp_ms);
    return true;
}

/* ---- the clock ---- */

/* If the last run is in the future, the clock was set back. systemd would repeat the runs since then. So the
 * timer is started again by the rules for a host whose clock is behind. */
static void restart_if_ahead(struct agent *agent, struct local_unit *unit)
{
    const struct unit_timer *timer = &unit->timer;
    const uint64_t now = wall_ms();

    if (unit->desired != AGENT_DESIRED_LAUNCHED || unit->state.active != ACTIVE_STATE_ACTIVE ||
        timer->ahead ||
        (timer->stamp_ms <= now && timer->last_trigger_ms <= now && timer->seen.triggered_ms <= now &&
         timer->cluster.planned_ms <= now) ||
        !options_of(unit).has_calendar)
        return;
    agent_log(unit->name, LOG_NOTICE, "this host's clock was set back to a time before the timer's last run");
    unit->timer.ahead = true;
    unit->record.restart = true;
    unit->record.restarting = 0; /* It is another restart than the one before. */
    agent_unit_save_record(agent, unit);
    agent_unit_mark_dirty(agent, unit);
}

void agent_timers_clock_set(void *data)
{
    struct agent *agent = data;

    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next) {
        if (!is_timer(unit))
            continue;
        restart_if_ahead(agent, unit);
        if (unit->timer.held_ms != 0) { /* The rules may start it now. */
            agent_unit_reset_retry(unit);
            agent_unit_mark_dirty(agent, unit);
        }
    }
}

/* ---- runs ---- */

/* The planned time of the next trigger; 0: unknown. During a run, systemd still shows that of this run. It
 * computes the next one when the run has ended, and elapses at once if that has passed. */
static uint64_t next_due_ms(const struct unit_timer *timer)
{
    return timer->due_ms > last_run(timer)->planned_ms ? timer->due_ms : 0;
}

static void note_trigger(struct agent *agent, struct local_unit *unit, uint64_t last_trigger_ms)
{
    struct unit_timer *timer = &unit->timer;
    struct agent_timer run;

    if (last_trigger_ms == timer->last_trigger_ms || unit->desired == AGENT_DESIRED_UNKNOWN)
        return;
    timer->last_trigger_ms = last_trigger_ms;
    if (last_trigger_ms != timer->stamp_ms && last_trigger_ms != timer->calendar_ms &&
        timer_has_run(last_run(timer), last_trigger_ms, next_due_ms(timer), wall_ms(), &run))
        set_seen(agent, unit, &run);
}

void agent_timer_triggered(struct agent *agent, struct local_unit *unit, uint64_t last_trigger_us)
{
    struct local_unit *service = service_of(agent, unit);

    if (next_due_ms(&unit->timer) != 0)
        note_trigger(agent, unit, last_trigger_us / 1000);
    else if (last_trigger_us != 0) /* on_timer() notes the run. */
        unit->timer.signalled_ms = last_trigger_us / 1000;
    /* The recorder is ordered after the next run, which waits at the gate for the agent. */
    if (service != NULL && service->update.gate != 0)
        recorder_end_wait(agent, service);
    agent_timer_outdated(agent, unit);
}

void agent_timer_outdated(struct agent *agent, struct local_unit *unit)
{
    if (!is_timer(unit) || agent_unit_is_foreign(unit))
        return;
    unit->timer.outdated = true;
    agent_unit_mark_dirty(agent, unit);
}

/* Returns the earliest of the timer's OnCalendar= times, without a random delay; 0: there is none. */
static int read_calendar(sd_bus_message *m, void *value)
{
    uint64_t *ret_ms = value;
    const char *base, *spec;
    uint64_t next_us;
    int r = sd_bus_message_enter_container(m, 'v', "a(sst)");

    if (r >= 0)
        r = sd_bus_message_enter_container(m, 'a', "(sst)");
    if (r < 0)
        return r;
    *ret_ms = 0;
    while ((r = sd_bus_message_read(m, "(sst)", &base, &spec, &next_us)) > 0)
        if (next_us != 0 && next_us != UINT64_MAX && (*ret_ms == 0 || next_us / 1000 < *ret_ms))
            *ret_ms = next_us / 1000;
    if (r >= 0)
        r = sd_bus_message_exit_container(m);
    return r >= 0 ? sd_bus_message_exit_container(m) : r;
}

static void on_timer(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent *agent = call->agent;
    struct local_unit *unit = call->units[0];
    uint64_t due_ms = 0, last_trigger_us = 0, next_us = 0, next_ms, trigger_ms;
    const struct systemd_property properties[] = {
        {"TimersCalendar", &due_ms, NULL, read_calendar},
        {"LastTriggerUSec", &last_trigger_us, "t", NULL},
        {"NextElapseUSecRealtime", &next_us, "t", NULL},
    };

    agent_unit_set_idle(agent, unit);
    if (error != NULL || systemd_read_properties(m, properties, ARRAY_SIZE(properties)) < 0)
        return;
    next_ms = next_us == UINT64_MAX || unit->state.active != ACTIVE_STATE_ACTIVE ? 0 : next_us / 1000;
    /* systemd forgets the trigger of a timer that was stopped. */
    trigger_ms = last_trigger_us != 0 ? last_trigger_us / 1000 : unit->timer.signalled_ms;
    unit->timer.signalled_ms = 0;
    if (next_due_ms(&unit->timer) == 0)
        unit->timer.due_ms = due_ms; /* The timer may have run before this answer. */
    note_trigger(agent, unit, trigger_ms);
    unit->timer.due_ms = due_ms;
    if (next_ms != unit->timer.next_ms)
        agent_unit_mark_unreported(agent, unit);
    unit->timer.next_ms = next_ms;
    restart_if_ahead(agent, unit); /* systemd reports its timers when the clock was set. */
}

void agent_timers_read(struct agent *agent)
{
    struct local_unit *unit, *next;

    for (unit = agent->dirty; unit != NULL; unit = next) {
        next = unit->work.dirty_next;
        if (!unit->timer.outdated || unit->work.busy)
            continue;
        unit->timer.outdated = false;
        agent_unit_set_busy(agent, unit, false);
        systemd_send(agent, systemd_new_get_all(agent, unit->name, SYSTEMD ".Timer"), on_timer, &unit, 1);
    }
}

bool agent_timer_has_unreported_service(const struct agent *agent, const struct local_unit *unit)
{
    const struct local_unit *service = service_of(agent, unit);

    return service != NULL && !is_timer(service) && service->work.unreported;
}

void agent_timer_fill_report(const struct unit_timer *timer, struct unit_report *report)
{
    Fleet__TimerReport *message;

    if (timer->seen.planned_ms == 0 && timer->next_ms == 0 && timer->held_ms == 0)
        return;
    message = report->message.timer = unit_report_part(report, &fleet__timer_report__descriptor);
    message->planned_wall_ms = timer->seen.planned_ms;
    message->triggered_wall_ms = timer->seen.triggered_ms;
    message->next_wall_ms = timer->next_ms;
    message->held_until_wall_ms = timer->held_ms;
}
