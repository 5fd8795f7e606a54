/* SPDX-License-Identifier: Apache-2.0 */
/* The options of [X-Fleet] about placement, and what a unit reserves. */
#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "units/requirements.h"

#define MIB ((uint64_t)1024 * 1024)

static struct requirements *read_requirements(const char *text, const char *name)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return requirements_new(file, name);
}

static void test_options(void **state)
{
    _cleanup_(requirements_freep) struct requirements *r =
        read_requirements("[X-Fleet]\nLabels=app=web tier=front\nLabels=\"note=two words\" app=%p number=%i\n"
                          "MaxPer=zone=2 machine=1\nSpreadBy=zone\nSpreadBy=rack zone\nGatherBy=region\n"
                          "Prefer=disk=ssd\nScheduler=packer\n",
                          "shop@3.service");
    const struct placement_rules *p = &r->placement;

    assert_int_equal(requirements_check(r, NULL), 0);
    assert_true(r->era == REQUIREMENTS_PLACEMENT && placement_relates(p));
    assert_int_equal(p->labels.count, 4);
    assert_string_equal(label_find(&p->labels, "app"), "shop");
    assert_string_equal(label_find(&p->labels, "note"), "two words");
    assert_string_equal(label_find(&p->labels, "number"), "3");
    assert_null(label_find(&p->labels, "ap"));
    assert_int_equal(p->limit_count, 2);
    assert_string_equal(p->limits[0].key, "zone");
    assert_int_equal(p->limits[0].count, 2);
    assert_string_equal(p->limits[1].key, "machine");
    assert_int_equal(p->spread_by.count, 2);
    assert_string_equal(p->spread_by.items[1], "rack");
    assert_string_equal(p->gather_by.items[0], "region");
    assert_string_equal(label_find(&p->preferred, "disk"), "ssd");
    assert_string_equal(p->scheduler, "packer");
}

static void test_invalid_values(void **state)
{
    static const struct {
        const char *line, *said;
    } rows[] = {
        {"Labels=web", "Labels=\"web\": expected KEY=VALUE (up to 64, separated by spaces)"},
        {"MaxPer=zone", "MaxPer=\"zone\": expected KEY=N, as in MaxPer=zone=2"},
        {"MaxPer=zone=0", "MaxPer=\"zone=0\""},
        {"MaxPer=zone=1001", "MaxPer=\"zone=1001\""},
        {"SpreadBy=zone=a", "SpreadBy=\"zone=a\": expected a metadata key"},
        {"GatherBy=zone=a", "GatherBy=\"zone=a\": expected a metadata key"},
        {"SpreadBy=zone,rack", "SpreadBy=\"zone,rack\": expected a metadata key, as in SpreadBy=zone (up to "
                               "8, separated by spaces)"},
        {"SpreadBy=rack zone\nGatherBy=zone", "GatherBy=zone cannot be used with SpreadBy=zone"},
        {"Prefer=disk!=ssd", "Prefer=\"disk!=ssd\": expected KEY=VALUE"},
        {"Prefer=ssd", "Prefer=\"ssd\": expected KEY=VALUE"},
        {"Scheduler=a/b", "Scheduler=\"a/b\": expected a name"},
        {"Scheduler=a b", "Scheduler: expected one value, found 2"},
        {"ReserveMemory=much", "ReserveMemory=\"much\": expected a size such as 512M"},
        {"ReserveMemory=101%", "ReserveMemory=\"101%\""},
        {"ReserveMemory=16E", "ReserveMemory=\"16E\""}, /* 2^64 bytes. */
        {"ReserveCPU=2", "ReserveCPU=\"2\": expected a percentage of one CPU, such as 50% or 200%"},
        {"Global=yes\nSpreadBy=zone",
         "Global cannot be used with SpreadBy: a global unit is on every machine"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *text = xasprintf("[X-Fleet]\n%s\n", rows[i].line);
        _cleanup_(requirements_freep) struct requirements *r = read_requirements(text, NULL);
        struct err err = {0};

        assert_true(requirements_check(r, &err) < 0);
        if (strstr(err.text, rows[i].said) == NULL)
            fail_msg("%s: %s", rows[i].line, err.text);
    }
}

/* A name of 255 bytes makes 10,000 specifiers 2.5 MB. */
static void test_limits_what_specifiers_make(void **state)
{
    struct strbuf text = {0};
    struct err err = {0};

    strbuf_add(&text, "[X-Fleet]\nLabels=app=web\nLabels=k=");
    for (int i = 0; i < 10000; i++)
        strbuf_add(&text, "%n");
    strbuf_add(&text, "\nLabels=late=1\n");
    for (int i = 0; i < 2; i++) {
        _cleanup_(requirements_freep) struct requirements *r =
            read_requirements(text.text, i == 0 ? NULL : "web@1.service");

        assert_int_equal(requirements_check(r, &err), -EINVAL);
        assert_non_null(strstr(err.text, "too large, the limit is 32 KiB"));
        assert_int_equal(r->placement.labels.count, 1);
    }
    strbuf_done(&text);
}

/* The first option in the order of fleet.unit(5) counts, with its last value. */
static void test_reserved_memory(void **state)
{
    static const struct {
        const char *text;
        uint64_t mib; /* On a machine with 1000 MiB. */
        const char *option;
    } rows[] = {
        {"[Service]\nExecStart=/bin/true\n", 0, NULL},
        {"[Service]\nMemoryMax=512M\n", 512, "MemoryMax"},
        {"[Service]\nMemoryMax=1G\nMemoryMax=1.5G\n", 1536, "MemoryMax"},
        {"[Service]\nMemoryMax=1G\nMemoryMax=\n", 0, NULL},
        {"[Service]\nMemoryMax=infinity\n", 0, NULL},
        {"[Service]\nMemoryMax=10%\n", 100, "MemoryMax"},
        {"[Service]\nMemoryMax=1G\nMemoryHigh=300M\n", 300, "MemoryHigh"},
        {"[Service]\nMemoryHigh=300M\nMemoryMin=10M\nMemoryLow=20%\n", 200, "MemoryMin"},
        {"[Service]\nMemoryHigh=300M\nMemoryMin=50%\nMemoryLow=20M\n", 500, "MemoryMin"},
        {"[Service]\nMemoryMin=infinity\nMemoryLow=20M\n", 20, "MemoryLow"},
        {"[Service]\nMemoryMin=50M\n[X-Fleet]\nReserveMemory=7M\n", 7, "ReserveMemory"},
        {"[Service]\nMemoryMin=50M\n[X-Fleet]\nReserveMemory=0\n", 0, "ReserveMemory"},
        {"[Service]\nMemoryMax=wrong\n", 0, NULL}, /* systemd ignores it, too. */
        {"[Unit]\nMemoryMax=5M\n", 0, NULL},
        {"[Service]\nMemoryLimit=5M\n", 5, "MemoryLimit"},
        {"[Service]\nCPUQuota=200%\n", 0, NULL},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(requirements_freep) struct requirements *r = read_requirements(rows[i].text, "a.service");
        const uint64_t bytes = reservation_memory(&r->reservation, 1000 * MIB);

        if (bytes != rows[i].mib * MIB)
            fail_msg("%s: %" PRIu64 " bytes", rows[i].text, bytes);
        if (rows[i].option == NULL)
            assert_null(r->reservation.memory_option);
        else
            assert_string_equal(r->reservation.memory_option, rows[i].option);
        assert_int_equal(r->reservation.cpu, 0);
    }
}

static void test_reserved_cpu(void **state)
{
    _cleanup_(requirements_freep) struct requirements *r =
        read_requirements("[X-Fleet]\nReserveCPU=200%\nReserveCPU=12.5%\n", "a.service");

    assert_int_equal(r->reservation.cpu, 13); /* Rounded up. */
}

static void test_metadata(void **state)
{
    _cleanup_(requirements_freep) struct requirements *r =
        read_requirements("[X-Fleet]\nMachineMetadata=zone!=a\nMachineMetadata=zone != b\n"
                          "MachineMetadata=disk~=ssd*\nMachineMetadata=disk=nvme\nMachineMetadata=!=x\n",
                          NULL);

    assert_int_equal(r->era, REQUIREMENTS_PLACEMENT);
    assert_int_equal(r->metadata_count, 2);
    assert_string_equal(r->metadata[0].key, "zone");
    assert_int_equal(r->metadata[0].excluded.count, 2);
    assert_int_equal(r->metadata[0].values.count, 0);
    assert_string_equal(r->metadata[1].patterns.items[0], "ssd*");
    assert_string_equal(r->metadata[1].values.items[0], "nvme");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_options),         cmocka_unit_test(test_invalid_values),
        cmocka_unit_test(test_reserved_memory), cmocka_unit_test(test_reserved_cpu),
        cmocka_unit_test(test_metadata),        cmocka_unit_test(test_limits_what_specifiers_make),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
