/* SPDX-License-Identifier: Apache-2.0 */
/* Another scheduler puts units into a plan: the same rules and the same room hold for it. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/str.h"
#include "constraints/plan.h"

#define MIB    ((uint64_t)1024 * 1024)
#define PACKED "[Service]\nMemoryMax=400M\n[X-Fleet]\nScheduler=packer\nReserveCPU=50%\n"

static struct requirements *read_options(const char *name)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(PACKED, strlen(PACKED), &file, NULL), 0);
    return requirements_new(file, name);
}

static void assert_placed(struct plan *plan, const char *unit, const char *machine, const char *refusal)
{
    _cleanup_(freep) char *why = plan_place(plan, unit, machine);

    assert_string_equal(why != NULL ? why : "", refusal);
}

static void assert_room(const struct plan *plan, const char *machine, uint64_t memory, uint64_t cpu)
{
    struct plan_room room;

    assert_true(plan_room(plan, machine, &room));
    assert_int_equal(room.capacity.memory, 1000 * MIB);
    assert_int_equal(room.memory, memory);
    assert_int_equal(room.cpu, cpu);
}

static void test_no_machine_gets_too_much(void **state)
{
    static const char *const names[] = {"a.service", "b.service", "c.service", "off.service"};
    const struct plan_machine machines[] = {
        {.id = "aaaa", .available = true, .capacity = {true, 1000 * MIB, 1000 * MIB, 400, 4}},
        {.id = "bbbb", .available = true, .capacity = {true, 1000 * MIB, 1000 * MIB, 400, 4}},
    };
    struct plan_unit units[4];
    const struct plan_facts facts = {
        .machines = machines, .machine_count = 2, .units = units, .unit_count = 4};
    struct plan *plan;
    struct plan_room room;

    for (size_t i = 0; i < 4; i++)
        units[i] = (struct plan_unit){.name = names[i],
                                      .requirements = read_options(names[i]),
                                      .desired = i < 3 ? UNIT_STATE_LAUNCHED : UNIT_STATE_INACTIVE};
    plan = plan_new(&facts);
    assert_placed(plan, "a.service", "aaaa", "");
    assert_placed(plan, "a.service", "aaaa", ""); /* Once more changes nothing. */
    assert_placed(plan, "b.service", "aaaa", "");
    assert_room(plan, "aaaa", 800 * MIB, 100);
    assert_placed(plan, "c.service", "aaaa",
                  "it needs 400M of memory (MemoryMax), and 200M of 1000M is free");

    /* Until the next plan, a copy of the unit may still run where it was. */
    assert_placed(plan, "b.service", "bbbb", "");
    assert_room(plan, "aaaa", 800 * MIB, 100);
    assert_room(plan, "bbbb", 400 * MIB, 50);
    assert_placed(plan, "a.service", NULL, "");
    assert_placed(plan, "c.service", "aaaa",
                  "it needs 400M of memory (MemoryMax), and 200M of 1000M is free");
    assert_placed(plan, "c.service", "bbbb", "");
    assert_room(plan, "bbbb", 800 * MIB, 100);

    assert_placed(plan, "off.service", "bbbb", "its desired state is inactive");
    assert_placed(plan, "none.service", "bbbb", "there is no such unit");
    assert_placed(plan, "a.service", "cccc", "there is no such machine");
    assert_false(plan_room(plan, "cccc", &room));
    plan_free(plan);
    for (size_t i = 0; i < 4; i++)
        requirements_free((struct requirements *)units[i].requirements);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_no_machine_gets_too_much)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
