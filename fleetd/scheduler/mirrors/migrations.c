/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/mirrors/migrations.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/mirrors/tag.h"

#define JOBS_KEY "jobs"

/* It may have changed the data between these times. */
struct migration {
    uint64_t begin_ms, end_ms;
    enum first_start start;
    bool is_inherited;  /* A copy with the run's 'first_tag' has it. */
    bool is_unreported; /* It is inherited, and may have ended before the election. */
};

/* The leader computes at most a thousand tags a second. */
static uint64_t pause_ms(const struct scheduler *scheduler)
{
    return name_map_count(&scheduler->mirrors->runs);
}

/* What this review finds may have happened so early. */
static uint64_t unseen_ms(const struct scheduler *scheduler)
{
    return scheduler->now_ms - earlier_ms(scheduler->now_ms - 1, MIRRORS_BATCH_MS + pause_ms(scheduler));
}

static bool has_ended_before(const struct migration *migration, const struct mirror_copy *copy)
{
    return migration->end_ms == 0 || (copy->has_moment && (int64_t)migration->end_ms <= copy->moment_ms);
}

static void note_start(const struct scheduler *scheduler, struct mirror_run *run, const char *key,
                       const struct start *found)
{
    struct migration *migration = name_map_get(&run->migrations, key);
    const enum first_start start = found->state;

    if (migration == NULL) {
        migration = NAME_MAP_ENSURE(&run->migrations, key, struct migration);
        migration->is_inherited = migration->is_unreported = run->first_tag == 0;
        migration->start = migration->is_inherited ? start : START_DUE;
    }
    if (migration->is_unreported && found->was_seen_to_end)
        run->open_tag = 0;
    migration->is_unreported = migration->is_unreported && found->is_unreported;
    /* A new leader may take a start for over before the machine has connected. */
    if ((migration->start == START_OVER && !migration->is_inherited) ||
        (start == migration->start && start != START_RUNNING))
        return;
    if (start != START_DUE && migration->start != START_RUNNING && has_ended_before(migration, &run->copy))
        migration->begin_ms = unseen_ms(scheduler);
    if (start != START_DUE)
        migration->end_ms = scheduler->now_ms;
    migration->start = start;
}

/* Whether a first start has ended since the copy was made, and seems to be open again, as on another machine.
 * The tag is then the same as before that start. */
static bool lacks_repeated_start(const struct mirror_run *run, const struct name_map *starts)
{
    NAME_MAP_FOREACH (const struct start, start, starts) {
        const struct migration *migration = name_map_get(&run->migrations, name_map_name(start));

        if (start->state != START_OVER && migration != NULL && migration->start == START_OVER &&
            !has_ended_before(migration, &run->copy))
            return true;
    }
    return false;
}

/* Whether the copy was made in the present state of all first starts. */
static bool is_of_present(const struct scheduler *scheduler, const struct registry_move *mirror,
                          const struct mirror_run *run)
{
    struct name_map starts = {0};
    const bool is_present = run->copy.tag != 0 &&
                            run->copy.tag == mirror_tag_now(scheduler, mirror, &starts) &&
                            !lacks_repeated_start(run, &starts);

    name_map_done(&starts, NULL);
    return is_present;
}

void migrations_observe(const struct scheduler *scheduler, const struct registry_move *mirror,
                        struct mirror_run *run)
{
    const struct registry *registry = scheduler->registry;
    _cleanup_(move_group_done) struct move_group group = {0};
    _cleanup_(freep) char *directories = NULL;
    struct name_map starts = {0};
    const uint64_t before = run->tag;
    uint64_t needed;
    bool is_present;

    /* Like a job that has succeeded, a restore has surely reached the data. */
    if (run->first_tag != 0 && run->restore_id != mirror->restore_id)
        NAME_MAP_ENSURE(&run->migrations, JOBS_KEY, struct migration)->end_ms = scheduler->now_ms;
    run->restore_id = mirror->restore_id;
    if (!run->awaits_start && run->tag_version == registry_version(registry))
        return;
    run->due_ms = earlier_ms(run->due_ms, scheduler->now_ms + MIRRORS_BATCH_MS);
    if (scheduler->now_ms + 1 < run->tag_ms + pause_ms(scheduler))
        return;
    run->tag = mirror_tag_now(scheduler, mirror, &starts);
    run->tag_version = registry_version(registry);
    run->tag_ms = scheduler->now_ms;
    needed = mirror_tag_needed(registry, mirror);
    run->awaits_start = run->tag != needed;
    if (run->tag != before && run->tag != 0) /* A new revision may need other programs. */
        run->check_ms = 0;

    directories =
        xasprintf("%zu of %zu directories", mirror->group.required_count, mirror->group.directories.count);
    NAME_MAP_ENSURE(&starts, directories, struct start)->state = START_OVER;
    NAME_MAP_FOREACH (const struct start, start, &starts)
        note_start(scheduler, run, name_map_name(start), start);
    run->first_tag = run->first_tag ?: needed;
    is_present = run->tag != 0 && run->copy.tag == run->tag && !lacks_repeated_start(run, &starts);
    if (is_present || (!run->was_described && run->first_tag == needed && run->tag != 0))
        run->open_tag = run->tag;
    NAME_MAP_FOREACH (struct migration, migration, &run->migrations)
        if (name_map_get(&starts, name_map_name(migration)) == NULL &&
            (has_ended_before(migration, &run->copy) || (migration->is_inherited && is_present)))
            name_map_remove(&run->migrations, migration);
        else if (name_map_get(&starts, name_map_name(migration)) == NULL) /* It may return. */
            *migration = (struct migration){migration->begin_ms, migration->end_ms, START_DUE,
                                            .is_inherited = migration->is_inherited};
        else if (is_present)
            *migration =
                (struct migration){.start = migration->start, .is_unreported = migration->is_unreported};
    name_map_done(&starts, NULL);

    run->lacking_ms =
        move_group_find(registry, mirror_owner(registry, mirror)->name, &group, &(struct err){0}) == 0 &&
                mirror_lacking_directory(mirror, &group) != NULL
            ? run->lacking_ms ?: unseen_ms(scheduler)
            : 0;
}

void migrations_note_job(struct scheduler *scheduler, const struct registry_unit *job)
{
    for (const struct registry_move *mirror = registry_mirrors(scheduler->registry); mirror != NULL;
         mirror = mirror->next) {
        struct mirror_run *run = mirror_run_find(scheduler, mirror);

        if (run != NULL && mirror_may_be_migrated_by(scheduler->registry, mirror, job) &&
            (run->home_session != 0 || run->was_written || job->runs.launch <= run->written_version))
            NAME_MAP_ENSURE(&run->migrations, JOBS_KEY, struct migration)->end_ms = scheduler->now_ms;
    }
}

bool migrations_await_report(const struct mirror_run *run)
{
    NAME_MAP_FOREACH (const struct migration, migration, &run->migrations)
        if (migration->is_unreported)
            return true;
    return false;
}

enum migration_risk migrations_judge(const struct scheduler *scheduler, const struct registry_move *mirror,
                                     const struct mirror_run *run, uint64_t silent_ms)
{
    const struct mirror_copy *copy = &run->copy;
    const bool has_first_tag = copy->tag != 0 && copy->tag == run->first_tag,
               has_open_tag = copy->tag != 0 && copy->tag == run->open_tag;

    if (copy->tag == mirror_tag_needed(scheduler->registry, mirror))
        return MIGRATION_NONE;
    if (is_of_present(scheduler, mirror, run))
        return MIGRATION_LATE;
    if (silent_ms == UINT64_MAX || run->first_tag == 0 ||
        (!has_first_tag && !has_open_tag && copy->moment_ms < (int64_t)run->since_ms))
        return MIGRATION_LOST;
    NAME_MAP_FOREACH (const struct migration, migration, &run->migrations)
        if (migration->begin_ms <= silent_ms && !has_ended_before(migration, copy) &&
            !(migration->is_inherited && has_first_tag))
            return MIGRATION_LOST;
    return MIGRATION_LATE;
}
