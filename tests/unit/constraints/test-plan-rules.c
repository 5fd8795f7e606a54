/* SPDX-License-Identifier: Apache-2.0 */
/* Random clusters, with all options about placement: no plan gives a machine more than it has, or breaks a
 * rule of a unit; and a unit without a place fits on no machine. The rules are checked here anew, pair by
 * pair. */
#include <config.h>

#include <inttypes.h>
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

#define SEEDS        3000u
#define MACHINES_MAX 8u
#define UNITS_MAX    24u
#define MIB          ((uint64_t)1024 * 1024)

struct world {
    uint64_t random;
    struct plan_label labels[MACHINES_MAX][2];
    struct plan_machine machines[MACHINES_MAX];
    struct plan_unit units[UNITS_MAX];
    struct plan_facts facts;
    uint32_t where[UNITS_MAX]; /* After the plan; UINT32_MAX: nowhere. */
};

static unsigned pick(struct world *w, unsigned count)
{
    w->random = w->random * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(w->random >> 33) % count;
}

static void add_machine(struct world *w, unsigned i)
{
    static const char *const zones[] = {"x", "y", "z"}, *const disks[] = {"hdd", "ssd"};
    struct plan_label *labels = w->labels[i];
    size_t count = 0;

    if (pick(w, 4) > 0)
        labels[count++] = (struct plan_label){"disk", disks[pick(w, 2)]};
    if (pick(w, 8) > 0)
        labels[count++] = (struct plan_label){"zone", zones[pick(w, 3)]};
    w->machines[i] = (struct plan_machine){
        .id = xasprintf("%08x", i * 2654435761u),
        .labels = labels,
        .label_count = count,
        .available = pick(w, 10) > 0,
        .capacity = {.known = pick(w, 10) > 0,
                     .installed = 2000 * MIB,
                     .memory = (500 + 500 * pick(w, 3)) * MIB,
                     .cpu = 100 * (1 + pick(w, 4))},
    };
}

static char *random_options(struct world *w)
{
    static const char *const options[] = {
        "MaxPer=machine=1\n",     "MaxPer=zone=2\n",
        "SpreadBy=zone\n",        "GatherBy=zone\n",
        "Prefer=disk=ssd\n",      "MachineMetadata=disk!=hdd\n",
        "ReserveCPU=60%\n",       "MachineMetadata=zone~=[xy]\n",
        "Conflicts=db.service\n",
    };
    struct strbuf text = {0};

    strbuf_addf(&text, "[X-Fleet]\n");
    for (size_t i = 0; i < ARRAY_SIZE(options); i++)
        if (pick(w, 4) == 0)
            strbuf_add(&text, options[i]);
    if (pick(w, 3) > 0)
        strbuf_addf(&text, "ReserveMemory=%s\n", pick(w, 4) == 0 ? "10%" : pick(w, 2) == 0 ? "300M" : "450M");
    return strbuf_take(&text);
}

static struct requirements *read_options(const char *text, const char *name)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return requirements_new(file, name);
}

/* Some templates whose instances all have the same options. */
static void build(struct world *w, uint64_t seed)
{
    static const char *const templates[] = {"db", "web@", "app@"};
    unsigned machines, units, of_template = 0;

    w->random = seed;
    machines = 1 + pick(w, MACHINES_MAX);
    units = 1 + pick(w, UNITS_MAX);
    for (unsigned i = 0; i < machines; i++)
        add_machine(w, i);
    for (unsigned i = 0, name = 0; i < units; name++) {
        _cleanup_(freep) char *options = random_options(w);
        const unsigned last = name == 0 ? 1 : name == 1 ? i + pick(w, units) : units;

        for (of_template = 0; i < last && i < units; i++, of_template++)
            w->units[i] = (struct plan_unit){
                .name = name == 0 ? xstrdup("db.service")
                                  : xasprintf("%s%u.service", templates[name], of_template + 1),
                .desired = UNIT_STATE_LAUNCHED};
        for (unsigned j = i - of_template; j < i; j++)
            w->units[j].requirements = read_options(options, w->units[j].name);
    }
    w->facts = (struct plan_facts){
        .machines = w->machines, .machine_count = machines, .units = w->units, .unit_count = units};
}

static void clear(struct world *w)
{
    for (size_t i = 0; i < w->facts.unit_count; i++) {
        requirements_free((struct requirements *)w->units[i].requirements);
        free((char *)w->units[i].name);
    }
    for (size_t i = 0; i < w->facts.machine_count; i++)
        free((char *)w->machines[i].id);
}

/* ---- the rules ---- */

static const char *label_of(const struct plan_machine *m, const char *key)
{
    if (streq(key, "machine"))
        return m->id;
    for (size_t i = 0; i < m->label_count; i++)
        if (streq(m->labels[i].key, key))
            return m->labels[i].value;
    return NULL;
}

static bool are_twins(const struct plan_unit *a, const struct plan_unit *b)
{
    return strncmp(a->name, b->name, 4) == 0 && strchr(a->name, '@') != NULL;
}

/* How many instances of the unit's template, itself included, are on machines with this value. */
static unsigned count_twins(const struct world *w, size_t unit, const char *key, const char *value)
{
    unsigned count = 0;

    for (size_t i = 0; i < w->facts.unit_count; i++) {
        const char *other = w->where[i] != UINT32_MAX ? label_of(&w->machines[w->where[i]], key) : NULL;

        count += other != NULL && streq(other, value) && are_twins(&w->units[i], &w->units[unit]);
    }
    return count;
}

static void check_spread(const struct world *w, size_t unit)
{
    const struct placement_rules *rules = &w->units[unit].requirements->placement;
    const struct plan_machine *machine = &w->machines[w->where[unit]];

    if (strchr(w->units[unit].name, '@') == NULL)
        return;
    for (size_t i = 0; i < rules->limit_count; i++) {
        const char *value = label_of(machine, rules->limits[i].key);

        assert_non_null(value);
        assert_true(count_twins(w, unit, rules->limits[i].key, value) <= rules->limits[i].count);
    }
    for (size_t i = 0; i < rules->gather_by.count; i++) {
        const char *value = label_of(machine, rules->gather_by.items[i]);
        unsigned placed = 0;

        assert_non_null(value);
        for (size_t j = 0; j < w->facts.unit_count; j++)
            placed += w->where[j] != UINT32_MAX && are_twins(&w->units[j], &w->units[unit]);
        assert_int_equal(count_twins(w, unit, rules->gather_by.items[i], value), placed);
    }
}

static void check_room(const struct world *w, uint32_t machine)
{
    const struct plan_capacity *capacity = &w->machines[machine].capacity;
    uint64_t memory = 0, cpu = 0;

    for (size_t i = 0; i < w->facts.unit_count; i++)
        if (w->where[i] == machine) {
            memory += reservation_memory(&w->units[i].requirements->reservation, capacity->installed);
            cpu += w->units[i].requirements->reservation.cpu;
        }
    assert_true(!capacity->known || (memory <= capacity->memory && cpu <= capacity->cpu));
}

static void check_pending(const struct plan *plan, const char *unit)
{
    _cleanup_(plan_explanation_freep) struct plan_explanation *e = plan_explain(plan, unit);

    for (size_t i = 0; i < e->count; i++)
        assert_non_null(e->verdicts[i].text);
}

static void check(struct world *w)
{
    _cleanup_(plan_freep) struct plan *plan = plan_list_pending(plan_new(&w->facts));

    assert_int_equal(plan->change_count + plan->pending_count, w->facts.unit_count);
    for (size_t i = 0; i < w->facts.unit_count; i++)
        w->where[i] = UINT32_MAX;
    for (size_t i = 0; i < plan->change_count; i++) {
        size_t unit = 0, machine = 0;

        while (w->units[unit].name != plan->changes[i].unit)
            unit++;
        while (w->machines[machine].id != plan->changes[i].to)
            machine++;
        w->where[unit] = (uint32_t)machine;
        assert_true(w->machines[machine].available);
    }
    for (size_t i = 0; i < w->facts.unit_count; i++)
        if (w->where[i] != UINT32_MAX)
            check_spread(w, i);
    for (uint32_t m = 0; m < w->facts.machine_count; m++)
        check_room(w, m);
    for (size_t i = 0; i < plan->pending_count; i++)
        check_pending(plan, plan->pending[i].unit);
}

static void test_rules(void **state)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct world w = {0};

        build(&w, seed);
        print_message("%s", seed % 1000 == 0 ? "." : "");
        check(&w);
        clear(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rules),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
