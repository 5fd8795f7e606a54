/* SPDX-License-Identifier: Apache-2.0 */
/* The faults and requests of a run. All of them ("deeds") are drawn from the seed before the run begins,
 * so a run can be repeated without some of them. Faults end by themselves. After the last deed, the
 * cluster must reach the wanted state, and be idle there. */
#include <config.h>

#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/sim/sim-menu.h"

#define WARM_UP_MS       12000u
#define QUIET_MS         16000u /* With the longest ttl, a wrong clock is recorded 15 s after a join. */
#define LEASE_MS_MAX     25000u
#define LOOK_MS          35000u /* Within this time, a leader that moves units by itself has looked for a move. */
#define IDLE_MS          30000u
#define IDLE_PERIODS_MAX 3u

/* The longest time from the end of faults to the wanted state: a ttl, and pauses of up to 60 s. */
#define SETTLE_MS 180000u
/* The longest time from the end of faults until every host has found the leader. */
#define SESSIONS_MS 30000u
#define JOIN_MS     3000u /* How soon a host that was not let in tries again, and has a session. */

#define BIG_EVERY   25u /* One seed of that many has a big cluster. */
#define LEAVE_EVERY 5u  /* One seed of that many has members that leave. */
#define ROLL_EVERY  7u  /* One seed of that many has rollouts. */
#define JOB_EVERY   4u  /* One seed of that many has jobs. */
#define PLAIN_EVERY 3u  /* One seed of that many has no services with Restart=. */

/* The first letter of a name selects the options: add_options() in sim-users.c. */
static const char *const some_units[] = {"p0", "p1", "p2", "p3", "w0",    "w1",  "c0", "c1",
                                         "c2", "m0", "m1", "g0", "s0",    "s1",  "s2", "s3",
                                         "r0", "r1", "f0", "f1", "t@web", "t@db"};

static struct sim_deed *deeds;
static size_t deed_count;
static uint64_t end_ms;
static uint64_t stretched_ms; /* The time over which deeds are spread; 0: one or two minutes. */

/* ---- the menu ---- */

static const struct kind kinds[] = {
    {"one-way", 6, deed_one_way},
    {"isolate", 5, deed_isolate},
    {"deaf", 3, deed_deaf},
    {"split", 5, deed_split},
    {"delay", 4, deed_delay},
    {"loss", 4, deed_loss},
    {"freeze", 5, deed_freeze},
    {"suspend", 4, deed_suspend},
    {"kill", 5, deed_die},
    {"die-within", 4, deed_die_within},
    {"leader-dies-within", 4, deed_leader_dies_within},
    {"restart", 4, deed_restart},
    {"power-cut", 5, deed_power_cut},
    {"copy", 3, deed_copy},
    {"slow-disk", 3, deed_slow_disk},
    {"full-disk", 3, deed_full_disk},
    {"clock-jump", 2, deed_clock_jump},
    {"bus-breaks", 3, deed_bus_breaks},
    {"operator-stops", 2, deed_operator_stops},
    {"unit-dies", 2, deed_unit_dies},
    {"leader-is-cut-off", 5, deed_leader_is_cut_off},
    {"leader-freezes", 5, deed_leader_freezes},
    {"leader-dies", 5, deed_leader_dies},
    {"leader-is-slow", 6, deed_leader_is_slow},
    {"submit", 20, deed_submit},
    {"start", 9, deed_start},
    {"stop", 8, deed_stop},
    {"load", 4, deed_load},
    {"destroy", 5, deed_destroy},
    {"destroy-and-submit", 5, deed_destroy_and_submit},
    {"burst", 3, deed_burst},
    {"metadata", 5, deed_metadata},
    {"availability", 5, deed_availability},
    {"confirm-lost", 2, deed_confirm_lost},
    {"restart-unit", 5, deed_restart_unit},
    {"question", 3, deed_question},
    {"wait", 4, deed_wait_for},
    {"agent-ttl", 2, deed_change_ttl},
    {"voters", 1, deed_change_voters},
    {"disable-engine", 1, deed_disable_engine},
    {"keeper-dies", 2, deed_keeper_dies},
    {"keeper-hangs", 2, deed_keeper_hangs},
};

static const struct kind member_kinds[] = {
    {"leave", 5, deed_leave},
    {"remove-machine", 4, deed_remove_machine},
    {"remove-silent", 3, deed_remove_silent},
    {"remove-leader", 2, deed_remove_leader},
    {"prefer", 5, deed_prefer},
    {"transfer-leadership", 3, deed_transfer},
};

static const struct kind rollout_kinds[] = {
    {"apply", 10, deed_apply},
    {"change-rollout", 4, deed_change_rollout},
    {"scale", 2, deed_scale},
    {"restart-replicas", 2, deed_restart_replicas},
};

static const struct kind job_kinds[] = {
    {"submit-job", 10, deed_submit_job},
    {"change-job", 4, deed_change_job},
    {"end-job", 3, deed_end_job},
};

static const struct kind service_kinds[] = {
    {"submit-services", 6, deed_submit_services},
    {"change-service", 2, deed_change_service},
    {"database-is-away", 5, deed_database_is_away},
    {"requirement-crashes", 4, deed_requirement_crashes},
};

static const struct kind *some_kind(const struct kind *menu, size_t count)
{
    unsigned sum = 0, drawn;

    for (size_t i = 0; i < count; i++)
        sum += menu[i].weight;
    drawn = (unsigned)sim_random(sum);
    for (size_t i = 0;; i++) {
        if (drawn < menu[i].weight)
            return &menu[i];
        drawn -= menu[i].weight;
    }
}

static uint64_t some_duration(uint64_t left_ms)
{
    static const uint64_t lengths[] = {300, 2000, 6000, 14000, 40000};
    uint64_t ms = 50 + sim_random(lengths[sim_random(ARRAY_SIZE(lengths))]);

    return ms < left_ms ? ms : left_ms;
}

static int compare_deeds(const void *x, const void *y)
{
    const struct sim_deed *a = x, *b = y;

    return a->at_ms != b->at_ms ? (a->at_ms < b->at_ms ? -1 : 1) : 0;
}

static void draw(struct sim_deed *deed, const struct kind *menu, size_t kind_count, unsigned host_count,
                 uint64_t span_ms)
{
    const char *unit = some_units[sim_random(ARRAY_SIZE(some_units))];

    deed->at_ms = WARM_UP_MS + sim_random(span_ms) * (stretched_ms > 0 ? stretched_ms / span_ms : 1);
    deed->kind = some_kind(menu, kind_count);
    deed->a = (unsigned)sim_random(host_count);
    deed->b = (unsigned)sim_random(host_count);
    deed->variant = (unsigned)sim_random(VARIANT_COUNT);
    deed->mask = sim_random(UINT64_MAX);
    deed->ms = some_duration(end_ms - deed->at_ms);
    if (host_count > 20 && sim_random(3) > 0)
        snprintf(deed->unit, sizeof deed->unit, "p%llu.service", (unsigned long long)sim_random(60));
    else
        snprintf(deed->unit, sizeof deed->unit, "%s.service", unit);
}

/* Not counting the host that is reserved for copies. */
static unsigned hosts_of(uint64_t seed)
{
    return seed % BIG_EVERY == 0 ? 20 + (unsigned)(seed / BIG_EVERY * 37 % 81) : 3 + (unsigned)(seed % 7);
}

void sim_menu_stretch(uint64_t ms)
{
    stretched_ms = ms;
}

static bool members_leave(uint64_t seed)
{
    return seed % LEAVE_EVERY == 1 || stretched_ms > 0;
}

/* Drawn after all other deeds, which so stay the same. */
static void add_deeds(const struct kind *menu, size_t kind_count, unsigned host_count, uint64_t span_ms)
{
    size_t count = 3 + sim_random(8);

    deeds = xrealloc(deeds, (deed_count + count) * sizeof *deeds);
    for (size_t i = deed_count; i < deed_count + count; i++)
        draw(&deeds[i], menu, kind_count, host_count, span_ms);
    deed_count += count;
}

size_t sim_menu_plan(uint64_t seed)
{
    uint64_t span_ms = 30000;

    /* With the generator's own step as the factor, later seeds would repeat the numbers of this one. */
    sim.chance = seed * 0x2545f4914f6cdd1du;
    deed_count = 30 + sim_random(50);
    span_ms += sim_random(90000);
    end_ms = WARM_UP_MS + (stretched_ms > 0 ? stretched_ms : span_ms) + 1000;
    free(deeds);
    deeds = xcalloc(deed_count, sizeof *deeds);
    for (size_t i = 0; i < deed_count; i++)
        draw(&deeds[i], kinds, ARRAY_SIZE(kinds), hosts_of(seed), span_ms);
    if (members_leave(seed))
        add_deeds(member_kinds, ARRAY_SIZE(member_kinds), hosts_of(seed), span_ms);
    if (seed % ROLL_EVERY == 5)
        add_deeds(rollout_kinds, ARRAY_SIZE(rollout_kinds), hosts_of(seed), span_ms);
    if (seed % JOB_EVERY == 2)
        for (unsigned i = 0; i < 3; i++)
            add_deeds(job_kinds, ARRAY_SIZE(job_kinds), hosts_of(seed), span_ms);
    if (seed % PLAIN_EVERY != 0)
        for (unsigned i = 0; i < 2; i++)
            add_deeds(service_kinds, ARRAY_SIZE(service_kinds), hosts_of(seed), span_ms);
    qsort(deeds, deed_count, sizeof *deeds, compare_deeds);
    return deed_count;
}

void sim_menu_done(void)
{
    free(deeds);
    deeds = NULL;
}

char *sim_menu_describe(size_t index)
{
    const struct sim_deed *deed = &deeds[index];

    return xasprintf("%3zu. %7.3f %s(h%02u, h%02u, %s, %u, %llu ms)", index, (double)deed->at_ms / 1000,
                     deed->kind->name, deed->a, deed->b, deed->unit, deed->variant,
                     (unsigned long long)deed->ms);
}

/* ---- the run ---- */

static void on_deed(void *data, bool lost)
{
    const struct sim_deed *deed = data;

    if (lost)
        return;
    sim_note(host_a(deed), "--- %s(h%02u, %s, %u, %llu ms)", deed->kind->name, deed->b, deed->unit,
             deed->variant, (unsigned long long)deed->ms);
    deed->kind->act(deed);
}

static void end_faults(void)
{
    sim_note(NULL, "--- faults are over");
    sim.calm = true;
    sim_link_heal_all();
    for (unsigned i = 0; i < sim.host_count; i++) {
        sim.hosts[i].dies_in = 0;
        sim.hosts[i].disk_full = false;
        sim.hosts[i].disk_slow_ms = 0;
        sim_shutdown_give_up(&sim.hosts[i]);
        if (sim.hosts[i].is_copy) {
            sim_power_cut(&sim.hosts[i]);
            continue;
        }
        sim_power_on(&sim.hosts[i]);
        sim_fleetd_start(&sim.hosts[i]);
        sim_member_readmit(&sim.hosts[i]);
    }
}

static void readmit_displaced(void)
{
    for (unsigned i = 0; i < sim.host_count - 1; i++)
        if (sim_is_displaced(&sim.hosts[i])) {
            sim_forget(&sim.hosts[i]);
            sim_fleetd_start(&sim.hosts[i]);
        }
}

/* A new leader begins waits anew, but they still end. */
static void check_answers(void)
{
    for (unsigned i = 0; i < sim.host_count; i++)
        if (sim_http_open(&sim.hosts[i]) > 0)
            sim_fail("somebody has asked %s, and was never answered", sim.hosts[i].name);
}

/* In one of nine seeds, the leader moves units by itself, one a second. */
static bool is_rebalanced(uint64_t seed)
{
    return seed % 9 == 4;
}

/* The leader may move each unit once, and looks for its next move after half a minute. */
static uint64_t rebalancing_ms(void)
{
    size_t count;

    (void)registry_units(sim_truth(), &count);
    return is_rebalanced(sim.seed) ? count * LOOK_MS : 0;
}

/* The sum of the generations of the units that move after a failure. */
static uint64_t flaky_generations(void)
{
    const struct registry_unit *f0 = registry_unit(sim_truth(), "f0.service"),
                               *f1 = registry_unit(sim_truth(), "f1.service");

    return (f0 != NULL ? f0->generation : 0) + (f1 != NULL ? f1->generation : 0);
}

/* A unit that fails on all machines is tried again, after an interval that doubles. So one of a few periods
 * is free of that. */
static void stay_idle(void)
{
    for (unsigned periods = 1;; periods++) {
        const uint64_t generations = flaky_generations();

        sim.messages = sim.actions = 0;
        sim_run_until(sim.now_ms + IDLE_MS);
        if (periods == IDLE_PERIODS_MAX || flaky_generations() == generations)
            return;
        sim_run_until(sim.now_ms + QUIET_MS);
    }
}

/* Runs until the cluster is in the wanted state, and has been quiet there for a while. */
static void wait_until_settled(void)
{
    const uint64_t quiet_ms = is_rebalanced(sim.seed) ? LOOK_MS : QUIET_MS;
    const uint64_t settle_ms = SETTLE_MS + rebalancing_ms();
    uint64_t begin_ms = sim.now_ms, since_ms = begin_ms, until_ms = begin_ms + settle_ms,
             called_ms = begin_ms + SESSIONS_MS;
    const char *fault = "";

    /* The registry learns a shorter lease length only when all longer leases have ended. */
    while (sim.now_ms < until_ms &&
           (fault != NULL || sim.now_ms - since_ms < quiet_ms || sim.now_ms - begin_ms < LEASE_MS_MAX)) {
        readmit_displaced();
        sim_run_until(sim.now_ms + 500);
        fault = sim_law_converged();
        if (sim_law_some_are_late() && sim.now_ms + JOIN_MS > called_ms)
            called_ms = sim.now_ms + JOIN_MS;
        if (sim.now_ms == called_ms && !sim_law_all_called())
            sim_fail("after %llu s some host has not found the leader: %s",
                     (unsigned long long)(called_ms - begin_ms) / 1000, fault != NULL ? fault : "");
        if (fault != NULL || sim.messages + sim.actions > 0)
            since_ms = sim.now_ms;
        sim.messages = sim.actions = 0;
    }
    if (fault != NULL)
        sim_fail("it does not come to the wanted state: %s", fault);
    if (sim.now_ms >= until_ms)
        sim_fail("it does not come to rest");
    sim_note(NULL, "--- all is well");
    stay_idle();
    if (sim.messages + sim.actions > 0)
        sim_fail("it is not idle: %llu messages, %llu actions", (unsigned long long)sim.messages,
                 (unsigned long long)sim.actions);
    check_answers();
    fault = sim_law_converged();
    if (fault != NULL)
        sim_fail("it leaves the wanted state again: %s", fault);
}

/* In every second seed, lost voters are replaced before the faults end, because the power stays off for
 * longer than the grace period. */
static void shorten_grace(void *data, bool lost)
{
    if (!lost)
        sim_http(data, "PATCH", "/fleet/v1/settings", "{\"settings\":{\"voters_grace\":\"12s\"}}",
                 sim_ignore_answer, NULL);
}

static void allow_moves(void *data, bool lost)
{
    if (!lost)
        sim_http(data, "PATCH", "/fleet/v1/settings", "{\"settings\":{\"rebalance_moves_per_hour\":3600}}",
                 sim_ignore_answer, NULL);
}

static void on_first_power(void *data, bool lost)
{
    if (!lost)
        sim_power_on(data);
}

bool sim_menu_run(uint64_t seed, const uint8_t *mask)
{
    jmp_buf fails;

    sim.fails = &fails;
    sim_menu_plan(seed);
    sim_users_begin();
    sim_rollouts_begin();
    sim_jobs_begin();
    sim_begin(seed, hosts_of(seed) + 1, seed % 3 == 0 ? 5 : 3);
    sim.sparing = stretched_ms > 0;
    sim.members_leave = members_leave(seed);
    if (setjmp(fails) != 0)
        return false; /* The run's memory is not freed: its state is broken. */
    sim.hosts[sim.host_count - 1].is_copy = true;
    for (unsigned i = 0; i < sim.host_count - 1; i++) {
        sim.hosts[i].role = i % 3 == 1 ? "web" : NULL;
        sim_after(i == 0 ? 0 : sim_random(2000), SIM_NOBODY, NULL, on_first_power, &sim.hosts[i]);
    }
    if (seed % 2 == 1)
        sim_after(WARM_UP_MS / 2, SIM_NOBODY, &sim.hosts[0], shorten_grace, &sim.hosts[0]);
    if (is_rebalanced(seed))
        sim_after(WARM_UP_MS / 2, SIM_NOBODY, &sim.hosts[0], allow_moves, &sim.hosts[0]);
    for (size_t i = 0; i < deed_count; i++)
        if (mask == NULL || mask[i])
            sim_after(deeds[i].at_ms, SIM_NOBODY, host_a(&deeds[i]), on_deed, &deeds[i]);
    sim_run_until(end_ms);
    end_faults();
    wait_until_settled();
    sim_end();
    return true;
}
