/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/room.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/size.h"

#define SHARE_UNKNOWN 100 /* A machine that tells nothing is taken after all others. */

static const struct reservation *reservation_of(const struct planner *p, uint32_t unit)
{
    return &p->cluster.units[unit].facts->requirements->reservation;
}

static const struct plan_capacity *capacity_of(const struct planner *p, uint32_t machine)
{
    return &p->cluster.machines[machine]->capacity;
}

uint64_t room_memory(const struct planner *p, uint32_t unit, uint32_t machine)
{
    return reservation_memory(reservation_of(p, unit), capacity_of(p, machine)->installed);
}

const struct plan_copy *room_find_copy(const struct planner *p, uint32_t unit, uint32_t machine)
{
    const struct plan_unit *facts = p->cluster.units[unit].facts;

    for (size_t i = 0; i < facts->copy_count; i++)
        if (streq(facts->copies[i].machine, p->cluster.machines[machine]->id))
            return &facts->copies[i];
    return NULL;
}

static const struct reservation *copy_on(const struct planner *p, uint32_t unit, uint32_t machine)
{
    const struct plan_copy *copy =
        p->cluster.units[unit].global ? planner_held(p, unit, machine) : room_find_copy(p, unit, machine);

    return copy != NULL ? &copy->requirements->reservation : NULL;
}

static bool is_on(const struct planner *p, uint32_t unit, uint32_t machine)
{
    return p->places[unit].machine == machine;
}

const struct reservation *room_held(const struct planner *p, uint32_t unit, uint32_t machine)
{
    if (p->cluster.units[unit].global)
        return NULL;
    return is_on(p, unit, machine) ? reservation_of(p, unit) : copy_on(p, unit, machine);
}

static void reserve(struct planner *p, const struct reservation *reservation, uint32_t machine, int by)
{
    p->reserved[machine].memory +=
        (int64_t)reservation_memory(reservation, capacity_of(p, machine)->installed) * by;
    p->reserved[machine].cpu += (int64_t)reservation->cpu * by;
}

void room_reserve_copies(struct planner *p, uint32_t unit, int by)
{
    const struct plan_unit *facts = p->cluster.units[unit].facts;

    for (size_t i = 0; i < facts->copy_count && !p->cluster.units[unit].global; i++) {
        const uint32_t machine = cluster_find_machine(&p->cluster, facts->copies[i].machine);

        if (machine == NONE)
            continue;
        reserve(p, &facts->copies[i].requirements->reservation, machine, by);
        planner_touch(p, machine);
        if (by > 0)
            cluster_list_add(&p->cluster, &p->rooms[machine].copies, unit);
        else
            cluster_list_remove(&p->cluster, &p->rooms[machine].copies, unit);
    }
}

void room_reserve(struct planner *p, uint32_t unit, uint32_t machine, int by)
{
    struct reserved *reserved = &p->reserved[machine];

    reserve(p, reservation_of(p, unit), machine, by);
    if (!p->cluster.units[unit].job)
        return;
    reserved->job_memory += (int64_t)room_memory(p, unit, machine) * by;
    reserved->job_cpu += (int64_t)reservation_of(p, unit)->cpu * by;
    reserved->jobs += (uint32_t)by;
    reserved->plain_jobs += p->cluster.units[unit].reserves ? 0 : (uint32_t)by;
}

void room_occupy(struct planner *p, uint32_t unit, uint32_t machine, int by)
{
    const struct cluster_unit *occupant = &p->cluster.units[unit];
    const struct reservation *copy = copy_on(p, unit, machine);

    planner_touch(p, machine);
    if (copy != NULL && occupant->global) {
        reserve(p, copy, machine, by);
        return;
    }
    if (copy != NULL)
        reserve(p, copy, machine, -by);
    if (occupant->reserves || occupant->job)
        room_reserve(p, unit, machine, by);
}

int64_t room_free_memory(const struct planner *p, uint32_t unit, uint32_t machine)
{
    const struct plan_capacity *capacity = capacity_of(p, machine);
    const struct reservation *held = room_held(p, unit, machine);

    return (int64_t)capacity->memory - p->reserved[machine].memory +
           (held != NULL ? (int64_t)reservation_memory(held, capacity->installed) : 0);
}

static int64_t free_cpu(const struct planner *p, uint32_t unit, uint32_t machine)
{
    const struct reservation *held = room_held(p, unit, machine);

    return (int64_t)capacity_of(p, machine)->cpu - p->reserved[machine].cpu + (held != NULL ? held->cpu : 0);
}

/* How many more jobs the machine takes for which their number counts, if the job is one of them. */
static uint32_t free_slots(const struct planner *p, uint32_t unit, uint32_t machine)
{
    const struct plan_capacity *capacity = capacity_of(p, machine);
    const struct reserved *reserved = &p->reserved[machine];
    const uint32_t all = capacity->known && capacity->cpus > 0 ? capacity->cpus : 1,
                   others = (capacity->known ? reserved->plain_jobs : reserved->jobs) -
                            (is_on(p, unit, machine) ? 1 : 0);

    return all > others ? all - others : 0;
}

/* Whether it counts for the job how many others are there. */
static bool needs_slot(const struct planner *p, uint32_t unit, uint32_t machine)
{
    return p->cluster.units[unit].job && !(p->cluster.units[unit].reserves && capacity_of(p, machine)->known);
}

enum fit room_fit(const struct planner *p, uint32_t unit, uint32_t machine)
{
    const int64_t memory = (int64_t)room_memory(p, unit, machine);
    const unsigned cpu = reservation_of(p, unit)->cpu;

    if (needs_slot(p, unit, machine))
        return free_slots(p, unit, machine) > 0 ? FIT_YES : FIT_JOBS;
    if (!capacity_of(p, machine)->known)
        return FIT_YES;
    if (memory > 0 && memory > room_free_memory(p, unit, machine))
        return FIT_MEMORY;
    return cpu > 0 && cpu > free_cpu(p, unit, machine) ? FIT_CPU : FIT_YES;
}

bool room_fits_without_jobs(const struct planner *p, uint32_t unit, uint32_t machine)
{
    const struct reserved *reserved = &p->reserved[machine];
    const struct plan_capacity *capacity = capacity_of(p, machine);

    return !capacity->known || ((int64_t)room_memory(p, unit, machine) <=
                                    (int64_t)capacity->memory - reserved->memory + reserved->job_memory &&
                                (int64_t)reservation_of(p, unit)->cpu <=
                                    (int64_t)capacity->cpu - reserved->cpu + reserved->job_cpu);
}

static double share_of(int64_t amount, uint64_t all)
{
    return amount > 0 ? (double)amount / (double)all : 0;
}

double room_missing(const struct planner *p, uint32_t unit, uint32_t machine)
{
    return share_of((int64_t)room_memory(p, unit, machine) - room_free_memory(p, unit, machine),
                    p->most_memory) +
           share_of(reservation_of(p, unit)->cpu - free_cpu(p, unit, machine), p->most_cpu);
}

uint32_t room_job_score(const struct planner *p, uint32_t unit, uint32_t machine)
{
    if (!capacity_of(p, machine)->known)
        return UINT32_MAX;
    if (!p->cluster.units[unit].reserves)
        return p->reserved[machine].jobs - is_on(p, unit, machine);
    return (uint32_t)(1e6 *
                      (share_of(room_free_memory(p, unit, machine) - (int64_t)room_memory(p, unit, machine),
                                p->most_memory) +
                       share_of(free_cpu(p, unit, machine) - reservation_of(p, unit)->cpu, p->most_cpu)));
}

uint32_t room_score(const struct planner *p, uint32_t unit, uint32_t machine)
{
    if (p->cluster.units[unit].job)
        return room_job_score(p, unit, machine);
    if (!p->cluster.units[unit].reserves)
        return 0;
    return p->packing ? UINT32_MAX - room_share(p, machine) : room_share(p, machine);
}

void room_read_capacity(struct planner *p, uint32_t machine)
{
    const struct plan_capacity *capacity = capacity_of(p, machine);
    struct reserved *reserved = &p->reserved[machine];

    reserved->per_byte = capacity->memory > 0 ? 100.0 / (double)capacity->memory : 0;
    reserved->per_cpu = capacity->cpu > 0 ? 100.0 / capacity->cpu : 0;
    reserved->least = capacity->known ? 0 : SHARE_UNKNOWN;
    planner_touch(p, machine);
}

bool room_find_largest(struct planner *p)
{
    uint64_t memory = 1, cpu = 1;
    bool changed;

    for (uint32_t m = 0; m < p->cluster.machine_count; m++) {
        const struct plan_capacity *capacity = capacity_of(p, m);

        if (capacity->known && capacity->memory > memory)
            memory = capacity->memory;
        if (capacity->known && capacity->cpu > cpu)
            cpu = capacity->cpu;
    }
    changed = memory != p->most_memory || cpu != p->most_cpu;
    p->most_memory = memory;
    p->most_cpu = cpu;
    return changed;
}

void room_begin(struct planner *p, uint32_t unit)
{
    const struct reservation *r = reservation_of(p, unit);

    p->need = (struct need){.unit = unit,
                            .machine = p->places[unit].machine,
                            .has_copies = p->cluster.units[unit].facts->copy_count > 0,
                            .memory = (int64_t)reservation_memory(r, 0),
                            .cpu = r->cpu,
                            .relative = r->memory[0].permyriad + r->memory[1].permyriad > 0};
}

uint32_t room_copies(const struct planner *p, uint32_t unit, uint32_t machine, uint32_t max)
{
    const int64_t memory = (int64_t)room_memory(p, unit, machine);
    const unsigned cpu = reservation_of(p, unit)->cpu;
    int64_t copies = max;

    if (needs_slot(p, unit, machine))
        return free_slots(p, unit, machine) < max ? free_slots(p, unit, machine) : max;
    if (!capacity_of(p, machine)->known)
        return max;
    if (memory > 0 && room_free_memory(p, unit, machine) / memory < copies)
        copies = room_free_memory(p, unit, machine) / memory;
    if (cpu > 0 && free_cpu(p, unit, machine) / cpu < copies)
        copies = free_cpu(p, unit, machine) / cpu;
    return copies > 0 ? (uint32_t)copies : 0;
}

static char *free_text(int64_t bytes)
{
    return bytes > 0 ? size_format((uint64_t)bytes) : xstrdup("nothing");
}

void room_explain(const struct planner *p, uint32_t unit, uint32_t machine, enum fit fit, struct strbuf *why)
{
    const struct plan_capacity *capacity = capacity_of(p, machine);
    const struct reservation *r = reservation_of(p, unit);
    const int64_t cpu = free_cpu(p, unit, machine);
    _cleanup_(freep) char *wanted = size_format(room_memory(p, unit, machine)),
                          *left = free_text(room_free_memory(p, unit, machine)),
                          *all = size_format(capacity->memory);

    if (fit == FIT_JOBS && !capacity->known)
        strbuf_add(why, "another job runs there, and its capacity is not known");
    else if (fit == FIT_JOBS)
        strbuf_addf(why, "there is a job on each of its CPUs (%u)", capacity->cpus > 0 ? capacity->cpus : 1);
    else if (fit == FIT_CPU)
        strbuf_addf(why, "ReserveCPU=%u%% does not fit: %d%% of %u%% are free", r->cpu,
                    (int)(cpu > 0 ? cpu : 0), capacity->cpu);
    else
        strbuf_addf(why, "it needs %s of memory (%s), and %s of %s is free", wanted, r->memory_option, left,
                    all);
}
