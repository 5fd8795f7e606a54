/* SPDX-License-Identifier: Apache-2.0 */
/* A kept plan equals the plan from scratch, through random histories of clusters. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "constraints/kept/kept_plan.h"
#include "tests/unit/support/effort.h"

#define SEEDS    400u
#define STEPS    60u
#define MACHINES 9u
#define UNITS    32u
#define FILES    5u
#define MIB      (UINT64_C(1) << 20)

struct world {
    uint64_t seed, random;
    unsigned options; /* A bit for each option that this history uses. */
    char *files[FILES];
    char ids[MACHINES][16], hostnames[MACHINES][16], names[UNITS][32];
    struct plan_label labels[MACHINES][2];
    struct plan_machine machines[MACHINES]; /* Those that exist have an id, */
    struct plan_unit units[UNITS];          /* or a name. */
    struct plan_copy copies[UNITS];
    const char *avoided[UNITS];
    struct requirements *made[2 * (UNITS + 4 * STEPS)];
    size_t made_count;
    struct strlist destroyed_jobs;
    struct kept_plan *kept;

    struct plan_machine all_machines[MACHINES];
    struct plan_unit all_units[UNITS];
};

static unsigned pick(struct world *w, unsigned count)
{
    w->random = w->random * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(w->random >> 33) % count;
}

static struct plan_facts gather(struct world *w)
{
    struct plan_facts facts = {
        .machines = w->all_machines, .units = w->all_units, .destroyed_jobs = &w->destroyed_jobs};

    for (size_t i = 0; i < MACHINES; i++)
        if (w->machines[i].id != NULL)
            w->all_machines[facts.machine_count++] = w->machines[i];
    for (size_t i = 0; i < UNITS; i++)
        if (w->units[i].name != NULL)
            w->all_units[facts.unit_count++] = w->units[i];
    return facts;
}

/* ---- random facts ---- */

static char *random_file(struct world *w)
{
    static const char *const options[] = {
        "ReserveMemory=400M",
        "ReserveMemory=30%",
        "ReserveCPU=60%",
        "MachineMetadata=zone=x",
        "MachineMetadata=disk!=hdd",
        "MachineID=10",
        "MachineID=host%i",
        "MachineOf=b@%i.service",
        "MachineOf=c@1.service",
        "Conflicts=%p@*",
        "Conflicts=*@2.*",
        "Replaces=a@%i.service",
        "Replaces=c@*",
        "MaxPer=machine=1",
        "MaxPer=zone=2",
        "SpreadBy=zone",
        "SpreadBy=disk",
        "GatherBy=zone",
        "Prefer=disk=ssd",
        "Announce=http:80",
        "Announce=dns:53",
        "RunOnce=yes",
        "Global=true",
        "Scheduler=other",
    };
    struct strbuf text = {0};

    strbuf_add(&text, "[X-Fleet]\n");
    for (size_t i = 0; i < ARRAY_SIZE(options); i++)
        if ((w->options >> i & 1) != 0 && pick(w, 4) == 0)
            strbuf_addf(&text, "%s\n", options[i]);
    return strbuf_take(&text);
}

/* Mostly the instances of a template have the same file. */
static const struct requirements *random_requirements(struct world *w, size_t unit)
{
    const char *text = w->files[pick(w, 6) > 0 ? unit / 8 : pick(w, FILES)];
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    assert_in_range(w->made_count, 0, ARRAY_SIZE(w->made) - 1);
    return w->made[w->made_count++] = requirements_new(file, w->names[unit]);
}

static void change_machine(struct world *w, size_t i)
{
    struct plan_machine *m = &w->machines[i];
    const unsigned what = m->id != NULL ? pick(w, 6) : 0, state = pick(w, 10);

    m->id = w->ids[i];
    m->hostname = w->hostnames[i];
    if (what <= 1) {
        w->labels[i][0] = (struct plan_label){"disk", pick(w, 2) == 0 ? "ssd" : "hdd"};
        w->labels[i][1] = (struct plan_label){"zone", (const char *[]){"x", "y", "z"}[pick(w, 3)]};
        m->labels = w->labels[i];
        m->label_count = pick(w, 8) > 0 ? 2 : 1;
    }
    if (what == 0 || what == 2 || what == 3)
        m->capacity =
            (struct plan_capacity){pick(w, 8) > 0, pick(w, 8) > 0 ? 2000 * MIB : 1000 * MIB,
                                   (400 + 300 * pick(w, 4)) * MIB, 100 + 50 * pick(w, 3), 1 + pick(w, 2)};
    if (what == 0 || what >= 4) {
        m->available = state < 6;
        m->cordoned = state == 6 || state == 7;
        m->lost = state == 7 || state == 8;
        m->drain_cause = state == 7 ? "is being drained" : NULL;
    }
}

static void give_copy(struct world *w, size_t i)
{
    struct plan_unit *unit = &w->units[i];
    const char *machine = w->ids[pick(w, MACHINES)];

    unit->copy_count = unit->target != machine && pick(w, 2) == 0;
    w->copies[i] = (struct plan_copy){machine, random_requirements(w, i), pick(w, 2) == 0, pick(w, 3) == 0};
    unit->copies = &w->copies[i];
    unit->keeps_copy = unit->copy_count > 0 && !unit->requirements->global && pick(w, 2) == 0;
}

static void change_unit(struct world *w, size_t i)
{
    struct plan_unit *unit = &w->units[i];
    const struct requirements *before = unit->requirements;
    const char *machine = w->ids[pick(w, MACHINES)];

    if (unit->name == NULL) {
        *unit = (struct plan_unit){.name = w->names[i],
                                   .requirements = random_requirements(w, i),
                                   .desired = UNIT_STATE_LAUNCHED,
                                   .launch = pick(w, 4)};
        return;
    }
    switch (pick(w, 13)) {
    case 0:
        unit->requirements = random_requirements(w, i);
        unit->recheck = plan_recheck_for(before, unit->requirements);
        unit->keeps_copy = unit->keeps_copy && !unit->requirements->global;
        break;
    case 1: unit->desired = (enum unit_state)pick(w, UNIT_STATE_COUNT); break;
    case 2: unit->target = unit->copy_count == 0 ? machine : NULL; break;
    case 3:
        unit->lost_machine = unit->target;
        unit->target = NULL;
        break;
    case 4: give_copy(w, i); break;
    case 5: unit->has_ended = unit->requirements->job.run_once && !unit->has_ended; break;
    case 6:
        unit->awaits = unit->awaits == NULL && unit->target == NULL ? "waiting for a service" : NULL;
        break;
    case 7:
        w->avoided[i] = machine;
        unit->avoided = &w->avoided[i];
        unit->avoided_count = pick(w, 2);
        break;
    case 8:
        unit->pinned = pick(w, 3) == 0;
        unit->outdated = pick(w, 2) == 0;
        break;
    case 9: unit->home = pick(w, 2) == 0 ? machine : NULL; break;
    case 10:
        unit->bound_to = unit->bound_to != NULL ? NULL : unit->target != NULL ? unit->target : machine;
        break;
    default:
        unit->recheck = (struct plan_recheck){0};
        unit->desired = UNIT_STATE_LAUNCHED;
        break;
    }
}

static void change_something(struct world *w)
{
    const unsigned what = pick(w, 20), machine = pick(w, MACHINES), unit = pick(w, UNITS);

    if (what == 0) {
        w->machines[machine] = (struct plan_machine){0};
        kept_plan_remove_machine(w->kept, w->ids[machine]);
    } else if (what < 7) {
        change_machine(w, machine);
        kept_plan_set_machine(w->kept, &w->machines[machine]);
    } else if (what < 10) {
        w->units[unit] = (struct plan_unit){0};
        kept_plan_remove_unit(w->kept, w->names[unit]);
        strlist_remove(&w->destroyed_jobs, w->names[unit]);
        if (what == 7)
            strlist_add(&w->destroyed_jobs, w->names[unit]);
        kept_plan_set_destroyed_jobs(w->kept, &w->destroyed_jobs);
    } else {
        change_unit(w, unit);
        kept_plan_set_unit(w->kept, &w->units[unit]);
    }
}

static void begin_world(struct world *w, uint64_t seed, uint64_t work)
{
    *w = (struct world){.seed = seed, .random = seed, .kept = kept_plan_new(work)};
    w->options = pick(w, 1u << 24) & (seed % 2 == 0 ? pick(w, 1u << 24) : UINT32_MAX);
    for (size_t i = 0; i < FILES; i++)
        w->files[i] = random_file(w);
    for (unsigned i = 0; i < MACHINES; i++) {
        snprintf(w->ids[i], sizeof w->ids[i], "%02u0000000", 7 * i % 9 + 8);
        snprintf(w->hostnames[i], sizeof w->hostnames[i], "host%u", i % 7);
        if (i > seed % MACHINES)
            continue;
        change_machine(w, i);
        kept_plan_set_machine(w->kept, &w->machines[i]);
    }
    for (unsigned i = 0; i < UNITS; i++) {
        snprintf(w->names[i], sizeof w->names[i], "%c@%u.%s", "abcb"[i / 8], i % 8,
                 i < 24 ? "service" : "timer");
        if (pick(w, 4) == 0 || (i >= 24 && seed % 3 > 0))
            continue;
        change_unit(w, i);
        kept_plan_set_unit(w->kept, &w->units[i]);
    }
}

static void end_world(struct world *w)
{
    kept_plan_free(w->kept);
    for (size_t i = 0; i < FILES; i++)
        free(w->files[i]);
    for (size_t i = 0; i < w->made_count; i++)
        requirements_free(w->made[i]);
    strlist_done(&w->destroyed_jobs);
}

/* ---- histories ---- */

static void expect_none(const struct world *w, char *difference)
{
    if (difference == NULL)
        return;
    fprintf(stderr, "%s", difference);
    for (size_t i = 0; i < FILES; i++)
        fprintf(stderr, "%s", w->files[i]);
    fail_msg("seed %ju", (uintmax_t)w->seed);
}

/* Carries out the first changes of the plan. */
static void carry_out(struct world *w, size_t count)
{
    const struct plan *plan = kept_plan_get(w->kept);
    bool changed[UNITS] = {0};

    for (size_t i = 0; i < plan->change_count && i < count; i++)
        for (size_t u = 0; u < UNITS; u++) {
            if (!streq(w->names[u], plan->changes[i].unit))
                continue;
            changed[u] = true;
            w->units[u].target = NULL;
            for (size_t m = 0; m < MACHINES && plan->changes[i].to != NULL; m++)
                w->units[u].target = streq(w->ids[m], plan->changes[i].to) ? w->ids[m] : w->units[u].target;
            w->units[u].copy_count = w->units[u].keeps_copy = false;
            w->units[u].recheck = (struct plan_recheck){0};
        }
    for (size_t u = 0; u < UNITS; u++)
        if (changed[u])
            kept_plan_set_unit(w->kept, &w->units[u]);
}

/* The trial is the plan of the changed facts, and leaves no trace. */
static void try_something(struct world *w)
{
    const size_t m = pick(w, MACHINES), u = pick(w, UNITS);
    const struct plan_machine machine = w->machines[m];
    const struct plan_unit unit = w->units[u];
    const struct plan_facts changes = {
        .machines = &w->machines[m], .machine_count = 1, .units = &w->units[u], .unit_count = 1};
    struct plan_facts facts;
    struct plan *trial;

    if (machine.id == NULL)
        change_machine(w, m);
    w->machines[m].lost = pick(w, 2) == 0;
    if (unit.name == NULL)
        change_unit(w, u);
    w->units[u].target = NULL;
    facts = gather(w);
    trial = kept_plan_begin_trial(w->kept, &changes);
    if (!trial->incomplete)
        expect_none(w, plan_compare(trial, &facts));
    kept_plan_end_trial(w->kept, trial);
    plan_free(trial);
    w->machines[m] = machine;
    w->units[u] = unit;
}

/* The placements of an incomplete plan are the first ones of the whole plan, unless that tries other orders
 * or needs several rounds. So only its end is checked: going on leads to the whole plan. */
static void finish(struct world *w)
{
    for (unsigned i = 0; kept_plan_get(w->kept)->incomplete; i++) {
        assert_in_range(i, 0, 1000);
        if (kept_plan_get(w->kept)->change_count == 0)
            kept_plan_continue(w->kept);
        else
            carry_out(w, SIZE_MAX);
    }
}

static void run_history(uint64_t seed, uint64_t work)
{
    struct plan_facts facts;
    struct world w;

    begin_world(&w, seed, work);
    for (unsigned step = 0; step < STEPS; step++) {
        if (pick(&w, 2) == 0)
            finish(&w);
        if (pick(&w, 5) == 0)
            try_something(&w);
        facts = gather(&w);
        expect_none(&w, kept_plan_compare(w.kept, &facts));
        if (pick(&w, 4) > 0)
            carry_out(&w, pick(&w, 4) > 0 ? SIZE_MAX : 2);
        for (unsigned count = pick(&w, 4); count > 0; count--)
            change_something(&w);
    }
    end_world(&w);
}

static size_t seed_count(void)
{
    const char *seeds = getenv("FLEET_TEST_SEEDS");

    return seeds != NULL ? strtoul(seeds, NULL, 10) : effort_part(SEEDS);
}

static void test_equals_the_plan_from_scratch(void **state)
{
    for (uint64_t seed = 1; seed <= seed_count(); seed++)
        run_history(seed, KEPT_PLAN_WORK);
}

static void test_a_plan_in_slices_ends(void **state)
{
    for (uint64_t seed = 1; seed <= seed_count() / 4; seed++)
        run_history(seed, 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_equals_the_plan_from_scratch),
        cmocka_unit_test(test_a_plan_in_slices_ends),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
