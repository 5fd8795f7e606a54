/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/releases/verdict.h"

#include "base/cleanup.h"
#include "raftstore/registry/successors.h"
#include "units/name.h"

const char *release_verdict_to_string(enum release_verdict verdict)
{
    static const char *const words[VERDICT_COUNT] = {
        [VERDICT_UNKNOWN] = "unknown",         [VERDICT_DONE] = "done",     [VERDICT_REPLACED] = "replaced",
        [VERDICT_RUNNING] = "running",         [VERDICT_PAUSED] = "paused", [VERDICT_FAILED] = "failed",
        [VERDICT_ROLLED_BACK] = "rolled-back",
    };

    return words[verdict];
}

bool release_was_rolled_back(const struct registry_unit *unit, const struct registry_revision *revision)
{
    const struct registry_revision *last = revision_last_alike(unit, revision);

    return last != registry_newest_revision(unit) && last[1].number == last->number + 1 &&
           revision_is_automatic_rollback(&last[1]);
}

bool release_took_along(const struct registry_unit *unit, const struct registry_revision *revision)
{
    const char *name = revision->failed.count > 0 ? revision->failed.items[revision->failed.count - 1] : NULL;
    _cleanup_(freep) char *template = NULL;

    if (name == NULL || unit_name_check_stored(name, NULL) < 0) /* A global unit lists machines. */
        return false;
    template = unit_name_template(name);
    return !streq(name, unit->name) && !streq(template ?: "", unit->name);
}

static enum release_verdict judge_rollout(const struct registry_release *release,
                                          const struct registry_revision *revision)
{
    /* Before the record, nothing has noted whether a replaced rollout had failed. */
    if (revision->state == ROLLOUT_REPLACED && release->version == 0)
        return VERDICT_REPLACED;
    if (revision_has_failed(revision))
        return VERDICT_FAILED;
    switch (revision->state) {
    case ROLLOUT_RUNNING: return VERDICT_RUNNING;
    case ROLLOUT_PAUSED: return VERDICT_PAUSED;
    case ROLLOUT_REPLACED: return VERDICT_REPLACED;
    default: return VERDICT_DONE;
    }
}

/* The unit whose history has the entry's revision: the entry's own, or else its successor. NULL: none has. */
static const struct registry_unit *find_keeper(const struct registry *registry,
                                               const struct registry_release *release,
                                               const struct release_unit *entry)
{
    _cleanup_(freep) char *name = NULL;
    const struct registry_unit *successor;
    const struct registry_revision *revision;

    if (release_revision(registry, release, entry) != NULL)
        return registry_unit(registry, name_map_name(entry));
    name = successor_other_name(name_map_name(entry));
    successor = name != NULL ? registry_unit(registry, name) : NULL;
    revision = successor != NULL ? registry_revision(successor, entry->revision) : NULL;
    return revision != NULL && revision->release_id == release->id ? successor : NULL;
}

static bool was_taken_along(const struct registry *registry, const struct registry_release *release,
                            const struct release_unit *entry)
{
    const struct registry_unit *unit = find_keeper(registry, release, entry);

    return unit != NULL &&
           release_took_along(unit, revision_last_alike(unit, registry_revision(unit, entry->revision)));
}

static struct release_outcome judge_unit(const struct registry *registry,
                                         const struct registry_release *release,
                                         const struct release_unit *entry)
{
    const struct registry_unit *unit = find_keeper(registry, release, entry);
    const struct registry_revision *revision, *last;

    if (entry->revision == 0)
        return (struct release_outcome){VERDICT_DONE, name_map_name(entry), ""};
    if (unit == NULL)
        return (struct release_outcome){VERDICT_UNKNOWN, NULL, ""};
    revision = registry_revision(unit, entry->revision);
    last = revision_last_alike(unit, revision);
    if (release_was_rolled_back(unit, revision))
        return (struct release_outcome){VERDICT_ROLLED_BACK, unit->name, last->reason};
    /* A job has no rollout. */
    if (last == registry_newest_revision(unit) && unit->runs.finished == RUN_FAILED)
        return (struct release_outcome){VERDICT_FAILED, unit->name, "the job has failed"};
    /* A restart takes over the rollout that it replaces. */
    while (revision < last && revision->state == ROLLOUT_REPLACED)
        revision++;
    return (struct release_outcome){judge_rollout(release, revision), unit->name, revision->reason};
}

struct release_outcome release_judge(const struct registry *registry, const struct registry_release *release)
{
    const struct release_outcome unknown = {VERDICT_UNKNOWN, NULL, ""};
    struct release_outcome worst = unknown;
    bool is_complete = true, is_bystander = false;

    NAME_MAP_FOREACH (struct release_unit, entry, &release->units) {
        const struct release_outcome outcome = judge_unit(registry, release, entry);

        is_complete = is_complete && outcome.verdict != VERDICT_UNKNOWN;
        if (outcome.verdict > worst.verdict || (outcome.verdict == worst.verdict && is_bystander)) {
            worst = outcome;
            is_bystander = was_taken_along(registry, release, entry);
        }
    }
    /* The forgotten revision may be the one that has failed. */
    return worst.verdict == VERDICT_DONE && !is_complete ? unknown : worst;
}

const struct registry_release *release_in_effect(const struct release_list *list, unsigned number)
{
    const struct registry_release *release = release_list_find(list, number);

    while (release != NULL && release->kind == RELEASE_UNDO)
        release = release_list_find(list, release->returns_to);
    return release;
}

unsigned release_restored_by(const struct registry *registry, const struct release_list *list,
                             unsigned undoes, unsigned returns_to)
{
    const struct registry_release *release;

    while (undoes != 0 && (release = release_list_find(list, returns_to)) != NULL && release > list->items &&
           release_judge(registry, release).verdict == VERDICT_ROLLED_BACK)
        returns_to--;
    return returns_to;
}

/* Whether the leader's rollback of the release has left nothing for this later one. */
static bool was_back_before(const struct registry *registry, const struct registry_release *release,
                            const struct registry_release *rollback)
{
    if (rollback->undoes == release->number ||
        release_judge(registry, release).verdict != VERDICT_ROLLED_BACK)
        return false;
    NAME_MAP_FOREACH (struct release_unit, entry, &release->units)
        if (name_map_get(&rollback->units, name_map_name(entry)) != NULL &&
            judge_unit(registry, release, entry).verdict != VERDICT_ROLLED_BACK)
            return false;
    return true;
}

const struct registry_release *release_undone_by(const struct registry *registry,
                                                 const struct release_list *list,
                                                 const struct registry_release *release)
{
    const struct registry_release *newest = release_list_newest(list),
                                  *kept = release_in_effect(list, newest->number);

    while (kept != NULL && kept > release)
        kept = release_in_effect(list, kept->number - 1);
    if (kept == release || release->kind == RELEASE_UNDO)
        return NULL;
    for (const struct registry_release *later = release + 1; later <= newest; later++)
        if (later->kind == RELEASE_UNDO && later->returns_to < release->number)
            return was_back_before(registry, release, later) ? NULL : later;
    return NULL;
}
