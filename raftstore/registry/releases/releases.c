/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/releases/releases.h"

#include <errno.h>

#include "base/cleanup.h"
#include "base/utf8.h"
#include "raftstore/registry/releases/store.h"
#include "raftstore/registry/state.h"
#include "raftstore/registry/successors.h"

/* Entries that a record may have beyond those of its units' revisions, for example for removed units. */
#define SPARE_ENTRIES 200u

#define RELEASE_FIELDS(F) F(set), F(number), F(id), F(version), F(wall_ms)
#define NOTE_FIELDS(F)    F(dirty), F(returns_to), F(undoes)
#define NOTE_TEXTS(F)     F(source_id), F(login), F(commit), F(tag)
#define ENTRY_FIELDS(F)   F(revision), F(previous)

_Static_assert((int)RELEASE_UNDO == (int)FLEET__RELEASE_KIND__RELEASE_KIND_UNDO,
               "the same numbers in both enums");

/* ---- questions ---- */

const struct release_list *registry_releases(const struct registry *registry, const char *id)
{
    return name_map_get(&registry->releases.lists, id);
}

const struct name_map *registry_all_releases(const struct registry *registry)
{
    return &registry->releases.lists;
}

const struct registry_release *release_list_newest(const struct release_list *list)
{
    return &list->items[list->count - 1];
}

const struct registry_release *release_list_find(const struct release_list *list, unsigned number)
{
    if (number < list->items[0].number || number > release_list_newest(list)->number)
        return NULL;
    return &list->items[number - list->items[0].number];
}

/* A unit may have the revision from its predecessor. */
static bool names_unit(const struct registry_release *release, const struct registry_unit *unit)
{
    _cleanup_(freep) char *predecessor = NULL;

    if (name_map_get(&release->units, unit->name) != NULL)
        return true;
    predecessor = successor_other_name(unit->name);
    return predecessor != NULL && name_map_get(&release->units, predecessor) != NULL;
}

const struct registry_release *registry_release_of(const struct registry *registry,
                                                   const struct registry_unit *unit,
                                                   const struct registry_revision *revision)
{
    const struct release_list *list;
    char id[REGISTRY_SET_KEY_SIZE];

    if (revision->release_id == 0)
        return NULL;
    registry_set_key(unit->set, id);
    list = registry_releases(registry, id);
    for (size_t i = 0; list != NULL && i < list->count; i++)
        if (list->items[i].id == revision->release_id && names_unit(&list->items[i], unit))
            return &list->items[i];
    return NULL;
}

/* A unit that was destroyed and created again has the same numbers for other revisions. */
const struct registry_revision *release_revision(const struct registry *registry,
                                                 const struct registry_release *release,
                                                 const struct release_unit *entry)
{
    const struct registry_unit *unit = registry_unit(registry, name_map_name(entry));
    const struct registry_revision *revision = unit != NULL ? registry_revision(unit, entry->revision) : NULL;

    return revision != NULL && revision->release_id == release->id ? revision : NULL;
}

const struct registry_revision *revision_first_alike(const struct registry_unit *unit,
                                                     const struct registry_revision *revision)
{
    while (revision > unit->revisions && revision[-1].content == revision->content &&
           revision->release_id == 0 && !revision->back)
        revision--;
    return revision;
}

const struct registry_revision *revision_last_alike(const struct registry_unit *unit,
                                                    const struct registry_revision *revision)
{
    while (revision < registry_newest_revision(unit) && revision_first_alike(unit, revision + 1) <= revision)
        revision++;
    return revision;
}

const struct registry_release *registry_release_rest(const struct registry *registry,
                                                     const struct registry_unit *unit, size_t max,
                                                     struct strlist *rest)
{
    const struct registry_revision *newest = registry_newest_revision(unit);
    const struct registry_release *release =
        newest != NULL ? registry_release_of(registry, unit, revision_first_alike(unit, newest)) : NULL;

    if (release == NULL)
        return NULL;
    NAME_MAP_FOREACH (struct release_unit, entry, &release->units) {
        const struct registry_unit *other = registry_unit(registry, name_map_name(entry));
        const struct registry_revision *revision = release_revision(registry, release, entry);

        if (rest->count >= max)
            break;
        if (revision != NULL && other != unit &&
            revision_last_alike(other, revision) == registry_newest_revision(other))
            strlist_add(rest, other->name);
    }
    return release;
}

/* ---- changes ---- */

unsigned release_previous(const struct registry_unit *unit, const struct registry_revision *revision)
{
    if (revision == unit->revisions || revision[-1].number + 1 != revision->number)
        return revision->number - 1; /* The history has forgotten it. */
    return revision_first_alike(unit, revision - 1)->number;
}

static void release_done(struct registry_release *release)
{
    free(release->user);
    free(release->source_id);
    free(release->login);
    free(release->commit);
    free(release->tag);
    free(release->message);
    free(release->record);
    name_map_done(&release->units, NULL);
}

static void list_done(void *data)
{
    struct release_list *list = data;

    for (size_t i = 0; i < list->count; i++)
        release_done(&list->items[i]);
    free(list->items);
}

struct registry_release *releases_append(struct registry *registry, uint64_t set, const char *user,
                                         const char *message, const Fleet__ReleaseNote *note)
{
    struct registry_release release = {
        .set = set,
        .kind = (unsigned)note->kind < RELEASE_KIND_COUNT ? (enum release_kind)note->kind : RELEASE_APPLY,
        .user = xstrdup(user),
        .source_id = utf8_plain(note->source_id, RELEASE_TEXT_MAX),
        .login = utf8_plain(note->login, RELEASE_TEXT_MAX),
        .commit = utf8_plain(note->commit, RELEASE_TEXT_MAX),
        .tag = utf8_plain(note->tag, RELEASE_TAG_MAX),
        .message = utf8_plain(message, CHANGE_MESSAGE_MAX),
    };
    struct release_list *list;
    char id[REGISTRY_SET_KEY_SIZE];

    COPY_FIELDS(NOTE_FIELDS, &release, note);
    registry_set_key(set, id);
    list = NAME_MAP_ENSURE(&registry->releases.lists, id, struct release_list);
    release.number = list->count > 0 ? release_list_newest(list)->number + 1 : 1;
    list->items = xrealloc(list->items, (list->count + 1) * sizeof *list->items);
    list->items[list->count] = release;
    return &list->items[list->count++];
}

void release_seal(struct registry_release *release)
{
    Fleet__SnapshotRelease message = FLEET__SNAPSHOT_RELEASE__INIT;
    Fleet__ReleaseNote note = FLEET__RELEASE_NOTE__INIT;

    COPY_FIELDS(RELEASE_FIELDS, &message, release);
    COPY_FIELDS(NOTE_FIELDS, &note, release);
    COPY_FIELDS(NOTE_TEXTS, &note, release);
    note.kind = (Fleet__ReleaseKind)release->kind;
    message.note = &note;
    message.user = release->user;
    message.message = release->message;
    message.units =
        message_list_new(&fleet__snapshot_release_unit__descriptor, name_map_count(&release->units));
    NAME_MAP_FOREACH (struct release_unit, entry, &release->units) {
        Fleet__SnapshotReleaseUnit *unit = message.units[message.n_units++];

        COPY_FIELDS(ENTRY_FIELDS, unit, entry);
        unit->name = (char *)name_map_name(entry);
    }
    free(release->record);
    release->record = registry_pack_record(RECORD_KIND(RELEASE), &message.base, &release->record_size);
    free(message.units);
}

/* The record is never much larger than the histories of the application's units. */
void releases_trim(struct registry *registry, const char *id)
{
    struct release_list *list = name_map_get(&registry->releases.lists, id);
    const size_t entries_max = REVISIONS_MAX * registry_index_count(registry, INDEX_SET, id) + SPARE_ENTRIES;
    size_t entries = 0;

    for (size_t i = 0; i < list->count; i++)
        entries += name_map_count(&list->items[i].units);
    while (list->count > RELEASES_MAX || (list->count > 1 && entries > entries_max)) {
        entries -= name_map_count(&list->items[0].units);
        release_done(&list->items[0]);
        memmove(&list->items[0], &list->items[1], --list->count * sizeof *list->items);
    }
}

void releases_end(struct registry *registry, const char *id, uint64_t heir)
{
    struct release_list *list = name_map_get(&registry->releases.lists, id);
    char heir_id[REGISTRY_SET_KEY_SIZE];

    if (list == NULL)
        return;
    registry_set_key(heir, heir_id);
    if (heir != 0 && registry_releases(registry, heir_id) == NULL) {
        for (size_t i = 0; i < list->count; i++) {
            list->items[i].set = heir;
            release_seal(&list->items[i]);
        }
        *NAME_MAP_ENSURE(&registry->releases.lists, heir_id, struct release_list) = *list;
    } else {
        list_done(list);
    }
    name_map_remove(&registry->releases.lists, list);
}

void registry_releases_clear(struct registry *registry)
{
    name_map_done(&registry->releases.lists, list_done);
}

/* ---- snapshots ---- */

void registry_write_releases(const struct registry *registry, struct snapshot_writer *writer)
{
    NAME_MAP_FOREACH (struct release_list, list, &registry->releases.lists)
        for (size_t i = 0; i < list->count; i++)
            snapshot_write_packed(writer, list->items[i].record, list->items[i].record_size);
}

static bool is_valid(const struct registry *registry, const Fleet__SnapshotRelease *message)
{
    const struct release_list *list;
    char id[REGISTRY_SET_KEY_SIZE];

    if (message->note == NULL || message->set == 0 || message->number == 0)
        return false;
    if (message->note->returns_to >= message->number || message->note->undoes >= message->number)
        return false;
    registry_set_key(message->set, id);
    list = registry_releases(registry, id);
    return list == NULL ||
           (list->count < RELEASES_MAX && message->number == release_list_newest(list)->number + 1);
}

int registry_restore_release(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    const Fleet__SnapshotRelease *message = record->release;
    struct registry_release *release;

    if (!is_valid(registry, message))
        return err_set(err, -EBADMSG, "the snapshot has an invalid release");
    release = releases_append(registry, message->set, message->user, message->message, message->note);
    COPY_FIELDS(RELEASE_FIELDS, release, message);
    for (size_t i = 0; i < message->n_units; i++)
        COPY_FIELDS(ENTRY_FIELDS,
                    NAME_MAP_ENSURE(&release->units, message->units[i]->name, struct release_unit),
                    message->units[i]);
    release_seal(release);
    return 0;
}
