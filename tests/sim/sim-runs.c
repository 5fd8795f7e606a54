/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates the notes of ended runs on each host's disk, which survive a power cut
 * (fleetd/agent/jobs/run_disk.h), and fleet-job-done, which notes the success of a job
 * (programs/job_done/job_done.c). */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "base/times.h"
#include "fleetd/agent/jobs/run_disk.h"
#include "fleetd/agent/jobs/run_files.h"
#include "tests/sim/sim-systemd.h"

struct sim_run {
    struct agent_run run;
    struct sim_run *next;
};

static struct sim_run *run_find(const struct sim_host *host, const char *invocation)
{
    struct sim_run *run;

    LL_FOREACH (host->runs, run)
        if (streq(run->run.invocation, invocation))
            return run;
    return NULL;
}

static void run_add(struct sim_host *host, const struct agent_run *noted)
{
    struct sim_run *run = run_find(host, noted->invocation);

    if (run == NULL) {
        run = NEW0(struct sim_run);
        LL_APPEND(host->runs, run);
    }
    run->run = *noted;
}

void sim_runs_free(struct sim_host *host)
{
    struct sim_run *run, *next;

    LL_FOREACH_SAFE (host->runs, run, next) {
        free(run);
    }
    host->runs = NULL;
}

bool sim_has_success(const struct sim_host *host, const char *unit, uint64_t launch)
{
    const struct sim_run *run;

    LL_FOREACH (host->runs, run)
        if (streq(run->run.unit, unit) && run->run.result == RUN_SUCCEEDED && run->run.generation >= launch)
            return true;
    return false;
}

void sim_job_done(struct sim_host *host, const struct sim_unit *unit)
{
    const struct agent_dropin *dropin = &unit->loaded_dropin;
    struct agent_run run = {.result = RUN_SUCCEEDED, .generation = dropin->job, .end_ms = wall_ms()};
    uint8_t id[INVOCATION_SIZE] = {0};

    if (dropin->job == 0 || (host->disk_full && sim_random(2) == 0))
        return;
    memcpy(id, &(uint32_t){unit->run}, sizeof(uint32_t)); /* As in sim-message.c. */
    id_to_hex(id, sizeof id, run.invocation);
    snprintf(run.unit, sizeof run.unit, "%s", unit->name);
    memcpy(run.hash, dropin->hash, sizeof run.hash);
    if (streq(run.invocation, dropin->earlier.invocation)) {
        run.generation = dropin->earlier.generation;
        memcpy(run.hash, dropin->earlier.hash, sizeof run.hash);
    }
    run_add(host, &run);
}

int run_files_open(const char *directory, void (*each)(const struct agent_run *run, void *data), void *data,
                   struct err *err)
{
    struct sim_run *run;

    LL_FOREACH (sim.current->runs, run)
        each(&run->run, data);
    return 0;
}

bool run_files_read(const char *directory, const char *invocation, struct agent_run *ret)
{
    const struct sim_run *run = run_find(sim.current, invocation);

    if (run != NULL)
        *ret = run->run;
    return run != NULL;
}

void run_disk_write(struct agent *agent, const struct agent_run *run)
{
    if (!sim_dies_here() && (!sim.current->disk_full || sim_random(2) == 0))
        run_add(sim.current, run);
}

void run_disk_sync(struct agent *agent, const char *invocation)
{
}

void run_disk_remove(struct agent *agent, const char *invocation)
{
    struct sim_run *run = run_find(sim.current, invocation);

    if (run == NULL || sim_dies_here())
        return;
    LL_DELETE(sim.current->runs, run);
    free(run);
}

bool run_disk_is_busy(const struct agent *agent)
{
    return false;
}
