/* SPDX-License-Identifier: Apache-2.0 */
/* Random clusters with jobs and timers. No machine runs more jobs than it may, a job that waits fits
 * nowhere, a timer is with the unit that it starts wherever that is possible, and never without a place
 * because of it. And a large job has its turn, however many small ones come. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "constraints/plan.h"
#include "tests/unit/support/effort.h"

#define SEEDS        3000u
#define MACHINES_MAX 6u
#define UNITS_MAX    32u
#define MIB          ((uint64_t)1024 * 1024)

struct world {
    uint64_t random;
    struct plan_machine machines[MACHINES_MAX];
    char ids[MACHINES_MAX][16];
    struct plan_unit units[UNITS_MAX];
    struct plan_facts facts;
};

static unsigned pick(struct world *w, unsigned count)
{
    w->random = w->random * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(w->random >> 33) % count;
}

static struct requirements *read_options(const char *text, const char *name)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return requirements_new(file, name);
}

static void add_machines(struct world *w, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        const unsigned cpus = 1 + pick(w, 4);

        snprintf(w->ids[i], sizeof w->ids[i], "%08x", (i + 1) * 0x11111111u);
        w->machines[i] = (struct plan_machine){
            .id = w->ids[i],
            .available = pick(w, 8) > 0,
            .capacity = {.known = pick(w, 8) > 0,
                         .installed = 2000 * MIB,
                         .memory = (500 + 500 * pick(w, 3)) * MIB,
                         .cpu = 100 * cpus,
                         .cpus = cpus},
        };
        w->machines[i].lost = !w->machines[i].available && pick(w, 2) == 0;
    }
    w->facts.machines = w->machines;
    w->facts.machine_count = count;
}

/* Jobs, services with their timers, and explicit ties between these in either direction. */
static char *random_options(struct world *w, unsigned i)
{
    struct strbuf text = {0};

    strbuf_add(&text, "[X-Fleet]\n");
    if (i % 4 < 2)
        strbuf_addf(&text, "RunOnce=yes\n%s", pick(w, 3) == 0 ? "MaxPer=cluster=2\n" : "");
    if (pick(w, 2) == 0 && i % 4 != 3)
        strbuf_addf(&text, "ReserveMemory=%uM\n", 100 + 100 * pick(w, 9));
    if (pick(w, 5) == 0)
        strbuf_addf(&text, "MachineID=%s\n", w->ids[pick(w, MACHINES_MAX)]);
    else if (i % 4 >= 2 && pick(w, 4) == 0)
        strbuf_addf(&text, "MachineOf=u%u.%s\n", 4 * pick(w, UNITS_MAX / 4),
                    pick(w, 2) == 0 ? "timer" : "service");
    return strbuf_take(&text);
}

static void build(struct world *w, uint64_t seed)
{
    const unsigned units = 4 * (1 + (unsigned)seed % (UNITS_MAX / 4));

    *w = (struct world){.random = seed};
    for (unsigned i = 0; i < 9; i++)
        pick(w, 2);
    add_machines(w, 1 + pick(w, MACHINES_MAX));
    for (unsigned i = 0; i < units; i++) {
        _cleanup_(freep) char *options = random_options(w, i);
        const unsigned where = pick(w, 3 * MACHINES_MAX);
        char *name = i % 4 < 2 ? xasprintf("job@%u.service", i)
                               : xasprintf("u%u.%s", i - i % 4, i % 4 == 2 ? "service" : "timer");

        w->units[i] = (struct plan_unit){
            .name = name,
            .requirements = read_options(options, name),
            .desired = pick(w, 8) == 0 ? UNIT_STATE_INACTIVE
                       : i % 4 == 2    ? UNIT_STATE_LOADED
                                       : UNIT_STATE_LAUNCHED,
            .launch = pick(w, 20),
            .target = where < w->facts.machine_count ? w->ids[where] : NULL,
        };
    }
    w->facts.units = w->units;
    w->facts.unit_count = units;
}

static void clear(struct world *w)
{
    for (size_t i = 0; i < w->facts.unit_count; i++) {
        requirements_free((struct requirements *)w->units[i].requirements);
        free((char *)w->units[i].name);
    }
}

static struct plan_unit *find_unit(struct world *w, const char *name)
{
    for (size_t i = 0; i < w->facts.unit_count; i++)
        if (streq(w->units[i].name, name))
            return &w->units[i];
    return NULL;
}

static void carry_out(struct world *w, const struct plan *plan)
{
    for (size_t i = 0; i < plan->change_count; i++)
        find_unit(w, plan->changes[i].unit)->target = plan->changes[i].to;
}

/* ---- the rules ---- */

static bool is_job(const struct plan_unit *unit)
{
    return unit->requirements->job.run_once && unit->desired == UNIT_STATE_LAUNCHED;
}

static bool reserves(const struct plan_unit *unit)
{
    return unit->requirements->reservation.memory_option != NULL;
}

/* 'before': the targets before the plan. What was placed already stays, even if it is too much. */
static void check_machine(const struct world *w, const char *const *before, const struct plan_machine *m)
{
    unsigned all = 0, plain = 0, new = 0;
    uint64_t memory = 0;

    for (size_t i = 0; i < w->facts.unit_count; i++) {
        const struct plan_unit *unit = &w->units[i];

        if (unit->target != m->id)
            continue;
        memory += reservation_memory(&unit->requirements->reservation, m->capacity.installed);
        all += is_job(unit);
        plain += is_job(unit) && !reserves(unit);
        new += before[i] != m->id &&is_job(unit) && (!m->capacity.known || !reserves(unit));
        if (before[i] != m->id && reserves(unit) && m->capacity.known)
            new += 0x100;
    }
    if (new % 0x100 > 0)
        assert_true(m->capacity.known ? plain <= m->capacity.cpus : all == 1);
    if (new >= 0x100)
        assert_true(memory <= m->capacity.memory);
}

static void check_fits_nowhere(const struct plan *plan, const char *unit)
{
    _cleanup_(plan_explanation_freep) struct plan_explanation *e = plan_explain(plan, unit);

    for (size_t i = 0; i < e->count; i++)
        assert_non_null(e->verdicts[i].text);
}

static void check_queue(struct world *w, const struct plan *plan)
{
    const struct plan_unit *last = NULL;

    for (size_t i = 0; i < plan->pending_count; i++)
        assert_true((plan->pending[i].place > 0) == is_job(find_unit(w, plan->pending[i].unit)));
    for (size_t i = 0; i < plan->queue_count; i++) {
        const struct plan_pending *pending = &plan->pending[plan->queue[i]];
        const struct plan_unit *unit = find_unit(w, pending->unit);

        assert_int_equal(pending->place, i + 1);
        assert_true(last == NULL || last->launch < unit->launch ||
                    (last->launch == unit->launch && strverscmp(last->name, unit->name) < 0));
        last = unit;
    }
}

/* Whether the timer's service waits for a machine. systemd would refuse to start the timer alone. */
static bool awaits_service(struct world *w, const struct plan *plan, const struct plan_unit *timer)
{
    const char *service = timer->requirements->timer_starts;
    const struct plan_unit *unit = find_unit(w, service);

    return plan_find_pending(plan, service) != NULL &&
           (!unit->requirements->job.run_once || unit->desired != UNIT_STATE_LAUNCHED ||
            unit->requirements->machine_of.count > 0);
}

/* The plan without the ties of timers places the same ones, except those that wait for their service. */
static void check_ties_give_way(struct world *w, const struct plan *plan)
{
    char *starts[UNITS_MAX];
    struct plan *without;

    for (size_t i = 0; i < w->facts.unit_count; i++) {
        struct requirements *r = (struct requirements *)w->units[i].requirements;

        starts[i] = r->timer_starts;
        r->timer_starts = NULL;
    }
    without = plan_list_pending(plan_new(&w->facts));
    for (size_t i = 0; i < w->facts.unit_count; i++) {
        ((struct requirements *)w->units[i].requirements)->timer_starts = starts[i];
        if (starts[i] != NULL && w->units[i].requirements->machine_of.count == 0 &&
            plan_find_pending(plan, w->units[i].name) != NULL && !awaits_service(w, plan, &w->units[i]))
            assert_non_null(plan_find_pending(without, w->units[i].name));
    }
    plan_free(without);
}

/* After the plan: a timer that is elsewhere than the unit that it starts does not fit there, or was started
 * by an older fleet, or has other ties. */
static void check_timer(struct world *w, const struct plan *plan, const struct plan_unit *timer)
{
    const struct plan_unit *service = find_unit(w, timer->requirements->timer_starts);
    _cleanup_(plan_explanation_freep) struct plan_explanation *e = plan_explain(plan, timer->name);
    bool tied = timer->requirements->machine_of.count > 0;

    for (size_t i = 0; i < w->facts.unit_count; i++)
        tied = tied || strlist_has(&w->units[i].requirements->machine_of, timer->name);
    if (timer->target == NULL || service == NULL || service->target == NULL || timer->launch == 0 || tied)
        return;
    for (size_t i = 0; i < e->count; i++)
        if (streq(e->verdicts[i].machine, service->target) && timer->target != service->target)
            assert_non_null(e->verdicts[i].text);
}

static void test_rules(void **state)
{
    static struct world w;
    size_t waiting = 0, together = 0;

    for (uint64_t seed = 1; seed <= effort_part(SEEDS); seed++) {
        const char *before[UNITS_MAX];
        struct plan *plan;

        build(&w, seed);
        for (size_t i = 0; i < w.facts.unit_count; i++)
            before[i] = w.units[i].target;
        plan = plan_list_pending(plan_new(&w.facts));
        check_ties_give_way(&w, plan);
        check_queue(&w, plan);
        waiting += plan->queue_count;
        for (size_t i = 0; i < plan->pending_count; i++)
            check_fits_nowhere(plan, plan->pending[i].unit);
        carry_out(&w, plan);
        for (size_t i = 0; i < w.facts.unit_count; i++)
            if (w.units[i].requirements->timer_starts != NULL && w.units[i].desired != UNIT_STATE_INACTIVE) {
                check_timer(&w, plan, &w.units[i]);
                together += plan_timer_service(plan, w.units[i].name) != NULL;
            }
        for (size_t i = 0; i < w.facts.machine_count; i++)
            check_machine(&w, before, &w.machines[i]);
        plan_free(plan);
        plan = plan_list_pending(plan_new(&w.facts));
        if (plan->change_count > 0)
            fail_msg("seed %ju: once carried out, the plan still moves %s: %s", (uintmax_t)seed,
                     plan->changes[0].unit, plan->changes[0].reason);
        plan_free(plan);
        clear(&w);
    }
    print_message("%zu jobs wait, %zu timers are with what they start\n", waiting, together);
    assert_true(waiting > 0 && together > 0);
}

/* ---- the turn of a large job ---- */

#define RUN_MAX 10u /* Each job ends after so many rounds at the latest. */

/* Small jobs come as fast as others end. Returns how many rounds the large one is the first in the queue. */
static unsigned rounds_until_placed(uint64_t seed)
{
    static struct world w;
    unsigned ends[UNITS_MAX] = {0}, round = 0, first = 0;

    w = (struct world){.random = seed * 1000};
    add_machines(&w, 1 + pick(&w, MACHINES_MAX));
    for (size_t i = 0; i < w.facts.machine_count; i++) {
        w.machines[i].available = w.machines[i].capacity.known = true;
        w.machines[i].lost = false;
        w.machines[i].capacity.memory = 1000 * MIB;
    }
    w.facts.units = w.units;
    w.facts.unit_count = UNITS_MAX;
    for (unsigned i = 0; i < UNITS_MAX; i++) {
        _cleanup_(freep) char *options =
            xasprintf("[X-Fleet]\nRunOnce=yes\nReserveMemory=%uM\n", i == 0 ? 900 : 100 + 50 * pick(&w, 5));
        char *name = xasprintf("job@%u.service", i);

        w.units[i] = (struct plan_unit){.name = name,
                                        .requirements = read_options(options, name),
                                        .desired = i == 0 ? UNIT_STATE_INACTIVE : UNIT_STATE_LAUNCHED,
                                        .launch = i};
    }
    for (; w.units[0].target == NULL; round++) {
        struct plan *plan = plan_list_pending(plan_new(&w.facts));

        assert_true(round < 1000);
        first += plan->queue_count > 0 && plan->pending[plan->queue[0]].unit == w.units[0].name;
        carry_out(&w, plan);
        plan_free(plan);
        if (round == RUN_MAX) { /* All machines are busy. */
            w.units[0].desired = UNIT_STATE_LAUNCHED;
            w.units[0].launch = UNITS_MAX + round;
        }
        for (unsigned i = 1; i < UNITS_MAX; i++) {
            if (w.units[i].target != NULL && ends[i] == 0)
                ends[i] = round + 1 + pick(&w, RUN_MAX);
            if (ends[i] == 0 || ends[i] > round)
                continue;
            ends[i] = 0;
            w.units[i].target = NULL; /* The next job has its name. */
            w.units[i].launch = UNITS_MAX + round;
        }
    }
    clear(&w);
    return first;
}

static void test_a_large_job_has_its_turn(void **state)
{
    unsigned most = 0;

    for (uint64_t seed = 1; seed <= effort_part(300); seed++) {
        const unsigned rounds = rounds_until_placed(seed);

        most = rounds > most ? rounds : most;
    }
    print_message("a large job is the first for up to %u rounds; the others run for up to %u\n", most,
                  RUN_MAX);
    assert_in_range(most, 1, 2 * RUN_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rules),
        cmocka_unit_test(test_a_large_job_has_its_turn),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
