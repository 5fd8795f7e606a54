/* SPDX-License-Identifier: Apache-2.0 */
/* The memory and CPU that units have reserved on each machine (units/reservation.h). A machine whose capacity
 * is not known takes every unit, as machines did before units could reserve anything. Measurements change,
 * and never drive a unit away: they only count for the next one. Internal to constraints/. */
#pragma once

#include "base/str.h"
#include "constraints/planner_state.h"

/* Reads the capacity of one machine, and finds the largest of all. The latter returns whether that has
 * changed. */
void room_read_capacity(struct planner *p, uint32_t machine);
bool room_find_largest(struct planner *p);

/* The previous copy of a unit that is not global on the machine, or NULL. */
const struct plan_copy *room_find_copy(const struct planner *p, uint32_t unit, uint32_t machine);

/* Reserves what the unit's own revision needs ('by' is 1), or releases it (-1). */
void room_reserve(struct planner *p, uint32_t unit, uint32_t machine, int by);

/* Adds the previous copies of the unit to their machines ('by' is 1), or takes them off (-1). */
void room_reserve_copies(struct planner *p, uint32_t unit, int by);

/* The unit is on the machine from now on ('by' is 1), or not any more (-1). It takes the place of its
 * previous copy there. A global unit reserves what its copy on that machine needs. */
void room_occupy(struct planner *p, uint32_t unit, uint32_t machine, int by);

/* What the unit has reserved on the machine, itself or by a previous copy; NULL: nothing. That is free for
 * the unit. */
const struct reservation *room_held(const struct planner *p, uint32_t unit, uint32_t machine);

/* FIT_YES, FIT_MEMORY, FIT_CPU or FIT_JOBS. What the unit itself has reserved there does not count. */
enum fit room_fit(const struct planner *p, uint32_t unit, uint32_t machine);

/* Whether the unit would fit if no other job were there. */
bool room_fits_without_jobs(const struct planner *p, uint32_t unit, uint32_t machine);

/* For a unit that finds too little there: how much is missing, compared with the largest machine. */
double room_missing(const struct planner *p, uint32_t unit, uint32_t machine);

/* How good the machine is for the job; less is better. If it reserves something, what is left after it: of
 * memory and of CPU, each compared with the largest machine, in millionths. Otherwise the other jobs there. A
 * machine whose capacity is not known comes after all others. */
uint32_t room_job_score(const struct planner *p, uint32_t unit, uint32_t machine);

/* How many copies of the unit fit on the machine; at most 'max'. */
uint32_t room_copies(const struct planner *p, uint32_t unit, uint32_t machine, uint32_t max);

/* What the unit reserves on the machine. */
uint64_t room_memory(const struct planner *p, uint32_t unit, uint32_t machine);

/* Chooses the unit for room_share(). */
void room_begin(struct planner *p, uint32_t unit);

/* How much of the machine is reserved if the chosen unit is there, in percent: the larger one of the shares
 * of its memory and of its CPUs. */
static inline uint32_t room_share(const struct planner *p, uint32_t machine)
{
    const struct reserved *reserved = &p->reserved[machine];
    const struct need *need = &p->need;
    int64_t own = need->relative ? (int64_t)room_memory(p, need->unit, machine) : need->memory;
    const struct reservation *held =
        need->machine == machine || need->has_copies ? room_held(p, need->unit, machine) : NULL;
    const int64_t held_memory =
        held != NULL ? (int64_t)reservation_memory(held, p->cluster.machines[machine]->capacity.installed)
                     : 0;
    double memory = (double)(reserved->memory + own - held_memory) * reserved->per_byte,
           cpu = (double)(reserved->cpu + need->cpu - (held != NULL ? held->cpu : 0)) * reserved->per_cpu,
           most = memory > cpu ? memory : cpu;

    return (uint32_t)(most > reserved->least ? most : reserved->least);
}

/* The item of the chosen unit's score (choice.h) that is about what is reserved. */
uint32_t room_score(const struct planner *p, uint32_t unit, uint32_t machine);

/* What is free on the machine for the unit, negative: too much is reserved. */
int64_t room_free_memory(const struct planner *p, uint32_t unit, uint32_t machine);

/* Appends why the unit does not fit: "MemoryMax=512M, but only 300M of 950M are free". */
void room_explain(const struct planner *p, uint32_t unit, uint32_t machine, enum fit fit, struct strbuf *why);
