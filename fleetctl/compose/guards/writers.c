/* SPDX-License-Identifier: Apache-2.0 */
/* The guards of the places of data: none gets a further writer, and no data that a destroyed unit has left is
 * taken or passed over in silence. */
#include <config.h>

#include "fleetctl/compose/guards/guard.h"
#include "units/quadlet/rules.h"

/* ---- writers ---- */

static unsigned count_copies(const struct requirements *rules)
{
    return rules->has_replicas ? rules->replicas : 1;
}

/* The first place of the unit's data that overlaps this one; NULL: there is none. */
static const char *find_overlap(struct guard *g, const struct compose_unit *unit, const char *place)
{
    const struct quadlet *quadlet = unit->rules->quadlet;

    for (size_t i = 0; quadlet != NULL && i < quadlet->mount_count; i++) {
        const char *own = guard_place_of(g, &quadlet->mounts[i]);

        if (quadlet_mount_has_state(&quadlet->mounts[i]) &&
            (guard_is_within(own, place) || is_below(place, own)))
            return own;
    }
    return NULL;
}

static void check_writer(struct guard *g, const struct compose_unit *new, const char *place)
{
    const struct compose_unit *self = NULL, *other = NULL; /* They have written the place before. */
    const char *remedy =
        guard_text(g, "mount it with :ro, add `SharedState=yes` if the program allows several writers");

    NAME_MAP_FOREACH (struct compose_unit, old, &g->edit->before) {
        const char *written = old->is_own ? find_overlap(g, old, place) : NULL;

        if (written != NULL && old->successor != new)
            other = old;
        else if (written != NULL && guard_is_within(place, written))
            self = old;
    }
    if (self != NULL && new->rules->global && !self->rules->global)
        guard_object_to_loss(g, new, guard_text(g, "it runs on all machines, but only one has %s", place),
                             "undo that");
    if (new->rules->state.is_concurrent)
        return;
    if (self == NULL && other != NULL)
        guard_object_to_loss(
            g, new,
            guard_text(g, "it begins to write to %s, which has the data of %s", place, other->service),
            remedy);
    else if (count_copies(new->rules) > 1 && (self == NULL || count_copies(self->rules) <= 1))
        guard_object_to_loss(
            g, new,
            guard_text(g, "its replicas write to %s at once, or to a separate one on each machine", place),
            remedy);
}

void guard_writers(struct guard *g)
{
    NAME_MAP_FOREACH (struct compose_unit, new, &g->edit->after) {
        const struct quadlet *quadlet = new->rules->quadlet;

        for (size_t i = 0; i < quadlet->mount_count && !new->is_kept; i++)
            if (quadlet_mount_has_state(&quadlet->mounts[i]))
                check_writer(g, new, guard_place_of(g, &quadlet->mounts[i]));
    }
}

/* ---- the data of destroyed units ---- */

static const char *describe_left(struct guard *g, const struct edit_left_data *left)
{
    return guard_text(g, "the data that the destroyed %s has left in %s on %s", left->unit,
                      project_keep(g->texts, state_describe_data(left->data)), left->host);
}

static const struct edit_left_data *find_left(const struct edit *edit, const char *data)
{
    NAME_MAP_FOREACH (struct edit_left_data, left, &edit->left)
        if (streq(left->data, data))
            return left;
    return NULL;
}

/* The cluster remembers the data of a destroyed unit, but not its file. So the user must compare. */
static void check_inherited(struct guard *g, const struct compose_unit *new, const char *data)
{
    const struct edit_left_data *left = find_left(g->edit, data);
    const char *remedy =
        "check that its image's version, its paths and its passwords fit that data, and use --force";

    if (left == NULL || edit_has_writer(&g->edit->before, data))
        return;
    if (edit_takes_over(g->edit))
        remedy = "add that mount in a later release";
    guard_object(g, new->name, guard_consent_to_loss(g), guard_text(g, "it gets %s", describe_left(g, left)),
                 remedy);
}

/* Data that an earlier unit of the service has left, and that no service writes; NULL: there is none. */
static const struct edit_left_data *find_forgotten(struct guard *g, const struct compose_unit *new)
{
    const struct edit *edit = g->edit;
    const char *names = guard_text(g, "%s.service %s@1.service", new->stem, new->stem);

    NAME_MAP_FOREACH (struct edit_left_data, left, &edit->left)
        if (matches_any(left->unit, names) && !edit_has_writer(&edit->before, left->data) &&
            !edit_has_writer(&edit->after, left->data))
            return left;
    return NULL;
}

void guard_left_data(struct guard *g)
{
    NAME_MAP_FOREACH (struct compose_unit, new, &g->edit->after) {
        const struct strlist *written = &new->rules->state.written;
        const struct edit_left_data *forgotten = new->stored == NULL ? find_forgotten(g, new) : NULL;

        for (size_t i = 0; i < written->count && !new->is_kept; i++)
            check_inherited(g, new, written->items[i]);
        if (forgotten != NULL)
            guard_object_to_loss(g, new, guard_text(g, "it returns without %s", describe_left(g, forgotten)),
                                 "restore that mount");
    }
}
