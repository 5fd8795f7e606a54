/* SPDX-License-Identifier: Apache-2.0 */
/* What a host measures of itself, on trees of files as the kernel shows them on three kinds of hosts; and
 * what it tells the leader of that. */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/worker/usage/capacity.h"
#include "fleetd/worker/usage/cpu_rate.h"
#include "fleetd/worker/usage/host_state.h"
#include "fleetd/worker/usage/measure.h"

#define MIB ((uint64_t)1024 * 1024)

struct file {
    const char *path, *text;
};

static char directory[64];

static int setup(void **state)
{
    snprintf(directory, sizeof directory, "/tmp/test-measure-XXXXXX");
    assert_non_null(mkdtemp(directory));
    return 0;
}

static int teardown(void **state)
{
    _cleanup_(freep) char *command = xasprintf("rm -rf %s", directory);

    return system(command);
}

static void write_files(const struct file *files)
{
    for (; files->path != NULL; files++) {
        _cleanup_(freep) char *path = xasprintf("%s/%s", directory, files->path);
        FILE *file;

        for (char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
            *slash = '\0';
            assert_true(mkdir(path, 0755) == 0 || errno == EEXIST);
            *slash = '/';
        }
        file = fopen(path, "we");
        assert_non_null(file);
        assert_true(fputs(files->text, file) >= 0);
        assert_int_equal(fclose(file), 0);
    }
}

static int try_measure(const char *placed, bool user, struct measurement *ret)
{
    _cleanup_(freep) char *cgroup = xasprintf("%s/cgroup", directory),
                          *proc = xasprintf("%s/proc", directory);
    const struct measure_roots roots = {cgroup, proc};
    struct strlist units = {0};
    int r;

    strlist_add_split(&units, placed, ' ');
    strlist_sort(&units);
    r = measure(&roots, &units, user, ret, NULL);
    strlist_done(&units);
    return r;
}

static void check_unit(const struct measurement *measurement, const char *name, struct unit_use expected)
{
    const struct unit_use *unit = measurement_unit(measurement, name);

    assert_non_null(unit);
    assert_int_equal(unit->memory, expected.memory);
    assert_int_equal(unit->memory_peak, expected.memory_peak);
    assert_int_equal(unit->cpu_usec, expected.cpu_usec);
    assert_int_equal(unit->tasks, expected.tasks);
}

/* ---- the three kinds of hosts ---- */

static const struct file four_cpus[] = {
    {"proc/stat", "cpu  1 2 3\ncpu0 1 2 3\ncpu1 1 2 3\ncpu2 1 2 3\ncpu3 1 2 3\nintr 1 2\nctxt 3\n"},
    {"proc/meminfo",
     "MemTotal:        8388608 kB\nMemFree:         1048576 kB\nMemAvailable:    6291456 kB\n"},
    {NULL, NULL},
};

/* web@1.service has 100 MiB of its own, 50 MiB of files in memory, 8 MiB of the kernel's that stay, and a
 * gigabyte of file cache. */
#define WEB_MEMORY                                                                                       \
    "anon 104857600\nfile 1126170624\nkernel 10485760\nkernel_stack 65536\nshmem 52428800\nfile_mapped " \
    "4096\n"                                                                                             \
    "slab_reclaimable 2097152\nslab_unreclaimable 524288\n"

static const struct file usual[] = {
    {"cgroup/cgroup.procs", "2\n3\n"},
    {"cgroup/cgroup.subtree_control", "cpu memory pids\n"},
    {"cgroup/cpu.stat", "usage_usec 9000000\nuser_usec 1\n"},
    {"cgroup/memory.stat", "anon 1\nshmem 1\nkernel 1\n"}, /* The root has it, but no memory.current. */
    {"cgroup/system.slice/memory.stat", "anon 999999999\n"},
    {"cgroup/system.slice/cgroup.procs", ""},
    {"cgroup/system.slice/system-web.slice/web@1.service/memory.stat", WEB_MEMORY},
    {"cgroup/system.slice/system-web.slice/web@1.service/memory.current", "1300000000\n"},
    {"cgroup/system.slice/system-web.slice/web@1.service/memory.peak", "1400000000\n"},
    {"cgroup/system.slice/system-web.slice/web@1.service/cpu.stat", "usage_usec 5000000\nnr_periods 0\n"},
    {"cgroup/system.slice/system-web.slice/web@1.service/pids.current", "7\n"},
    {"cgroup/system.slice/_memory.service/memory.stat", "anon 1048576\n"}, /* memory.service */
    {"cgroup/system.slice/_memory.service/pids.current", "1\n"},
    {"cgroup/system.slice/ssh.service/memory.stat", "anon 5000000\n"},
    {"cgroup/system.slice/ssh.service/pids.current", "3\n"},
    {"cgroup/user.slice/user-0.slice/session-1.scope/pids.current", "2\n"},
    {"cgroup/init.scope/pids.current", "1\n"},
    {NULL, NULL},
};

static void test_the_usual_host(void **state)
{
    struct measurement m;

    write_files(four_cpus);
    write_files(usual);
    assert_int_equal(try_measure("web@1.service memory.service other.service", false, &m), 0);
    assert_int_equal(m.installed_memory, 8192 * MIB);
    assert_int_equal(m.cpu, 400);
    assert_int_equal(m.count, 2);
    check_unit(&m, "web@1.service", (struct unit_use){NULL, 158 * MIB, 1400000000, 5000000, 7});
    check_unit(&m, "memory.service", (struct unit_use){NULL, MIB, 0, 0, 1});
    assert_int_equal(m.other_memory, 2048 * MIB - 159 * MIB);
    assert_int_equal(m.other_tasks, 6);
    assert_int_equal(m.all_cpu_usec, 9000000);
    assert_null(measurement_unit(&m, "ssh.service"));
    measurement_done(&m);
}

static const struct file container[] = {
    {"cgroup/cgroup.procs", ""},
    {"cgroup/cgroup.subtree_control", "memory pids\n"},
    {"cgroup/cpu.max", "150000 100000\n"},
    {"cgroup/memory.current", "3000000000\n"},
    {"cgroup/memory.max", "2147483648\n"},
    {"cgroup/memory.stat", "anon 209715200\nfile 2000000000\nkernel 0\nshmem 0\n"},
    {"cgroup/system.slice/a.service/memory.stat", "anon 104857600\nshmem 0\nkernel 0\n"},
    {NULL, NULL},
};

static void test_a_container_with_a_root_of_its_own(void **state)
{
    struct measurement m;

    write_files(four_cpus);
    write_files(container);
    assert_int_equal(try_measure("a.service", false, &m), 0);
    assert_int_equal(m.installed_memory, 2048 * MIB);
    assert_int_equal(m.cpu, 150);
    check_unit(&m, "a.service", (struct unit_use){NULL, 100 * MIB, 0, 0, 0});
    assert_int_equal(m.other_memory, 100 * MIB);
    measurement_done(&m);
}

/* The processes of a.service are in two cgroups, and one of them has two threads. */
static const struct file without_controllers[] = {
    {"cgroup/cgroup.procs", "5\n"},
    {"cgroup/cgroup.subtree_control", "\n"},
    {"cgroup/cpu.stat", "usage_usec 100\n"},
    {"cgroup/system.slice/a.service/cgroup.procs", "10\n"},
    {"cgroup/system.slice/a.service/cgroup.threads", "10\n11\n"},
    {"cgroup/system.slice/a.service/cpu.stat", "usage_usec 50\n"},
    {"cgroup/system.slice/a.service/workers/cgroup.procs", "12\n0\n13\n"}, /* 13 has just ended. */
    {"cgroup/system.slice/a.service/workers/cgroup.threads", "12\n"},
    {"cgroup/system.slice/b.service/cgroup.procs", "20\n"},
    {"cgroup/system.slice/b.service/cgroup.threads", "20\n"},
    {"proc/5/statm", "9000 8000 0 1 0 1 0\n"},
    {"proc/10/statm", "9000 300 44 1 0 1 0\n"},
    {"proc/12/statm", "9000 256 0 1 0 1 0\n"},
    {"proc/20/statm", "9000 1024 0 1 0 1 0\n"},
    {NULL, NULL},
};

static void test_a_host_without_controllers(void **state)
{
    const uint64_t page = (uint64_t)sysconf(_SC_PAGESIZE);
    struct measurement m;

    write_files(four_cpus);
    write_files(without_controllers);
    assert_int_equal(try_measure("a.service", false, &m), 0);
    assert_int_equal(m.count, 1);
    check_unit(&m, "a.service", (struct unit_use){NULL, 512 * page, 0, 50, 3});
    assert_int_equal(m.other_memory, 1024 * page);
    assert_int_equal(m.other_tasks, 1);
    measurement_done(&m);
}

static const struct file user_manager[] = {
    {"cgroup/cgroup.procs", ""},
    {"cgroup/cgroup.subtree_control", "memory\n"},
    {"cgroup/user.slice/user-7.slice/user@7.service/app.slice/a.service/memory.stat", "anon 1048576\n"},
    {NULL, NULL},
};

static void test_units_of_a_users_manager(void **state)
{
    struct measurement m;

    write_files(four_cpus);
    write_files(user_manager);
    assert_int_equal(try_measure("a.service", true, &m), 0);
    check_unit(&m, "a.service", (struct unit_use){NULL, MIB, 0, 0, 0});
    measurement_done(&m);
    assert_int_equal(try_measure("a.service", false, &m), 0);
    assert_int_equal(m.count, 0);
    measurement_done(&m);
}

static void test_a_host_without_the_tree(void **state)
{
    struct measurement m = {.cpu = 7};

    assert_int_equal(try_measure("a.service", false, &m), -ENOENT);
    write_files(four_cpus);
    write_files((const struct file[]){{"cgroup/memory/tasks", "1\n"}, {NULL, NULL}});
    assert_int_equal(try_measure("a.service", false, &m), -ENOENT);
    assert_int_equal(m.cpu, 7); /* It is unchanged. */
}

/* ---- the use of CPUs ---- */

static void test_cpu_rates(void **state)
{
    struct unit_use before_units[] = {{.name = (char *)"a.service", .cpu_usec = 1000000},
                                      {.name = (char *)"b.service", .cpu_usec = 9000000}};
    struct unit_use units[] = {
        {.name = (char *)"a.service", .cpu_usec = 2000000},
        {.name = (char *)"b.service", .cpu_usec = 500000},    /* Was started again. */
        {.name = (char *)"c.service", .cpu_usec = 1500000},   /* Is new. */
        {.name = (char *)"d.service", .cpu_usec = 99000000}}; /* Was somebody else's. */
    const struct measurement before = {
        .taken_ms = 1000, .cpu = 200, .all_cpu_usec = 50000000, .units = before_units, .count = 2};
    const struct measurement now = {
        .taken_ms = 3000, .cpu = 200, .all_cpu_usec = 53500000, .units = units, .count = 4};

    assert_int_equal(cpu_rate_unit(&before, &now, &units[0]), 50);
    assert_int_equal(cpu_rate_unit(&before, &now, &units[1]), 25);
    assert_int_equal(cpu_rate_unit(&before, &now, &units[2]), 75);
    assert_int_equal(cpu_rate_unit(&before, &now, &units[3]), 0);
    assert_int_equal(cpu_rate_others(&before, &now), 25);
}

/* ---- what the leader is told ---- */

static Fleet__HostCapacity capacity_after(const uint64_t *other_mib, size_t count,
                                          const struct config *config)
{
    struct capacity_samples samples = {0};
    struct measurement now = {.installed_memory = 1000 * MIB, .cpu = 400};

    for (size_t i = 0; i < count; i++) {
        now.other_memory = other_mib[i] * MIB;
        capacity_add(&samples, NULL, &now);
    }
    return capacity_get(&samples, &now, config);
}

static void test_a_short_peak_does_not_count(void **state)
{
    static const uint64_t peak[] = {100, 100, 100, 100, 900, 900, 100},
                          lasting[] = {100, 100, 100, 300, 300, 300, 300};
    struct config config = {.reserved_memory = CONFIG_MEASURED};
    Fleet__HostCapacity capacity = capacity_after(peak, 1, &config);

    assert_int_equal(capacity.other_memory, 100 * MIB); /* The first one counts at once. */
    capacity = capacity_after(peak, ARRAY_SIZE(peak), &config);
    assert_int_equal(capacity.other_memory, 100 * MIB);
    assert_int_equal(capacity.memory, 1000 * MIB);
    assert_int_equal(capacity.cpu, 400);
    capacity = capacity_after(lasting, ARRAY_SIZE(lasting), &config);
    assert_int_equal(capacity.other_memory, 300 * MIB);
}

static void test_the_configuration_wins(void **state)
{
    static const uint64_t other[] = {100};
    struct config config = {.memory = 500 * MIB, .cpus = 50, .reserved_memory = 0};
    Fleet__HostCapacity capacity = capacity_after(other, 1, &config);

    assert_int_equal(capacity.memory, 500 * MIB);
    assert_int_equal(capacity.installed_memory, 1000 * MIB);
    assert_int_equal(capacity.cpu, 50);
    assert_int_equal(capacity.other_memory, 0);
}

static void test_small_changes_are_not_told(void **state)
{
    Fleet__HostCapacity told = FLEET__HOST_CAPACITY__INIT, now;

    told.memory = told.installed_memory = 1000 * MIB;
    told.cpu = 400;
    told.other_memory = 100 * MIB;
    told.other_cpu = 40;
    now = told;
    assert_false(capacity_matters(&told, &now));
    now.other_memory = 119 * MIB;
    now.other_cpu = 59;
    assert_false(capacity_matters(&told, &now));
    now.other_memory = 79 * MIB;
    assert_true(capacity_matters(&told, &now));
    now = told;
    now.other_cpu = 61;
    assert_true(capacity_matters(&told, &now));
    now = told;
    now.memory += 1;
    assert_true(capacity_matters(&told, &now));
}

static void test_when_a_disk_is_low(void **state)
{
    assert_true(host_state_disk_is_low(false, 63 * MIB, 256 * MIB));
    assert_false(host_state_disk_is_low(false, 70 * MIB, 256 * MIB));
    assert_true(host_state_disk_is_low(true, 70 * MIB, 256 * MIB));
    assert_false(host_state_disk_is_low(true, 80 * MIB, 256 * MIB));
    assert_true(host_state_disk_is_low(false, 400 * MIB, 10000 * MIB));
    assert_false(host_state_disk_is_low(false, 2000 * MIB, 1000000 * MIB));
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_the_usual_host, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_container_with_a_root_of_its_own, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_host_without_controllers, setup, teardown),
        cmocka_unit_test_setup_teardown(test_units_of_a_users_manager, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_host_without_the_tree, setup, teardown),
        cmocka_unit_test(test_cpu_rates),
        cmocka_unit_test(test_when_a_disk_is_low),
        cmocka_unit_test(test_a_short_peak_does_not_count),
        cmocka_unit_test(test_the_configuration_wins),
        cmocka_unit_test(test_small_changes_are_not_told),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
