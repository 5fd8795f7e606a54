/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/reasons.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "constraints/conflicts.h"
#include "constraints/make_room.h"
#include "constraints/placing.h"
#include "constraints/ports.h"
#include "constraints/room.h"
#include "constraints/spread.h"
#include "units/name.h"

/* --- Why a unit does not fit on a machine. Compares units pair by pair: for questions about one unit, not
 * for planning. --- */

static uint32_t missing_peer(const struct planner *p, uint32_t id, uint32_t machine, const char **ret_name)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    for (uint32_t i = 0; i < unit->ties->peers.count; i++)
        if (!planner_has(p, unit->ties->peers.items[i], machine)) {
            *ret_name = unit->ties->peer_names.items[i];
            return i;
        }
    return NONE;
}

/* Appends the reason, and returns true, if 'id' cannot be on the same machine as 'other'. */
static bool explain_clash(const struct planner *p, uint32_t id, uint32_t other, struct strbuf *why)
{
    const struct cluster_unit *a = &p->cluster.units[id], *b = &p->cluster.units[other];

    if (conflicts_between(a->facts, b->facts)) {
        strbuf_addf(why, "conflicts with %s", b->facts->name);
        return true;
    }
    if (a->global || b->global || a->facts->bound_to != NULL || !conflicts_replaces(b->facts, a->facts) ||
        (a->active && b->active && a->circle == b->circle))
        return false;
    strbuf_addf(why, "replaced by %s", b->facts->name);
    return true;
}

static bool explain_clashes(const struct planner *p, uint32_t id, uint32_t machine, struct strbuf *why)
{
    const struct id_list *units = &p->rooms[machine].units, *globals = &p->cluster.globals;
    const uint32_t rival = planner_old_rival(p, p->cluster.units[id].facts, machine);

    for (size_t i = 0; i < units->count; i++)
        if (explain_clash(p, id, units->items[i], why))
            return true;
    for (size_t i = 0; i < globals->count; i++)
        if (planner_has(p, globals->items[i], machine) && explain_clash(p, id, globals->items[i], why))
            return true;
    if (rival != NONE)
        strbuf_addf(why, "conflicts with the old copy of %s", p->cluster.units[rival].facts->name);
    return rival != NONE;
}

static bool explain_room(struct planner *p, uint32_t id, uint32_t machine, struct strbuf *why)
{
    enum fit fit;

    if (!p->cluster.units[id].weighs || p->cluster.units[id].global)
        return false;
    spread_begin(p, id);
    fit = spread_fit(p, machine);
    if (fit != FIT_YES) {
        spread_explain(p, machine, fit, why);
        return true;
    }
    fit = room_fit(p, id, machine);
    if (fit != FIT_YES)
        room_explain(p, id, machine, fit, why);
    else if (queue_keeps_out(p, id, machine))
        strbuf_addf(why, "it is kept for %s, which has waited longer",
                    p->cluster.units[p->queue.first].facts->name);
    else
        return false;
    return true;
}

static char *against(struct planner *p, uint32_t id, uint32_t machine, bool with_peers)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    const struct plan_machine *m = p->cluster.machines[machine];
    struct strbuf why = {0};
    const char *peer;

    if (planner_has(p, id, machine) && !(m->lost && unit->facts->bound_to != NULL))
        return NULL;
    if (planner_global_fits(p, id, machine))
        return xstrdup(
            "the rollout has not reached this machine, and the earlier revision does not apply to it");
    if (m->lost)
        return xasprintf("the machine %s", m->drain_cause != NULL ? m->drain_cause : "is lost");
    if (!m->available && !unit->global)
        return xstrdup(m->unavailable != NULL ? m->unavailable : "the machine takes no new units now");
    if (fit_machine(&p->cluster, unit->facts->requirements, machine, false, &why) != FIT_YES)
        return strbuf_take(&why);
    if (with_peers && !unit->global && missing_peer(p, id, machine, &peer) != NONE)
        strbuf_addf(&why, "MachineOf=%s is not on this machine", peer);
    else if (with_peers && p->places[id].machine == NONE && planner_awaits_service(p, id))
        strbuf_addf(&why, "the unit that it starts, %s, is not on this machine",
                    cluster_unit_name(&p->cluster, unit->service));
    else if (!explain_clashes(p, id, machine, &why) &&
             (unit->global || !ports_explain(p, id, machine, NULL, &why)) &&
             !explain_room(p, id, machine, &why))
        return NULL;
    return strbuf_take(&why);
}

char *reasons_against(struct planner *p, uint32_t id, uint32_t machine)
{
    const char *home = p->cluster.units[id].facts->bound_to;
    uint32_t known;

    if (!planner_is_bound_elsewhere(p, id, machine))
        return against(p, id, machine, true);
    known = cluster_find_machine(&p->cluster, home);
    return known != NONE
               ? xasprintf("it is sticky, and its home is %s", cluster_machine_name(&p->cluster, known))
               : xstrdup("it is sticky, and its home was removed");
}

char *reasons_against_move(struct planner *p, uint32_t id, uint32_t machine)
{
    return against(p, id, machine, false);
}

/* --- Why a unit is on no machine --- */

static void push_unseen_peers(const struct planner *p, uint32_t id, struct id_list *stack)
{
    const struct id_list *peers = &p->cluster.units[id].ties->peers;

    for (size_t i = 0; i < peers->count; i++)
        if (peers->items[i] != NONE && p->places[peers->items[i]].opened_version != p->cluster.version)
            id_list_add(stack, peers->items[i]);
}

/* Called when all peers of the unit were visited: a peer that is still open leads back to the unit. */
static bool is_near_circle(const struct planner *p, uint32_t id)
{
    const struct id_list *peers = &p->cluster.units[id].ties->peers;

    for (size_t i = 0; i < peers->count; i++) {
        const struct place *peer = peers->items[i] != NONE ? &p->places[peers->items[i]] : NULL;

        if (peer != NULL && (peer->done_version != p->cluster.version || peer->near_circle))
            return true;
    }
    return false;
}

/* Walks along MachineOf, depth first, from the units in 'stack'. */
static void visit_peers(struct planner *p, struct id_list *stack)
{
    while (stack->count > 0) {
        uint32_t top = stack->items[stack->count - 1];
        struct place *place = &p->places[top];

        if (place->opened_version != p->cluster.version) {
            place->opened_version = p->cluster.version;
            push_unseen_peers(p, top, stack);
            continue;
        }
        stack->count--;
        if (place->done_version != p->cluster.version)
            place->near_circle = is_near_circle(p, top);
        place->done_version = p->cluster.version;
    }
}

/* Circles are rare, because the API refuses them, but chains may be long: so the results are kept until ties
 * change. */
bool reasons_near_circle(struct planner *p, uint32_t id)
{
    _cleanup_(id_list_done) struct id_list stack = {0};

    if (p->cluster.units[id].ties->peers.count == 0)
        return false;
    id_list_add(&stack, id);
    visit_peers(p, &stack);
    return p->places[id].near_circle;
}

/* Finds the shortest way along MachineOf from 'id' back to itself. *ret is its last unit, and the 'parent' of
 * each place leads back along it. */
static bool find_circle(struct planner *p, uint32_t id, uint32_t *ret)
{
    struct id_list queue = {0};
    bool found = false;

    p->tick++;
    id_list_add(&queue, id);
    for (size_t i = 0; i < queue.count && !found; i++) {
        const struct id_list *peers = &p->cluster.units[queue.items[i]].ties->peers;

        for (size_t j = 0; j < peers->count && !found; j++) {
            uint32_t peer = peers->items[j];

            if (peer == NONE || p->places[peer].seen_tick == p->tick)
                continue;
            p->places[peer].seen_tick = p->tick;
            p->places[peer].parent = queue.items[i];
            id_list_add(&queue, peer);
            found = peer == id;
        }
    }
    *ret = p->places[id].parent;
    free(queue.items);
    return found;
}

static char *circle_text(struct planner *p, uint32_t id, uint32_t end)
{
    struct strlist names = {0};
    struct strbuf b = {0};

    for (uint32_t at = end;; at = p->places[at].parent) {
        strlist_add(&names, p->cluster.units[at].facts->name);
        if (at == id)
            break;
    }
    strlist_sort(&names);
    if (names.count == 1) {
        strbuf_addf(&b, "MachineOf=%s is the unit itself", names.items[0]);
    } else {
        strbuf_add(&b, "MachineOf= of ");
        for (size_t i = 0; i < names.count; i++)
            strbuf_addf(&b, "%s%s", i == 0 ? "" : i + 1 == names.count ? " and " : ", ", names.items[i]);
        strbuf_add(&b, " form a cycle");
    }
    strlist_done(&names);
    return strbuf_take(&b);
}

static char *no_peer_text(const struct planner *p, const char *name)
{
    _cleanup_(freep) char *full = unit_name_mangle(name); /* MachineOf=web */

    if (!streq(full, name) && cluster_find_unit(&p->cluster, full) != NONE)
        return xasprintf("MachineOf=%s does not exist (did you mean %s?)", name, full);
    return xasprintf("MachineOf=%s does not exist", name);
}

/* The reason if a peer is on no machine at all: then the machines do not matter. NULL: there is no such peer.
 */
static char *absent_peer_text(struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    const struct strlist *names = &unit->ties->peer_names;
    uint32_t end;

    if (planner_awaits_service(p, id))
        return xasprintf("the unit that it starts, %s, %s", cluster_unit_name(&p->cluster, unit->service),
                         p->places[unit->service].machine == NONE ? "is not placed yet"
                                                                  : "waits for its machine");
    if (reasons_near_circle(p, id) && find_circle(p, id, &end))
        return circle_text(p, id, end);
    for (size_t i = 0; i < unit->ties->peers.count; i++) {
        uint32_t peer = unit->ties->peers.items[i];

        if (peer == NONE)
            return no_peer_text(p, names->items[i]);
        if (!p->cluster.units[peer].active)
            return xasprintf("MachineOf=%s is inactive", names->items[i]);
        if (!p->cluster.units[peer].global && p->places[peer].machine == NONE)
            return xasprintf("MachineOf=%s is not placed yet", names->items[i]);
    }
    return NULL;
}

/* Appends how much is missing for a job where that is least. */
static void add_missing(struct planner *p, uint32_t id, struct strbuf *text)
{
    uint32_t best = NONE;

    for (size_t i = 0; i < p->cluster.machine_count; i++) {
        const uint32_t m = p->cluster.by_id.items[i];
        const enum fit fit = planner_fit(p, id, m);

        if ((fit == FIT_MEMORY || fit == FIT_CPU) &&
            (best == NONE || room_missing(p, id, m) < room_missing(p, id, best)))
            best = m;
    }
    strbuf_addf(text, "; on %s ", cluster_machine_name(&p->cluster, best));
    room_explain(p, id, best, planner_fit(p, id, best), text);
}

/* Appends what would help a unit that finds too little memory or CPU. */
static void add_help(struct planner *p, uint32_t id, struct strbuf *text)
{
    const struct cluster *c = &p->cluster;
    struct room_maker move;
    uint32_t roomiest = NONE;

    for (size_t i = 0; i < c->machine_count; i++) {
        const uint32_t m = c->by_id.items[i];

        if (planner_fit(p, id, m) == FIT_MEMORY &&
            (roomiest == NONE || room_free_memory(p, id, m) > room_free_memory(p, id, roomiest)))
            roomiest = m;
    }
    if (roomiest != NONE) {
        strbuf_addf(text, "; on %s ", cluster_machine_name(c, roomiest));
        room_explain(p, id, roomiest, FIT_MEMORY, text);
    }
    if (make_room_find(p, id, &move))
        strbuf_addf(text, "; it would fit on %s if %s moved to %s", cluster_machine_name(c, move.from),
                    c->units[move.unit].facts->name, cluster_machine_name(c, move.to));
}

/* Appends which port is taken on the first machine that lacks nothing else. */
static void add_port(const struct planner *p, uint32_t id, struct strbuf *text)
{
    uint32_t machine = p->cluster.by_id.items[0];

    while (planner_fit(p, id, machine) != FIT_PORT)
        machine = p->cluster.by_id.items[p->cluster.ranks[machine] + 1];
    strbuf_addf(text, "; on %s ", cluster_machine_name(&p->cluster, machine));
    ports_explain(p, id, machine, NULL, text);
}

/* Appends how to readmit the first machine that lacks a credential only because it has a new key. */
static void add_lapsed_credential(const struct planner *p, uint32_t id, struct strbuf *text)
{
    const struct cluster *c = &p->cluster;
    const struct requirements *r = c->units[id].facts->requirements;

    for (size_t i = 0; i < c->machine_count; i++) {
        const uint32_t m = c->by_id.items[i];

        if (planner_fit(p, id, m) == FIT_CREDENTIAL &&
            fit_denied_credential(c->machines[m], r, false).is_lapsed) {
            strbuf_add(text, "; ");
            fit_machine(c, r, m, false, text);
            return;
        }
    }
}

/* "0 of 3 machines fit (2 MachineMetadata, 1 Conflicts)" */
static char *count_reasons(struct planner *p, uint32_t id)
{
    size_t counts[FIT_COUNT] = {0};
    struct strbuf b = {0};

    p->work += p->cluster.machine_count;
    planner_mark(p, id);
    for (uint32_t m = 0; m < p->cluster.machine_count; m++)
        counts[planner_fit(p, id, m)]++;
    strbuf_addf(&b, "0 of %zu machines fit (", p->cluster.machine_count);
    for (int fit = FIT_YES, n = 0; fit < FIT_COUNT; fit++)
        if (counts[fit] > 0)
            strbuf_addf(&b, "%s%zu %s", n++ > 0 ? ", " : "", counts[fit], fit_to_string((enum fit)fit));
    strbuf_add(&b, ")");
    if (counts[FIT_MEMORY] + counts[FIT_CPU] > 0 && p->cluster.units[id].job)
        add_missing(p, id, &b);
    else if (counts[FIT_MEMORY] + counts[FIT_CPU] > 0)
        add_help(p, id, &b);
    else if (counts[FIT_PORT] > 0)
        add_port(p, id, &b);
    if (counts[FIT_CREDENTIAL] > 0)
        add_lapsed_credential(p, id, &b);
    if (counts[FIT_DEVICE] > 0) {
        const struct strlist *devices = &p->cluster.units[id].facts->requirements->quadlet->devices;
        _cleanup_(freep) char *names = strlist_join(devices, ", ");

        strbuf_addf(&b, "; it needs the device%s %s", devices->count == 1 ? "" : "s", names);
    }
    if (counts[FIT_PODMAN_VERSION] > 0) {
        const struct podman_need *need = &p->cluster.units[id].facts->requirements->quadlet->podman;

        strbuf_addf(&b, "; %s needs Podman %s or newer", need->cause, need->version);
    }
    return strbuf_take(&b);
}

/* The reason for a unit whose MachineID= names a machine that takes no units now. NULL: that is not so. */
static char *pinned_text(struct planner *p, uint32_t id)
{
    const struct requirements *r = p->cluster.units[id].facts->requirements;
    uint32_t pinned = NONE;
    _cleanup_(id_list_done) struct id_list named = {0};
    _cleanup_(freep) char *why = NULL;

    if (r->has_machine_id)
        cluster_find_named_machines(&p->cluster, r->machine_id, &named);
    for (size_t i = 0; i < named.count; i++) {
        const uint32_t m = named.items[i];

        if (m == pinned || fit_machine(&p->cluster, r, m, false, NULL) == FIT_MACHINE_ID)
            continue;
        if (pinned != NONE)
            return NULL;
        pinned = m;
    }
    if (pinned == NONE || (!p->cluster.machines[pinned]->lost && p->cluster.machines[pinned]->available))
        return NULL;
    why = reasons_against(p, id, pinned);
    if (p->cluster.machines[pinned]->cordoned)
        return xasprintf("MachineID= pins it to %s: %s (fleetctl uncordon %s)",
                         cluster_machine_name(&p->cluster, pinned), why,
                         cluster_machine_name(&p->cluster, pinned));
    return xasprintf("MachineID= pins it to %s: %s", cluster_machine_name(&p->cluster, pinned), why);
}

static bool fits_somewhere(struct planner *p, uint32_t id)
{
    planner_mark(p, id);
    for (uint32_t m = 0; m < p->cluster.machine_count; m++)
        if (planner_fit(p, id, m) == FIT_YES)
            return true;
    return false;
}

char *reasons_pending(struct planner *p, uint32_t id)
{
    const char *scheduler = p->cluster.units[id].facts->requirements->placement.scheduler;
    _cleanup_(freep) char *only = NULL;
    char *text = absent_peer_text(p, id);

    if (text == NULL)
        text = pinned_text(p, id);
    if (text != NULL)
        return text;
    if (p->cluster.machine_count == 0)
        return xstrdup("there are no machines");
    if (scheduler != NULL && fits_somewhere(p, id))
        return xasprintf("its scheduler, %s, has not placed it", scheduler);
    if (p->cluster.machine_count == 1)
        only = reasons_against(p, id, 0);
    return only != NULL ? xasprintf("the only machine does not fit: %s", only) : count_reasons(p, id);
}

/* --- Why it is on its machine --- */

char *reasons_placed(const struct planner *p, uint32_t id)
{
    const struct requirements *r = p->cluster.units[id].facts->requirements;
    const struct place *place = &p->places[id];
    const uint32_t service = p->cluster.units[id].service;
    _cleanup_(freep) char *how = NULL,
                          *load = xasprintf("%u other unit%s", place->load, place->load == 1 ? "" : "s");

    if (p->cluster.units[id].ties->peer_names.count > 0)
        how = xasprintf("with %s", p->cluster.units[id].ties->peer_names.items[0]);
    else if (r->machine_of.count > 0 && place->machine == cluster_find_home(&p->cluster, id))
        how = xasprintf("where %s has run", r->machine_of.items[0]);
    else if (service != NONE && p->places[service].machine == place->machine)
        how = xasprintf("with %s%s", r->timer_starts, place->cause == NULL ? ", which it starts" : "");
    else if (r->has_machine_id)
        how = xasprintf("MachineID=%s", r->machine_id);
    else if (p->cluster.units[id].facts->bound_to != NULL)
        how = xstrdup("the home of its data");
    else if (p->cluster.units[id].job && !p->cluster.machines[place->machine]->capacity.known)
        how = xstrdup("machine with unknown capacity, which runs one job at a time");
    else if (p->cluster.units[id].job && p->cluster.units[id].reserves)
        how = xasprintf("fullest machine that fits (%u%% reserved, this unit included)", place->share);
    else if (p->cluster.units[id].job)
        how = xasprintf("fewest jobs of all machines that fit (%s)", load);
    else if (place->share > 0)
        how = xasprintf("best machine that fits (%u%% reserved, this unit included; %s)", place->share, load);
    else if (p->cluster.units[id].weighs)
        how = xasprintf("best machine that fits (%s)", load);
    else
        how = xasprintf("least loaded machine that fits (%s)", load);
    return place->cause != NULL ? xasprintf("%s; %s", place->cause, how) : TAKE_PTR(how);
}
