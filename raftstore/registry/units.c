/* SPDX-License-Identifier: Apache-2.0 */
/* The registry's units: contents, changes, placements, and the machines of destroyed units. */
#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/alloc.h"
#include "base/name_index.h"
#include "base/shared_texts.h"
#include "protocol/limits.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/state.h"
#include "units/instances.h"
#include "units/name.h"
#include "units/port_set.h"

/* For an instance that follows its timer. Other options could keep it from the timer's machine. */
static void replace_rules(struct unit_file *file, const char *text)
{
    static const char *const kept[] = {"RunOnce", "Labels", "Sticky", "ExecPrepare", "PrepareTimeoutSec"};
    _cleanup_(unit_file_freep) struct unit_file *rules = NULL;

    if (unit_file_parse(text, strlen(text), &rules, NULL) < 0)
        return;
    UNIT_OPTION_FOREACH (option, file, XFLEET_SECTION, NULL)
        if (STR_INDEX(kept, option->name) >= 0)
            unit_file_add(rules, XFLEET_SECTION, option->name, option->value);
    unit_file_remove(file, XFLEET_SECTION, NULL);
    UNIT_OPTION_FOREACH (option, rules, XFLEET_SECTION, NULL)
        unit_file_add(file, XFLEET_SECTION, option->name, option->value);
}

static void unit_read_content(struct registry *registry, struct registry_unit *unit)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    const bool follows_timer = unit->timer != NULL && unit->timer_rules[0] != '\0';
    const bool is_as_stored = !follows_timer && !unit->has_tied_lease;
    struct strlist instances = {0};

    registry->has_new_files = true;
    if (unit->extras != NULL)
        strlist_done(&unit->extras->instances);
    requirements_free(unit->requirements);
    unit->requirements = is_as_stored ? registry_content_shared(unit->content, unit->name) : NULL;
    if (unit->requirements != NULL)
        return;
    file = registry_content_parse(unit->content);
    if (follows_timer)
        replace_rules(file, unit->timer_rules);
    if (unit->has_tied_lease)
        unit_file_add(file, XFLEET_SECTION, "OnDisconnect", "stop");
    unit->requirements = is_as_stored && instances_are_alike(file, unit->name)
                             ? registry_content_requirements(unit->content, unit->name)
                             : requirements_new(file, unit->name);
    instances_find(file, unit->name, &instances);
    if (instances.items != NULL)
        registry_change_extras(unit)->instances = instances;
}

struct registry_unit *registry_unit_add(struct registry *registry, const char *name,
                                        struct registry_content *content)
{
    struct registry_unit *unit = NEW_NAMED(struct registry_unit, name, name);

    unit->content = content;
    shared_text_set(&unit->reason, "");
    unit_read_content(registry, unit);
    unit->stop_ms = unit->requirements->stop_ms;
    NAME_LIST_APPEND(registry->units, &registry->units_by_name, unit, name);
    unit_records_add(registry->unit_records, &unit->record_slot);
    registry_unit_open(registry, unit);
    free(registry->sorted_units);
    registry->sorted_units = NULL;
    return unit;
}

void registry_unit_remove(struct registry *registry, struct registry_unit *unit)
{
    registry->has_new_files = true;
    registry_index_remove(registry, unit);
    registry_unit_open(registry, unit);
    DL_DELETE2(registry->opened, unit, opened_prev, opened_next);
    unit_records_remove(registry->unit_records, unit->record_slot);
    NAME_LIST_DELETE(registry->units, &registry->units_by_name, unit, name);
    free(registry->sorted_units);
    registry->sorted_units = NULL;
    registry_revisions_clear(registry, unit);
    registry_content_put(registry, unit->content);
    requirements_free(unit->requirements);
    registry_copies_clear(registry, unit);
    registry_extras_free(unit->extras);
    free(unit->replicas.numbers);
    registry_runs_done(&unit->runs);
    shared_texts_release(unit->reason);
    free(unit->anchor);
    free(unit->timer);
    free(unit->timer_rules);
    free(unit->directory);
    free(unit);
}

bool registry_may_have_had(const struct registry *registry, const char *name, const char *machine_id)
{
    const struct registry_unit *unit = registry_unit(registry, name);
    const struct destroyed_unit *destroyed;

    if (unit != NULL)
        return unit->was_global || registry_copy_on(unit, machine_id) != NULL;
    HASH_FIND_STR(registry->destroyed, name, destroyed);
    return destroyed != NULL && (destroyed->was_global || strlist_has(&destroyed->machines, machine_id));
}

void registry_add_machines_of_destroyed(const struct registry *registry, struct strlist *to)
{
    for (const struct destroyed_unit *destroyed = registry->destroyed; destroyed != NULL;
         destroyed = destroyed->hh.next)
        for (size_t i = 0; i < destroyed->machines.count; i++)
            strlist_add(to, destroyed->machines.items[i]);
}

uint64_t registry_destroyed_stop_ms(const struct registry *registry, const char *unit)
{
    const struct destroyed_unit *destroyed;

    HASH_FIND_STR(registry->destroyed, unit, destroyed);
    return destroyed != NULL && destroyed->leased ? destroyed->stop_ms : 0;
}

void registry_forget_destroyed(struct registry *registry, struct destroyed_unit *destroyed)
{
    HASH_DEL(registry->destroyed, destroyed);
    strlist_done(&destroyed->machines);
    free(destroyed->name);
    free(destroyed);
}

/* Takes over the machines of the list. The caller fills in the other fields of the returned struct, which is
 * borrowed. If too many destroyed units are remembered, the oldest one is forgotten. */
static struct destroyed_unit *remember_destroyed(struct registry *registry, const char *name,
                                                 struct strlist *machines)
{
    struct destroyed_unit *destroyed = NEW0(struct destroyed_unit);

    destroyed->name = xstrdup(name);
    destroyed->machines = *machines;
    *machines = (struct strlist){0};
    HASH_ADD_KEYPTR(hh, registry->destroyed, destroyed->name, strlen(destroyed->name), destroyed);
    if (HASH_COUNT(registry->destroyed) > DESTROYED_REMEMBERED_MAX)
        registry_forget_destroyed(registry, registry->destroyed);
    return destroyed;
}

/* A destroyed unit keeps these. */
#define LEASE_FIELDS(F) F(stop_ms), F(leased), F(leased_since)

static void unit_destroy(struct registry *registry, struct registry_unit *unit)
{
    struct strlist machines = {0};
    struct destroyed_unit *destroyed;

    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy))
        strlist_add(&machines, copy->machine_id);
    if (unit->target[0] != '\0')
        strlist_add(&machines, unit->target);
    if (machines.count > 0 || unit->was_global || unit->requirements->global) {
        destroyed = remember_destroyed(registry, unit->name, &machines);
        COPY_FIELDS(LEASE_FIELDS, destroyed, unit);
        destroyed->was_global = unit->was_global || unit->requirements->global;
    }
    registry_notices_note_destroy(registry, unit->name);
    registry_unit_remove(registry, unit);
}

void registry_unit_update_lease(const struct registry *registry, struct registry_unit *unit)
{
    if (unit->requirements->stop_ms > 0) {
        if (unit->leased_since == 0)
            unit->leased_since = registry->version;
        return;
    }
    unit->leased_since = 0;
    if (unit->target[0] != '\0' || unit->requirements->global)
        unit->leased = false;
}

/* A new unit with the name of a destroyed one inherits the destroyed unit's machines. */
static void unit_inherit(struct registry *registry, struct registry_unit *unit)
{
    struct destroyed_unit *destroyed;

    HASH_FIND_STR(registry->destroyed, unit->name, destroyed);
    if (destroyed == NULL)
        return;
    for (size_t i = 0; i < destroyed->machines.count; i++)
        registry_copy_add(unit, destroyed->machines.items[i], COPY_STOPPING);
    unit->was_global = destroyed->was_global;
    if (destroyed->stop_ms > unit->stop_ms)
        unit->stop_ms = destroyed->stop_ms;
    unit->leased = destroyed->leased;
    unit->leased_since = destroyed->leased_since;
    registry_forget_destroyed(registry, destroyed);
}

int registry_unit_check_change(struct registry *registry, const Fleet__UnitChange *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->name);

    if (unit == NULL && (change->destroy || !change->has_text))
        return registry_refuse(registry, -ENOENT, "unit %s does not exist", change->name);
    if (unit != NULL && change->if_absent)
        return registry_refuse(registry, -EEXIST, "unit %s exists already", change->name);
    if (change->if_hash[0] != '\0' && (unit == NULL || !streq(unit->content->hash, change->if_hash)))
        return registry_refuse(registry, -ESTALE, "unit %s has a different unit file now", change->name);
    if (change->if_generation != 0 && (unit == NULL || unit->generation != change->if_generation))
        return registry_refuse(registry, -ESTALE, "unit %s has changed in the meantime", change->name);
    if (change->scale && !unit_name_is_template(change->name))
        return registry_refuse(registry, -EINVAL, "unit %s is not a template: it has no replicas",
                               change->name);
    if (change->restart && (unit == NULL || registry_wanted_state(unit) == UNIT_STATE_INACTIVE))
        return registry_refuse(registry, -EINVAL, "unit %s is inactive: it cannot be restarted",
                               change->name);
    return 0;
}

static bool has_previous_machines(const struct registry_unit *unit)
{
    return registry_first_previous(unit) != NULL || unit->was_global;
}

/* As long as an older copy may run somewhere, the time that it needs to stop counts, too. */
static void unit_update_stop_ms(struct registry_unit *unit)
{
    bool alone = unit->target[0] == '\0' && !has_previous_machines(unit);

    if (alone || unit->requirements->stop_ms > unit->stop_ms)
        unit->stop_ms = unit->requirements->stop_ms;
}

static void unit_set_target(struct registry *registry, struct registry_unit *unit, const char *target,
                            const char *reason)
{
    const struct registry_copy *there;

    if (unit->target[0] != '\0')
        registry_copy_add(unit, unit->target, COPY_STOPPING);
    registry_copies_end_handover(registry, unit);
    registry_copy_id(unit->target, target);
    there = registry_previous_on(unit, unit->target);
    if (there != NULL)
        registry_copy_remove(registry, there);
    unit->excused = false;
    shared_text_set(&unit->reason, reason);
}

void registry_unit_unplace(struct registry *registry, struct registry_unit *unit)
{
    if (unit->target[0] != '\0')
        unit_set_target(registry, unit, "", "");
    registry_update_copies(registry, unit);
}

void registry_unit_excuse(const struct registry *registry, struct registry_unit *unit)
{
    if (registry->level >= FEATURE_LEVEL_COPIES && unit->desired != UNIT_STATE_INACTIVE &&
        unit->target[0] == '\0' && !unit->requirements->global && !registry_in_handover(unit))
        unit->excused = true;
}

/* Sets the desired state. An inactive unit has no target. Returns whether anything changed. */
static bool unit_set_desired(struct registry *registry, struct registry_unit *unit,
                             Fleet__DesiredState desired)
{
    enum unit_state state = registry_state_of(desired);

    if (desired == FLEET__DESIRED_STATE__DESIRED_UNCHANGED || state == unit->desired)
        return false;
    unit->desired = state;
    unit->has_run = false;
    registry_copies_end_handover(registry, unit);
    /* The next start is a new one anyway. */
    if (state != UNIT_STATE_LAUNCHED)
        unit->restart = 0;
    if (state == UNIT_STATE_INACTIVE)
        unit_set_target(registry, unit, "", "");
    return true;
}

static bool unit_set_text(struct registry *registry, struct registry_unit *unit,
                          const ProtobufCBinaryData *text)
{
    struct registry_content *content = registry_content_get(registry, text->data, text->len);
    _cleanup_(requirements_freep) struct requirements *before = requirements_ref(unit->requirements);

    if (content == unit->content) {
        registry_content_put(registry, content);
        return false;
    }
    registry_timer_change(registry, unit, content);
    registry_content_put(registry, unit->content);
    unit->content = content;
    unit->excused = false;
    unit->lease_deferred_at = 0;
    unit->was_global = unit->was_global || unit->requirements->global;
    unit_read_content(registry, unit);
    /* The kept copy may be the only one that works. */
    if (registry->level < FEATURE_LEVEL_LASTING_HANDOVERS || registry_kept_copy(unit) == NULL ||
        unit->requirements->global)
        registry_copies_end_handover(registry, unit);
    unit->served_ports = port_set_inherit(before, unit->served_ports, unit->requirements);
    unit_update_stop_ms(unit);
    registry_unit_update_lease(registry, unit);
    return true;
}

void registry_unit_set_timer(struct registry *registry, const char *name, const char *timer,
                             const char *rules)
{
    struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, name);
    bool is_global;

    if (unit == NULL || (unit->timer == NULL && timer == NULL))
        return;
    is_global = unit->timer != NULL && unit->requirements->global;
    registry_set_string(&unit->timer, timer);
    registry_set_string(&unit->timer_rules, rules);
    unit_read_content(registry, unit);
    if (!registry->applying) /* A snapshot has the rest. */
        return;
    unit->was_global = unit->was_global || (is_global && !unit->requirements->global);
    unit_update_stop_ms(unit);
    registry_unit_update_lease(registry, unit);
    strlist_add(&registry->changes.units, name);
}

void registry_unit_set_tied_lease(struct registry *registry, const char *name, bool has_lease)
{
    struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, name);
    const uint64_t stop_ms = unit->requirements->stop_ms;

    unit->has_tied_lease = has_lease;
    unit_read_content(registry, unit);
    if (!registry->applying) /* A snapshot has the rest. */
        return;
    strlist_add(&registry->changes.units, name);
    if (unit->requirements->stop_ms == stop_ms)
        return;
    unit_update_stop_ms(unit);
    registry_unit_update_lease(registry, unit);
    if (unit->target[0] != '\0')
        registry_unit_touch(registry, unit);
}

void registry_unit_touch(struct registry *registry, struct registry_unit *unit)
{
    unit->is_arriving = false;
    unit->generation = registry->version;
    registry_update_copies(registry, unit);
    registry_home_update(registry, unit);
    registry_home_touch_peers(registry, unit);
    strlist_add(&registry->changes.units, unit->name);
}

void registry_unit_finish(struct registry *registry, struct registry_unit *unit, enum run_result result)
{
    unit_set_desired(registry, unit, FLEET__DESIRED_STATE__DESIRED_INACTIVE);
    registry_unit_touch(registry, unit);
    unit->runs.finished = result;
    unit->runs.finished_wall_ms = registry->wall_ms;
    if (result == RUN_SUCCEEDED)
        registry_mirrors_note_success(registry, unit);
}

/* The unit has changed, and is to run: whatever ran before has not finished this. 'is_edit': it was launched
 * already, and nobody has asked for another start. */
static void unit_launch(struct registry *registry, struct registry_unit *unit, bool is_edit)
{
    if (registry->level < FEATURE_LEVEL_JOBS)
        return; /* Older hosts do not note this. */
    unit->runs.finished = RUN_NONE;
    if (unit->desired != UNIT_STATE_LAUNCHED)
        return;
    if (!is_edit || !unit->requirements->job.run_once || registry->level < FEATURE_LEVEL_EDITED_LAUNCHES)
        unit->runs.edited_launch = 0;
    else if (unit->runs.edited_launch == 0)
        unit->runs.edited_launch = unit->runs.launch;
    unit->runs.launch = registry->version;
    registry_timer_start(unit, registry->wall_ms);
    unit->runs.failures = 0;
    if (unit->runs.first_start_wall_ms == 0)
        unit->runs.first_start_wall_ms = registry->wall_ms;
}

static bool is_stop(const struct registry *registry, const struct registry_unit *unit,
                    const Fleet__UnitChange *change)
{
    return registry->level >= FEATURE_LEVEL_KEEP_RUNS && unit->desired != UNIT_STATE_LOADED &&
           change->desired == FLEET__DESIRED_STATE__DESIRED_LOADED && !change->keep_run;
}

void registry_unit_change(struct registry *registry, const Fleet__UnitChange *change)
{
    struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, change->name);
    const bool is_edit =
        unit != NULL && unit->desired == UNIT_STATE_LAUNCHED && !change->restart && !change->again;
    bool changed = false;

    if (unit != NULL)
        registry_home_touch_peers(registry, unit);
    if (change->destroy) {
        strlist_add(&registry->changes.units, unit->name);
        registry_home_note_destroy(registry, unit);
        registry_releases_note_leave(registry, unit, 0);
        unit_destroy(registry, unit);
        registry_home_refile(registry, change->name);
        return;
    }
    if (unit == NULL) {
        unit = registry_unit_add(registry, change->name,
                                 registry_content_get(registry, change->text.data, change->text.len));
        unit->leased = true;
        unit_inherit(registry, unit);
        registry_home_refile(registry, unit->name);
        registry_unit_update_lease(registry, unit);
        changed = true;
    } else if (change->has_text) {
        changed = unit_set_text(registry, unit, &change->text);
    }
    if (change->set != 0 && change->set != unit->set) {
        registry_releases_note_leave(registry, unit, change->set);
        unit->set = change->set;
        strlist_add(&registry->changes.units, unit->name);
    }
    if (change->directory[0] != '\0')
        registry_set_string(&unit->directory, change->directory);
    if (is_stop(registry, unit, change))
        unit->runs.stop = registry->version;
    if (unit_set_desired(registry, unit, change->desired))
        changed = true;
    /* The unit gets a new generation without a change. A machine that runs the unit has carried it out
     * already; any other machine starts the unit. */
    if (change->again && unit->desired == UNIT_STATE_LAUNCHED)
        changed = true;
    if (change->restart) {
        unit_set_desired(registry, unit, FLEET__DESIRED_STATE__DESIRED_LAUNCHED);
        unit->restart = registry->version;
        changed = true;
    }
    if (!changed)
        return;
    registry_unit_touch(registry, unit);
    if (!change->keeps_result || unit->desired != UNIT_STATE_INACTIVE)
        unit_launch(registry, unit, is_edit);
}

/* Every machine that had an older content has now carried out this one, or has stopped the unit. */
static void unit_set_leased(struct registry_unit *unit)
{
    if (unit->requirements->stop_ms == 0)
        return;
    unit->leased = true;
    if (unit->leased_since == 0) /* A version that did not record the lease has placed the unit. */
        unit->leased_since = unit->generation;
}

/* Why the unit leaves its machine or gets one, and whether it loses its state. The caller owns the text. */
static char *placement_reason(const struct registry *registry, const struct registry_unit *unit,
                              const Fleet__Placement *placement)
{
    const struct registry_machine *machine = registry_machine(registry, unit->target);

    if (registry->level < FEATURE_LEVEL_APPLICATIONS || unit->target[0] == '\0' ||
        !unit->requirements->state.follows_setting || registry_home_of(registry, unit) != NULL)
        return xstrdup(placement->reason);
    return xasprintf("%s; its state stays on %s (see Sticky=)", placement->reason,
                     machine != NULL ? machine->hostname : "its previous machine");
}

static void place_unit(struct registry *registry, struct registry_unit *unit,
                       const Fleet__Placement *placement)
{
    _cleanup_(freep) char *reason = placement_reason(registry, unit, placement);

    if (placement->former_gone) {
        unit->leased = unit->leased || (unit->target[0] == '\0' && has_previous_machines(unit));
        unit->was_global = false;
        registry_copies_forget_previous(registry, unit);
    }
    unit_update_stop_ms(unit);
    if (unit->target[0] != '\0' && streq(unit->target, placement->to)) {
        registry_copies_end_handover(registry, unit); /* The target stays the same. */
        if (placement->leased)
            unit_set_leased(unit);
        if (placement->again) {
            unit->generation = registry->version;
            shared_text_set(&unit->reason, placement->reason);
        }
        return;
    }
    registry_event_add(registry, &(struct registry_event){
                                     .unit = unit->name,
                                     .kind = placement->to[0] != '\0' ? EVENT_PLACED : EVENT_UNPLACED,
                                     .machine_id = placement->to,
                                     .user = (char *)registry->user,
                                     .reason = reason,
                                 });
    unit_set_target(registry, unit, placement->to, reason);
    unit->excused = placement->excused;
    unit->generation = registry->version;
    /* Otherwise registry_update_tied_leases() does this: the new machine may make the unit a writer. */
    if (registry->level < FEATURE_LEVEL_WRITERS || unit->target[0] == '\0')
        registry_unit_update_lease(registry, unit);
    if (unit->target[0] != '\0') {
        unit->token = registry->version;
        unit->placed_wall_ms = registry->wall_ms;
    }
}

/* Whether a rollout has begun to restart the unit since that version. Its own command may have that version,
 * and it may have taken over the restart of an earlier rollout. */
static bool has_rolling_restart(const struct registry *registry, const struct registry_unit *owner,
                                uint64_t since)
{
    for (size_t i = 0; i < owner->revision_count; i++) {
        const struct registry_revision *revision = &owner->revisions[i];

        if (revision->restart > since ||
            (registry->level >= FEATURE_LEVEL_NEW_HOMES && revision->restart > 0 && revision->since >= since))
            return true;
    }
    return false;
}

/* The instance is as before its update, so a paused rollout has not reached it. The reason for the pause may
 * name the old copy, and is replaced. */
static void fall_back(struct registry *registry, struct registry_unit *unit, const char *reason)
{
    const struct registry_unit *owner = registry_history_owner(registry, unit);
    struct registry_revision *rollout = (struct registry_revision *)registry_rollout(owner);
    const ProtobufCBinaryData text = registry_text_of(registry_kept_copy(unit)->content);
    _cleanup_(freep) char *named_reason = NULL;

    /* A restart at once applies to the old copy, too. That of a rollout has ended with the new copy. */
    if (has_rolling_restart(registry, owner, registry_kept_copy(unit)->generation))
        unit->restart = 0;
    unit_set_text(registry, unit, &text);
    if (rollout == NULL || rollout->state != ROLLOUT_PAUSED)
        return;
    named_reason = xasprintf("%s: %s", unit->name, reason);
    registry_revision_set_reason(rollout, named_reason);
    strlist_add(&registry->changes.units, owner->name);
}

static void apply_placement(struct registry *registry, struct registry_unit *unit,
                            const Fleet__Placement *placement)
{
    const Fleet__KeptCopy *kept = placement->kept;
    const bool moves = placement->to[0] != '\0' && !streq(unit->target, placement->to);
    const struct registry_content *old =
        registry_content_ref(kept != NULL ? registry_find_content(registry, unit, kept->hash) : NULL);

    if (placement->falls_back)
        fall_back(registry, unit, placement->reason);
    place_unit(registry, unit, placement);
    unit->is_arriving = placement->arriving;
    /* Below the level that names the kept copy, a handover lasts only from one move to the next placement. */
    if (placement->handover && (kept != NULL || moves))
        registry_copies_hand_over(registry, unit, kept, old);
    registry_content_put(registry, old);
    registry_update_copies(registry, unit);
    registry_home_update(registry, unit);
    strlist_add(&registry->changes.units, unit->name);
}

/* Whether the unit has changed since the leader decided on this placement. */
static bool is_outdated(const struct registry *registry, const Fleet__Placement *placement)
{
    const struct registry_unit *unit = registry_unit(registry, placement->unit);
    const struct registry_home *home = unit != NULL ? registry_home_of(registry, unit) : NULL;
    const struct registry_copy *kept = unit != NULL ? registry_kept_copy(unit) : NULL;

    return unit == NULL || unit->generation != placement->if_generation ||
           unit->desired == UNIT_STATE_INACTIVE || !streq(unit->target, placement->from) ||
           (home != NULL && placement->to[0] != '\0' && !streq(placement->to, home->machine_id)) ||
           (placement->falls_back && (kept == NULL || !streq(kept->machine_id, placement->to)));
}

/* The placements of a decision depend on each other: one unit makes room for another, or follows it. So one
 * outdated placement makes the whole command invalid, and the leader decides again. */
int registry_apply_schedule(struct registry *registry, const Fleet__Schedule *command)
{
    for (size_t i = 0; i < command->n_placements; i++)
        if (is_outdated(registry, command->placements[i]))
            return registry_refuse(registry, -ESTALE, "unit %s has changed since the scheduling decision",
                                   command->placements[i]->unit);
    registry->version++;
    /* First of all: a timer and its job move together, and the run is of the job as it was before. */
    for (size_t i = 0; i < command->n_placements; i++)
        if (command->placements[i]->interrupts)
            registry_run_interrupt(registry, command->placements[i]);
    for (size_t i = 0; i < command->n_placements; i++) {
        const Fleet__Placement *placement = command->placements[i];
        struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, placement->unit);

        if (!is_outdated(registry, placement)) /* The command may name the unit twice. */
            apply_placement(registry, unit, placement);
    }
    return 0;
}

/* ---- snapshots ---- */

void registry_write_destroyed(const struct registry *registry, struct snapshot_writer *writer)
{
    for (struct destroyed_unit *unit = registry->destroyed; unit != NULL; unit = unit->hh.next) {
        Fleet__SnapshotDestroyed message = FLEET__SNAPSHOT_DESTROYED__INIT;

        COPY_FIELDS(LEASE_FIELDS, &message, unit);
        message.name = unit->name;
        message.machines = unit->machines.items;
        message.n_machines = unit->machines.count;
        message.anywhere = unit->was_global;
        snapshot_write(writer, &message.base);
    }
}

int registry_restore_destroyed(struct registry *registry, const Fleet__SnapshotRecord *record,
                               struct err *err)
{
    const Fleet__SnapshotDestroyed *message = record->destroyed;
    struct strlist machines = {0};
    struct destroyed_unit *known, *destroyed;

    HASH_FIND_STR(registry->destroyed, message->name, known);
    if (known != NULL || registry_unit(registry, message->name) != NULL)
        return err_set(err, -EBADMSG, "the snapshot lists unit %s as both existing and destroyed",
                       message->name);
    for (size_t i = 0; i < message->n_machines; i++)
        strlist_add(&machines, message->machines[i]);
    destroyed = remember_destroyed(registry, message->name, &machines);
    COPY_FIELDS(LEASE_FIELDS, destroyed, message);
    destroyed->was_global = message->anywhere;
    return 0;
}
