/* SPDX-License-Identifier: Apache-2.0 */
/* Moves that make a cluster more even: which there are, their order and reasons, and that they end. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "constraints/rebalance.h"

#define UNITS_MAX 32u
#define MIB       ((uint64_t)1024 * 1024)

struct world {
    struct plan_label zones[4];
    struct plan_machine machines[4];
    struct plan_unit units[UNITS_MAX];
    struct plan_facts facts;
};

static void add_machine(struct world *w, const char *zone)
{
    static const char *const ids[] = {"aaaa", "bbbb", "cccc", "dddd"};
    const size_t i = w->facts.machine_count++;

    w->zones[i] = (struct plan_label){"zone", zone};
    w->machines[i] = (struct plan_machine){.id = ids[i],
                                           .labels = &w->zones[i],
                                           .label_count = 1,
                                           .available = true,
                                           .capacity = {true, 1000 * MIB, 1000 * MIB, 400, 4}};
    w->facts.machines = w->machines;
}

static void add_units(struct world *w, const char *template, unsigned count, size_t machine,
                      const char *options)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(options, strlen(options), &file, NULL), 0);
    for (unsigned i = 0; i < count; i++) {
        struct plan_unit *unit = &w->units[w->facts.unit_count];
        char *name = xasprintf("%s%zu.service", template, w->facts.unit_count++);

        *unit = (struct plan_unit){.name = name,
                                   .requirements = requirements_new(file, name),
                                   .desired = UNIT_STATE_LAUNCHED,
                                   .target = w->machines[machine].id};
    }
    w->facts.units = w->units;
}

/* All moves: "unit: from -> to: reason", each on a line. */
static char *moves_of(const struct world *w)
{
    _cleanup_(plan_freep) struct plan *plan = plan_new(&w->facts);
    struct strbuf text = {0};
    struct plan_move move;

    assert_int_equal(plan->change_count, 0);
    for (size_t i = 0; plan_rebalance(plan, &move); i++) {
        assert_true(i < w->facts.unit_count); /* They end. */
        strbuf_addf(&text, "%s: %s -> %s: %s\n", move.unit, move.from, move.to, move.reason);
        free(move.reason);
    }
    return strbuf_take(&text);
}

static void clear(struct world *w)
{
    for (size_t i = 0; i < w->facts.unit_count; i++) {
        requirements_free((struct requirements *)w->units[i].requirements);
        free((char *)w->units[i].name);
    }
}

static void check(struct world *w, const char *expected)
{
    _cleanup_(freep) char *moves = moves_of(w);

    assert_string_equal(moves, expected);
    clear(w);
}

static void test_a_machine_that_has_joined(void **state)
{
    struct world w = {0};

    add_machine(&w, "x");
    add_machine(&w, "x");
    add_machine(&w, "x");
    add_units(&w, "u", 3, 0, "[X-Fleet]\n");
    add_units(&w, "u", 3, 1, "[X-Fleet]\n");
    check(&w, "u0.service: aaaa -> cccc: aaaa has 3 units, cccc has 0\n"
              "u3.service: bbbb -> cccc: bbbb has 3 units, cccc has 1\n");
}

static void test_an_even_cluster(void **state)
{
    struct world w = {0};

    add_machine(&w, "x");
    add_machine(&w, "x");
    add_units(&w, "u", 3, 0, "[X-Fleet]\n");
    add_units(&w, "u", 2, 1, "[X-Fleet]\n");
    check(&w, "");
}

static void test_a_zone_is_back(void **state)
{
    struct world w = {0};

    add_machine(&w, "x");
    add_machine(&w, "y");
    add_units(&w, "web@", 4, 0, "[X-Fleet]\nSpreadBy=zone\n");
    check(&w, "web@0.service: aaaa -> bbbb: zone=x has 4 instances, zone=y has 0\n"
              "web@1.service: aaaa -> bbbb: zone=x has 3 instances, zone=y has 1\n");
}

static void test_reserved_memory(void **state)
{
    struct world w = {0};

    add_machine(&w, "x");
    add_machine(&w, "x");
    add_units(&w, "small", 1, 0, "[X-Fleet]\nReserveMemory=100M\n");
    add_units(&w, "large", 1, 0, "[X-Fleet]\nReserveMemory=700M\n");
    check(&w, "small0.service: aaaa -> bbbb: reserved, this unit included: 80% of aaaa, 10% of bbbb\n");
}

/* First room for the unit that waits, then the spread, and at last what is reserved. */
static void test_the_order(void **state)
{
    struct world w = {0};

    add_machine(&w, "x");
    add_machine(&w, "y");
    add_machine(&w, "y");
    add_units(&w, "web@", 3, 0, "[X-Fleet]\nReserveMemory=100M\nSpreadBy=zone\n");
    add_units(&w, "half", 1, 0, "[X-Fleet]\nReserveMemory=500M\n");
    add_units(&w, "one", 1, 1, "[X-Fleet]\nReserveMemory=400M\n");
    add_units(&w, "two", 1, 2, "[X-Fleet]\nReserveMemory=500M\n");
    add_units(&w, "waits", 1, 0, "[X-Fleet]\nReserveMemory=700M\n");
    w.units[w.facts.unit_count - 1].target = NULL;
    check(&w, "half3.service: aaaa -> bbbb: frees capacity for waits6.service\n"
              "web@0.service: aaaa -> bbbb: zone=x has 3 instances, zone=y has 0\n"
              "web@1.service: aaaa -> cccc: reserved, this unit included: 90% of aaaa, 60% of cccc\n");
}

static void test_what_must_stay(void **state)
{
    struct world w = {0};

    add_machine(&w, "x");
    add_machine(&w, "x");
    add_units(&w, "id", 3, 0, "[X-Fleet]\nMachineID=aaaa\n");
    add_units(&w, "other", 3, 0, "[X-Fleet]\nScheduler=packer\n");
    add_units(&w, "with", 3, 0, "[X-Fleet]\nMachineOf=id0.service\n");
    check(&w, "");
}

/* Random clusters: the moves end, and afterwards the numbers of units differ by one at most. */
static void test_by_chance(void **state)
{
    for (unsigned seed = 1; seed <= 300; seed++) {
        struct world w = {0};
        unsigned random = seed, loads[4] = {0}, least = UNITS_MAX, most = 0;
        _cleanup_(freep) char *moves = NULL;

        for (int i = 0; i < 4; i++)
            add_machine(&w, "x");
        for (size_t m = 0; m < 4; m++)
            add_units(&w, "u", loads[m] = (unsigned)rand_r(&random) % 8, m, "[X-Fleet]\n");
        moves = moves_of(&w);
        for (const char *p = moves; (p = strstr(p, ": ")) != NULL && *p != '\0'; p = strchr(p, '\n') + 1) {
            loads[p[2] - 'a']--;
            loads[p[10] - 'a']++;
        }
        for (size_t m = 0; m < 4; m++) {
            least = loads[m] < least ? loads[m] : least;
            most = loads[m] > most ? loads[m] : most;
        }
        assert_true(most <= least + 1);
        clear(&w);
    }
}

/* A small random cluster: each template has its own options, as far as it has any. */
static void by_chance(struct world *w, unsigned *random)
{
    static const char *const templates[] = {"a@", "b@", "c@", "d@"};
    const size_t machines = 2 + (size_t)rand_r(random) % 3;

    for (size_t i = 0; i < machines; i++)
        add_machine(w, rand_r(random) % 2 == 0 ? "x" : "y");
    for (size_t i = 0; i < 4; i++) {
        const int kind = rand_r(random) % 4;
        _cleanup_(freep) char *options =
            xasprintf("[X-Fleet]\n%s%u%s\n", kind > 0 ? "ReserveMemory=" : "#",
                      (unsigned)rand_r(random) % 100 + 5, kind == 2 ? "M\nSpreadBy=zone" : "M");

        for (int j = rand_r(random) % 8; j > 0; j--)
            add_units(w, templates[i], 1, (size_t)rand_r(random) % machines, options);
    }
}

/* fleet carries out one move, and then makes a new plan. These moves end, too: units do not go in circles. */
static void test_one_move_for_each_plan(void **state)
{
    for (unsigned seed = 1; seed <= 2000; seed++) {
        struct world w = {0};
        unsigned random = seed;
        bool goes_on = true;

        by_chance(&w, &random);
        for (size_t moves = 0; goes_on; moves++) {
            _cleanup_(plan_freep) struct plan *plan = plan_new(&w.facts);
            struct plan_move move;

            assert_true(moves < 2 * UNITS_MAX);
            goes_on = plan_rebalance(plan, &move);
            for (size_t i = 0; goes_on && i < w.facts.unit_count; i++)
                if (streq(w.units[i].name, move.unit))
                    w.units[i].target = move.to;
            if (goes_on)
                free(move.reason);
        }
        clear(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_machine_that_has_joined),
        cmocka_unit_test(test_an_even_cluster),
        cmocka_unit_test(test_a_zone_is_back),
        cmocka_unit_test(test_reserved_memory),
        cmocka_unit_test(test_the_order),
        cmocka_unit_test(test_what_must_stay),
        cmocka_unit_test(test_by_chance),
        cmocka_unit_test(test_one_move_for_each_plan),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
