/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/revisions.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/state.h"
#include "units/name.h"

/* ---- questions ---- */

const struct registry_revision *registry_newest_revision(const struct registry_unit *unit)
{
    return unit->revision_count > 0 ? &unit->revisions[unit->revision_count - 1] : NULL;
}

const struct registry_revision *registry_revision(const struct registry_unit *unit, unsigned number)
{
    for (size_t i = 0; i < unit->revision_count; i++)
        if (unit->revisions[i].number == number)
            return &unit->revisions[i];
    return NULL;
}

const struct registry_revision *registry_rollout(const struct registry_unit *unit)
{
    const struct registry_revision *newest = registry_newest_revision(unit);

    return newest != NULL &&
                   (newest->state == ROLLOUT_RUNNING || newest->state == ROLLOUT_PAUSED || newest->unfinished)
               ? newest
               : NULL;
}

const struct registry_unit *registry_first_rollout(const struct registry *registry)
{
    return registry->rollouts;
}

const struct registry_unit *registry_next_rollout(const struct registry_unit *unit)
{
    return unit->rollout_next;
}

/* The newest revision that was healthy with another content than this one (NULL: with any), or NULL. */
static const struct registry_revision *find_healthy(const struct registry_unit *unit,
                                                    const struct registry_content *except)
{
    for (size_t i = unit->revision_count; i-- > 0;)
        if (unit->revisions[i].healthy && unit->revisions[i].content != except)
            return &unit->revisions[i];
    return NULL;
}

const struct registry_revision *registry_last_healthy(const struct registry_unit *unit)
{
    return find_healthy(unit, NULL);
}

const struct registry_revision *registry_revision_before(const struct registry_unit *unit)
{
    return find_healthy(unit, registry_wanted_content(unit));
}

const struct registry_content *registry_wanted_content(const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(unit);

    return rollout != NULL ? rollout->content : unit->content;
}

const struct registry_unit *registry_rollout_instance(const struct registry *registry,
                                                      const struct registry_unit *unit, size_t index)
{
    _cleanup_(freep) char *name = NULL;

    if (!unit_name_is_template(unit->name))
        return index == 0 ? unit : NULL;
    if (index >= unit->replicas.number_count)
        return NULL;
    name = registry_replica_name(unit->name, unit->replicas.numbers[index]);
    return registry_unit(registry, name);
}

/* The place of the machine among those that the rollout has reached, or where it belongs. */
static size_t find_reached(const struct registry_revision *revision, const char *machine_id)
{
    size_t first = 0, end = revision->reached_count;

    while (first < end) {
        const size_t middle = first + (end - first) / 2;

        if (strcmp(revision->reached[middle].machine_id, machine_id) < 0)
            first = middle + 1;
        else
            end = middle;
    }
    return first;
}

static bool has_reached(const struct registry_revision *revision, size_t index, const char *machine_id)
{
    return index < revision->reached_count && streq(revision->reached[index].machine_id, machine_id);
}

/* The rollout of a global unit that goes from machine to machine, or NULL. */
static const struct registry_revision *find_global_rollout(const struct registry_unit *unit)
{
    const struct registry_revision *rollout = unit->requirements->global ? registry_rollout(unit) : NULL;

    return rollout != NULL && !rollout->at_once && rollout->state != ROLLOUT_DONE ? rollout : NULL;
}

uint64_t registry_reached_version(const struct registry_unit *unit, const char *machine_id)
{
    const struct registry_revision *rollout = find_global_rollout(unit);
    const size_t index = rollout != NULL ? find_reached(rollout, machine_id) : 0;

    return rollout != NULL && has_reached(rollout, index, machine_id) ? rollout->reached[index].version : 0;
}

bool registry_is_held_back(const struct registry_unit *unit, const char *machine_id)
{
    return find_global_rollout(unit) != NULL && registry_reached_version(unit, machine_id) == 0;
}

const struct registry_content *registry_held_content(const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(unit), *healthy = registry_last_healthy(unit);

    if (rollout == NULL || rollout->back)
        return unit->content;
    return healthy != NULL             ? healthy->content
           : unit->revision_count >= 2 ? unit->revisions[unit->revision_count - 2].content
                                       : unit->content;
}

bool registry_is_outdated(const struct registry_revision *revision, const struct registry_unit *instance)
{
    return instance->content != revision->content ||
           (instance->desired == UNIT_STATE_LAUNCHED && instance->restart < revision->restart);
}

/* ---- changes ---- */

static void forget_reached(struct registry_revision *revision)
{
    while (revision->reached_count > 0)
        free(revision->reached[--revision->reached_count].machine_id);
}

static void revision_done(struct registry *registry, struct registry_revision *revision)
{
    registry_content_put(registry, revision->content);
    free(revision->user);
    free(revision->message);
    free(revision->reason);
    strlist_done(&revision->failed);
    forget_reached(revision);
    free(revision->reached);
}

static void remove_revision(struct registry *registry, struct registry_unit *unit, size_t index)
{
    revision_done(registry, &unit->revisions[index]);
    memmove(&unit->revisions[index], &unit->revisions[index + 1],
            (unit->revision_count - index - 1) * sizeof *unit->revisions);
    unit->revision_count--;
}

/* Forgets the oldest revision, but not the one that a rollback would bring back. */
static void forget_oldest(struct registry *registry, struct registry_unit *unit)
{
    remove_revision(registry, unit, registry_revision_before(unit) == &unit->revisions[0] ? 1 : 0);
}

void registry_revisions_clear(struct registry *registry, struct registry_unit *unit)
{
    if (registry_rollout(unit) != NULL)
        DL_DELETE2(registry->rollouts, unit, rollout_prev, rollout_next);
    while (unit->revision_count > 0)
        remove_revision(registry, unit, unit->revision_count - 1);
    free(unit->revisions);
    unit->revisions = NULL;
}

struct registry_revision *registry_revision_add(struct registry *registry, struct registry_unit *unit,
                                                const struct registry_revision *what)
{
    struct registry_revision *revision;

    GROW(unit->revisions, unit->revision_capacity, unit->revision_count + 1);
    revision = &unit->revisions[unit->revision_count++];
    *revision = *what;
    revision->user = xstrdup(what->user);
    revision->message = xstrdup(what->message);
    revision->reason = xstrdup(what->reason);
    revision->failed = (struct strlist){0};
    strlist_copy(&revision->failed, &what->failed);
    revision->reached = NULL;
    revision->reached_count = revision->reached_capacity = 0;
    ((struct registry_content *)revision->content)->references++;
    if (registry_rollout(unit) != NULL)
        DL_APPEND2(registry->rollouts, unit, rollout_prev, rollout_next);
    while (unit->revision_count > REVISIONS_MAX)
        forget_oldest(registry, unit);
    return &unit->revisions[unit->revision_count - 1];
}

void registry_rollout_set_state(struct registry *registry, struct registry_unit *unit,
                                enum rollout_state state, const char *reason, uint64_t wall_ms)
{
    struct registry_revision *newest = &unit->revisions[unit->revision_count - 1];
    const bool was_open = registry_rollout(unit) != NULL;

    newest->unfinished = false;
    newest->paused_for_needs = 0;
    if (newest->state != state) {
        newest->state = state;
        newest->changed_wall_ms = wall_ms;
    }
    registry_set_string(&newest->reason, reason);
    strlist_done(&newest->failed);
    if (state != ROLLOUT_RUNNING && state != ROLLOUT_PAUSED)
        forget_reached(newest);
    if (was_open && registry_rollout(unit) == NULL)
        DL_DELETE2(registry->rollouts, unit, rollout_prev, rollout_next);
    strlist_add(&registry->changes.units, unit->name);
}

void registry_rollout_start_anew(struct registry_unit *unit)
{
    if (unit->requirements->global)
        unit->revisions[unit->revision_count - 1].at_once = true;
}

void registry_rollout_reach(struct registry *registry, struct registry_unit *unit, const char *machine_id,
                            uint64_t version)
{
    struct registry_revision *rollout = (struct registry_revision *)find_global_rollout(unit);
    const size_t index = rollout != NULL ? find_reached(rollout, machine_id) : 0;

    if (rollout == NULL)
        return;
    if (!has_reached(rollout, index, machine_id)) {
        GROW(rollout->reached, rollout->reached_capacity, rollout->reached_count + 1);
        memmove(&rollout->reached[index + 1], &rollout->reached[index],
                (rollout->reached_count++ - index) * sizeof *rollout->reached);
        rollout->reached[index].machine_id = xstrdup(machine_id);
    }
    rollout->reached[index].version = version;
    strlist_add(&registry->changes.units, unit->name);
}

void registry_rollout_leave_unfinished(struct registry *registry, struct registry_unit *unit)
{
    unit->revisions[unit->revision_count - 1].unfinished = true;
    DL_APPEND2(registry->rollouts, unit, rollout_prev, rollout_next);
}

void registry_rollout_end(struct registry *registry, struct registry_unit *unit, enum rollout_state state,
                          const char *reason, uint64_t wall_ms)
{
    const struct registry_revision *rollout = registry_rollout(unit);

    if (rollout != NULL && rollout->state == ROLLOUT_DONE)
        registry_rollout_set_state(registry, unit, ROLLOUT_DONE, "", wall_ms);
    else if (rollout != NULL)
        registry_rollout_set_state(registry, unit, state, reason, wall_ms);
}

/* The content that the unit had before it had a history. */
static void begin_history(struct registry *registry, struct registry_unit *unit)
{
    registry_revision_add(registry, unit,
                          &(struct registry_revision){.number = 1,
                                                      .content = unit->content,
                                                      .file_replicas = unit->replicas.file,
                                                      .user = "",
                                                      .message = "",
                                                      .reason = ""});
}

void registry_revision_begin(struct registry *registry, struct registry_unit *unit,
                             const struct registry_revision *what, bool was_healthy, uint64_t wall_ms)
{
    struct registry_revision revision = *what;

    if (unit->revision_count == 0 && unit->content != what->content)
        begin_history(registry, unit);
    registry_rollout_end(registry, unit, ROLLOUT_REPLACED, "", wall_ms);
    if (unit->revision_count > 0 && was_healthy && registry_newest_revision(unit)->state != ROLLOUT_REPLACED)
        unit->revisions[unit->revision_count - 1].healthy = true;
    revision.number = unit->revision_count > 0 ? registry_newest_revision(unit)->number + 1 : 1;
    revision.wall_ms = revision.changed_wall_ms = wall_ms;
    revision.since = registry->version;
    registry_revision_add(registry, unit, &revision);
    strlist_add(&registry->changes.units, unit->name);
}
