/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/checks/changes.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/replicas.h"
#include "units/instances.h"
#include "units/name.h"

void changes_init(struct unit_changes *changes, enum change_way way, const struct registry *registry,
                  const struct scheduler *scheduler, size_t capacity)
{
    *changes =
        (struct unit_changes){.way = way, .registry = registry, .scheduler = scheduler, .capacity = capacity};
    changes->items = xcalloc(capacity + 1, sizeof *changes->items);
}

static void list_done(void *list)
{
    strlist_done(list);
}

static void users_done(void *users)
{
    free(((struct name_users *)users)->items);
}

void changes_done(struct unit_changes *changes)
{
    HASH_CLEAR(hh, changes->by_name);
    for (size_t i = 0; i < changes->count; i++) {
        strlist_done(&changes->items[i].warnings);
        strlist_done(&changes->items[i].absent_data);
        unit_file_free(changes->items[i].file);
        requirements_free(changes->items[i].first_instance);
    }
    name_map_done(&changes->peers, list_done);
    name_map_done(&changes->needs, list_done);
    name_map_done(&changes->followers, list_done);
    name_map_done(&changes->users, users_done);
    free(changes->items);
    *changes = (struct unit_changes){0};
}

void changes_add(struct unit_changes *changes, struct unit_change change)
{
    struct unit_change *added = &changes->items[changes->count++];

    assert(changes->count <= changes->capacity);
    *added = change;
    HASH_ADD_KEYPTR(hh, changes->by_name, added->name, strlen(added->name), added);
    if (change.requirements == NULL)
        return;
    changes->asks_for_mirror = changes->asks_for_mirror || change.requirements->mirror.interval_ms > 0;
    for (size_t i = 0; i < change.requirements->machine_of.count; i++)
        strlist_add(
            NAME_MAP_ENSURE(&changes->followers, change.requirements->machine_of.items[i], struct strlist),
            change.name);
}

static void add_content(struct unit_changes *changes, const struct registry_unit *unit,
                        const struct registry_content *content, const struct registry_revision *back_to)
{
    changes_add(changes, (struct unit_change){
                             .name = unit->name,
                             .before = unit,
                             .replicas = registry_replicas_goal(unit),
                             .requirements = registry_requirements(unit, content),
                             .text = content->text,
                             .hash = content->hash,
                             .text_size = content->text_size,
                             .applies = true,
                             .back_to = back_to,
                         });
}

void changes_add_stored(struct unit_changes *changes, const struct registry_unit *unit)
{
    add_content(changes, unit, registry_wanted_content(unit), NULL);
}

void changes_add_rollback(struct unit_changes *changes, const char *name, unsigned number)
{
    const struct registry_unit *unit = registry_unit(changes->registry, name);
    const struct registry_revision *to = registry_rollback_target(unit, number);

    if (to != NULL && changes_find(changes, name) == NULL)
        add_content(changes, unit, to->content, to);
}

void changes_add_rollbacks(struct unit_changes *changes, const Fleet__ChangeRollouts *steps)
{
    for (size_t i = 0; i < steps->n_changes; i++)
        if (steps->changes[i]->step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK)
            changes_add_rollback(changes, steps->changes[i]->unit, steps->changes[i]->back_to);
}

struct unit_change *changes_find(const struct unit_changes *changes, const char *name)
{
    struct unit_change *change;

    HASH_FIND_STR(changes->by_name, name, change);
    return change;
}

bool changes_leave_file(const struct unit_changes *changes, const struct registry_unit *unit)
{
    const struct unit_change *change =
        changes_find(changes, registry_history_owner(changes->registry, unit)->name);

    return change == NULL || (!change->destroy && change->requirements == NULL);
}

/* ---- one change ---- */

unsigned change_replicas(const struct registry_unit *unit, const struct requirements *requirements)
{
    if (unit == NULL || (requirements->has_replicas && unit->replicas.file != requirements->replicas + 1))
        return requirements->replicas;
    return registry_replicas_goal(unit);
}

/* The numbers are chosen as in the registry: the lowest ones that no unit has. */
void change_add_instances(const struct unit_changes *changes, const struct unit_change *change,
                          struct strlist *ret)
{
    const size_t kept = change->before != NULL ? change->before->replicas.number_count : 0;

    if (!unit_name_is_template(change->name)) {
        strlist_add(ret, change->name);
        return;
    }
    for (size_t i = 0; i < kept && i < change->replicas; i++)
        strlist_take(ret, registry_replica_name(change->name, change->before->replicas.numbers[i]));
    for (uint32_t number = 1; ret->count < change->replicas; number++) {
        _cleanup_(freep) char *name = registry_replica_name(change->name, number);

        if (changes_find(changes, name) == NULL && registry_unit(changes->registry, name) == NULL)
            strlist_take(ret, TAKE_PTR(name));
    }
}

const struct requirements *change_requirements(const struct unit_change *change)
{
    return change->destroy ? NULL : change->requirements ?: change->before->requirements;
}

/* A file that this version cannot parse counts as empty (raftstore/registry/contents.h). */
const struct unit_file *change_file(struct unit_change *change)
{
    if (change->file == NULL && change->requirements == NULL)
        change->file = registry_content_parse(change->before->content);
    if (change->file == NULL && unit_file_parse(change->text, change->text_size, &change->file, NULL) < 0)
        change->file = unit_file_new();
    return change->file;
}

const struct requirements *change_first_instance(struct unit_change *change)
{
    if (change->first_instance == NULL && unit_name_is_template(change->name)) {
        _cleanup_(freep) char *name = registry_replica_name(change->name, 1);

        change->first_instance = requirements_new(change_file(change), name);
    }
    return change->first_instance ?: change->requirements;
}

enum unit_state change_state(const struct unit_change *change, const struct registry_unit *now)
{
    switch (change->desired) {
    case FLEET__DESIRED_STATE__DESIRED_LAUNCHED: return UNIT_STATE_LAUNCHED;
    case FLEET__DESIRED_STATE__DESIRED_LOADED: return UNIT_STATE_LOADED;
    case FLEET__DESIRED_STATE__DESIRED_INACTIVE: return UNIT_STATE_INACTIVE;
    default: break;
    }
    if (now != NULL)
        return now->desired;
    return change->before != NULL ? registry_wanted_state(change->before) : UNIT_STATE_INACTIVE;
}

bool change_is_new(const struct unit_change *change)
{
    return change->requirements != NULL &&
           (change->before == NULL || !streq(registry_wanted_content(change->before)->hash, change->hash));
}

bool change_is_judged(const struct unit_changes *changes, const struct unit_change *change)
{
    return changes->way == WAY_STORED || change_is_new(change);
}

size_t changes_count_members(const struct unit_changes *changes)
{
    size_t count, members = 0;
    const struct registry_machine *const *machines = registry_machines(changes->registry, &count);

    for (size_t i = 0; i < count; i++)
        members += machines[i]->registered && !machines[i]->leaving;
    return members;
}

bool change_replaces_at_once(const struct unit_change *change)
{
    if (change->requirements == NULL || change->before == NULL ||
        streq(change->before->content->hash, change->hash) ||
        change->desired == FLEET__DESIRED_STATE__DESIRED_INACTIVE ||
        change->desired == FLEET__DESIRED_STATE__DESIRED_LOADED)
        return false;
    return !change->applies || (change->at_once && !change->is_settled);
}

void change_warn(struct unit_change *change, const char *format, ...)
{
    _cleanup_(freep) char *text = NULL;
    va_list ap;

    va_start(ap, format);
    text = xvasprintf(format, ap);
    va_end(ap);
    if (!strlist_has(&change->warnings, text))
        strlist_take(&change->warnings, TAKE_PTR(text));
}

/* ---- the forecast ---- */

static bool is_planned(const struct unit_change *change, bool only_stored)
{
    if (change->applies ? change->is_settled : !change_replaces_at_once(change))
        return false;
    return !only_stored ||
           (!change->requirements->job.run_once && (change_is_new(change) || !change->applies));
}

/* Returns how many instances the unit keeps. */
static size_t add_changed(struct unit_changes *changes, struct unit_change *change, bool only_stored,
                          struct forecast *forecast)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    const struct unit_file *file = change_file(change);

    change_add_instances(changes, change, &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct registry_unit *now = registry_unit(changes->registry, names.items[i]);
        struct forecast_unit *after;

        if (now == NULL && only_stored)
            break;
        after = i > 0 && instances_are_alike(file, names.items[i])
                    ? forecast_add_alike(forecast, names.items[i], change_state(change, now))
                    : forecast_add(forecast, names.items[i], file, change_state(change, now));
        after->rechecks = change->applies || change->back_to != NULL;
        /* An update in one stop moves no unit for room, but is refused like a rollout if there is none. */
        after->is_in_haste =
            change->at_once || change->back_to != NULL || (change->awaits_point && !only_stored);
        after->leaves_home =
            now != NULL && registry_ends_binding(changes->registry, now, after->requirements);
    }
    return names.count;
}

void changes_fill_forecast(struct unit_changes *changes, bool only_stored, struct forecast *forecast)
{
    CHANGES_FOREACH (change, changes) {
        const struct registry_unit *removed;

        change->first = forecast->count;
        if (change->destroy || is_planned(change, only_stored))
            for (size_t i = change->destroy ? 0 : add_changed(changes, change, only_stored, forecast);
                 change->before != NULL &&
                 (removed = registry_rollout_instance(changes->registry, change->before, i)) != NULL;
                 i++)
                forecast_add(forecast, removed->name, NULL, UNIT_STATE_INACTIVE);
        change->end = forecast->count;
    }
}
