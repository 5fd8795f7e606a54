/* SPDX-License-Identifier: Apache-2.0 */
/* Checks what a unit file means for the instances of a template, for a timer, and for the name of a
 * container. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/scheduler/checks/rows.h"
#include "raftstore/registry/contents.h"
#include "units/check.h"
#include "units/instances.h"
#include "units/name.h"
#include "units/schedule/schedule.h"
#include "units/timer.h"

/* Replicas are placed on machines, so their template cannot become global. */
int check_global_template(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    if (change->before == NULL || !change->requirements->global ||
        change->before->replicas.desired == UNIT_STATE_INACTIVE)
        return 0;
    return err_set(err, -EINVAL, "a template with replicas cannot become global: unload it first");
}

/* Without a file only new replicas count, so that a template with invalid ones can be scaled down. */
static int check_announce(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    const bool has_file = change->requirements != NULL;
    int r = 0;

    if (change->destroy || !change_requirements(change)->service.announces ||
        (!has_file && !change->scales && change->desired <= FLEET__DESIRED_STATE__DESIRED_INACTIVE))
        return 0;
    if (unit_name_is_template(change->name) ||
        (change->before == NULL && unit_name_is_instance(change->name)))
        change_add_instances(changes, change, &names);
    for (size_t i = 0; i < names.count && r == 0; i++)
        if (has_file || registry_unit(changes->registry, names.items[i]) == NULL) {
            r = unit_check_instance(names.items[i], change_file(change), err);
            if (instances_are_alike(change_file(change), names.items[i]))
                break;
        }
    return r;
}

/* Refuses replicas and new instances for which Announce= is invalid (units/check.h). */
int check_instances(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    CHANGES_FOREACH (change, changes) {
        const int r = check_announce(changes, *culprit = change, err);

        if (r < 0)
            return r;
    }
    return 0;
}

/* A stored timer may have had its last date. But a new schedule in the past is a mistake. */
int check_schedule(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    _cleanup_(unit_file_freep) struct unit_file *before = NULL;

    if (!change->applies || change->requirements->timer_starts == NULL || !change_is_new(change))
        return 0;
    before = change->before != NULL ? registry_content_parse(change->before->content) : NULL;
    if (before != NULL && timer_has_same_times(before, change_file(change), "OnCalendar"))
        return 0;
    return schedule_check(change_file(change), changes->wall_ms, err);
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

/* Maps the container names of the new unit files to their changes. */
static void collect_container_names(const struct unit_changes *changes, struct name_map *names)
{
    CHANGES_FOREACH (change, changes) {
        _cleanup_(freep) char *written = NULL, *name = NULL;

        if (!change_is_new(change) || change->requirements->quadlet == NULL)
            continue;
        written = read_container_name(change->text, change->text_size);
        name = expand_for(change->name, written);
        if (name[0] != '\0')
            *NAME_MAP_ENSURE(names, name, struct unit_change *) = change;
    }
}

/* Warns of a stored unit with the same ContainerName=. fleetctl compares the files of one request itself. */
int check_container_names(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    struct name_map names = {0};
    _cleanup_(freep) char *written = NULL;
    const struct registry_content *content = NULL; /* Of 'written'. Replicas share it. */
    const struct registry_unit *unit;

    collect_container_names(changes, &names);
    if (name_map_count(&names) == 0)
        return 0;
    REGISTRY_FOREACH (unit, changes->registry, INDEX_ALL, "") {
        _cleanup_(freep) char *name = NULL;
        struct unit_change **change;

        if (unit->requirements->quadlet == NULL)
            continue;
        if (unit->content != content) {
            content = unit->content;
            free(written);
            written = read_container_name(content->text, content->text_size);
        }
        name = expand_for(unit->name, written);
        change = name_map_get(&names, name);
        if (change == NULL || !changes_leave_file(changes, unit))
            continue;
        change_warn(*change,
                    "it has the same ContainerName= as %s, so on one machine only one of them can "
                    "run: choose another name, or remove the line",
                    unit->name);
        name_map_remove(&names, change);
    }
    name_map_done(&names, NULL);
    return 0;
}
