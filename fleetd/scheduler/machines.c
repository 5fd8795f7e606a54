/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/machines.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_index.h"
#include "units/name.h"
#include "units/requirements.h"

struct host *host_find(struct host *hosts, const char *id)
{
    return hosts != NULL ? name_index_item(&hosts->index->by_id, id) : NULL;
}

static int compare_hosts(const struct host *a, const struct host *b)
{
    return strcmp(a->id, b->id);
}

struct host *host_get(struct host **hosts, struct host_index *index, const char *id, uint64_t now_ms)
{
    struct host *host = host_find(*hosts, id);
    const struct host *last = *hosts != NULL ? (*hosts)->hh.prev : NULL;

    if (host != NULL)
        return host;
    host = NEW0(struct host);
    snprintf(host->id, sizeof host->id, "%s", id);
    host->state = MACHINE_EXPECTED;
    host->heard_ms = now_ms;
    host->drain_due_ms = UINT64_MAX;
    host->index = index;
    if (last == NULL || compare_hosts(last, host) < 0)
        DL_APPEND2(*hosts, host, hh.prev, hh.next);
    else
        DL_INSERT_INORDER2(*hosts, host, compare_hosts, hh.prev, hh.next);
    name_index_add_item(&index->by_id, host, host->id);
    host_list_add(&index->silent, host);
    index->expected_count++;
    index->globals_stale = true;
    host_attend(host);
    return host;
}

void host_set_state(struct host *host, enum machine_state state)
{
    host->index->expected_count += state == MACHINE_EXPECTED;
    host->index->expected_count -= host->state == MACHINE_EXPECTED;
    host->state = state;
    if (state == MACHINE_READY)
        host_list_remove(&host->index->silent, host);
    else
        host_list_add(&host->index->silent, host);
}

void host_attend(struct host *host)
{
    host_list_add(&host->index->busy, host);
}

void host_outdate(struct host *host)
{
    if (host->index->tracks)
        name_set_add(&host->index->stale_machines, host->id);
}

bool host_is_in_plan(const struct host *host, const struct registry_unit *unit)
{
    const struct registry_copy *copy = unit != NULL ? registry_copy_on(unit, host->id) : NULL;

    return copy != NULL && unit->desired != UNIT_STATE_INACTIVE && copy->role != COPY_STOPPING;
}

void host_outdate_unit(struct host *host, const char *unit)
{
    const struct registry_unit *known;

    if (!host->index->tracks)
        return;
    known = registry_unit(host->index->registry, unit);
    name_set_add(&host->index->stale_units, unit);
    if (known != NULL && registry_is_held_back(known, "")) /* The plan reads only this host's copy again. */
        host_outdate(host);
    if (!host_is_in_plan(host, known) && host_may_have(host, unit))
        name_set_add(&host->uncounted, unit);
    else if (name_set_has(&host->uncounted, unit))
        name_set_remove(&host->uncounted, unit);
    else
        return;
    host_outdate(host);
}

/* The host's report or assignment of the unit has come or gone. */
static void index_unit(struct host *host, const char *unit)
{
    host_index_set_holder(host->index, host, unit, host_may_have(host, unit) || host_had(host, unit));
    host_outdate_unit(host, unit);
}

void ended_run_done(struct ended_run *run)
{
    free(run->unit);
    free(run->run.machine_id);
    free(run->run.hash);
    free(run->run.reason);
}

void host_remove(struct host **hosts, struct host *host)
{
    NAME_LIST_DELETE(*hosts, &host->index->by_id, host, id);
    NAME_MAP_FOREACH (struct ended_run, run, &host->global_runs)
        ended_run_done(run);
    name_map_done(&host->global_runs, NULL);
    host_forget_reports(host);
    host_forget_assignments(host);
    host_forget_units(host);
    host_set_state(host, MACHINE_READY);
    host_list_remove(&host->index->busy, host);
    host_list_remove(&host->index->drained, host);
    host->index->globals_stale = true;
    name_set_done(&host->uncounted);
    free(host->marks);
    strlist_done(&host->gate.unwanted);
    free(host->gate.rejected_why);
    free(host);
}

/* ---- reports ---- */

static struct host_report *report_find(const struct host *host, const char *unit)
{
    return name_index_item(&host->reports_by_unit, unit);
}

const struct scheduler_report *host_report(const struct host *host, const char *unit)
{
    const struct host_report *entry = host != NULL ? report_find(host, unit) : NULL;

    return entry != NULL ? &entry->report : NULL;
}

uint64_t host_report_since_ms(const struct host *host, const char *unit)
{
    struct host_report *entry = report_find(host, unit);

    return entry != NULL ? entry->since_ms : 0;
}

static void report_remove(struct host *host, struct host_report *entry)
{
    NAME_LIST_DELETE(host->reports, &host->reports_by_unit, entry, unit);
    index_unit(host, entry->unit);
    host->unknown_count -= entry->unknown;
    host->trigger_count -= entry->triggers;
    host->stray_count -= entry->stray;
    report_done(&entry->report);
    free(entry);
}

void host_forget_reports(struct host *host)
{
    while (host->reports != NULL)
        report_remove(host, host->reports);
}

/* Whether the unit is up and starts other units by itself. */
static bool is_trigger(const struct host_report *entry)
{
    static const char *const types[] = {".timer", ".socket", ".path"};

    for (size_t i = 0; i < ARRAY_SIZE(types); i++)
        if (str_has_suffix(entry->unit, types[i]))
            return !copy_is_down(&entry->report);
    return false;
}

static struct host_report *report_add(struct host *host, const char *unit, bool exists, bool stray)
{
    struct host_report *entry;

    if (!exists && host->unknown_count >= REPORTS_UNKNOWN_MAX)
        return NULL;
    entry = NEW_NAMED(struct host_report, unit, unit);
    entry->unknown = !exists;
    host->unknown_count += entry->unknown;
    entry->stray = stray;
    host->stray_count += stray;
    NAME_LIST_APPEND(host->reports, &host->reports_by_unit, entry, unit);
    index_unit(host, unit);
    return entry;
}

static struct assignment *assignment_find(const struct host *host, const char *unit)
{
    return name_index_item(&host->assignments_by_unit, unit);
}

static void set_leaves(struct host *host, struct assignment *assignment, bool leaves)
{
    host->leaving_count += leaves;
    host->leaving_count -= assignment->leaves;
    assignment->leaves = leaves;
}

static void assignment_remove(struct host *host, struct assignment *assignment)
{
    NAME_LIST_DELETE(host->assignments, &host->assignments_by_unit, assignment, unit);
    index_unit(host, assignment->unit);
    set_leaves(host, assignment, false);
    requirements_free(assignment->requirements);
    free(assignment);
}

/* The host has nothing of the unit any more. An assignment that the host did not know when it sent the report
 * stays. */
static bool set_gone(struct host *host, const Fleet__UnitReport *message, struct host_report *entry)
{
    struct assignment *assignment = assignment_find(host, message->name);
    bool knew = assignment != NULL && (message->after_share == 0 || message->after_share > assignment->share);
    bool lets_go = knew && assignment->generation == 0;

    if (lets_go)
        assignment_remove(host, assignment);
    if (entry != NULL)
        report_remove(host, entry);
    return lets_go || entry != NULL;
}

bool host_set_report(struct host *host, const struct checked_report *report, bool exists)
{
    const Fleet__UnitReport *message = checked_report_state(report);
    struct host_report *entry;

    if (message == NULL)
        return false;
    entry = report_find(host, message->name);
    if (message->gone)
        return set_gone(host, message, entry);
    if (entry != NULL && report_equals(&entry->report, message))
        return false;
    if (entry == NULL)
        entry = report_add(host, message->name, exists, checked_report_is_stray(report));
    if (entry == NULL)
        return false;
    if (entry->since_ms == 0 || copy_changes_phase(&entry->report, message))
        entry->since_ms = host->heard_ms;
    report_set(&entry->report, message);
    host_outdate_unit(host, entry->unit);
    host->trigger_count -= entry->triggers;
    entry->triggers = is_trigger(entry);
    host->trigger_count += entry->triggers;
    return true;
}

bool host_has_stray(const struct host *host, const char *unit)
{
    const struct host_report *entry = host->stray_count > 0 ? report_find(host, unit) : NULL;

    return entry != NULL && entry->stray;
}

void host_adopt_stray(struct host *host, const char *unit)
{
    struct host_report *entry = report_find(host, unit);

    if (entry == NULL)
        return;
    host->stray_count -= entry->stray;
    entry->stray = false;
}

void host_forget_unit(struct host *host, const char *unit)
{
    struct assignment *assignment = assignment_find(host, unit);
    struct host_report *entry = report_find(host, unit);

    if (assignment != NULL)
        assignment_remove(host, assignment);
    if (entry != NULL)
        report_remove(host, entry);
}

/* ---- assignments ---- */

bool host_is_assigned(const struct host *host, const char *unit, uint64_t generation)
{
    const struct assignment *assignment = assignment_find(host, unit);

    return assignment != NULL && assignment->generation != 0 &&
           (generation == 0 || assignment->generation == generation);
}

uint64_t host_assigned_generation(const struct host *host, const char *unit)
{
    const struct assignment *assignment = assignment_find(host, unit);

    return assignment != NULL ? assignment->generation : 0;
}

bool host_is_letting_go(const struct host *host, const char *unit)
{
    const struct assignment *assignment = assignment_find(host, unit);

    return assignment != NULL && assignment->generation == 0;
}

/* For a change of the assignment. */
static struct assignment *assignment_get(struct host *host, const char *unit)
{
    struct assignment *assignment = assignment_find(host, unit);

    if (assignment == NULL) {
        assignment = NEW_NAMED(struct assignment, unit, unit);
        NAME_LIST_APPEND(host->assignments, &host->assignments_by_unit, assignment, unit);
    }
    index_unit(host, unit);
    return assignment;
}

void host_assign(struct host *host, const char *unit, const struct requirements *requirements,
                 uint64_t generation)
{
    struct assignment *assignment = assignment_get(host, unit);
    struct requirements *before = assignment->requirements;

    assert(generation != 0);
    host_adopt_stray(host, unit);
    assignment->generation = assignment->last_generation = generation;
    assignment->share = host->share_count + 1;
    assignment->withdrawn_ms = 0;
    set_leaves(host, assignment, false);
    assignment->requirements = requirements_ref(requirements);
    requirements_free(before);
}

void host_unassign(struct host *host, const char *unit)
{
    struct assignment *assignment = assignment_get(host, unit);

    assignment->generation = 0;
    set_leaves(host, assignment, true);
}

uint64_t host_withdrawn_ms(const struct host *host, const char *unit)
{
    const struct assignment *assignment = assignment_find(host, unit);

    return assignment != NULL ? assignment->withdrawn_ms : 0;
}

void host_set_withdrawn(struct host *host, const char *unit, uint64_t since_ms)
{
    assignment_get(host, unit)->withdrawn_ms = since_ms;
}

void host_hand_over(struct host *host, const char *unit)
{
    set_leaves(host, assignment_get(host, unit), true);
}

bool host_is_handing_over(const struct host *host, const char *unit)
{
    const struct assignment *assignment = assignment_find(host, unit);

    return assignment != NULL && assignment->generation != 0 && assignment->leaves;
}

const char *host_leaving_conflict(const struct host *host, const char *name, const struct strlist *conflicts)
{
    if (host->leaving_count == 0)
        return NULL;
    for (const struct assignment *assignment = host->assignments; assignment != NULL;
         assignment = assignment->hh.next)
        if (assignment->leaves && !streq(assignment->unit, name) &&
            (requirements_glob_any(conflicts, assignment->unit) ||
             (assignment->requirements != NULL &&
              requirements_glob_any(&assignment->requirements->conflicts, name))))
            return assignment->unit;
    return NULL;
}

static bool takes_port_of(const struct requirements *requirements, const struct service_rules *other)
{
    for (size_t i = 0; requirements != NULL && i < service_taken_count(&requirements->service); i++)
        if (service_announces(other, service_taken(&requirements->service, i)))
            return true;
    return false;
}

const char *host_leaving_port(const struct host *host, const char *name, const struct service_rules *service)
{
    if (host->leaving_count == 0 || service_taken_count(service) == 0)
        return NULL;
    for (const struct assignment *assignment = host->assignments; assignment != NULL;
         assignment = assignment->hh.next)
        if (assignment->generation == 0 && takes_port_of(assignment->requirements, service) &&
            !streq(assignment->unit, name))
            return assignment->unit;
    return NULL;
}

const char *host_leaving_sibling(const struct host *host, const char *name)
{
    _cleanup_(freep) char *template = host->leaving_count > 0 ? unit_name_template(name) : NULL;

    for (const struct assignment *assignment = template != NULL ? host->assignments : NULL;
         assignment != NULL; assignment = assignment->hh.next) {
        _cleanup_(freep) char *other = assignment->leaves ? unit_name_template(assignment->unit) : NULL;

        if (other != NULL && streq(other, template) && !streq(assignment->unit, name))
            return assignment->unit;
    }
    return NULL;
}

void host_forget_assignments(struct host *host)
{
    while (host->assignments != NULL)
        assignment_remove(host, host->assignments);
}

/* ---- what a host may have ---- */

bool host_may_have(const struct host *host, const char *unit)
{
    return host_report(host, unit) != NULL || assignment_find(host, unit) != NULL;
}

bool host_may_have_any(const struct host *host)
{
    return host->reports != NULL || host->assignments != NULL;
}

bool host_is_unknown(const struct host *host)
{
    return !host->called && host->state != MACHINE_LOST;
}

/* A unit that is reported as down may be up if a newer generation was assigned since: that may have started
 * it. A silent machine also repeats a failed preparation by itself. */
static bool may_be_up(const struct host *host, const char *unit, bool is_silent)
{
    const struct scheduler_report *report = host_report(host, unit);
    const struct assignment *assignment = assignment_find(host, unit);

    if (report == NULL)
        return assignment != NULL;
    return !copy_is_down(report) || host->trigger_count > 0 ||
           (assignment != NULL && copy_is_behind(report, assignment->last_generation)) ||
           (is_silent && copy_result(report) == JOB_RESULT_ERROR);
}

void host_forget_units(struct host *host)
{
    struct strlist had = host->had;

    strlist_done(&host->runs);
    host->had = host->runs = (struct strlist){0};
    for (size_t i = 0; i < had.count; i++)
        index_unit(host, had.items[i]);
    strlist_done(&had);
}

void host_remember_units(struct host *host)
{
    host_forget_units(host);
    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next)
        if (!entry->stray || host->unlisted)
            strlist_add(&host->had, entry->unit);
    for (const struct assignment *assignment = host->assignments; assignment != NULL;
         assignment = assignment->hh.next)
        if (host_report(host, assignment->unit) == NULL)
            strlist_add(&host->had, assignment->unit);
    strlist_sort(&host->had);
    for (size_t i = 0; i < host->had.count; i++)
        if (may_be_up(host, host->had.items[i], true))
            strlist_add(&host->runs, host->had.items[i]);
    host_forget_reports(host);
    host_forget_assignments(host);
}

bool host_had(const struct host *host, const char *unit)
{
    return strlist_sorted_has(&host->had, unit);
}

bool host_may_run(const struct host *host, const char *unit)
{
    return host->state == MACHINE_LOST ? strlist_sorted_has(&host->runs, unit)
                                       : may_be_up(host, unit, host->state != MACHINE_READY);
}
