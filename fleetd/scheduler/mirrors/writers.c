/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/mirrors/writers.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/liveness/holders.h"
#include "fleetd/scheduler/liveness/leases.h"
#include "fleetd/scheduler/placement/machine_facts.h"
#include "fleetd/scheduler/templates.h"

struct search {
    const struct scheduler *scheduler;
    const struct registry_move *mirror;
    const struct move_group *group;
    const struct host *home; /* NULL: it was removed. */
    struct writers found;
};

static bool writes(const struct search *s, const struct registry_unit *unit)
{
    return state_writes(&unit->requirements->state, &s->group->directories) ||
           (registry_home_of(s->scheduler->registry, unit) != NULL &&
            strlist_has(&s->group->units, unit->name));
}

/* A unit that is not sticky leaves the group when its machine is lost, although it may still run there. */
static bool belongs(const struct search *s, const struct registry_unit *unit)
{
    for (size_t i = 0; i < unit->requirements->machine_of.count; i++)
        if (strlist_has(&s->group->units, unit->requirements->machine_of.items[i]))
            return true;
    return strlist_has(&s->group->units, unit->name) || strlist_has(&s->mirror->group.units, unit->name) ||
           state_uses(&unit->requirements->state, &s->group->directories);
}

static bool has_lease(const struct search *s, const struct registry_unit *unit)
{
    return s->home != NULL && scheduler_needs_lease(unit) && unit->leased && !s->home->unlisted;
}

static bool may_write(const struct search *s, const struct registry_unit *unit)
{
    return writes(s, unit) && (s->home == NULL || !s->home->called || host_may_run(s->home, unit->name));
}

/* Whether no user has said that the silent home is off. */
static bool may_be_on(const struct search *s)
{
    const struct registry_machine *machine = registry_machine(s->scheduler->registry, s->mirror->from);

    return machine != NULL && machine->registered && !machine->lost_confirmed;
}

/* Only the end of a lease tells when a unit has stopped on a silent machine. */
static void add_silent(struct search *s, const struct registry_unit *unit)
{
    const uint64_t end_ms =
        s->home != NULL ? scheduler_unheard_end_ms(s->scheduler, s->home, unit->name) : UINT64_MAX;
    uint64_t last_ms = s->scheduler->now_ms;

    if (end_ms != UINT64_MAX)
        s->found.lease_end_ms = later_ms(s->found.lease_end_ms, end_ms);
    if (end_ms != UINT64_MAX && has_lease(s, unit) && s->home->lease_until_ms != 0)
        last_ms = s->home->lease_until_ms + scheduler_other_clock_ms(scheduler_stop_ms(unit)) +
                  SCHEDULER_LEASE_MARGIN_MS;
    else if (!may_write(s, unit))
        return;
    else if (end_ms == UINT64_MAX && may_be_on(s))
        s->found.unleased = s->found.unleased ?: unit->name;
    s->found.written_ms = later_ms(s->found.written_ms, last_ms);
}

static void add_connected(struct search *s, const struct registry_unit *unit)
{
    const struct scheduler_report *report = host_report(s->home, unit->name);

    if (scheduler_needs_lease(unit))
        s->found.stop_ms = later_ms(s->found.stop_ms, scheduler_stop_ms(unit));
    if (!has_lease(s, unit) && may_write(s, unit))
        s->found.unleased = s->found.unleased ?: unit->name;
    if (copy_may_run(report) && registry_home_of(s->scheduler->registry, unit) != NULL)
        s->found.running = s->found.running ?: unit->name;
    if (writes(s, unit) && copy_may_run(report))
        s->found.written_ms = s->scheduler->now_ms;
    else if (writes(s, unit) && copy_had_process(report, unit))
        s->found.written_ms = later_ms(s->found.written_ms, host_report_since_ms(s->home, unit->name));
}

/* Whether the home may have a global unit. Without its reports, its metadata decides. */
static bool may_have_global(const struct search *s, const struct registry_unit *unit)
{
    const struct registry_machine *machine = registry_machine(s->scheduler->registry, s->mirror->from);
    _cleanup_(freep) struct plan_label *labels = NULL;
    _cleanup_(freep) char *unmet = NULL;
    struct plan_machine facts;

    if (s->home != NULL && s->home->called)
        return host_may_have(s->home, unit->name);
    if (machine == NULL || unit->desired == UNIT_STATE_INACTIVE)
        return false;
    labels = xcalloc(machine->label_count, sizeof *labels);
    facts = machine_facts_of(s->scheduler->registry, machine, labels);
    unmet =
        plan_unmet_option(&(struct plan_facts){.machines = &facts, .machine_count = 1}, unit->requirements);
    return unmet == NULL;
}

/* systemd makes some instances by itself, as for a socket with Accept=yes. They get no lease, and no report
 * has them. */
static void add_instances(struct search *s, const struct registry_unit *unit, bool is_silent)
{
    _cleanup_(strlist_done) struct strlist templates = {0};

    scheduler_add_templates(s->scheduler, unit, &templates);
    for (size_t i = 0; i < templates.count; i++) {
        const struct registry_unit *template = registry_unit(s->scheduler->registry, templates.items[i]);

        if (template == NULL || !writes(s, template))
            continue;
        if (!is_silent || may_be_on(s))
            s->found.unleased = s->found.unleased ?: template->name;
        if (is_silent)
            s->found.written_ms = later_ms(s->found.written_ms, s->scheduler->now_ms);
    }
}

static struct writers search(const struct scheduler *scheduler, const struct registry_move *mirror,
                             const struct move_group *group)
{
    struct search s = {scheduler, mirror, group, .home = host_find(scheduler->hosts, mirror->from)};
    const bool is_silent = s.home == NULL || s.home->state > MACHINE_SUSPECTED;
    const struct registry_unit *unit;

    if (s.home == NULL || s.home->state != MACHINE_READY)
        s.found.written_ms = s.home != NULL && is_silent ? s.home->heard_ms : scheduler->now_ms;
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, mirror->from) {
        if (belongs(&s, unit))
            (is_silent ? add_silent : add_connected)(&s, unit);
        add_instances(&s, unit, is_silent);
    }
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_GLOBAL, "")
        if (writes(&s, unit) && may_have_global(&s, unit))
            (is_silent ? add_silent : add_connected)(&s, unit);
    /* The registry forgets the copy of a unit whose lease has ended, but its stop time still counts. */
    for (size_t i = 0; i < mirror->group.units.count && is_silent; i++) {
        unit = registry_unit(scheduler->registry, mirror->group.units.items[i]);
        if (unit != NULL && scheduler_needs_lease(unit))
            add_silent(&s, unit);
    }
    return s.found;
}

/* A start between two surveys may go unseen. So they count only for a home on whose data no unit should
 * start. */
struct writers writers_find(const struct scheduler *scheduler, const struct registry_move *mirror,
                            const struct move_group *group)
{
    const struct mirror_run *run = mirror_run_find(scheduler, mirror);
    struct writers writers = search(scheduler, mirror, group);

    if (scheduler_machine_state(scheduler, mirror->from) == MACHINE_READY)
        writers.written_ms = run == NULL || run->was_written || run->condition == DATA_SOUND
                                 ? scheduler->now_ms
                                 : later_ms(writers.written_ms, run->written_ms);
    return writers;
}

bool writers_have_stopped(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    return search(scheduler, mirror, &mirror->group).written_ms < scheduler->now_ms;
}

/* A new leader has only the problems that its predecessor has recorded. */
static bool is_unhealthy(const struct scheduler *scheduler, const struct host *home,
                         const struct registry_unit *unit)
{
    static const enum problem_kind kinds[] = {PROBLEM_UNIT_FAILED, PROBLEM_UNIT_FLAPPING,
                                              PROBLEM_UNIT_UNHEALTHY};

    if (home->called)
        return !copy_is_ready(host_report(home, unit->name), unit);
    for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
        if (mirror_unit_has_problem(scheduler, unit->name, kinds[i]))
            return true;
    return false;
}

/* The usual result of search(), without a look at all units of the home. */
static bool has_running_writer(const struct scheduler *scheduler, const struct registry_move *mirror,
                               const struct host *home)
{
    const struct search s = {scheduler, mirror, &mirror->group, .home = home};

    for (size_t i = 0; i < mirror->group.units.count && home != NULL && home->state == MACHINE_READY; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, mirror->group.units.items[i]);

        if (unit != NULL && streq(unit->target, mirror->from) && writes(&s, unit) &&
            copy_may_run(host_report(home, unit->name)))
            return true;
    }
    return false;
}

void writers_survey(const struct scheduler *scheduler, const struct registry_move *mirror,
                    struct mirror_run *run)
{
    const struct host *home = host_find(scheduler->hosts, mirror->from);
    const uint64_t written_ms = run->was_written ? scheduler->now_ms : run->written_ms,
                   found_ms = has_running_writer(scheduler, mirror, home)
                                  ? scheduler->now_ms
                                  : search(scheduler, mirror, &mirror->group).written_ms;
    _cleanup_(strlist_done) struct strlist before = {0};

    if (run->was_written)
        run->written_version = registry_version(scheduler->registry);
    run->was_written = found_ms >= scheduler->now_ms;
    run->written_ms = later_ms(written_ms, earlier_ms(found_ms, scheduler->now_ms));

    if (home == NULL || (home->called ? home->state != MACHINE_READY : run->survey_ms != 0) ||
        scheduler_leaves_in_order(scheduler, home) || mirror_busy_move(scheduler->registry, mirror) != NULL)
        return;
    before = run->unhealthy;
    run->unhealthy = (struct strlist){0};
    for (size_t i = 0; i < mirror->group.units.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, mirror->group.units.items[i]);

        if (unit != NULL &&
            (scheduler_is_being_changed(scheduler, unit) ? strlist_has(&before, unit->name)
                                                         : is_unhealthy(scheduler, home, unit)))
            strlist_add(&run->unhealthy, unit->name);
    }
}
