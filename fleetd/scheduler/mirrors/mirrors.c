/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/mirrors/mirrors.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/mirrors/choice.h"
#include "fleetd/scheduler/mirrors/failover.h"
#include "fleetd/scheduler/mirrors/health.h"
#include "fleetd/scheduler/mirrors/migrations.h"
#include "fleetd/scheduler/mirrors/rounds.h"
#include "fleetd/scheduler/mirrors/switchover.h"
#include "fleetd/scheduler/mirrors/tag.h"
#include "fleetd/scheduler/mirrors/writers.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "raftstore/registry/reboots/reboots.h"

#define POLL_MS   1000u /* The states of machines change without a change of the registry. */
#define SURVEY_MS 20u   /* Between the surveys of two mirrors, on average. */

struct step {
    struct scheduler *scheduler;
    const struct registry_move *mirror;
    struct mirror_run *run;
    struct effects *out;
};

static void propose_phase(const struct step *s, enum move_phase phase)
{
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;

    body.id = s->mirror->id;
    body.phase = phase;
    body.is_newer = phase == MOVE_KEPT && s->run->condition == DATA_OLDER &&
                    registry_level(s->scheduler->registry) >= FEATURE_LEVEL_RETURNS;
    mirror_propose(s->scheduler, body, s->out);
}

static bool propose_move(const struct step *s, const char *unit, enum move_kind kind)
{
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;

    body.unit = (char *)unit;
    body.to = (char *)s->mirror->to;
    body.kind = kind;
    return mirror_propose(s->scheduler, body, s->out);
}

/* The next mirror of the same data in this phase; NULL: there is none. 'after' is NULL for the first one. */
static const struct registry_move *next_sibling(const struct step *s, const struct registry_move *after,
                                                enum move_phase phase)
{
    const struct registry_move *other =
        after != NULL ? after->next : registry_mirrors(s->scheduler->registry);

    while (other != NULL &&
           (other->phase != phase || !mirror_has_data(other, s->mirror->from, &s->mirror->group.directories)))
        other = other->next;
    return other;
}

static bool has_copy(const struct mirror_run *run)
{
    return run != NULL && run->copy.is_current && run->copy.exists;
}

/* ---- a mirror that is in use ---- */

/* The registry continues a mirror only if the units still have all its directories. */
static bool can_return(const struct registry *registry, const struct registry_move *earlier, const char *unit)
{
    _cleanup_(move_group_done) struct move_group group = {0};

    return move_group_find(registry, unit, &group, &(struct err){0}) >= 0 &&
           strlist_has_all(&group.directories, &earlier->group.directories) &&
           registry_check_target(registry, &group, earlier->to, &(struct err){0}) == 0;
}

/* The home may be lost while a new mirror gets its first copy. Then the earlier one is the mirror again.
 * NULL: there is none, or the new one may have a copy. */
static const struct registry_move *find_earlier(const struct step *s, const struct registry_unit *owner)
{
    const struct registry_move *other = NULL, *newest = NULL;

    if (s->run->copy.is_current ? s->run->copy.exists
                                : scheduler_machine_state(s->scheduler, s->mirror->to) <= MACHINE_SUSPECTED)
        return NULL;
    while ((other = next_sibling(s, other, MOVE_REPLACED)) != NULL)
        if (has_copy(mirror_run_find(s->scheduler, other)) &&
            can_return(s->scheduler->registry, other, owner->name))
            newest = other;
    return newest;
}

/* The next leader could not tell whether a release has come before or after the home's loss. */
static void record_outage(const struct step *s)
{
    const struct registry *registry = s->scheduler->registry;
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;

    body.id = s->mirror->id;
    body.phase = MOVE_MIRRORING;
    body.outage_tag = mirror_tag_of_outage(registry, s->mirror, s->run->copy.tag);
    if (body.outage_tag != 0 && body.outage_tag != s->mirror->outage_tag &&
        registry_level(registry) >= FEATURE_LEVEL_RETURNS)
        mirror_propose(s->scheduler, body, s->out);
}

static void review_failover(const struct step *s, const struct registry_unit *owner)
{
    const struct registry_move *earlier = find_earlier(s, owner);
    const struct failover failover = failover_judge(s->scheduler, s->mirror, owner->name, false);

    s->run->due_ms = earlier_ms(s->run->due_ms, failover.due_ms);
    if (registry_move_of(s->scheduler->registry, owner->name) != NULL)
        return;
    if (earlier != NULL)
        mirror_propose_machine(s->scheduler, owner->name, earlier->to,
                               "only this machine has a complete copy", s->out);
    else if (failover.verdict == FAILOVER_POSSIBLE)
        propose_move(s, owner->name, MOVE_FAILOVER);
    else if (failover.is_complete && failover.obstacle != FAILOVER_OBSTACLE_UNWANTED)
        record_outage(s);
    if (strcmp(s->run->verdict.text, failover.why.text) != 0) /* It is a part of the units' status. */
        for (size_t i = 0; i < s->mirror->group.units.count; i++)
            scheduler_mark(s->scheduler, s->mirror->group.units.items[i]);
    s->run->verdict = failover.why;
}

/* The mirror looks for damage when it describes its copy, and the last round repairs that. */
static void begin_switchover(const struct step *s, const struct registry_unit *owner)
{
    if (!propose_move(s, owner->name, MOVE_SWITCHOVER))
        return;
    s->run->switched_session = s->run->home_session;
    s->run->copy.is_current = false;
    s->run->last_round_ms = 0;
}

/* A reboot tries one move. Older data on which the units run may be a user's own restore, and gets a new
 * mirror. */
static void review_home(const struct step *s, const struct registry_unit *owner)
{
    const struct registry_machine *home = registry_machine(s->scheduler->registry, s->mirror->from);

    if (s->run->runs_on_older && s->run->knows_condition && s->run->condition == DATA_OLDER)
        propose_phase(s, MOVE_KEPT);
    else if (switchover_is_due(s->scheduler, s->mirror))
        begin_switchover(s, owner);
    else if (machine_reboot_is(home, REBOOT_DRAINING) && mirror_can_carry(s->scheduler, s->mirror) &&
             propose_move(s, owner->name, MOVE_PLAIN))
        s->run->carried_version = home->reboot->version;
}

static bool has_other_mirror(const struct step *s, const struct strlist *data)
{
    for (const struct registry_move *other = next_sibling(s, NULL, MOVE_MIRRORING); other != NULL;
         other = next_sibling(s, other, MOVE_MIRRORING))
        if (other != s->mirror && state_overlaps(&other->group.directories, data))
            return true;
    return false;
}

/* Whether a unit asks for a mirror of data that only this one has, as after a rename or a split of the group.
 * The unit need not have started yet. */
static bool has_heir(const struct step *s)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, s->scheduler->registry, INDEX_MIRRORED, "")
        if (state_overlaps(&unit->requirements->state.directories, &s->mirror->group.directories)) {
            const struct registry_home *home = registry_binding(s->scheduler->registry, unit);

            if (home != NULL && streq(home->machine_id, s->mirror->from) &&
                !has_other_mirror(s, &unit->requirements->state.directories))
                return true;
        }
    return false;
}

/* The copy is deleted only if the last round has shown that the home has the data. The mirror of destroyed
 * units waits for them, like their home. */
static void review_unwanted(const struct step *s)
{
    const struct mirror_run *run = s->run;

    mirror_end_preparations(s->scheduler, s->run);
    if (mirror_is_left(s->scheduler->registry, s->mirror) || has_heir(s) ||
        registry_move_of(s->scheduler->registry, move_unit(s->mirror)) != NULL)
        return;
    if (mirror_works(run) || (run->copy.is_current && !run->copy.exists) ||
        attempt_machine_is_removed(s->scheduler, s->mirror->to))
        propose_phase(s, MOVE_OBSOLETE);
    else if (run->copy.is_current && run->home_session != 0) /* Else a takeover may need it. */
        propose_phase(s, MOVE_KEPT);
}

static void review_mirroring(const struct step *s)
{
    const struct registry *registry = s->scheduler->registry;
    const struct registry_unit *owner = mirror_owner(registry, s->mirror);
    const struct registry_home *home = owner != NULL ? registry_recorded_home(registry, owner->name) : NULL;

    if (owner != NULL && (home == NULL || !streq(home->machine_id, s->mirror->from))) {
        propose_phase(s, MOVE_KEPT);
        return;
    }
    if (owner != NULL) {
        mirror_review_machine(s->scheduler, s->mirror, s->run, s->out);
        migrations_observe(s->scheduler, s->mirror, s->run);
    }
    if (s->scheduler->now_ms >= s->run->survey_ms) {
        writers_survey(s->scheduler, s->mirror, s->run);
        mirror_review_forecast(s->scheduler, s->mirror, s->run);
        s->run->survey_ms =
            s->scheduler->now_ms + POLL_MS / 2 + SURVEY_MS * name_map_count(&s->scheduler->mirrors->runs);
    }
    switchover_review(s->scheduler, s->mirror, s->run);
    mirror_run_jobs(s->scheduler, s->mirror, s->run, s->out);
    if (owner == NULL)
        review_unwanted(s);
    else if (failover_is_needed(s->scheduler, s->mirror))
        review_failover(s, owner);
    else if (s->run->home_session != 0)
        review_home(s, owner);
}

/* ---- the controller ---- */

/* Whether the successor's copy lacks the content of a directory that this mirror's copy may have. */
static bool may_have_more(const struct step *s, const struct registry_move *successor, uint64_t empty)
{
    const struct strlist *own = &s->mirror->group.directories, *others = &successor->group.directories;

    if (s->run->knows_condition && s->run->copy.generation != 0) /* Then the units have emptied it. */
        return false;
    for (size_t i = 0; i < others->count; i++)
        for (size_t k = 0; k < own->count && (empty & move_task_directory_bit(i)) != 0; k++)
            if (streq(own->items[k], others->items[i]) &&
                (!s->run->copy.is_current ||
                 (s->run->copy.exists && (s->run->copy.empty & move_task_directory_bit(k)) == 0)))
                return true;
    return false;
}

/* Only the copy's generation shows that the home's whole disk has gone back. */
static bool is_compared(const struct step *s)
{
    return !mirror_can_examine(s->scheduler->registry, s->mirror) ||
           (s->run->knows_condition &&
            (s->run->copy.is_current || s->run->copy.generation != 0 || s->run->condition != DATA_SOUND));
}

/* It has several successors if its units have parted, and may have none, as when they have got other data. */
static void review_replaced(const struct step *s)
{
    const struct registry_move *first = next_sibling(s, NULL, MOVE_MIRRORING);
    bool is_succeeded = first != NULL && is_compared(s), has_more = false;

    for (const struct registry_move *successor = first; successor != NULL;
         successor = next_sibling(s, successor, MOVE_MIRRORING)) {
        const struct mirror_run *run = mirror_run_find(s->scheduler, successor);

        is_succeeded = is_succeeded && has_copy(run) && mirror_works(run);
        if (has_copy(run))
            has_more = has_more || may_have_more(s, successor, run->copy.empty);
        else if (s->run->condition == DATA_SOUND) /* The data may still go back before its first copy. */
            s->run->knows_condition = false;
    }
    is_succeeded = is_succeeded && !has_heir(s);
    if ((is_succeeded && s->run->condition == DATA_SOUND && !has_more) ||
        attempt_machine_is_removed(s->scheduler, s->mirror->to))
        propose_phase(s, MOVE_OBSOLETE);
    else if (first == NULL || (is_succeeded && (s->run->copy.is_current || s->run->condition != DATA_SOUND)))
        propose_phase(s, MOVE_KEPT);
    else
        mirror_run_jobs(s->scheduler, s->mirror, s->run, s->out);
}

static void note_health(struct scheduler *scheduler, const char *unit)
{
    subject_enqueue(scheduler->problems, subject_get(scheduler->problems, SUBJECT_UNIT, unit), QUEUE_NOW,
                    scheduler->now_ms);
}

static void review(struct scheduler *scheduler, const struct registry_move *mirror, struct mirror_run *run,
                   struct effects *out)
{
    const struct step s = {scheduler, mirror, run, out};
    const bool was_behind = run->is_behind, was_judged = run->is_judged, was_blocked = run->is_blocked;
    const uint64_t blocked_ms = run->blocked_ms;

    run->due_ms = scheduler->now_ms + POLL_MS;
    mirror_follow_sessions(scheduler, run);
    if (mirror->phase == MOVE_MIRRORING)
        review_mirroring(&s);
    else if (mirror->phase == MOVE_REPLACED)
        review_replaced(&s);
    else if (mirror->phase == MOVE_KEPT)
        mirror_trim_files(scheduler, mirror, run, out);
    else if (mirror->phase == MOVE_OBSOLETE && mirror_delete_files(scheduler, mirror, run, out))
        propose_phase(&s, MOVE_FORGOTTEN);
    run->is_behind = mirror_is_behind(scheduler, mirror, run);
    run->is_judged =
        scheduler_machine_state(scheduler, mirror->from) > MACHINE_SUSPECTED ||
        (mirror_works(run) && run->check_ms != 0 && scheduler->now_ms >= run->since_ms + 3 * POLL_MS);
    if (run->is_behind == was_behind && run->is_judged == was_judged && run->is_blocked == was_blocked &&
        run->blocked_ms == blocked_ms)
        return;
    for (size_t i = 0; i < mirror->group.units.count; i++)
        note_health(scheduler, mirror->group.units.items[i]);
}

static void run_done(void *data)
{
    struct mirror_run *run = data;

    strlist_done(&run->prepared);
    strlist_done(&run->unhealthy);
    move_group_done(&run->group);
    name_map_done(&run->migrations, NULL);
}

static struct mirror_run *update_run(struct scheduler *scheduler, const struct registry_move *mirror)
{
    struct mirror_run *run = mirror_run_find(scheduler, mirror);

    if (run != NULL)
        return run;
    run = mirror_run_get(scheduler, mirror);
    mirror_end_preparations(scheduler, run);
    run_done(run);
    *run = (struct mirror_run){.phase = mirror->phase,
                               .since_ms = scheduler->now_ms,
                               .was_written = true,
                               .copy.generation = streq(run->from, mirror->from) ? run->copy.generation : 0};
    memcpy(run->from, mirror->from, sizeof run->from);
    memcpy(run->to, mirror->to, sizeof run->to);
    return run;
}

static void review_wishes(struct scheduler *scheduler, struct effects *out)
{
    mirror_review_wishes(scheduler, out);
    NAME_MAP_FOREACH (struct mirror_wish, wish, &scheduler->mirrors->wishes) {
        const bool is_behind = wish->why.text[0] != '\0';

        if (is_behind != wish->is_behind)
            note_health(scheduler, name_map_name(wish));
        wish->is_behind = is_behind;
    }
}

static uint64_t all_due_ms(const struct scheduler *scheduler)
{
    const struct mirrors *mirrors = scheduler->mirrors;

    if (registry_mirrors(scheduler->registry) == NULL && name_map_count(&mirrors->runs) == 0 &&
        name_map_count(&mirrors->wishes) == 0 &&
        registry_index_count(scheduler->registry, INDEX_MIRRORED, "") == 0)
        return UINT64_MAX;
    return mirrors->reviewed_ms +
           (mirrors->version != registry_version(scheduler->registry) ? MIRRORS_BATCH_MS : POLL_MS);
}

uint64_t mirrors_deadline_ms(const struct scheduler *scheduler)
{
    return earlier_ms(all_due_ms(scheduler), scheduler->mirrors->due_ms);
}

/* Gives each mirror a run, and ends all other runs. */
static void list_runs(struct scheduler *scheduler)
{
    struct mirrors *mirrors = scheduler->mirrors;

    mirrors->count = 0;
    mirrors->listed_version = registry_version(scheduler->registry);
    for (const struct registry_move *mirror = registry_mirrors(scheduler->registry); mirror != NULL;
         mirror = mirror->next) {
        struct mirror_run *run = update_run(scheduler, mirror);

        run->is_seen = true;
        GROW(mirrors->all, mirrors->capacity, mirrors->count + 1);
        mirrors->all[mirrors->count++] = run;
    }
    NAME_MAP_FOREACH (struct mirror_run, run, &mirrors->runs)
        if (run->is_seen) {
            run->is_seen = false;
        } else {
            mirror_end_preparations(scheduler, run);
            run_done(run);
            name_map_remove(&mirrors->runs, run);
        }
}

void mirrors_review(struct scheduler *scheduler, struct effects *out)
{
    struct mirrors *mirrors = scheduler->mirrors;
    const bool reviews_all = scheduler->now_ms >= all_due_ms(scheduler);
    const struct registry_move *mirror = registry_mirrors(scheduler->registry);

    if (scheduler->now_ms < mirrors_deadline_ms(scheduler))
        return;
    if (mirrors->listed_version != registry_version(scheduler->registry))
        list_runs(scheduler);
    mirrors->due_ms = UINT64_MAX;
    for (size_t i = 0, at = 0; i < mirrors->count; i++) {
        struct mirror_run *run = mirrors->all[i];

        if (reviews_all || scheduler->now_ms >= run->due_ms) {
            for (; at < i; at++)
                mirror = mirror->next;
            review(scheduler, mirror, run, out);
        }
        mirrors->due_ms = earlier_ms(mirrors->due_ms, run->due_ms);
    }
    if (!reviews_all)
        return;
    mirrors->reviewed_ms = scheduler->now_ms;
    mirrors->version = registry_version(scheduler->registry);
    review_wishes(scheduler, out);
}

void mirrors_take_reply(struct scheduler *scheduler, uint64_t request, const char *error,
                        struct move_progress progress)
{
    for (size_t i = 0; i < scheduler->mirrors->count; i++) {
        struct mirror_run *run = scheduler->mirrors->all[i];

        if (attempt_take_reply(scheduler, &run->attempt, request, error, progress,
                               run->job == MIRROR_CHECK     ? &run->lack
                               : run->job == MIRROR_EXAMINE ? &(struct err){0}
                                                            : &run->error))
            scheduler->mirrors->due_ms = run->due_ms = 0;
    }
}

void mirrors_init(struct scheduler *scheduler)
{
    scheduler->mirrors = NEW0(struct mirrors);
    scheduler->mirrors->due_ms = UINT64_MAX;
}

void mirrors_done(struct scheduler *scheduler)
{
    name_map_done(&scheduler->mirrors->runs, run_done);
    name_map_done(&scheduler->mirrors->wishes, NULL);
    name_map_done(&scheduler->mirrors->refusals, NULL);
    free(scheduler->mirrors->all);
    free(scheduler->mirrors);
}
