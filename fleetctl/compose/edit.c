/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/edit.h"

#include "fleetctl/convert/project.h"
#include "fleetctl/convert/schedule.h"

static void unit_done(void *data)
{
    struct compose_unit *unit = data;

    requirements_free(unit->rules);
    strlist_done(&unit->shared);
    if (unit->local == NULL)
        unit_file_free(unit->file);
}

static void secret_done(void *data)
{
    struct edit_secret *secret = data;

    name_set_done(&secret->equal);
}

void edit_done(struct edit *edit)
{
    name_set_done(&edit->empty_volumes);
    name_map_done(&edit->before, unit_done);
    name_map_done(&edit->after, unit_done);
    name_map_done(&edit->left, NULL);
    name_map_done(&edit->secrets, secret_done);
    name_map_done(&edit->volumes, NULL);
    name_map_done(&edit->claims, NULL);
    name_map_done(&edit->twins, NULL);
}

bool edit_takes_over(const struct edit *edit)
{
    return name_map_count(&edit->claims) > 0;
}

bool edit_is_timer(const char *unit)
{
    return str_has_suffix(unit, ".timer");
}

/* The timer of OnCalendar comes and goes with that key. A converted directory may have other timers. */
static bool is_schedule(const struct compose_unit *old)
{
    return edit_is_timer(old->name) &&
           str_has_prefix(unit_file_last(old->file, "Unit", "Description"), SCHEDULE_DESCRIPTION);
}

bool edit_is_orphan(const struct edit *edit, const struct compose_unit *old)
{
    return old->is_own && !is_schedule(old) && name_map_get(&edit->after, old->name) == NULL;
}

/* Without --force, no remedy may destroy the units of what may be another application. */
bool edit_removes(const struct edit *edit, const struct compose_unit *old)
{
    return edit_is_orphan(edit, old) && (!edit_takes_over(edit) || edit->is_forced);
}

static bool has_stem(const struct compose_unit *unit, const char *stem)
{
    return str_has_prefix(unit->name, stem) && matches_any(unit->name + strlen(stem), ".service @.service");
}

bool edit_changes_form(const struct edit *edit, const struct compose_unit *old)
{
    if (!edit->knows_successors || edit_takes_over(edit) || !edit_is_orphan(edit, old))
        return false;
    return old->successor != NULL && has_stem(old, old->successor->stem);
}

bool edit_changes(const struct compose_unit *old)
{
    return old->successor != NULL && !old->successor->is_kept;
}

bool edit_has_writer(const struct name_map *units, const char *data)
{
    NAME_MAP_FOREACH (struct compose_unit, unit, units)
        if (unit->is_own && state_is_within_any(data, &unit->rules->state.written))
            return true;
    return false;
}

bool edit_takes_port(const struct compose_unit *new, unsigned port)
{
    const struct quadlet *quadlet = new->rules->quadlet;

    for (size_t i = 0; i < quadlet->port_count; i++)
        if (!quadlet->ports[i].udp && quadlet->ports[i].first <= port && port <= quadlet->ports[i].last)
            return true;
    return false;
}

bool edit_secret_differs(const struct edit_secret *secret)
{
    return secret->is_stored && secret->gap == NULL && !name_set_has(&secret->equal, name_map_name(secret));
}

/* ---- volumes ---- */

static char *select_lines(const char *text, const char *patterns)
{
    _cleanup_(strlist_done) struct strlist lines = {0}, selected = {0};

    strlist_add_split(&lines, text, '\n');
    for (size_t i = 0; i < lines.count; i++)
        if (matches_any(lines.items[i], patterns))
            strlist_add(&selected, lines.items[i]);
    strlist_sort(&selected);
    return strlist_join(&selected, "\n");
}

bool edit_volume_keeps(const struct edit_volume *volume, const char *patterns)
{
    _cleanup_(freep) char *before = select_lines(volume->before, patterns),
                          *after = select_lines(volume->after, patterns);

    return streq(before, after);
}

/* ---- successors ---- */

/* How surely a new unit continues a stored one under another name. */
enum likeness { LIKE_NOTHING, LIKE_IN_KIND, LIKE_IN_DATA, LIKE_IN_SERVICE };

static bool writes_at_same_path(const struct quadlet *old, const struct quadlet *new)
{
    for (size_t i = 0; i < old->mount_count; i++)
        for (size_t j = 0; j < new->mount_count; j++)
            if (old->mounts[i].is_writable && streq(old->mounts[i].target, new->mounts[j].target))
                return true;
    return false;
}

static bool pulls_same_repository(const struct quadlet *old, const struct quadlet *new)
{
    _cleanup_(freep) char *before = NULL, *after = NULL;

    if (!quadlet_pulls(old))
        return false;
    before = quadlet_repository(old->image);
    after = quadlet_repository(new->image);
    return streq(before, after);
}

static enum likeness likeness_of(const struct compose_unit *old, const struct compose_unit *new)
{
    const struct quadlet *before = old->rules->quadlet, *after = new->rules->quadlet;

    if (has_stem(old, new->stem))
        return LIKE_IN_SERVICE;
    if (new->stored != NULL || before == NULL)
        return LIKE_NOTHING;
    if (state_overlaps(&old->rules->state.written, &new->rules->state.used))
        return LIKE_IN_DATA;
    if (writes_at_same_path(before, after) || pulls_same_repository(before, after))
        return LIKE_IN_KIND;
    return LIKE_NOTHING;
}

static struct compose_unit *find_most_alike(const struct edit *edit, const struct compose_unit *old)
{
    struct compose_unit *best = NULL;
    enum likeness most = LIKE_NOTHING;

    NAME_MAP_FOREACH (struct compose_unit, new, &edit->after) {
        const enum likeness likeness = likeness_of(old, new);

        if (likeness > most) {
            most = likeness;
            best = new;
        }
    }
    return best;
}

void edit_find_successors(struct edit *edit)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &edit->before)
        if (edit_removes(edit, old))
            old->successor = find_most_alike(edit, old);
        else if (old->is_own)
            old->successor = name_map_get(&edit->after, old->name);
}
