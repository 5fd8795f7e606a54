/* SPDX-License-Identifier: Apache-2.0 */
/* What members say of themselves: one command of each is on its way at a time, however much they say, and the
 * last thing said is what the registry has in the end. The store is pretended, the registry is real. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/leader/commands.h"
#include "fleetd/leader/joining/admission.h"
#include "fleetd/leader/joining/host_names.h"
#include "fleetd/leader/state.h"

#define A     "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define B     "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
#define TIMES 5000u
#define ROOM  8u

static struct world {
    struct leader leader;
    struct registry *registry;
    struct proposal {
        uint8_t *bytes;
        size_t size;
        store_done *done;
        void *data;
    } queue[ROOM];
    unsigned queued, proposed, farewells;
    bool follows;
} w;

/* ---- what it touches ---- */

void leader_propose_for_machine(struct leader *leader, const Fleet__Command *command, store_done *done,
                                void *data)
{
    struct proposal *proposal = &w.queue[w.queued++];
    Fleet__Command stamped = *command;

    assert_true(w.queued < ROOM);
    stamped.format = COMMAND_FORMAT;
    assert_int_equal(command_encode(&stamped, &proposal->bytes, &proposal->size), 0);
    proposal->done = done;
    proposal->data = data;
    w.proposed++;
}

void leader_register(struct leader *leader, const Fleet__RegisterMachine *machine, store_done *done,
                     void *data)
{
    Fleet__Command command = FLEET__COMMAND__INIT;

    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = (Fleet__RegisterMachine *)machine;
    leader_propose_for_machine(leader, &command, done, data);
}

const struct registry *store_registry(const struct store *store)
{
    return w.registry;
}

bool store_leads(const struct store *store)
{
    return !w.follows;
}

const struct pki_info *downlink_peer_info(const struct downlink *downlink, const char *machine_id)
{
    return NULL;
}

bool downlink_send(struct downlink *downlink, const char *machine_id, const Fleet__SessionDown *message)
{
    assert_int_equal(message->message_case, FLEET__SESSION_DOWN__MESSAGE_GOODBYE_NOTED);
    w.farewells++;
    return true;
}

int admission_check_machine(const struct leader *leader, const Fleet__RegisterMachine *machine,
                            struct err *err)
{
    return 0;
}

int admission_check_server_id(const struct leader *leader, const struct registry_machine *machine,
                              uint64_t server_id, struct err *err)
{
    return server_id == machine->server_id ? 0 : -EACCES;
}

bool admission_clean_machine(Fleet__RegisterMachine *machine)
{
    return false;
}

void admission_log_cleaned(struct leader *leader, const Fleet__RegisterMachine *machine)
{
    fail_msg("nothing was cleaned");
}

void admission_log(struct leader *leader, const char *const *fields, const char *format, ...)
{
}

/* ---- the world ---- */

/* The first proposal comes through. */
static void applies(void)
{
    struct proposal first = w.queue[0];
    const struct registry_result *result = registry_apply(w.registry, first.bytes, first.size);

    assert_true(w.queued > 0);
    memmove(w.queue, w.queue + 1, --w.queued * sizeof *w.queue);
    first.done(STORE_APPLIED, result, "", first.data);
    free(first.bytes);
}

/* ...or the store takes nothing now. */
static void refuses(void)
{
    struct proposal first = w.queue[0];

    assert_true(w.queued > 0);
    memmove(w.queue, w.queue + 1, --w.queued * sizeof *w.queue);
    first.done(STORE_REFUSED, NULL, "leadership is being handed over", first.data);
    free(first.bytes);
}

static void says(const char *machine_id, const char *hostname)
{
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;

    machine.machine_id = (char *)machine_id;
    machine.hostname = (char *)hostname;
    machine.server_id = (uint64_t)machine_id[0];
    registrations_update(&w.leader, &machine);
}

static void joins(const char *machine_id)
{
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    machine.machine_id = (char *)machine_id;
    machine.server_id = (uint64_t)machine_id[0];
    machine.joins = true;
    command.format = COMMAND_FORMAT;
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &machine;
    assert_int_equal(command_encode(&command, &bytes, &size), 0);
    assert_int_equal(registry_apply(w.registry, bytes, size)->status, 0);
}

static const struct registry_machine *known(const char *machine_id)
{
    return registry_machine(w.registry, machine_id);
}

static void no_log(int priority, const char *message, const char *const *fields)
{
}

static int setup(void **state)
{
    w = (struct world){.registry = registry_new()};
    log_set_sink(no_log);
    joins(A);
    joins(B);
    return 0;
}

static int teardown(void **state)
{
    assert_int_equal(w.queued, 0);
    assert_null(w.leader.registrations);
    registry_free(w.registry);
    log_set_sink(NULL);
    return 0;
}

/* ---- tests ---- */

static void test_the_last_word_counts(void **state)
{
    char name[16];

    for (unsigned i = 0; i <= TIMES; i++) {
        snprintf(name, sizeof name, "host-%u", i);
        says(A, name);
    }
    says(B, "other"); /* Waits for nobody. */
    assert_int_equal(w.queued, 2);
    applies();
    applies();
    assert_string_equal(known(B)->hostname, "other");
    applies();
    assert_string_equal(known(A)->hostname, "host-5000");
    assert_int_equal(w.proposed, 3);
    says(A, "host-5000");
    assert_int_equal(w.proposed, 3);
}

static void test_a_host_name_stays_with_its_machine(void **state)
{
    static const char *const taken[] = {"one.example", "ONE.example", "one", "one.other", "aaaaaaaa", A};
    Fleet__RegisterMachine new = FLEET__REGISTER_MACHINE__INIT;
    const struct registry_machine *owner;
    _cleanup_(freep) char *name = NULL;

    says(A, "one.example");
    says(B, "two");
    applies();
    applies();
    for (size_t i = 0; i < ARRAY_SIZE(taken); i++) {
        says(B, taken[i]);
        assert_int_equal(w.queued, 0);
    }
    new.machine_id = (char *)"cccccccccccccccccccccccccccccccc";
    new.hostname = (char *)"one.example";
    name = host_name_grant(w.registry, &new, &owner);
    assert_string_equal(name, "one-cccccccc");
    assert_ptr_equal(owner, known(A));

    says(A, "three");
    applies();
    says(B, "one.example");
    applies();
    assert_string_equal(known(B)->hostname, "one.example");
}

static void is_removed(const char *machine_id)
{
    Fleet__RemoveMachine body = FLEET__REMOVE_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    body.machine_id = (char *)machine_id;
    command.format = COMMAND_FORMAT;
    command.body_case = FLEET__COMMAND__BODY_REMOVE_MACHINE;
    command.remove_machine = &body;
    assert_int_equal(command_encode(&command, &bytes, &size), 0);
    assert_int_equal(registry_apply(w.registry, bytes, size)->status, 0);
}

static void test_a_replacement_gets_the_name_of_the_removed_machine(void **state)
{
    says(A, "web1");
    applies();
    says(B, "web1");
    registrations_resume(&w.leader);
    assert_int_equal(w.queued, 0);
    is_removed(A);
    registrations_resume(&w.leader);
    assert_int_equal(w.queued, 1);
    applies();
    assert_string_equal(known(B)->hostname, "web1");
}

static void test_a_refused_server_id_is_not_proposed(void **state)
{
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;

    machine.machine_id = (char *)A;
    machine.server_id = known(B)->server_id;
    registrations_update(&w.leader, &machine);
    assert_int_equal(w.proposed, 0);
}

static void test_a_goodbye_is_noted_once(void **state)
{
    for (unsigned i = 0; i < TIMES; i++)
        registrations_stopped(&w.leader, A);
    assert_int_equal(w.queued, 1);
    applies();
    assert_int_equal(w.farewells, 1);
    assert_true(known(A)->daemon_stopped);
    assert_int_equal(w.queued, 1); /* It may have begun anew in between. */
    applies();
}

/* It says that it stops while something else of it is on its way. */
static void test_a_goodbye_waits_for_the_rest(void **state)
{
    says(A, "one");
    says(A, "two");
    registrations_stopped(&w.leader, A);
    applies();
    assert_int_equal(w.farewells, 0);
    applies();
    applies();
    assert_string_equal(known(A)->hostname, "two");
    assert_true(known(A)->daemon_stopped);
    assert_int_equal(w.farewells, 1);
}

/* The leader goes on leading: the machine need not call again, and says it no more. */
static void test_what_was_refused_is_noted_later(void **state)
{
    says(A, "one");
    refuses();
    assert_int_equal(w.queued, 0); /* Not at once: it would be refused again. */
    registrations_resume(&w.leader);
    applies();
    assert_string_equal(known(A)->hostname, "one");

    says(A, "two");
    refuses();
    says(A, "three");
    registrations_resume(&w.leader);
    applies();
    assert_string_equal(known(A)->hostname, "three");

    says(A, "four");
    refuses();
    w.follows = true;
    registrations_resume(&w.leader);
}

static void test_what_waits_ends_with_leadership(void **state)
{
    struct proposal first;

    says(A, "one");
    says(A, "two");
    registrations_stopped(&w.leader, A);
    w.follows = true;
    first = w.queue[--w.queued];
    first.done(STORE_UNKNOWN, NULL, "leadership was lost", first.data);
    free(first.bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_the_last_word_counts, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_host_name_stays_with_its_machine, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_replacement_gets_the_name_of_the_removed_machine, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_refused_server_id_is_not_proposed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_goodbye_is_noted_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_goodbye_waits_for_the_rest, setup, teardown),
        cmocka_unit_test_setup_teardown(test_what_was_refused_is_noted_later, setup, teardown),
        cmocka_unit_test_setup_teardown(test_what_waits_ends_with_leadership, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
