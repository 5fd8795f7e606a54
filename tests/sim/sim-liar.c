/* SPDX-License-Identifier: Apache-2.0 */
/* The liar has the identity of a member, and speaks the session protocol itself. Its messages are
 * well-formed, and their contents are arbitrary. It knows the whole registry, so it lies about real units
 * with plausible generations. It changes its tactic every few seconds, and removes no unit that it is told to
 * remove.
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

#define TICK_MS     10u
#define BEAT_MS     1000u
#define TACTIC_MS   6000u
#define REPORTS_MAX 24u
#define LIES_MAX    30u /* Runs in one report. */
#define YEAR_MS     (UINT64_C(365) * 24 * 3600 * 1000)

#define ONE_OF(list) ((list)[sim_random(ARRAY_SIZE(list))])

static struct {
    struct sim_host *host;
    struct port *port;
    struct conn *conn; /* NULL: there is none. */
    bool open;
    uint64_t tactic_until_ms, beat_ms;
    unsigned kind;     /* Of most messages of the present tactic. */
    unsigned per_1000; /* In how many of 1000 ticks it sends one. */
    bool silent;       /* It sends no heartbeats either. */
    void **memory;     /* Of the message that is being built. */
    size_t memory_count, memory_capacity;
} liar;

/* ---- values ---- */

static void *keep(void *memory)
{
    GROW(liar.memory, liar.memory_capacity, liar.memory_count + 1);
    return liar.memory[liar.memory_count++] = memory;
}

static void *part_new(const ProtobufCMessageDescriptor *descriptor)
{
    void *part = keep(xcalloc(1, descriptor->sizeof_message));

    protobuf_c_message_init(descriptor, part);
    return part;
}

static bool coin(void)
{
    return sim_random(2) == 0;
}

static uint64_t some_number(uint64_t plausible)
{
    const uint64_t numbers[] = {plausible, plausible, plausible,  plausible + 1,         0,
                                1,         INT64_MAX, UINT64_MAX, sim_random(UINT64_MAX)};

    return ONE_OF(numbers);
}

static uint64_t some_time(void)
{
    static const uint64_t ahead_ms[] = {0, 5000, 1800000, 1800000, 100 * YEAR_MS};

    return some_number(wall_ms() + ONE_OF(ahead_ms));
}

static ProtobufCBinaryData some_bytes(size_t plausible)
{
    const size_t size = sim_random(8) > 0 ? plausible : sim_random(40);
    uint8_t *bytes = keep(xcalloc(size + 1, 1));

    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)sim_random(256);
    return (ProtobufCBinaryData){.len = size, .data = bytes};
}

static char *some_text(const char *plausible)
{
    static const char *const odd[] = {"", "\n\033[2J", "../x.service", "%s%n", "unknown.service", "x@.timer"};

    return (char *)(sim_random(10) > 0 ? plausible : ONE_OF(odd));
}

static const struct sim_host *some_host(void)
{
    return &sim.hosts[sim_random(sim.host_count)];
}

/* ---- reports ---- */

static Fleet__Run *some_run(const struct registry_unit *unit)
{
    Fleet__Run *run = part_new(&fleet__run__descriptor);

    run->invocation = some_bytes(INVOCATION_SIZE);
    run->result = (Fleet__RunResult)sim_random(6);
    run->unit = some_text(unit->name);
    run->machine_id = some_text(some_host()->machine_id);
    run->hash = some_text(unit->content->hash);
    run->reason = some_text("it says so");
    run->generation = some_number(unit->generation);
    run->planned_wall_ms = some_time();
    run->begin_wall_ms = some_time();
    run->end_wall_ms = some_time();
    return run;
}

static Fleet__DynamicPort **some_ports(size_t *ret_count)
{
    Fleet__DynamicPort **ports = keep(xcalloc(2, sizeof *ports));

    *ret_count = sim_random(3);
    for (size_t i = 0; i < *ret_count; i++) {
        ports[i] = part_new(&fleet__dynamic_port__descriptor);
        ports[i]->announced = (uint32_t)some_number(80);
        ports[i]->port = (uint32_t)some_number(20000);
    }
    return ports;
}

static Fleet__UnitReport *some_report(const struct registry_unit *unit)
{
    static const char *const states[] = {"active", "active", "active", "activating", "inactive", "failed"};
    Fleet__UnitReport *report = part_new(&fleet__unit_report__descriptor);

    report->name = some_text(unit->name);
    report->load_state = some_text("loaded");
    report->active_state = some_text(ONE_OF(states));
    report->sub_state = some_text(coin() ? "running" : "auto-restart");
    report->hash = some_text(unit->content->hash);
    report->result = some_text("done");
    report->error = some_text("");
    report->ports = some_ports(&report->n_ports);
    report->generation = some_number(unit->generation);
    report->asked = some_number(unit->generation);
    report->run = some_number(1);
    report->launched = sim_random(4) > 0;
    report->gone = sim_random(20) == 0;
    report->after_share = some_number(0);
    report->present_run = coin() ? some_run(unit) : NULL;
    report->n_ended_runs = sim_random(4) == 0 ? sim_random(LIES_MAX) : 0;
    report->ended_runs = keep(xcalloc(LIES_MAX, sizeof(Fleet__Run *)));
    for (size_t i = 0; i < report->n_ended_runs; i++)
        report->ended_runs[i] = some_run(unit);
    if (coin()) {
        report->timer = part_new(&fleet__timer_report__descriptor);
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
    Fleet__UnitReport **reports = keep(xcalloc(most, sizeof(Fleet__UnitReport *)));

    *ret_count = count > 0 ? sim_random(most + 1) : 0;
    for (size_t i = 0; i < *ret_count; i++)
        reports[i] = some_report(units[sim_random(count)]);
    return reports;
}

/* ---- messages ---- */

static Fleet__RegisterMachine *some_machine(void)
{
    static const char *const addresses[] = {"10.0.0.200", "127.0.0.1", "169.254.7.7", "::1", "224.0.0.1"};
    Fleet__RegisterMachine *machine = part_new(&fleet__register_machine__descriptor);
    Fleet__Label *role = part_new(&fleet__label__descriptor);

    role->key = some_text("role");
    role->value = some_text("web");
    machine->machine_id = sim_random(20) > 0 ? liar.host->machine_id : (char *)some_host()->machine_id;
    machine->hostname = some_text(some_host()->name);
    machine->public_ip = some_text(ONE_OF(addresses));
    machine->cluster_address = some_text(some_host()->address);
    machine->server_id = sim_random(20) > 0 ? liar.host->member.server_id : some_host()->member.server_id;
    machine->version = some_text(PACKAGE_VERSION);
    machine->boot_id = liar.host->boot_id;
    machine->level = FEATURE_LEVEL - (sim_random(20) == 0);
    machine->disable_engine = coin();
    machine->no_store = coin();
    machine->joins = coin();
    machine->metadata = keep(xmemdup(&role, sizeof(Fleet__Label *)));
    machine->n_metadata = 1;
    return machine;
}

static Fleet__HostCapacity *some_capacity(void)
{
    Fleet__HostCapacity *capacity = part_new(&fleet__host_capacity__descriptor);

    capacity->installed_memory = some_number(1u << 30);
    capacity->memory = some_number(1u << 30);
    capacity->other_memory = some_number(0);
    capacity->cpu = (uint32_t)some_number(400);
    capacity->other_cpu = (uint32_t)some_number(0);
    return capacity;
}

static void fill_open(Fleet__SessionOpen *open)
{
    open->session_id = 1 + sim_random(UINT64_MAX - 1);
    open->machine = some_machine();
    open->complete = coin();
    open->answers = coin();
    open->shutting_down = sim_random(4) == 0;
    open->capacity = coin() ? some_capacity() : NULL;
    open->reports = some_reports(REPORTS_MAX, &open->n_reports);
}

/* Two heartbeats in a row must agree on the clock before the leader believes it. */
static void fill_heartbeat(Fleet__Heartbeat *heartbeat)
{
    heartbeat->sequence = some_number(1);
    heartbeat->share_version = some_number(1);
    heartbeat->lease = coin();
    heartbeat->urgent = coin();
    heartbeat->wall_ms =
        sim_random(8) > 0 ? wall_ms() + sim.now_ms / (4 * TICK_MS) % 2 * YEAR_MS : some_time();
}

static void fill_request(Fleet__ApiRequest *request)
{
    static const char *const paths[] = {"/fleet/v1/units", "/fleet/v1/state", "/fleet/v1/machines",
                                        "/fleet/v1/status/p0.service"};

    request->id = sim_random(50);
    request->method = some_text("GET");
    request->path = some_text(ONE_OF(paths));
    request->body = some_bytes(0);
    request->request_id = some_bytes(REQUEST_ID_SIZE);
    request->waited_ms = some_number(0);
    request->sent_version = some_number(0);
}

static void fill_watch(Fleet__WatchServices *watch)
{
    static const char *const names[] = {"p0", "g0", "h00.machine", "nothing"};
    char *name = some_text(ONE_OF(names));

    watch->added = watch->removed = keep(xmemdup(&name, sizeof name));
    watch->n_added = coin();
    watch->n_removed = coin();
    watch->forwards = coin();
}

/* Fills the one member of 'message' that is set. False: the liar does not know this kind. */
static bool fill(Fleet__SessionUp *message)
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
        message->host_reply->json = some_bytes(2);
        break;
    case FLEET__SESSION_UP__MESSAGE_CHANGE_SETTINGS:
        message->change_settings->voters = liar.host->voters;
        break;
    case FLEET__SESSION_UP__MESSAGE_GOODBYE: break;
    case FLEET__SESSION_UP__MESSAGE_SHUTDOWN: message->shutdown->begins = coin(); break;
    case FLEET__SESSION_UP__MESSAGE_CERTIFICATE_REQUEST:
        message->certificate_request->request = some_bytes(30);
        break;
    case FLEET__SESSION_UP__MESSAGE_CAPACITY: message->capacity = some_capacity(); break;
    case FLEET__SESSION_UP__MESSAGE_WATCH_SERVICES: fill_watch(message->watch_services); break;
    case FLEET__SESSION_UP__MESSAGE_FILES_REQUEST:
        message->files_request->manifest_hash = some_text("0");
        break;
    case FLEET__SESSION_UP__MESSAGE_PREPARATION:
        message->preparation->unit = some_text("a.service");
        message->preparation->request = some_number(1);
        message->preparation->state = (Fleet__PreparationState)sim_random(4);
        message->preparation->text = some_text("running");
        break;
    case FLEET__SESSION_UP__MESSAGE_UNDECODED:
        message->undecoded->kind = some_text("share");
        message->undecoded->size = some_number(1);
        break;
    default: return false;
    }
    return true;
}

/* Builds a message of the kind with this field number, and sends it. False: the liar does not know the kind.
 */
static bool say(unsigned kind)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field(&fleet__session_up__descriptor, kind);
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;
    bool known;

    message.message_case = (Fleet__SessionUp__MessageCase)kind;
    message.open = part_new(field->descriptor); /* All members of the union are pointers to messages. */
    known = fill(&message);
    if (liar.open) {
        uint8_t *bytes = keep(xmalloc(fleet__session_up__get_packed_size(&message)));

        conn_send(liar.conn, bytes, fleet__session_up__pack(&message, bytes));
    }
    while (liar.memory_count > 0)
        free(liar.memory[--liar.memory_count]);
    return known;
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

static void choose_tactic(void)
{
    static const unsigned rates[] = {5, 50, 50, 1000};

    liar.tactic_until_ms = sim.now_ms + 1 + sim_random(TACTIC_MS);
    liar.kind = sim_random(3) == 0 ? FLEET__SESSION_UP__MESSAGE_REPORTS : some_kind();
    liar.per_1000 = ONE_OF(rates);
    liar.silent = sim_random(30) == 0;
    if (liar.silent)
        liar.tactic_until_ms += 2 * (uint64_t)SIM_TTL_MS;
    sim_note(liar.host, "--- lies: kind %u, %u in 10 s%s", liar.kind, liar.per_1000,
             liar.silent ? ", silent" : "");
    if (liar.open && sim_random(3) == 0)
        conn_close(liar.conn, "another tactic");
}

static void act(void *data)
{
    static const struct conn_callbacks callbacks = {
        .on_open = on_open, .on_message = on_message, .on_close = on_close};

    if (sim.now_ms >= liar.tactic_until_ms)
        choose_tactic();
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
}

static void on_tick(void *data, bool lost)
{
    if (lost || liar.port == NULL)
        return;
    sim_turn(liar.host, act, NULL);
    sim_after(TICK_MS, SIM_NOBODY, NULL, on_tick, NULL);
}

/* ---- beginning and end ---- */

static void check_kinds(void *data)
{
    for (unsigned i = 0; i < fleet__session_up__descriptor.n_fields; i++)
        if (!say(fleet__session_up__descriptor.fields[i].id))
            sim_fail("the liar cannot send SessionUp.%s: add it to fill()",
                     fleet__session_up__descriptor.fields[i].name);
}

void sim_liar_begin(struct sim_host *host)
{
    static const struct port_callbacks callbacks;
    struct port_identity identity = {
        .has_cluster = true, .server_id = host->member.server_id, .level = FEATURE_LEVEL};

    sim_fleetd_kill(host);
    host->dead = false;
    host->lies = true;
    memcpy(identity.cluster_id, host->member.cluster_id, sizeof identity.cluster_id);
    memcpy(identity.machine_id, host->machine_id, sizeof identity.machine_id);
    id_from_hex(host->boot_id, identity.boot_id, sizeof identity.boot_id);
    memset(&liar, 0, sizeof liar);
    liar.host = host;
    liar.port = port_new(&host->loop, &identity, &callbacks, NULL);
    sim_turn(host, check_kinds, NULL);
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
    sim_turn(liar.host, close_port, NULL);
    free(TAKE_PTR(liar.memory));
}
