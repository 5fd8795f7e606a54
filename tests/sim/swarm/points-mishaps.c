/* SPDX-License-Identifier: Apache-2.0 */
/* The faults and commands that hit an update in one of its phases (points.h). */
#include <config.h>

#include "base/alloc.h"
#include "fleetd/scheduler/state.h"
#include "tests/sim/sim-swarm.h"
#include "tests/sim/swarm/points.h"

#define AFTERMATH_MS 7000u /* A shutdown, and a boot. */
#define RECOVERY_MS  20000u

struct mishap_kind {
    struct kind kind;
    bool is_fault;
};

static struct {
    unsigned armed;
    uint64_t until_ms;
    struct sim_host *off, *drained;
    bool is_stopped[PART_COUNT], was_stopped[PART_COUNT];
} state;

void mishaps_begin(void)
{
    memset(&state, 0, sizeof state);
}

/* ---- faults ---- */

static void stay_off(const struct sim_deed *deed)
{
    if (state.off != NULL)
        return;
    state.off = host_a(deed);
    sim_power_cut(state.off);
}

static void shut_down(const struct sim_deed *deed)
{
    struct sim_deed orderly = *deed;

    orderly.mask |= 7; /* See deed_power_cut(). */
    deed_power_cut(&orderly);
}

static void tasks_fail(const struct sim_deed *deed)
{
    swarm_point_tasks_fail(host_a(deed), deed->ms);
}

/* ---- commands ---- */

static void roll_back(const struct sim_deed *deed)
{
    points_roll_back(host_a(deed), false);
}

static void roll_back_with_state(const struct sim_deed *deed)
{
    points_roll_back(host_a(deed), true);
}

static void change_unit(const struct sim_deed *deed, const char *verb)
{
    const enum part part = (enum part)(deed->variant % (PART_WEB + 1));

    state.is_stopped[part] = state.is_stopped[part] || streq(verb, "stop");
    state.was_stopped[part] = state.was_stopped[part] || state.is_stopped[part];
    points_post(host_a(deed), "units",
                json_pack("{s:[{s:s, s:b}]}", "units", "name", swarm.apps[part].name, verb, true));
}

static void stop(const struct sim_deed *deed)
{
    change_unit(deed, "stop");
}

static void restart(const struct sim_deed *deed)
{
    change_unit(deed, "restart");
}

/* The others need the database. */
static void destroy(const struct sim_deed *deed)
{
    change_unit(&(struct sim_deed){.a = deed->a, .variant = PART_FILES + deed->variant % 2}, "destroy");
}

static void move(const struct sim_deed *deed)
{
    points_post(host_a(deed), "moves",
                json_pack("{s:s}", "unit", swarm.apps[deed->variant % STORE_COUNT].name));
}

static void take_over(const struct sim_deed *deed)
{
    points_post(
        host_a(deed), "moves",
        json_pack("{s:s, s:b}", "unit", swarm.apps[deed->variant % STORE_COUNT].name, "mirror", true));
}

static void scale(const struct sim_deed *deed)
{
    points_post(host_a(deed), "units",
                json_pack("{s:[{s:s, s:i}]}", "units", "name", swarm.apps[PART_WEB].name, "replicas",
                          deed->variant % 2 == 0 ? 1 : 3));
}

static void set_availability(const struct sim_host *host, const char *word)
{
    points_post(sim_leader(), "availability",
                json_pack("{s:[s], s:s}", "machines", host->machine_id, "availability", word));
}

static void drain(const struct sim_deed *deed)
{
    if (sim_leader() == NULL || state.drained != NULL)
        return;
    state.drained = host_a(deed);
    set_availability(state.drained, "draining");
}

/* A simulated host shows no directories, so only a forced request deletes a copy. */
static void clean(const struct sim_deed *deed)
{
    for (const struct registry_move *copy = registry_past_moves(sim_truth()); copy != NULL; copy = copy->next)
        if (copy->next == NULL || deed->variant == 0)
            points_post(host_a(deed), "clean-moved",
                        json_pack("{s:s, s:I, s:b}", "unit", move_unit(copy), "id", (json_int_t)copy->id,
                                  "force", true));
}

static void transfer(const struct sim_deed *deed)
{
    sim_member_transfer(host_a(deed), NULL);
}

/* ---- the menu ---- */

static const struct mishap_kind kinds[] = {
    {{"power-cut", 20, deed_power_cut}, true},
    {{"stay-off", 10, stay_off}, true},
    {{"shut-down", 4, shut_down}, true},
    {{"kill", 4, deed_die}, true},
    {{"restart-fleetd", 2, deed_restart}, true},
    {{"die-within", 4, deed_die_within}, true},
    {{"freeze", 2, deed_freeze}, true},
    {{"suspend", 2, deed_suspend}, true},
    {{"isolate", 8, deed_isolate}, true},
    {{"one-way", 3, deed_one_way}, true},
    {{"split", 3, deed_split}, true},
    {{"delay", 1, deed_delay}, true},
    {{"loss", 1, deed_loss}, true},
    {{"slow-disk", 1, deed_slow_disk}, true},
    {{"full-disk", 3, deed_full_disk}, true},
    {{"bus-breaks", 1, deed_bus_breaks}, true},
    {{"operator-stops", 1, deed_operator_stops}, true},
    {{"unit-dies", 2, deed_unit_dies}, true},
    {{"keeper-dies", 1, deed_keeper_dies}, true},
    {{"tasks-fail", 8, tasks_fail}, true},
    {{"transfer-leadership", 3, transfer}, true},
    {{"rollback", 6, roll_back}, false},
    {{"rollback --with-state", 6, roll_back_with_state}, false},
    {{"stop", 4, stop}, false},
    {{"restart", 4, restart}, false},
    {{"destroy", 2, destroy}, false},
    {{"move", 4, move}, false},
    {{"move --mirror", 2, take_over}, false},
    {{"scale", 2, scale}, false},
    {{"drain", 3, drain}, false},
    {{"clean", 3, clean}, false},
};

void mishap_draw(struct mishap *mishap, enum point_phase phase, uint64_t *chance)
{
    static const uint64_t delays_ms[] = {1, 30, 30, 300, 2000}, lengths_ms[] = {2000, 14000, 40000, 70000};
    unsigned sum = 0, drawn;

    for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
        sum += kinds[i].kind.weight;
    drawn = (unsigned)swarm_draw(chance, sum);
    for (mishap->kind = kinds; drawn >= mishap->kind->kind.weight; mishap->kind++)
        drawn -= mishap->kind->kind.weight;
    mishap->phase = phase;
    mishap->victim = (unsigned)swarm_draw(chance, VICTIM_COUNT);
    mishap->deed.at_ms = swarm_draw(chance, delays_ms[swarm_draw(chance, ARRAY_SIZE(delays_ms))]);
    mishap->deed.ms = 50 + swarm_draw(chance, lengths_ms[swarm_draw(chance, ARRAY_SIZE(lengths_ms))]);
    mishap->deed.a = (unsigned)swarm_draw(chance, swarm.host_count);
    mishap->deed.b = (unsigned)swarm_draw(chance, swarm.host_count);
    mishap->deed.variant = (unsigned)swarm_draw(chance, VARIANT_COUNT);
    mishap->deed.mask = swarm_draw(chance, UINT64_MAX);
}

void mishap_spoil_first_pass(struct mishap *mishap)
{
    *mishap = (struct mishap){kinds, POINT_PREPARING, AT_DB_HOME, {.ms = 30000}};
    while (mishap->kind->kind.act != tasks_fail)
        mishap->kind++;
}

char *mishap_describe(const struct mishap *mishap)
{
    static const char *const victims[] = {"the database's home", "the files' home", "a mirror", "the leader",
                                          "any host"};

    return xasprintf("%.3f s after \"%s\": %s at %s (%u, %llu ms)", (double)mishap->deed.at_ms / 1000,
                     point_phase_to_string(mishap->phase), mishap->kind->kind.name, victims[mishap->victim],
                     mishap->deed.variant, (unsigned long long)mishap->deed.ms);
}

/* ---- the strike ---- */

/* NULL: any host. */
static const struct sim_host *find_victim(const struct mishap *mishap)
{
    const struct registry_move *mirror = registry_mirrors(sim_truth());
    const struct registry_home *home =
        mishap->victim < STORE_COUNT ? registry_recorded_home(sim_truth(), swarm.apps[mishap->victim].name)
                                     : NULL;

    if (mishap->victim == AT_MIRROR && mirror != NULL)
        return sim_host_by_id(mirror->to);
    if (mishap->victim == AT_LEADER)
        return sim_leader();
    return home != NULL ? sim_host_by_id(home->machine_id) : NULL;
}

static enum point_phase present_phase(void)
{
    const struct registry_point *point = registry_open_points(sim_truth()) ?: registry_points(sim_truth());

    return point == NULL ? POINT_ENDED : point_is_open(point) ? point->phase : point->prev->phase;
}

static void on_strike(void *data, bool lost)
{
    const struct mishap *mishap = data;
    struct sim_deed deed = mishap->deed;
    _cleanup_(freep) char *text = mishap_describe(mishap);

    if (lost)
        return;
    deed.a = (find_victim(mishap) ?: host_a(&deed))->index;
    sim_note(host_a(&deed), "--- %s", text);
    state.armed--;
    state.until_ms =
        later_ms(state.until_ms, sim.now_ms + (mishap->kind->is_fault ? deed.ms : 0) + AFTERMATH_MS);
    points_law_disturbed();
    if (mishap->kind->is_fault) {
        sim_point_counts.faults[present_phase()]++;
        swarm.trouble_ms = UINT64_MAX;
        sim.calm = false;
    } else {
        sim_point_counts.commands[present_phase()]++;
    }
    mishap->kind->kind.act(&deed);
}

void mishap_arm(const struct mishap *mishap)
{
    state.armed++;
    sim_after(mishap->deed.at_ms, SIM_NOBODY, NULL, on_strike, (void *)mishap);
}

/* ---- afterwards ---- */

static void end_faults(void)
{
    sim_note(NULL, "--- faults are over");
    sim.calm = true;
    swarm.trouble_ms = sim.now_ms + RECOVERY_MS;
    for (struct sim_host *host = sim.hosts; host < sim.hosts + swarm.host_count; host++) {
        host->dies_in = 0;
        sim_shutdown_give_up(host);
        if (host != state.off)
            sim_power_on(host);
        sim_fleetd_start(host);
    }
}

bool mishaps_go_on(void)
{
    if (state.armed > 0 || sim.now_ms < state.until_ms)
        return true;
    if (!sim.calm)
        end_faults();
    if (state.drained == NULL || sim_leader() == NULL)
        return false;
    if (registry_machine(sim_truth(), state.drained->machine_id)->availability == MACHINE_ACTIVE)
        state.drained = NULL;
    else
        set_availability(state.drained, "active");
    return true;
}

bool mishaps_have_host_off(void)
{
    return state.off != NULL && !state.off->powered;
}

bool mishaps_switch_on(void)
{
    struct sim_host *host = TAKE_PTR(state.off);

    if (host == NULL || host->powered)
        return false;
    sim_power_on(host);
    swarm.trouble_ms = sim.now_ms + RECOVERY_MS;
    return true;
}

static void start(const char *unit, bool again)
{
    sim_note(NULL, "--- the user starts %s", unit);
    points_post(sim_leader(), "units",
                json_pack("{s:[{s:s, s:s, s:b}]}", "units", "name", unit, "desiredState", "launched", "again",
                          again));
}

bool mishaps_have_stopped(enum part part)
{
    return state.was_stopped[part];
}

void mishaps_forget_stops(void)
{
    memset(state.was_stopped, 0, sizeof state.was_stopped);
}

bool mishaps_start_stopped(void)
{
    bool has_started = false;

    for (enum part part = 0; part < PART_COUNT; part++) {
        if (state.is_stopped[part] && registry_unit(sim_truth(), swarm.apps[part].name) != NULL) {
            start(swarm.apps[part].name, false);
            has_started = true;
        }
        state.is_stopped[part] = false;
    }
    for (unsigned i = 0; i < swarm.host_count; i++)
        for (struct sim_unit *unit = sim_systemd_units(&sim.hosts[i]); unit != NULL; unit = unit->next) {
            const struct registry_unit *stored = registry_unit(sim_truth(), unit->name);

            if (!unit->meddled || unit->text == NULL || stored == NULL ||
                stored->desired != UNIT_STATE_LAUNCHED)
                continue;
            unit->meddled = false;
            start(unit->name, true);
            has_started = true;
        }
    return has_started;
}
