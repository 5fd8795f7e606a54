/* SPDX-License-Identifier: Apache-2.0 */
/* A seed of the swarm. It chooses its apps, options, commands and faults, and then runs some rounds:
 *
 *      commands, and perhaps faults --> the faults end --> rest --> the laws of rest --> a new leader
 *
 * All deeds are drawn before the run begins, so that a run can be repeated without some of them. */
#include <config.h>

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/liveness/leases.h"
#include "raftstore/registry/move/moves.h"
#include "tests/sim/sim-swarm.h"
#include "tests/sim/swarm/swarm.h"

#define ROUNDS_MAX     4u
#define DRAWN_APPS_MAX 4u
#define MENU_MAX       64u
#define STEP_MS        250u
#define STEADY_MS      1500u  /* After that long without a change, the leader knows what runs. */
#define REST_MS        13000u /* Longer than UpdateWatchSec=, and than the first pause before a retry. */
#define LONG_REST_MS   35000u /* Longer than the wait for Needs=, and than a slow preparation. */
#define MOVES_REST_MS  70000u /* Longer than the pause after an automatic move, and the next look for one. */
#define RECOVERY_MS    20000u /* From the end of faults until every host has a session, or is lost. */
#define JOIN_MS        30000u /* From a restore until the last host joins. */
#define DISTURBANCE_MS 30000u
#define SETTLE_MS      (6 * 60000u)
#define DEADLINE_MS    (25 * 60000u) /* A rollout, and its rollback, have reached their deadlines by then. */

struct swarm swarm;

struct step {
    struct sim_deed deed; /* Its time counts from the beginning of the round. */
    unsigned round;
    bool is_fault;
};

static struct {
    struct step *steps;
    size_t count, capacity;
    unsigned rounds;
    uint64_t spans_ms[ROUNDS_MAX];
    bool has_faults[ROUNDS_MAX];
    uint64_t chance;                      /* For the choices between the rounds. */
    unsigned backup_round, restore_round; /* Each happens after that round; 0 and 0: neither does. */
    struct strbuf backup;

    struct sim_host *off;          /* It stays off until the next round; may be NULL. */
    uint64_t end_ms, disturbed_ms; /* When the round's own faults end, and those of swarm_disturb(). */
    uint64_t digest, changed_ms, checked_digest, term;
} run;

uint64_t swarm_draw(uint64_t *state, uint64_t below)
{
    uint64_t x = *state += 0x9e3779b97f4a7c15u; /* splitmix64 */

    assert(below > 0);
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9u;
    x = (x ^ x >> 27) * 0x94d049bb133111ebu;
    return (x ^ x >> 31) % below;
}

/* The first two characters of a name tell the apps apart. */
struct app *swarm_app_of(const char *unit)
{
    for (unsigned i = 0; i < swarm.app_count; i++)
        if (strncmp(swarm.apps[i].name, unit, 2) == 0)
            return &swarm.apps[i];
    sim_fail("no user has created %s", unit);
}

bool swarm_is_quiet_since(uint64_t ms)
{
    return swarm.trouble_ms <= ms && swarm.reboot_ms <= ms;
}

/* ---- faults ---- */

static void deed_stay_off(const struct sim_deed *deed)
{
    if (run.off != NULL || sim_voters() < 3)
        return;
    run.off = host_a(deed);
    sim_power_cut(run.off);
}

/* The host is back before it counts as lost. */
static void deed_reboot(const struct sim_deed *deed)
{
    deed_power_cut(&(struct sim_deed){.a = deed->a});
}

static void deed_shut_down(const struct sim_deed *deed)
{
    struct sim_deed orderly = *deed;

    orderly.mask |= 7; /* See deed_power_cut(). */
    deed_power_cut(&orderly);
}

/* Copies of hosts, jumps of clocks and changed configurations are left to sim-menu.c. */
static const struct kind faults[] = {
    {"power-cut", 12, deed_power_cut},
    {"reboot", 16, deed_reboot},
    {"stay-off", 6, deed_stay_off},
    {"shut-down", 8, deed_shut_down},
    {"kill", 6, deed_die},
    {"restart", 6, deed_restart},
    {"die-within", 6, deed_die_within},
    {"freeze", 4, deed_freeze},
    {"suspend", 3, deed_suspend},
    {"isolate", 6, deed_isolate},
    {"one-way", 3, deed_one_way},
    {"split", 3, deed_split},
    {"delay", 3, deed_delay},
    {"loss", 3, deed_loss},
    {"slow-disk", 2, deed_slow_disk},
    {"full-disk", 2, deed_full_disk},
    {"bus-breaks", 2, deed_bus_breaks},
    {"operator-stops", 2, deed_operator_stops},
    {"unit-dies", 4, deed_unit_dies},
    {"keeper-dies", 2, deed_keeper_dies},
    {"leader-dies", 8, deed_leader_dies},
    {"leader-dies-within", 6, deed_leader_dies_within},
    {"leader-is-cut-off", 4, deed_leader_is_cut_off},
    {"leader-freezes", 4, deed_leader_freezes},
    {"leader-is-slow", 3, deed_leader_is_slow},
};

static void on_disturbance(void *data, bool lost)
{
    static void (*const deeds[])(const struct sim_deed *) = {deed_power_cut, deed_isolate, deed_die,
                                                             deed_leader_dies, deed_leader_is_cut_off};
    struct sim_host *host = data;
    struct sim_deed deed = {.a = host->index, .mask = 1};

    if (lost || sim.calm || sim.now_ms > run.end_ms)
        return;
    deed.variant = (unsigned)sim_random(VARIANT_COUNT);
    deed.ms = 500 + sim_random(DISTURBANCE_MS);
    run.disturbed_ms = later_ms(run.disturbed_ms, sim.now_ms + deed.ms + 6000);
    swarm.trouble_ms = UINT64_MAX;
    sim_note(host, "--- a disturbance");
    if (!host->powered && host != run.off)
        sim_power_on(host);
    else
        deeds[sim_random(ARRAY_SIZE(deeds))](&deed);
}

void swarm_disturb(const char *machine_id, const char *other_id)
{
    if (sim.seed % 3 != 0 && sim_chance(3))
        sim_after(sim_random(sim_chance(2) ? 30 : 2000), SIM_NOBODY, NULL, on_disturbance,
                  sim_host_by_id(sim_chance(2) ? machine_id : other_id));
}

/* ---- the plan ---- */

struct menu {
    const struct kind *kinds[MENU_MAX];
    size_t count;
    unsigned weight;
};

static void add_kind(struct menu *menu, const struct kind *kind)
{
    menu->kinds[menu->count++] = kind;
    menu->weight += kind->weight;
}

static const struct kind *draw_kind(const struct menu *menu, uint64_t *chance)
{
    unsigned drawn = (unsigned)swarm_draw(chance, menu->weight);
    size_t i = 0;

    for (; i + 1 < menu->count && drawn >= menu->kinds[i]->weight; i++)
        drawn -= menu->kinds[i]->weight;
    return menu->kinds[i];
}

static const struct kind *command_named(const char *name)
{
    const struct command *command = swarm_commands;

    while (!streq(command->kind.name, name))
        command++;
    return &command->kind;
}

static void choose_apps(uint64_t *chance)
{
    static const struct app all[] = {
        {"a0.service", .other_name = "a0-new.service", .kind = APP_SERVICE},
        {"a1.service", .other_name = "a1-new.service", .kind = APP_SERVICE},
        {"u@.service", .kind = APP_TEMPLATE},
        {"v@.service", .kind = APP_TEMPLATE},
        {"g2.service", .kind = APP_GLOBAL},
        {"j3.service", .kind = APP_JOB},
        {"t4.service", "t4.timer", .kind = APP_TIMED},
    };
    const unsigned count = 1 + (unsigned)swarm_draw(chance, DRAWN_APPS_MAX);

    for (size_t i = 0; i < ARRAY_SIZE(all); i++)
        if (swarm_draw(chance, ARRAY_SIZE(all) - i) < count - swarm.app_count ||
            (i == 0 && swarm.has_mirrors))
            swarm.apps[swarm.app_count++] = all[i];
}

/* 'is_aligned': the deed happens just as timers elapse. */
static struct step *add_step(unsigned round, const struct kind *kind, bool is_aligned, uint64_t *chance)
{
    static const uint64_t lengths_ms[] = {300, 2000, 6000, 14000, 30000};
    struct step *step;
    struct sim_deed *deed;

    GROW(run.steps, run.capacity, run.count + 1);
    step = &run.steps[run.count++];
    *step = (struct step){.round = round, .deed.kind = kind};
    deed = &step->deed;
    deed->at_ms = swarm_draw(chance, run.spans_ms[round]);
    if (is_aligned)
        deed->at_ms += PERIOD_MS - deed->at_ms % PERIOD_MS - 20 + swarm_draw(chance, 120);
    deed->a = (unsigned)swarm_draw(chance, swarm.host_count);
    deed->b = (unsigned)swarm_draw(chance, swarm.host_count);
    deed->variant = (unsigned)swarm_draw(chance, VARIANT_COUNT);
    deed->mask = swarm_draw(chance, UINT64_MAX);
    deed->ms = 50 + swarm_draw(chance, lengths_ms[swarm_draw(chance, ARRAY_SIZE(lengths_ms))]);
    snprintf(deed->unit, sizeof deed->unit, "%s", swarm.apps[swarm_draw(chance, swarm.app_count)].name);
    return step;
}

static void plan_round(unsigned round, const struct menu *commands, const struct menu *troubles,
                       uint64_t *chance)
{
    const bool aligns = swarm.apps[swarm.app_count - 1].kind == APP_TIMED;

    run.spans_ms[round] = PERIOD_MS * (1 + swarm_draw(chance, 4));
    run.has_faults[round] = troubles->count > 0 && swarm_draw(chance, 3) > 0;
    for (uint64_t left = round == 0 ? swarm_draw(chance, 4) : 1 + swarm_draw(chance, 10); left > 0; left--)
        add_step(round, draw_kind(commands, chance), aligns && swarm_draw(chance, 2) == 0, chance);
    for (uint64_t left = run.has_faults[round] ? 1 + swarm_draw(chance, 4) : 0; left > 0; left--)
        add_step(round, draw_kind(troubles, chance), aligns && swarm_draw(chance, 2) == 0, chance)->is_fault =
            true;
}

/* A queue takes minutes, so a seed gets only a few requests, and most seeds get none. */
static void plan_reboots(uint64_t chance)
{
    for (uint64_t left = 1 + swarm_draw(&chance, 3); left > 0; left--)
        add_step(1 + (unsigned)swarm_draw(&chance, run.rounds - 1), command_named("reboot-machines"), false,
                 &chance);
}

static void plan_releases(uint64_t chance)
{
    for (uint64_t left = swarm_draw(&chance, 8); left > 0; left--)
        add_step(1 + (unsigned)swarm_draw(&chance, run.rounds - 1), command_named("release"), false, &chance);
}

/* Services write data of their own. Jobs read that of the first service, as a backup does. */
static void plan_data(uint64_t chance)
{
    static const char *const commands[] = {"rename", "rename", "move", "move", "set-credential"};
    const bool has_containers = swarm_draw(&chance, 3) > 0;

    for (struct app *app = swarm.apps; app < swarm.apps + swarm.app_count; app++) {
        app->is_container = has_containers && swarm_draw(&chance, 4) > 0;
        if ((app->kind & (APP_SERVICE | APP_TEMPLATE)) &&
            (swarm_draw(&chance, 4) > 0 || (swarm.has_mirrors && app == swarm.apps)))
            app->data_owner = app;
        if ((app->kind & (APP_JOB | APP_TIMED)) && swarm.apps[0].kind == APP_SERVICE &&
            swarm.apps[0].is_container && app->is_container)
            app->data_owner = swarm.apps[0].data_owner;
    }
    for (uint64_t left = swarm_draw(&chance, 8); left > 0; left--) {
        const struct kind *kind = command_named(commands[swarm_draw(&chance, ARRAY_SIZE(commands))]);

        add_step(1 + (unsigned)swarm_draw(&chance, run.rounds - 1), kind, false, &chance);
    }
    if (has_containers)
        plan_releases(~chance);
    if (swarm_draw(&chance, 3) > 0)
        return;
    run.restore_round = 1 + (unsigned)swarm_draw(&chance, run.rounds - 1);
    run.backup_round = (unsigned)swarm_draw(&chance, run.restore_round);
}

static void deed_back_up(const struct sim_deed *deed)
{
    if (registry_open_moves(sim_truth()) == NULL)
        return;
    strbuf_done(&run.backup);
    sim_backup_make(&run.backup);
}

/* A move takes a few seconds. A fault, a backup or another command comes within that time. */
static void plan_moves(uint64_t chance, const struct menu *troubles)
{
    static const char *const commands[] = {"cancel-move", "move",    "move-state",
                                           "rename",      "restart", "clean-moved"};
    static const struct kind backup = {"backup", 1, deed_back_up};

    for (unsigned i = 3; i < 3 * run.rounds; i++) {
        const unsigned round = i / 3;
        const struct sim_deed move = add_step(round, command_named("move-state"), false, &chance)->deed;
        const struct kind *kind = run.has_faults[round] ? draw_kind(troubles, &chance)
                                  : round == run.restore_round
                                      ? &backup
                                      : command_named(commands[swarm_draw(&chance, ARRAY_SIZE(commands))]);
        struct step *step = add_step(round, kind, false, &chance);

        step->is_fault = run.has_faults[round];
        step->deed.at_ms = move.at_ms + swarm_draw(&chance, 4000);
        step->deed.variant = move.variant;
        memcpy(step->deed.unit, move.unit, sizeof move.unit);
    }
}

static const struct kind *fault_named(const char *name)
{
    const struct kind *kind = faults;

    while (!streq(kind->name, name))
        kind++;
    return kind;
}

static void add_step_at(unsigned round, const struct kind *kind, uint64_t at_ms, const char *unit,
                        uint64_t *chance)
{
    struct sim_deed *deed = &add_step(round, kind, false, chance)->deed;

    deed->at_ms = at_ms;
    if (swarm_draw(chance, 4) > 0)
        snprintf(deed->unit, sizeof deed->unit, "%s", unit);
}

/* Most rounds lose a host for longer than its lease. A command comes just before that, and others while the
 * unit waits. */
static void plan_mirrors(uint64_t chance)
{
    static const char *const losses[] = {"power-cut", "power-cut", "isolate", "isolate", "stay-off",
                                         "stay-off",  "freeze",    "one-way", "suspend"};
    static const char *const before[] = {"apply", "apply",  "start", "move-state", "move-state",  "drain",
                                         "drain", "rename", "stop",  "metadata",   "restore-data"};
    static const char *const during[] = {
        "take-over", "take-over", "take-over", "take-over",   "confirm-lost", "cancel-move",        "move",
        "apply",     "rename",    "clean",     "clean-moved", "destroy",      "transfer-leadership"};

    swarm.is_one_application = swarm_draw(&chance, 2) == 0 || swarm.has_points;
    for (unsigned round = 1; round < run.rounds; round++) {
        const uint64_t at_ms = 3000 + swarm_draw(&chance, 2 * run.spans_ms[round]);
        const char *unit = swarm.apps[0].name;
        struct step *loss;

        if (swarm_draw(&chance, 2) == 0)
            add_step_at(round, command_named(before[swarm_draw(&chance, ARRAY_SIZE(before))]),
                        at_ms - swarm_draw(&chance, 3000),
                        swarm.apps[swarm_draw(&chance, swarm.app_count)].name, &chance);
        for (uint64_t left = swarm_draw(&chance, 3); left > 0; left--)
            add_step_at(round, command_named(during[swarm_draw(&chance, ARRAY_SIZE(during))]),
                        at_ms + swarm_draw(&chance, 35000), unit, &chance);
        if (swarm_draw(&chance, 8) == 0)
            continue;
        add_step_at(round, fault_named(losses[swarm_draw(&chance, ARRAY_SIZE(losses))]), at_ms, unit,
                    &chance);
        loss = &run.steps[run.count - 1];
        loss->is_fault = run.has_faults[round] = true;
        loss->deed.ms = 20000 + swarm_draw(&chance, 40000);
        loss->deed.variant = VARIANT_COUNT - 1;
        loss->deed.mask |= UINT64_C(1) << 32; /* See on_step(). */
    }
}

/* A new value meets another rollout of its unit only if the two commands are close. */
static void plan_new_values(uint64_t chance)
{
    swarm.all_have_credentials = true;
    for (unsigned round = 1; round < run.rounds; round++) {
        const uint64_t at_ms = add_step(round, command_named("set-credential"), false, &chance)->deed.at_ms;
        const struct kind *next = command_named(swarm_draw(&chance, 3) > 0 ? "apply" : "rollback");
        struct step *step = add_step(round, next, false, &chance);

        step->deed.at_ms = at_ms + swarm_draw(&chance, 2000);
    }
}

/* The first app is the proxy. The service network comes before all other steps. */
static void plan_routes(uint64_t chance)
{
    struct sim_deed *deed;

    swarm.has_routes = swarm.options[XFLEET_ANNOUNCE] = swarm.options[XFLEET_PUBLISH] = true;
    for (size_t i = 0; i < run.count; i++)
        if (run.steps[i].round == 0)
            run.steps[i].deed.at_ms += 500;
    deed = &add_step(0, command_named("set"), false, &chance)->deed;
    deed->at_ms = 0;
    deed->mask = SETTING_SERVICE_NETWORK;
}

static int compare_steps(const void *x, const void *y)
{
    const struct step *a = x, *b = y;

    if (a->round != b->round)
        return a->round < b->round ? -1 : 1;
    if (a->deed.at_ms != b->deed.at_ms)
        return a->deed.at_ms < b->deed.at_ms ? -1 : 1;
    return (a->deed.mask > b->deed.mask) - (a->deed.mask < b->deed.mask);
}

size_t sim_swarm_plan(uint64_t seed)
{
    const bool has_routes = seed >= SIM_FIRST_ROUTE_SEED && seed < SIM_FIRST_MOVE_SEED;
    uint64_t chance = seed * 0x2545f4914f6cdd1du;
    struct menu commands = {0}, troubles = {0};

    sim_swarm_done();
    swarm = (struct swarm){.host_count = 2 + (unsigned)swarm_draw(&chance, 4)};
    swarm.has_mirrors = seed >= SIM_FIRST_MIRROR_SEED;
    swarm.has_points = seed >= SIM_FIRST_POINT_SEED;
    swarm.host_count += swarm.host_count == 2 && (swarm_draw(&chance, 2) == 0 || swarm.has_mirrors);
    choose_apps(&chance);
    swarm_choose_options(&chance);
    for (size_t i = 0; i < swarm_command_count; i++)
        if (swarm_commands[i].one_in > 0 && swarm_draw(&chance, swarm_commands[i].one_in) == 0)
            add_kind(&commands, &swarm_commands[i].kind);
    if (has_routes)
        add_kind(&commands, command_named("exec"));
    for (size_t i = 0; seed % 2 == 0 && i < ARRAY_SIZE(faults); i++)
        if (swarm_draw(&chance, faults[i].act == deed_reboot ? 2 : 4) == 0)
            add_kind(&troubles, &faults[i]);
    run.rounds = 2 + (unsigned)swarm_draw(&chance, ROUNDS_MAX - 1);
    for (unsigned round = 0; round < run.rounds; round++)
        plan_round(round, &commands, &troubles, &chance);
    for (unsigned i = 0; i < swarm.app_count; i++) {
        struct sim_deed *deed = &add_step(0, command_named("apply"), false, &chance)->deed;

        deed->at_ms = i;
        deed->a = swarm.has_mirrors ? 0 : deed->a;
        snprintf(deed->unit, sizeof deed->unit, "%s", swarm.apps[i].name);
    }
    if (seed % 5 == 0)
        plan_reboots(~chance);
    if (seed % 3 == 0 || seed >= SIM_FIRST_MOVE_SEED)
        plan_data(chance + 1);
    if (seed >= SIM_FIRST_MOVE_SEED && (!swarm.has_mirrors || seed % 8 < 2))
        plan_moves(chance + 3, &troubles);
    if (swarm.has_mirrors)
        plan_mirrors(chance + 5);
    if (seed % 7 == 0)
        plan_new_values(chance + 2);
    if (has_routes)
        plan_routes(chance + 4);
    qsort(run.steps, run.count, sizeof *run.steps, compare_steps);
    run.chance = chance;
    return run.count;
}

void sim_swarm_done(void)
{
    free(run.steps);
    strbuf_done(&run.backup);
    memset(&run, 0, sizeof run);
}

char *sim_swarm_describe(size_t index)
{
    const struct sim_deed *deed = &run.steps[index].deed;

    return xasprintf("%3zu. round %u, %6.3f %s(%s, %u, %llu ms)", index, run.steps[index].round,
                     (double)deed->at_ms / 1000, deed->kind->name, deed->unit, deed->variant,
                     (unsigned long long)deed->ms);
}

/* ---- deeds ---- */

/* A host on which the deed's app is active, if there is one, beginning at 'first'. */
static unsigned find_busy_host(const struct sim_deed *deed, unsigned first)
{
    for (unsigned i = 0; i < swarm.host_count; i++) {
        const struct sim_host *host = &sim.hosts[(first + i) % swarm.host_count];

        for (const struct sim_unit *unit = sim_systemd_units(host); unit != NULL; unit = unit->next)
            if (unit->state == SIM_ACTIVE && strncmp(unit->name, deed->unit, 2) == 0)
                return host->index;
    }
    return first;
}

/* Most faults, and most commands about a machine, hit a host that runs something. */
static void on_step(void *data, bool lost)
{
    const struct step *step = data;
    struct sim_deed deed = step->deed;
    unsigned *victim = step->is_fault ? &deed.a : &deed.b;

    if (lost)
        return;
    snprintf(deed.unit, sizeof deed.unit, "%s", swarm_app_of(step->deed.unit)->name);
    if ((deed.mask >> 32) % 4 > 0)
        *victim = find_busy_host(&deed, *victim);
    if (step->is_fault)
        swarm.trouble_ms = UINT64_MAX;
    sim_note(host_a(&deed), "--- %s(h%02u, %s, %u, %llu ms)", deed.kind->name, deed.b, deed.unit,
             deed.variant, (unsigned long long)deed.ms);
    deed.kind->act(&deed);
}

/* ---- time ---- */

static void note_changes(void)
{
    bool is_busy;
    const uint64_t digest = swarm_digest(&is_busy) + sim_leader_term();

    if (digest != run.digest || is_busy || sim_leader() == NULL)
        run.changed_ms = sim.now_ms;
    run.digest = digest;
}

void swarm_run_for(uint64_t ms)
{
    for (const uint64_t until_ms = sim.now_ms + ms; sim.now_ms < until_ms;) {
        sim_run_until(sim.now_ms + STEP_MS < until_ms ? sim.now_ms + STEP_MS : until_ms);
        swarm_copies_look();
        note_changes();
        if (sim.now_ms - run.changed_ms >= STEADY_MS && run.digest != run.checked_digest &&
            swarm_is_quiet_since(sim.now_ms) && sim.now_ms - sim_leader()->leads_since_ms > SIM_TTL_MS) {
            run.checked_digest = run.digest;
            swarm_check_revisions();
            note_changes(); /* Its requests take time. */
        }
    }
}

static void end_faults(void)
{
    sim.calm = true;
    if (swarm.trouble_ms != UINT64_MAX)
        return;
    sim_note(NULL, "--- faults are over");
    swarm.trouble_ms = sim.now_ms + RECOVERY_MS;
    for (unsigned i = 0; i < swarm.host_count; i++) {
        sim.hosts[i].dies_in = 0;
        if (!swarm_is_rebooting(&sim.hosts[i]))
            sim_shutdown_give_up(&sim.hosts[i]);
        sim_member_readmit(&sim.hosts[i]);
        if (&sim.hosts[i] != run.off)
            sim_power_on(&sim.hosts[i]);
        sim_fleetd_start(&sim.hosts[i]);
    }
}

static void switch_on(void)
{
    if (run.off == NULL)
        return;
    sim_power_on(TAKE_PTR(run.off));
    swarm.trouble_ms = sim.now_ms + RECOVERY_MS;
}

static uint64_t rest_ms(void)
{
    return registry_setting_number(sim_truth(), SETTING_REBALANCE_MOVES_PER_HOUR) > 0 ? MOVES_REST_MS
           : swarm.options[XFLEET_NEEDS] || swarm.options[XFLEET_EXEC_PREPARE]        ? LONG_REST_MS
                                                                                      : REST_MS;
}

/* Whether a new leader holds a unit back, because the host that stays off may have a lease. */
static bool awaits_lease(void)
{
    return run.off != NULL && sim_leader() != NULL &&
           sim.now_ms - sim_leader()->leads_since_ms < LONG_REST_MS &&
           scheduler_lease_awaited_ms(sim_leader()->scheduler) != UINT64_MAX;
}

/* Such a move goes on only at the rollout's deadline. That is over an hour while an instance is starting. */
static bool a_move_awaits_rollout(void)
{
    for (const struct registry_move *move = registry_open_moves(sim_truth()); move != NULL; move = move->next)
        if (move_group_rolling_unit(sim_truth(), &move->group) != NULL)
            return true;
    return false;
}

static void wait_for_rest(void)
{
    /* A unit that no machine can prepare tries them in turn. Its pauses begin with this interval, and double.
     */
    const uint64_t settle_ms = swarm.options[XFLEET_FAILURE_INTERVAL] ? DEADLINE_MS : SETTLE_MS;
    const uint64_t began_ms = sim.now_ms;
    uint64_t until_ms = sim.now_ms + settle_ms;
    const char *lack = NULL;

    for (run.changed_ms = sim.now_ms;
         sim.now_ms - run.changed_ms < rest_ms() || !swarm_is_quiet_since(sim.now_ms);) {
        const uint64_t version = sim_truth_version();

        swarm_run_for(1000);
        lack = swarm_mirrors_lack();
        for (const struct registry_move *mirror = registry_mirrors(sim_truth()); mirror != NULL;
             mirror = mirror->next)
            if (mirror->id > version) /* A new mirror ends a problem only with its first round. */
                run.changed_ms = sim.now_ms;
        if (sim_leader() == NULL && swarm_is_quiet_since(sim.now_ms))
            switch_on(); /* The others may have no majority. */
        if (swarm_moves_go_on() || awaits_lease() || lack != NULL)
            run.changed_ms = sim.now_ms;
        if (a_move_awaits_rollout() && until_ms < began_ms + 4 * DEADLINE_MS)
            until_ms += 1000;
        if (swarm_reboots_go_on() || swarm_points_go_on()) {
            switch_on();
            run.changed_ms = sim.now_ms;
            until_ms = sim.now_ms + settle_ms;
        }
        if (sim.now_ms > until_ms)
            sim_fail("%s", lack ?: "it does not come to rest");
    }
    sim_note(NULL, "--- at rest");
    swarm_copies_at_rest();
    swarm_runs_at_rest();
    swarm_values_at_rest();
    swarm_close_changes();
}

static void on_join(void *data, bool lost)
{
    if (!lost)
        sim_fleetd_start(data);
}

/* The hosts join the restored cluster one by one, and their units run on meanwhile. */
static void restore(void)
{
    struct sim_host *first = &sim.hosts[swarm_draw(&run.chance, swarm.host_count)];

    swarm_events_end();
    switch_on();
    swarm.restored_ms = sim.now_ms;
    swarm.trouble_ms = sim.now_ms + JOIN_MS + RECOVERY_MS;
    sim_backup_restore(first, &run.backup);
    swarm_events_restored();
    swarm_homes_restored();
    swarm_data_restored();
    swarm_runs_restored();
    swarm_mirrors_restored();
    for (unsigned i = 0; i < swarm.app_count; i++) {
        swarm.apps[i].requests.count++;
        swarm.apps[i].taken_version = sim_truth_version();
    }
    sim_fleetd_start(first);
    for (unsigned i = 0; i < swarm.host_count; i++)
        sim_after(swarm_draw(&run.chance, JOIN_MS), SIM_NOBODY, NULL, on_join, &sim.hosts[i]);
    wait_for_rest();
}

static void play_round(unsigned round, const uint8_t *mask)
{
    uint64_t end_ms = 0;

    swarm_run_for(PERIOD_MS - sim.now_ms % PERIOD_MS);
    sim_note(NULL, "--- round %u", round);
    switch_on();
    sim.calm = !run.has_faults[round];
    for (size_t i = 0; i < run.count; i++) {
        const struct sim_deed *deed = &run.steps[i].deed;
        const uint64_t last_ms = deed->at_ms + deed->ms + (run.steps[i].is_fault ? 6000 : 0);

        if (run.steps[i].round != round)
            continue;
        end_ms = last_ms > end_ms ? last_ms : end_ms;
        if (mask == NULL || mask[i])
            sim_after(deed->at_ms, SIM_NOBODY, NULL, on_step, &run.steps[i]);
    }
    run.end_ms = sim.now_ms + end_ms;
    swarm_run_for(end_ms + 1);
    if (run.disturbed_ms > sim.now_ms)
        swarm_run_for(run.disturbed_ms - sim.now_ms);
    end_faults();
    wait_for_rest();
    if (round > 0)
        swarm_check_new_leader(&run.chance);
    if (run.restore_round > 0 && round == run.backup_round)
        sim_backup_make(&run.backup);
    if (run.restore_round > 0 && round == run.restore_round)
        restore();
}

/* ---- the run ---- */

/* Whether the rollouts that still wait at the end are left to their deadlines, which takes long. A wait for a
 * service, an external scheduler or a preparation may even last an hour, and one for a job has no deadline.
 */
static bool awaits_deadlines(void)
{
    return sim.seed % 16 < 2 && !swarm.options[XFLEET_NEEDS] && !swarm.options[XFLEET_MACHINE_OF] &&
           !swarm.options[XFLEET_SCHEDULER] && !swarm.options[XFLEET_PREPARE_TIMEOUT];
}

static void pause_rollouts(void)
{
    for (const struct registry_unit *unit = registry_first_rollout(sim_truth());
         unit != NULL && sim_leader() != NULL && !awaits_deadlines(); unit = registry_next_rollout(unit))
        if (registry_rollout(unit)->state == ROLLOUT_RUNNING) {
            swarm_change(sim_leader(),
                         (struct change){"POST", "rollouts",
                                         json_pack("{s:[s], s:s}", "units", unit->name, "action", "pause"),
                                         .app = swarm_app_of(unit->name)});
            return;
        }
}

static void check_end(void)
{
    const uint64_t begin_ms = sim.now_ms;
    const char *fault;

    if (run.off != NULL) {
        switch_on();
        wait_for_rest();
    }
    while ((fault = sim_law_converged()) != NULL) {
        if (sim.now_ms - begin_ms > (awaits_deadlines() ? DEADLINE_MS : SETTLE_MS))
            sim_fail("it does not come to the wanted state: %s", fault);
        if (swarm_points_go_on())
            wait_for_rest();
        pause_rollouts();
        swarm_run_for(2000);
    }
}

static void on_first_power(void *data, bool lost)
{
    if (!lost)
        sim_power_on(data);
}

static void on_changed(const struct sim_host *host, const struct sim_unit *unit, enum sim_state before)
{
    swarm_copies_changed(host, unit, before);
    swarm_mirrors_changed(host, unit, before);
}

static void on_succeeded(const struct sim_host *host, const struct sim_unit *unit)
{
    swarm_runs_succeeded(host, unit);
    swarm_mirrors_succeeded(host, unit);
}

static void on_began(const struct sim_host *host, const struct sim_unit *unit)
{
    swarm_runs_began(host, unit);
    swarm_prepare_began(host, unit);
    swarm_data_began(host, unit);
    swarm_moves_began(host, unit);
    swarm_homes_began(host, unit);
    swarm_mirrors_began(host, unit);
}

static void on_committed(void)
{
    swarm_points_committed();
    swarm_copies_committed();
    swarm_homes_committed();
    swarm_data_committed();
    swarm_moves_committed();
    swarm_mirrors_committed();
    swarm_plan_committed();
    swarm_reboots_committed();
}

static bool run_seed(uint64_t seed, const uint8_t *mask, bool checks_plans)
{
    static const struct sim_observer observer = {.changed = on_changed,
                                                 .began = on_began,
                                                 .succeeded = on_succeeded,
                                                 .committed = on_committed,
                                                 .applied = swarm_copies_applied,
                                                 .reboots = swarm_reboots_ordered};
    static const char *const roles[] = {"db", "web", "web", NULL, "db"};
    jmp_buf fails;

    sim.fails = &fails;
    sim_swarm_plan(seed);
    sim_begin(seed, swarm.host_count + 1, 3);
    sim.sparing = sim.members_leave = sim.has_podman = sim.calm = true;
    sim.observer = &observer;
    swarm_copies_begin();
    swarm_runs_begin();
    swarm_events_begin();
    swarm_homes_begin();
    swarm_data_begin();
    swarm_moves_begin();
    swarm_mirrors_begin();
    swarm_points_begin();
    swarm_reboots_begin();
    swarm_plan_begin();
    if (setjmp(fails) != 0)
        return false; /* The run's memory is not freed: its state is broken. */
    sim.hosts[swarm.host_count].is_copy = true;
    for (unsigned i = 0; i < swarm.host_count; i++) {
        sim.hosts[i].role = roles[i];
        sim_after(i == 0 ? 0 : sim_random(2000), SIM_NOBODY, NULL, on_first_power, &sim.hosts[i]);
    }
    for (unsigned round = 0; round < run.rounds; round++) {
        play_round(round, mask);
        if (!checks_plans || run.off != NULL)
            continue;
        swarm_check_plan();
        end_faults();
        wait_for_rest();
    }
    check_end();
    swarm_events_end();
    sim_end();
    swarm_copies_end();
    swarm_runs_end();
    swarm_reboots_end();
    return true;
}

bool sim_swarm_run(uint64_t seed, const uint8_t *mask)
{
    return run_seed(seed, mask, false);
}

bool sim_swarm_run_with_plans(uint64_t seed, const uint8_t *mask)
{
    return run_seed(seed, mask, true);
}
