/* SPDX-License-Identifier: Apache-2.0 */
/* What the leader signs for the hosts: whoever is to have a new certificate gets it at once, and nobody has
 * the leader sign one after the other. */
#include <config.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/leader/joining/admission.h"
#include "fleetd/leader/sessions/succession.h"
#include "fleetd/leader/state.h"
#include "fleetd/security/authority.h"
#include "tests/unit/support/cluster-world.h"

#define A        "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define SERVER_A 0xaull
#define DAY_MS   (24ull * 3600 * 1000)
#define BEGIN_MS (20000 * DAY_MS) /* Wall clock. */
#define AGAIN_S  10u              /* As in fleetd/leader/joining/certificates.c. */

static struct world {
    struct leader leader;
    struct registry *registry;
    struct pki_key *key; /* The host's... */
    struct pki_blob request;
    struct pki_info certificate; /* ...and what it shows. */
    uint64_t since_ms;
    unsigned told, told_to_ask, certificates, errors;
} w;

/* ---- what it touches ---- */

uint64_t __wrap_now_ms(void);
uint64_t __wrap_wall_ms(void);

uint64_t __wrap_now_ms(void)
{
    return 1000 + w.since_ms;
}

uint64_t __wrap_wall_ms(void)
{
    return BEGIN_MS + w.since_ms;
}

const struct registry *store_registry(const struct store *store)
{
    return w.registry;
}

bool store_leads(const struct store *store)
{
    return true;
}

uint64_t store_term(const struct store *store)
{
    return 1;
}

void store_propose(struct store *store, const Fleet__Command *command, store_done *done, void *data)
{
    abort(); /* A has yet to say that it trusts the next authority. */
}

bool succession_postpones(const struct leader *leader, const char *what, uint64_t *since_ms)
{
    abort(); /* No rotation gets to its last step. */
}

void admission_log(struct leader *leader, const char *const *fields, const char *format, ...)
{
}

bool downlink_send(struct downlink *downlink, const char *machine_id, const Fleet__SessionDown *message)
{
    assert_string_equal(machine_id, A);
    if (message->message_case == FLEET__SESSION_DOWN__MESSAGE_CREDENTIALS) {
        w.told++;
        w.told_to_ask += message->credentials->renew;
        return true;
    }
    assert_int_equal(message->message_case, FLEET__SESSION_DOWN__MESSAGE_CERTIFICATE);
    if (message->certificate->error[0] != '\0') {
        w.errors++;
        return true;
    }
    w.certificates++;
    assert_int_equal(pki_read(message->certificate->chain[0].data, message->certificate->chain[0].len,
                              &w.certificate, NULL),
                     0);
    return true;
}

/* ---- the world ---- */

static void joins(void)
{
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.machine_id = A;
    body.hostname = "a";
    body.public_ip = "10.0.0.1";
    body.cluster_address = "10.0.0.1:7390";
    body.server_id = SERVER_A;
    body.joins = true;
    body.key = (ProtobufCBinaryData){.len = FINGERPRINT_SIZE, .data = w.certificate.key_id};
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    registry_take(w.registry, &command, BEGIN_MS);
}

/* The host's first certificate, of which more than a third is over. */
static void certify(void)
{
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;
    ProtobufCBinaryData request = {.len = w.request.size, .data = w.request.data};
    struct pki_blob certificate = {0};

    machine.machine_id = A;
    machine.cluster_address = "10.0.0.1:7390";
    assert_int_equal(
        authority_certify(w.registry, &machine, &request, BEGIN_MS - 200 * DAY_MS, &certificate, NULL), 0);
    assert_int_equal(pki_read(certificate.data, certificate.size, &w.certificate, NULL), 0);
    pki_blob_done(&certificate);
}

/* By an authority of this age. */
static void found(uint64_t age_ms)
{
    Fleet__Authority authority = FLEET__AUTHORITY__INIT;
    _cleanup_(pki_blob_done) struct pki_blob certificate = {0}, private_key = {0};
    struct pki_key *key;

    assert_int_equal(
        authority_found((const uint8_t *)CLUSTER_ID, BEGIN_MS - age_ms, &key, &certificate, NULL), 0);
    assert_int_equal(pki_key_encode(key, &private_key, NULL), 0);
    pki_key_free(key);
    authority.certificate = (ProtobufCBinaryData){.len = certificate.size, .data = certificate.data};
    authority.private_key = (ProtobufCBinaryData){.len = private_key.size, .data = private_key.data};
    w.registry = secure_registry_by(&authority);
    certify();
    joins();
}

static int setup_with(uint64_t age_ms)
{
    w = (struct world){0};
    assert_int_equal(pki_key_new(&w.key, NULL), 0);
    assert_int_equal(pki_request_new(w.key, &w.request, NULL), 0);
    found(age_ms);
    w.leader.store = (struct store *)&w; /* Only looked at by the pretences. */
    w.leader.certifier = certifier_new(&w.leader);
    certifier_update(w.leader.certifier);
    certifier_opened(w.leader.certifier, A, &w.certificate);
    return 0;
}

static int setup(void **state)
{
    return setup_with(300 * DAY_MS);
}

static int setup_old(void **state)
{
    return setup_with(AUTHORITY_LIFETIME_MS - 100 * DAY_MS);
}

static int teardown(void **state)
{
    certifier_free(w.leader.certifier);
    registry_free(w.registry);
    pki_blob_done(&w.request);
    pki_key_free(w.key);
    return 0;
}

static void ask_with(const void *bytes, size_t size)
{
    Fleet__CertificateRequest request = FLEET__CERTIFICATE_REQUEST__INIT;

    request.request = (ProtobufCBinaryData){.len = size, .data = (uint8_t *)bytes};
    certifier_requested(w.leader.certifier, A, &request);
}

static void ask(void)
{
    ask_with(w.request.data, w.request.size);
}

static void seconds_pass(unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        w.since_ms += 1000;
        certifier_tick(w.leader.certifier);
    }
}

static void rotate(Fleet__RotationStep step)
{
    Fleet__RotateAuthority body = FLEET__ROTATE_AUTHORITY__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    Fleet__Authority next;

    assert_int_equal(authority_next(w.registry, BEGIN_MS, &next, NULL), 0);
    body.step = step;
    body.authority = &next;
    command.body_case = FLEET__COMMAND__BODY_ROTATE_AUTHORITY;
    command.rotate_authority = &body;
    registry_take(w.registry, &command, BEGIN_MS + w.since_ms);
    authority_next_done(&next);
    certifier_update(w.leader.certifier);
}

/* ---- tests ---- */

static void test_a_certificate_is_renewed(void **state)
{
    uint64_t before_ms = w.certificate.not_after_ms;

    assert_int_equal(w.told, 1); /* Whom to trust. */
    seconds_pass(1);
    assert_int_equal(w.told_to_ask, 1);
    ask();
    assert_int_equal(w.certificates, 1);
    assert_true(w.certificate.not_after_ms > before_ms);
    seconds_pass(100);
    assert_int_equal(w.told_to_ask, 1);
}

/* Its first answer was for the old session, or it was busy. */
static void test_a_host_is_told_again(void **state)
{
    seconds_pass(1 + AGAIN_S);
    assert_int_equal(w.told_to_ask, 2);
    certifier_opened(w.leader.certifier, A, &w.certificate);
    seconds_pass(1);
    assert_int_equal(w.told_to_ask, 3);
    ask();
    assert_int_equal(w.certificates, 1);
}

static void test_a_host_that_asks_without_end(void **state)
{
    for (unsigned i = 0; i < 100; i++)
        ask();
    assert_int_equal(w.certificates, 0); /* It was not told to. */
    seconds_pass(1);
    for (unsigned i = 0; i < 100; i++) {
        ask();
        seconds_pass(1);
    }
    assert_int_equal(w.certificates, 1);
}

/* What is refused has cost the leader as much. */
static void test_a_host_that_asks_for_nonsense(void **state)
{
    seconds_pass(1);
    for (unsigned i = 0; i < 100; i++)
        ask_with("nonsense", 8);
    assert_int_equal(w.errors, 1);
    seconds_pass(AGAIN_S);
    ask();
    assert_int_equal(w.certificates, 1);
}

/* Always with its old certificate. */
static void test_a_host_that_opens_sessions_without_end(void **state)
{
    const struct pki_info old = w.certificate;

    for (unsigned i = 0; i < 1000; i++) {
        certifier_closed(w.leader.certifier, A);
        certifier_opened(w.leader.certifier, A, &old);
        if (i % 100 == 0)
            seconds_pass(1);
        ask();
    }
    assert_int_equal(w.certificates, 10);
}

/* However short ago it has got one. */
static void test_a_rotation_does_not_wait(void **state)
{
    uint8_t before[PKI_KEY_ID_SIZE];

    seconds_pass(1);
    ask();
    memcpy(before, w.certificate.issuer, sizeof before);
    rotate(FLEET__ROTATION_STEP__ROTATION_STEP_BEGIN);
    ask();
    assert_int_equal(w.certificates, 1);
    rotate(FLEET__ROTATION_STEP__ROTATION_STEP_ISSUE);
    assert_int_equal(w.told_to_ask, 2);
    ask();
    assert_int_equal(w.certificates, 2);
    assert_memory_not_equal(w.certificate.issuer, before, sizeof before);
}

/* No certificate holds longer than its authority: one that ends with it is not renewed, for a new one would
 * be no better. */
static void test_the_authority_ends_soon(void **state)
{
    seconds_pass(100);
    assert_int_equal(w.told_to_ask, 0);
    w.certificate.not_after_ms = BEGIN_MS + DAY_MS;
    certifier_opened(w.leader.certifier, A, &w.certificate);
    for (unsigned i = 0; i < 100; i++) {
        seconds_pass(1);
        ask();
    }
    assert_int_equal(w.certificates, 1);
}

static unsigned warnings;

static void count_warning(int priority, const char *message, const char *const *fields)
{
    warnings += fields != NULL && streq(fields[0], MESSAGE_AUTHORITY_EXPIRES);
}

static void test_the_last_year_of_the_ca_has_a_daily_warning(void **state)
{
    const uint64_t first_ms = authority_expires_ms(w.registry) - AUTHORITY_WARNING_MS - BEGIN_MS;
    const struct {
        uint64_t since_ms;
        unsigned warnings;
    } steps[] = {{first_ms - 1, 0}, {first_ms, 1}, {first_ms + DAY_MS - 1, 1}, {first_ms + DAY_MS, 2}};

    log_set_sink(count_warning);
    for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
        w.since_ms = steps[i].since_ms;
        certifier_tick(w.leader.certifier);
        assert_int_equal(warnings, steps[i].warnings);
    }
    log_set_sink(NULL);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_certificate_is_renewed),
        TEST(test_a_host_is_told_again),
        TEST(test_a_host_that_asks_without_end),
        TEST(test_a_host_that_asks_for_nonsense),
        TEST(test_a_host_that_opens_sessions_without_end),
        TEST(test_a_rotation_does_not_wait),
        TEST(test_the_last_year_of_the_ca_has_a_daily_warning),
        cmocka_unit_test_setup_teardown(test_the_authority_ends_soon, setup_old, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
