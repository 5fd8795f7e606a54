/* SPDX-License-Identifier: Apache-2.0 */
/* A unit with its revisions, copies and runs as a record of a snapshot. */
#include <config.h>

#include <assert.h>
#include <errno.h>
#include <utlist.h>

#include "base/shared_texts.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/state.h"

/* The feature level from which a record leaves out the usual copy, and a revision the unit's own hash. */
#define SHORT_RECORDS_LEVEL 13u

/* A restored unit must own its texts, so they cannot be in this list. */
#define UNIT_FIELDS(F)                                                                                 \
    F(excused), F(generation), F(token), F(restart), F(stop_ms), F(leased), F(leased_since),           \
        F(placed_wall_ms), F(set), F(has_run), F(shares_ports), F(served_ports), F(lease_deferred_at), \
        F(is_arriving)
#define REVISION_FIELDS(F)                                                                                  \
    F(number), F(healthy), F(back), F(at_once), F(canary), F(unfinished), F(resumed), F(since), F(restart), \
        F(file_replicas), F(wall_ms), F(changed_wall_ms), F(user), F(message), F(reason), F(stalled_ms),    \
        F(good), F(paused_for_needs), F(legacy), F(retried), F(deferred), F(paused_for_ports),              \
        F(release_id), F(ended_by_fault), F(url_stage)
#define RUNS_FIELDS(F)                                                                           \
    F(finished_wall_ms), F(launch), F(edited_launch), F(stop), F(calendar_wall_ms), F(failures), \
        F(first_start_wall_ms)
#define TIMER_FIELDS(F) F(planned_wall_ms), F(triggered_wall_ms)

_Static_assert((int)ROLLOUT_REPLACED == (int)FLEET__ROLLOUT_STATE__ROLLOUT_STATE_REPLACED,
               "the same numbers in both enums");

/* ---- writing ---- */

static void fill_revisions(const struct registry_unit *unit, bool is_short, Fleet__SnapshotUnit *ret)
{
    ret->revisions = message_list_new(&fleet__snapshot_revision__descriptor, unit->revision_count);
    for (size_t i = 0; i < unit->revision_count; i++) {
        const struct registry_revision *revision = &unit->revisions[i];
        Fleet__SnapshotRevision *message = ret->revisions[ret->n_revisions++];

        COPY_FIELDS(REVISION_FIELDS, message, revision);
        if (!is_short || revision->content != unit->content)
            message->hash = (char *)revision->content->hash;
        message->state = (Fleet__RolloutState)revision->state;
        message->failed = revision->failed.items;
        message->n_failed = revision->failed.count;
    }
}

/* Leaves '*field' NULL if the timer has not run. */
static void fill_timer(const struct registry_timer *timer, Fleet__TimerRun *message, Fleet__TimerRun **field)
{
    fleet__timer_run__init(message);
    COPY_FIELDS(TIMER_FIELDS, message, timer);
    *field = timer->triggered_wall_ms != 0 ? message : NULL;
}

/* Whether a restore makes the unit's copies from its other fields, by registry_update_copies(). */
static bool has_only_usual_copy(const struct registry_unit *unit)
{
    const struct registry_copy *copy = registry_first_copy(unit);

    return unit->copies.count == 1 && !unit->requirements->global && unit->target[0] != '\0' &&
           copy->role == COPY_CURRENT && streq(copy->machine_id, unit->target) && copy->port_count == 0;
}

/* The numbers of the roles are the same in both enums. */
static void fill_copies(const struct registry_unit *unit, Fleet__SnapshotUnit *ret)
{
    ret->copies = message_list_new(&fleet__snapshot_copy__descriptor, unit->copies.count);
    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy)) {
        Fleet__SnapshotCopy *message = ret->copies[ret->n_copies++];

        message->machine_id = (char *)copy->machine_id;
        message->role = (Fleet__CopyRole)copy->role;
        message->hash = (char *)(copy->content != NULL ? copy->content->hash : "");
        message->generation = copy->generation;
        message->ports = copy->ports;
        message->n_ports = copy->port_count;
    }
}

/* For hosts below FEATURE_LEVEL_COPIES. At those levels, the copies have nothing that these fields lack. */
static void fill_old_copies(const struct registry_unit *unit, Fleet__SnapshotUnit *ret)
{
    ret->handover = registry_in_handover(unit);
    ret->former_targets = xcalloc(unit->copies.count, sizeof *ret->former_targets);
    ret->reached = xcalloc(unit->copies.count, sizeof *ret->reached);
    ret->reached_versions = xcalloc(unit->copies.count, sizeof *ret->reached_versions);
    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy)) {
        if (copy->role >= COPY_BEING_REPLACED) {
            ret->former_targets[ret->n_former_targets++] = (char *)copy->machine_id;
        } else if (registry_reached_copy(unit, copy->machine_id) != NULL) {
            ret->reached[ret->n_reached++] = (char *)copy->machine_id;
            ret->reached_versions[ret->n_reached_versions++] = copy->generation;
        }
    }
}

/* Frees the lists that were made for the message. Its texts are borrowed. */
static void unit_message_done(Fleet__SnapshotUnit *message)
{
    free(message->revisions);
    free(message->copies);
    free(message->former_targets);
    free(message->reached);
    free(message->reached_versions);
}

static uint8_t *pack_unit(const struct registry *registry, const struct registry_unit *unit, size_t *ret_size)
{
    _cleanup_(unit_message_done) Fleet__SnapshotUnit message = FLEET__SNAPSHOT_UNIT__INIT;
    Fleet__Run runs[RUNS_MAX], *run_list[RUNS_MAX];
    Fleet__TimerRun timer, timer_before;

    COPY_FIELDS(UNIT_FIELDS, &message, unit);
    message.has_tied_lease = unit->has_tied_lease && registry->level >= FEATURE_LEVEL_WRITERS;
    message.anchor = unit->anchor ?: message.anchor;
    message.name = unit->name;
    message.hash = (char *)unit->content->hash;
    message.desired = registry_desired_of(unit->desired);
    message.target = (char *)unit->target;
    if (registry->level < FEATURE_LEVEL_COPIES)
        fill_old_copies(unit, &message);
    else if (registry->level < SHORT_RECORDS_LEVEL || !has_only_usual_copy(unit))
        fill_copies(unit, &message);
    message.anywhere = unit->was_global;
    message.reason = unit->reason;
    message.served_urls = registry_extras(unit)->served_urls.items;
    message.n_served_urls = registry_extras(unit)->served_urls.count;
    if (unit->directory != NULL)
        message.directory = unit->directory;
    if (unit->timer != NULL) {
        message.timer_name = unit->timer;
        message.timer_rules = unit->timer_rules;
    }
    if (unit->replicas.desired != UNIT_STATE_INACTIVE)
        message.replicas_desired = registry_desired_of(unit->replicas.desired);
    message.replicas_scaled = unit->replicas.scaled;
    message.replicas = unit->replicas.count;
    message.file_replicas = unit->replicas.file;
    message.replica_numbers = unit->replicas.numbers;
    message.n_replica_numbers = unit->replicas.number_count;
    fill_revisions(unit, registry->level >= SHORT_RECORDS_LEVEL, &message);
    COPY_FIELDS(RUNS_FIELDS, &message, &unit->runs);
    for (size_t i = 0; i < unit->runs.count; i++) {
        registry_run_message(&unit->runs.items[i], &runs[i]);
        run_list[i] = &runs[i];
    }
    message.runs = run_list;
    message.n_runs = unit->runs.count;
    message.run_count = unit->runs.all;
    assert(unit->runs.finished < RUN_RESULT_COUNT);
    message.finished = (Fleet__RunResult)unit->runs.finished;
    fill_timer(&registry_extras(unit)->timer, &timer, &message.timer);
    fill_timer(&registry_extras(unit)->timer_before, &timer_before, &message.timer_before);
    return registry_pack_record(RECORD_KIND(UNIT), &message.base, ret_size);
}

void registry_close_units(struct registry *registry)
{
    while (registry->opened != NULL) {
        struct registry_unit *unit = registry->opened;
        size_t size;
        _cleanup_(freep) uint8_t *record = pack_unit(registry, unit, &size);

        DL_DELETE2(registry->opened, unit, opened_prev, opened_next);
        unit->opened_prev = NULL;
        unit_records_set(registry->unit_records, unit->record_slot, record, size);
    }
}

const char *registry_find_outdated(struct registry *registry)
{
    for (struct registry_unit *unit = registry->units; unit != NULL; unit = unit->hh.next) {
        const size_t count = unit->listings.count, bytes = count * sizeof(struct registry_list *);
        _cleanup_(freep) void *lists = count > 0 ? xmemdup(unit->listings.items, bytes) : NULL;
        size_t size;
        _cleanup_(freep) uint8_t *record = pack_unit(registry, unit, &size);
        const struct unit_record *kept = unit_records_get(registry->unit_records, unit->record_slot);

        registry_index_update(registry, unit);
        if (kept == NULL || lists == NULL || unit->listings.count != count ||
            memcmp(lists, unit->listings.items, bytes) != 0 || size != kept->size ||
            memcmp(record, kept->bytes, size) != 0)
            return unit->name;
    }
    return NULL;
}

/* ---- restoring ---- */

/* Only the newest revision may have a rollout that is running or paused. */
static int restore_revision(struct registry *registry, struct registry_unit *unit,
                            const Fleet__SnapshotRevision *message, struct err *err)
{
    const struct registry_revision *before = registry_newest_revision(unit);
    struct registry_revision revision = {.failed = {.items = message->failed, .count = message->n_failed}};
    const char *hash = message->hash[0] != '\0' ? message->hash : unit->content->hash;
    struct registry_content *content;

    HASH_FIND_STR(registry->contents, hash, content);
    if (content == NULL || message->number == 0 ||
        (unit->revision_count >= REVISIONS_MAX && registry->level < FEATURE_LEVEL_COPIES) ||
        registry_rollout(unit) != NULL || (before != NULL && before->number >= message->number))
        return err_set(err, -EBADMSG, "the snapshot has an invalid history of unit %s", unit->name);
    COPY_FIELDS(REVISION_FIELDS, &revision, message);
    revision.content = content;
    if ((unsigned)message->state < ROLLOUT_STATE_COUNT)
        revision.state = (enum rollout_state)message->state;
    registry_revision_add(registry, unit, &revision);
    return 0;
}

static int restore_runs(struct registry_unit *unit, const Fleet__SnapshotUnit *message, struct err *err)
{
    struct registry_runs *runs = &unit->runs;

    for (size_t i = 0; i < message->n_runs; i++) {
        const struct registry_run run = registry_run_from(message->runs[i]);

        if (runs->count == RUNS_MAX || run.number <= runs->all || run.number > message->run_count)
            return err_set(err, -EBADMSG, "the snapshot has invalid runs of unit %s", unit->name);
        registry_run_add(runs, &run);
    }
    runs->all = message->run_count;
    runs->finished = registry_run_result_of(message->finished);
    COPY_FIELDS(RUNS_FIELDS, runs, message);
    if (message->timer != NULL)
        COPY_FIELDS(TIMER_FIELDS, &registry_change_extras(unit)->timer, message->timer);
    if (message->timer_before != NULL)
        COPY_FIELDS(TIMER_FIELDS, &registry_change_extras(unit)->timer_before, message->timer_before);
    return 0;
}

static int restore_copy(struct registry *registry, struct registry_unit *unit,
                        const Fleet__SnapshotCopy *message, struct err *err)
{
    const enum copy_role role = (enum copy_role)message->role;
    const bool may_run = role <= COPY_BEING_REPLACED, is_previous = role >= COPY_BEING_REPLACED;
    const struct registry_copy *copy;
    struct registry_content *content;

    HASH_FIND_STR(registry->contents, message->hash, content);
    if ((unsigned)role >= COPY_ROLE_COUNT || strlen(message->machine_id) >= MACHINE_ID_SIZE ||
        (content == NULL ? !is_previous || message->hash[0] != '\0' : !may_run) ||
        (is_previous && streq(message->machine_id, unit->target)))
        return err_set(err, -EBADMSG, "the snapshot has an invalid copy of unit %s", unit->name);
    copy = registry_copy_add(unit, message->machine_id, role);
    registry_copy_set(registry, copy, role, content, message->generation);
    registry_copy_set_ports(copy, message->ports, message->n_ports);
    return 0;
}

/* From a snapshot below FEATURE_LEVEL_COPIES. */
static void restore_old_copies(struct registry *registry, struct registry_unit *unit,
                               const Fleet__SnapshotUnit *message)
{
    for (size_t i = 0; i < message->n_former_targets; i++)
        registry_copy_add(unit, message->former_targets[i],
                          message->handover ? COPY_BEING_REPLACED : COPY_STOPPING);
    for (size_t i = 0; i < message->n_reached && i < message->n_reached_versions; i++)
        registry_copies_reach(registry, unit, message->reached[i], message->reached_versions[i]);
}

int registry_restore_unit(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    const Fleet__SnapshotUnit *message = record->unit;
    struct registry_content *content;
    struct registry_unit *unit;
    int r = 0;

    HASH_FIND_STR(registry->contents, message->hash, content);
    if (content == NULL || registry_unit(registry, message->name) != NULL ||
        strlen(message->target) >= MACHINE_ID_SIZE)
        return err_set(err, -EBADMSG,
                       "unit %s of the snapshot is invalid: its unit file is missing or damaged",
                       message->name);
    content->references++;
    unit = registry_unit_add(registry, message->name, content);
    if (message->timer_name[0] != '\0')
        registry_unit_set_timer(registry, unit->name, message->timer_name, message->timer_rules);
    COPY_FIELDS(UNIT_FIELDS, unit, message);
    unit->desired = registry_state_of(message->desired);
    strcpy(unit->target, message->target);
    unit->was_global = message->anywhere;
    if (message->has_tied_lease)
        registry_unit_set_tied_lease(registry, unit->name, true);
    if (message->anchor[0] != '\0')
        unit->anchor = xstrdup(message->anchor);
    unit->replicas.desired = registry_state_of(message->replicas_desired);
    unit->replicas.scaled = message->replicas_scaled;
    unit->replicas.count = message->replicas;
    unit->replicas.file = message->file_replicas;
    for (size_t i = 0; i < message->n_replica_numbers; i++)
        registry_replicas_add_number(&unit->replicas, message->replica_numbers[i]);
    for (size_t i = 0; i < message->n_served_urls; i++)
        strlist_add(&registry_change_extras(unit)->served_urls, message->served_urls[i]);
    shared_text_set(&unit->reason, message->reason);
    if (message->directory[0] != '\0')
        registry_set_string(&unit->directory, message->directory);
    for (size_t i = 0; i < message->n_revisions && r == 0; i++)
        r = restore_revision(registry, unit, message->revisions[i], err);
    for (size_t i = 0; i < message->n_copies && r == 0; i++)
        r = restore_copy(registry, unit, message->copies[i], err);
    registry_update_copies(registry, unit);
    restore_old_copies(registry, unit, message);
    return r < 0 ? r : restore_runs(unit, message, err);
}
