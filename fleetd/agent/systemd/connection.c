/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/systemd/connection.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "fleetd/agent/jobs/systemd_runs.h"
#include "fleetd/agent/prepare/settings.h"
#include "fleetd/agent/relaunch/relaunch.h"
#include "fleetd/agent/systemd/call.h"
#include "fleetd/agent/systemd/signals.h"

static void attached(struct agent *agent)
{
    agent->attached = true;
    if (agent_lease_has_bound(agent))
        agent_lease_check_keeper(
            agent); /* Before the units: the keeper's state explains why they are down. */
    agent_check_all(agent);
    log_info("connected to systemd%s", agent->direct ? "" : " by the bus");
    agent->callbacks->on_bus(true, "", agent->data);
}

static void on_subscribed(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent *agent = call->agent;

    if (error != NULL) {
        bus_fail(agent->bus, systemd_error_text(error));
        return;
    }
    if (!agent->direct)
        agent->owner = xstrdup(sd_bus_message_get_sender(m));
    bus_proved(agent->bus);
    attached(agent);
}

static void subscribe(struct agent *agent)
{
    systemd_send(agent, systemd_new_call(agent, "Subscribe", ""), on_subscribed, NULL, 0);
}

/* The order is: matches, subscription, states (attached()). A connection keeps the order of messages, so
 * no change is missed between them. */
static void on_open(sd_bus *sd, bool direct, void *data)
{
    struct agent *agent = data;
    int r;

    agent->sd = sd;
    agent->direct = direct;
    r = systemd_signals_match(agent, sd);
    if (r < 0) {
        bus_fail(agent->bus, strerror(-r));
        return;
    }
    subscribe(agent);
}

void agent_detach(struct agent *agent)
{
    for (size_t i = 0; i < ARRAY_SIZE(agent->matches); i++)
        agent->matches[i] = sd_bus_slot_unref(agent->matches[i]);
    systemd_calls_drop(agent);
    systemd_runs_drop(agent);
    helpers_connection_lost(agent);
    settings_connection_lost(agent);
    free(TAKE_PTR(agent->owner));
    agent->sd = NULL;
    agent->reloading = false;
}

static void lost(struct agent *agent, const char *why)
{
    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next) {
        agent_unit_set_idle(agent, unit);
        systemd_runs_doubt(unit);
        relaunch_connection_lost(unit);
        unit->job.type = AGENT_JOB_NONE;
        unit->job.id = 0;
        unit->job.is_queued = unit->job.has_other = false;
        unit->loaded.is_pending = unit->loaded.was_asked = false;
        /* The removal is repeated until the host's own unit was started. */
        if (unit->record.displaced && unit->written == NULL && unit->desired == AGENT_DESIRED_ABSENT)
            unit->file.is_missing = true;
        if (unit->link.stale == AGENT_STALE_NO && unit->written != NULL &&
            !revision_has_hash(unit->written, unit->record.hash))
            unit->link.stale = AGENT_STALE_UNKNOWN;
    }
    agent_check_all(agent);
    agent->attached = false;
    log_warn("no connection to systemd: %s; units are left as they are until it is back", why);
    agent->callbacks->on_bus(false, why, agent->data);
}

static void on_lost(const char *why, void *data)
{
    agent_detach(data);
    lost(data, why);
}

const struct bus_callbacks agent_bus_callbacks = {.on_open = on_open, .on_lost = on_lost};

/* ---- the host itself ---- */

static void on_system_state(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent *agent = call->agent;
    const char *state = "";

    if (error == NULL && sd_bus_message_read(m, "v", "s", &state) < 0)
        state = "";
    /* "degraded" and "maintenance" also mean that the host is running (systemctl(1), is-system-running). */
    agent->stopping_answer(state[0] == '\0' || streq(state, "stopping"), agent->stopping_data);
}

void agent_ask_stopping(struct agent *agent, void (*answer)(bool stopping, void *data), void *data)
{
    if (agent->sd == NULL) {
        answer(true, data);
        return;
    }
    agent->stopping_answer = answer;
    agent->stopping_data = data;
    systemd_send(agent, systemd_new_get_own(agent, "SystemState"), on_system_state, NULL, 0);
}
