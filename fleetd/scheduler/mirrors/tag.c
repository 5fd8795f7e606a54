/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/mirrors/tag.h"

#include "base/cleanup.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/timer_instances.h"

#define TAG_BITS 52 /* It is a number in JSON. */

/* FNV-1a. */
static uint64_t hash_of(const char *text)
{
    uint64_t hash = UINT64_C(14695981039346656037);

    for (; *text != '\0'; text++)
        hash = (hash ^ (unsigned char)*text) * UINT64_C(1099511628211);
    return hash ^ hash >> 29;
}

static uint64_t tag_of(uint64_t sum)
{
    return sum % ((UINT64_C(1) << TAG_BITS) - 1) + 1;
}

/* Regular work is no migration. */
static void add_owner(const struct registry *registry, const struct registry_unit *unit,
                      struct name_set *owners)
{
    if (unit != NULL && !registry_has_timer(registry, unit))
        name_set_add(owners, registry_history_owner(registry, unit)->name);
}

/* The units with a history of revisions: a template stands for its replicas. */
static void find_owners(const struct registry *registry, const struct registry_move *mirror,
                        struct name_set *owners)
{
    _cleanup_(name_set_done) struct name_set applications = {0};
    const struct registry_unit *unit;

    for (size_t i = 0; i < mirror->group.units.count; i++) {
        char id[REGISTRY_SET_KEY_SIZE];

        add_owner(registry, registry_unit(registry, mirror->group.units.items[i]), owners);
        registry_application_of(registry, mirror->group.units.items[i], id);
        if (id[0] != '\0' && name_set_add(&applications, id))
            REGISTRY_FOREACH (unit, registry, INDEX_SET, id)
                add_owner(registry, unit, owners);
    }
}

static void add_revisions(const struct registry *registry, const struct registry_unit *owner,
                          struct name_set *facts)
{
    const struct registry_unit *unit;

    for (size_t i = 0; (unit = registry_rollout_instance(registry, owner, i)) != NULL; i++) {
        _cleanup_(freep) char *fact = xasprintf("%s %s", owner->name, unit->content->hash);

        if (!unit->requirements->job.run_once)
            name_set_add(facts, fact);
    }
}

/* A replica migrates its own data. NULL: this unit of the group is no replica. */
static const struct registry_unit *replica_of(const struct registry *registry,
                                              const struct registry_move *mirror, size_t index)
{
    const struct registry_unit *unit = registry_unit(registry, mirror->group.units.items[index]);

    return unit != NULL && registry_history_owner(registry, unit) != unit &&
                   !registry_has_timer(registry, unit) && !unit->requirements->job.run_once
               ? unit
               : NULL;
}

/* No copy is trusted that is older than a restore of the cluster, or of the data. The mirror's reason names
 * the last job. */
static uint64_t sum_of_restore_and_job(const struct registry *registry, const struct registry_move *mirror)
{
    return registry_lost_since(registry) + mirror->restore_id + hash_of(mirror->reason);
}

uint64_t mirror_tag_of_outage(const struct registry *registry, const struct registry_move *mirror,
                              uint64_t copy_tag)
{
    const struct registry_machine *home = registry_machine(registry, mirror->from);

    return home != NULL && home->lost && copy_tag != 0
               ? tag_of(sum_of_restore_and_job(registry, mirror) + copy_tag)
               : 0;
}

uint64_t mirror_tag_needed(const struct registry *registry, const struct registry_move *mirror)
{
    _cleanup_(name_set_done) struct name_set owners = {0}, facts = {0};
    uint64_t sum = sum_of_restore_and_job(registry, mirror) + ((uint64_t)mirror->group.required_count << 32);

    find_owners(registry, mirror, &owners);
    NAME_SET_FOREACH (owner, &owners)
        add_revisions(registry, registry_unit(registry, owner->name), &facts);
    for (size_t i = 0; i < mirror->group.units.count; i++) {
        const struct registry_unit *unit = replica_of(registry, mirror, i);

        sum += unit != NULL ? hash_of(unit->name) * hash_of(unit->content->hash) : 0;
    }
    for (size_t i = 0; i < mirror->group.directories.count; i++)
        name_set_add(&facts, mirror->group.directories.items[i]);
    NAME_SET_FOREACH (fact, &facts)
        sum += hash_of(fact->name);
    return tag_of(sum);
}

/* A machine does not report the start of a surge copy. */
static bool may_have_begun(const struct scheduler *scheduler, const struct registry_unit *unit,
                           const char *home_id)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);
    const struct scheduler_report *report = host_report(host, unit->name);

    if (host == NULL)
        return false;
    if (streq(host->id, home_id) ? !host->called
                                 : host->state != MACHINE_READY && host->state != MACHINE_LOST)
        return true;
    if (unit->requirements->update.start_first && copy_serves(report))
        return true;
    return copy_phase(report) != PHASE_STOPPING && copy_result(report) != JOB_RESULT_ERROR &&
           (copy_was_started_for(report, unit->generation) || copy_phase(report) == PHASE_STARTING);
}

/* "start --replace" has no rollout, so only the unit's machine can tell whether the revision has started. */
static bool is_unwatched(const struct scheduler *scheduler, const struct registry_unit *owner,
                         const struct registry_unit *unit)
{
    const struct registry_revision *newest = registry_newest_revision(owner);

    return newest != NULL && newest->number > 1 && !newest->healthy &&
           scheduler_machine_state(scheduler, unit->target) == MACHINE_READY;
}

/* The first instance with a revision migrates the data, if any does. It may start after a pause of the
 * rollout, or when its machine tries again after an error. 'rollout' may be NULL. */
static struct start find_first_start(const struct scheduler *scheduler, const struct registry_move *mirror,
                                     const struct registry_unit *owner, const struct registry_unit *only,
                                     const struct registry_revision *rollout)
{
    const bool rolls = rollout != NULL && rollout->state == ROLLOUT_RUNNING;
    const struct registry_unit *unit;
    struct start start = {.state = START_OVER};
    bool is_due = false, has_begun = false;

    for (size_t i = 0; (unit = registry_rollout_instance(scheduler->registry, owner, i)) != NULL; i++) {
        const struct scheduler_report *report = scheduler_report(scheduler, unit->target, unit->name);

        if ((only != NULL && unit != only) || unit->desired != UNIT_STATE_LAUNCHED ||
            unit->requirements->global || unit->requirements->job.run_once ||
            (rollout != NULL && unit->content != rollout->content))
            continue;
        if (copy_is_current(report, unit, unit->generation) && copy_phase(report) != PHASE_STARTING &&
            copy_result(report) != JOB_RESULT_ERROR)
            return (struct start){START_OVER, .was_seen_to_end = true};
        if (rolls || (rollout != NULL && unit->target[0] != '\0') ||
            scheduler_is_being_changed(scheduler, unit) || is_unwatched(scheduler, owner, unit)) {
            const struct host *host = host_find(scheduler->hosts, unit->target);

            is_due = true;
            if (host != NULL && !host->called && !streq(host->id, mirror->from))
                start.is_unreported = true;
            has_begun = has_begun || may_have_begun(scheduler, unit, mirror->from);
        }
    }
    if (is_due)
        start.state = !has_begun ? START_DUE : rolls ? START_RUNNING : START_STALLED;
    return start;
}

struct open_starts {
    uint64_t sum;
    bool is_running;
    struct name_map *all;
};

static enum first_start add_start(const struct scheduler *scheduler, const struct registry_move *mirror,
                                  const struct registry_unit *named, const struct registry_revision *rollout,
                                  struct open_starts *starts)
{
    const struct registry_unit *owner = registry_history_owner(scheduler->registry, named),
                               *only = named != owner ? named : NULL, *unit;
    const struct start start = find_first_start(scheduler, mirror, owner, only, rollout);

    starts->sum += start.state * hash_of(named->name);
    starts->is_running = starts->is_running || start.state == START_RUNNING;
    for (size_t i = 0;
         starts->all != NULL && (unit = registry_rollout_instance(scheduler->registry, owner, i)) != NULL;
         i++) {
        _cleanup_(freep) char *key = NULL;
        struct start *entry;

        if ((only != NULL && unit != only) || unit->requirements->job.run_once)
            continue;
        key = xasprintf("%s %s", named->name, unit->content->hash);
        entry = NAME_MAP_ENSURE(starts->all, key, struct start); /* A new one is START_OVER. */
        if (rollout == NULL || unit->content == rollout->content)
            *entry = start;
    }
    return start.state;
}

/* The start of a replaced or failed rollout goes on until its instances get a later revision. The newest
 * start that is not over counts. */
static void add_starts(const struct scheduler *scheduler, const struct registry_move *mirror,
                       const struct registry_unit *named, struct open_starts *starts)
{
    const struct registry_unit *owner = registry_history_owner(scheduler->registry, named);
    const struct registry_revision *rollout = registry_rollout(owner);

    while (add_start(scheduler, mirror, named, rollout, starts) == START_OVER && rollout != NULL) {
        rollout = registry_revision(owner, rollout->number - 1);
        if (rollout == NULL || (rollout->state != ROLLOUT_REPLACED && rollout->state != ROLLOUT_FAILED))
            return;
    }
}

uint64_t mirror_tag_now(const struct scheduler *scheduler, const struct registry_move *mirror,
                        struct name_map *starts)
{
    _cleanup_(name_set_done) struct name_set names = {0};
    struct open_starts open = {.all = starts};

    find_owners(scheduler->registry, mirror, &names);
    for (size_t i = 0; i < mirror->group.units.count; i++)
        if (replica_of(scheduler->registry, mirror, i) != NULL)
            name_set_add(&names, mirror->group.units.items[i]);
    NAME_SET_FOREACH (entry, &names)
        add_starts(scheduler, mirror, registry_unit(scheduler->registry, entry->name), &open);
    return open.is_running ? 0 : tag_of(mirror_tag_needed(scheduler->registry, mirror) - 1 + open.sum);
}

bool mirror_tag_concerns(const struct registry *registry, const struct registry_move *mirror,
                         const char *unit)
{
    char id[REGISTRY_SET_KEY_SIZE];

    registry_application_of(registry, unit, id);
    for (size_t i = 0; i < mirror->group.units.count; i++)
        if (streq(mirror->group.units.items[i], unit) ||
            (id[0] != '\0' && registry_application_has(registry, id, mirror->group.units.items[i])))
            return true;
    return false;
}
