/* SPDX-License-Identifier: Apache-2.0 */
/* Warns about names that new unit files give to things on their machines: state directories and containers.
 * Only the cluster knows the names in earlier revisions, and in the units of other requests. */
#include <config.h>

#include "fleetd/api/units/batch.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_map.h"
#include "fleetd/http/json.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/replicas.h"
#include "units/name.h"

static bool has_new_text(const struct item *item)
{
    return !item->destroy && item->requirements != NULL &&
           (item->before == NULL || !streq(registry_wanted_content(item->before)->hash, item->text.hash));
}

/* ---- state directories ---- */

/* The first name in 'list' that is not in 'other'; NULL: there is none. */
static const char *find_missing(const struct strlist *list, const struct strlist *other)
{
    for (size_t i = 0; i < list->count; i++)
        if (!strlist_has(other, list->items[i]))
            return list->items[i];
    return NULL;
}

/* 'name' is the item's unit, or a replica of it. */
static void compare_state(struct item *item, const char *name, const struct strlist *before)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(requirements_freep) struct requirements *after = NULL;
    _cleanup_(freep) char *from = NULL, *to = NULL;
    const char *dropped, *added;

    if (before->count == 0 || unit_file_parse(item->text.text, item->text.size, &file, NULL) < 0)
        return;
    after = requirements_new(file, name);
    dropped = find_missing(before, &after->state.directories);
    added = find_missing(&after->state.directories, before);
    if (dropped == NULL || added == NULL)
        return;
    from = state_describe_data(dropped);
    to = state_describe_data(added);
    strlist_take(
        &item->warnings,
        xasprintf("%s uses %s instead of %s, and fleet copies no data: to keep the data, restore the "
                  "old name, or stop the unit and move the data on its machine",
                  streq(name, item->name) ? "it" : name, to, from));
}

/* 'writers' maps new data to the first item that writes it. */
static void find_second_writer(const struct batch *batch, struct item *item, struct name_map *writers)
{
    const struct requirements *r = item->requirements;

    if (!registry_is_sticky(batch->registry, r) || r->has_machine_id ||
        r->machine_of.count + r->conflicts.count > 0 || strchr(item->name, '@') != NULL)
        return;
    for (size_t i = 0; i < r->state.written.count; i++) {
        const char *name = r->state.written.items[i], **first = NAME_MAP_ENSURE(writers, name, const char *);
        _cleanup_(freep) char *what = state_describe_data(name);

        if (*first == NULL)
            *first = item->name;
        else if (registry_data_owners(batch->registry, name)->count == 0)
            strlist_take(&item->warnings,
                         xasprintf("%s also writes to %s, and may get the same machine: choose "
                                   "another name, or confirm that with MachineOf=%s",
                                   *first, what, *first));
    }
}

/* The first replica stands for all. A home has the names with which its unit has last started. */
void batch_find_renamed_state(struct batch *batch)
{
    struct name_map writers = {0};

    for (size_t n = 0; n < batch->count; n++) {
        struct item *item = &batch->items[n];
        const struct registry_unit *unit;
        const struct registry_home *home;

        if (!has_new_text(item))
            continue;
        batch_find_foreign_data(batch, item);
        find_second_writer(batch, item, &writers);
        unit = item->before != NULL ? registry_rollout_instance(batch->registry, item->before, 0) : NULL;
        home = registry_recorded_home(batch->registry, unit != NULL ? unit->name : item->name);
        if (home != NULL && home->directories.count > 0)
            compare_state(item, home->unit, &home->directories);
        else if (unit != NULL)
            compare_state(item, unit->name, &unit->requirements->state.directories);
    }
    name_map_done(&writers, NULL);
}

/* ---- containers ---- */

/* The ContainerName= of a unit file, with its specifiers; "": it has none. */
static char *read_container_name(const char *text, size_t size)
{
    static const char key[] = "ContainerName=";
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    return memmem(text, size, key, strlen(key)) != NULL && unit_file_parse(text, size, &file, NULL) >= 0
               ? quadlet_last(file, "Container", "ContainerName")
               : xstrdup("");
}

static char *expand_for(const char *unit, const char *text)
{
    return unit_name_is_template(unit) ? unit_name_expand_template(unit, text) : unit_name_expand(unit, text);
}

/* Returns the container name -> the index of its item, for the items with a new unit file. */
static json_t *collect_container_names(const struct batch *batch)
{
    json_t *names = json_object();

    for (size_t i = 0; i < batch->count; i++) {
        const struct item *item = &batch->items[i];
        _cleanup_(freep) char *written = NULL, *name = NULL;

        if (!has_new_text(item) || item->requirements->quadlet == NULL)
            continue;
        written = read_container_name(item->text.text, item->text.size);
        name = expand_for(item->name, written);
        if (name[0] != '\0')
            json_object_set_new_nocheck(names, name, json_integer((json_int_t)i));
    }
    return names;
}

/* Whether the request keeps the unit and its file. fleetctl compares the files of one request itself. */
static bool stays(const struct batch *batch, const struct registry_unit *unit)
{
    const char *name = registry_history_owner(batch->registry, unit)->name;
    const struct item *item;

    HASH_FIND_STR(batch->by_name, name, item);
    return (item == NULL || (!item->destroy && item->requirements == NULL)) &&
           !strlist_has(&batch->pruned, name);
}

void batch_find_container_clashes(struct batch *batch)
{
    _cleanup_(http_json_decrefp) json_t *names = collect_container_names(batch);
    _cleanup_(freep) char *written = NULL;
    const struct registry_content *content = NULL; /* Of 'written'. Replicas share it. */
    const struct registry_unit *unit;

    if (json_object_size(names) == 0)
        return;
    REGISTRY_FOREACH (unit, batch->registry, INDEX_ALL, "") {
        _cleanup_(freep) char *name = NULL;
        const json_t *index;

        if (unit->requirements->quadlet == NULL)
            continue;
        if (unit->content != content) {
            content = unit->content;
            free(written);
            written = read_container_name(content->text, content->text_size);
        }
        name = expand_for(unit->name, written);
        index = json_object_get(names, name);
        if (index == NULL || !stays(batch, unit))
            continue;
        strlist_take(&batch->items[json_integer_value(index)].warnings,
                     xasprintf("it has the same ContainerName= as %s, so on one machine only one of them can "
                               "run: choose another name, or remove the line",
                               unit->name));
        json_object_del(names, name);
    }
}
