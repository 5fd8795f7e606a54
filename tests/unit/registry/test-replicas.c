/* SPDX-License-Identifier: Apache-2.0 */
/* Replicas of templates in the registry: how many there are, which ones, and that nobody's instances are
 * touched. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/registry.h"
#include "raftstore/registry/replicas.h"
#include "tests/unit/support/effort.h"

#define INACTIVE FLEET__DESIRED_STATE__DESIRED_INACTIVE
#define LOADED   FLEET__DESIRED_STATE__DESIRED_LOADED
#define LAUNCHED FLEET__DESIRED_STATE__DESIRED_LAUNCHED

#define TEXT(n)  "[Service]\nExecStart=/bin/true\n\n[X-Fleet]\nReplicas=" #n "\n"
#define OTHER(n) "[Service]\nExecStart=/bin/false\n\n[X-Fleet]\nReplicas=" #n "\n"
#define PLAIN    "[Service]\nExecStart=/bin/true\n"

static void registry_freep(struct registry **registry)
{
    registry_free(*registry);
}

static int apply(struct registry *registry, Fleet__Command *command)
{
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    command->format = COMMAND_FORMAT;
    assert_int_equal(command_encode(command, &bytes, &size), 0);
    return registry_apply(registry, bytes, size)->status;
}

struct change {
    const char *name, *text; /* NULL text: none. */
    Fleet__DesiredState desired;
    int scale; /* 0: not; otherwise to one less. */
    bool destroy, restart;
};

static int change(struct registry *registry, struct change what)
{
    Fleet__UnitChange item = FLEET__UNIT_CHANGE__INIT, *list[] = {&item};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    item.name = (char *)what.name;
    item.has_text = what.text != NULL;
    if (what.text != NULL)
        item.text = (ProtobufCBinaryData){.len = strlen(what.text), .data = (uint8_t *)what.text};
    item.desired = what.desired;
    if (what.text != NULL && strstr(what.text, "Replicas=") != NULL)
        item.file_replicas = 1 + (uint32_t)atoi(strstr(what.text, "Replicas=") + 9);
    item.scale = what.scale > 0;
    item.replicas = what.scale > 0 ? (uint32_t)what.scale - 1 : 0;
    item.destroy = what.destroy;
    item.restart = what.restart;
    body.n_changes = 1;
    body.changes = list;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    return apply(registry, &command);
}

/* The instances of web@.service that there are, in the order of their names. */
static char *instances(const struct registry *registry)
{
    struct strbuf text = {0};
    const struct registry_unit *const *units;
    size_t count;

    strbuf_add(&text, "");
    units = registry_units(registry, &count);
    for (size_t i = 0; i < count; i++)
        if (strncmp(units[i]->name, "web@", 4) == 0 && units[i]->name[4] != '.')
            strbuf_addf(&text, "%s%.*s", text.size > 0 ? " " : "", (int)strcspn(units[i]->name + 4, "."),
                        units[i]->name + 4);
    return strbuf_take(&text);
}

#define assert_instances(registry, expected)                \
    do {                                                    \
        _cleanup_(freep) char *found = instances(registry); \
        assert_string_equal(found, expected);               \
    } while (0)

static void start_creates_them(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = registry_new();

    assert_int_equal(change(registry, (struct change){.name = "web@.service", .text = TEXT(3)}), 0);
    assert_instances(registry, "");
    assert_int_equal(change(registry, (struct change){.name = "web@.service", .desired = LAUNCHED}), 0);
    assert_instances(registry, "1 2 3");
    assert_int_equal(registry_unit(registry, "web@2.service")->desired, UNIT_STATE_LAUNCHED);
    assert_int_equal(registry_unit(registry, "web@.service")->desired, UNIT_STATE_INACTIVE);
    assert_int_equal(registry_wanted_state(registry_unit(registry, "web@.service")), UNIT_STATE_LAUNCHED);
    assert_int_equal(change(registry, (struct change){.name = "web@.service", .desired = LOADED}), 0);
    assert_int_equal(registry_unit(registry, "web@2.service")->desired, UNIT_STATE_LOADED);
    assert_int_equal(change(registry, (struct change){.name = "web@.service", .desired = INACTIVE}), 0);
    assert_instances(registry, "");
}

static void lowest_come_highest_go(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = registry_new();
    const struct registry_unit *own;
    uint64_t generation;

    assert_int_equal(change(registry, (struct change){.name = "web@2.service", .text = PLAIN}), 0);
    assert_int_equal(change(registry, (struct change){.name = "web@blue.service", .text = PLAIN}), 0);
    own = registry_unit(registry, "web@2.service");
    generation = own->generation;
    assert_int_equal(
        change(registry, (struct change){.name = "web@.service", .text = TEXT(3), .desired = LAUNCHED}), 0);
    assert_instances(registry, "1 2 3 4 blue"); /* The user's own ones do not count. */
    assert_null(registry_replica_template(registry, "web@2.service"));
    assert_null(registry_replica_template(registry, "web@blue.service"));
    assert_non_null(registry_replica_template(registry, "web@4.service"));
    assert_int_equal(change(registry, (struct change){.name = "web@.service", .scale = 1 + 1}), 0);
    assert_instances(registry, "1 2 blue");
    assert_int_equal(change(registry, (struct change){.name = "web@.service", .scale = 1}), 0);
    assert_instances(registry, "2 blue"); /* Zero is valid. */
    assert_int_equal(own->generation, generation);
}

static void scale_holds_until_the_line_changes(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = registry_new();

    assert_int_equal(
        change(registry, (struct change){.name = "web@.service", .text = TEXT(2), .desired = LAUNCHED}), 0);
    assert_int_equal(change(registry, (struct change){.name = "web@.service", .scale = 4 + 1}), 0);
    assert_instances(registry, "1 2 3 4");
    assert_int_equal(change(registry, (struct change){.name = "web@.service", .text = OTHER(2)}), 0);
    assert_instances(registry, "1 2 3 4");
    assert_string_equal(registry_unit(registry, "web@4.service")->content->text, OTHER(2));
    assert_int_equal(change(registry, (struct change){.name = "web@.service", .text = PLAIN}), 0);
    assert_instances(registry, "1 2 3 4"); /* A lost line stops nothing. */
    assert_int_equal(change(registry, (struct change){.name = "web@.service", .text = TEXT(3)}), 0);
    assert_instances(registry, "1 2 3");
}

static void destroyed_ones_come_back(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = registry_new();

    assert_int_equal(
        change(registry, (struct change){.name = "web@.service", .text = TEXT(3), .desired = LAUNCHED}), 0);
    assert_int_equal(change(registry, (struct change){.name = "web@2.service", .destroy = true}), 0);
    assert_instances(registry, "1 2 3");
    assert_int_equal(registry_unit(registry, "web@2.service")->desired, UNIT_STATE_LAUNCHED);
    assert_int_equal(change(registry, (struct change){.name = "web@.service", .destroy = true}), 0);
    assert_instances(registry, "");
}

/* As in versions without replicas, whose registry must be the same. */
static void other_templates_are_as_before(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = registry_new();
    uint64_t generation;

    assert_int_equal(change(registry, (struct change){.name = "web@.service", .text = PLAIN}), 0);
    generation = registry_unit(registry, "web@.service")->generation;
    assert_int_equal(
        change(registry, (struct change){.name = "web@.service", .text = PLAIN, .desired = INACTIVE}), 0);
    assert_int_equal(registry_unit(registry, "web@.service")->generation, generation);
}

static void a_restart_reaches_all(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = registry_new();

    assert_int_equal(change(registry, (struct change){.name = "web@.service", .text = TEXT(2)}), 0);
    assert_int_equal(change(registry, (struct change){.name = "web@.service", .restart = true}), -EINVAL);
    assert_int_equal(change(registry, (struct change){.name = "web@.service", .desired = LAUNCHED}), 0);
    assert_int_equal(change(registry, (struct change){.name = "web@.service", .restart = true}), 0);
    for (uint32_t i = 1; i <= 2; i++) {
        _cleanup_(freep) char *name = registry_replica_name("web@.service", i);

        assert_int_equal(registry_unit(registry, name)->restart, registry_version(registry));
    }
    assert_int_equal(change(registry, (struct change){.name = "web@1.service", .scale = 2}), -EINVAL);
}

/* ---- spread ---- */

static void set_level(struct registry *registry, unsigned level)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.level = level;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    assert_int_equal(apply(registry, &command), 0);
}

static void add_machine(struct registry *registry, const char *id, const char *zone)
{
    Fleet__Label label = FLEET__LABEL__INIT, *labels[] = {&label};
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    label.key = (char *)"zone";
    label.value = (char *)zone;
    body.machine_id = (char *)id;
    body.hostname = (char *)"host";
    body.cluster_address = (char *)"10.0.0.1:7390";
    body.server_id = (uint64_t)id[0];
    body.level = FEATURE_LEVEL;
    body.metadata = labels;
    body.n_metadata = 1;
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    assert_int_equal(apply(registry, &command), 0);
}

static void place(struct registry *registry, uint32_t number, const char *machine)
{
    _cleanup_(freep) char *name = registry_replica_name("web@.service", number);
    Fleet__Placement item = FLEET__PLACEMENT__INIT, *list[] = {&item};
    Fleet__Schedule body = FLEET__SCHEDULE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    item.unit = name;
    item.to = (char *)machine;
    item.if_generation = registry_unit(registry, name)->generation;
    body.placements = list;
    body.n_placements = 1;
    command.body_case = FLEET__COMMAND__BODY_SCHEDULE;
    command.schedule = &body;
    assert_int_equal(apply(registry, &command), 0);
}

/* Replicas 1 to 3 are in one zone, 4 in the other, and 5 has no machine. */
static struct registry *spread_registry(const char *text, unsigned level)
{
    static const char a[] = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", b[] = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb";
    struct registry *registry = registry_new();

    set_level(registry, level);
    add_machine(registry, a, "x");
    add_machine(registry, b, "y");
    assert_int_equal(
        change(registry, (struct change){.name = "web@.service", .text = text, .desired = LAUNCHED}), 0);
    for (uint32_t i = 1; i <= 4; i++)
        place(registry, i, i < 4 ? a : b);
    return registry;
}

static void the_fullest_zone_goes_first(void **state)
{
    static const char text[] = TEXT(5) "SpreadBy=zone\n";
    struct registry *registry = spread_registry(text, FEATURE_LEVEL_PLACEMENT);

    change(registry, (struct change){.name = "web@.service", .scale = 3 + 1});
    assert_instances(registry, "1 2 4");
    change(registry, (struct change){.name = "web@.service", .scale = 2 + 1});
    assert_instances(registry, "1 4");
    registry_free(registry);

    registry = spread_registry(text, FEATURE_LEVEL_ROLLOUTS); /* Older versions take the highest numbers. */
    change(registry, (struct change){.name = "web@.service", .scale = 3 + 1});
    assert_instances(registry, "1 2 3");
    registry_free(registry);

    registry = spread_registry(TEXT(5), FEATURE_LEVEL_PLACEMENT);
    change(registry, (struct change){.name = "web@.service", .scale = 3 + 1});
    assert_instances(registry, "1 2 3");
    registry_free(registry);
}

/* ---- chance ---- */

static char *snapshot_text(struct registry *registry, size_t *ret_size)
{
    struct registry_snapshot *snapshot = registry_snapshot_new(registry);
    struct strbuf bytes = {0};

    for (size_t i = 0; i < snapshot->count; i++)
        strbuf_add_bytes(&bytes, snapshot->pieces[i].base, snapshot->pieces[i].size);
    registry_snapshot_free(registry, snapshot);
    *ret_size = bytes.size;
    return strbuf_take(&bytes);
}

static void check(const struct registry *registry, const bool *created)
{
    const struct registry_unit *template = registry_unit(registry, "web@.service");
    const unsigned wanted = template != NULL ? registry_replicas_wanted(template) : 0;
    unsigned replicas = 0;

    for (uint32_t i = 1; i <= 20; i++) {
        _cleanup_(freep) char *name = registry_replica_name("web@.service", i);
        const struct registry_unit *unit = registry_unit(registry, name);
        const bool is_replica = registry_replica_template(registry, name) != NULL;

        assert_int_equal(unit != NULL, created[i] || is_replica);
        assert_false(created[i] && is_replica);
        replicas += is_replica;
    }
    assert_int_equal(replicas, wanted);
    assert_int_equal(template != NULL ? template->replicas.number_count : 0, wanted);
}

/* Users change the template and instances of their own at random; replicas are always as the laws say, also
 * after a snapshot. */
static void by_chance(void **state)
{
    static const char *const texts[] = {TEXT(0),  TEXT(1), TEXT(5), TEXT(5) "SpreadBy=zone\n",
                                        OTHER(5), PLAIN,   NULL};

    for (unsigned seed = 1; seed <= effort_part(300); seed++) {
        struct registry *registry = registry_new();
        unsigned random = seed;
        bool created[21] = {0};

        for (unsigned step = 0; step < 40; step++) {
            struct change what = {.name = "web@.service"};
            const uint32_t number = 1 + (uint32_t)rand_r(&random) % 8;
            _cleanup_(freep) char *name = registry_replica_name("web@.service", number);
            int r;

            switch (rand_r(&random) % 6) {
            case 0: what.scale = 1 + rand_r(&random) % 6; break;
            case 1: what.destroy = rand_r(&random) % 4 == 0; break;
            case 2:
            case 3:
                what.name = name;
                what.destroy = rand_r(&random) % 2;
                break;
            default: what.desired = (Fleet__DesiredState)(rand_r(&random) % 4); break;
            }
            if (!what.destroy)
                what.text = what.name == name ? PLAIN : texts[(size_t)rand_r(&random) % ARRAY_SIZE(texts)];
            if (what.name == name && !what.destroy && registry_unit(registry, name) != NULL)
                continue;
            r = change(registry, what);
            if (what.name == name && r == 0 && (created[number] || !what.destroy))
                created[number] = !what.destroy;
            check(registry, created);
        }
        {
            struct registry *copy = registry_new();
            size_t size, size_again;
            _cleanup_(freep) char *bytes = snapshot_text(registry, &size);
            _cleanup_(freep) char *again = NULL;

            assert_int_equal(registry_restore(copy, bytes, size, NULL), 0);
            check(copy, created);
            again = snapshot_text(copy, &size_again);
            assert_int_equal(size, size_again);
            assert_memory_equal(bytes, again, size);
            registry_free(copy);
        }
        registry_free(registry);
    }
}

static void only_equal_requirements_are_shared(void **state)
{
    static const struct {
        const char *text;
        bool shared;
    } cases[] = {
        {TEXT(2) "Conflicts=web@*.service\n[Service]\nExecStop=/bin/echo %i\n", true},
        {TEXT(2) "UpdateParallel=10%\n", true},
        {TEXT(2) "MachineOf=db@%i.service\n", false},
        {TEXT(2) "[Service]\nStateDirectory=web/%i\n", false},
        {TEXT(2) "[Service]\nLoadCredential=key-%i\n", false},
        {TEXT(2) "[Unit]\nAfter=web@1.service\n", false},
        {TEXT(2) "[Service]\nSockets=door@1.socket\n", false},
    };
    _cleanup_(registry_freep) struct registry *registry = registry_new();

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct requirements *first;

        change(registry, (struct change){.name = "web@.service", .text = cases[i].text, .desired = LAUNCHED});
        change(registry, (struct change){.name = "other@1.service", .text = cases[i].text});
        first = registry_unit(registry, "web@1.service")->requirements;
        assert_int_equal(registry_unit(registry, "web@2.service")->requirements == first, cases[i].shared);
        assert_ptr_not_equal(registry_unit(registry, "other@1.service")->requirements, first);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(start_creates_them),
        cmocka_unit_test(lowest_come_highest_go),
        cmocka_unit_test(scale_holds_until_the_line_changes),
        cmocka_unit_test(destroyed_ones_come_back),
        cmocka_unit_test(other_templates_are_as_before),
        cmocka_unit_test(a_restart_reaches_all),
        cmocka_unit_test(the_fullest_zone_goes_first),
        cmocka_unit_test(only_equal_requirements_are_shared),
        cmocka_unit_test(by_chance),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
