/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that a unit can have the mirror that it asks for, and names what a failover costs. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/name_set.h"
#include "base/times.h"
#include "fleetd/scheduler/checks/rows.h"
#include "fleetd/scheduler/mirrors/failover.h"
#include "fleetd/scheduler/placement/facts.h"
#include "fleetd/scheduler/placement/machine_facts.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/homes/sharers.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/ties.h"
#include "units/name.h"

#define VOTERS_MIN      3u
#define WATCHDOG_MIN_MS 10000u /* A service notifies at half of this time, and a pause may take 3 s. */

/* ---- the units that are tied to one, as they will be ---- */

static const struct requirements *requirements_of(const void *data, const char *name)
{
    const struct unit_changes *changes = data;
    struct unit_change *change = changes_find(changes, name);
    const struct registry_unit *unit = registry_unit(changes->registry, name);

    return change != NULL ? change_requirements(change) : unit != NULL ? unit->requirements : NULL;
}

static bool has_data(const struct requirements *r)
{
    return r->state.written.count + r->state.opened.count > 0;
}

static const char *changed_unit(const void *data, const char *unit, enum tie_kind kind, size_t index)
{
    const struct unit_changes *changes = data;
    const struct strlist *followers = name_map_get(&changes->followers, unit);

    if (kind == TIE_DATA && has_data(requirements_of(changes, unit)))
        return index < changes->count ? changes->items[index].name : NULL;
    return followers != NULL && index < followers->count ? followers->items[index] : NULL;
}

static void find_tied(const struct unit_changes *changes, const char *first, struct name_set *tied)
{
    const struct tie_walk walk = {changes->registry, TIES_REFUSAL, .requirements = requirements_of,
                                  .data = changes, .source = {changed_unit, .data = changes}};

    name_set_add(tied, first);
    if (!requirements_of(changes, first)->global)
        ties_walk(&walk, tied);
}

/* The stop time that the unit has with OnDisconnect=stop. */
static uint64_t stop_ms_of(const struct unit_changes *changes, const char *name)
{
    struct unit_change *change = changes_find(changes, name);
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(requirements_freep) struct requirements *r = NULL;

    if (change == NULL || change->text == NULL)
        file = registry_content_parse(registry_unit(changes->registry, name)->content);
    else if (unit_file_parse(change->text, change->text_size, &file, NULL) < 0)
        return 0;
    unit_file_add(file, XFLEET_SECTION, "OnDisconnect", "stop");
    r = requirements_new(file, name);
    return r->stop_ms;
}

/* ---- refusals ---- */

static int check_machine_count(const struct registry *registry, const struct requirements *r, struct err *err)
{
    _cleanup_(freep) struct plan_label *labels = NULL;
    size_t count, fitting = 0;
    _cleanup_(freep) struct plan_machine *machines = machine_facts_new(registry, &labels, &count);

    for (size_t i = 0; i < count && fitting < 2; i++) {
        _cleanup_(freep) char *unmet =
            plan_unmet_option(&(struct plan_facts){.machines = &machines[i], .machine_count = 1}, r);

        fitting += unmet == NULL && !registry_machine(registry, machines[i].id)->leaving;
    }
    return fitting >= 2
               ? 0
               : err_set(err, -EINVAL,
                         "a mirror needs two machines that fit the unit, and there %s: add a machine, or "
                         "remove MirrorIntervalSec=",
                         fitting == 1 ? "is only one" : "is none");
}

/* The voters that the cluster has when it has settled. */
static int check_voters(const struct registry *registry, struct err *err)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);
    uint64_t voters = 0;

    for (size_t i = 0; i < count; i++)
        voters += !machines[i]->no_store && !machines[i]->leaving && machines[i]->vote != VOTE_NEVER &&
                  registry_trusts_machine(registry, machines[i]->id);
    return earlier_ms(voters, registry_setting_number(registry, SETTING_VOTERS)) >= VOTERS_MIN
               ? 0
               : err_set(
                     err, -EINVAL,
                     "FailoverMaxLossSec= needs three voters, or the loss of one machine would stop the unit "
                     "and leave no leader: add voters, or remove the option and use fleetctl move --mirror");
}

static int check_limit(const struct unit_changes *changes, const struct mirror_rules *rules, uint64_t stop_ms,
                       struct err *err)
{
    const uint64_t run_on_ms = (failover_run_on_ms(changes->scheduler, stop_ms) + 999) / 1000 * 1000;
    _cleanup_(freep) char *limit = duration_format(rules->max_loss_ms), *run_on = duration_format(run_on_ms),
                          *least = duration_format(rules->interval_ms + run_on_ms);

    return rules->max_loss_ms >= rules->interval_ms + run_on_ms
               ? 0
               : err_set(err, -EINVAL,
                         "FailoverMaxLossSec=%s cannot be kept: a host that is cut off may write for %s more "
                         "(its lease and the stop time); allow at least %s, or lower MirrorIntervalSec= or "
                         "TimeoutStopSec=",
                         limit, run_on, least);
}

static bool has_mirror(const struct unit_changes *changes)
{
    return changes->asks_for_mirror || registry_index_count(changes->registry, INDEX_MIRRORED, "") > 0;
}

/* A template is judged by its first replica, because its own directories and volumes have no names. */
static int check_copyable(const struct unit_changes *changes, const char *name, struct err *err)
{
    struct unit_change *change = changes_find(changes, name);
    _cleanup_(requirements_freep) struct requirements *replica = NULL;
    const struct requirements *r = requirements_of(changes, name);

    if (change != NULL && change->requirements != NULL) {
        r = change_first_instance(change);
    } else if (unit_name_is_template(name)) {
        _cleanup_(unit_file_freep) struct unit_file *file =
            registry_content_parse(registry_unit(changes->registry, name)->content);
        _cleanup_(freep) char *first = registry_replica_name(name, 1);

        replica = requirements_new(file, first);
        r = replica;
    }
    if (!registry_is_sticky(changes->registry, r))
        return 0;
    return move_check_data(name, &r->state, "a mirror cannot copy that", err);
}

/* The rules of tied units count together, so a change of any of them is checked. */
int check_mirror(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct requirements *own = change->requirements;
    _cleanup_(name_set_done) struct name_set tied = {0};
    struct mirror_rules rules = {0};
    uint64_t stop_ms = 0;

    if (!change_is_judged(changes, change) || !has_mirror(changes) ||
        registry_level(changes->registry) < FEATURE_LEVEL_MIRRORS)
        return 0;
    if (own->mirror.interval_ms > 0 && !registry_is_sticky(changes->registry, own))
        return err_set(err, -EINVAL, "MirrorIntervalSec= needs a sticky unit: %s",
                       own->state.written.count > 0 ? "add Sticky=yes"
                                                    : "give it a StateDirectory= or a named volume");
    find_tied(changes, change->name, &tied);
    NAME_SET_FOREACH (entry, &tied)
        if (requirements_of(changes, entry->name) != NULL)
            mirror_rules_merge(&rules, &requirements_of(changes, entry->name)->mirror);
    if (rules.interval_ms == 0)
        return 0;
    NAME_SET_FOREACH (entry, &tied) {
        const struct requirements *r = requirements_of(changes, entry->name);

        if (r == NULL || r->global)
            continue;
        if (check_copyable(changes, entry->name, err) < 0)
            return -EINVAL;
        if (rules.max_loss_ms > 0)
            stop_ms = later_ms(stop_ms, stop_ms_of(changes, entry->name));
    }
    if (own->mirror.interval_ms > 0 &&
        check_machine_count(changes->registry, change_first_instance(change), err) < 0)
        return -EINVAL;
    if (own->mirror.max_loss_ms > 0 && check_voters(changes->registry, err) < 0)
        return -EINVAL;
    return rules.max_loss_ms > 0 ? check_limit(changes, &rules, stop_ms, err) : 0;
}

/* ---- the writers, as they will be ---- */

/* The id of its machine; "": unknown. */
static const char *machine_of(const struct unit_changes *changes, const char *name)
{
    const struct requirements *r = requirements_of(changes, name);
    const struct registry_home *home = registry_recorded_home(changes->registry, name);
    const struct registry_unit *unit = registry_unit(changes->registry, name);
    size_t count;
    const struct registry_machine *const *machines = registry_machines(changes->registry, &count);

    for (size_t i = 0; i < count && r->has_machine_id; i++)
        if (str_has_prefix(machines[i]->id, r->machine_id) || streq(machines[i]->hostname, r->machine_id))
            return machines[i]->id;
    return r->global ? "" : home != NULL ? home->machine_id : unit != NULL ? unit->target : "";
}

/* A unit without a machine is assumed to come to the data. */
static bool may_share_lease(const void *data, const struct tie *tie)
{
    const struct unit_changes *changes = data;
    const struct requirements *from = requirements_of(changes, tie->from),
                              *to = requirements_of(changes, tie->to);
    const char *here, *there;

    if (unit_name_is_template(tie->to) && changes_find(changes, tie->to) == NULL)
        return false;
    if (tie->kind != TIE_DATA)
        return !from->global && !to->global;
    if (!(registry_is_sticky(changes->registry, from) && state_writes(&to->state, &from->state.written)) &&
        !(registry_is_sticky(changes->registry, to) && state_writes(&from->state, &to->state.written)))
        return false;
    here = machine_of(changes, tie->from);
    there = machine_of(changes, tie->to);
    if (here[0] != '\0' && there[0] != '\0')
        return streq(here, there);
    return strncmp(tie->from, tie->to, strcspn(tie->to, "@") + 1) != 0; /* Replicas have their own data. */
}

static void advise_on_writer(const struct unit_changes *changes, struct unit_change *change, const char *name,
                             const char *owner, const struct mirror_rules *rules)
{
    const struct requirements *r = requirements_of(changes, name);
    const char *no_lease = sharer_why_no_lease(name, r), *fixed = sharer_why_fixed(changes->registry, r);
    struct err err = {0};

    if (no_lease != NULL && has_data(r))
        change_warn(change,
                    "%s may write the data of %s, and cannot have its lease, because %s; it prevents an "
                    "automatic failover: change that, or give it its own directory",
                    name, owner, no_lease);
    else if (fixed != NULL && has_data(r))
        change_warn(change,
                    "%s may write the data of %s, and stays behind in a failover, because %s: change that, "
                    "or give it its own directory",
                    name, owner, fixed);
    if (no_lease == NULL && check_limit(changes, rules, stop_ms_of(changes, name), &err) < 0)
        change_warn(change, "%s shares the lease of %s, so %s", name, owner, err.text);
}

/* A warning comes with the writer's change, or else with that of the unit which fails over. */
static void advise_on_writers(const struct unit_changes *changes, struct unit_change *change)
{
    const struct tie_walk walk = {changes->registry, TIES_SHARERS, may_share_lease,
                                  requirements_of,   changes,      {changed_unit, .data = changes}};
    _cleanup_(name_set_done) struct name_set group = {0};
    struct mirror_rules rules = {0};
    const char *owner = NULL;

    name_set_add(&group, change->name);
    ties_walk(&walk, &group);
    NAME_SET_FOREACH (entry, &group) {
        mirror_rules_merge(&rules, &requirements_of(changes, entry->name)->mirror);
        if (owner == NULL && rules.max_loss_ms > 0)
            owner = entry->name;
    }
    NAME_SET_FOREACH (entry, &group) {
        const struct unit_change *other = changes_find(changes, entry->name);

        if (owner != NULL && owner != entry->name &&
            (other == change || (streq(owner, change->name) && (other == NULL || !change_is_new(other)))))
            advise_on_writer(changes, change, entry->name, owner, &rules);
    }
}

/* ---- advice ---- */

/* The advice comes with the revision that asks for the mirror or the failover, and not with each later one.
 * For an application, "apply" ends with what the loss of a host costs (scenarios/survival.h). */
int check_mirror_advice(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct mirror_rules *rules = &change->requirements->mirror,
                              *before = change->before != NULL ? &change->before->requirements->mirror : NULL;
    _cleanup_(freep) char *limit = NULL, *lease = NULL;
    uint64_t ms;

    if (change_is_new(change) && has_mirror(changes) &&
        registry_level(changes->registry) >= FEATURE_LEVEL_WRITERS)
        advise_on_writers(changes, change);
    if (rules->interval_ms == 0 || !change_is_new(change))
        return 0;
    limit = duration_format(rules->max_loss_ms);
    lease = duration_format(scheduler_ttl_ms(changes->scheduler) - scheduler_ttl_ms(changes->scheduler) / 10);
    if (change->set == 0 && rules->max_loss_ms > 0 && (before == NULL || before->max_loss_ms == 0))
        change_warn(
            change,
            "an automatic failover loses the writes of up to %s; and the unit stops, with those tied to it, "
            "while its host reaches no leader for %s",
            limit, lease);
    if (duration_parse(unit_file_last(change_file(change), "Service", "WatchdogSec"), &ms, NULL) == 0 &&
        ms > 0 && ms < WATCHDOG_MIN_MS)
        change_warn(
            change,
            "a round of its mirror may pause it for longer than WatchdogSec= allows: use 10s or more");
    return 0;
}
