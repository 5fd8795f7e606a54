/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/lease/lease.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/prepare/step.h"
#include "fleetd/agent/systemd/call.h"

#define KEEPER_TIMEOUT_TEXT \
    "the start of " AGENT_KEEPER_UNIT " timed out (TimeoutStartSec=): is the host overloaded?"

/* The last fleetd has removed these units, and ended before it could save the list. */
static void end_stops_of_absent_units(struct agent *agent)
{
    _cleanup_(strlist_done) struct strlist units = {0};

    lease_stops_add_lasting(&agent->lease.stops, &units);
    for (size_t i = 0; i < units.count; i++)
        if (agent_find(agent, units.items[i]) == NULL)
            lease_stops_end(&agent->lease.stops, units.items[i], LEASE_STOP_LEFT, now_ms());
}

struct lease_stops *agent_lease_stops(struct agent *agent)
{
    return &agent->lease.stops;
}

void agent_lease_init(struct agent *agent, const char *file)
{
    struct agent_lease *lease = &agent->lease;
    _cleanup_(freep) char *stops_file = NULL;
    struct err err = {0};
    int r;

    if (file == NULL) {
        lease->why = xstrdup("units with OnDisconnect=stop need the system's systemd");
        return;
    }
    stops_file = xasprintf("%s.stops", file);
    lease_stops_open(&lease->stops, stops_file);
    end_stops_of_absent_units(agent);
    r = lease_page_open(file, true, &lease->page, &err);
    if (r < 0) {
        log_error("%s: units with OnDisconnect=stop cannot run here", err_text(&err, r));
        lease->why = xstrdup(err_text(&err, r));
    } else if (now_ms() >= lease_page_until_ms(lease->page)) {
        lease->keeper = AGENT_KEEPER_ENDED;
    }
}

void agent_lease_done(struct agent *agent)
{
    lease_stops_done(&agent->lease.stops);
    lease_page_close(agent->lease.page);
    free(agent->lease.why);
}

bool agent_lease_applies(const struct local_unit *unit)
{
    return unit->desired == AGENT_DESIRED_UNKNOWN ? unit->dropin.stop_ms > 0 : unit->stop_ms > 0;
}

static bool holds(const struct agent_lease *lease)
{
    return lease->page != NULL && now_ms() < lease_page_until_ms(lease->page);
}

bool agent_lease_holds(const struct agent *agent)
{
    return holds(&agent->lease);
}

/* Whether the unit may be started. The leader must have named the unit in this session, and must have
 * granted a lease after that. If another leader had decided otherwise meanwhile, this lease would have
 * ended first. */
static bool may_start(const struct agent_lease *lease, const struct local_unit *unit)
{
    return holds(lease) && unit->named_batch > lease->session_batch &&
           unit->named_batch <= lease->granted_batch;
}

/* ---- units under the lease ---- */

static void set_kept(struct agent *agent, struct local_unit *unit, bool kept, bool stops_with_lease)
{
    if (unit->record.kept == kept && unit->record.stops_with_lease == stops_with_lease)
        return;
    unit->record.kept = kept;
    unit->record.stops_with_lease = stops_with_lease;
    agent_unit_save_record(agent, unit);
}

/* The stop has begun with the end of the lease, which fleetd may notice much later. */
static void begin_stop(struct agent *agent, const struct local_unit *unit)
{
    struct agent_lease *lease = &agent->lease;
    const uint64_t now = now_ms();
    const bool keeper_failed = lease->keeper == AGENT_KEEPER_FAILED && holds(lease);
    uint64_t began_ms = 0;

    if (lease->page != NULL && !keeper_failed)
        began_ms = holds(lease) ? lease->ended_ms : lease_page_until_ms(lease->page);
    if (began_ms == 0 || began_ms > now)
        began_ms = now;
    lease_stops_begin(&lease->stops, (struct lease_stop){.unit = unit->name,
                                                         .began_wall_ms = wall_ms() - (now - began_ms),
                                                         .began_ms = began_ms,
                                                         .keeper_failed = keeper_failed});
}

static void set_lapsed(struct agent *agent, struct local_unit *unit, bool lapsed)
{
    const struct agent_lease *lease = &agent->lease;
    _cleanup_(freep) char *error = NULL;

    if (unit->lease.has_ended == lapsed)
        return;
    unit->lease.has_ended = lapsed;
    agent_unit_mark_unreported(agent, unit);
    if (!lapsed)
        return;
    if (agent_lease_keeper_error(agent, unit) != NULL) {
        agent_unit_set_error(agent, unit, agent_lease_keeper_error(agent, unit));
        return;
    }
    begin_stop(agent, unit);
    if (lease->keeper == AGENT_KEEPER_FAILED && holds(lease)) {
        agent_unit_fail(agent, unit, "keep", "fleet-lease.service has failed");
        return;
    }
    error = lease->granted_sent_ms == 0
                ? xstrdup("stopped: there was no contact to the leader, and the lease has ended")
                : xasprintf("stopped: no contact to the leader for %" PRIu64 " s, and the lease has ended",
                            (now_ms() - lease->granted_sent_ms) / 1000);
    agent_log(unit->name, LOG_WARNING, "%s", error);
    agent_unit_set_error(agent, unit, error);
}

static bool has_ended(const struct agent_lease *lease)
{
    return lease->keeper != AGENT_KEEPER_WELL || !holds(lease);
}

/* Whether the unit was up under the lease, and its end has stopped the unit or is stopping it. */
static bool is_down_by_lease(const struct agent *agent, const struct local_unit *unit)
{
    const struct agent_facts facts = agent_facts(unit);

    if (!unit->record.kept || unit->has_succeeded || !facts.known || facts.halfway)
        return false;
    if (facts.active == AGENT_ACTIVE_ACTIVE || facts.active == AGENT_ACTIVE_ACTIVATING ||
        facts.job != AGENT_JOB_NONE)
        return false;
    return has_ended(&agent->lease) && agent_lease_keeper_error(agent, unit) == NULL;
}

/* Decides why a started unit is down: it ended by itself, an operator has stopped it, or the lease has
 * ended. */
static void update_down_unit(struct agent *agent, struct local_unit *unit)
{
    if (unit->record.kept && !unit->lease.has_ended && !unit->record.stops_with_lease &&
        !has_ended(&agent->lease))
        set_kept(agent, unit, false, false);
    set_lapsed(agent, unit, unit->record.kept);
}

void agent_lease_update_unit(struct agent *agent, struct local_unit *unit)
{
    struct agent_facts facts;

    unit->lease.is_missing = agent_lease_applies(unit) && !may_start(&agent->lease, unit);
    if (!agent->lease.keeper_timed_out && unit->error.text != NULL &&
        streq(unit->error.text, KEEPER_TIMEOUT_TEXT))
        agent_unit_set_error(agent, unit, NULL);
    if (agent_unit_is_foreign(unit))
        return; /* The host's own unit needs no lease. */
    if (!agent_lease_applies(unit) || unit->has_succeeded ||
        (unit->desired != AGENT_DESIRED_LAUNCHED && unit->desired != AGENT_DESIRED_UNKNOWN)) {
        if (is_down_by_lease(agent, unit))
            begin_stop(agent, unit);
        lease_stops_end(&agent->lease.stops, unit->name,
                        unit->desired == AGENT_DESIRED_LAUNCHED ? LEASE_STOP_RESUMED : LEASE_STOP_LEFT,
                        now_ms());
        /* The unit needs no lease any more. If the end of the lease has stopped it, nobody else asked for
         * that: start it again. */
        if (unit->record.kept && unit->state.active != ACTIVE_STATE_ACTIVE)
            unit->record.launched = false;
        set_kept(agent, unit, false, false);
        set_lapsed(agent, unit, false);
        return;
    }
    facts = agent_facts(unit);
    /* Record this, also for the next fleetd: when the unit is down, the keeper may be running again for a
     * unit that stopped sooner. */
    if (facts.known && facts.active == AGENT_ACTIVE_DEACTIVATING && has_ended(&agent->lease))
        set_kept(agent, unit, unit->record.kept, true);
    /* A unit that is slow to stop serves nobody meanwhile. */
    if (facts.active == AGENT_ACTIVE_DEACTIVATING && unit->record.stops_with_lease && !holds(&agent->lease) &&
        unit->record.kept)
        begin_stop(agent, unit);
    if (!facts.known || facts.job == AGENT_JOB_STOP || facts.active == AGENT_ACTIVE_DEACTIVATING)
        return;
    if (agent_facts_up(&facts)) {
        /* Without a lease, systemd is yet to stop it. */
        if (holds(&agent->lease))
            lease_stops_end(&agent->lease.stops, unit->name, LEASE_STOP_RESUMED, now_ms());
        set_kept(agent, unit, true, false);
        set_lapsed(agent, unit, false);
    } else {
        update_down_unit(agent, unit);
    }
}

static void touch_all(struct agent *agent)
{
    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        if (agent_lease_applies(unit) && (unit->lease.is_missing || unit->lease.has_ended))
            agent_unit_mark_dirty(agent, unit);
}

/* The clock of a paused virtual machine may stand still. Then the keeper believes in a lease that has ended
 * long ago, and only the leader knows that the time for an orderly stop is over. */
void agent_lease_kill_overdue(struct agent *agent)
{
    const uint64_t over_ms = agent->lease.over_ms;

    agent->lease.over_ms = 0;
    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next) {
        const uint64_t stop_ms = unit->dropin.stop_ms;

        if (stop_ms == 0 || over_ms <= stop_ms + stop_ms / 10 || unit->desired != AGENT_DESIRED_ABSENT ||
            agent_unit_is_foreign(unit) || !agent->attached)
            continue;
        if (!agent_unit_is_up(unit))
            continue;
        agent_log(unit->name, LOG_WARNING,
                  "killing it: its lease ended %" PRIu64 " s ago. Was this host paused?", over_ms / 1000);
        systemd_send(agent, systemd_new_call(agent, "KillUnit", "ssi", unit->name, "all", (int32_t)SIGKILL),
                     systemd_ignore_reply, NULL, 0);
    }
}

/* ---- the lease ---- */

void agent_lease_set_keeper_result(struct agent *agent, const char *result)
{
    if (result != NULL && !streq(result, "success")) /* Each start begins with "success". */
        agent->lease.keeper_timed_out = streq(result, "timeout");
}

const char *agent_lease_keeper_error(const struct agent *agent, const struct local_unit *unit)
{
    return agent->lease.keeper_timed_out && agent_lease_applies(unit) && holds(&agent->lease)
               ? KEEPER_TIMEOUT_TEXT
               : NULL;
}

void agent_lease_set_keeper_state(struct agent *agent, enum active_state active)
{
    if (active == ACTIVE_STATE_ACTIVE)
        agent->lease.keeper_timed_out = false;
    if (active == ACTIVE_STATE_ACTIVE)
        agent->lease.keeper = AGENT_KEEPER_WELL;
    else if (active == ACTIVE_STATE_FAILED && agent->lease.keeper == AGENT_KEEPER_WELL)
        agent->lease.keeper = holds(&agent->lease) ? AGENT_KEEPER_FAILED : AGENT_KEEPER_ENDED;
}

/* The keeper is "deactivating" until all units that are bound to it are down. */
void agent_lease_init_keeper_state(struct agent *agent, enum active_state active)
{
    if (active == ACTIVE_STATE_DEACTIVATING && agent->lease.keeper == AGENT_KEEPER_WELL)
        agent->lease.keeper = AGENT_KEEPER_ENDED;
    else
        agent_lease_set_keeper_state(agent, active);
}

static void on_keeper(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    const char *state;

    if (error == NULL && sd_bus_message_read(m, "v", "s", &state) >= 0)
        agent_lease_init_keeper_state(call->agent, active_state_from_string(state));
}

void agent_lease_check_keeper(struct agent *agent)
{
    systemd_send(agent, systemd_new_get(agent, AGENT_KEEPER_UNIT, "ActiveState"), on_keeper, NULL, 0);
}

bool agent_lease_has_bound(const struct agent *agent)
{
    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        if (unit->dropin.stop_ms > 0)
            return true;
    return false;
}

/* A unit that is being prepared counts, so that it has its lease when it is ready to start. */
bool agent_wants_lease(const struct agent *agent)
{
    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        if ((agent_lease_applies(unit) && unit->desired != AGENT_DESIRED_ABSENT) ||
            (unit->pending != NULL && unit->pending->assignment->stop_ms > 0))
            return true;
    return false;
}

void agent_lease_sent(struct agent *agent, uint64_t sequence)
{
    size_t i = sequence % AGENT_HEARTBEATS;

    agent->lease.sent[i].sequence = sequence;
    agent->lease.sent[i].sent_ms = now_ms();
    agent->lease.sent[i].batch = agent->lease.awaits_session ? 0 : agent->batch;
}

void agent_lease_granted(struct agent *agent, uint64_t sequence, uint64_t lease_ms)
{
    struct agent_lease *lease = &agent->lease;
    size_t i = sequence % AGENT_HEARTBEATS;

    if (lease->page == NULL || lease->sent[i].sequence != sequence ||
        lease->sent[i].sent_ms + lease_ms <= now_ms() || (lease->awaits_session && !holds(lease)))
        return;
    /* The lease had ended. Start the units that the keeper has stopped, even if it has not noticed the end
     * yet. */
    if (!holds(lease)) {
        lease->keeper = AGENT_KEEPER_ENDED;
        lease->ended_ms = lease_page_until_ms(lease->page);
    }
    lease_page_prolong(lease->page, lease->sent[i].sent_ms + lease_ms);
    if (lease->sent[i].sent_ms > lease->granted_sent_ms)
        lease->granted_sent_ms = lease->sent[i].sent_ms;
    if (lease->sent[i].batch > lease->granted_batch)
        lease->granted_batch = lease->sent[i].batch;
    touch_all(agent);
}

void agent_lease_session_opened(struct agent *agent, uint64_t over_ms)
{
    agent->lease.awaits_session = false;
    agent->lease.over_ms = over_ms;
}

void agent_lease_session_lost(struct agent *agent)
{
    agent->lease.awaits_session = true;
    agent->lease.granted_batch = 0;
    agent->lease.session_batch = agent->batch;
    for (size_t i = 0; i < AGENT_HEARTBEATS; i++)
        agent->lease.sent[i].sequence = 0;
}
