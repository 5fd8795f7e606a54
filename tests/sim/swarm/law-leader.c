/* SPDX-License-Identifier: Apache-2.0 */
/* Law 25: a change of leader changes no decision. In a cluster at rest, leadership is transferred, or the
 * leader's fleetd is restarted or killed. Afterwards each unit and each rollout must be as before, and the
 * same processes must run. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/mirrors/choice.h"
#include "raftstore/registry/events/problems.h"
#include "raftstore/registry/move/moves.h"
#include "tests/sim/swarm/swarm.h"

#define TAKEOVER_MS                                                                         \
    (SIM_TTL_MS + 4000) /* An election, and the ttl that the new leader gives each machine. \
                         */
#define AFTER_MS    4000u
#define DEADLINE_MS (9 * 60000u) /* Before this time, no rollout has reached its deadline. */

static bool has_failed_somewhere(const struct registry_unit *unit)
{
    for (unsigned i = 0; i < swarm.host_count; i++)
        if (sim_assigned(&sim.hosts[i], unit->name)->failed_ms > 0)
            return true;
    return false;
}

/* A unit also waits for the preparation of the global units in its MachineOf=. */
static bool cannot_be_prepared(const struct registry_unit *unit, const struct sim_host *host)
{
    const struct strlist *peers = &unit->requirements->machine_of;
    const struct sim_unit *there = host != NULL ? sim_systemd_unit(host, unit->name) : NULL;

    for (size_t i = 0; i < peers->count && (there == NULL || !there->running); i++) {
        const struct registry_unit *peer = registry_unit(sim_truth(), peers->items[i]);

        if (peer != NULL && peer->requirements->global && sim_cannot_prepare(peer->requirements, host))
            return true;
    }
    return sim_cannot_prepare(unit->requirements, host);
}

/* Whether the unit is placed on a machine that cannot prepare it. It tries the other machines again later. */
static bool has_failed_to_move(const struct registry_unit *unit)
{
    const struct registry_copy *kept = registry_kept_copy(unit);

    return unit->target[0] != '\0' && registry_binding(sim_truth(), unit) == NULL &&
           (kept == NULL || kept->content == unit->content ||
            !scheduler_has_fallback(sim_leader()->scheduler, unit)) &&
           cannot_be_prepared(unit, sim_host_by_id(unit->target));
}

/* Whether a new fleetd on the unit's machine may come to another result of a failed preparation. It begins to
 * count the time again, and does not know that a user has stopped the unit since. */
static bool may_be_prepared_anew(const struct registry_unit *unit)
{
    return (strstr(unit->content->text, SIM_SLOW) != NULL || unit->desired == UNIT_STATE_LOADED) &&
           sim_cannot_prepare(unit->requirements, sim_leader());
}

/* Another machine gets such a mirror after a minute. */
static bool has_unprepared_mirror(const struct registry_unit *unit)
{
    const struct registry_move *mirror = registry_mirror_of(sim_truth(), unit->name);

    return mirror != NULL && cannot_be_prepared(unit, sim_host_by_id(mirror->to));
}

/* The same for a mirror on a lost machine. That minute may end while the leader changes. */
static bool awaits_other_mirror(const struct registry_unit *unit)
{
    const struct registry_move *mirror = registry_mirror_of(sim_truth(), unit->name);
    const struct mirror_run *run = mirror != NULL ? mirror_run_find(sim_leader()->scheduler, mirror) : NULL;

    return run != NULL && run->doubted_ms != 0 &&
           sim_leader()->scheduler->now_ms < run->doubted_ms + MIRROR_DOUBT_MS + AFTER_MS;
}

/* Adds "KIND UNIT" for the problems of mirrors that time alone may change. The next round may end
 * mirror-behind, and failover-blocked begins when its obstacle has lasted. The next leader waits again if
 * that problem is too new to be in the registry. */
static void find_passing_problems(struct strlist *ret)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, sim_truth(), INDEX_MIRRORED, "") {
        const struct mirror_run *run =
            mirror_run_find(sim_leader()->scheduler, registry_mirror_of(sim_truth(), unit->name));

        if (run != NULL && run->failures > 0)
            strlist_take(ret, xasprintf("mirror-behind %s", unit->name));
        if (run != NULL && run->blocked_ms != 0 &&
            (!run->is_blocked || registry_problem(sim_truth(), "failover-blocked", unit->name, "") == NULL))
            strlist_take(ret, xasprintf("failover-blocked %s", unit->name));
    }
}

/* Whether a running rollout is yet to give the unit a larger reservation on a lost machine. A new leader has
 * never heard that machine's capacity, and pauses. */
static bool awaits_lost_capacity(const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(registry_history_owner(sim_truth(), unit));
    const struct registry_machine *machine = registry_machine(sim_truth(), unit->target);

    return rollout != NULL && rollout->state == ROLLOUT_RUNNING && !rollout->back && machine != NULL &&
           machine->lost &&
           plan_recheck_for(unit->requirements, registry_requirements(unit, rollout->content)).room;
}

/* Whether the old leader would decide something, too, when its time comes. */
static bool is_something_due(void)
{
    const bool rebalances = registry_setting_number(sim_truth(), SETTING_REBALANCE_MOVES_PER_HOUR) > 0;
    size_t count;
    const struct registry_unit *const *units = registry_units(sim_truth(), &count);

    /* A leader rebalances a unit again after a day. */
    if (rebalances && sim_leader()->scheduler->own_moves.units.count > 0)
        return true;
    for (size_t i = 0; i < count; i++) {
        const struct requirements *rules = units[i]->requirements;
        const bool is_retried = (rules->job.run_once && units[i]->desired == UNIT_STATE_LAUNCHED) ||
                                rules->failure_burst > 0 || laws.has_failure_limit || rebalances ||
                                units[i]->is_arriving;

        if ((is_retried && has_failed_somewhere(units[i])) || has_failed_to_move(units[i]) ||
            may_be_prepared_anew(units[i]) || has_unprepared_mirror(units[i]) ||
            awaits_other_mirror(units[i]) || awaits_lost_capacity(units[i]))
            return true;
    }
    for (unsigned i = 0; i < swarm.app_count; i++)
        if (swarm.apps[i].expires)
            return true;
    return sim.now_ms > DEADLINE_MS;
}

/* Adds a line for each item of the list, with these fields. */
static void add_items(struct strlist *lines, const char *path, const char *const keys[static 4])
{
    json_t *reply = swarm_get(path);
    const json_t *item;
    size_t i;

    if (reply == NULL)
        sim_fail("GET %s fails in a cluster at rest", path);
    json_array_foreach (json_object_get(reply, path), i, item) {
        _cleanup_(freep) char *line =
            xasprintf("%s: %s is %s %.8s %.8s", path, swarm_text(item, keys[0]), swarm_text(item, keys[1]),
                      swarm_text(item, keys[2]), swarm_text(item, keys[3]));

        strlist_add(lines, line);
    }
    json_decref(reply);
}

/* Time alone begins the problems that are left out here, or ends them. */
static void add_problems(const struct strlist *passing, struct strlist *lines)
{
    json_t *reply = swarm_get("problems");
    _cleanup_(strlist_done) struct strlist own = {0};
    const json_t *item;
    size_t i;

    json_array_foreach (json_object_get(reply, "problems"), i, item) {
        const char *unit = swarm_text(item, "unit"), *kind = swarm_text(item, "kind");
        _cleanup_(freep) char *key = xasprintf("%s %s", kind, unit);

        if (unit[0] != '\0' && swarm_app_of(unit)->kind != APP_TIMED && !streq(kind, "unit-waiting") &&
            !strlist_has(passing, key))
            strlist_take(&own, xasprintf("%s has the problem %s since %" JSON_INTEGER_FORMAT, unit, kind,
                                         json_integer_value(json_object_get(item, "since"))));
    }
    strlist_sort(&own);
    for (i = 0; i < own.count; i++)
        strlist_add(lines, own.items[i]);
    json_decref(reply);
}

static void describe(const struct strlist *passing, struct strlist *lines)
{
    add_problems(passing, lines);
    add_items(lines, "rollouts", (const char *[]){"name", "state", "hash", "message"});
    add_items(lines, "units", (const char *[]){"name", "desiredState", "hash", "machineID"});
    for (unsigned i = 0; i < swarm.host_count; i++)
        for (const struct sim_unit *unit = sim_systemd_units(&sim.hosts[i]); unit != NULL;
             unit = unit->next) {
            _cleanup_(freep) char *line = xasprintf("%s: %s is %s, in its run %u", sim.hosts[i].name,
                                                    unit->name, unit->running ? "up" : "down", unit->run);

            if (unit->run != 0 && swarm_app_of(unit->name)->kind != APP_TIMED)
                strlist_add(lines, line);
        }
}

static void change_leader(uint64_t *chance)
{
    struct sim_deed deed = {.a = sim_leader()->index};

    switch (swarm_draw(chance, 3)) {
    case 0: sim_member_transfer(sim_leader(), NULL); break;
    case 1: deed_restart(&deed); break;
    default: deed_die(&deed);
    }
}

/* A change that decides nothing, but makes the new leader look at everything again. */
static void touch_machine(void)
{
    _cleanup_(freep) char *path = xasprintf("/%s/metadata/note", sim.hosts[0].machine_id),
                          *value = xasprintf("%llu", (unsigned long long)sim.now_ms);

    if (sim_leader() != NULL)
        swarm_change(sim_leader(), (struct change){"PATCH", "machines",
                                                   .body = json_pack("[{s:s, s:s, s:s}]", "op", "add", "path",
                                                                     path, "value", value)});
}

void swarm_check_new_leader(uint64_t *chance)
{
    _cleanup_(strlist_done) struct strlist before = {0}, after = {0}, passing = {0};

    if (sim_leader() == NULL || is_something_due())
        return;
    find_passing_problems(&passing);
    describe(&passing, &before);
    sim_note(NULL, "--- the leader changes");
    swarm.restart_ms[sim_leader()->index] = sim.now_ms + TAKEOVER_MS;
    change_leader(chance);
    swarm_run_for(TAKEOVER_MS);
    touch_machine();
    swarm_run_for(AFTER_MS);
    describe(&passing, &after);
    for (size_t i = 0; i < before.count || i < after.count; i++)
        if (i >= before.count || i >= after.count || !streq(before.items[i], after.items[i]))
            sim_fail("law 25: before the change of leader \"%s\", and after it \"%s\"",
                     i < before.count ? before.items[i] : "", i < after.count ? after.items[i] : "");
}
