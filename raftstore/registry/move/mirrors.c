/* SPDX-License-Identifier: Apache-2.0 */
/* The mirrors among the moves (moves.h): how they begin, follow their data, and end. */
#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/state.h"

const struct registry_move *registry_mirror_of(const struct registry *registry, const char *unit)
{
    for (const struct registry_move *mirror = registry->mirrors; mirror != NULL; mirror = mirror->next)
        if (mirror->phase == MOVE_MIRRORING && strlist_has(&mirror->group.units, unit))
            return mirror;
    return NULL;
}

bool mirror_has_data(const struct registry_move *mirror, const char *machine_id, const struct strlist *data)
{
    return streq(mirror->from, machine_id) && state_overlaps(&mirror->group.directories, data);
}

static bool has_home(const struct registry *registry, const char *unit)
{
    return registry_unit(registry, unit) != NULL && registry_recorded_home(registry, unit) != NULL;
}

bool mirror_is_left(const struct registry *registry, const struct registry_move *mirror)
{
    for (size_t i = 0; i < mirror->group.units.count && mirror->phase == MOVE_MIRRORING; i++)
        if (has_home(registry, mirror->group.units.items[i]))
            return false;
    return mirror->phase == MOVE_MIRRORING || mirror->phase == MOVE_KEPT;
}

struct mirror_rules move_group_mirror_rules(const struct registry *registry, const struct move_group *group)
{
    struct mirror_rules rules = {0};

    for (size_t i = 0; i < group->units.count; i++) {
        const struct registry_unit *unit = registry_unit(registry, group->units.items[i]);

        if (unit != NULL)
            mirror_rules_merge(&rules, &unit->requirements->mirror);
    }
    return rules;
}

char *move_describe_loss(uint64_t loss_ms)
{
    _cleanup_(freep) char *time = duration_format((loss_ms / 1000 + (loss_ms % 1000 != 0)) * 1000);

    return loss_ms == MOVE_LOSS_UNKNOWN ? xstrdup("the writes of an unknown time are lost")
                                        : xasprintf("the writes of at most %s are lost", time);
}

/* ---- changes ---- */

static void report_units(struct registry *registry, const struct registry_move *mirror)
{
    for (size_t i = 0; i < mirror->group.units.count; i++)
        strlist_add(&registry->changes.units, mirror->group.units.items[i]);
}

static void set_phase(struct registry *registry, struct registry_move *mirror, enum move_phase phase)
{
    mirror->phase = phase;
    report_units(registry, mirror);
}

/* A directory that the group has lost would stay on both machines for ever. */
static bool can_go_on(const struct registry_move *mirror, const struct move_group *group, const char *to)
{
    return streq(mirror->to, to) && strlist_has_all(&group->directories, &mirror->group.directories);
}

bool mirror_has_directories(const struct registry_move *mirror, const struct move_group *group)
{
    return strlist_has_same(&mirror->group.directories, &group->directories);
}

/* A job that uses the data of two groups is in both. */
static bool shares_unit(const struct registry *registry, const struct move_group *a,
                        const struct move_group *b)
{
    for (size_t i = 0; i < a->units.count; i++)
        if (strlist_has(&b->units, a->units.items[i]) &&
            (registry->level < FEATURE_LEVEL_WRITERS ||
             registry_recorded_home(registry, a->units.items[i]) != NULL))
            return true;
    return false;
}

/* The group's mirror is on this machine from now on. An earlier one there goes on, and others are replaced.
 */
static int choose(struct registry *registry, const Fleet__ChangeMove *command)
{
    _cleanup_(move_group_done) struct move_group group = {0};
    struct registry_move *mirror, *chosen = NULL;
    struct err err = {0};
    const char *from;
    size_t count = 0;

    if (move_group_find(registry, command->unit, &group, &err) < 0 ||
        registry_check_target(registry, &group, command->to, &err) < 0)
        return registry_refuse(registry, -EBUSY, "%s", err.text);
    from = registry_recorded_home(registry, command->unit)->machine_id;
    DL_FOREACH (registry->mirrors, mirror) {
        count++;
        if (mirror_is_in_use(mirror) && mirror_has_data(mirror, from, &group.directories) &&
            can_go_on(mirror, &group, command->to))
            chosen = mirror;
    }
    if (chosen == NULL && count >= MIRRORS_MAX)
        return registry_refuse(registry, -EBUSY, "the cluster has %u mirrors, which is the limit",
                               MIRRORS_MAX);
    registry->version++;
    DL_FOREACH (registry->mirrors, mirror) {
        if (mirror == chosen || mirror->phase != MOVE_MIRRORING)
            continue;
        if (mirror_has_data(mirror, from, &group.directories))
            set_phase(registry, mirror, MOVE_REPLACED);
        else if (shares_unit(registry, &mirror->group, &group)) /* The unit has other data now. */
            set_phase(registry, mirror, MOVE_KEPT);
    }
    if (chosen == NULL || chosen->phase != MOVE_MIRRORING)
        registry_note(registry, EVENT_MIRROR_CHANGED, command->unit, command->to, "%s", command->reason);
    if (chosen == NULL) {
        chosen = NEW0(struct registry_move);
        *chosen =
            (struct registry_move){.id = registry->version, .phase = MOVE_MIRRORING, .reason = xstrdup("")};
        registry_copy_id(chosen->from, from);
        registry_copy_id(chosen->to, command->to);
        registry_move_add(registry, chosen);
    }
    report_units(registry, chosen);
    move_group_done(&chosen->group);
    chosen->group = group;
    group = (struct move_group){0};
    set_phase(registry, chosen, MOVE_MIRRORING);
    return 0;
}

/* The mirrors that this one has replaced are kept, because they may have the only copy. */
static void end(struct registry *registry, struct registry_move *ended, enum move_phase phase)
{
    struct registry_move *mirror;

    DL_FOREACH (registry->mirrors, mirror)
        if (ended->phase == MOVE_MIRRORING && mirror->phase == MOVE_REPLACED &&
            mirror_has_data(mirror, ended->from, &ended->group.directories))
            set_phase(registry, mirror, MOVE_KEPT);
    set_phase(registry, ended, phase);
}

int registry_apply_change_mirror(struct registry *registry, const Fleet__ChangeMove *command)
{
    struct registry_move *mirror = (struct registry_move *)registry_move(registry, command->id);
    const bool ends = command->phase == MOVE_OBSOLETE || command->phase == MOVE_KEPT;

    if (command->id == 0 && command->phase == MOVE_MIRRORING)
        return choose(registry, command);
    if (mirror != NULL && mirror->phase == MOVE_MIRRORING && command->outage_tag != 0) {
        registry->version++;
        mirror->outage_tag = command->outage_tag;
        return 0;
    }
    if (mirror == NULL || !move_is_mirror(mirror) ||
        (mirror->phase == MOVE_OBSOLETE ? command->phase != MOVE_FORGOTTEN : !ends))
        return registry_refuse(registry, -ESTALE, "%s", "the mirror has changed in the meantime");
    for (const struct registry_move *move = registry->open_moves; move != NULL; move = move->next)
        if (move->mirror_id == mirror->id && move->kind != MOVE_PLAIN && move_awaits_install(move))
            return registry_refuse(registry, -EBUSY, "%s " MOVE_IS_BUSY, move_unit(move), move_unit(move));
    registry->version++;
    mirror->is_newer = command->is_newer;
    if (ends)
        end(registry, mirror, (enum move_phase)command->phase);
    else
        registry_move_forget(registry, mirror);
    return 0;
}

static bool leaves_data(const struct registry *registry, const struct registry_move *mirror,
                        const struct move_group *moved)
{
    return registry->level >= FEATURE_LEVEL_RETURNS &&
           !strlist_has_all(&moved->directories, &mirror->group.directories);
}

void registry_mirror_supersede(struct registry *registry, struct registry_move *mirror,
                               const struct move_group *moved)
{
    const struct strlist *units = &mirror->group.units;
    _cleanup_(strlist_done) struct strlist rest = {0};

    set_phase(registry, mirror, leaves_data(registry, mirror, moved) ? MOVE_KEPT : MOVE_OBSOLETE);
    /* The first unit gets the warning, so destroyed ones come last. */
    for (size_t i = 0; i < units->count && mirror->phase == MOVE_KEPT; i++)
        if (!strlist_has(&moved->units, units->items[i]) && has_home(registry, units->items[i]))
            strlist_add(&rest, units->items[i]);
    if (rest.count == 0) {
        mirror->is_newer = false;
        return;
    }
    for (size_t i = 0; i < units->count; i++)
        if (!strlist_has(&moved->units, units->items[i]) && !strlist_has(&rest, units->items[i]))
            strlist_add(&rest, units->items[i]);
    strlist_copy(&mirror->group.units, &rest);
}

void registry_mirrors_commit_move(struct registry *registry, struct registry_move *move)
{
    struct registry_move *mirror, *followed = NULL;

    DL_FOREACH (registry->mirrors, mirror) {
        if (!mirror_is_in_use(mirror) || !mirror_has_data(mirror, move->from, &move->group.directories))
            continue;
        if (mirror->id != move->mirror_id || mirror->phase != MOVE_MIRRORING || move_is_failover(move) ||
            leaves_data(registry, mirror, &move->group)) {
            registry_mirror_supersede(registry, mirror, &move->group);
            continue;
        }
        followed = mirror;
        registry_copy_id(mirror->from, move->to);
        if (move_swaps_roles(move))
            registry_copy_id(mirror->to, move->from);
    }
    /* The old home's data must not become a copy that nothing knows, or that lacks a directory. */
    if (move->kind == MOVE_TO_MIRROR && followed != NULL && can_go_on(followed, &move->group, move->from)) {
        strlist_copy(&followed->group.directories, &move->group.directories);
        followed->group.required_count = move->group.required_count;
    } else if (move->kind == MOVE_TO_MIRROR) {
        move->kind = MOVE_PLAIN;
    }
}

/* The machine may be the mirror's, too, if a user leaves a failover that has not ended. */
void registry_mirrors_end(struct registry *registry, const struct registry_home *home, enum move_phase phase)
{
    struct registry_move *mirror;

    DL_FOREACH (registry->mirrors, mirror)
        if (mirror->phase == MOVE_OBSOLETE
                ? phase == MOVE_KEPT && streq(mirror->to, home->machine_id) &&
                      state_overlaps(&mirror->group.directories, &home->data)
                : mirror->phase != MOVE_KEPT && mirror_has_data(mirror, home->machine_id, &home->data))
            set_phase(registry, mirror, phase);
}

bool mirror_may_be_migrated_by(const struct registry *registry, const struct registry_move *mirror,
                               const struct registry_unit *job)
{
    const struct move_group *group = &mirror->group;
    char application[REGISTRY_SET_KEY_SIZE];

    registry_application_of(registry, job->name, application);
    for (size_t i = 0; i < group->units.count; i++)
        if (streq(group->units.items[i], job->name) ||
            strlist_has(&job->requirements->machine_of, group->units.items[i]) ||
            (application[0] != '\0' &&
             registry_application_has(registry, application, group->units.items[i])))
            return true;
    return move_group_is_used_by(group, job);
}

/* The mirror keeps this fact, because the job leaves its group now, and may be removed at once. */
void registry_mirrors_note_success(struct registry *registry, const struct registry_unit *job)
{
    struct registry_move *mirror;

    DL_FOREACH (registry->mirrors, mirror)
        if (mirror_is_in_use(mirror) && mirror_may_be_migrated_by(registry, mirror, job)) {
            free(mirror->reason);
            mirror->reason = xasprintf(MIRROR_LAST_JOB_FORMAT, job->name, registry->version);
        }
}

void registry_mirrors_forget_outage(struct registry *registry, const char *home_id)
{
    struct registry_move *mirror;

    DL_FOREACH (registry->mirrors, mirror)
        if (streq(mirror->from, home_id))
            mirror->outage_tag = 0;
}
