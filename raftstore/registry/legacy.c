/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/legacy.h"

#include "raftstore/registry/contents.h"
#include "raftstore/registry/state.h"
#include "units/name.h"

/* The rules that may concern the content. It is not parsed, so that all versions get the same. */
static unsigned possible_rules(const struct registry_content *content)
{
    return (strstr(content->text, "ExecPrepare") != NULL ? LEGACY_PREPARE : 0) |
           (content->manifest != NULL ? LEGACY_FILES : 0);
}

static const struct registry_revision *find_revision(const struct registry *registry,
                                                     const struct registry_unit *unit,
                                                     const struct registry_content *content)
{
    _cleanup_(freep) char *template = unit->timer != NULL ? unit_name_template(unit->name) : NULL;

    if (template != NULL) /* The instance of a timer has the revisions of its template. */
        unit = registry_unit(registry, template) ?: unit;
    return registry_revision_with(registry, unit, content);
}

unsigned registry_legacy(const struct registry *registry, const struct registry_unit *unit,
                         const struct registry_content *content)
{
    const struct registry_revision *revision;

    if (content == NULL)
        return 0;
    if (registry->level < FEATURE_LEVEL_SANDBOX)
        return possible_rules(content);
    revision = find_revision(registry, unit, content);
    return revision != NULL ? revision->legacy & LEGACY_ALL : 0;
}

bool registry_refuses_host_file(const struct registry *registry, const struct registry_unit *unit,
                                const struct registry_content *content)
{
    const struct registry_revision *revision;

    if (content == NULL || registry->level < FEATURE_LEVEL_HOST_FILES)
        return false;
    revision = find_revision(registry, unit, content);
    return revision != NULL && !(revision->legacy & LEGACY_HOST_FILE);
}

void registry_legacy_describe(const struct registry *registry, Fleet__UnitChange *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->name);

    if (registry->level >= FEATURE_LEVEL_LEGACY && unit != NULL && change->has_text &&
        (registry_legacy(registry, unit, unit->content) & LEGACY_FILES) &&
        !registry_needs_restart(registry, unit, (const char *)change->text.data, change->text.len))
        change->legacy = LEGACY_FILES;
}

void registry_legacy_mark(struct registry *registry, unsigned before)
{
    const bool marks_sandbox = before < FEATURE_LEVEL_SANDBOX && registry->level >= FEATURE_LEVEL_LEGACY,
               marks_host_file =
                   before < FEATURE_LEVEL_HOST_FILES && registry->level >= FEATURE_LEVEL_HOST_FILES;

    if (!marks_sandbox && !marks_host_file)
        return;
    for (struct registry_unit *unit = registry->units; unit != NULL; unit = unit->hh.next)
        for (size_t i = 0; i < unit->revision_count; i++) {
            struct registry_revision *revision = &unit->revisions[i];

            if (marks_sandbox)
                revision->legacy = possible_rules(revision->content);
            if (marks_host_file)
                revision->legacy |= LEGACY_HOST_FILE;
            if (revision->legacy != 0)
                registry_unit_open(registry, unit);
        }
}
