/* SPDX-License-Identifier: Apache-2.0 */
/* Names the units of other applications that a change stops or restarts, or that depend on a changed unit. */
#include <config.h>

#include "base/alloc.h"
#include "base/name_set.h"
#include "fleetd/scheduler/checks/dependents.h"
#include "fleetd/scheduler/checks/rows.h"
#include "fleetd/scheduler/checks/shared_names.h"
#include "fleetd/scheduler/credentials.h"
#include "raftstore/registry/replicas.h"

enum impact {
    IMPACT_NONE,
    IMPACT_RESTART, /* systemd passes it on by Requires=, BindsTo= and PartOf=. */
    IMPACT_STOP,    /* systemd passes it on in the same way. */
    IMPACT_REMOVAL, /* The unit leaves its machine, and so do those that name it in MachineOf=. */
};

static enum impact impact_of(const struct unit_change *change)
{
    if (change == NULL || change->before == NULL)
        return IMPACT_NONE;
    if (change->destroy || change->desired == FLEET__DESIRED_STATE__DESIRED_INACTIVE ||
        (change->scales && change->replicas == 0))
        return IMPACT_REMOVAL;
    if (change->desired == FLEET__DESIRED_STATE__DESIRED_LOADED && !change->applies)
        return IMPACT_STOP;
    return change->restarts || change_is_new(change) ? IMPACT_RESTART : IMPACT_NONE;
}

/* Whether the transaction itself stops the unit. */
static bool goes_down(const struct unit_changes *changes, const struct registry_unit *unit)
{
    return impact_of(changes_find(changes, unit->name)) >= IMPACT_STOP ||
           impact_of(changes_find(changes, registry_history_owner(changes->registry, unit)->name)) >=
               IMPACT_STOP;
}

/* The option by which the impact on 'unit' reaches 'other'; NULL: it does not. */
static const char *find_tie(const struct registry_unit *unit, const struct registry_unit *other,
                            enum impact impact)
{
    if (impact == IMPACT_REMOVAL && strlist_has(&other->requirements->machine_of, unit->name))
        return "MachineOf=";
    if (strlist_has(&other->requirements->dependencies.restarts_with, unit->name) &&
        (unit->requirements->global || other->requirements->global || streq(unit->target, other->target)))
        return "Requires=, BindsTo= or PartOf=";
    return NULL;
}

/* Whether the unit is not the change's, and the transaction does not stop it anyway. */
static bool is_bystander(const struct unit_changes *changes, const struct unit_change *change,
                         const struct registry_unit *unit)
{
    return unit->desired != UNIT_STATE_INACTIVE && !goes_down(changes, unit) &&
           application_after(changes, unit->name).set != application_after(changes, change->name).set;
}

/* A new revision that differs only in [X-Fleet] may restart nothing. */
static bool is_hit(const struct unit_changes *changes, const struct unit_change *change,
                   const struct registry_unit *instance)
{
    return impact_of(change) > IMPACT_RESTART || change->restarts ||
           scheduler_revision_restarts(changes->scheduler, changes->registry, instance, change->text,
                                       change->text_size);
}

/* Follows the ties from the change's instances, also through units of its own application. */
static void warn_of_tied(struct unit_changes *changes, struct unit_change *change, enum impact impact)
{
    _cleanup_(name_set_done) struct name_set reached = {0};
    const struct registry_unit *unit, *other;

    for (size_t i = 0; (unit = registry_rollout_instance(changes->registry, change->before, i)) != NULL; i++)
        if (unit->desired != UNIT_STATE_INACTIVE &&
            registry_index_count(changes->registry, INDEX_NAMING, unit->name) > 0 &&
            is_hit(changes, change, unit))
            name_set_add(&reached, unit->name);
    NAME_SET_FOREACH (at, &reached) {
        unit = registry_unit(changes->registry, at->name);
        REGISTRY_FOREACH (other, changes->registry, INDEX_NAMING, unit->name) {
            const char *tie = find_tie(unit, other, impact);
            _cleanup_(freep) char *who = NULL;

            if (tie == NULL || goes_down(changes, other) || !name_set_add(&reached, other->name) ||
                !is_bystander(changes, change, other))
                continue;
            who = application_describe_unit(registry_history_owner(changes->registry, other)->name,
                                            application_after(changes, other->name));
            change_warn(change, "%s %s with it (%s)", who, impact == IMPACT_RESTART ? "restarts" : "stops",
                        tie);
            change->affects_others = true;
        }
    }
}

static bool keeps_an_instance(struct unit_changes *changes, const char *service)
{
    const struct name_users *users = shared_name_users(changes, NAME_SERVICE, service);

    for (size_t i = 0; i < users->count; i++) {
        const struct registry_unit *unit = registry_unit(changes->registry, users->items[i].unit);

        if (unit == NULL || (registry_wanted_state(unit) != UNIT_STATE_INACTIVE && !goes_down(changes, unit)))
            return true;
    }
    return false;
}

/* A client that loses a service's last instance gets a warning of its own. The others share one. */
static void warn_of_dependents(struct unit_changes *changes, struct unit_change *change,
                               const struct dependents *dependents)
{
    const struct registry_unit *first = registry_rollout_instance(changes->registry, change->before, 0);
    const bool stops = impact_of(change) >= IMPACT_STOP;
    _cleanup_(strlist_done) struct strlist own_services = {0};
    _cleanup_(name_set_done) struct name_set except = {0};
    _cleanup_(freep) char *needed = NULL;

    if (dependents->count == 0 || first == NULL || !is_hit(changes, change, first))
        return;
    service_add_names(&first->requirements->service, first->name, &own_services);
    for (size_t i = 0; i < dependents->count; i++) {
        const char *name = dependents->items[i].unit->name, *service = dependents->items[i].service;
        const struct application application = application_after(changes, name);

        if (goes_down(changes, dependents->items[i].unit) ||
            application.set == application_after(changes, change->name).set) {
            name_set_add(&except, name);
        } else if (stops && strlist_has(&own_services, service ?: "") &&
                   !keeps_an_instance(changes, service)) {
            _cleanup_(freep) char *who = application_describe_unit(name, application);

            change_warn(change, "%s needs the service %s, which has no other instance", who, service);
            change->affects_others = true;
            name_set_add(&except, name);
        }
    }
    needed = dependents_describe(changes->registry, dependents, &except);
    if (needed == NULL)
        return;
    change_warn(change, "it %s, and is %s", stops ? "stops" : "restarts", needed);
    change->affects_others = true;
}

int check_ties(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    _cleanup_(dependents_search_done) struct dependents_search search = {.registry = changes->registry};

    CHANGES_FOREACH (change, changes) {
        const enum impact impact = impact_of(change);

        if (impact != IMPACT_NONE)
            warn_of_tied(changes, change, impact);
        if (impact != IMPACT_NONE && registry_wanted_state(change->before) == UNIT_STATE_LAUNCHED)
            warn_of_dependents(changes, change, dependents_of(&search, change->name));
    }
    return 0;
}
