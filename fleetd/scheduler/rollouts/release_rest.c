/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/release_rest.h"

#include "base/alloc.h"
#include "raftstore/registry/contents.h"
#include "units/quadlet/compose_lines.h"

#define NAMES_MAX 5u /* In each list of a reason. */

/* With its released tag; "": the unit is no container. The caller owns the text. */
static char *image_of(const struct registry_unit *unit, const struct registry_content *content)
{
    const struct quadlet *quadlet = registry_requirements(unit, content)->quadlet;

    if (quadlet == NULL || quadlet->image[0] == '\0')
        return xstrdup("");
    return xasprintf("%s %s", quadlet->image, quadlet->release);
}

static bool has_image(const struct registry_unit *unit, const struct registry_content *content,
                      const char *image)
{
    _cleanup_(freep) char *own = image_of(unit, content);

    return image[0] != '\0' && streq(own, image);
}

static bool is_from_compose(const struct registry_unit *unit)
{
    _cleanup_(unit_file_freep) struct unit_file *file = registry_content_parse(registry_wanted_content(unit));

    return unit_file_is_from_compose(file);
}

static bool follows_image(const struct registry_unit *unit, const char *image)
{
    const struct state_rules *state = &registry_wanted_requirements(unit)->state;
    const bool writes_data = state->written.count > 0 || state->has_unnamed;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    if (state->sticky == STICKY_YES || (writes_data && state->sticky != STICKY_NO))
        return false;
    if (!has_image(unit, registry_wanted_content(unit), image))
        return false;
    file = registry_content_parse(registry_wanted_content(unit));
    return unit_file_is_from_compose(file) && unit_file_get(file, XFLEET_SECTION, "UpdateOnFailure") == NULL;
}

/* Whether the revision only restarts the unit, or is this user's release of another image. */
static bool is_step_of_images(const struct registry_unit *unit, const struct registry_revision *revision,
                              const char *user)
{
    _cleanup_(freep) char *image = image_of(unit, revision->content);

    if (revision[-1].number + 1 != revision->number)
        return false;
    if (revision[-1].content == revision->content)
        return true;
    return streq(revision->user, user) && !has_image(unit, revision[-1].content, image);
}

/* The failed unit returns to its last healthy revision, which may be several releases ago. The other unit
 * then goes as far back, if it was healthy with that image, and loses no edit and no other user's release. */
static void follow_further(const struct registry_unit *unit, const char *image, const char *user,
                           struct undo_unit *choice)
{
    const struct registry_revision *to = registry_revision(unit, choice->to);

    if (has_image(unit, to->content, image))
        return;
    while (to > unit->revisions && is_step_of_images(unit, to, user)) {
        to--;
        if (to->healthy && to->content != registry_wanted_content(unit) &&
            has_image(unit, to->content, image)) {
            choice->to = to->number;
            return;
        }
    }
}

void release_rest_find(const struct registry *registry, const struct registry_unit *failed,
                       const struct strlist *group, struct release_rest *ret)
{
    _cleanup_(strlist_done) struct strlist others = {0};
    const bool is_compose = is_from_compose(failed);
    /* Thousands of units of one directory may fail at once, and a reason names only a few. */
    const size_t max = is_compose ? SIZE_MAX : group->count + NAMES_MAX + 1;
    const struct registry_release *release = registry_release_rest(registry, failed, max, &others);
    _cleanup_(freep) char *image = NULL, *earlier_image = NULL;

    *ret = (struct release_rest){0};
    if (release == NULL)
        return;
    image = is_compose ? image_of(failed, registry_wanted_content(failed)) : xstrdup("");
    earlier_image = image_of(failed, registry_revision_before(failed)->content);
    ret->number = release->number;
    ret->returning = xcalloc(others.count, sizeof *ret->returning);
    for (size_t i = 0; i < others.count; i++) {
        const struct registry_unit *unit = registry_unit(registry, others.items[i]);
        struct undo_unit choice = undo_unit_of(registry, release, name_map_get(&release->units, unit->name));

        if (strlist_has(group, unit->name))
            continue;
        if (choice.fate != UNDO_GOES_BACK || !follows_image(unit, image)) {
            strlist_add(&ret->staying, unit->name);
            continue;
        }
        follow_further(unit, earlier_image, release->user, &choice);
        ret->returning[ret->count++] = choice;
    }
}

void release_rest_done(struct release_rest *rest)
{
    free(rest->returning);
    strlist_done(&rest->staying);
}

void release_rest_keep(struct release_rest *rest, size_t index)
{
    strlist_add(&rest->staying, rest->returning[index].name);
    rest->count--;
    memmove(&rest->returning[index], &rest->returning[index + 1],
            (rest->count - index) * sizeof *rest->returning);
}

static void add_name(struct strbuf *text, const char *name, size_t index)
{
    if (index < NAMES_MAX)
        strbuf_addf(text, "%s%s", index > 0 ? ", " : "", name);
    else if (index == NAMES_MAX)
        strbuf_add(text, " and more");
}

void release_rest_describe(const struct release_rest *rest, struct strbuf *reason)
{
    if (rest->count > 0)
        strbuf_add(reason, "; also rolling back, for the same image: ");
    for (size_t i = 0; i < rest->count; i++)
        add_name(reason, rest->returning[i].name, i);
    if (rest->staying.count > 0)
        strbuf_addf(reason, "; the rest of release %u stays: ", rest->number);
    for (size_t i = 0; i < rest->staying.count; i++)
        add_name(reason, rest->staying.items[i], i);
}
