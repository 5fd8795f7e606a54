/* SPDX-License-Identifier: Apache-2.0 */
/* Laws 6 and 7: where units are placed, and why they may be moved. */
#include <config.h>

#include <string.h>

#include "base/alloc.h"
#include "tests/sim/sim-laws.h"

/* The unit that every "m" has in its MachineOf. */
#define PEER "p0.service"

static bool has_role(const char *machine_id, const char *role)
{
    const struct registry_machine *machine = registry_machine(laws.truth, machine_id);

    for (size_t i = 0; machine != NULL && i < machine->label_count; i++)
        if (streq(machine->labels[i].key, "role") && streq(machine->labels[i].value, role))
            return true;
    return false;
}

bool sim_unit_stops(const struct registry_unit *unit)
{
    return strstr(unit->content->text, SIM_STOPS) != NULL;
}

/* The unit that replaces this one: the "r" with the number of a "p". "": there is none. */
static const char *replacer_name(const char *unit)
{
    static char name[] = "r0.service";

    name[1] = unit[1];
    return unit[0] == 'p' && strlen(unit) == strlen(name) ? name : "";
}

const struct registry_unit *sim_replacer_of(const char *unit)
{
    return registry_unit(laws.truth, replacer_name(unit));
}

bool sim_is_replaced(const char *unit, const char *machine_id)
{
    const struct registry_unit *replacer = sim_replacer_of(unit);

    return machine_id[0] != '\0' && replacer != NULL && replacer->desired != UNIT_STATE_INACTIVE &&
           streq(replacer->target, machine_id);
}

/* Whether the text of a "w", or the name of a "t@", requires the role db, not web. */
static bool wants_db(const struct registry_unit *unit)
{
    return unit->name[0] == 't' ? strstr(unit->name, "@db.") != NULL
                                : strstr(unit->content->text, "role=db") != NULL;
}

static bool has_role_for(const char *machine_id, const struct registry_unit *unit)
{
    return has_role(machine_id, wants_db(unit) ? "db" : "web");
}

static const char *conflicting(const char *unit, const char *machine_id)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(laws.truth, &count);

    for (size_t i = 0; i < count; i++)
        if (units[i]->name[0] == 'c' && !streq(units[i]->name, unit) && streq(units[i]->target, machine_id))
            return units[i]->name;
    return NULL;
}

static bool peer_is_on(const char *machine_id)
{
    const struct registry_unit *peer = registry_unit(laws.truth, PEER);

    return peer != NULL && streq(peer->target, machine_id);
}

static bool is_asking_for_role(const struct registry_unit *unit)
{
    return unit->name[0] == 'w' || unit->name[0] == 't';
}

/* ---- law 6 ---- */

/* Whether the replacing unit was there when the leader may have made its decision. */
static bool was_replaced(const struct registry_unit *unit)
{
    const struct history *history = sim_history_of(replacer_name(unit->name));

    if (sim_is_replaced(unit->name, unit->target))
        return true;
    for (size_t i = 0; i + 1 < history->count; i++)
        if (history->versions[i].desired != UNIT_STATE_INACTIVE &&
            streq(history->versions[i].target, unit->target) &&
            history->versions[i + 1].version > unit->generation)
            return true;
    return false;
}

/* Whether the same decision places the replacing unit there. */
static bool brings_replacer(const Fleet__Schedule *schedule, const struct registry_unit *unit)
{
    const struct registry_unit *replacer = sim_replacer_of(unit->name);

    for (size_t i = 0; replacer != NULL && i < schedule->n_placements; i++)
        if (streq(schedule->placements[i]->unit, replacer->name) &&
            streq(schedule->placements[i]->to, unit->target))
            return true;
    return false;
}

/* Whether the leader moves this unit by itself, which it may. It moves no other one with it. */
static bool is_rebalanced(const Fleet__Schedule *schedule, const Fleet__Placement *placement)
{
    for (size_t i = 0; i < schedule->n_placements; i++)
        if (schedule->placements[i] != placement &&
            !streq(schedule->placements[i]->from, schedule->placements[i]->to))
            return false;
    return placement->to[0] != '\0' && str_has_prefix(placement->reason, "rebalanced; ") &&
           registry_setting_number(laws.truth, SETTING_REBALANCE_MOVES_PER_HOUR) > 0;
}

/* Called before the command is applied. A reason that held when the leader decided is enough, even if it
 * has disappeared since. */
static bool may_leave(const struct registry_unit *unit, const char *reason, const Fleet__Schedule *schedule,
                      uint64_t term)
{
    const struct sim_host *host = sim_host_by_id(unit->target);

    if ((laws.hosts[host->index].lost_term == term && laws.hosts[host->index].lost_ms > 0) || host->lies ||
        registry_machine(laws.truth, unit->target) == NULL ||
        laws.hosts[host->index].removed_version >= unit->generation ||
        laws.hosts[host->index].joined_version > unit->generation ||
        laws.hosts[host->index].drained_version >= unit->generation || host->shutdown != SIM_UP)
        return true;
    if (sim_unit_stops(unit) && laws.hosts[host->index].hung_term == term)
        return true;
    if (registry_in_handover(unit))
        return true; /* It could not run there, and still runs where it was. */
    if (unit->name[0] == 'f' || sim_is_job(unit->name) || str_has_prefix(reason, "could not run on "))
        return sim_assigned(host, unit->name)->failed_ms > 0;
    if (unit->name[0] == 'p')
        return was_replaced(unit) || brings_replacer(schedule, unit);
    if (is_asking_for_role(unit))
        return laws.hosts[host->index].lacking_version[wants_db(unit)] >= unit->generation;
    if (unit->name[0] == 'c')
        return conflicting(unit->name, unit->target) != NULL;
    return unit->name[0] == 'm';
}

void sim_check_schedule(const Fleet__Schedule *schedule, uint64_t term)
{
    for (size_t i = 0; i < schedule->n_placements; i++) {
        const Fleet__Placement *placement = schedule->placements[i];
        const struct registry_unit *unit = registry_unit(laws.truth, placement->unit);

        sim_note(NULL, "    decided: %s %.8s > %.8s: %s", placement->unit, placement->from, placement->to,
                 placement->reason);
        if (sim_is_job(placement->unit) && placement->handover)
            sim_fail("law 15: the job %s is handed over", placement->unit);
        if (unit == NULL || unit->generation != placement->if_generation || unit->target[0] == '\0' ||
            streq(unit->target, placement->to))
            continue;
        if (!is_rebalanced(schedule, placement) && !may_leave(unit, placement->reason, schedule, term))
            sim_fail("law 6: %s is moved away from %s without a reason", unit->name,
                     sim_host_by_id(unit->target)->name);
    }
}

void sim_law_shut_down(const struct sim_host *host)
{
    laws.hosts[host->index].drained_version = registry_version(laws.truth);
}

void sim_note_machines(void)
{
    for (unsigned i = 0; i < sim.host_count; i++) {
        const struct registry_machine *machine = registry_machine(laws.truth, sim.hosts[i].machine_id);

        if (machine != NULL && machine->availability == MACHINE_DRAINING)
            laws.hosts[i].drained_version = registry_version(laws.truth);
        for (unsigned db = 0; db < 2; db++)
            if (!has_role(sim.hosts[i].machine_id, db ? "db" : "web"))
                laws.hosts[i].lacking_version[db] = registry_version(laws.truth);
    }
}

/* ---- law 7 ---- */

void sim_check_place(const struct registry_unit *unit)
{
    const char *other;

    if (unit->target[0] == '\0' || unit->desired == UNIT_STATE_INACTIVE)
        return;
    other = unit->name[0] == 'c' ? conflicting(unit->name, unit->target) : NULL;
    if (other != NULL)
        sim_fail("law 7: %s and %s are placed together", unit->name, other);
}

static bool has_changed(const char *unit, uint64_t since_version)
{
    const struct history *history = sim_history_of(unit);

    return history->count > 0 && history->versions[history->count - 1].version > since_version;
}

static bool is_decided_with(const Fleet__Schedule *schedule, const char *unit)
{
    for (size_t i = 0; i < schedule->n_placements; i++)
        if (streq(schedule->placements[i]->unit, unit))
            return true;
    return false;
}

void sim_check_new_place(const Fleet__Placement *placement, const Fleet__Schedule *schedule)
{
    const struct registry_unit *unit = registry_unit(laws.truth, placement->unit);

    if (unit == NULL || placement->to[0] == '\0' || !streq(unit->target, placement->to) ||
        unit->generation != registry_version(laws.truth))
        return;
    if (unit->name[0] == 'm' && !peer_is_on(unit->target) &&
        (is_decided_with(schedule, PEER) || !has_changed(PEER, placement->if_generation)))
        sim_fail("law 7: %s is placed apart from " PEER, unit->name);
    if (is_asking_for_role(unit) && !has_role_for(unit->target, unit) &&
        laws.metadata_version < placement->if_generation &&
        laws.hosts[sim_host_by_id(unit->target)->index].removed_version < placement->if_generation)
        sim_fail("law 7: %s is placed where the role is another", unit->name);
}
