/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates systemd's timers, and their stamp files on the host's disk (fleetd/agent/jobs/timer_stamp.h).
 *
 * A timer has OnCalendar=*:*:0/N. It starts the service of its name, if the host has one, and does not elapse
 * again before that service has ended. With Persistent=yes it counts from its stamp, so one run stands for
 * all that were missed. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/agent/jobs/timer_stamp.h"
#include "tests/sim/sim-systemd.h"

#define CALENDAR "OnCalendar=*:*:0/"

/* ---- stamp files ---- */

struct sim_stamp {
    char *timer;
    uint64_t token; /* 0: the file is empty. */
    uint64_t wall_ms;
    struct sim_stamp *next;
};

static struct sim_stamp *stamp_of(struct sim_host *host, const char *timer)
{
    struct sim_stamp *stamp;

    LL_FOREACH (host->stamps, stamp)
        if (streq(stamp->timer, timer))
            return stamp;
    stamp = NEW0(struct sim_stamp);
    stamp->timer = xstrdup(timer);
    LL_PREPEND(host->stamps, stamp);
    return stamp;
}

void sim_stamps_free(struct sim_host *host)
{
    struct sim_stamp *stamp, *next;

    LL_FOREACH_SAFE (host->stamps, stamp, next) {
        free(stamp->timer);
        free(stamp);
    }
    host->stamps = NULL;
}

uint64_t timer_stamp_read(bool user, const char *timer, uint64_t token)
{
    const struct sim_stamp *stamp = stamp_of(sim.current, timer);

    return stamp->token == 0 || stamp->token == token ? stamp->wall_ms : 0;
}

int timer_stamp_write(bool user, const char *timer, uint64_t token, uint64_t ms, struct err *err)
{
    struct sim_stamp *stamp = stamp_of(sim.current, timer);

    if (sim_dies_here())
        return 0;
    stamp->token = token;
    stamp->wall_ms = ms;
    return 0;
}

/* ---- timers ---- */

static char *sibling_name(const char *name, const char *suffix)
{
    return xasprintf("%.*s%s", (int)(strrchr(name, '.') - name), name, suffix);
}

static struct sim_unit *sibling(const struct systemd *systemd, const struct sim_unit *unit,
                                const char *suffix)
{
    _cleanup_(freep) char *name = sibling_name(unit->name, suffix);

    return sim_systemd_unit(systemd->host, name);
}

static uint64_t period_ms(const struct sim_unit *timer)
{
    return 1000 * strtoull(strstr(sim_process_text(timer), CALENDAR) + strlen(CALENDAR), NULL, 10);
}

static bool is_persistent(const struct sim_unit *timer)
{
    return strstr(sim_process_text(timer), "Persistent=yes") != NULL;
}

static bool is_down(const struct sim_unit *unit)
{
    return (unit->state == SIM_INACTIVE || unit->state == SIM_FAILED) && unit->job == SIM_JOB_NONE;
}

static void signal_timer(struct systemd *systemd, const struct sim_unit *timer)
{
    sd_bus_message *m = sim_signal_new("PropertiesChanged");

    m->path = xasprintf(UNIT_PATH "/%s", timer->name);
    sim_message_add_text(m, SYSTEMD ".Timer");
    sim_message_add_text(m, "LastTriggerUSec");
    sim_message_add_number(m, timer->elapsed_wall_ms * 1000);
    sim_bus_post(systemd, NULL, m);
}

struct elapse {
    struct systemd *systemd;
    struct sim_unit *timer;
    uint32_t run;
};

static void on_elapsed(void *data, bool lost);

static void wait_from(struct systemd *systemd, struct sim_unit *timer, uint64_t base_ms)
{
    struct elapse *elapse = NEW0(struct elapse);
    const uint64_t now = wall_ms();

    *elapse = (struct elapse){systemd, timer, timer->run};
    timer->awaits_service = false;
    timer->due_wall_ms = (base_ms / period_ms(timer) + 1) * period_ms(timer);
    signal_timer(systemd, timer);
    sim_after(timer->due_wall_ms > now ? timer->due_wall_ms - now : 1, SIM_HOST, systemd->host, on_elapsed,
              elapse);
}

static void trigger(struct systemd *systemd, struct sim_unit *timer)
{
    struct sim_unit *service = sibling(systemd, timer, ".service");
    const uint64_t now = wall_ms();

    timer->elapsed_wall_ms = now;
    if (is_persistent(timer))
        stamp_of(systemd->host, timer->name)->wall_ms = now;
    /* systemd has unloaded a service that was removed before this start of the timer. */
    if (service == NULL || !sim_unit_is_found(service) ||
        (service->text == NULL && service->began_ms < timer->began_ms) ||
        sim_is_placeholder(service->loaded_hash[0] != '\0' ? sim_content_text(service->loaded_hash)
                                                           : service->text)) {
        wait_from(systemd, timer, now);
        return;
    }
    sim_note(systemd->host, "    %s elapses", timer->name);
    if (service->text == NULL && registry_unit(sim_truth(), timer->name) != NULL &&
        streq(registry_unit(sim_truth(), timer->name)->target, systemd->host->machine_id) &&
        registry_unit(sim_truth(), service->name) == NULL)
        sim_fail("law 22: %s starts %s, which was destroyed", timer->name, service->name);
    timer->awaits_service = true;
    signal_timer(systemd, timer);
    if (!is_down(service))
        return;
    service->triggered_for_wall_ms = now - now % period_ms(timer);
    sim_unit_job(systemd, service, SIM_JOB_START);
}

static void on_elapsed(void *data, bool lost)
{
    _cleanup_(freep) struct elapse *elapse = data;

    if (!lost && elapse->timer->state == SIM_ACTIVE && elapse->timer->run == elapse->run)
        trigger(elapse->systemd, elapse->timer);
}

void sim_timer_start(struct systemd *systemd, struct sim_unit *timer)
{
    struct sim_stamp *stamp = is_persistent(timer) ? stamp_of(systemd->host, timer->name) : NULL;
    const uint64_t now = wall_ms();

    timer->elapsed_wall_ms = stamp != NULL && stamp->wall_ms < now ? stamp->wall_ms : 0;
    if (stamp != NULL && stamp->wall_ms == 0)
        stamp->wall_ms = now;
    wait_from(systemd, timer, timer->elapsed_wall_ms != 0 ? timer->elapsed_wall_ms : now);
}

void sim_timer_service_ended(struct systemd *systemd, const struct sim_unit *service)
{
    struct sim_unit *timer = sibling(systemd, service, ".timer");

    if (timer != NULL && timer != service && timer->state == SIM_ACTIVE && timer->awaits_service)
        wait_from(systemd, timer, timer->elapsed_wall_ms);
}

bool sim_timer_refers_to(const struct systemd *systemd, const struct sim_unit *service)
{
    const struct sim_unit *timer = sibling(systemd, service, ".timer");

    return timer != NULL && timer != service && timer->loaded_hash[0] != '\0';
}

/* A list must come last: sim-message.c does not know where it ends. */
void sim_timer_add_properties(const struct sim_unit *timer, sd_bus_message *reply)
{
    _cleanup_(freep) char *service = sibling_name(timer->name, ".service");
    const uint64_t due_us = timer->state == SIM_ACTIVE ? timer->due_wall_ms * 1000 : 0;

    sim_message_add_text(reply, "Unit");
    sim_message_add_text(reply, service);
    sim_message_add_text(reply, "LastTriggerUSec");
    sim_message_add_number(reply, timer->elapsed_wall_ms * 1000);
    sim_message_add_text(reply, "NextElapseUSecRealtime");
    sim_message_add_number(reply, timer->awaits_service ? 0 : due_us);
    sim_message_add_text(reply, "TimersCalendar");
    sim_message_add_text(reply, "OnCalendar");
    sim_message_add_text(reply, "");
    sim_message_add_number(reply, due_us);
}
