/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates the temporary services of the agent: their files (fleetd/agent/prepare/helper_io.h), and their
 * jobs in systemd. A helper fails like a unit with the same command. With SIM_SLOW it needs 20 s. */
#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/ports/port_map.h"
#include "fleetd/agent/prepare/helper_io.h"
#include "tests/sim/sim-laws.h"
#include "tests/sim/sim-systemd.h"
#include "units/prepare/rules.h"

#define SLOW_MS 20000u

struct sim_helper {
    char *name;
    char *text; /* NULL: it has no file. */
    struct strlist tokens;
    bool is_up;
    uint64_t up_ms;
    uint32_t job_id; /* 0: none. */
    bool stops;
    struct systemd *systemd;
    struct sim_helper *next;
};

static struct sim_helper *get(struct systemd *systemd, const char *name)
{
    struct sim_helper *helper;

    LL_FOREACH (systemd->helpers, helper)
        if (streq(helper->name, name))
            return helper;
    helper = NEW0(struct sim_helper);
    helper->name = xstrdup(name);
    helper->systemd = systemd;
    LL_APPEND(systemd->helpers, helper);
    return helper;
}

void sim_helpers_off(struct systemd *systemd)
{
    struct sim_helper *helper, *next;

    LL_FOREACH_SAFE (systemd->helpers, helper, next) {
        strlist_done(&helper->tokens);
        free(helper->name);
        free(helper->text);
        free(helper);
    }
}

bool sim_is_helper(const char *name)
{
    return str_has_prefix(name, HELPER_PREPARE) || str_has_prefix(name, HELPER_SURGE);
}

bool sim_cannot_prepare(const struct requirements *rules, const struct sim_host *host)
{
    for (size_t i = 0; i < rules->prepare.commands.count; i++) {
        _cleanup_(freep) char *line = xasprintf("ExecStart=%s", rules->prepare.commands.items[i]);

        if (sim_text_fails_on(host, line) ||
            (strstr(line, SIM_SLOW) != NULL && prepare_timeout_ms(&rules->prepare) < SLOW_MS))
            return true;
    }
    return false;
}

bool sim_surge_fails(const struct registry_unit *unit, const struct sim_host *host)
{
    const struct sim_unit *there = sim_systemd_unit(host, unit->name);

    return unit->requirements->service.dynamic && unit->requirements->update.start_first &&
           sim_text_fails_on(host, unit->content->text) && there != NULL && there->running;
}

struct agent_ports sim_surge_ports(const struct sim_host *host, const char *unit)
{
    _cleanup_(freep) char *name = prepare_helper_name(HELPER_SURGE, unit);
    const struct sim_helper *helper = host->systemd != NULL ? get(host->systemd, name) : NULL;

    return helper != NULL && helper->is_up ? port_map_of_tokens(&helper->tokens, SURGE_STEP)
                                           : (struct agent_ports){0};
}

const char *sim_surge_text(const struct sim_host *host, unsigned port, uint64_t *ret_age_ms)
{
    for (const struct sim_helper *helper = host->systemd->helpers; helper != NULL; helper = helper->next) {
        const struct agent_ports ports = port_map_of_tokens(&helper->tokens, SURGE_STEP);

        for (size_t i = 0; i < ports.count && helper->is_up; i++)
            if (ports.items[i].port == port) {
                *ret_age_ms = sim.now_ms - helper->up_ms;
                return helper->text ?: "";
            }
    }
    return NULL;
}

bool sim_surge_listens(const struct sim_host *host, unsigned port)
{
    return sim_surge_text(host, port, &(uint64_t){0}) != NULL;
}

/* ---- jobs ---- */

struct helper_job {
    struct sim_helper *helper;
    uint32_t id;
};

static void on_job_done(void *data, bool lost)
{
    _cleanup_(freep) struct helper_job *job = data;
    struct sim_helper *helper = job->helper;

    if (lost || helper->job_id != job->id)
        return;
    helper->job_id = 0;
    if (!helper->stops && !helper->is_up && helper->text != NULL &&
        str_has_prefix(helper->name, HELPER_PREPARE "podman-"))
        sim_podman_run(helper->systemd->host, helper->text);
    if (!helper->is_up)
        helper->up_ms = sim.now_ms;
    helper->is_up =
        !helper->stops && helper->text != NULL && !sim_text_fails_on(helper->systemd->host, helper->text);
    sim_note(helper->systemd->host, "    %s %s", helper->name,
             helper->is_up   ? "is up"
             : helper->stops ? "has stopped"
                             : "has failed");
    sim_signal_job(helper->systemd, helper->name, job->id,
                   helper->is_up || helper->stops ? "done" : "failed");
}

uint32_t sim_helper_job(struct systemd *systemd, const char *name, bool stops)
{
    struct sim_helper *helper = get(systemd, name);
    struct helper_job *job;
    uint64_t ms = 1 + sim_random(300);

    if (helper->text == NULL)
        return 0;
    if (helper->job_id != 0 && helper->stops == stops)
        return helper->job_id;
    if (!stops && !helper->is_up && strstr(helper->text, SIM_SLOW) != NULL)
        ms = SLOW_MS;
    helper->stops = stops;
    helper->job_id = ++systemd->last_job;
    job = NEW0(struct helper_job);
    *job = (struct helper_job){helper, helper->job_id};
    sim_after(ms, SIM_HOST, systemd->host, on_job_done, job);
    return helper->job_id;
}

/* ---- fleetd/agent/prepare/helper_io.h ---- */

int helper_file_write(const char *directory, const char *name, const char *text, const struct strlist *tokens,
                      struct err *err)
{
    struct sim_helper *helper = get(sim.current->systemd, name);

    if (sim_dies_here())
        return 0;
    if (sim.current->disk_full && sim_random(2) == 0)
        return err_set(err, -ENOSPC, "cannot write the unit file: %s", strerror(ENOSPC));
    if (helper->is_up || helper->job_id != 0)
        sim_fail("%s: the file of %s is replaced while it runs", sim.current->name, name);
    free(helper->text);
    helper->text = xstrdup(text);
    strlist_copy(&helper->tokens, tokens);
    return 0;
}

void helper_file_remove(const char *directory, const char *name)
{
    if (!sim_dies_here())
        free(TAKE_PTR(get(sim.current->systemd, name)->text));
}

void helper_files_scan(const char *directory, helper_file_found *found, void *data)
{
    const struct sim_helper *helper;

    LL_FOREACH (sim.current->systemd->helpers, helper)
        if (helper->text != NULL)
            found(helper->name, helper->text, &helper->tokens, data);
}

void helper_read_failure(uv_loop_t *loop, const char *name, uint64_t begin_us, uint64_t end_us,
                         void (*done)(const char *name, const char *text, void *data), void *data)
{
    done(name, "exit status 1", data);
}
