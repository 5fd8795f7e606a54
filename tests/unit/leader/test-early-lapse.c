/* SPDX-License-Identifier: Apache-2.0 */
/* Hosts join with the ids of machines in a credential's scope, while the cluster is being upgraded. */
#include <config.h>

#include <errno.h>

#include "base/cleanup.h"
#include "fleetd/leader/commands.h"
#include "fleetd/leader/joining/early_lapse.h"
#include "fleetd/leader/state.h"
#include "protocol/decode.h"
#include "raftstore/registry/credentials.h"
#include "tests/unit/support/cluster-world.h"

#define A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

static struct world {
    struct leader leader;
    struct registry *registry;
    struct proposal {
        Fleet__Command *command;
        store_done *done;
        void *data;
    } log[4];
    size_t proposed, ended;
} w;

const struct registry *store_registry(const struct store *store)
{
    return w.registry;
}

uint64_t store_term(const struct store *store)
{
    return 0;
}

void store_propose(struct store *store, const Fleet__Command *command, store_done *done, void *data)
{
    assert_true(w.proposed < ARRAY_SIZE(w.log));
    w.log[w.proposed++] = (struct proposal){decode_copy(command), done, data};
}

bool api_changes_credential(const struct api *api, const char *name)
{
    return false;
}

void leader_log_outcome(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                        void *data)
{
}

static void end_next(enum store_outcome outcome)
{
    const struct proposal *next = &w.log[w.ended++];

    assert_true(w.ended <= w.proposed);
    if (outcome == STORE_APPLIED)
        registry_take(w.registry, next->command, 0);
    next->done(outcome, NULL, "", next->data);
    decode_free(next->command);
}

static int check_join(char *machine_id)
{
    uint8_t key[FINGERPRINT_SIZE] = "a new key";
    Fleet__RegisterMachine joining = FLEET__REGISTER_MACHINE__INIT;

    joining.machine_id = machine_id;
    joining.joins = true;
    joining.key = (ProtobufCBinaryData){sizeof key, key};
    return early_lapse_check(&w.leader, &joining, NULL);
}

static bool gets_value(const char *machine_id)
{
    return registry_credential_withholder(w.registry, registry_credential(w.registry, "dbroot"),
                                          machine_id) == NULL;
}

static int setup(void **state)
{
    Fleet__SetLevel level = FLEET__SET_LEVEL__INIT;
    Fleet__SetCredential credential = FLEET__SET_CREDENTIAL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    w = (struct world){.registry = secure_registry("root")};
    level.level = FEATURE_LEVEL_IDENTITY - 1;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &level;
    registry_take(w.registry, &command, 0);

    credential.name = "dbroot";
    credential.value = registry_bytes("secret");
    credential.only_on = (char *[]){A, B};
    credential.n_only_on = 2;
    command.body_case = FLEET__COMMAND__BODY_SET_CREDENTIAL;
    command.set_credential = &credential;
    registry_take(w.registry, &command, 0);
    return 0;
}

static int teardown(void **state)
{
    registry_free(w.registry);
    return 0;
}

static void test_a_second_join_does_not_undo_a_lapse(void **state)
{
    assert_int_equal(check_join(A), -EAGAIN);
    assert_int_equal(check_join(B), -EAGAIN);
    end_next(STORE_APPLIED);
    assert_int_equal(check_join(A), 0);
    while (w.ended < w.proposed)
        end_next(STORE_APPLIED);
    assert_false(gets_value(A));

    assert_int_equal(check_join(B), -EAGAIN);
    end_next(STORE_APPLIED);
    assert_int_equal(check_join(B), 0);
    assert_false(gets_value(A));
    assert_false(gets_value(B));
}

static void test_a_failed_command_is_proposed_again(void **state)
{
    assert_int_equal(check_join(A), -EAGAIN);
    end_next(STORE_UNKNOWN);
    assert_int_equal(check_join(A), -EAGAIN);
    end_next(STORE_APPLIED);
    assert_int_equal(check_join(A), 0);
    assert_true(gets_value(B));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_second_join_does_not_undo_a_lapse, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_failed_command_is_proposed_again, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
