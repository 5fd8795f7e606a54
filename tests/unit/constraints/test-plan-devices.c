/* SPDX-License-Identifier: Apache-2.0 */
/* Which devices a container has, and where it goes with them. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "constraints/plan.h"
#include "units/quadlet/devices.h"

#define USB    "AddDevice=/dev/usb\n"
#define GLOBAL "[X-Fleet]\nGlobal=yes\n"

static struct requirements *container(const char *lines)
{
    _cleanup_(freep) char *text = xasprintf("[Container]\nImage=example.org/a\n%s", lines);
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    unit_file_add(file, QUADLET_SECTION, QUADLET_FILE_OPTION, "a@.container");
    return requirements_new(file, "a@1.service");
}

static void a_file_names_its_devices(void **state)
{
    static const struct {
        const char *lines, *devices;
        bool allows_second_copy;
    } rows[] = {
        {"", "", true},
        {"AddDevice=/dev/a:/dev/b:rw\nAddDevice=/dev/a", "/dev/a", false},
        {"AddDevice=/dev/a /dev/b", "/dev/a /dev/b", false},
        {"AddDevice=-/dev/optional", "", true},
        {"AddDevice=/dev/a\nAddDevice=\nAddDevice=/dev/b", "/dev/b", false},
        {"AddDevice=/dev/ttyUSB%i", "/dev/ttyUSB1", false},
        {"AddDevice=${DEVICE}\nAddDevice=%t/device\nAddDevice=/dev/$NAME", "", true},
        {"AddDevice=nvidia.com/gpu=all", "nvidia.com/gpu=all", true},
        {"AddDevice=nvidia.com/gpu=0:1", "nvidia.com/gpu=0:1", true},
        {"PodmanArgs=--device /dev/a --device=/dev/b:/b", "/dev/a /dev/b", false},
        {"PodmanArgs=--gpus all", "nvidia.com/gpu=all", true},
        {"PodmanArgs=--gpus=0,1", "nvidia.com/gpu=0 nvidia.com/gpu=1", true},
        {"PodmanArgs=--device-read-bps=/dev/sda:1mb", "", true},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(requirements_freep) struct requirements *r = container(rows[i].lines);
        _cleanup_(freep) char *names = strlist_join(quadlet_devices(r->quadlet), " ");

        assert_string_equal(names, rows[i].devices);
        assert_int_equal(requirements_allow_second_copy(r, "a@1.service"), rows[i].allows_second_copy);
    }
}

/* One letter for each machine: it has the device (y), lacks it (n), has lost it (g), has not looked (?), or
 * is in a cluster of an older feature level (o). */
static void make_machine(char kind, const char *id, struct plan_label *labels, struct plan_machine *ret)
{
    size_t count = 0;

    if (kind == 'y' || kind == 'g')
        labels[count++] =
            (struct plan_label){DEVICE_KEY_PREFIX "/dev/usb", kind == 'y' ? DEVICE_PRESENT : DEVICE_GONE};
    if (kind != '?' && kind != 'o')
        labels[count++] = (struct plan_label){DEVICES_CHECKED_KEY, "01234567"};
    labels[count++] = (struct plan_label){QUADLET_MACHINE_KEY, "5.4.2"};
    *ret = (struct plan_machine){
        .id = id, .labels = labels, .label_count = count, .available = true, .reports_devices = kind != 'o'};
}

static void a_unit_goes_where_its_devices_are(void **state)
{
    static const char *const ids[] = {"a", "b", "c"};
    static const struct {
        const char *lines, *machines;
        const char *target, *before; /* Its machine, and the lines of its previous revision. */
        const char *result;          /* Its machines, or a part of the reason why it has none. */
    } rows[] = {
        {USB, "nny", .result = "c"},
        {USB, "?gy", .result = "c"},
        {USB, "ooo", .result = "a"},
        {"", "n?y", .result = "a"},
        {USB, "ng?", .result = "(3 device missing); it needs the device /dev/usb"},
        {USB "AddDevice=/dev/other", "yyy", .result = "it needs the devices /dev/usb, /dev/other"},
        {USB, "gyy", "a", .result = "a"},
        {USB, "nyy", "a", .result = "a"},
        {USB, "gyy", "a", USB, "a"},
        {USB, "nny", "a", "", "c"},
        {USB, "yny", "a", "", "a"},
        {USB "[Service]\nExecStartPre=modprobe usb", "nny", .result = "c"},
        {USB "[Service]\nExecStartPre=modprobe usb", "nnn", .result = "a"},
        {USB "[Service]\nExecStartPre=modprobe usb\n" GLOBAL, "nyn", .result = "abc"},
        {USB GLOBAL, "nyn", .result = "b"},
        {USB GLOBAL, "g?n", .result = "ab"},
        {USB GLOBAL, "ooo", .result = "abc"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(requirements_freep) struct requirements *r = container(rows[i].lines),
                                                          *before =
                                                              container(rows[i].before ?: rows[i].lines);
        const struct plan_unit unit = {.name = "a@1.service",
                                       .requirements = r,
                                       .desired = UNIT_STATE_LAUNCHED,
                                       .target = rows[i].target,
                                       .recheck = plan_recheck_for(before, r)};
        struct plan_label labels[3][3];
        struct plan_machine machines[3];
        const struct plan_facts facts = {machines, 3, &unit, 1, NULL};
        _cleanup_(plan_freep) struct plan *plan = NULL;
        _cleanup_(strbuf_done) struct strbuf places = {0};
        const struct plan_change *change;
        const struct plan_pending *pending;

        for (size_t m = 0; m < 3; m++)
            make_machine(rows[i].machines[m], ids[m], labels[m], &machines[m]);
        plan = plan_list_pending(plan_new(&facts));
        change = plan_find_change(plan, unit.name);
        pending = plan_find_pending(plan, unit.name);
        for (size_t m = 0; m < 3; m++)
            if (r->global ? plan_global_wanted(plan, unit.name, ids[m], NULL)
                          : streq((change != NULL ? change->to : unit.target) ?: "", ids[m]))
                strbuf_add(&places, ids[m]);
        if (pending != NULL ? !str_has_suffix(pending->reason, rows[i].result) || strlen(rows[i].result) < 4
                            : !streq(places.text ?: "", rows[i].result))
            fail_msg("row %zu: %s", i, pending != NULL ? pending->reason : places.text ?: "nowhere");
    }
}

static void a_unit_prefers_the_devices_of_its_follower(void **state)
{
    _cleanup_(requirements_freep) struct requirements *first = container(""),
                                                      *second =
                                                          container(USB "[X-Fleet]\nMachineOf=first.service");
    const struct plan_unit units[] = {{"first.service", first, .desired = UNIT_STATE_LAUNCHED},
                                      {"second.service", second, .desired = UNIT_STATE_LAUNCHED}};
    struct plan_label labels[2][3];
    struct plan_machine machines[2];
    const struct plan_facts facts = {machines, 2, units, 2, NULL};
    _cleanup_(plan_freep) struct plan *plan = NULL;

    make_machine('n', "a", labels[0], &machines[0]);
    make_machine('y', "b", labels[1], &machines[1]);
    plan = plan_new(&facts);
    assert_string_equal(plan_find_change(plan, "first.service")->to, "b");
    assert_string_equal(plan_find_change(plan, "second.service")->to, "b");
}

static void a_refusal_names_the_device(void **state)
{
    _cleanup_(requirements_freep) struct requirements *r = container(USB);
    struct plan_label labels[3];
    struct plan_machine machine;
    _cleanup_(freep) char *unmet = NULL;

    make_machine('n', "a", labels, &machine);
    unmet = plan_unmet_option(&(struct plan_facts){.machines = &machine, .machine_count = 1}, r);
    assert_string_equal(unmet, "the device /dev/usb");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_names_its_devices),
        cmocka_unit_test(a_unit_goes_where_its_devices_are),
        cmocka_unit_test(a_unit_prefers_the_devices_of_its_follower),
        cmocka_unit_test(a_refusal_names_the_device),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
