/* SPDX-License-Identifier: Apache-2.0 */
/* The liar has the identity of a member, and speaks the session protocol itself. Its messages are
 * well-formed, and their contents are arbitrary. It knows the whole registry, so it lies about real units
 * with plausible generations. Fields without such a lie get arbitrary values (sim-liar-fields.h). It changes
 * its tactic every few seconds, and removes no unit that it is told to remove.
 *
 * Simulated clusters are insecure, so each machine is an administrator. Therefore the liar only reads through
 * the API, and asks for no other number of voters. The unit tests of access cover that. */
#include <config.h>

#include "tests/sim/sim-liar.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "base/times.h"
#include "net/cluster_port.h"
#include "tests/sim/sim-liar-fields.h"
#include "tests/sim/sim-liar-files.h"

#define TICK_MS        10u
#define BEAT_MS        1000u
#define VISIT_MS       2000u
#define TACTIC_MS      6000u
#define REPORTS_MAX    24u
#define LIES_MAX       30u /* Runs in one report. */
#define NEW_MACHINE_ID "ffffffffffffffffffffffffffffffff"
#define YEAR_MS        (UINT64_C(365) * 24 * 3600 * 1000)

/* Honest hosts dial the liar for each of these in every run. */
static const Fleet__Purpose dialled_purposes[] = {
    FLEET__PURPOSE__PURPOSE_SESSION, FLEET__PURPOSE__PURPOSE_IDENTIFY, FLEET__PURPOSE__PURPOSE_FILE_TRANSFER};

static struct {
    struct sim_host *host;
    struct port *port;
    struct port_identity identity;
    struct conn *conn; /* NULL: there is none. */
    bool open;
    uint64_t tactic_until_ms, beat_ms;
    unsigned kind;      /* Of most messages of the present tactic. */
    unsigned per_1000;  /* In how many of 1000 ticks it sends one. */
    bool silent;        /* Its session has no messages, not even heartbeats. */
    struct conn *visit; /* A connection beside its session; NULL: there is none. */
    uint64_t visit_ms;  /* When the next one is due. */
    bool dialled[ARRAY_SIZE(dialled_purposes)];
    bool captures; /* In this run, it redirects each host that seeks the leader to itself. */
} liar;

/* ---- values ---- */

static bool coin(void)
{
    return sim_random(2) == 0;
}

static uint64_t some_time(void)
{
    static const uint64_t ahead_ms[] = {0, 5000, 1800000, 1800000, 100 * YEAR_MS};

    return lie_number(wall_ms() + ONE_OF(ahead_ms));
}

static const struct sim_host *some_host(void)
{
    return &sim.hosts[sim_random(sim.host_count)];
}

/* ---- reports ---- */

static Fleet__Run *some_run(const struct registry_unit *unit)
{
    Fleet__Run *run = lie_new(&fleet__run__descriptor);

    run->invocation = lie_bytes(INVOCATION_SIZE);
    run->result = (Fleet__RunResult)sim_random(6);
    run->unit = lie_text(unit->name);
    run->machine_id = lie_text(some_host()->machine_id);
    run->hash = lie_text(unit->content->hash);
    run->reason = lie_text("it says so");
    run->generation = lie_number(unit->generation);
    run->planned_wall_ms = some_time();
    run->begin_wall_ms = some_time();
    run->end_wall_ms = some_time();
    return run;
}

static Fleet__DynamicPort **some_ports(size_t *ret_count)
{
    Fleet__DynamicPort **ports = lie_keep(xcalloc(2, sizeof *ports));

    *ret_count = sim_random(3);
    for (size_t i = 0; i < *ret_count; i++) {
        ports[i] = lie_new(&fleet__dynamic_port__descriptor);
        ports[i]->announced = (uint32_t)lie_number(80);
        ports[i]->port = (uint32_t)lie_number(20000);
    }
    return ports;
}

static Fleet__UnitReport *some_report(const struct registry_unit *unit)
{
    static const char *const states[] = {"active", "active", "active", "activating", "inactive", "failed"};
    Fleet__UnitReport *report = lie_new(&fleet__unit_report__descriptor);

    report->name = lie_text(unit->name);
    report->load_state = lie_text("loaded");
    report->active_state = lie_text(ONE_OF(states));
    report->sub_state = lie_text(coin() ? "running" : "auto-restart");
    report->hash = lie_text(unit->content->hash);
    report->result = lie_text("done");
    report->error = lie_text("");
    report->ports = some_ports(&report->n_ports);
    report->generation = lie_number(unit->generation);
    report->asked = lie_number(unit->generation);
    report->run = lie_number(1);
    report->launched = sim_random(4) > 0;
    report->gone = sim_random(20) == 0;
    report->after_share = lie_number(0);
    report->present_run = coin() ? some_run(unit) : NULL;
    report->n_ended_runs = sim_random(4) == 0 ? sim_random(LIES_MAX) : 0;
    report->ended_runs = lie_keep(xcalloc(LIES_MAX, sizeof(Fleet__Run *)));
    for (size_t i = 0; i < report->n_ended_runs; i++)
        report->ended_runs[i] = some_run(unit);
    if (coin()) {
        report->timer = lie_new(&fleet__timer_report__descriptor);
        report->timer->planned_wall_ms = some_time();
        report->timer->triggered_wall_ms = some_time();
        report->timer->next_wall_ms = some_time();
        report->timer->held_until_wall_ms = some_time();
    }
    return report;
}

static Fleet__UnitReport **some_reports(size_t most, size_t *ret_count)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(sim_truth(), &count);
    Fleet__UnitReport **reports = lie_keep(xcalloc(most, sizeof(Fleet__UnitReport *)));

    *ret_count = count > 0 ? sim_random(most + 1) : 0;
    for (size_t i = 0; i < *ret_count; i++)
        reports[i] = some_report(units[sim_random(count)]);
    return reports;
}

/* ---- messages ---- */

static Fleet__RegisterMachine *some_machine(void)
{
    static const char *const addresses[] = {"10.0.0.200", "127.0.0.1", "169.254.7.7", "::1", "224.0.0.1"};
    Fleet__RegisterMachine *machine = lie_new(&fleet__register_machine__descriptor);
    Fleet__Label *role = lie_new(&fleet__label__descriptor);

    role->key = lie_text("role");
    role->value = lie_text("web");
    machine->machine_id = sim_random(20) > 0 ? liar.host->machine_id : (char *)some_host()->machine_id;
    machine->hostname = lie_text(some_host()->name);
    machine->public_ip = lie_text(ONE_OF(addresses));
    machine->cluster_address =
        liar_files_spoils() || coin() ? liar.host->address : lie_text(some_host()->address);
    machine->server_id = sim_random(20) > 0 ? liar.identity.server_id : some_host()->member.server_id;
    machine->version = lie_text(PACKAGE_VERSION);
    machine->boot_id = liar.host->boot_id;
    machine->level = FEATURE_LEVEL - (sim_random(20) == 0);
    machine->metadata = lie_keep(xmemdup(&role, sizeof(Fleet__Label *)));
    machine->n_metadata = 1;
    return machine;
}

static Fleet__HostCapacity *some_capacity(void)
{
    Fleet__HostCapacity *capacity = lie_new(&fleet__host_capacity__descriptor);

    capacity->installed_memory = lie_number(1u << 30);
    capacity->memory = lie_number(1u << 30);
    capacity->other_memory = lie_number(0);
    capacity->cpu = (uint32_t)lie_number(400);
    capacity->other_cpu = (uint32_t)lie_number(0);
    return capacity;
}

static void fill_open(Fleet__SessionOpen *open)
{
    open->session_id = 1 + sim_random(UINT64_MAX - 1);
    open->machine = some_machine();
    open->shutting_down = sim_random(4) == 0;
    open->capacity = coin() ? some_capacity() : NULL;
    open->reports = some_reports(REPORTS_MAX, &open->n_reports);
}

/* Two heartbeats in a row must agree on the clock before the leader believes it. */
static void fill_heartbeat(Fleet__Heartbeat *heartbeat)
{
    heartbeat->sequence = lie_number(1);
    heartbeat->share_version = lie_number(1);
    heartbeat->wall_ms =
        sim_random(8) > 0 ? wall_ms() + sim.now_ms / (4 * TICK_MS) % 2 * YEAR_MS : some_time();
}

static void fill_request(Fleet__ApiRequest *request)
{
    static const char *const paths[] = {"/fleet/v1/units", "/fleet/v1/state", "/fleet/v1/machines",
                                        "/fleet/v1/status/p0.service"};

    request->id = sim_random(50);
    request->method = lie_text("GET");
    request->path = lie_text(ONE_OF(paths));
    request->body = lie_bytes(0);
    request->request_id = lie_bytes(REQUEST_ID_SIZE);
    request->waited_ms = lie_number(0);
    request->sent_version = lie_number(0);
}

static void fill_watch(Fleet__WatchServices *watch)
{
    static const char *const names[] = {"p0", "g0", "h00.machine", "nothing"};
    char *name = lie_text(ONE_OF(names));

    watch->added = watch->removed = lie_keep(xmemdup(&name, sizeof name));
    watch->n_added = coin();
    watch->n_removed = coin();
}

/* Makes the one member of 'message' that is set plausible enough to pass the leader's first checks. */
static void fill(Fleet__SessionUp *message)
{
    switch (message->message_case) {
    case FLEET__SESSION_UP__MESSAGE_OPEN: fill_open(message->open); break;
    case FLEET__SESSION_UP__MESSAGE_HEARTBEAT: fill_heartbeat(message->heartbeat); break;
    case FLEET__SESSION_UP__MESSAGE_REPORTS:
        message->reports->reports = some_reports(4, &message->reports->n_reports);
        break;
    case FLEET__SESSION_UP__MESSAGE_API_REQUEST: fill_request(message->api_request); break;
    case FLEET__SESSION_UP__MESSAGE_MACHINE: message->machine = some_machine(); break;
    case FLEET__SESSION_UP__MESSAGE_API_CANCEL: message->api_cancel->id = sim_random(50); break;
    case FLEET__SESSION_UP__MESSAGE_HOST_REPLY:
        message->host_reply->id = sim_random(50);
        message->host_reply->json = lie_bytes(2);
        break;
    case FLEET__SESSION_UP__MESSAGE_CHANGE_SETTINGS:
        message->change_settings->voters = liar.host->voters;
        break;
    case FLEET__SESSION_UP__MESSAGE_CAPACITY: message->capacity = some_capacity(); break;
    case FLEET__SESSION_UP__MESSAGE_WATCH_SERVICES: fill_watch(message->watch_services); break;
    case FLEET__SESSION_UP__MESSAGE_PREPARATION: message->preparation->unit = lie_text("x0.service"); break;
    default: break;
    }
}

/* Sends a message of the kind with this field number. */
static void say(unsigned kind)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field(&fleet__session_up__descriptor, kind);
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;

    message.message_case = (Fleet__SessionUp__MessageCase)kind;
    message.open = lie_new(field->descriptor); /* All members of the union are pointers to messages. */
    fill(&message);
    lie_send(liar.conn, &message);
}

static unsigned some_kind(void)
{
    return fleet__session_up__descriptor.fields[sim_random(fleet__session_up__descriptor.n_fields)].id;
}

/* ---- the connection ---- */

static void on_open(struct conn *conn, const Fleet__Welcome *welcome, void *data)
{
    liar.open = true;
    say(FLEET__SESSION_UP__MESSAGE_OPEN);
}

static void on_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
}

static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    liar.conn = NULL;
    liar.open = false;
}

/* Without certificates, only its honesty keeps it from greeting as another machine. */
void sim_liar_greets(Fleet__Hello *hello)
{
    const Fleet__Hello honest = *hello;

    *hello = *(Fleet__Hello *)lie_new(&fleet__hello__descriptor);
    hello->protocol = honest.protocol;
    hello->purpose = honest.purpose;
    hello->cluster_id = honest.cluster_id;
    hello->server_id = honest.server_id;
    hello->machine_id = honest.machine_id;
    lies_note_sent(hello);
}

/* Another machine's server id, the one that it will have next, or the one before it. */
static uint64_t foreign_server_id(void)
{
    const uint64_t id = lie_honest_host()->member.server_id;
    const uint64_t ids[] = {id, server_id_next(id), (id - SERVER_ID_STEP) & INT64_MAX};

    return ONE_OF(ids);
}

/* The leader considers another server id only for a machine that is silent or new. */
static void on_visit_open(struct conn *conn, const Fleet__Welcome *welcome, void *data)
{
    const uint64_t own = liar.identity.server_id;
    const uint64_t ids[] = {own, own, server_id_next(own), foreign_server_id()};
    Fleet__JoinRequest *request = lie_new(&fleet__join_request__descriptor);

    request->machine = some_machine();
    request->machine->machine_id = liar.host->machine_id;
    request->machine->server_id = ONE_OF(ids);
    if (sim_random(4) == 0) {
        request->machine->machine_id = NEW_MACHINE_ID;
        request->machine->server_id = foreign_server_id();
    }
    lie_send(conn, request);
}

static void on_visit_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    liar.visit = NULL;
}

/* It joins again. */
static void visit(void)
{
    static const struct conn_callbacks callbacks = {
        .on_open = on_visit_open, .on_message = on_message, .on_close = on_visit_close};

    if (sim.now_ms < liar.visit_ms || sim_leader() == NULL)
        return;
    liar.visit_ms = sim.now_ms + VISIT_MS;
    if (liar.visit != NULL)
        conn_close(liar.visit, "another visit");
    else
        liar.visit =
            port_dial(liar.port, sim_leader()->address, FLEET__PURPOSE__PURPOSE_JOIN, 0, &callbacks, NULL);
}

/* Whatever its tactics are, it sends each field. */
static void say_the_unsent(void)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field(&fleet__session_up__descriptor, some_kind());

    if (lies_lack(&fleet__session_up__descriptor, field))
        say(field->id);
}

static void choose_tactic(void)
{
    static const unsigned rates[] = {5, 50, 50, 1000};

    liar.tactic_until_ms = sim.now_ms + 1 + sim_random(TACTIC_MS);
    liar.kind = sim_random(3) == 0 ? FLEET__SESSION_UP__MESSAGE_REPORTS : some_kind();
    liar.per_1000 = ONE_OF(rates);
    /* The leader probes only a silent machine. */
    liar.silent = sim_random(sim_liar_was_dialled(FLEET__PURPOSE__PURPOSE_IDENTIFY) ? 30 : 4) == 0;
    if (liar.silent)
        liar.tactic_until_ms += 2 * (uint64_t)SIM_TTL_MS;
    sim_note(liar.host, "--- lies: kind %u, %u in 10 s%s", liar.kind, liar.per_1000,
             liar.silent ? ", silent" : "");
    if (liar.open && sim_random(3) == 0)
        conn_close(liar.conn, "another tactic");
}

/* A join may have given it another one. */
static void follow_server_id(void)
{
    liar.identity.server_id = registry_machine(sim_truth(), liar.host->machine_id)->server_id;
    port_set_identity(liar.port, &liar.identity);
}

static void act(void *data)
{
    static const struct conn_callbacks callbacks = {
        .on_open = on_open, .on_message = on_message, .on_close = on_close};

    if (sim.now_ms >= liar.tactic_until_ms)
        choose_tactic();
    follow_server_id();
    visit();
    liar_files_act(liar.port);
    if (liar.silent)
        return;
    if (liar.conn == NULL && sim_leader() != NULL)
        liar.conn =
            port_dial(liar.port, sim_leader()->address, FLEET__PURPOSE__PURPOSE_SESSION, 0, &callbacks, NULL);
    if (liar.open && sim.now_ms >= liar.beat_ms) {
        liar.beat_ms = sim.now_ms + BEAT_MS;
        say(FLEET__SESSION_UP__MESSAGE_HEARTBEAT);
    }
    if (liar.open && sim_random(1000) < liar.per_1000)
        say(sim_random(50) > 0 ? liar.kind : some_kind());
    else if (liar.open)
        say_the_unsent();
}

static void on_tick(void *data, bool lost)
{
    if (lost || liar.port == NULL)
        return;
    sim_turn(liar.host, act, NULL);
    sim_after(TICK_MS, SIM_NOBODY, NULL, on_tick, NULL);
}

/* ---- hosts that dial it ---- */

bool sim_liar_was_dialled(Fleet__Purpose purpose)
{
    for (size_t i = 0; i < ARRAY_SIZE(dialled_purposes); i++)
        if (dialled_purposes[i] == purpose)
            return liar.dialled[i];
    return false;
}

static char *another_own_address(void)
{
    return lie_keep(xasprintf("10.0.1.1:%u", 1024 + (unsigned)sim_random(60000)));
}

/* Most of its Welcomes pass the first checks. */
static void fill_welcome(Fleet__Welcome *welcome)
{
    welcome->server_id = sim_random(8) > 0 ? liar.identity.server_id : foreign_server_id();
    welcome->machine_id = sim_random(8) > 0 ? liar.host->machine_id : (char *)some_host()->machine_id;
    welcome->boot_id = lie_bytes(sizeof liar.identity.boot_id);
    if (sim_random(4) > 0)
        welcome->boot_id = (ProtobufCBinaryData){sizeof liar.identity.boot_id, liar.identity.boot_id};
    welcome->leader_address = lie_text(coin() ? some_host()->address : another_own_address());
    welcome->wall_ms = some_time();
}

uint8_t *sim_liar_welcomes(Fleet__Purpose purpose, size_t *ret_size)
{
    Fleet__Welcome *welcome = lie_new(&fleet__welcome__descriptor);
    uint8_t *bytes;

    fill_welcome(welcome);
    if (purpose == FLEET__PURPOSE__PURPOSE_FILE_TRANSFER)
        welcome->accepted = liar_files_spoils() || sim_random(8) > 0;
    if (purpose == FLEET__PURPOSE__PURPOSE_SESSION && liar.captures) {
        welcome->accepted = false;
        welcome->leader_address = another_own_address();
    }
    for (size_t i = 0; i < ARRAY_SIZE(dialled_purposes); i++)
        liar.dialled[i] |= dialled_purposes[i] == purpose;
    lies_note_sent(welcome);
    bytes = xmalloc(fleet__welcome__get_packed_size(welcome) + 1);
    *ret_size = fleet__welcome__pack(welcome, bytes);
    return bytes;
}

static void on_guest_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
}

static int on_accept(struct conn *conn, const Fleet__Hello *hello, const struct conn_callbacks **ret,
                     void **ret_data, char *leader_address, struct err *err, void *data)
{
    static const struct conn_callbacks reader = {.on_message = liar_files_serve, .on_close = on_guest_close};
    static const struct conn_callbacks other = {.on_message = on_message, .on_close = on_guest_close};

    *ret = hello->purpose == FLEET__PURPOSE__PURPOSE_FILE_TRANSFER ? &reader : &other;
    return 0;
}

/* ---- beginning and end ---- */

struct sim_host *sim_liar(void)
{
    return liar.host != NULL && liar.host->lies ? liar.host : NULL;
}

void sim_liar_begin(struct sim_host *host)
{
    static const struct port_callbacks callbacks = {.on_accept = on_accept};
    struct port_identity *identity = &liar.identity;

    sim_fleetd_kill(host);
    host->dead = false;
    host->lies = true;
    memset(&liar, 0, sizeof liar);
    liar.host = host;
    liar.captures = sim.seed % 4 == 2;
    *identity = (struct port_identity){
        .has_cluster = true, .server_id = host->member.server_id, .level = FEATURE_LEVEL};
    memcpy(identity->cluster_id, host->member.cluster_id, sizeof identity->cluster_id);
    memcpy(identity->machine_id, host->machine_id, sizeof identity->machine_id);
    id_from_hex(host->boot_id, identity->boot_id, sizeof identity->boot_id);
    liar.port = port_new(&host->loop, identity, &callbacks, NULL);
    port_listen(liar.port, host->address, NULL);
    liar_files_begin();
    lies_expect_all();
    sim_after(TICK_MS, SIM_NOBODY, NULL, on_tick, NULL);
}

static void on_port_closed(void *data)
{
    liar.port = NULL;
}

static void close_port(void *data)
{
    port_close(liar.port, on_port_closed, NULL);
}

void sim_liar_end(void)
{
    _cleanup_(freep) char *unsent = lies_take_unsent();

    sim_turn(liar.host, close_port, NULL);
    lie_free_all();
    if (unsent[0] != '\0')
        sim_fail(
            "the liar has never sent %s: give each a value other than its default in tests/sim/sim-liar.c",
            unsent);
    for (size_t i = 0; i < ARRAY_SIZE(dialled_purposes); i++)
        if (!liar.dialled[i])
            sim_fail(
                "no host has dialled the liar for %s",
                protobuf_c_enum_descriptor_get_value(&fleet__purpose__descriptor, dialled_purposes[i])->name);
}
