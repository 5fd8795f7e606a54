/* SPDX-License-Identifier: Apache-2.0 */
/* Connections that are open, after something has changed: which of them would not be begun any more, and end.
 * After a rotation of the authority that is whoever shows the old one's certificate, but for members, by
 * their keys; and whoever has proved only the old one, and cannot do it anew. */
#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "fleetd/leader/commands.h"
#include "fleetd/leader/joining/admission.h"
#include "fleetd/leader/joining/early_lapse.h"
#include "fleetd/leader/joining/join_requests.h"
#include "fleetd/leader/leader_proof.h"
#include "fleetd/leader/sessions/succession.h"
#include "fleetd/leader/state.h"
#include "fleetd/machine/state.h"
#include "fleetd/security/authority.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/state.h"
#include "tests/unit/support/cluster-world.h"
#include "tests/unit/support/fake-scheduler.h"

#define A        "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define B        "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
#define STRANGER "ffffffffffffffffffffffffffffffff"
#define SERVER_A 0xaull
#define SERVER_B 0xbull
#define STRANGE  0x5ull

static const uint8_t key_a[FINGERPRINT_SIZE] = "key of A", key_b[FINGERPRINT_SIZE] = "key of B";

/* A connection, as the port would tell of it. */
struct pretence {
    struct pki_info info;
    uint64_t server_id;
    Fleet__Purpose purpose;
    bool plain, trusted, proof_ended, dialled;
    enum conn_age age;
    bool closed, invited;
};

static struct world {
    struct leader leader;
    struct registry *registry;
    struct scheduler scheduler;
    struct join_server_callbacks join_server;
    struct store_server servers[2];
    size_t server_count;
    const struct pretence *open;
    const char *ended; /* Why it was; NULL: it was not. */
    unsigned looks, asked_for_proof;
    int proof;
    bool follows; /* This host does not lead. */
    char said[1024];
} w;

/* ---- what it touches ---- */

static const struct pretence *of(const struct conn *conn)
{
    return (const struct pretence *)conn;
}

const struct pki_info *conn_peer_info(const struct conn *conn)
{
    return of(conn)->plain ? NULL : &of(conn)->info;
}

const struct pki_name *conn_peer_name(const struct conn *conn)
{
    return of(conn)->plain ? NULL : &of(conn)->info.name;
}

Fleet__Purpose conn_purpose(const struct conn *conn)
{
    return of(conn)->purpose;
}

bool conn_is_dialled(const struct conn *conn)
{
    return of(conn)->dialled;
}

bool conn_peer_trusted(const struct conn *conn)
{
    return of(conn)->trusted;
}

bool conn_peer_proof_ended(const struct conn *conn)
{
    return of(conn)->proof_ended;
}

uint64_t conn_peer_server_id(const struct conn *conn)
{
    return of(conn)->server_id;
}

const char *conn_peer(const struct conn *conn)
{
    return "10.0.0.1:7390";
}

void port_end(struct port *port, const char *(*unwanted)(const struct conn *conn, void *data), void *data)
{
    w.looks++;
    w.ended = unwanted((const struct conn *)w.open, data);
}

int leader_proof_check_server(const struct conn *conn, uint64_t server_id, struct err *err, void *data)
{
    assert_ptr_equal(conn, w.open);
    assert_int_equal(server_id, w.open->server_id);
    w.asked_for_proof++;
    return w.proof < 0 ? err_set(err, w.proof, "has sent no proof") : 0;
}

const struct registry *store_registry(const struct store *store)
{
    return w.registry;
}

size_t store_servers(const struct store *store, struct store_server *servers, size_t max)
{
    memcpy(servers, w.servers, w.server_count * sizeof *servers);
    return w.server_count;
}

uint64_t store_leader_id(const struct store *store)
{
    return SERVER_B;
}

bool store_leads(const struct store *store)
{
    return !w.follows;
}

bool downlink_test(struct downlink *downlink, const char *machine_id)
{
    abort();
}

int early_lapse_check(struct leader *leader, const Fleet__RegisterMachine *joining, struct err *err)
{
    abort();
}

struct join_server *join_server_new(const struct join_server_callbacks *callbacks, void *data)
{
    w.join_server = *callbacks;
    return NULL;
}

/* As the store does, but at once. */
void leader_register(struct leader *leader, const Fleet__RegisterMachine *machine, store_done *done,
                     void *data)
{
    Fleet__Command command = FLEET__COMMAND__INIT;
    uint8_t *bytes;
    size_t size;

    command.wall_ms = 3000;
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = (Fleet__RegisterMachine *)machine;
    assert_int_equal(command_encode(&command, &bytes, &size), 0);
    done(STORE_APPLIED, registry_apply(w.registry, bytes, size), "", data);
    free(bytes);
}

static void sink(int priority, const char *message, const char *const *fields)
{
    snprintf(w.said, sizeof w.said, "%s", message);
}

/* ---- the world: A and B are members and servers, seen by B, which leads ---- */

static void joins_in_boot(const char *id, uint64_t server_id, const uint8_t *key, const char *boot_id)
{
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.machine_id = (char *)id;
    body.server_id = server_id;
    body.boot_id = (char *)boot_id;
    body.joins = true;
    body.key = (ProtobufCBinaryData){.len = FINGERPRINT_SIZE, .data = (uint8_t *)key};
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    registry_take(w.registry, &command, 1000);
}

static void joins(const char *id, uint64_t server_id, const uint8_t *key)
{
    joins_in_boot(id, server_id, key, "");
}

static void is_removed(const char *id)
{
    Fleet__RemoveMachine body = FLEET__REMOVE_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.machine_id = (char *)id;
    command.body_case = FLEET__COMMAND__BODY_REMOVE_MACHINE;
    command.remove_machine = &body;
    registry_take(w.registry, &command, 2000);
}

static int setup(void **state)
{
    w = (struct world){
        .servers = {{.id = SERVER_B, .role = SERVER_VOTER}, {.id = SERVER_A, .role = SERVER_VOTER}},
        .server_count = 2,
        .proof = -EACCES};
    log_set_sink(sink);
    w.registry = secure_registry("root");
    joins(A, SERVER_A, key_a);
    joins(B, SERVER_B, key_b);
    w.scheduler.leads = true;
    w.leader.scheduler = &w.scheduler;
    w.leader.store = (struct store *)&w; /* Only looked at by the pretences. */
    return 0;
}

static int teardown(void **state)
{
    registry_free(w.registry);
    log_set_sink(NULL);
    return 0;
}

/* A's session, over which all is as it should be. */
static struct pretence session(void)
{
    struct pretence it = {.info.name = {.kind = PKI_MACHINE, .id = A},
                          .server_id = SERVER_A,
                          .purpose = FLEET__PURPOSE__PURPOSE_SESSION,
                          .trusted = true};

    memcpy(it.info.key_id, key_a, sizeof it.info.key_id);
    return it;
}

static bool goes_on(const struct pretence *it)
{
    w.open = it;
    w.said[0] = '\0';
    w.asked_for_proof = 0;
    admission_check_connections(&w.leader);
    return w.ended == NULL;
}

static void assert_ends(const struct pretence *it, const char *why)
{
    assert_false(goes_on(it));
    assert_string_equal(w.ended, "it is no longer admitted");
    if (strstr(w.said, why) == NULL || strstr(w.said, it->info.name.id) == NULL)
        fail_msg("said \"%s\"", w.said);
}

/* ---- whose certificate is of an authority that is not trusted any more ---- */

static void test_who_is_trusted_goes_on(void **state)
{
    struct pretence it = session();

    assert_true(goes_on(&it));
    assert_int_equal(w.asked_for_proof, 0); /* What it has proved holds. */
    strcpy(it.info.name.id, STRANGER);      /* It has been let in, and is not registered yet. */
    it.server_id = STRANGE;
    assert_true(goes_on(&it));
    assert_string_equal(w.said, "");
}

static void test_a_member_goes_on_by_its_key(void **state)
{
    struct pretence it = session();

    it.trusted = false;
    assert_true(goes_on(&it));
    it.purpose = FLEET__PURPOSE__PURPOSE_RAFT;
    assert_true(goes_on(&it));
}

/* Who has the old authority's key can sign a certificate for any name, and not for a member's key. */
static void test_nobody_else_does(void **state)
{
    struct pretence it = session();

    it.trusted = false;
    memcpy(it.info.key_id, key_b, sizeof it.info.key_id);
    assert_ends(&it, "is from a CA that is no longer trusted, and its key belongs to no member");
    it = session();
    it.trusted = false;
    it.server_id = STRANGE;
    assert_ends(&it, "its key belongs to no member");
    it = session();
    it.trusted = false;
    strcpy(it.info.name.id, STRANGER);
    assert_ends(&it, "its key belongs to no member");
}

/* A host that keeps no data knows only by its session whom to trust: that goes on, and no other. */
static void test_a_host_without_data_keeps_its_session(void **state)
{
    struct pretence it = session();

    registry_free(w.registry);
    w.registry = secure_registry("root");
    it.trusted = false;
    it.proof_ended = true;
    assert_ends(&it, "its key belongs to no member"); /* It was called. */
    it.dialled = true;
    assert_true(goes_on(&it));
    it.purpose = FLEET__PURPOSE__PURPOSE_RAFT;
    assert_ends(&it, "its key belongs to no member");
    joins(B, SERVER_B, key_b);
    it.purpose = FLEET__PURPOSE__PURPOSE_SESSION;
    assert_ends(&it, "its key belongs to no member");
}

/* ---- who has proved an authority that is not trusted any more ---- */

static void test_a_proof_that_has_ended_is_asked_for_again(void **state)
{
    struct pretence it = session();

    it.proof_ended = true;
    assert_ends(&it, "has sent no proof");
    assert_int_equal(w.asked_for_proof, 1);
    w.proof = 0; /* It is known by other means. */
    assert_true(goes_on(&it));
    assert_int_equal(w.asked_for_proof, 1);
    it.trusted = false; /* A member, but that is not enough for a server. */
    w.proof = -EACCES;
    assert_ends(&it, "has sent no proof");
}

/* ---- besides ---- */

static void test_who_is_not_looked_at(void **state)
{
    struct pretence it = session();

    it.trusted = false;
    it.server_id = STRANGE;
    it.purpose = FLEET__PURPOSE__PURPOSE_JOIN; /* It has no certificate that could count. */
    assert_true(goes_on(&it));
    it.purpose = FLEET__PURPOSE__PURPOSE_SESSION;
    it.plain = true; /* "insecure" */
    assert_true(goes_on(&it));
    assert_int_equal(w.looks, 2);
    w.leader.store = NULL;
    admission_check_connections(&w.leader);
    assert_int_equal(w.looks, 2);
}

static void test_a_machine_that_was_removed(void **state)
{
    struct pretence it = session();

    is_removed(A);
    assert_true(goes_on(&it)); /* It may be what decides on its own leaving. */
    w.server_count = 1;
    assert_false(goes_on(&it));
    assert_string_equal(w.ended, "the machine was removed");
    assert_string_equal(w.said, ""); /* That is no trouble. */
}

/* Its units may still be stopping there: until they have, it may say so, and nothing else. */
static void test_a_removed_machine_that_is_waited_for(void **state)
{
    struct pretence it = session();

    is_removed(A);
    w.server_count = 1;
    w.scheduler.leaving = A;
    assert_true(goes_on(&it));
    it.purpose = FLEET__PURPOSE__PURPOSE_RAFT;
    assert_false(goes_on(&it));
    it = session();
    it.dialled = true; /* It leads no more. */
    assert_false(goes_on(&it));
    it = session();
    w.scheduler.leaving = B;
    assert_false(goes_on(&it));
}

/* A caller that says that its machine is up chooses the server id in its greeting. */
static void test_only_the_present_key_keeps_a_machine_alive(void **state)
{
    struct pretence it = session();
    const struct conn *conn = (const struct conn *)&it;

    it.purpose = FLEET__PURPOSE__PURPOSE_IDENTIFY;
    assert_int_equal(admission_check_peer_key(conn, SERVER_A, NULL, &w.leader), 0);
    assert_int_equal(admission_check_peer_key(conn, server_id_next(SERVER_A), NULL, &w.leader), 0);
    joins(A, STRANGE, (const uint8_t[FINGERPRINT_SIZE]){"new key of A"});
    assert_int_equal(admission_check_peer_key(conn, STRANGE, NULL, &w.leader), -EACCES);
    assert_int_equal(admission_check_peer_key(conn, SERVER_A, NULL, &w.leader), -EACCES);
    w.follows = true; /* Its registry may be old. */
    assert_int_equal(admission_check_peer_key(conn, SERVER_A, NULL, &w.leader), 0);
}

/* ---- who speaks for a machine that was removed, and who takes its place ---- */

#define BOOT       "b0000000000000000000000000000001"
#define OTHER_BOOT "b0000000000000000000000000000002"

static int leaves_as(const char *boot_id, struct err *err)
{
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;

    machine.machine_id = (char *)A;
    machine.boot_id = (char *)boot_id;
    return admission_check_leaving(&w.leader, &machine, err);
}

static void test_only_the_host_itself_says_what_it_has(void **state)
{
    struct err err = {0};

    w.scheduler.leaving = A;
    assert_int_equal(leaves_as(BOOT, &err), 0); /* It was not removed. */
    joins_in_boot(A, SERVER_A, key_a, BOOT);
    is_removed(A);
    assert_int_equal(leaves_as(BOOT, &err), 0);
    assert_int_equal(leaves_as("", &err), -EEXIST);
    assert_int_equal(leaves_as(OTHER_BOOT, &err), -EEXIST);
    assert_non_null(strstr(err.text, "has rebooted since then, or has a copy of its disk"));
}

/* Boot ids are no secret: whoever has an old key of the machine could say that nothing is left there. */
static void test_a_removed_machine_speaks_by_its_key(void **state)
{
    struct pretence it = session();
    const struct conn *conn = (const struct conn *)&it;
    struct err err = {0};

    is_removed(A);
    assert_int_equal(admission_check_removed_key(registry_removed(w.registry, A), conn, &err), 0);
    memcpy(it.info.key_id, key_b, sizeof it.info.key_id);
    assert_int_equal(admission_check_removed_key(registry_removed(w.registry, A), conn, &err), -EACCES);
    it.plain = true;
    assert_int_equal(admission_check_removed_key(registry_removed(w.registry, A), conn, &err), 0);
}

static int join_server_of(const char *id, const char *boot_id, uint64_t server_id, struct err *err)
{
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;
    Fleet__JoinRequest request = FLEET__JOIN_REQUEST__INIT;
    struct join_server_pass pass = {0};

    machine.machine_id = (char *)id;
    machine.boot_id = (char *)boot_id;
    machine.server_id = server_id;
    machine.hostname = (char *)"a";
    machine.level = FEATURE_LEVEL;
    machine.cluster_address = (char *)"10.0.0.1:7390";
    request.machine = &machine;
    return w.join_server.check(&request, "10.0.0.1:9", &pass, err, &w.leader);
}

static int join_server(const char *boot_id, uint64_t server_id, struct err *err)
{
    return join_server_of(A, boot_id, server_id, err);
}

static void test_a_newcomer_waits_for_the_one_that_was_removed(void **state)
{
    struct err err = {0};

    registry_free(w.registry);
    w.registry = secure_registry(NULL); /* The secret is checked elsewhere. */
    leader_join_server_new(&w.leader);
    joins_in_boot(A, SERVER_A, key_a, BOOT);
    is_removed(A);
    assert_int_equal(join_server(OTHER_BOOT, STRANGE, &err), -EAGAIN);
    assert_non_null(strstr(err.text, "is still a voter"));
    w.server_count = 0;
    w.scheduler.leaving = A;
    assert_int_equal(join_server(OTHER_BOOT, STRANGE, &err), -EEXIST); /* It tries again. */
    assert_non_null(strstr(err.text, "was removed, and may still be stopping units"));
    assert_int_equal(join_server(BOOT, STRANGE, &err), 0); /* That host itself: it says what it has. */
    w.scheduler.leaving = NULL;
    assert_int_equal(join_server(OTHER_BOOT, STRANGE, &err), 0);
    w.scheduler.leads = false; /* Who is waited for is not known yet. */
    assert_int_equal(join_server(OTHER_BOOT, STRANGE, &err), -EAGAIN);
}

/* ---- tokens ---- */

static void on_admitted(bool admitted, bool again, const char *why, void *data)
{
    *(bool *)data = admitted;
}

static bool is_admitted(const char *id, uint64_t server_id)
{
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;
    struct join_server_pass pass = {.token_id = "0123456789abcdef"};
    bool admitted = false;

    machine.machine_id = (char *)id;
    machine.server_id = server_id;
    w.said[0] = '\0';
    w.join_server.admit(&machine, &pass, on_admitted, &admitted, &w.leader);
    return admitted;
}

/* Both were found fit before one of them was registered. The journal must not say that both are members. */
static void test_two_hosts_come_at_once_with_a_token_for_one(void **state)
{
    Fleet__AddJoinToken token = FLEET__ADD_JOIN_TOKEN__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    token.id = (char *)"0123456789abcdef";
    token.digest = (ProtobufCBinaryData){.len = FINGERPRINT_SIZE, .data = (uint8_t *)key_a};
    token.expires_wall_ms = 10000;
    token.uses = 1;
    command.body_case = FLEET__COMMAND__BODY_ADD_JOIN_TOKEN;
    command.add_join_token = &token;
    registry_take(w.registry, &command, 1000);
    leader_join_server_new(&w.leader);
    assert_true(is_admitted(STRANGER, STRANGE));
    assert_non_null(strstr(w.said, "joins from"));
    assert_false(is_admitted("eeeeeeeeeeeeeeeeeeeeeeeeeeeeeeee", STRANGE + 1));
    assert_string_equal(w.said, "Machine eeeeeeeeeeeeeeeeeeeeeeeeeeeeeeee may not join: the join token "
                                "0123456789abcdef is used up: it was for 1 machine");
}

/* ---- who has an old disk of a machine that has joined anew ---- */

#define ANEW 0xa2ull

static int dials(const struct pretence *it, const char *why)
{
    const struct conn *conn = (const struct conn *)it;
    struct err err = {0};
    int r = admission_check_peer_key(conn, it->server_id, &err, &w.leader);

    w.open = it;
    if (r >= 0 && it->purpose == FLEET__PURPOSE__PURPOSE_RAFT)
        r = admission_check_dialled_server(conn, it->server_id, &err, &w.leader);
    if (r < 0 && strstr(err.text, why) == NULL)
        fail_msg("%s", err.text);
    return r;
}

/* Its certificate has not ended, its address is that of the machine, and it says whatever is wanted. That it
 * also has the authority's key does not help it. */
static void test_the_former_key_opens_nothing(void **state)
{
    static const char other[] = "has another key than that machine", anew[] = "has joined again";
    struct pretence it = session();

    w.proof = 0;
    it.dialled = true;
    assert_int_equal(dials(&it, ""), 0);
    it.purpose = FLEET__PURPOSE__PURPOSE_RAFT;
    assert_int_equal(dials(&it, ""), 0);
    joins(A, ANEW, key_b);
    it.server_id = ANEW;
    assert_int_equal(dials(&it, other), -EACCES);
    assert_ends(&it, other);
    it.purpose = FLEET__PURPOSE__PURPOSE_SESSION;
    assert_int_equal(dials(&it, other), -EACCES);
    it.purpose = FLEET__PURPOSE__PURPOSE_IDENTIFY;
    assert_int_equal(dials(&it, other), -EACCES);
    /* As the server that it was, which is still in the configuration. */
    it.purpose = FLEET__PURPOSE__PURPOSE_RAFT;
    it.server_id = SERVER_A;
    assert_int_equal(dials(&it, anew), -EACCES);
    assert_ends(&it, anew);
}

/* Who has not heard of it yet must find the cluster all the same: all may have lost their power just then,
 * and nobody knows what is decided before there is a leader. */
static void test_a_machine_that_has_joined_since(void **state)
{
    struct pretence it = session();

    w.proof = 0;
    w.follows = true;
    it.dialled = true;
    it.purpose = FLEET__PURPOSE__PURPOSE_RAFT;
    it.server_id = ANEW;
    memcpy(it.info.key_id, "key of A, anew", sizeof "key of A, anew");
    assert_int_equal(dials(&it, ""), 0);
    assert_true(goes_on(&it));
    strcpy(it.info.name.id, STRANGER);
    it.server_id = STRANGE;
    assert_int_equal(dials(&it, ""), 0);
    assert_true(goes_on(&it));
    w.proof = -EACCES; /* But not without a proof, as ever. */
    assert_int_equal(dials(&it, "has sent no proof"), -EACCES);
    w.leader.store = NULL;
    it.purpose = FLEET__PURPOSE__PURPOSE_SESSION;
    assert_int_equal(dials(&it, ""), 0);
}

/* ---- server ids ---- */

/* Through a server of the consensus everybody is an administrator, and it is known by its id. */
static void test_a_server_id_is_not_used_twice(void **state)
{
    struct err err = {0};

    registry_free(w.registry);
    w.registry = secure_registry(NULL);
    leader_join_server_new(&w.leader);
    joins(A, SERVER_A, key_a);
    joins(B, SERVER_B, key_b);
    assert_int_equal(join_server_of(STRANGER, "", STRANGE, &err), 0);
    assert_int_equal(join_server_of(STRANGER, "", SERVER_A, &err), -EINVAL);
    assert_int_equal(join_server_of(A, "", SERVER_A, &err), 0); /* Once more: it did not hear the answer. */
    is_removed(A);
    assert_int_equal(join_server_of(STRANGER, "", SERVER_A, &err), -EINVAL);
    w.server_count = 1; /* It has left the consensus, too. */
    assert_int_equal(join_server_of(STRANGER, "", SERVER_A, &err), -EINVAL);
    assert_non_null(strstr(err.text, "server id 000000000000000a is or was in use"));
    /* The server that a machine was before it joined anew, and that is not taken out yet. */
    w.server_count = 2;
    joins(A, ANEW, key_a);
    assert_int_equal(join_server_of(STRANGER, "", SERVER_A, &err), -EINVAL);
}

static int takes_next_id(const char *id, const char *why)
{
    const struct registry_machine *machine = registry_machine(w.registry, id);
    struct err err = {0};
    const int r = admission_check_server_id(&w.leader, machine, server_id_next(machine->server_id), &err);

    if (strstr(err.text, why) == NULL)
        fail_msg("%s", err.text);
    return r;
}

/* The leader checks this at level 10, too, where the registry does not. */
static void test_who_may_take_its_next_server_id(void **state)
{
    Fleet__SetLevel level = FLEET__SET_LEVEL__INIT;
    Fleet__SetCredential credential = FLEET__SET_CREDENTIAL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    level.level = FEATURE_LEVEL_DISCARD;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &level;
    registry_take(w.registry, &command, 0);
    joins(STRANGER, STRANGE, key_a);
    assert_int_equal(takes_next_id(STRANGER, "no leader has told it"), -EACCES);
    credential.name = (char *)"db";
    command.body_case = FLEET__COMMAND__BODY_SET_CREDENTIAL;
    command.set_credential = &credential;
    registry_take(w.registry, &command, 0);
    assert_int_equal(takes_next_id(STRANGER, ""), 0);
    assert_int_equal(takes_next_id(A, "no leader has told it"), -EACCES);
    w.servers[1].role = SERVER_STANDBY; /* It was added again while its fleetd restarted. */
    assert_int_equal(takes_next_id(A, ""), 0);

    joins(A, server_id_next(STRANGE), key_a);
    assert_int_equal(takes_next_id(STRANGER, "is or was in use"), -EACCES);
    joins(A, ANEW, key_b);
    assert_int_equal(takes_next_id(STRANGER, ""), 0);
    w.servers[1].id = server_id_next(STRANGE); /* Only the configuration has it. */
    assert_int_equal(takes_next_id(STRANGER, "is or was in use"), -EACCES);
}

/* Otherwise it would get what the leader sends to the new installation. */
static void test_the_session_of_a_former_installation_ends(void **state)
{
    const struct pretence it = session();

    assert_true(goes_on(&it));
    joins(A, ANEW, key_b);
    assert_ends(&it, "is a member of this cluster with another key");
}

/* More are never kept, so it would be new, and registered again, whenever it speaks. */
static void test_a_machine_that_trusts_too_many_authorities(void **state)
{
    ProtobufCBinaryData roots[ROOTS_MAX + 1] = {{0}};
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;
    struct err err = {0};

    machine.machine_id = (char *)A;
    machine.server_id = SERVER_A;
    machine.level = FEATURE_LEVEL;
    machine.cluster_address = (char *)"10.0.0.1:7390";
    machine.roots = roots;
    machine.n_roots = ROOTS_MAX;
    assert_int_equal(admission_check_machine(&w.leader, &machine, &err), 0);
    machine.n_roots++;
    assert_int_equal(admission_check_machine(&w.leader, &machine, &err), -E2BIG);
}

/* ---- what a host says of itself ---- */

struct saying {
    const char *hostname, *public_ip, *version, *value;
};

/* What is left of it: "hostname|address|version|value". */
static char *cleaned(const struct saying *said, bool *ret_changed)
{
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Label label = FLEET__LABEL__INIT, *labels[] = {&label};
    _cleanup_(freep) char *hostname = xstrdup(said->hostname), *public_ip = xstrdup(said->public_ip),
                          *version = xstrdup(said->version), *value = xstrdup(said->value);

    machine.hostname = hostname;
    machine.public_ip = public_ip;
    machine.version = version;
    label.value = value;
    machine.metadata = labels;
    machine.n_metadata = 1;
    *ret_changed = admission_clean_machine(&machine);
    return xasprintf("%s|%s|%s|%s", hostname, public_ip, version, value);
}

/* Clusters have hosts with odd names: none of them is refused for its name. */
static void test_what_a_host_says_is_cleaned(void **state)
{
    static const struct {
        struct saying said;
        const char *is; /* NULL: as it was said. */
    } cases[] = {
        {{"node1", "10.0.0.1", "0.9+deb12u1", "Z\u00fcrich, Tor 3"}, NULL},
        {{"My_Host", "fd00::1", "1.0~rc1", "a\tb"}, NULL},
        {{"", "", "", ""}, NULL},
        {{"(none)", "", "1", ""}, "none||1|"},
        {{"$(touch${IFS}x)", "`x`", "1\x1b[2J", "a\nb"}, "touch--IFS-x||1 [2J|a b"},
        {{"a", "10.0.0.1\n<2>x", "1\n2", "\xc2\x9b\xff"}, "a||1 2| ?"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct saying *said = &cases[i].said;
        bool changed;
        _cleanup_(freep) char *is = cleaned(said, &changed),
                              *same = xasprintf("%s|%s|%s|%s", said->hostname, said->public_ip, said->version,
                                                said->value);

        assert_string_equal(is, cases[i].is != NULL ? cases[i].is : same);
        assert_int_equal(changed, cases[i].is != NULL);
    }
}

/* No certificate can have such a name: it used to be refused to the host altogether. */
static void test_a_certificate_leaves_an_odd_name_out(void **state)
{
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;
    _cleanup_(authority_hosts_done) struct authority_hosts hosts = {0};

    machine.hostname = (char *)"my_host";
    machine.public_ip = (char *)"10.0.0.1";
    machine.cluster_address = (char *)"[fd00::1]:7390";
    authority_hosts(&machine, &hosts);
    assert_int_equal(hosts.count, 2);
    assert_string_equal(hosts.names[0], "10.0.0.1");
    assert_string_equal(hosts.names[1], "fd00::1");
}

/* The leader's journal is not a host's to fill. */
static void test_what_is_refused_is_not_said_without_end(void **state)
{
    unsigned said = 0;

    for (unsigned i = 0; i < 10 * AUDIT_REFUSALS_BURST; i++) {
        w.said[0] = '\0';
        admission_log(&w.leader, NULL, "Machine %s: it makes no sense", A);
        said += w.said[0] != '\0';
    }
    assert_in_range(said, AUDIT_REFUSALS_BURST, 2 * AUDIT_REFUSALS_BURST);
}

static void test_another_machine_as_a_server(void **state)
{
    struct pretence it = session();

    it.server_id = SERVER_B;
    assert_true(goes_on(&it)); /* A session is opened by what it says. */
    it.purpose = FLEET__PURPOSE__PURPOSE_RAFT;
    assert_ends(&it, "belongs to machine " B);
}

#define TEST(function) cmocka_unit_test_setup_teardown(function, setup, teardown)

/* ---- spare connections ---- */

enum conn_age conn_age(const struct conn *conn)
{
    return of(conn)->trusted ? of(conn)->age : CONN_AGE_UNTRUSTED;
}

void conn_set_callbacks(struct conn *conn, const struct conn_callbacks *callbacks, void *data)
{
}

void conn_close(struct conn *conn, const char *reason)
{
    ((struct pretence *)conn)->closed = true;
}

void downlink_invite(struct downlink *downlink, struct conn *conn, const char *machine_id,
                     Fleet__Invitation *invitation)
{
    ((struct pretence *)conn)->invited = true;
}

static unsigned handovers, proceeds;

bool downlink_send_invited(struct downlink *downlink, const char *machine_id, uint64_t by_ms,
                           const Fleet__SessionDown *message)
{
    proceeds++;
    return true;
}

void store_hand_over(struct store *store, const uint64_t *heirs, size_t count)
{
    handovers++;
}

uint64_t store_term(const struct store *store)
{
    return 2;
}

static int offer_spare(struct pretence *it, bool sends)
{
    const Fleet__Hello hello = {.machine_id = it->info.name.id};
    const struct conn_callbacks *callbacks;
    void *data;
    const int r = invitations_accept(&w.leader, (struct conn *)it, &hello, &callbacks, &data, NULL);

    if (r == 0 && sends)
        callbacks->on_message((struct conn *)it, NULL, 0, data);
    return r;
}

static bool is_invited(const struct pretence *it)
{
    static struct local_machine machine;

    w.leader.machine = &machine;
    w.leader.invitations.next_ms = 0;
    invitations_step(&w.leader);
    assert_int_not_equal(it->invited, it->closed);
    return it->invited;
}

static void test_a_member_has_one_silent_spare_connection(void **state)
{
    struct pretence forged = session(), talking = session(), older = session(), newer = session();

    memcpy(forged.info.key_id, key_b, sizeof forged.info.key_id);
    assert_int_equal(offer_spare(&forged, false), -EACCES);
    assert_int_equal(offer_spare(&talking, true), 0);
    assert_false(is_invited(&talking));
    assert_int_equal(offer_spare(&older, false), 0);
    assert_int_equal(offer_spare(&newer, false), 0);
    assert_false(is_invited(&older));
    assert_true(is_invited(&newer));
}

static void test_a_spare_connection_outlives_no_rotation_or_removal(void **state)
{
    struct pretence rotated = session(), removed = session();

    assert_int_equal(offer_spare(&rotated, false), 0);
    rotated.trusted = false;
    assert_false(is_invited(&rotated));
    assert_int_equal(offer_spare(&removed, false), 0);
    is_removed(A);
    assert_false(is_invited(&removed));
}

static void test_a_spare_connection_of_the_old_ca_is_used_but_not_reported(void **state)
{
    struct pretence it = session();

    assert_int_equal(offer_spare(&it, false), 0);
    it.age = CONN_AGE_RENEWED;
    assert_int_equal(invitations_spare_count(&w.leader), 1);
    it.age = CONN_AGE_OTHER_CA;
    assert_int_equal(invitations_spare_count(&w.leader), 0);
    assert_true(is_invited(&it));
}

static void allow_spares(void)
{
    static const struct config config = {.agent_ttl_ms = 10000};

    w.leader.config = &config;
    w.registry->level = FEATURE_LEVEL_LARGE;
}

static void launch_leased(void)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT, *list = &change;
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.name = "leased.service";
    change.has_text = true;
    change.text = registry_bytes("[Service]\nExecStart=/bin/true\n[X-Fleet]\nOnDisconnect=stop\n");
    change.desired = FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
    body.changes = &list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    registry_take(w.registry, &command, 0);
}

static void test_a_leader_waits_for_the_spare_connections_of_voters(void **state)
{
    uint64_t since_ms = 0;
    char id[MACHINE_ID_SIZE];

    for (unsigned i = 1000; i < 1598; i++) {
        snprintf(id, sizeof id, "%032x", i);
        joins(id, i, (const uint8_t *)id);
    }
    allow_spares();
    assert_false(succession_postpones(&w.leader, "it", &since_ms));
    launch_leased();
    succession_note(&w.leader, id, 600); /* It is no voter. */
    succession_note(&w.leader, A, 99);
    assert_true(succession_postpones(&w.leader, "it", &since_ms));
    since_ms -= SUCCESSION_WAIT_MS_MAX;
    assert_false(succession_postpones(&w.leader, "it", &since_ms));
    assert_non_null(strstr(w.said, "leases may expire"));
    since_ms -= SUCCESSION_WAIT_MS_MAX + 1;
    assert_true(succession_postpones(&w.leader, "it", &since_ms));

    succession_note(&w.leader, id, 0);
    succession_review(&w.leader, &since_ms);
    assert_int_not_equal(since_ms, 0);
    assert_true(succession_postpones(&w.leader, "it", &since_ms));
    since_ms -= 2 * SUCCESSION_WAIT_MS_MAX + 1;
    succession_review(&w.leader, &since_ms);
    assert_false(succession_postpones(&w.leader, "it", &since_ms));
    succession_note(&w.leader, A, 100);
    succession_review(&w.leader, &since_ms);
    assert_int_equal(since_ms, 0);
    assert_false(succession_postpones(&w.leader, "it", &since_ms));
    w.leader.stopping = true;
    assert_false(succession_grant_stop(&w.leader, A));
    w.leader.stopping = false;
    assert_true(succession_grant_stop(&w.leader, A));
    succession_note(&w.leader, A, 600);
    assert_true(succession_grant_stop(&w.leader, A));
    assert_false(succession_grant_stop(&w.leader, B)); /* One at a time. */
    assert_true(succession_postpones(&w.leader, "it", &since_ms));
    succession_note(&w.leader, B, 0);
    succession_note(&w.leader, A, 0);
    assert_true(succession_postpones(&w.leader, "it", &since_ms));
    w.servers[1].silent_ms = 10001;
    assert_false(succession_postpones(&w.leader, "it", &since_ms));
    w.servers[1].silent_ms = 0;
    succession_note(&w.leader, A, 99);
    w.scheduler.missing = id;
    assert_false(succession_postpones(&w.leader, "it", &since_ms));
    w.scheduler.missing = NULL;
    succession_note(&w.leader, A, 0);
    w.follows = true;
    assert_false(succession_postpones(&w.leader, "it", &since_ms));
}

static void test_a_follower_with_needed_spare_connections_postpones_its_stop(void **state)
{
    struct pretence it = session();
    uint64_t since_ms = 0;
    char id[MACHINE_ID_SIZE];

    for (unsigned i = 1000; i < 1499; i++) { /* One more than a leader connects in time. */
        snprintf(id, sizeof id, "%032x", i);
        joins(id, i, (const uint8_t *)id);
    }
    allow_spares();
    w.follows = true;
    assert_false(succession_postpones_stop(&w.leader, false, &since_ms));
    launch_leased();
    assert_false(succession_postpones_stop(&w.leader, false, &since_ms));
    assert_int_equal(offer_spare(&it, false), 0);
    assert_true(succession_postpones_stop(&w.leader, false, &since_ms));
    assert_false(succession_postpones_stop(&w.leader, true, &since_ms));
    since_ms -= SUCCESSION_WAIT_MS_MAX;
    assert_false(succession_postpones_stop(&w.leader, false, &since_ms));
    assert_non_null(strstr(w.said, "leases may expire"));
    w.follows = false;
    assert_true(is_invited(&it));
}

static void test_a_leader_without_spare_connections_hands_over_once(void **state)
{
    allow_spares();
    invitations_begin(&w.leader, 5000);
    launch_leased();
    invitations_begin(&w.leader, 500);
    assert_int_equal(handovers, 0);
    invitations_begin(&w.leader, 5000);
    invitations_begin(&w.leader, 5000);
    assert_int_equal(handovers, 1);
}

static void test_a_loading_leader_invites_but_asks_for_no_session(void **state)
{
    struct pretence it = session();

    proceeds = 0;
    w.leader.throttle.paused = true;
    assert_int_equal(offer_spare(&it, false), 0);
    assert_true(is_invited(&it));
    assert_int_equal(proceeds, 0);
    w.leader.throttle.paused = false;
    assert_true(is_invited(&it));
    assert_int_equal(proceeds, 1);
    assert_true(invitations_deadline_ms(&w.leader) == UINT64_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_who_is_trusted_goes_on),
        TEST(test_a_member_goes_on_by_its_key),
        TEST(test_nobody_else_does),
        TEST(test_a_host_without_data_keeps_its_session),
        TEST(test_a_proof_that_has_ended_is_asked_for_again),
        TEST(test_who_is_not_looked_at),
        TEST(test_a_machine_that_was_removed),
        TEST(test_a_removed_machine_that_is_waited_for),
        TEST(test_only_the_present_key_keeps_a_machine_alive),
        TEST(test_only_the_host_itself_says_what_it_has),
        TEST(test_a_removed_machine_speaks_by_its_key),
        TEST(test_a_newcomer_waits_for_the_one_that_was_removed),
        TEST(test_two_hosts_come_at_once_with_a_token_for_one),
        TEST(test_the_former_key_opens_nothing),
        TEST(test_a_machine_that_has_joined_since),
        TEST(test_a_server_id_is_not_used_twice),
        TEST(test_who_may_take_its_next_server_id),
        TEST(test_the_session_of_a_former_installation_ends),
        TEST(test_a_machine_that_trusts_too_many_authorities),
        TEST(test_what_a_host_says_is_cleaned),
        TEST(test_a_certificate_leaves_an_odd_name_out),
        TEST(test_what_is_refused_is_not_said_without_end),
        TEST(test_another_machine_as_a_server),
        TEST(test_a_follower_with_needed_spare_connections_postpones_its_stop),
        TEST(test_a_leader_without_spare_connections_hands_over_once),
        TEST(test_a_leader_waits_for_the_spare_connections_of_voters),
        TEST(test_a_spare_connection_of_the_old_ca_is_used_but_not_reported),
        TEST(test_a_member_has_one_silent_spare_connection),
        TEST(test_a_spare_connection_outlives_no_rotation_or_removal),
        TEST(test_a_loading_leader_invites_but_asks_for_no_session),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
