/* SPDX-License-Identifier: Apache-2.0 */
/* The contents of the hosts' data. Takes the place of transfer/point.c. law-moves.c gives the tasks their
 * times and failures. */
#include <config.h>

#include "tests/sim/swarm/stores.h"

#include <stdio.h>

#include "base/alloc.h"
#include "raftstore/registry/restore_points/points.h"
#include "tests/sim/swarm/mirrors.h"
#include "units/name.h"

#define COPIES_MAX      512u
#define DIRECTORIES_MAX 32u

/* A work directory of a restore point. */
struct point_copy {
    const struct sim_host *host;
    uint64_t work_id;
    unsigned directory;
    enum { COPY_NONE, COPY_PARTIAL, COPY_COMPLETE, COPY_EXCHANGED } state;
    struct store_contents contents;
    uint64_t boot; /* Of the last pass. */
};

static struct {
    struct stores live[SIM_HOSTS_MAX];
    uint64_t failing_until_ms[SIM_HOSTS_MAX];
    char directories[DIRECTORIES_MAX][64];
    struct point_copy copies[COPIES_MAX];
    size_t directory_count, copy_count;
} disks;

void swarm_stores_begin(void)
{
    memset(&disks, 0, sizeof disks);
}

struct stores *swarm_stores_on(const struct sim_host *host)
{
    return &disks.live[host->index];
}

/* NULL: the law does not follow the contents of this directory. */
static struct store_contents *find_store(struct stores *stores, const char *directory)
{
    for (unsigned i = 0; i < STORE_COUNT; i++) {
        _cleanup_(freep) char *name = xasprintf("rows%u", i);

        if (str_has_suffix(directory, name))
            return &stores->items[i];
    }
    return NULL;
}

void swarm_stores_install(const struct sim_host *host, const struct strlist *directories,
                          const struct stores *copy)
{
    struct stores source = *copy;

    for (size_t i = 0; i < directories->count; i++)
        if (find_store(&source, directories->items[i]) != NULL)
            *find_store(swarm_stores_on(host), directories->items[i]) =
                *find_store(&source, directories->items[i]);
}

/* ---- the copies of restore points ---- */

unsigned swarm_point_directories(char *const *directories, size_t count)
{
    unsigned bits = 0;

    for (size_t i = 0; i < count; i++) {
        size_t known = 0;

        while (known < disks.directory_count && !streq(disks.directories[known], directories[i]))
            known++;
        assert(known < DIRECTORIES_MAX);
        disks.directory_count += known == disks.directory_count;
        (void)snprintf(disks.directories[known], sizeof disks.directories[known], "%s", directories[i]);
        bits |= 1u << known;
    }
    return bits;
}

static struct point_copy *copy_of(const struct point_task *task, unsigned directory)
{
    for (struct point_copy *copy = disks.copies; copy < disks.copies + disks.copy_count; copy++)
        if (copy->host == task->host && copy->work_id == task->work_id && copy->directory == directory)
            return copy;
    assert(disks.copy_count < COPIES_MAX);
    disks.copies[disks.copy_count] =
        (struct point_copy){.host = task->host, .work_id = task->work_id, .directory = directory};
    return &disks.copies[disks.copy_count++];
}

static bool is_written(const struct point_copy *copy)
{
    char *directory = disks.directories[copy->directory];
    const struct registry_move part = {.group.directories = {.items = &directory, .count = 1}};

    for (const struct sim_unit *unit = sim_systemd_units(copy->host); unit != NULL; unit = unit->next)
        if (unit->running && swarm_writes(unit->name, &part))
            return true;
    return false;
}

static void check_unneeded(const struct point_copy *copy)
{
    for (const struct registry_point *point = registry_points(sim_truth()); point != NULL;
         point = point->next)
        if (point->work_id == copy->work_id && point->phase != POINT_ENDED && swarm.restored_ms == 0)
            sim_fail("law 50: %s deletes the restore point of release %u, which is %s", copy->host->name,
                     point->release, point_phase_to_string(point->phase));
}

static bool carry_out(const struct point_task *task, struct point_copy *copy, bool is_required)
{
    struct store_contents other = {0}, earlier = copy->contents;
    struct store_contents *live =
        find_store(swarm_stores_on(task->host), disks.directories[copy->directory]) ?: &other;

    switch (task->kind) {
    case MOVE_TASK_COPY_POINT:
        if (copy->state > COPY_PARTIAL)
            return false;
        copy->state = COPY_PARTIAL;
        return !task->host->disk_full;
    case MOVE_TASK_FINISH_POINT:
        if (copy->state == COPY_COMPLETE)
            return true;
        if (task->host->disk_full || is_written(copy))
            return false;
        copy->state = COPY_COMPLETE;
        copy->contents = *live;
        copy->boot = task->host->boots;
        return true;
    case MOVE_TASK_SYNC_POINT: return copy->state != COPY_COMPLETE || copy->boot == task->host->boots;
    case MOVE_TASK_CHECK_POINT: return copy->state == COPY_COMPLETE || !is_required;
    case MOVE_TASK_EXCHANGE_POINT:
        if (copy->state != COPY_COMPLETE)
            return copy->state != COPY_NONE || !is_required;
        if (is_written(copy))
            return false;
        points_law_exchanges(task->host, live, &earlier);
        copy->state = COPY_EXCHANGED;
        copy->contents = *live;
        *live = earlier;
        return true;
    case MOVE_TASK_DROP_POINT:
        check_unneeded(copy);
        copy->state = copy->state == COPY_EXCHANGED ? COPY_EXCHANGED : COPY_NONE;
        return true;
    case MOVE_TASK_PURGE: copy->state = COPY_NONE; return true;
    default: return true;
    }
}

bool swarm_point_carry_out(const struct point_task *task)
{
    if (sim.now_ms < disks.failing_until_ms[task->host->index])
        return false;
    for (unsigned i = 0; i < disks.directory_count; i++)
        if ((task->copies & 1u << i) && !carry_out(task, copy_of(task, i), task->required & 1u << i))
            return false;
    return true;
}

void swarm_point_tasks_fail(const struct sim_host *host, uint64_t ms)
{
    disks.failing_until_ms[host->index] = sim.now_ms + ms;
}

static bool is_listed(const struct point_copy *copy)
{
    for (const struct registry_move *move = registry_past_moves(sim_truth()); move != NULL; move = move->next)
        if (move_work_id(move) == copy->work_id && streq(move->from, copy->host->machine_id) &&
            strlist_has(&move->group.directories, disks.directories[copy->directory]))
            return true;
    return false;
}

const struct sim_host *swarm_unlisted_copy(void)
{
    for (const struct point_copy *copy = disks.copies; copy < disks.copies + disks.copy_count; copy++)
        if (copy->state != COPY_NONE && !is_listed(copy))
            return copy->host;
    return NULL;
}
