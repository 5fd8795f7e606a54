/* SPDX-License-Identifier: Apache-2.0 */
/* What the simulated systemd does for a service with Restart=always: it restarts the service after each
 * failure, up to the start limit. Each host also has a service of its own, SIM_BASE, which units may name in
 * Requires= or BindsTo=. A start fails with "dependency" while that is down. */
#include <config.h>

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <utlist.h>

#include "base/alloc.h"
#include "tests/sim/sim-laws.h"
#include "tests/sim/sim-systemd.h"

#define RESTART_MS        100u
#define LIMIT_BURST       5u
#define LIMIT_INTERVAL_MS 10000u

static bool has_line(const struct sim_unit *unit, const char *line)
{
    const char *text = unit->loaded_hash[0] != '\0' ? unit->loaded_text : unit->text;

    return text != NULL && strstr(text, line) != NULL;
}

bool sim_unit_restarts(const struct sim_unit *unit)
{
    return has_line(unit, SIM_RESTART);
}

/* Events of one millisecond get their order by 'rank'. */
uint64_t sim_stamp_us(const struct systemd *systemd, unsigned rank)
{
    return sim_clock_ms(systemd->host) * 1000 + rank;
}

/* ---- Restart= ---- */

struct restart {
    struct systemd *systemd;
    struct sim_unit *unit;
    uint32_t run;
};

static void on_restart(void *data, bool lost)
{
    struct restart *restart = data;
    struct sim_unit *unit = restart->unit;

    if (!lost && unit->awaits_restart && unit->run == restart->run && unit->job == SIM_JOB_NONE) {
        unit->restarts++;
        sim_unit_job(restart->systemd, unit, SIM_JOB_START);
    }
    free(restart);
}

void sim_restart_later(struct systemd *systemd, struct sim_unit *unit)
{
    struct restart *restart;

    if (!sim_unit_restarts(unit))
        return;
    unit->exit_us = sim_stamp_us(systemd, 0);
    unit->awaits_restart = true;
    sim_unit_set_state(systemd, unit, SIM_ACTIVATING);
    restart = NEW0(struct restart);
    *restart = (struct restart){systemd, unit, unit->run};
    sim_after(RESTART_MS, SIM_HOST, systemd->host, on_restart, restart);
}

const char *sim_restart_refusal(const struct systemd *systemd, struct sim_unit *unit)
{
    if (systemd->base.is_down && (has_line(unit, SIM_REQUIRES) || has_line(unit, SIM_BINDS_TO)))
        return "dependency";
    if (!sim_unit_restarts(unit))
        return NULL;
    if (unit->limit_count == 0 || sim.now_ms > unit->limit_since_ms + LIMIT_INTERVAL_MS) {
        unit->limit_since_ms = sim.now_ms;
        unit->limit_count = 0;
    }
    return ++unit->limit_count > LIMIT_BURST ? "failed" : NULL;
}

/* ---- faults ---- */

void sim_database_is_away(struct sim_host *host, uint64_t ms)
{
    struct sim_unit *unit;

    host->database_back_ms = MAX(host->database_back_ms, sim.now_ms + ms);
    LL_FOREACH (sim_systemd_units(host), unit)
        if (sim_unit_restarts(unit))
            sim_systemd_meddle(host, unit, true);
}

static void on_base_back(void *data, bool lost)
{
    struct systemd *systemd = data;

    if (lost)
        return;
    sim_note(systemd->host, "    " SIM_BASE " runs again");
    systemd->base.is_down = false;
    systemd->base.entered_us = sim_stamp_us(systemd, 2);
    sim_systemd_signal(systemd, SIM_BASE, SIM_ACTIVE, 0);
}

static bool is_hit_by_crash(const struct sim_unit *unit)
{
    if (unit->state == SIM_ACTIVATING && unit->job == SIM_JOB_START && !unit->awaits_restart)
        return has_line(unit, SIM_BINDS_TO);
    return unit->state == SIM_ACTIVE && unit->job == SIM_JOB_NONE &&
           (has_line(unit, SIM_BINDS_TO) || has_line(unit, SIM_REQUIRES));
}

/* BindsTo= stops a unit at once, also during its start. Requires= passes the next restart on, which then
 * fails. */
void sim_base_crashes(struct sim_host *host, uint64_t ms)
{
    struct systemd *systemd = host->systemd;
    struct sim_unit *unit;

    if (systemd == NULL || systemd->base.is_down)
        return;
    sim_note(host, SIM_BASE " crashes");
    systemd->base.is_down = true;
    systemd->base.restarts++;
    systemd->base.left_us = sim_stamp_us(systemd, 2);
    sim_after(ms, SIM_HOST, host, on_base_back, systemd);
    LL_FOREACH (systemd->units, unit) {
        if (!is_hit_by_crash(unit))
            continue;
        sim_law_failed(host, unit);
        sim_unit_job(systemd, unit, has_line(unit, SIM_BINDS_TO) ? SIM_JOB_STOP : SIM_JOB_RESTART);
    }
}

/* ---- GetAll ---- */

static void add_text(sd_bus_message *reply, const char *name, const char *text)
{
    sim_message_add_text(reply, name);
    sim_message_add_text(reply, text);
}

static void add_number(sd_bus_message *reply, const char *name, uint64_t number)
{
    sim_message_add_text(reply, name);
    sim_message_add_number(reply, number);
}

void sim_restart_add_properties(const struct systemd *systemd, const char *name, sd_bus_message *reply)
{
    const struct sim_unit *unit = sim_systemd_unit(systemd->host, name);

    if (streq(name, SIM_BASE)) {
        add_text(reply, "ActiveState", systemd->base.is_down ? "activating" : "active");
        add_text(reply, "SubState", systemd->base.is_down ? "auto-restart" : "running");
        add_number(reply, "NRestarts", systemd->base.restarts);
        add_number(reply, "ActiveEnterTimestampMonotonic", systemd->base.entered_us);
        add_number(reply, "ActiveExitTimestampMonotonic", systemd->base.left_us);
    }
    if (unit == NULL || !sim_unit_restarts(unit))
        return;
    add_text(reply, "ActiveState", sim_active_word(unit->state));
    add_text(reply, "SubState", sim_unit_sub_word(unit));
    add_text(reply, "Restart", "always");
    add_text(reply, "Type", has_line(unit, "Type=oneshot") ? "oneshot" : "simple");
    add_text(reply, "Result",
             unit->state != SIM_FAILED ? "success"
             : unit->shows_limit       ? "start-limit-hit"
                                       : "exit-code");
    add_text(reply, "Requires", has_line(unit, SIM_REQUIRES) ? SIM_BASE : "");
    add_text(reply, "BindsTo", has_line(unit, SIM_BINDS_TO) ? SIM_BASE : "");
    add_number(reply, "NRestarts", unit->restarts);
    add_number(reply, "InactiveExitTimestampMonotonic", unit->began_us);
    add_number(reply, "ExecMainExitTimestampMonotonic", unit->exit_us);
}
