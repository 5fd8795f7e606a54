/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/drains/kept_copy.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/status.h"

static bool can_name(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy)) {
        const struct host *host = host_find(scheduler->hosts, copy->machine_id);

        if (copy->role == COPY_BEING_REPLACED && copy->content == NULL && host != NULL &&
            host_is_unknown(host))
            return false;
    }
    return registry_level(scheduler->registry) >= FEATURE_LEVEL_COPIES;
}

/* The old copy is preferred until the current one has proved itself. An old revision on a lost machine is
 * kept as a last resort: the unit can fall back to it. */
static const struct registry_copy *choose(const struct scheduler *scheduler, const struct registry_unit *unit,
                                          bool leaves)
{
    const bool is_done = registry_in_handover(unit) && scheduler_handover_is_done(scheduler, unit);
    const struct host *keeper = scheduler_keeper(scheduler, unit);
    const struct scheduler_report *report = scheduler_report(scheduler, unit->target, unit->name);

    if (keeper != NULL && !is_done)
        return registry_previous_on(unit, keeper->id);
    if (leaves && copy_is_up(report))
        return registry_copy_on(unit, unit->target);
    return !is_done && scheduler_keeps_old_revision(unit) ? registry_kept_copy(unit) : NULL;
}

/* What the copy's machine has carried out, or else what the registry has recorded. Borrows the texts. */
static Fleet__KeptCopy describe(const struct scheduler *scheduler, const struct registry_copy *copy)
{
    const struct scheduler_report *report = scheduler_report(scheduler, copy->machine_id, copy->unit->name);
    Fleet__KeptCopy kept = FLEET__KEPT_COPY__INIT;

    kept.machine_id = (char *)copy->machine_id;
    if (report != NULL && report->hash[0] != '\0' && copy_has_reached(report, 1)) {
        kept.hash = report->hash;
        kept.generation = scheduler_reported_generation(copy, report);
    } else if (copy->content != NULL) {
        kept.hash = (char *)copy->content->hash;
        kept.generation = copy->generation;
    }
    return kept;
}

Fleet__KeptCopy *scheduler_name_kept_copy(const struct scheduler *scheduler, const struct registry_unit *unit,
                                          bool leaves)
{
    Fleet__KeptCopy kept = FLEET__KEPT_COPY__INIT;
    const struct registry_copy *copy;

    if (!can_name(scheduler, unit))
        return NULL;
    copy = choose(scheduler, unit, leaves);
    if (copy != NULL)
        kept = describe(scheduler, copy);
    kept.machine_id = xstrdup(kept.machine_id);
    kept.hash = xstrdup(kept.hash);
    return xmemdup(&kept, sizeof kept);
}

/* A machine that reports an unknown unit file does not take the recorded revision away. */
bool scheduler_kept_copy_has_changed(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_content *content;
    const struct registry_copy *copy;
    Fleet__KeptCopy kept;

    if (!registry_in_handover(unit) || !can_name(scheduler, unit))
        return false;
    copy = choose(scheduler, unit, false);
    if (copy == NULL)
        return registry_kept_copy(unit) != NULL;
    kept = describe(scheduler, copy);
    content = registry_find_content(scheduler->registry, unit, kept.hash);
    return content != NULL && (content != copy->content || kept.generation > copy->generation);
}

/* What is wrong with the current copy. */
static char *trouble_text(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_report *report = scheduler_report(scheduler, unit->target, unit->name);
    const char *host = scheduler_hostname(scheduler, unit->target);
    _cleanup_(freep) char *why = NULL;

    if (unit->target[0] == '\0')
        return xstrdup("has no machine");
    if (copy_outcome(report, unit) != OUTCOME_FAILED && !copy_has_ended(report, unit))
        return xasprintf("has not become healthy on %s", host);
    why = scheduler_failure_text(scheduler, unit->target, unit, report);
    return xasprintf("failed on %s (%s)", host, why);
}

char *scheduler_fall_back_reason(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const char *threat = scheduler_kept_copy_threat(scheduler, unit);
    const char *keeper = scheduler_hostname(scheduler, registry_kept_copy(unit)->machine_id);
    _cleanup_(freep) char *trouble = trouble_text(scheduler, unit);

    if (threat == NULL)
        return xasprintf("the new revision %s; rolling back to the old revision on %s", trouble, keeper);
    return xasprintf("the new revision %s; rolling back to the old revision, because its machine %s %s",
                     trouble, keeper, threat);
}
