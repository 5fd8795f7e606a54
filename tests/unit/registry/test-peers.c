/* SPDX-License-Identifier: Apache-2.0 */
/* Which machine may be at the other end of a connection, according to the registry. */
#include <config.h>

#include <errno.h>

#include "base/cleanup.h"
#include "fleetd/api/api.h"
#include "raftstore/registry/peers.h"
#include "tests/unit/support/cluster-world.h"

#define A        "0000000000000000000000000000000a"
#define B        "0000000000000000000000000000000b"
#define STRANGER "000000000000000000000000000000ff"

static const uint8_t key_a[FINGERPRINT_SIZE] = "key of A", key_b[FINGERPRINT_SIZE] = "key of B";
static const uint8_t none[FINGERPRINT_SIZE];

static void joins(struct registry *registry, const char *id, uint64_t server_id, const uint8_t *key)
{
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.machine_id = (char *)id;
    body.server_id = server_id;
    body.joins = true;
    if (key != NULL)
        body.key = (ProtobufCBinaryData){.len = FINGERPRINT_SIZE, .data = (uint8_t *)key};
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    registry_take(registry, &command, 0);
}

static void is_removed(struct registry *registry, const char *id)
{
    Fleet__RemoveMachine body = FLEET__REMOVE_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.machine_id = (char *)id;
    command.body_case = FLEET__COMMAND__BODY_REMOVE_MACHINE;
    command.remove_machine = &body;
    registry_take(registry, &command, 0);
}

/* Somebody with the authority's key can sign a certificate for any name, but not for a member's key. */
static void test_members_are_known_by_their_keys(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = secure_registry("root");

    assert_false(peers_is_member(registry, A, 1, key_a));
    joins(registry, A, 1, key_a);
    joins(registry, B, 2, NULL);
    assert_true(peers_is_member(registry, A, 1, key_a));
    assert_false(peers_is_member(registry, A, 1, key_b));
    assert_false(peers_is_member(registry, A, 3, key_a));
    assert_false(peers_is_member(registry, STRANGER, 1, key_a));
    assert_false(peers_is_member(registry, B, 2, key_b)); /* The registry does not know this key. */
    assert_false(peers_is_member(registry, B, 2, none));
    is_removed(registry, A);
    assert_false(peers_is_member(registry, A, 1, key_a));
}

static int check(const struct registry *registry, const char *id, uint64_t server_id, bool is_out,
                 uint64_t leader_id)
{
    return peers_check_server(registry, id, server_id, is_out, leader_id, NULL);
}

static void test_a_server_id_is_one_machines_for_ever(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = secure_registry("root");

    joins(registry, A, 1, key_a);
    joins(registry, B, 2, key_b);
    assert_int_equal(check(registry, A, 1, false, 2), 0);
    assert_int_equal(check(registry, A, 2, false, 2), -EACCES);
    assert_int_equal(check(registry, STRANGER, 1, false, 2), -EACCES);
    assert_int_equal(check(registry, STRANGER, 3, false, 2), 0); /* The machine may have joined since. */

    is_removed(registry, A);
    /* Its vote may be needed for the majority that removes it. */
    assert_int_equal(check(registry, A, 1, false, 2), 0);
    assert_int_equal(check(registry, A, 1, true, 2), -EACCES);
    assert_int_equal(check(registry, A, 1, true, 0), -EACCES);
    /* No other machine may use this server id, and this machine has no other one, as far as a host with a
     * leader can know. */
    assert_int_equal(check(registry, STRANGER, 1, false, 0), -EACCES);
    assert_int_equal(check(registry, B, 1, false, 0), -EACCES);
    assert_int_equal(check(registry, A, 3, false, 2), -EACCES);
    assert_int_equal(check(registry, A, 3, true, 2), -EACCES);
    /* A host that was away while the machine joined again learns this from the machine, if it has no
     * leader. */
    assert_int_equal(check(registry, A, 3, true, 0), 0);
    assert_int_equal(check(registry, A, 3, true, 3), 0);

    joins(registry, A, 3, key_a);
    assert_int_equal(check(registry, A, 3, false, 2), 0);
}

static void test_who_joins_anew_is_another_server(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = secure_registry("root");

    assert_int_equal(peers_check_present(registry, A, 1, NULL), 0); /* The machine is unknown. */
    joins(registry, A, 1, key_a);
    assert_int_equal(peers_check_present(registry, A, 1, NULL), 0);
    joins(registry, A, 3, key_b);
    assert_int_equal(peers_check_present(registry, A, 1, NULL), -EACCES);
    assert_int_equal(peers_check_present(registry, A, 3, NULL), 0);
    is_removed(registry, A); /* Its vote may be needed for the majority that removes it. */
    assert_int_equal(peers_check_present(registry, A, 3, NULL), 0);
}

static void test_a_machine_without_its_log_keeps_its_key(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = secure_registry("root");
    const uint64_t next = server_id_next(1);
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__SetLevel level = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    level.level = FEATURE_LEVEL_DISCARD;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &level;
    registry_take(registry, &command, 0);
    joins(registry, A, 1, key_a);
    assert_true(peers_is_server_of(registry, registry_machine(registry, A), next));
    assert_false(peers_is_server_of(registry, registry_machine(registry, A), server_id_next(next)));
    body.machine_id = (char *)A;
    body.server_id = next;
    body.key = (ProtobufCBinaryData){.len = FINGERPRINT_SIZE, .data = (uint8_t *)key_b};
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    registry_take(registry, &command, 0);
    assert_true(peers_is_member(registry, A, next, key_a));
    assert_false(peers_is_server_of(registry, registry_machine(registry, A), 1));
}

/* ---- no two machines have one server id ---- */

static void set_level(struct registry *registry, unsigned level)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.level = level;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    registry_take(registry, &command, 0);
}

static int registers(struct registry *registry, const char *id, uint64_t server_id, bool is_join)
{
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    body.machine_id = (char *)id;
    body.server_id = server_id;
    body.joins = is_join;
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    assert_int_equal(command_encode(&command, &bytes, &size), 0);
    return registry_apply(registry, bytes, size)->status;
}

/* An older version has let B join with the id before that of the voter A. */
static struct registry *one_step_apart(void)
{
    struct registry *registry = secure_registry("root");
    Fleet__Setting setting = FLEET__SETTING__INIT, *settings[] = {&setting};
    Fleet__ChangeSettings body = FLEET__CHANGE_SETTINGS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    set_level(registry, FEATURE_LEVEL_DISCARD);
    setting.name = (char *)"host_role";
    setting.value = (char *)"none";
    body.changes = settings;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_SETTINGS;
    command.change_settings = &body;
    registry_take(registry, &command, 0);
    joins(registry, A, server_id_next(1), key_a);
    joins(registry, B, 1, key_b);
    return registry;
}

static enum pki_role role_of(const struct registry *registry, const char *id)
{
    const struct store_server voter = {.id = server_id_next(1), .role = SERVER_VOTER};

    return api_host_role(registry, &voter, 1, id);
}

static void test_the_next_id_may_be_taken(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = one_step_apart();

    set_level(registry, FEATURE_LEVEL);
    assert_int_equal(registers(registry, B, server_id_next(1), false), -EINVAL);
    assert_int_equal(registers(registry, B, server_id_next(1), true), -EINVAL);
    assert_int_equal(role_of(registry, A), PKI_ROLE_ADMIN);
    assert_int_equal(role_of(registry, B), PKI_ROLE_NONE);
    assert_int_equal(registers(registry, B, 1, false), 0);
    is_removed(registry, A);
    assert_int_equal(registers(registry, B, server_id_next(1), false), -EINVAL);
    assert_int_equal(role_of(registry, B), PKI_ROLE_NONE);
}

/* Older replicas accept the command, so this one must, too. */
static void test_a_shared_server_id_gives_no_role(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = one_step_apart();

    assert_int_equal(registers(registry, B, server_id_next(1), false), 0);
    assert_int_equal(role_of(registry, B), PKI_ROLE_NONE);
    is_removed(registry, B);
    assert_int_equal(role_of(registry, A), PKI_ROLE_ADMIN);
}

static void test_a_server_id_reserves_its_neighbours(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = secure_registry("root");
    const uint64_t first = UINT64_C(0x0123456789abcdef);
    uint64_t id = first;

    set_level(registry, FEATURE_LEVEL);
    joins(registry, A, first, key_a);
    assert_int_equal(registers(registry, B, first | UINT64_C(1) << 63, true), -EINVAL);
    for (uint64_t steps = 0; steps <= 100000; steps = 2 * steps + 1) {
        assert_int_equal(registers(registry, B, (first + steps * SERVER_ID_STEP) & INT64_MAX, true), -EINVAL);
        assert_int_equal(registers(registry, B, (first - steps * SERVER_ID_STEP) & INT64_MAX, true), -EINVAL);
    }
    assert_int_equal(registers(registry, B, first + 1, true), 0);
    for (unsigned i = 0; i < 10; i++) {
        id = server_id_next(id);
        assert_int_equal(registers(registry, A, id, false), 0);
    }
    assert_true(peers_is_member(registry, A, id, key_a));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_members_are_known_by_their_keys),
        cmocka_unit_test(test_a_server_id_is_one_machines_for_ever),
        cmocka_unit_test(test_who_joins_anew_is_another_server),
        cmocka_unit_test(test_a_machine_without_its_log_keeps_its_key),
        cmocka_unit_test(test_the_next_id_may_be_taken),
        cmocka_unit_test(test_a_shared_server_id_gives_no_role),
        cmocka_unit_test(test_a_server_id_reserves_its_neighbours),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
