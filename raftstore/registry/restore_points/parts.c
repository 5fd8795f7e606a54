/* SPDX-License-Identifier: Apache-2.0 */
/* The copies of a restore point. Each part is a move of the kind MOVE_POINT from a home to itself, so it has
 * a move's tasks, and "clean" deletes it like any other copy. */
#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/move_task.h"
#include "raftstore/registry/restore_points/store.h"
#include "raftstore/registry/state.h"

/* A part that is being put together. */
struct draft {
    const char *machine_id;
    struct strlist units;
    struct strlist all, known; /* Its directories, and those that must exist. */
};

static void draft_done(void *value)
{
    struct draft *draft = value;

    strlist_done(&draft->units);
    strlist_done(&draft->all);
    strlist_done(&draft->known);
}

static void drafts_done(struct name_map *drafts)
{
    name_map_done(drafts, draft_done);
}

/* ---- which data ---- */

static int check_unit(const struct registry *registry, const struct registry_unit *unit,
                      const struct registry_home *home, struct err *err)
{
    if (registry_move_of(registry, unit->name) != NULL)
        return err_set(err, -EBUSY, "%s " MOVE_IS_BUSY, unit->name, unit->name);
    if (home->backup_version != 0 || home->rival_id[0] != '\0')
        return err_set(err, -EBUSY,
                       "it is not certain that %s has the newest data of %s: see fleetctl status",
                       registry_home_name(registry, home), unit->name);
    return 0;
}

static void add_unless_excluded(const struct strlist *data, const struct strlist *excluded, const char *unit,
                                struct strlist *to)
{
    for (size_t i = 0; i < data->count; i++)
        if (!point_words_exclude(excluded, unit, data->items[i]))
            strlist_add(to, data->items[i]);
}

/* A mirror learns of a further unit that uses its data only in its next round. 0: the data has none. */
static uint64_t find_mirror(const struct registry *registry, const char *machine_id,
                            const struct strlist *data)
{
    for (const struct registry_move *mirror = registry->mirrors; mirror != NULL; mirror = mirror->next)
        if (mirror->phase == MOVE_MIRRORING && mirror_has_data(mirror, machine_id, data))
            return mirror->id;
    return 0;
}

static int add_unit(const struct registry *registry, const struct registry_unit *unit,
                    const struct strlist *excluded, struct name_map *drafts, struct err *err)
{
    const struct registry_home *home = registry_home_of(registry, unit);
    _cleanup_(strlist_done) struct strlist written = {0}, directories = {0};
    _cleanup_(freep) char *key = NULL;
    struct draft *draft;

    if (home == NULL)
        return 0;
    add_unless_excluded(&unit->requirements->state.written, excluded, unit->name, &written);
    add_unless_excluded(&unit->requirements->state.directories, excluded, unit->name, &directories);
    if (written.count == 0 &&
        (!unit->requirements->state.has_unnamed || point_words_exclude(excluded, unit->name, "")))
        return 0;
    if (check_unit(registry, unit, home, err) < 0 ||
        move_check_data(unit->name,
                        &(struct state_rules){.written = written,
                                              .directories = directories,
                                              .has_unnamed = unit->requirements->state.has_unnamed},
                        "leave it out with RollbackExclude=", err) < 0)
        return -EBUSY;
    key = xasprintf("%s %" PRIu64, home->machine_id, find_mirror(registry, home->machine_id, &directories));
    draft = NAME_MAP_ENSURE(drafts, key, struct draft);
    draft->machine_id = home->machine_id;
    strlist_add(&draft->units, unit->name);
    for (size_t i = 0; i < directories.count; i++) {
        strlist_add(&draft->all, directories.items[i]);
        if (state_overlaps(&(struct strlist){.items = &directories.items[i], .count = 1}, &home->directories))
            strlist_add(&draft->known, directories.items[i]);
    }
    return 0;
}

/* A unit of another application would have to stop, too, and would lose its writes in a return. */
static int check_draft(const struct registry *registry, const struct draft *draft,
                       const struct strlist *instances, struct err *err)
{
    const struct move_group group = {.units = *instances, .directories = draft->all};
    const char *sharer = move_group_sharer(registry, &group, draft->machine_id);

    if (sharer != NULL)
        return err_set(err, -EBUSY,
                       "%s of another application uses the data of %s: leave that data out with "
                       "RollbackExclude=",
                       sharer, draft->units.items[0]);
    if (draft->units.count > TIED_MAX || draft->all.count > HOME_DATA_MAX)
        return err_set(err, -EBUSY,
                       "it has more than %u sticky units or %u directories on one machine: leave some out "
                       "with RollbackExclude=",
                       TIED_MAX, HOME_DATA_MAX);
    return 0;
}

static bool is_drafted(const struct name_map *drafts, const char *data)
{
    NAME_MAP_FOREACH (const struct draft, draft, drafts)
        if (state_is_within_any(data, &draft->all))
            return true;
    return false;
}

/* A unit must not write the directory that has a copy in it. Data without a home cannot be copied at all. */
static int check_rest(const struct registry *registry, const struct registry_unit *unit,
                      const struct strlist *excluded, const struct name_map *drafts, struct err *err)
{
    const struct state_rules *state = &unit->requirements->state;
    const bool may_roam = !registry_is_sticky(registry, unit->requirements) && !unit->requirements->job.ends;

    for (size_t i = 0; i < state->written.count; i++) {
        const struct strlist one = {.items = &state->written.items[i], .count = 1};
        _cleanup_(freep) char *what = state_describe_data(one.items[0]);

        if (is_drafted(drafts, one.items[0]))
            continue;
        NAME_MAP_FOREACH (const struct draft, draft, drafts)
            if (state_overlaps(&one, &draft->all))
                return err_set(err, -EBUSY,
                               "%s writes %s, which has the data of %s in it: leave out both or neither",
                               unit->name, what, draft->units.items[0]);
        if (may_roam && state_is_within_any(one.items[0], &state->directories) &&
            !point_words_exclude(excluded, unit->name, one.items[0]))
            return err_set(
                err, -EBUSY,
                "%s has data in %s, but no home: add Sticky=yes, or leave it out with RollbackExclude=",
                unit->name, what);
    }
    return 0;
}

static int find_drafts(const struct registry *registry, uint64_t set, const struct strlist *excluded,
                       struct name_map *drafts, struct err *err)
{
    _cleanup_(strlist_done) struct strlist instances = {0};

    point_add_instances(registry, set, &instances);
    for (size_t i = 0; i < instances.count; i++)
        if (add_unit(registry, registry_unit(registry, instances.items[i]), excluded, drafts, err) < 0)
            return -EBUSY;
    NAME_MAP_FOREACH (const struct draft, draft, drafts)
        if (check_draft(registry, draft, &instances, err) < 0)
            return -EBUSY;
    for (size_t i = 0; i < instances.count; i++)
        if (check_rest(registry, registry_unit(registry, instances.items[i]), excluded, drafts, err) < 0)
            return -EBUSY;
    return 0;
}

int point_check_data(const struct registry *registry, uint64_t set, const struct strlist *excluded,
                     struct err *err)
{
    _cleanup_(drafts_done) struct name_map drafts = {0};

    return find_drafts(registry, set, excluded, &drafts, err);
}

/* ---- the parts ---- */

int point_check_copies(const struct registry *registry, const struct registry_point *point, struct err *err)
{
    for (size_t i = 0; i < point->part_count; i++) {
        const struct registry_move *part = points_find_part(registry, point->parts[i]);

        if (part == NULL)
            return err_set(err, -ESTALE, "one of its copies was deleted");
        for (size_t j = 0; j < part->group.units.count; j++)
            if (registry_unit(registry, part->group.units.items[j]) != NULL &&
                !points_is_at_home(registry, part, j))
                return err_set(err, -ESTALE, "the data of %s has left its home", part->group.units.items[j]);
    }
    return 0;
}

int point_check_whole(const struct registry *registry, const struct registry_point *point, struct err *err)
{
    if (point_check_copies(registry, point, err) < 0)
        return -ESTALE;
    for (size_t i = 0; i < point->part_count; i++) {
        const struct registry_move *part = points_find_part(registry, point->parts[i]);
        const struct registry_machine *machine = registry_machine(registry, part->from);

        if (machine == NULL || !machine->registered)
            return err_set(err, -ESTALE, "the home of %s was removed", move_unit(part));
    }
    return 0;
}

/* A restore takes its id from the clock, too. */
static uint64_t choose_work_id(const struct registry *registry)
{
    uint64_t id = MAX(registry->wall_ms, RESTORE_ID_MIN + registry->version);

    for (const struct registry_move *move = registry->past_moves; move != NULL; move = move->next)
        id = MAX(id, move->restore_id + 1);
    return id;
}

static void add_part(struct registry *registry, struct registry_point *point, struct draft *draft)
{
    struct registry_move *part = NEW0(struct registry_move);

    *part = (struct registry_move){.id = ++registry->version,
                                   .phase = MOVE_DONE,
                                   .kind = MOVE_POINT,
                                   .reason = xstrdup(""),
                                   .restore_id = point->work_id};
    registry_copy_id(part->from, draft->machine_id);
    registry_copy_id(part->to, draft->machine_id);
    strlist_copy(&part->group.units, &draft->units);
    move_group_set_directories(&part->group, &draft->all, &draft->known);
    registry_move_add(registry, part);
    point->parts = xrealloc(point->parts, (point->part_count + 1) * sizeof *point->parts);
    point->parts[point->part_count++] = part->id;
}

int parts_make(struct registry *registry, struct registry_point *point, struct err *err)
{
    _cleanup_(strlist_done) struct strlist excluded = {0};
    _cleanup_(drafts_done) struct name_map drafts = {0};

    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units) {
        const struct registry_unit *unit = registry_unit(registry, name_map_name(entry));
        const struct strlist *words =
            unit != NULL ? &registry_wanted_requirements(unit)->point.excluded : NULL;

        for (size_t i = 0; words != NULL && i < words->count; i++)
            strlist_add(&excluded, words->items[i]);
    }
    if (find_drafts(registry, point->set, &excluded, &drafts, err) < 0)
        return -EBUSY;
    point->work_id = choose_work_id(registry);
    NAME_MAP_FOREACH (struct draft, draft, &drafts)
        add_part(registry, point, draft);
    return 0;
}

void parts_join_mirrors(struct registry *registry, const struct registry_point *point, bool joins)
{
    for (size_t i = 0; i < point->part_count; i++) {
        struct registry_move *part = points_find_part(registry, point->parts[i]);

        if (part != NULL)
            part->mirror_id = joins ? find_mirror(registry, part->from, &part->group.directories) : 0;
    }
}

/* Also the mirrors of excluded data, which belongs to the revisions no less. */
void parts_outdate_mirrors(struct registry *registry, const struct registry_point *point)
{
    struct registry_move *mirror;

    DL_FOREACH (registry->mirrors, mirror)
        if (mirror_is_in_use(mirror) && registry_point_over(registry, &mirror->group) == point)
            mirror->restore_id = point->work_id + registry->version;
}

static char *describe_replaced(const struct registry_point *point)
{
    if (point->outcome == POINT_UNDONE)
        return xasprintf("the data with the writes since release %u", point->release);
    if (point->doubt[0] != '\0')
        return xasprintf("the data of the failed release %u (%s)", point->release, point->doubt);
    return xasprintf("the data of the failed release %u", point->release);
}

void parts_keep_replaced(struct registry *registry, struct registry_point *point)
{
    _cleanup_(freep) char *what = describe_replaced(point);

    for (size_t i = 0; i < point->part_count; i++) {
        struct registry_move *part = (struct registry_move *)point_part(registry, point, i);

        /* A user has given that home up. Its copy has the last writes, so only "clean" deletes it. */
        if (part == NULL)
            continue;
        part->kind = MOVE_RESTORE;
        part->mirror_id = 0;
        part->is_newer = point->outcome == POINT_UNDONE; /* It has writes that no other copy has. */
        registry_set_string(&part->remark, what);
    }
    point->part_count = 0;
}

void parts_forget(struct registry *registry, struct registry_point *point, uint64_t id)
{
    size_t left = 0;

    for (size_t i = 0; i < point->part_count; i++) {
        struct registry_move *part = points_find_part(registry, point->parts[i]);

        if (part != NULL && part->id == id)
            registry_move_forget(registry, part);
        else if (part != NULL)
            point->parts[left++] = part->id;
    }
    registry->point_changes += left != point->part_count;
    point->part_count = left;
}
