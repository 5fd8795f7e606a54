/* SPDX-License-Identifier: Apache-2.0 */
/* Makes releases of what a command has changed. A unit joins its application after it has got its revision,
 * so the changes are collected, and recorded at the command's end. */
#include <config.h>

#include <errno.h>

#include "base/name_set.h"
#include "raftstore/registry/releases/store.h"
#include "raftstore/registry/state.h"

struct changed_unit {
    struct release_unit entry;
    uint64_t former_set; /* Of a removed unit. */
};

/* A unit of this application was destroyed, or has joined another one. */
struct left_application {
    uint64_t heir; /* That other one; 0: there is none. */
};

/* What a command says about its release. */
struct origin {
    const char *user, *message;
    Fleet__ReleaseNote note;
};

/* ---- while a command is applied ---- */

/* A second change of a unit in one command keeps the revision before the first. */
static struct changed_unit *note_change(struct registry *registry, const char *name,
                                        struct release_unit change)
{
    const bool is_first = name_map_get(&registry->releases.changed, name) == NULL;
    struct changed_unit *changed = NAME_MAP_ENSURE(&registry->releases.changed, name, struct changed_unit);

    changed->entry.revision = change.revision;
    if (is_first || change.previous == 0)
        changed->entry.previous = change.previous;
    return changed;
}

void registry_releases_note_revision(struct registry *registry, const struct registry_unit *unit,
                                     bool is_added)
{
    const struct registry_revision *newest = registry_newest_revision(unit);
    const bool has_new_file = is_added || (unit->revision_count > 1 && newest[-1].content != newest->content);

    if (registry->level < FEATURE_LEVEL_RELEASE_RECORD || !has_new_file ||
        revision_is_automatic_rollback(newest))
        return;
    note_change(registry, unit->name,
                (struct release_unit){newest->number, is_added ? 0 : release_previous(unit, newest)});
}

void registry_releases_note_removal(struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_revision *newest = registry_newest_revision(unit);

    if (registry->level >= FEATURE_LEVEL_RELEASE_RECORD && newest != NULL)
        note_change(registry, unit->name, (struct release_unit){0, newest->number})->former_set = unit->set;
}

void registry_releases_note_leave(struct registry *registry, const struct registry_unit *unit, uint64_t to)
{
    struct left_application *left;
    char id[REGISTRY_SET_KEY_SIZE];

    if (unit->set == 0)
        return;
    registry_set_key(unit->set, id);
    left = NAME_MAP_ENSURE(&registry->releases.left, id, struct left_application);
    left->heir = left->heir ?: to;
}

int registry_releases_check_undo(struct registry *registry, const Fleet__ReleaseNote *note)
{
    const struct release_list *list;
    const struct registry_release *newest;
    char id[REGISTRY_SET_KEY_SIZE];

    if (note == NULL || note->kind != FLEET__RELEASE_KIND__RELEASE_KIND_UNDO)
        return 0;
    registry_set_key(note->set, id);
    list = registry_releases(registry, id);
    if (list == NULL)
        return registry_refuse(registry, -ENOENT, "%s", "the application does not exist any more");
    newest = release_list_newest(list);
    if (newest->version != note->if_version)
        return registry_refuse(registry, -ESTALE, "release %u by %s has arrived meanwhile", newest->number,
                               newest->user);
    if (note->returns_to >= newest->number || note->undoes > newest->number)
        return registry_refuse(registry, -EINVAL, "%s", "the application has no such release");
    return 0;
}

/* ---- at its end ---- */

/* Only a user's return makes a release. */
static void describe_return(const struct registry *registry, const struct registry_point *point,
                            struct origin *origin)
{
    const struct release_list *list;
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(point->set, id);
    list = registry_releases(registry, id);
    origin->user = point->user;
    origin->message = point->outcome == POINT_ABORTED ? "" : "with its data";
    origin->note.kind = FLEET__RELEASE_KIND__RELEASE_KIND_UNDO;
    origin->note.set = point->set;
    origin->note.returns_to = point_earlier_release(registry, point);
    origin->note.undoes =
        list != NULL && release_list_newest(list)->number == point->release ? point->release : 0;
}

static struct origin origin_of(const struct registry *registry, const Fleet__Command *command)
{
    struct origin origin = {.user = "", .message = "", .note = FLEET__RELEASE_NOTE__INIT};
    const Fleet__ReleaseNote *note = NULL;

    if (command->body_case == FLEET__COMMAND__BODY_CHANGE_UNITS) {
        origin.user = command->change_units->user;
        origin.message = command->change_units->message;
        note = command->change_units->release;
    } else if (command->body_case == FLEET__COMMAND__BODY_CHANGE_ROLLOUTS) {
        origin.user = command->change_rollouts->user;
        origin.message = command->change_rollouts->message;
        origin.note.kind = FLEET__RELEASE_KIND__RELEASE_KIND_ROLLBACK;
        note = command->change_rollouts->release;
    } else if (command->body_case == FLEET__COMMAND__BODY_CHANGE_POINT) {
        describe_return(registry, registry_point(registry, command->change_point->id), &origin);
    }
    if (note != NULL)
        origin.note = *note;
    return origin;
}

/* Only the application of a return, or that registry_releases_check_undo() has checked, gets the numbers of
 * an undo. */
static Fleet__ReleaseNote note_for(const Fleet__Command *command, const struct origin *origin, uint64_t set)
{
    Fleet__ReleaseNote note = origin->note;
    const bool is_undo = note.kind == FLEET__RELEASE_KIND__RELEASE_KIND_UNDO;

    if (is_undo && command->body_case != FLEET__COMMAND__BODY_CHANGE_UNITS && note.set == set)
        return note;
    if (is_undo)
        note.kind = FLEET__RELEASE_KIND__RELEASE_KIND_ROLLBACK;
    note.returns_to = note.undoes = 0;
    return note;
}

/* Whether the command is a further request of the client that has made the release. After another release it
 * begins a new one, so that the order of the releases is that of the revisions. */
static bool continues(const struct registry *registry, const struct registry_release *release,
                      const struct origin *origin)
{
    if (release->kind == RELEASE_UNDO || (int)release->kind != (int)origin->note.kind)
        return false;
    if (name_map_count(&release->units) >= level_units_max(registry->level))
        return false;
    if (origin->note.source_id[0] == '\0' || !streq(origin->note.source_id, release->source_id))
        return false;
    if (!streq(origin->user, release->user) || !streq(origin->note.tag, release->tag))
        return false;
    /* One command changes a unit once. Otherwise a client could hide a release in an earlier one. */
    NAME_MAP_FOREACH (struct changed_unit, changed, &registry->releases.changed)
        if (name_map_get(&release->units, name_map_name(changed)) != NULL)
            return false;
    return true;
}

static struct registry_release *open_release(struct registry *registry, const Fleet__Command *command,
                                             uint64_t set, struct name_set *opened)
{
    const struct origin origin = origin_of(registry, command);
    const Fleet__ReleaseNote note = note_for(command, &origin, set);
    const struct release_list *list;
    struct registry_release *release;
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(set, id);
    list = registry_releases(registry, id);
    release = list != NULL ? &list->items[list->count - 1] : NULL;
    if (name_set_add(opened, id) && (release == NULL || !continues(registry, release, &origin))) {
        release = releases_append(registry, set, origin.user, origin.message, &note);
        release->id = registry->version;
        release->wall_ms = registry->wall_ms;
    }
    return release;
}

static bool exists(const struct registry *registry, uint64_t set)
{
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(set, id);
    return set != 0 && registry_index_count(registry, INDEX_SET, id) > 0;
}

/* The application of a removed unit, which may have got another ID; 0: it has ended. */
static uint64_t present_set(const struct registry *registry, uint64_t former)
{
    const struct left_application *left;
    char id[REGISTRY_SET_KEY_SIZE];

    if (exists(registry, former))
        return former;
    registry_set_key(former, id);
    left = name_map_get(&registry->releases.left, id);
    return left != NULL && exists(registry, left->heir) ? left->heir : 0;
}

static void record_change(struct registry *registry, const Fleet__Command *command,
                          const struct changed_unit *changed, struct name_set *opened)
{
    const char *name = name_map_name(changed);
    const struct registry_unit *unit = registry_unit(registry, name);
    struct registry_revision *revision =
        unit != NULL ? (struct registry_revision *)registry_revision(unit, changed->entry.revision) : NULL;
    struct registry_release *release;
    uint64_t set = revision != NULL ? unit->set : 0;

    if (changed->entry.revision == 0)
        set = present_set(registry, changed->former_set);
    if (set == 0)
        return;
    release = open_release(registry, command, set, opened);
    *NAME_MAP_ENSURE(&release->units, name, struct release_unit) = changed->entry;
    if (revision != NULL)
        revision->release_id = release->id;
}

void registry_releases_end_command(struct registry *registry, const Fleet__Command *command)
{
    _cleanup_(name_set_done) struct name_set opened = {0};

    NAME_MAP_FOREACH (struct left_application, left, &registry->releases.left)
        if (registry_index_count(registry, INDEX_SET, name_map_name(left)) == 0)
            releases_end(registry, name_map_name(left), exists(registry, left->heir) ? left->heir : 0);
    NAME_MAP_FOREACH (struct changed_unit, changed, &registry->releases.changed)
        record_change(registry, command, changed, &opened);
    NAME_SET_FOREACH (entry, &opened) {
        const struct release_list *list = registry_releases(registry, entry->name);

        list->items[list->count - 1].version = registry->version;
        release_seal(&list->items[list->count - 1]);
        releases_trim(registry, entry->name);
    }
    name_map_done(&registry->releases.left, NULL);
    name_map_done(&registry->releases.changed, NULL);
}
