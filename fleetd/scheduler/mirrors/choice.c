/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/mirrors/choice.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/move/fit.h"
#include "fleetd/scheduler/prepare/requests.h"
#include "fleetd/scheduler/problems/problems.h"
#include "raftstore/registry/reboots/reboots.h"

#define SEARCH_MS        5000u         /* Between two searches for a machine, and two checks of the fit. */
#define REFUSAL_MS       (60 * 60000u) /* A machine that could not run the units is avoided for this long. */
#define FULL_REFUSAL_MS  (10 * 60000u) /* The same for one that had no space. */
#define PREPARE_RETRY_MS 60000u
#define ZONE_KEY         "zone"

bool mirror_propose(struct scheduler *scheduler, Fleet__ChangeMove body, struct effects *out)
{
    if (scheduler->now_ms < proposal_next_ms(&scheduler->proposals[PROPOSAL_MIRROR]))
        return false;
    body.unit = xstrdup(body.unit);
    body.to = xstrdup(body.to);
    body.reason = xstrdup(body.reason);
    scheduler_propose(scheduler, PROPOSAL_MIRROR, &body.base, out);
    return true;
}

bool mirror_propose_machine(struct scheduler *scheduler, const char *unit, const char *machine_id,
                            const char *reason, struct effects *out)
{
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;

    body.unit = (char *)unit;
    body.to = (char *)machine_id;
    body.phase = MOVE_MIRRORING;
    body.reason = (char *)reason;
    return mirror_propose(scheduler, body, out);
}

/* ---- the choice ---- */

static const char *zone_of(const struct registry_machine *machine)
{
    for (size_t i = 0; i < machine->label_count; i++)
        if (streq(machine->labels[i].key, ZONE_KEY))
            return machine->labels[i].value;
    return "";
}

/* The less, the better: a machine that has a copy already, another zone, few mirrors, few units. */
static uint64_t cost_of(const struct registry *registry, const struct registry_machine *machine,
                        const char *home_zone, const struct name_map *mirror_counts)
{
    const uint64_t *mirrors = name_map_get(mirror_counts, machine->id);

    if (mirrors != NULL && *mirrors > MIRRORS_MAX)
        return 0;
    return (UINT64_C(1) + streq(zone_of(machine), home_zone)) << 48 | (mirrors != NULL ? *mirrors : 0) << 32 |
           registry_index_count(registry, INDEX_ON_MACHINE, machine->id);
}

static bool was_refused(const struct scheduler *scheduler, const char *unit, const char *machine_id)
{
    _cleanup_(freep) char *key = NULL;

    if (name_map_count(&scheduler->mirrors->refusals) == 0)
        return false;
    key = copy_key(unit, machine_id);
    return name_map_get(&scheduler->mirrors->refusals, key) != NULL;
}

static void avoid_for(struct scheduler *scheduler, const char *unit, const char *machine_id, uint64_t ms)
{
    _cleanup_(freep) char *key = copy_key(unit, machine_id);

    *NAME_MAP_ENSURE(&scheduler->mirrors->refusals, key, uint64_t) = scheduler->now_ms + ms;
}

void mirror_avoid_machine(struct scheduler *scheduler, const char *unit, const char *machine_id)
{
    avoid_for(scheduler, unit, machine_id, REFUSAL_MS);
}

static bool has_low_disk(const struct scheduler *scheduler, const char *machine_id)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL && (host->health.disk_low || host->health.full_disk[0] != '\0');
}

static int try_machine(const struct scheduler *scheduler, const struct move_group *group,
                       const char *machine_id, struct err *why)
{
    _cleanup_(freep) char *misfit = move_misfit(scheduler, group, machine_id);

    if (misfit != NULL)
        return err_set(why, -EBUSY, "%s", misfit);
    if (!attempt_can_ask(scheduler, machine_id))
        return err_set(why, -EBUSY, "%s does not respond", scheduler_hostname(scheduler, machine_id));
    return registry_check_target(scheduler->registry, group, machine_id, why);
}

const struct registry_unit *mirror_other_owner(const struct registry *registry, const char *unit,
                                               const struct move_group *group)
{
    const struct registry_home *home = registry_recorded_home(registry, unit);

    for (const struct registry_move *mirror = registry_mirrors(registry); mirror != NULL && home != NULL;
         mirror = mirror->next) {
        _cleanup_(move_group_done) struct move_group other = {0};
        const struct registry_unit *owner;

        if (mirror->phase != MOVE_MIRRORING || strlist_has(&mirror->group.units, unit) ||
            !mirror_has_data(mirror, home->machine_id, &group->directories))
            continue;
        owner = mirror_owner(registry, mirror);
        if (owner == NULL || strlist_has(&group->units, owner->name) ||
            move_group_find(registry, owner->name, &other, &(struct err){0}) < 0)
            continue;
        if (!strlist_has(&other.units, unit) && state_overlaps(&other.directories, &group->directories))
            return owner;
    }
    return NULL;
}

/* NULL: no machine but 'except' can take the mirror. One that could not run the units comes last, and one
 * with a low disk late. The data of a trusted machine goes to another trusted one, whatever zone the others
 * claim. */
static const char *choose(const struct scheduler *scheduler, const char *unit, const char *except,
                          struct err *err)
{
    const struct registry *registry = scheduler->registry;
    _cleanup_(move_group_done) struct move_group group = {0};
    struct name_map counts = {0};
    struct err why = {"there is none"};
    size_t count, mirror_count = 0;
    const struct registry_machine *const *machines = registry_machines(registry, &count), *home;
    uint64_t least = UINT64_MAX;
    const struct registry_unit *other;
    const char *best = NULL;

    if (move_group_find(registry, unit, &group, err) < 0)
        return NULL;
    other = mirror_other_owner(registry, unit, &group);
    if (other != NULL) {
        (void)err_set(err, -EBUSY,
                      "%s has the mirror of the same data, and the two cannot move together: give each its "
                      "own data, or remove MirrorIntervalSec= from one",
                      other->name);
        return NULL;
    }
    home = registry_machine(registry, registry_recorded_home(registry, unit)->machine_id);
    if (home == NULL) {
        (void)err_set(err, -EBUSY, "its home was removed");
        return NULL;
    }
    for (const struct registry_move *mirror = registry_mirrors(registry); mirror != NULL;
         mirror = mirror->next, mirror_count++)
        *NAME_MAP_ENSURE(&counts, mirror->to, uint64_t) +=
            mirror_is_in_use(mirror) && mirror_has_data(mirror, home->id, &group.directories)
                ? MIRRORS_MAX + 1
                : 1;
    for (size_t i = 0; i < count; i++) {
        const uint64_t cost = cost_of(registry, machines[i], zone_of(home), &counts) |
                              (uint64_t)has_low_disk(scheduler, machines[i]->id) << 50 |
                              (uint64_t)(registry_trusts_machine(registry, home->id) &&
                                         !registry_trusts_machine(registry, machines[i]->id))
                                  << 52 |
                              (uint64_t)was_refused(scheduler, unit, machines[i]->id) << 56;

        if (cost < least && machines[i] != home && !streq(machines[i]->id, except) &&
            try_machine(scheduler, &group, machines[i]->id, &why) == 0) {
            least = cost;
            best = machines[i]->id;
        }
    }
    name_map_done(&counts, NULL);
    if (least != 0 && mirror_count >= MIRRORS_MAX)
        (void)err_set(err, -EBUSY, "the cluster has %u mirrors, which is the limit", MIRRORS_MAX);
    else if (best == NULL)
        (void)err_set(err, -EBUSY, "no other machine can take its mirror (%s)", why.text);
    return least == 0 || mirror_count < MIRRORS_MAX ? best : NULL;
}

/* ---- units without a mirror ---- */

static void review_wish(struct scheduler *scheduler, const struct registry_unit *unit, struct effects *out)
{
    const struct registry_home *home = registry_home_of(scheduler->registry, unit);
    struct mirror_wish *wish;
    const char *machine_id;

    if (home == NULL || home->stage != HOME_USED)
        return;
    wish = NAME_MAP_ENSURE(&scheduler->mirrors->wishes, unit->name, struct mirror_wish);
    wish->is_seen = true;
    if (scheduler->now_ms < wish->search_ms || !attempt_can_ask(scheduler, home->machine_id) ||
        scheduler->now_ms < proposal_next_ms(&scheduler->proposals[PROPOSAL_MIRROR]) ||
        scheduler_is_gathering(scheduler, scheduler->now_ms) ||
        registry_move_of(scheduler->registry, unit->name) != NULL)
        return;
    wish->why = (struct err){0};
    wish->search_ms = scheduler->now_ms + SEARCH_MS;
    machine_id = choose(scheduler, unit->name, "", &wish->why);
    if (machine_id != NULL)
        mirror_propose_machine(scheduler, unit->name, machine_id, "it asks for a mirror", out);
}

void mirror_review_wishes(struct scheduler *scheduler, struct effects *out)
{
    _cleanup_(name_set_done) struct name_set covered = {0};
    const struct registry_unit *unit;

    for (const struct registry_move *mirror = registry_mirrors(scheduler->registry); mirror != NULL;
         mirror = mirror->next)
        for (size_t i = 0; i < mirror->group.units.count && mirror->phase == MOVE_MIRRORING; i++)
            name_set_add(&covered, mirror->group.units.items[i]);
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_MIRRORED, "")
        if (!name_set_has(&covered, unit->name))
            review_wish(scheduler, unit, out);
    NAME_MAP_FOREACH (struct mirror_wish, wish, &scheduler->mirrors->wishes)
        if (wish->is_seen)
            wish->is_seen = false;
        else
            name_map_remove(&scheduler->mirrors->wishes, wish);
    NAME_MAP_FOREACH (uint64_t, until_ms, &scheduler->mirrors->refusals)
        if (scheduler->now_ms >= *until_ms)
            name_map_remove(&scheduler->mirrors->refusals, until_ms);
}

/* ---- the machine of a mirror ---- */

void mirror_end_preparations(struct scheduler *scheduler, struct mirror_run *run)
{
    for (size_t i = 0; i < run->prepared.count; i++)
        prepare_request_end(scheduler, prepare_request_find(scheduler, run->prepared.items[i], run->to));
    strlist_done(&run->prepared);
}

bool mirror_is_prepared(const struct scheduler *scheduler, const struct mirror_run *run)
{
    for (size_t i = 0; i < run->prepared.count; i++) {
        const struct prepare_request *request =
            prepare_request_find(scheduler, run->prepared.items[i], run->to);

        if (request != NULL && request->state != REQUEST_DONE)
            return false;
    }
    return true;
}

/* A unit would wait for a global unit in its MachineOf= of which the machine has prepared no revision. */
static bool lacks_peer(const struct scheduler *scheduler, const struct registry_move *mirror, struct err *why)
{
    for (size_t i = 0; i < mirror->group.units.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, mirror->group.units.items[i]);

        for (size_t k = 0;
             unit != NULL && unit->desired != UNIT_STATE_INACTIVE && k < unit->requirements->machine_of.count;
             k++) {
            const char *peer = unit->requirements->machine_of.items[k];
            const struct scheduler_report *report = scheduler_report(scheduler, mirror->to, peer);

            if (copy_result(report) == JOB_RESULT_ERROR && report->hash[0] == '\0')
                return err_set(why, -EIO, "%s cannot prepare %s: %s",
                               scheduler_hostname(scheduler, mirror->to), peer, report->error) < 0;
        }
    }
    return false;
}

/* A failure stays on record while the machine tries again. */
static void prepare(struct scheduler *scheduler, const struct registry_move *mirror, struct mirror_run *run)
{
    _cleanup_(strlist_done) struct strlist before = run->prepared;

    run->prepared = (struct strlist){0};
    for (size_t i = 0; i < mirror->group.units.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, mirror->group.units.items[i]);
        struct prepare_request *request =
            unit != NULL && unit->requirements->prepare.needed && unit->desired != UNIT_STATE_INACTIVE &&
                    !unit->requirements->global
                ? prepare_request_make_beside(scheduler, host_find(scheduler->hosts, mirror->to), unit)
                : NULL;

        if (request == NULL)
            continue;
        strlist_add(&run->prepared, unit->name);
        if (request->state != REQUEST_FAILED)
            continue;
        (void)err_set(&run->unprepared, -EIO, "%s cannot prepare %s: %s",
                      scheduler_hostname(scheduler, mirror->to), unit->name, request->text);
        run->prepare_ms = run->prepare_ms ?: scheduler->now_ms + PREPARE_RETRY_MS;
    }
    for (size_t i = 0; i < before.count; i++)
        if (!strlist_has(&run->prepared, before.items[i]))
            prepare_request_end(scheduler, prepare_request_find(scheduler, before.items[i], run->to));
    if (!lacks_peer(scheduler, mirror, &run->unprepared) && mirror_is_prepared(scheduler, run)) {
        run->unprepared = (struct err){0};
        run->prepare_ms = 0;
    } else if (run->prepare_ms != 0 && scheduler->now_ms >= run->prepare_ms) {
        mirror_end_preparations(scheduler, run);
        run->prepare_ms = 0;
    }
}

/* The mirror's own group may be outdated, because it does not change while the machine is of no use. The
 * group and the occupants follow from the registry alone. */
static void check_fit(struct scheduler *scheduler, const struct registry_move *mirror, struct mirror_run *run)
{
    const struct registry *registry = scheduler->registry;
    const bool is_known = run->group_version == registry_version(registry);
    _cleanup_(freep) char *misfit = NULL;
    const char *sharer;

    run->misfit_ms = scheduler->now_ms + SEARCH_MS;
    run->misfit = (struct err){0};
    run->group_version = 0;
    if (!is_known) {
        move_group_done(&run->group);
        if (move_group_find(registry, mirror_owner(registry, mirror)->name, &run->group, &run->misfit) < 0)
            return;
    }
    misfit = move_misfit(scheduler, &run->group, mirror->to);
    sharer = is_known ? NULL : move_group_occupant(registry, &run->group, mirror->to);
    if (misfit != NULL)
        (void)err_set(&run->misfit, -EBUSY, "%s", misfit);
    else if (sharer != NULL)
        (void)err_set(&run->misfit, -EBUSY, "%s uses state of the same name on %s", sharer,
                      scheduler_hostname(scheduler, mirror->to));
    else
        run->group_version = registry_version(registry);
}

enum grievance {
    GRIEVANCE_SILENT,
    GRIEVANCE_CANNOT_RUN,
    GRIEVANCE_MISFIT,
    GRIEVANCE_FULL,
    GRIEVANCE_AVOIDED
};

static enum grievance grievance_of(const struct mirror_run *run)
{
    if (run->mirror_session == 0)
        return GRIEVANCE_SILENT;
    if (run->lack.text[0] != '\0' || run->unprepared.text[0] != '\0')
        return GRIEVANCE_CANNOT_RUN;
    if (run->misfit.text[0] != '\0')
        return GRIEVANCE_MISFIT;
    return run->copy.lacks_space ? GRIEVANCE_FULL : GRIEVANCE_AVOIDED;
}

/* Whether the other machine is likely to do better. Any local user can fill a disk, so that must not send the
 * data to a less trusted machine. */
static bool is_remedy(const struct scheduler *scheduler, const struct mirror_run *run, const char *unit,
                      const char *machine_id)
{
    const bool is_refused = was_refused(scheduler, unit, machine_id),
               is_trusted = registry_trusts_machine(scheduler->registry, machine_id),
               keeps_trust = is_trusted || !registry_trusts_machine(scheduler->registry, run->to);

    switch (grievance_of(run)) {
    case GRIEVANCE_SILENT:
    case GRIEVANCE_MISFIT: break;
    case GRIEVANCE_CANNOT_RUN: return !is_refused;
    case GRIEVANCE_FULL: return !is_refused && keeps_trust && !has_low_disk(scheduler, machine_id);
    case GRIEVANCE_AVOIDED: return !is_refused && is_trusted;
    }
    return true;
}

/* The caller owns the text. */
static char *describe_grievance(const struct mirror_run *run, enum grievance grievance, const char *hostname)
{
    if (grievance == GRIEVANCE_SILENT)
        return xasprintf("%s does not respond", hostname);
    if (grievance == GRIEVANCE_FULL)
        return xasprintf("%s has no space for its copy", hostname);
    return xstrdup(mirror_unfitness(run) ?: "its earlier mirror could not run it");
}

static void replace(struct scheduler *scheduler, const struct registry_move *mirror, struct mirror_run *run,
                    struct effects *out)
{
    const char *unit = mirror_owner(scheduler->registry, mirror)->name,
               *machine_id = choose(scheduler, unit, mirror->to, &(struct err){0});
    const enum grievance grievance = grievance_of(run);
    _cleanup_(freep) char *reason =
        describe_grievance(run, grievance, scheduler_hostname(scheduler, mirror->to));

    run->search_ms = scheduler->now_ms + SEARCH_MS;
    if (machine_id == NULL || !is_remedy(scheduler, run, unit, machine_id) ||
        !mirror_propose_machine(scheduler, unit, machine_id, reason, out))
        return;
    if (grievance == GRIEVANCE_CANNOT_RUN)
        mirror_avoid_machine(scheduler, unit, mirror->to);
    if (grievance == GRIEVANCE_FULL)
        avoid_for(scheduler, unit, mirror->to, FULL_REFUSAL_MS);
}

bool mirror_replaces_full_one(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    const char *unit = mirror_owner(scheduler->registry, mirror)->name;

    for (const struct registry_move *old = registry_mirrors(scheduler->registry); old != NULL;
         old = old->next) {
        const struct mirror_run *run = mirror_run_find(scheduler, old);

        if (old->phase != MOVE_REPLACED || !strlist_has(&old->group.units, unit))
            continue;
        if (run != NULL && run->copy.is_current ? run->copy.lacks_space
                                                : was_refused(scheduler, unit, old->to))
            return true;
    }
    return false;
}

/* After a move to the mirror, the old home removes its volumes, which a preparation would create. */
static bool is_retiring(const struct scheduler *scheduler, const struct registry_move *mirror,
                        const struct mirror_run *run)
{
    const struct registry_move *move = mirror_busy_move(scheduler->registry, mirror);

    return move != NULL && streq(move->from, mirror->to) &&
           scheduler->now_ms < run->sessions_ms + MIRROR_DOUBT_MS;
}

void mirror_review_machine(struct scheduler *scheduler, const struct registry_move *mirror,
                           struct mirror_run *run, struct effects *out)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, mirror->to);
    const bool is_removed = attempt_machine_is_removed(scheduler, mirror->to),
               reboots = !is_removed && reboot_is_active(machine->reboot),
               is_avoided =
                   was_refused(scheduler, mirror_owner(scheduler->registry, mirror)->name, mirror->to);

    if (attempt_can_ask(scheduler, mirror->to)) {
        if (scheduler_leaves_in_order(scheduler, host_find(scheduler->hosts, mirror->to)))
            return; /* Its systemd would refuse a preparation. */
        if (is_retiring(scheduler, mirror, run))
            return;
        prepare(scheduler, mirror, run);
        if (reboots)
            run->misfit = (struct err){0};
        else if (scheduler->now_ms >= run->misfit_ms)
            check_fit(scheduler, mirror, run);
    }
    if (reboots || run->condition != DATA_SOUND ||
        (run->mirror_session != 0 && mirror_unfitness(run) == NULL && !is_avoided &&
         !run->copy.lacks_space)) {
        run->doubted_ms = 0;
        return;
    }
    run->doubted_ms = run->doubted_ms ?: scheduler->now_ms;
    if (grievance_of(run) == GRIEVANCE_FULL && run->job == MIRROR_ROUND)
        return; /* The lack is that of an earlier round. This one may have the space, however long it takes.
                 */
    if (attempt_can_ask(scheduler, mirror->from) && scheduler->now_ms >= run->search_ms &&
        registry_move_of(scheduler->registry, move_unit(mirror)) == NULL &&
        (is_removed || (is_avoided && run->copy.is_current) || machine->lost_confirmed ||
         machine->availability == MACHINE_DRAINING || (run->copy.is_current && !run->copy.exists) ||
         run->lack.text[0] != '\0' || scheduler->now_ms >= run->doubted_ms + MIRROR_DOUBT_MS))
        replace(scheduler, mirror, run, out);
}
