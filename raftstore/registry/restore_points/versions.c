/* SPDX-License-Identifier: Apache-2.0 */
/* Gives all units of an application the revisions from after its restore point, or those from before it. */
#include <config.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/restore_points/failures.h"
#include "raftstore/registry/restore_points/store.h"
#include "raftstore/registry/state.h"

static struct registry_unit *find_unit(const struct registry *registry, const char *name)
{
    return (struct registry_unit *)registry_unit(registry, name);
}

static void set_state(struct registry *registry, const struct registry_unit *unit, enum unit_state state)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;

    change.name = unit->name;
    change.desired = registry_desired_of(state);
    change.keep_run = change.keeps_result = true;
    registry_change_state(registry, &change);
}

/* ---- the rollouts that judge a start ---- */

/* The sites are as they were before the stop, and the watch begins now. */
static void begin_watch(struct registry *registry, struct registry_unit *unit)
{
    struct registry_revision *rollout = (struct registry_revision *)registry_rollout(unit);
    const struct registry_unit *instance;

    if (rollout == NULL || rollout->state != ROLLOUT_RUNNING)
        return;
    rollout->since = registry->version;
    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        if (instance->desired == UNIT_STATE_LAUNCHED && instance->generation < rollout->since)
            registry_unit_touch(registry, find_unit(registry, instance->name));
    if (!rollout->deferred)
        rollout->url_stage = URLS_JUDGED;
    strlist_add(&registry->changes.units, unit->name);
}

/* A unit that keeps its file may still fail with the other units or the data. */
static void watch_restart(struct registry *registry, struct registry_unit *unit,
                          const struct registry_point *point)
{
    _cleanup_(freep) char *message = xasprintf("restarted with release %u", point->release);
    const struct registry_unit *instance;

    if (registry_wanted_state(unit) != UNIT_STATE_LAUNCHED || registry_wanted_content(unit) != unit->content)
        return;
    registry_revision_begin(registry, unit,
                            &(struct registry_revision){.content = unit->content,
                                                        .file_replicas = unit->replicas.file,
                                                        .state = ROLLOUT_RUNNING,
                                                        .at_once = true,
                                                        .restart = registry->version,
                                                        .user = "",
                                                        .message = message,
                                                        .reason = ""},
                            false);
    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        if (instance->desired == UNIT_STATE_LAUNCHED) {
            find_unit(registry, instance->name)->restart = registry->version;
            registry_unit_touch(registry, find_unit(registry, instance->name));
        }
}

/* No machine may keep or restart a copy of the other version. A unit that has not run waits for its Needs=
 * without a limit. */
static void reset_instances(struct registry *registry, const struct registry_point *point, bool is_return)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    registry_index_changes(registry);
    point_add_instances(registry, point->set, &names);
    for (size_t i = 0; i < names.count; i++) {
        struct registry_unit *unit = find_unit(registry, names.items[i]);
        const struct point_unit *entry =
            name_map_get(&point->units, registry_history_owner(registry, unit)->name);

        unit->has_run =
            is_return && entry != NULL && entry->was_healthy && unit->desired == UNIT_STATE_LAUNCHED;
        registry_copies_end_handover(registry, unit);
        if (unit->requirements->global)
            registry_unit_unplace(registry, unit);
        registry_update_copies(registry, unit);
    }
}

/* ---- forward ---- */

/* A job may have finished with its old revision since the request. */
static void take_new_revision(struct registry *registry, struct registry_unit *unit, struct point_unit *entry)
{
    const bool is_job = unit->requirements->job.run_once;

    if (is_job && entry->state == UNIT_STATE_LAUNCHED) {
        entry->state = registry_wanted_state(unit);
        entry->finished = unit->runs.finished;
        entry->is_switched = true;
        registry_end_deferral_at_once(registry, unit);
    } else if (registry_wanted_state(unit) == UNIT_STATE_LAUNCHED) {
        registry_end_deferral_at_once(registry, unit);
    }
}

void versions_start_new(struct registry *registry, struct registry_point *point)
{
    NAME_MAP_FOREACH (struct point_unit, entry, &point->units) {
        struct registry_unit *unit = find_unit(registry, name_map_name(entry));

        if (unit == NULL)
            continue;
        if (entry->is_removed)
            set_state(registry, unit, UNIT_STATE_INACTIVE);
        else if (entry->is_changed && registry_is_deferred(unit))
            take_new_revision(registry, unit, entry);
        else if (!entry->is_changed && (entry->was_healthy || entry->is_switched) &&
                 !unit->requirements->job.ends)
            watch_restart(registry, unit, point);
        begin_watch(registry, unit);
    }
    reset_instances(registry, point, false);
}

/* A rollout would only load a command with an end, and not run it. And it would first start the earlier
 * revision of a unit that did not run, which may be that of a failed release. */
void versions_release(struct registry *registry, struct registry_point *point)
{
    NAME_MAP_FOREACH (struct point_unit, entry, &point->units) {
        struct registry_unit *unit = find_unit(registry, name_map_name(entry));

        if (unit != NULL && entry->is_changed && registry_is_deferred(unit) &&
            (unit->requirements->job.ends || entry->is_waiting))
            take_new_revision(registry, unit, entry);
    }
}

void versions_destroy_removed(struct registry *registry, const struct registry_point *point)
{
    _cleanup_(freep) char *reason = xasprintf("release %u has removed it", point->release);

    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units)
        if (entry->is_removed && registry_unit(registry, name_map_name(entry)) != NULL)
            registry_destroy_unit(registry, name_map_name(entry), reason);
}

/* ---- back ---- */

static const char *why_rejected(const struct registry_point *point, const struct registry_revision *newest)
{
    if (point->outcome != POINT_ABORTED && rollout_is_paused_by_fault(newest))
        return newest->reason;
    if (point->was_opened || point->user[0] != '\0')
        return point->reason;
    /* The leader's reason may quote another unit's output, which a releaser of this one must not read. */
    if (point->outcome == POINT_ABORTED)
        return "the update of its application has not begun";
    return "the update of its application has failed";
}

static bool is_rejected(const struct registry_revision *revision)
{
    return revision->state == ROLLOUT_FAILED && !revision->healthy && !revision->deferred &&
           !revision->unfinished;
}

/* A unit that was healthy behind closed routes has still failed with its release. */
static void reject(struct registry *registry, struct registry_unit *unit, const struct registry_point *point)
{
    struct registry_revision *newest = (struct registry_revision *)registry_newest_revision(unit);
    _cleanup_(freep) char *reason = NULL;

    if (newest == NULL || is_rejected(newest) || (point->was_opened && registry_rollout(unit) == NULL))
        return;
    reason = xstrdup(why_rejected(point, newest));
    newest->healthy = newest->healthy && point->was_opened;
    newest->deferred = false;
    registry_rollout_set_state(registry, unit, ROLLOUT_FAILED, reason);
}

static bool has_other_instance(const struct registry *registry, const struct registry_unit *unit,
                               const struct registry_content *content)
{
    const struct registry_unit *instance;

    if (registry_is_held_back(unit, ""))
        return true;
    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        if (instance->content != content)
            return true;
    return false;
}

/* The restart for a new credential that has waited for the stop, or whose rollout the release has replaced;
 * 0: no instance lacks one. */
static uint64_t interrupted_restart(const struct registry *registry, const struct registry_point *point,
                                    const struct registry_unit *unit)
{
    const struct point_unit *entry = name_map_get(&point->units, unit->name);

    return registry_due_restart(registry, unit)
               ?: registry_due_restart_of(registry, unit, registry_revision(unit, entry->revision));
}

/* Units that have kept running need a rollout only if an earlier one had left them with several revisions, or
 * had not restarted them yet. */
static void bring_back(struct registry *registry, struct registry_unit *unit,
                       const struct registry_point *point, const struct registry_content *content,
                       bool is_stopped)
{
    const struct registry_revision *earlier = registry_revision_with(registry, unit, content);
    const bool is_job = registry_requirements(unit, content)->job.run_once;
    _cleanup_(freep) char *message =
        xasprintf("back to revision %u%s", earlier->number, is_stopped ? ", with its data" : "");
    const struct registry_revision about = {.back = true,
                                            .at_once = is_stopped,
                                            .restart =
                                                is_stopped ? 0 : interrupted_restart(registry, point, unit),
                                            .user = point->user,
                                            .message = message,
                                            .reason = ""};
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;

    change.name = unit->name;
    change.has_text = change.keep_run = change.keeps_result = true;
    change.text = registry_text_of(content);
    change.file_replicas = earlier->file_replicas;
    change.roll = !is_job && (is_stopped || about.restart > 0 || has_other_instance(registry, unit, content));
    registry_content_ref(content);
    reject(registry, unit, point);
    registry_change_content(registry, &change, &about);
    registry_content_put(registry, content);
}

static bool gets_earlier_state(const struct registry_point *point, const struct point_unit *entry,
                               const struct registry_unit *unit, bool has_other_file)
{
    if (entry->is_removed)
        return registry_wanted_state(unit) == UNIT_STATE_INACTIVE;
    if (entry->is_switched)
        return true;
    /* The earlier file of an unloaded unit may be that of a failed release. */
    return point->was_opened && has_other_file &&
           (unit->requirements->job.run_once || entry->state == UNIT_STATE_INACTIVE);
}

/* A job does not run again, and has the result that belongs to the data. */
static void return_unit(struct registry *registry, struct registry_unit *unit,
                        const struct registry_point *point, bool is_stopped)
{
    const struct point_unit *entry = name_map_get(&point->units, unit->name);
    const struct registry_content *content = point_earlier_content(registry, point, unit);
    const bool has_other_file = content != registry_wanted_content(unit);

    if (content == NULL) {
        reject(registry, unit, point);
        set_state(registry, unit, UNIT_STATE_INACTIVE);
        unit->runs.finished = RUN_NONE; /* It has not run on this data. */
        return;
    }
    if (gets_earlier_state(point, entry, unit, has_other_file)) {
        set_state(registry, unit, entry->state);
        unit->runs.finished = entry->state == UNIT_STATE_INACTIVE ? entry->finished : RUN_NONE;
    }
    if (has_other_file && (is_stopped || entry->is_changed))
        bring_back(registry, unit, point, content, is_stopped);
    else if (is_stopped && registry_rollout(unit) != NULL &&
             registry_wanted_state(unit) != UNIT_STATE_LAUNCHED)
        reject(registry, unit, point);
    else if (is_stopped && entry->was_healthy)
        watch_restart(registry, unit, point);
    if (is_stopped)
        begin_watch(registry, unit);
}

static void return_all(struct registry *registry, const struct registry_point *point, bool is_stopped)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    const struct registry_unit *unit;
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(point->set, id);
    REGISTRY_FOREACH (unit, registry, INDEX_SET, id)
        strlist_add(&names, unit->name);
    for (size_t i = 0; i < names.count; i++)
        if (registry_unit(registry, names.items[i]) != NULL)
            return_unit(registry, find_unit(registry, names.items[i]), point, is_stopped);
}

/* As in a rollback of several units, the others name the unit that has taken them along. */
static void blame(struct registry *registry, const struct registry_point *point)
{
    const struct registry_unit *culprit = point_failed_unit(registry, point);

    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units) {
        const struct registry_unit *unit = registry_unit(registry, name_map_name(entry));
        struct registry_revision *newest =
            unit != NULL ? (struct registry_revision *)registry_newest_revision(unit) : NULL;

        if (culprit == NULL || unit == culprit || newest == NULL || !entry->is_changed)
            continue;
        reject(registry, find_unit(registry, unit->name), point);
        strlist_done(&newest->failed);
        strlist_add(&newest->failed, culprit->name);
    }
}

void versions_start_old(struct registry *registry, struct registry_point *point)
{
    if (!point->was_opened)
        blame(registry, point);
    return_all(registry, point, true);
    reset_instances(registry, point, true);
}

void versions_take_back(struct registry *registry, struct registry_point *point)
{
    return_all(registry, point, false);
}
