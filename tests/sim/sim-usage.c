/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates fleetd/worker/usage/usage.h: every host has the same room all the time, and nobody asks. */
#include <config.h>

#include <stdlib.h>

#include "base/alloc.h"
#include "fleetd/worker/usage/disks.h"
#include "fleetd/worker/usage/usage.h"
#include "protocol/decode.h"
#include "tests/sim/sim.h"

#define GIB ((uint64_t)1024 * 1024 * 1024)

struct usage {
    void (*done)(void *data);
    void *done_data;
};

struct usage *usage_new(struct worker *worker)
{
    return NEW0(struct usage);
}

void usage_configure(struct usage *usage)
{
}

Fleet__HostCapacity *usage_opening(struct usage *usage)
{
    Fleet__HostCapacity capacity = FLEET__HOST_CAPACITY__INIT;

    capacity.installed_memory = capacity.memory = 16 * GIB;
    capacity.other_memory = GIB;
    capacity.cpu = 400;
    return decode_copy(&capacity);
}

const struct measurement *usage_measurement(const struct usage *usage)
{
    static const struct measurement none;

    return &none;
}

const struct host_state *usage_host_state(const struct usage *usage)
{
    static const struct host_state well;

    return &well;
}

struct disks *usage_disks(const struct usage *usage)
{
    return NULL;
}

void disks_want(struct disks *disks, const Fleet__ShareUnit *wanted, size_t wanted_count,
                const char *const *removed, size_t removed_count, bool complete)
{
}

void disks_fill_health(struct disks *disks, Fleet__HostHealth *health)
{
}

void usage_ask(struct usage *usage, const Fleet__HostRequest *request)
{
}

void usage_session_lost(struct usage *usage)
{
}

static void on_closed(void *data)
{
    struct usage *usage = data;
    void (*done)(void *) = usage->done;
    void *done_data = usage->done_data;

    free(usage);
    done(done_data);
}

void usage_close(struct usage *usage, void (*done)(void *data), void *data)
{
    usage->done = done;
    usage->done_data = data;
    sim_defer(sim.current, on_closed, usage);
}
