/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/releases/undo.h"

#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/releases/verdict.h"
#include "raftstore/registry/replicas.h"

/* What the releases that are undone have done to one unit. */
struct unit_past {
    const struct registry_release *release; /* The first of them that has changed it. */
    const struct release_unit *first, *last;
    bool was_added;
    bool has_succeeded; /* It was added in place of its other form. */
};

void undo_done(struct undo *undo)
{
    free(undo->units);
    *undo = (struct undo){0};
}

size_t undo_count(const struct undo *undo, enum undo_fate fate)
{
    size_t count = 0;

    for (size_t i = 0; i < undo->count; i++)
        count += undo->units[i].fate == fate;
    return count;
}

/* ---- one unit ---- */

/* Whether the revision's unit file has come again, has failed, and was not healthy in any of these times. */
static bool has_failed_since(const struct registry_unit *unit, const struct registry_revision *revision)
{
    bool has_failed = false;

    for (const struct registry_revision *later = registry_newest_revision(unit); later > revision; later--) {
        if (later->content != revision->content)
            continue;
        if (later->healthy)
            return false;
        has_failed = has_failed || revision_has_failed(later);
    }
    return has_failed;
}

/* A unit file and its restarts are judged together. Returns the revision that brings the file back; NULL: the
 * file has failed, and was never healthy. */
static const struct registry_revision *find_usable(const struct registry_unit *unit,
                                                   const struct registry_revision *first)
{
    const struct registry_revision *last = revision_last_alike(unit, first);
    bool has_failed = has_failed_since(unit, last);

    for (const struct registry_revision *revision = first; revision <= last; revision++) {
        if (revision->healthy)
            return revision;
        has_failed = has_failed || revision_has_failed(revision);
    }
    return has_failed ? NULL : first;
}

/* 'previous' if it is usable, or else the last healthy revision before it; NULL: the history lacks that. A
 * gap may have had a healthy one, unless no later revision was healthy at all. */
static const struct registry_revision *find_way_back(const struct registry_unit *unit,
                                                     const struct registry_revision *previous)
{
    const struct registry_revision *usable = find_usable(unit, previous);
    bool has_gap = false;

    if (usable != NULL)
        return usable;
    for (const struct registry_revision *at = previous; at > unit->revisions; at--) {
        has_gap = has_gap || at[-1].number + 1 != at->number;
        if (at[-1].healthy)
            return has_gap && &at[-1] != registry_last_healthy(unit) ? NULL : &at[-1];
    }
    return NULL;
}

/* A service that a timer or a socket starts is only loaded, so another unit file does not run it. */
static bool would_run_again(const struct registry_unit *unit, const struct registry_content *content)
{
    const struct job_rules *job = &registry_requirements(unit, content)->job;

    if (job->run_once)
        return registry_wanted_state(unit) != UNIT_STATE_LOADED;
    return job->ends && !job->remains && registry_wanted_state(unit) == UNIT_STATE_LAUNCHED;
}

static bool was_created_anew(const struct registry_unit *unit, const struct unit_past *past)
{
    const struct registry_revision *revision = registry_revision(unit, past->first->revision);

    if (past->first->revision == 0 || past->last->revision == 0 || unit->revision_count == 0)
        return true;
    if (revision != NULL)
        return revision->release_id != past->release->id;
    return registry_newest_revision(unit)->number < past->first->revision;
}

/* Whether only releases that have returned to their restore point had the unit, up to this revision. */
static bool was_only_rejected(const struct registry_unit *unit, const struct registry_revision *previous)
{
    bool is_rejected = false;

    if (previous->number != (unsigned)(previous - unit->revisions) + 1)
        return false;
    for (const struct registry_revision *at = unit->revisions; at <= previous; at++) {
        if (at->healthy)
            return false;
        is_rejected = is_rejected || (at->state == ROLLOUT_FAILED && at->content == previous->content);
    }
    return is_rejected;
}

/* For a unit that has been in the application all the time. Sets 'to' and 'skips'. */
static enum undo_fate choose_revision(const struct registry *registry, const struct registry_unit *unit,
                                      struct undo_unit *choice)
{
    const struct registry_revision *previous = registry_revision(unit, choice->previous),
                                   *to = previous != NULL ? find_way_back(unit, previous) : NULL;

    if (to != NULL && to->content == registry_wanted_content(unit))
        return UNDO_UNCHANGED;
    if (would_run_again(unit, registry_wanted_content(unit)))
        return UNDO_JOB;
    if (previous == NULL)
        return UNDO_FORGOTTEN;
    if (was_only_rejected(unit, previous))
        return UNDO_ADDED;
    if (to == NULL)
        return UNDO_ALL_FAILED;
    choice->misfit = registry_find_misfit(registry, unit, to->content);
    if (choice->misfit != MISFIT_NONE)
        return UNDO_MISFIT;
    if (would_run_again(unit, to->content))
        return UNDO_JOB;
    choice->from = registry_newest_revision(unit)->number;
    choice->to = to->number;
    choice->skips = to < previous;
    return UNDO_GOES_BACK;
}

/* 'is_single': only one release is undone, so the leader's rollback of it has left nothing to do. */
static struct undo_unit decide(const struct registry *registry, const struct unit_past *past, bool is_single)
{
    const struct registry_unit *unit = registry_unit(registry, name_map_name(past->first));
    const struct registry_revision *revision = release_revision(registry, past->release, past->first);
    struct undo_unit choice = {.name = name_map_name(past->first),
                               .release = past->release->number,
                               .previous = past->first->previous};

    if (unit == NULL || unit->set != past->release->set)
        choice.fate = past->last->revision == 0 ? UNDO_REMOVED : UNDO_GONE;
    else if (past->has_succeeded)
        choice = (struct undo_unit){
            .name = choice.name, .fate = UNDO_MISFIT, .release = choice.release, .misfit = MISFIT_REPLICAS};
    else if (past->was_added)
        choice.fate = UNDO_ADDED;
    else if (was_created_anew(unit, past))
        choice.fate = UNDO_GONE;
    else if (is_single && revision != NULL && release_was_rolled_back(unit, revision))
        choice.fate = UNDO_ROLLED_BACK;
    else
        choice.fate = choose_revision(registry, unit, &choice);
    return choice;
}

static bool is_addition(const struct release_unit *entry)
{
    return entry->revision != 0 && entry->previous == 0;
}

/* Only a successor begins with a later revision than the first. */
static bool is_succession(const struct release_unit *entry)
{
    return is_addition(entry) && entry->revision > 1;
}

struct undo_unit undo_unit_of(const struct registry *registry, const struct registry_release *release,
                              const struct release_unit *entry)
{
    return decide(registry,
                  &(struct unit_past){release, entry, entry, is_addition(entry), is_succession(entry)}, true);
}

bool undo_is_refused(const struct registry *registry, const struct registry_release *release)
{
    NAME_MAP_FOREACH (struct release_unit, entry, &release->units) {
        const enum undo_fate fate = undo_unit_of(registry, release, entry).fate;

        if (fate == UNDO_MISFIT || fate == UNDO_FORGOTTEN || fate == UNDO_ALL_FAILED)
            return true;
    }
    return false;
}

const struct registry_revision *undo_way_back(const struct registry *registry,
                                              const struct registry_unit *unit)
{
    const struct registry_release *release;
    const struct release_list *list;
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(unit->set, id);
    list = registry_releases(registry, id);
    if (list == NULL)
        return NULL;
    for (unsigned number = release_list_newest(list)->number;
         (release = release_in_effect(list, number)) != NULL; number = release->number - 1) {
        const struct release_unit *entry = name_map_get(&release->units, unit->name);
        struct undo_unit choice;

        if (entry == NULL)
            continue;
        choice = undo_unit_of(registry, release, entry);
        if (choice.fate == UNDO_GOES_BACK)
            return registry_revision(unit, choice.to);
    }
    return NULL;
}

/* ---- the application ---- */

/* Sets the units of an undo that has its numbers. */
static void decide_all(const struct registry *registry, const struct release_list *list, struct undo *undo)
{
    const unsigned last = undo->undoes ?: undo->newest;
    struct name_map pasts = {0};

    for (size_t i = 0; i < list->count; i++) {
        const struct registry_release *release = &list->items[i];

        if (release->number <= undo->returns_to || release->number > last)
            continue;
        NAME_MAP_FOREACH (struct release_unit, entry, &release->units) {
            struct unit_past *past = NAME_MAP_ENSURE(&pasts, name_map_name(entry), struct unit_past);

            if (past->first == NULL)
                *past = (struct unit_past){.release = release, .first = entry};
            past->last = entry;
            past->was_added = past->was_added || is_addition(entry);
            past->has_succeeded = past->has_succeeded || is_succession(entry);
        }
    }
    undo->units = xrealloc(undo->units, (name_map_count(&pasts) + 1) * sizeof *undo->units);
    undo->count = 0;
    NAME_MAP_FOREACH (struct unit_past, past, &pasts)
        if (past->first->previous != 0 || past->last->revision != 0) /* Otherwise it has come and gone. */
            undo->units[undo->count++] = decide(registry, past, undo->undoes != 0);
    name_map_done(&pasts, NULL);
}

/* Whether the units are back already, so that a second rollback must go further. */
static bool has_no_effect(const struct undo *undo)
{
    if (undo_count(undo, UNDO_FORGOTTEN) > 0 || undo_count(undo, UNDO_ALL_FAILED) > 0)
        return false;
    return undo_count(undo, UNDO_GOES_BACK) == 0 &&
           undo_count(undo, UNDO_ROLLED_BACK) + undo_count(undo, UNDO_UNCHANGED) > 0;
}

static int choose_newest(const struct registry *registry, const struct release_list *list, struct undo *undo,
                         struct err *err)
{
    undo->returns_to = undo->newest;
    do {
        const struct registry_release *release = release_in_effect(list, undo->returns_to);

        if (release == NULL)
            return err_set(err, -EINVAL,
                           "all releases that the cluster remembers are undone already: apply the earlier "
                           "files instead");
        undo->undoes = release->number;
        undo->returns_to = release->number - 1;
        decide_all(registry, list, undo);
    } while (undo->undoes != undo->newest && has_no_effect(undo));
    return 0;
}

int undo_choose(const struct registry *registry, const struct release_list *list, unsigned returns_to,
                struct undo *ret, struct err *err)
{
    *ret = (struct undo){.newest = release_list_newest(list)->number, .returns_to = returns_to};
    if (returns_to == 0)
        return choose_newest(registry, list, ret, err);
    if (release_list_find(list, returns_to) == NULL)
        return err_set(err, -EINVAL, "there is no release %u: the cluster remembers the releases %u to %u",
                       returns_to, list->items[0].number, ret->newest);
    decide_all(registry, list, ret);
    return 0;
}

/* Whether the user has asked for a release, and would get the unit's file from before it. */
static bool skips_wanted_release(const struct registry *registry, const struct release_list *list,
                                 const struct undo *undo, const struct undo_unit *choice)
{
    const struct registry_unit *unit = registry_unit(registry, choice->name);
    const struct registry_revision *previous;

    if (undo->undoes != 0 || (choice->fate != UNDO_GOES_BACK && choice->fate != UNDO_UNCHANGED))
        return false;
    previous = registry_revision(unit, choice->previous);
    return find_usable(unit, previous) == NULL &&
           registry_release_of(registry, unit, previous) == release_list_find(list, undo->returns_to);
}

int undo_check(const struct registry *registry, const struct release_list *list, const struct undo *undo,
               struct err *err)
{
    for (const struct undo_unit *choice = undo->units; choice < undo->units + undo->count; choice++) {
        if (choice->fate == UNDO_FORGOTTEN)
            return err_set(err, -ESTALE,
                           "unit %s had revision %u before release %u, and its history no longer has that: "
                           "apply the earlier files instead",
                           choice->name, choice->previous, choice->release);
        if (choice->fate == UNDO_ALL_FAILED)
            return err_set(err, -ESTALE,
                           "unit %s had revision %u before release %u, which was never healthy, and its "
                           "history lacks the last healthy one before that: apply files that work instead",
                           choice->name, choice->previous, choice->release);
        if (skips_wanted_release(registry, list, undo, choice))
            return err_set(err, -ESTALE,
                           "revision %u of unit %s, which came with release %u, was never healthy: choose "
                           "another release",
                           choice->previous, choice->name, undo->returns_to);
    }
    return 0;
}

int undo_check_whole(const struct undo *undo, bool is_forced, struct err *err)
{
    const bool has_rest = undo_count(undo, UNDO_GOES_BACK) > 0;

    if (is_forced && has_rest)
        return 0;
    for (const struct undo_unit *choice = undo->units; choice < undo->units + undo->count; choice++)
        if (choice->fate == UNDO_MISFIT)
            return err_set(err, -ESTALE,
                           "unit %s cannot go back, because its earlier unit file is %s: apply the earlier "
                           "Compose file instead%s",
                           choice->name, misfit_text(choice->misfit),
                           has_rest ? ", or use --force to roll back only the other units" : "");
    return 0;
}

void undo_recall(const struct registry *registry, const struct release_list *list,
                 const struct registry_release *rollback, struct undo *ret)
{
    *ret = (struct undo){
        .newest = rollback->number - 1, .undoes = rollback->undoes, .returns_to = rollback->returns_to};
    decide_all(registry, list, ret);
    for (struct undo_unit *choice = ret->units; choice < ret->units + ret->count; choice++) {
        const struct release_unit *entry = name_map_get(&rollback->units, choice->name);
        const struct registry_unit *unit = registry_unit(registry, choice->name);
        const struct registry_revision *previous =
                                           unit != NULL ? registry_revision(unit, choice->previous) : NULL,
                                       *to = previous != NULL ? find_way_back(unit, previous) : NULL;

        if (entry == NULL) {
            /* A later release may have changed a unit that the rollback has left. */
            if (choice->fate == UNDO_GOES_BACK || choice->fate >= UNDO_FORGOTTEN)
                choice->fate = UNDO_UNCHANGED;
            continue;
        }
        choice->fate = UNDO_GOES_BACK;
        choice->revision = entry->revision;
        choice->from = entry->revision - 1;
        choice->to = to != NULL ? to->number : choice->previous;
        choice->skips = choice->to < choice->previous;
    }
}
