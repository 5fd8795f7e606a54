/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/successors.h"

#include <assert.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/state.h"
#include "units/name.h"
#include "units/quadlet/compose_lines.h"
#include "units/quadlet/quadlet.h"

/* ---- the two forms ---- */

char *successor_other_name(const char *unit)
{
    const int stem = (int)strcspn(unit, "@.");

    if (streq(unit + stem, ".service"))
        return xasprintf("%.*s@.service", stem, unit);
    return streq(unit + stem, "@.service") ? xasprintf("%.*s.service", stem, unit) : NULL;
}

static bool has_record(const struct registry_content *content, const char *name)
{
    return unit_text_has_record(content->text, content->text_size, name);
}

bool registry_is_compose_service(const struct registry *registry, const struct registry_unit *unit)
{
    return registry_level(registry) >= FEATURE_LEVEL_SUCCESSORS && unit->set != 0 &&
           has_record(unit->content, RECORD_CHECKSUM);
}

/* NULL: the unit is no Compose service, or its application has only this form of it. */
static const struct registry_unit *other_form(const struct registry *registry,
                                              const struct registry_unit *unit)
{
    _cleanup_(freep) char *name =
        registry_is_compose_service(registry, unit) ? successor_other_name(unit->name) : NULL;
    const struct registry_unit *other = name != NULL ? registry_unit(registry, name) : NULL;

    if (other == NULL || other->set != unit->set)
        return NULL;
    return registry_is_compose_service(registry, other) && other->revision_count > 0 ? other : NULL;
}

bool registry_succeeds(const struct registry *registry, const struct registry_unit *unit,
                       const struct registry_unit *other)
{
    return unit->revision_count > 0 && other_form(registry, unit) == other &&
           unit->revisions[0].number > other->revisions[0].number;
}

static const struct registry_unit *successor_of(const struct registry *registry,
                                                const struct registry_unit *unit)
{
    const struct registry_unit *other = other_form(registry, unit);

    return other != NULL && registry_succeeds(registry, other, unit) ? other : NULL;
}

/* ---- the end of the predecessor ---- */

static bool follows(const struct registry_unit *unit, const struct registry_content *content,
                    const char *peer)
{
    return strlist_has(&registry_requirements(unit, content)->machine_of, peer);
}

bool registry_is_followed(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_unit *other;
    char key[REGISTRY_SET_KEY_SIZE];

    registry_set_key(unit->set, key);
    REGISTRY_FOREACH (other, registry, INDEX_SET, key) {
        const struct registry_revision *fallback =
            registry_rollout(other) != NULL ? registry_revision_before(other) : NULL;

        if (follows(other, other->content, unit->name))
            return true;
        if (fallback != NULL && follows(other, fallback->content, unit->name))
            return true;
    }
    return false;
}

/* A template without replicas has nothing that could become healthy. */
static bool has_taken_over(const struct registry *registry, const struct registry_unit *successor)
{
    const struct registry_revision *newest = registry_newest_revision(successor);

    return newest->state == ROLLOUT_DONE &&
           (newest->healthy || registry_rollout_instance(registry, successor, 0) == NULL);
}

void registry_list_succeeded(const struct registry *registry, const struct registry_unit *unit,
                             struct strlist *ret)
{
    const struct registry_unit *member;
    char key[REGISTRY_SET_KEY_SIZE];

    if (!registry_is_compose_service(registry, unit))
        return;
    registry_set_key(unit->set, key);
    REGISTRY_FOREACH (member, registry, INDEX_SET, key) {
        const struct registry_unit *successor = successor_of(registry, member);

        if (successor == NULL || strlist_has(ret, member->name))
            continue;
        if (has_taken_over(registry, successor) && !registry_is_followed(registry, member))
            strlist_add(ret, member->name);
    }
}

/* ---- the history ---- */

unsigned registry_first_revision_number(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_unit *predecessor = other_form(registry, unit);

    return predecessor != NULL ? registry_newest_revision(predecessor)->number + 1 : 1;
}

void registry_pass_on_history(struct registry *registry, const struct registry_unit *unit)
{
    struct registry_unit *successor = (struct registry_unit *)successor_of(registry, unit);
    bool has_healthy;

    if (successor == NULL)
        return;
    has_healthy = registry_last_healthy(successor) != NULL;
    for (size_t i = unit->revision_count; i-- > 0;) {
        struct registry_revision revision = unit->revisions[i];

        if (revision.number >= successor->revisions[0].number) /* It was restarted or released meanwhile. */
            continue;
        /* New replicas may get the last healthy unit file, so that must be one of the successor's own. */
        revision.healthy = revision.healthy && has_healthy;
        revision.unfinished = false;
        if (revision.state == ROLLOUT_RUNNING || revision.state == ROLLOUT_PAUSED)
            revision.state = ROLLOUT_REPLACED;
        registry_revision_prepend(registry, successor, &revision);
    }
}

/* ---- rollbacks ---- */

static bool has_other_form(const struct registry_unit *unit, const struct requirements *earlier)
{
    return earlier->quadlet != NULL &&
           (strchr(earlier->quadlet->file_name, '@') != NULL) != (strchr(unit->name, '@') != NULL);
}

static bool has_lost_peer(const struct registry *registry, const struct requirements *earlier)
{
    for (size_t i = 0; i < earlier->machine_of.count; i++) {
        _cleanup_(freep) char *other = successor_other_name(earlier->machine_of.items[i]);

        if (other != NULL && registry_unit(registry, other) != NULL &&
            registry_unit(registry, earlier->machine_of.items[i]) == NULL)
            return true;
    }
    return false;
}

enum misfit registry_find_misfit(const struct registry *registry, const struct registry_unit *unit,
                                 const struct registry_content *earlier)
{
    const struct requirements *requirements;

    if (!registry_is_compose_service(registry, unit))
        return MISFIT_NONE;
    requirements = registry_requirements(unit, earlier);
    if (has_other_form(unit, requirements) || has_lost_peer(registry, requirements))
        return MISFIT_REPLICAS;
    if (!has_record(earlier, RECORD_CHECKSUM)) /* A converted directory does not record its timers. */
        return MISFIT_NONE;
    if (has_record(earlier, RECORD_SCHEDULED) != has_record(registry_wanted_content(unit), RECORD_SCHEDULED))
        return MISFIT_SCHEDULE;
    return MISFIT_NONE;
}

const char *misfit_text(enum misfit misfit)
{
    assert(misfit != MISFIT_NONE);
    return misfit == MISFIT_REPLICAS ? "from before a change between one container and replicas"
                                     : "from before OnCalendar was added or removed";
}
