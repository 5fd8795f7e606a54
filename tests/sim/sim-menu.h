/* SPDX-License-Identifier: Apache-2.0 */
/* The deeds of a run: faults (sim-faults.c), and requests of users and operators (sim-users.c). sim-menu.c
 * draws them from the seed. */
#pragma once

#include "tests/sim/sim.h"

#define VARIANT_COUNT 6u

struct kind {
    const char *name;
    unsigned weight; /* How often it is drawn, compared with the others. */
    void (*act)(const struct sim_deed *deed);
};

/* Each kind of deed uses some of these. */
struct sim_deed {
    uint64_t at_ms, ms; /* When it begins, and how long it lasts. */
    const struct kind *kind;
    unsigned a, b; /* Indices of hosts. */
    unsigned variant;
    uint64_t mask; /* Random bits. */
    char unit[24];
};

static inline struct sim_host *host_a(const struct sim_deed *deed)
{
    return &sim.hosts[deed->a];
}

/* ---- sim-faults.c ---- */

/* Whether a copy has joined in the host's place. The host is told that it is no member any more. */
bool sim_is_displaced(const struct sim_host *host);

void deed_one_way(const struct sim_deed *deed);
void deed_isolate(const struct sim_deed *deed);
void deed_deaf(const struct sim_deed *deed);
void deed_split(const struct sim_deed *deed);
void deed_delay(const struct sim_deed *deed);
void deed_loss(const struct sim_deed *deed);

void deed_freeze(const struct sim_deed *deed);
void deed_suspend(const struct sim_deed *deed);
void deed_die(const struct sim_deed *deed);
void deed_die_within(const struct sim_deed *deed);
void deed_leader_dies_within(const struct sim_deed *deed);
void deed_restart(const struct sim_deed *deed);
void deed_power_cut(const struct sim_deed *deed);
void deed_copy(const struct sim_deed *deed);
void deed_slow_disk(const struct sim_deed *deed);
void deed_full_disk(const struct sim_deed *deed);
void deed_clock_jump(const struct sim_deed *deed);
void deed_bus_breaks(const struct sim_deed *deed);
void deed_operator_stops(const struct sim_deed *deed);
void deed_unit_dies(const struct sim_deed *deed);
void deed_database_is_away(const struct sim_deed *deed);
void deed_requirement_crashes(const struct sim_deed *deed);

void deed_change_ttl(const struct sim_deed *deed);
void deed_change_voters(const struct sim_deed *deed);
void deed_disable_engine(const struct sim_deed *deed);

void deed_keeper_dies(const struct sim_deed *deed);
void deed_keeper_hangs(const struct sim_deed *deed);

void deed_leader_is_cut_off(const struct sim_deed *deed);
void deed_leader_freezes(const struct sim_deed *deed);
void deed_leader_dies(const struct sim_deed *deed);
void deed_leader_is_slow(const struct sim_deed *deed);

/* ---- sim-users.c ---- */

void sim_users_begin(void);
void sim_ignore_answer(struct sim_request *request, unsigned status, void *data); /* For sim_http(). */

void deed_submit(const struct sim_deed *deed);
void deed_start(const struct sim_deed *deed);
void deed_stop(const struct sim_deed *deed);
void deed_load(const struct sim_deed *deed);
void deed_destroy(const struct sim_deed *deed);
void deed_destroy_and_submit(const struct sim_deed *deed);
void deed_burst(const struct sim_deed *deed);
void deed_restart_unit(const struct sim_deed *deed);
void deed_submit_services(const struct sim_deed *deed);
void deed_change_service(const struct sim_deed *deed);
void deed_question(const struct sim_deed *deed);
void deed_wait_for(const struct sim_deed *deed);

/* ---- sim-rollouts.c ---- */

void sim_rollouts_begin(void);
void deed_apply(const struct sim_deed *deed);
void deed_change_rollout(const struct sim_deed *deed);
void deed_scale(const struct sim_deed *deed);
void deed_restart_replicas(const struct sim_deed *deed);

/* ---- sim-jobs.c ---- */

void sim_jobs_begin(void);
void deed_submit_job(const struct sim_deed *deed);
void deed_change_job(const struct sim_deed *deed);
void deed_end_job(const struct sim_deed *deed);

/* ---- sim-users.c ---- */

void deed_metadata(const struct sim_deed *deed);
void deed_availability(const struct sim_deed *deed);
void deed_confirm_lost(const struct sim_deed *deed);

void deed_leave(const struct sim_deed *deed);
void deed_remove_machine(const struct sim_deed *deed);
void deed_remove_silent(const struct sim_deed *deed);
void deed_remove_leader(const struct sim_deed *deed);
void deed_prefer(const struct sim_deed *deed);
void deed_transfer(const struct sim_deed *deed);
