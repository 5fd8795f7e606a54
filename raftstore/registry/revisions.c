/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/revisions.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/shared_texts.h"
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

bool registry_is_deferred(const struct registry_unit *unit)
{
    return registry_rollout(unit) != NULL && registry_rollout(unit)->deferred;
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

bool registry_was_rejected(const struct registry *registry, const struct registry_unit *unit)
{
    bool has_failed = false;

    if (registry->level < FEATURE_LEVEL_POINTS || unit->revision_count == 0)
        return false;
    for (size_t i = 0; i < unit->revision_count; i++) {
        if (unit->revisions[i].content != registry_newest_revision(unit)->content)
            continue;
        if (unit->revisions[i].healthy)
            return false;
        has_failed = has_failed || unit->revisions[i].state == ROLLOUT_FAILED;
    }
    return has_failed;
}

const struct registry_content *registry_wanted_content(const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(unit);

    return rollout != NULL ? rollout->content : unit->content;
}

const struct requirements *registry_wanted_requirements(const struct registry_unit *unit)
{
    return registry_requirements(unit, registry_wanted_content(unit));
}

const struct registry_unit *registry_rollout_instance(const struct registry *registry,
                                                      const struct registry_unit *unit, size_t index)
{
    const struct registry_unit *replica;

    if (!unit_name_is_template(unit->name))
        return index == 0 ? unit : NULL;
    if (index >= unit->replicas.number_count)
        return NULL;
    replica = registry_replica(registry, unit, index);
    if (replica != NULL && registry->applying)
        registry_unit_open((struct registry *)registry, (struct registry_unit *)replica);
    return replica;
}

const struct registry_unit *registry_history_owner(const struct registry *registry,
                                                   const struct registry_unit *unit)
{
    const struct registry_unit *template = registry_replica_template(registry, unit->name);

    return template != NULL ? template : unit;
}

const struct registry_content *registry_find_content(const struct registry *registry,
                                                     const struct registry_unit *unit, const char *hash)
{
    const struct registry_unit *owner;

    if (streq(unit->content->hash, hash))
        return unit->content;
    owner = registry_history_owner(registry, unit);
    for (size_t i = owner->revision_count; i-- > 0;)
        if (streq(owner->revisions[i].content->hash, hash))
            return owner->revisions[i].content;
    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy))
        if (copy->content != NULL && streq(copy->content->hash, hash))
            return copy->content;
    return NULL;
}

const struct registry_content *registry_content_on(const struct registry *registry,
                                                   const struct registry_unit *unit, const char *machine_id,
                                                   const char *hash)
{
    const struct registry_content *reported =
        hash[0] != '\0' ? registry_find_content(registry, unit, hash) : NULL;
    const struct registry_copy *copy = reported == NULL ? registry_copy_on(unit, machine_id) : NULL;

    if (reported != NULL)
        return reported;
    return copy != NULL && copy->content != NULL ? copy->content : unit->content;
}

const struct registry_revision *registry_revision_with(const struct registry *registry,
                                                       const struct registry_unit *unit,
                                                       const struct registry_content *content)
{
    const struct registry_unit *owner = registry_history_owner(registry, unit);

    for (size_t i = owner->revision_count; i-- > 0;)
        if (owner->revisions[i].content == content)
            return &owner->revisions[i];
    return NULL;
}

/* Held back and kept copies have revisions of their own. */
static bool may_lack_values(const struct registry_unit *instance, uint64_t restart)
{
    for (const struct registry_copy *copy = registry_first_copy(instance); copy != NULL;
         copy = registry_next_copy(copy))
        if (copy->content != NULL && (copy->role != COPY_CURRENT || instance->restart < restart) &&
            registry_requirements(instance, copy->content)->credentials.count > 0)
            return true;
    return false;
}

uint64_t registry_due_restart_of(const struct registry *registry, const struct registry_unit *unit,
                                 const struct registry_revision *rollout)
{
    const struct registry_unit *instance;

    if (registry->level < FEATURE_LEVEL_DUE_RESTARTS || rollout == NULL || rollout->restart == 0)
        return 0;
    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        if (instance->desired == UNIT_STATE_LAUNCHED && may_lack_values(instance, rollout->restart))
            return rollout->restart;
    return 0;
}

uint64_t registry_due_restart(const struct registry *registry, const struct registry_unit *unit)
{
    return registry_due_restart_of(registry, unit, registry_rollout(unit));
}

bool registry_is_outdated(const struct registry_revision *revision, const struct registry_unit *instance)
{
    return instance->content != revision->content ||
           (instance->desired == UNIT_STATE_LAUNCHED && instance->restart < revision->restart);
}

/* ---- changes ---- */

/* If a global unit is rolled out machine by machine: the content that the machines most likely had before. A
 * deferred revision changes no machine, so the copies that an earlier rollout has held back stay so. */
static const struct registry_content *presumed_content(const struct registry *registry,
                                                       const struct registry_unit *unit)
{
    const struct registry_revision *rollout = unit->requirements->global ? registry_rollout(unit) : NULL;

    if (rollout != NULL && rollout->deferred && registry->level >= FEATURE_LEVEL_POINTS)
        return registry_is_held_back(unit, "") ? unit->content : NULL;
    if (rollout == NULL || rollout->at_once || rollout->state == ROLLOUT_DONE)
        return NULL;
    if (rollout->back)
        return unit->content;
    if (registry_last_healthy(unit) != NULL)
        return registry_last_healthy(unit)->content;
    return unit->revision_count >= 2 ? unit->revisions[unit->revision_count - 2].content : unit->content;
}

void registry_update_copies(struct registry *registry, struct registry_unit *unit)
{
    registry_copies_update(registry, unit, presumed_content(registry, unit));
}

/* Nearly every unit has a revision, and its texts are short or empty. So they share one allocation. */
static void copy_texts(struct registry_revision *to, const char *user, const char *message,
                       const char *reason)
{
    const char *texts[] = {user, message, reason};

    shared_texts_make(texts, NULL, ARRAY_SIZE(texts));
    to->user = (char *)texts[0];
    to->message = (char *)texts[1];
    to->reason = (char *)texts[2];
}

void registry_revision_set_reason(struct registry_revision *revision, const char *reason)
{
    char *old_texts = revision->user;

    copy_texts(revision, revision->user, revision->message, reason);
    shared_texts_release(old_texts);
}

static void revision_done(struct registry *registry, struct registry_revision *revision)
{
    registry_content_put(registry, revision->content);
    shared_texts_release(revision->user);
    strlist_done(&revision->failed);
}

static void remove_revision(struct registry *registry, struct registry_unit *unit, size_t index)
{
    revision_done(registry, &unit->revisions[index]);
    memmove(&unit->revisions[index], &unit->revisions[index + 1],
            (unit->revision_count - index - 1) * sizeof *unit->revisions);
    unit->revision_count--;
}

/* Whether an instance of the unit has the content, or one of its copies does. */
static bool is_in_use(const struct registry *registry, const struct registry_unit *unit,
                      const struct registry_content *content)
{
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++) {
        if (instance->content == content)
            return true;
        for (const struct registry_copy *copy = registry_first_copy(instance); copy != NULL;
             copy = registry_next_copy(copy))
            if (copy->content == content)
                return true;
    }
    return false;
}

/* The history keeps the revision that a rollback would bring back, and a revision for each content in use. */
static bool must_keep(const struct registry *registry, const struct registry_unit *unit,
                      const struct registry_revision *revision)
{
    return revision == registry_revision_before(unit) || registry_point_needs(registry, unit, revision) ||
           (registry->level >= FEATURE_LEVEL_COPIES &&
            revision == registry_revision_with(registry, unit, revision->content) &&
            is_in_use(registry, unit, revision->content));
}

static bool is_restart(const struct registry *registry, const struct registry_unit *unit, size_t index)
{
    return registry->level >= FEATURE_LEVEL_COPIES && index > 0 && unit->revisions[index].restart > 0 &&
           unit->revisions[index].content == unit->revisions[index - 1].content;
}

static size_t count_restarts(const struct registry *registry, const struct registry_unit *unit)
{
    size_t count = 0;

    for (size_t i = 0; i < unit->revision_count; i++)
        count += is_restart(registry, unit, i);
    return count;
}

/* Restarts have a limit of their own, so that they displace no other revision. */
static void forget_restarts(struct registry *registry, struct registry_unit *unit)
{
    size_t index = 1;

    while (count_restarts(registry, unit) > REVISIONS_MAX) {
        while (!is_restart(registry, unit, index))
            index++;
        unit->revisions[index - 1].healthy |= unit->revisions[index].healthy; /* Of the same content. */
        remove_revision(registry, unit, index);
    }
}

static void forget_oldest(struct registry *registry, struct registry_unit *unit)
{
    size_t index = 0;

    forget_restarts(registry, unit);
    while (unit->revision_count - count_restarts(registry, unit) > REVISIONS_MAX &&
           index + 1 < unit->revision_count) {
        if (is_restart(registry, unit, index) || must_keep(registry, unit, &unit->revisions[index]))
            index++;
        else
            remove_revision(registry, unit, index);
    }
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

static void copy_revision(struct registry_revision *to, const struct registry_revision *what)
{
    *to = *what;
    copy_texts(to, what->user, what->message, what->reason);
    to->failed = (struct strlist){0};
    strlist_copy(&to->failed, &what->failed);
    registry_content_ref(to->content);
}

void registry_revision_prepend(struct registry *registry, struct registry_unit *unit,
                               const struct registry_revision *what)
{
    if (unit->revision_count >= REVISIONS_MAX)
        return;
    unit->revisions = xrealloc(unit->revisions, (unit->revision_count + 1) * sizeof *unit->revisions);
    memmove(&unit->revisions[1], &unit->revisions[0], unit->revision_count++ * sizeof *unit->revisions);
    copy_revision(&unit->revisions[0], what);
    strlist_add(&registry->changes.units, unit->name);
}

struct registry_revision *registry_revision_add(struct registry *registry, struct registry_unit *unit,
                                                const struct registry_revision *what)
{
    struct registry_revision *revision;

    unit->revisions = xrealloc(unit->revisions, (unit->revision_count + 1) * sizeof *unit->revisions);
    revision = &unit->revisions[unit->revision_count++];
    copy_revision(revision, what);
    if (registry_rollout(unit) != NULL)
        DL_APPEND2(registry->rollouts, unit, rollout_prev, rollout_next);
    return revision;
}

static void note_revision(struct registry *registry, enum registry_event_kind kind,
                          const struct registry_unit *unit, const char *reason)
{
    const struct registry_revision *revision = registry_newest_revision(unit);
    const char *user = registry->user ?: "";
    _cleanup_(freep) char *text =
        xasprintf("revision %u%s%s", revision->number, reason[0] != '\0' ? ": " : "", reason);

    /* The leader's own steps count for the user who has begun the rollout. */
    registry_event_add(registry,
                       &(struct registry_event){.kind = kind,
                                                .unit = unit->name,
                                                .user = (char *)user,
                                                .reason = text,
                                                .by_unit = user[0] == '\0' &&
                                                           str_has_prefix(revision->user, USER_UNIT_PREFIX)});
}

static enum registry_event_kind event_of_state(enum rollout_state state)
{
    switch (state) {
    case ROLLOUT_RUNNING: return EVENT_ROLLOUT_RESUMED;
    case ROLLOUT_PAUSED: return EVENT_ROLLOUT_PAUSED;
    case ROLLOUT_FAILED: return EVENT_ROLLOUT_FAILED;
    case ROLLOUT_REPLACED: return EVENT_ROLLOUT_REPLACED;
    default: return EVENT_ROLLOUT_DONE;
    }
}

void registry_rollout_set_state(struct registry *registry, struct registry_unit *unit,
                                enum rollout_state state, const char *reason)
{
    struct registry_revision *newest = &unit->revisions[unit->revision_count - 1];
    const bool was_open = registry_rollout(unit) != NULL;

    newest->unfinished = false;
    newest->paused_for_needs = 0;
    newest->paused_for_ports = false;
    if (newest->state != state) {
        newest->state = state;
        newest->changed_wall_ms = registry->wall_ms;
        note_revision(registry, event_of_state(state), unit, reason);
    }
    registry_revision_set_reason(newest, reason);
    strlist_done(&newest->failed);
    if (was_open && registry_rollout(unit) == NULL)
        DL_DELETE2(registry->rollouts, unit, rollout_prev, rollout_next);
    strlist_add(&registry->changes.units, unit->name);
}

void registry_rollout_start_anew(struct registry_unit *unit)
{
    if (unit->requirements->global)
        unit->revisions[unit->revision_count - 1].at_once = true;
}

void registry_rollout_leave_unfinished(struct registry *registry, struct registry_unit *unit)
{
    unit->revisions[unit->revision_count - 1].unfinished = true;
    DL_APPEND2(registry->rollouts, unit, rollout_prev, rollout_next);
}

void registry_rollout_end(struct registry *registry, struct registry_unit *unit, enum rollout_state state,
                          const char *reason)
{
    const struct registry_revision *rollout = registry_rollout(unit);

    if (rollout != NULL && rollout->state == ROLLOUT_DONE)
        registry_rollout_set_state(registry, unit, ROLLOUT_DONE, "");
    else if (rollout != NULL)
        registry_rollout_set_state(registry, unit, state, reason);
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

/* No machine tries a content again that it runs, and a rollback must bring back what has worked. */
static unsigned inherited_legacy(const struct registry *registry, const struct registry_unit *unit,
                                 const struct registry_revision *revision)
{
    const struct registry_revision *earlier = registry_revision_with(registry, unit, revision->content);

    if (earlier == NULL || earlier->legacy == 0)
        return 0;
    return revision->back || revision->content == unit->content ||
                   is_in_use(registry, unit, revision->content)
               ? earlier->legacy
               : 0;
}

/* A restart of a healthy revision has nothing to roll back to, and a new password may take two steps. */
static enum url_stage first_url_stage(const struct registry *registry, const struct registry_unit *unit,
                                      const struct registry_revision *revision)
{
    const struct registry_revision *healthy = registry_last_healthy(unit);

    if (registry->level < FEATURE_LEVEL_URL_VERDICTS || revision->state != ROLLOUT_RUNNING)
        return URLS_UNJUDGED;
    if (revision->restart > 0 && healthy != NULL && healthy->content == revision->content)
        return URLS_UNJUDGED;
    return URLS_UNNOTED;
}

void registry_revision_begin(struct registry *registry, struct registry_unit *unit,
                             const struct registry_revision *what, bool was_healthy)
{
    struct registry_revision revision = *what;

    revision.legacy |= inherited_legacy(registry, unit, what);
    if (unit->revision_count == 0 && unit->content != what->content)
        begin_history(registry, unit);
    if (registry->level >= FEATURE_LEVEL_RELEASE_RECORD && registry_rollout(unit) != NULL &&
        rollout_is_paused_by_fault(registry_rollout(unit)))
        unit->revisions[unit->revision_count - 1].ended_by_fault = true;
    registry_rollout_end(registry, unit, ROLLOUT_REPLACED, "");
    if (unit->revision_count > 0 && was_healthy && registry_newest_revision(unit)->state != ROLLOUT_REPLACED)
        unit->revisions[unit->revision_count - 1].healthy = true;
    revision.number = unit->revision_count > 0 ? registry_newest_revision(unit)->number + 1 : what->number ?: 1;
    revision.wall_ms = revision.changed_wall_ms = registry->wall_ms;
    revision.since = registry->version;
    revision.url_stage = first_url_stage(registry, unit, &revision);
    registry_revision_add(registry, unit, &revision);
    if (revision.restart == 0 || revision.content != unit->content)
        note_revision(registry, EVENT_CHANGED, unit, revision.message);
    if (revision.state == ROLLOUT_RUNNING)
        note_revision(registry, EVENT_ROLLOUT_STARTED, unit, revision.message);
    if (!revision.deferred || registry->level < FEATURE_LEVEL_POINTS || registry_is_held_back(unit, ""))
        registry_copies_hold_back(registry, unit);
    forget_oldest(registry, unit);
    strlist_add(&registry->changes.units, unit->name);
}
