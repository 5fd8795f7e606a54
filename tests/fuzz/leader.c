/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "tests/fuzz/leader.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/api/api.h"
#include "protocol/limits.h"
#include "tests/fuzz/authority.h"

#define SETTLE_MAX 1000u /* Proposals that follow from one another: more is a loop. */

#define UNIT "x.service"

struct proposal {
    uint8_t *bytes; /* NULL: a barrier. */
    size_t size;
    store_done *done;
    void *data;
    struct proposal *prev, *next;
};

static struct {
    struct pki_blob request_a;
    struct pki_info info_a;
} made; /* Once: keys take long. */

static struct fuzz_leader *leader;
static struct proposal *proposals;

/* ---- the store ---- */

const struct registry *store_registry(const struct store *store)
{
    return leader->registry;
}

void store_changes_take(struct store *store, struct registry_changes *ret)
{
    registry_changes_take(leader->registry, ret);
}

void store_propose(struct store *store, const Fleet__Command *command, store_done *done, void *data)
{
    struct proposal *proposal = NEW0(struct proposal);

    proposal->done = done;
    proposal->data = data;
    if (command != NULL) {
        Fleet__Command stamped = *command;
        int r;

        stamped.format = COMMAND_FORMAT;
        stamped.wall_ms = wall_ms();
        r = command_encode(&stamped, &proposal->bytes, &proposal->size);
        assert(r >= 0 || r == -E2BIG);
    }
    DL_APPEND(proposals, proposal);
}

void store_barrier(struct store *store, store_done *done, void *data)
{
    store_propose(store, NULL, done, data);
}

void store_hand_over(struct store *store, const uint64_t *heirs, size_t count)
{
}

bool store_leads(const struct store *store)
{
    return true;
}

enum store_role store_role(const struct store *store)
{
    return STORE_IDLE; /* So nothing is learnt of other servers. */
}

uint64_t store_term(const struct store *store)
{
    return 1;
}

uint64_t store_leader_id(const struct store *store)
{
    return FUZZ_SERVER_B;
}

size_t store_servers(const struct store *store, struct store_server *servers, size_t max)
{
    servers[0] = (struct store_server){.id = FUZZ_SERVER_B, .address = "10.0.0.2:7390", .role = SERVER_VOTER};
    return 1;
}

static void come_through(struct proposal *proposal)
{
    const struct registry_result *result = NULL;

    if (proposal->bytes != NULL) {
        result = registry_apply(leader->registry, proposal->bytes, proposal->size);
        assert(!registry_is_behind(leader->registry)); /* This version has said it. */
        leader_registry_changed(leader->leader);
    }
    proposal->done(STORE_APPLIED, result, "", proposal->data);
    free(proposal->bytes);
    free(proposal);
}

void fuzz_leader_settle(void)
{
    unsigned count = 0;

    leader_turn(leader->leader);
    while (proposals != NULL) {
        struct proposal *first = proposals;

        DL_DELETE(proposals, first);
        come_through(first);
        leader_turn(leader->leader);
        assert(++count < SETTLE_MAX);
    }
}

/* ---- what else there is of a host ---- */

struct prober *prober_new(uv_loop_t *loop, struct port *port, const struct prober_callbacks *callbacks,
                          void *data)
{
    return NULL;
}

void prober_tick(struct prober *prober, const struct prober_target *targets, size_t count)
{
}

void prober_close(struct prober *prober, void (*done)(void *data), void *data)
{
    abort();
}

struct voting *voting_new(struct leader *whole)
{
    return NULL;
}

void voting_free(struct voting *voting)
{
}

void voting_begin(struct voting *voting)
{
}

void voting_step(struct voting *voting)
{
}

const struct voters_facts *voting_facts(struct voting *voting)
{
    static const struct voters_facts facts = {.spread_by = "", .wanted = 1};

    return &facts;
}

bool voting_is_busy(const struct voting *voting)
{
    return false;
}

int voting_hand_over(struct voting *voting, const uint64_t *server_ids, size_t count, struct err *err)
{
    return err_set(err, -EBUSY, "nobody else votes");
}

/* ---- the cluster ---- */

static void must(int r)
{
    if (r < 0)
        abort();
}

/* A's key, and its certificate by the cluster's authority. */
static void make_keys(void)
{
    _cleanup_(pki_key_freep) struct pki_key *key = NULL;
    _cleanup_(pki_blob_done) struct pki_blob certificate = {0};

    must(pki_key_new(&key, NULL));
    must(pki_request_new(key, &made.request_a, NULL));
    certificate = fuzz_authority_certify(FUZZ_MACHINE_A, &made.request_a);
    must(pki_read(certificate.data, certificate.size, &made.info_a, NULL));
}

struct pki_blob fuzz_leader_request(void)
{
    return made.request_a;
}

static void on_nothing(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                       void *data)
{
    assert(result->status == 0);
}

static void propose(Fleet__Command *command)
{
    store_propose(NULL, command, on_nothing, NULL);
}

static void create_cluster(void)
{
    Fleet__CreateCluster body = FLEET__CREATE_CLUSTER__INIT;
    Fleet__Authority authority = FLEET__AUTHORITY__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    authority.certificate = (ProtobufCBinaryData){.len = fuzz_authority()->certificate.size,
                                                  .data = fuzz_authority()->certificate.data};
    authority.private_key = (ProtobufCBinaryData){.len = fuzz_authority()->encoded_key.size,
                                                  .data = fuzz_authority()->encoded_key.data};
    body.cluster_id = (ProtobufCBinaryData){.len = CLUSTER_ID_SIZE, .data = (uint8_t *)FUZZ_CLUSTER};
    body.voters = 1;
    body.level = FEATURE_LEVEL;
    body.authority = &authority;
    command.body_case = FLEET__COMMAND__BODY_CREATE_CLUSTER;
    command.create_cluster = &body;
    propose(&command);
}

static void register_machine(const char *id, const char *hostname, uint64_t server_id, const uint8_t *key)
{
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.machine_id = (char *)id;
    body.hostname = (char *)hostname;
    body.cluster_address = (char *)"10.0.0.1:7390";
    body.public_ip = (char *)"10.0.0.1";
    body.version = (char *)PACKAGE_VERSION;
    body.level = FEATURE_LEVEL;
    body.server_id = server_id;
    if (key != NULL)
        body.key = (ProtobufCBinaryData){.len = FINGERPRINT_SIZE, .data = (uint8_t *)key};
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    propose(&command);
}

static void add_unit(void)
{
    static const char text[] = "[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nMachineID=aaaaaaaa\n";
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.name = (char *)UNIT;
    change.has_text = true;
    change.text = (ProtobufCBinaryData){.len = sizeof text - 1, .data = (uint8_t *)text};
    change.desired = FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    propose(&command);
}

static void add_token(void)
{
    uint8_t digest[JOIN_TOKEN_DIGEST_SIZE];
    char id[JOIN_TOKEN_ID_SIZE];
    Fleet__AddJoinToken body = FLEET__ADD_JOIN_TOKEN__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    must(join_token_new(fuzz_authority()->certificate.data, fuzz_authority()->certificate.size,
                        &leader->token, NULL));
    join_token_id(leader->token.secret, id);
    join_token_digest(leader->token.secret, digest);
    body.id = id;
    body.digest = (ProtobufCBinaryData){.len = sizeof digest, .data = digest};
    body.expires_wall_ms = wall_ms() + 3600000;
    command.body_case = FLEET__COMMAND__BODY_ADD_JOIN_TOKEN;
    command.add_join_token = &body;
    propose(&command);
}

static void no_log(int priority, const char *message, const char *const *fields)
{
}

struct fuzz_leader *fuzz_leader_begin(void)
{
    static const struct leader_callbacks callbacks = {0}; /* store_role() keeps it from learning members. */
    struct identity identity = {
        .machine_id = FUZZ_MACHINE_B, .hostname = xstrdup("host-b"), .public_ip = xstrdup("10.0.0.2")};

    log_set_sink(no_log);
    if (made.request_a.data == NULL)
        make_keys();
    leader = NEW0(struct fuzz_leader);
    leader->registry = registry_new();
    leader->info_a = made.info_a;
    config_init(&leader->config);
    must(local_machine_new(&leader->config, &identity, &leader->machine, NULL));
    leader->machine->member.server_id = FUZZ_SERVER_B;
    memcpy(leader->machine->member.cluster_id, FUZZ_CLUSTER, CLUSTER_ID_SIZE);
    strcpy(leader->machine->member.machine_id, FUZZ_MACHINE_B);
    leader->leader = leader_new(NULL, &leader->config, leader->machine, &callbacks, NULL);
    leader_prepare(leader->leader, NULL);
    leader_open(leader->leader, (struct store *)leader, 1); /* Only looked at by the pretences. */
    create_cluster();
    register_machine(FUZZ_MACHINE_A, "host-a", FUZZ_SERVER_A, made.info_a.key_id);
    register_machine(FUZZ_MACHINE_B, "host-b", FUZZ_SERVER_B, NULL);
    add_unit();
    add_token();
    fuzz_leader_settle();
    leader_start(leader->leader, 1);
    fuzz_leader_settle();
    return leader;
}

void fuzz_leader_end(void)
{
    fuzz_leader_settle();
    api_free(TAKE_PTR(leader->leader->api));
    fuzz_leader_settle(); /* What is answered last may have asked for something. */
    leader_free(leader->leader);
    local_machine_free(leader->machine);
    config_done(&leader->config);
    registry_free(leader->registry);
    free(leader);
    leader = NULL;
}
