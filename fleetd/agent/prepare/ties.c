/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/prepare/ties.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/jobs/placeholder.h"
#include "units/name.h"

static bool holds_assignment(const struct preparation *p)
{
    return p != NULL && p->unit != NULL && !p->is_carried_out;
}

/* The unfinished preparation that keeps the assignment waiting; NULL: none. */
static const struct preparation *obstacle(const struct preparation *p)
{
    return p->result != PREPARE_DONE ? p : p->awaited;
}

static bool is_on_host(const struct preparation *p)
{
    return p->unit->written != NULL && !placeholder_is(p->unit);
}

static bool wait_for(struct preparation *p, const struct preparation *other, bool is_optional)
{
    const struct preparation *cause = obstacle(other);

    if (obstacle(p) != NULL || cause == NULL || (is_optional && cause->failure != NULL))
        return false;
    p->awaited = cause;
    return true;
}

/* Returns whether one of the two has begun to wait. */
static bool review_pair(struct preparation *p, const char *name, bool is_optional)
{
    const struct local_unit *unit = name != NULL ? agent_find(p->agent, name) : NULL;
    struct preparation *named = unit != NULL ? unit->pending : NULL;
    bool together;

    if (!holds_assignment(named) || named == p)
        return false;
    together = named->batch == p->batch;
    return ((together || !is_on_host(named)) && wait_for(p, named, is_optional)) ||
           (together && is_on_host(named) && is_on_host(p) && wait_for(named, p, is_optional));
}

static bool review_list(struct preparation *p, const struct strlist *names, bool is_optional)
{
    bool changed = false;

    for (size_t i = 0; i < names->count; i++)
        changed = review_pair(p, names->items[i], is_optional) || changed;
    return changed;
}

/* The service of a socket or path unit; NULL: the unit is none. The caller owns the name. */
static char *activated_service(const struct preparation *p)
{
    const bool is_socket = str_has_suffix(p->name, ".socket");
    const char *named;

    if (!is_socket && !str_has_suffix(p->name, ".path"))
        return NULL;
    named = unit_file_get(p->file, is_socket ? "Socket" : "Path", is_socket ? "Service" : "Unit");
    if (named != NULL)
        return unit_name_expand(p->name, named);
    return xasprintf("%.*s.service", (int)(strrchr(p->name, '.') - p->name), p->name);
}

static bool review_unit(struct preparation *p)
{
    const struct requirements *requirements = p->requirements;
    _cleanup_(freep) char *service = activated_service(p);
    bool changed = review_pair(p, requirements->timer_starts, false);

    changed = review_pair(p, service, false) || changed;
    changed = review_list(p, &requirements->machine_of, false) || changed;
    changed = review_list(p, &requirements->dependencies.required, false) || changed;
    return review_list(p, &requirements->dependencies.wanted, true) || changed;
}

static void describe(struct preparation *p)
{
    const struct preparation *cause = p->awaited;
    char *text = NULL;

    p->tie_failed = cause != NULL && cause->failure != NULL;
    if (p->tie_failed)
        text = xasprintf("it waits for %s: %s", cause->name, cause->failure);
    else if (cause != NULL)
        text = xasprintf("waiting for %s to be prepared", cause->name);
    if (text != NULL && (p->tie == NULL || !streq(p->tie, text)))
        agent_unit_mark_unreported(p->agent, p->unit);
    free(p->tie);
    p->tie = text;
}

void prepare_review_ties(struct agent *agent)
{
    struct preparation *p;
    bool changed = true;

    DL_FOREACH (agent->prepare.all, p)
        p->awaited = NULL;
    while (changed) { /* Each round but the last makes another assignment wait. */
        changed = false;
        DL_FOREACH (agent->prepare.all, p)
            changed = (holds_assignment(p) && review_unit(p)) || changed;
    }
    DL_FOREACH (agent->prepare.all, p)
        describe(p);
}
