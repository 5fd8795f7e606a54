/* SPDX-License-Identifier: Apache-2.0 */
/* Plays many hosts of a cluster, for cluster.py. Each has its own key, joins with the token, and keeps a
 * session with fleetd's own port and uplink. It reports every assigned unit as started and every job as
 * succeeded, and starts nothing. Its metadata is simulated=yes.
 *
 *      bench-hosts ADDRESS TOKEN FIRST-NUMBER
 *
 * Each line of the standard input is a command, and gets one line of JSON with the counters:
 *
 *      join N      lets N more hosts join
 *      lose N      ends the sessions of the last N hosts, which never call again
 *      boot N      gives the first N hosts a new boot id, no units, and a new session
 *      first N     lets the counter "first" be that of the units on the first N hosts
 *      skip TEXT   lets "first", "removed" and "started" skip the units whose names begin with TEXT, if any
 *      survey      brings the counters "spares", "leases" and "expired" up to date
 *      count       does nothing else */
#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include <uthash.h>
#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "base/times.h"
#include "fleetd/membership/join_client.h"
#include "fleetd/worker/uplink.h"
#include "net/conn_state.h"
#include "protocol/decode.h"
#include "protocol/report_pieces.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/runs.h"

#define JOINING_MAX 8u

struct unit {
    char *name;
    char hash[41];
    uint64_t generation, run;
    uint64_t share; /* The latest share that named it, counted over all sessions. */
    bool launched;
    UT_hash_handle hh;
};

struct host {
    struct port *port;
    struct port_identity identity;
    Fleet__RegisterMachine machine;
    char hostname[24], ip[16], address[24], boot_id[33];
    struct pki_key *key;
    struct pki_blob request;
    struct pki_info certificate, roots[PKI_ROOTS_MAX];
    ProtobufCBinaryData root_fingerprints[PKI_ROOTS_MAX];
    struct pki_blob chain[PKI_CHAIN_MAX];
    size_t chain_count;
    struct join_client *join_client;
    struct uplink *uplink;
    struct unit *units;
    uint64_t share;
    bool was_booted;
    bool wants_lease;        /* From its first unit with OnDisconnect=stop on. */
    uint64_t asked_sequence; /* Of the latest heartbeat. */
    uint64_t asked_ms[4];    /* When it and those before were sent. */
    uint64_t lease_until_ms; /* 0: it has no lease. */
};

struct renewal {
    struct host *host;
    Fleet__SessionDown *message; /* Credentials or Certificate. */
    struct renewal *prev, *next;
};

static struct {
    uv_loop_t loop;
    uv_idle_t renewing;
    struct renewal *renewals;
    struct tls_handshaker *handshaker;
    struct strlist addresses;
    struct join_token token;
    struct host **hosts;
    size_t host_count, host_capacity;
    size_t wanted, joining, sessions, spares, units;
    size_t asking, leases; /* Hosts that want a lease, and those that have one. */
    uint64_t expired;      /* Leases, since the start. */
    size_t first_number;   /* Of its first host. Other processes play those before. */
    size_t first_count;
    char skipped[64];
    /* Since the start: sessions, units that were removed, and units that were new or got another content. */
    uint64_t opened, removed, started;
} crowd;

static void check(int r, const struct err *err)
{
    if (r >= 0)
        return;
    fprintf(stderr, "bench-hosts: %s\n", err_text(err, r));
    _exit(EXIT_FAILURE);
}

static void fill_random(void *bytes, size_t size)
{
    if (getrandom(bytes, size, 0) != (ssize_t)size)
        abort();
}

static void on_closed(void *data)
{
}

/* ---- units ---- */

struct reports {
    Fleet__UnitReport **items;
    size_t count, capacity;
};

static bool counts(const struct unit *unit)
{
    return crowd.skipped[0] == '\0' || !str_has_prefix(unit->name, crowd.skipped);
}

static Fleet__UnitReport *add_report(struct reports *reports, const struct unit *unit, bool runs)
{
    Fleet__UnitReport *report = NEW0(Fleet__UnitReport);

    fleet__unit_report__init(report);
    report->name = xstrdup(unit->name);
    report->load_state = xstrdup("loaded");
    report->active_state = xstrdup(runs ? "active" : "inactive");
    report->sub_state = xstrdup(runs ? "running" : "dead");
    report->hash = xstrdup(unit->hash);
    report->result = xstrdup("done");
    report->generation = unit->generation;
    report->launched = runs;
    report->asked = runs ? unit->generation : 0;
    report->run = runs ? unit->run : 0;
    GROW(reports->items, reports->capacity, reports->count + 1);
    reports->items[reports->count++] = report;
    return report;
}

/* The run is reported once. A new leader would not hear of it. */
static void add_success(Fleet__UnitReport *report)
{
    Fleet__Run *run = NEW0(Fleet__Run);

    fleet__run__init(run);
    run->invocation = (ProtobufCBinaryData){INVOCATION_SIZE, xcalloc(1, INVOCATION_SIZE)};
    fill_random(run->invocation.data, INVOCATION_SIZE);
    run->result = FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED;
    run->begin_wall_ms = run->end_wall_ms = wall_ms();
    run->hash = xstrdup(report->hash);
    run->generation = report->asked = report->generation;
    report->launched = true;
    report->ended_runs = xmemdup(&run, sizeof(Fleet__Run *));
    report->n_ended_runs = 1;
}

static void assign_unit(struct host *host, const Fleet__ShareUnit *wanted, struct reports *reports)
{
    struct unit *unit;
    bool is_new;

    HASH_FIND_STR(host->units, wanted->name, unit);
    if (unit == NULL) {
        unit = NEW0(struct unit);
        unit->name = xstrdup(wanted->name);
        HASH_ADD_KEYPTR(hh, host->units, unit->name, strlen(unit->name), unit);
        crowd.units++;
    }
    unit->share = host->share;
    if (wanted->stop_ms > 0 && !host->wants_lease) {
        host->wants_lease = true;
        crowd.asking++;
    }
    if (unit->generation == wanted->generation)
        return;
    is_new = !streq(unit->hash, wanted->hash);
    crowd.started += is_new && counts(unit);
    unit->run += is_new;
    snprintf(unit->hash, sizeof unit->hash, "%s", wanted->hash);
    unit->generation = wanted->generation;
    unit->launched = wanted->desired == FLEET__DESIRED_STATE__DESIRED_LAUNCHED && !wanted->job;
    if (wanted->job && is_new)
        add_success(add_report(reports, unit, false));
    else
        add_report(reports, unit, unit->launched);
}

static void forget_unit(struct host *host, struct unit *unit)
{
    HASH_DEL(host->units, unit);
    free(unit->name);
    free(unit);
    crowd.units--;
}

static void remove_unit(struct host *host, struct unit *unit, struct reports *reports)
{
    Fleet__UnitReport *report = add_report(reports, unit, false);

    report->gone = true;
    report->after_share = 1 + uplink_share_count(host->uplink);
    crowd.removed += counts(unit);
    forget_unit(host, unit);
}

static bool send_piece(const Fleet__SessionUp *piece, void *data)
{
    return uplink_send(data, piece);
}

static int on_share(const Fleet__Share *share, void *data)
{
    struct host *host = data;
    struct reports reports = {0};
    struct unit *unit, *next;

    for (size_t i = 0; i < share->n_units; i++)
        assign_unit(host, share->units[i], &reports);
    for (size_t i = 0; i < share->n_removed; i++) {
        HASH_FIND_STR(host->units, share->removed[i], unit);
        if (unit != NULL)
            remove_unit(host, unit, &reports);
    }
    if (share->complete && !share->more)
        HASH_ITER (hh, host->units, unit, next)
            if (unit->share != host->share)
                remove_unit(host, unit, &reports);
    host->share += !share->more;
    if (reports.count > 0)
        reports_send_pieces(reports.items, reports.count, send_piece, host->uplink);
    for (size_t i = 0; i < reports.count; i++)
        fleet__unit_report__free_unpacked(reports.items[i], NULL);
    free(reports.items);
    if (host->wants_lease && !share->more) /* As fleetd does. */
        uplink_send_heartbeat(host->uplink);
    return 0;
}

/* ---- certificates ---- */

static void set_chain(struct host *host, const ProtobufCBinaryData *chain, size_t count)
{
    pki_blobs_done(host->chain, host->chain_count);
    for (size_t i = 0; i < count; i++)
        host->chain[i] = (struct pki_blob){xmemdup(chain[i].data, chain[i].len), chain[i].len};
    host->chain_count = count;
}

static void use_roots(struct host *host, const ProtobufCBinaryData *roots, size_t count)
{
    _cleanup_(tls_credentials_unrefp) struct tls_credentials *credentials = NULL;
    struct pki_blob blobs[PKI_ROOTS_MAX] = {0};
    struct err err = {0};

    for (size_t i = 0; i < count; i++) {
        blobs[i] = (struct pki_blob){roots[i].data, roots[i].len};
        check(pki_read(roots[i].data, roots[i].len, &host->roots[i], &err), &err);
        host->root_fingerprints[i] = (ProtobufCBinaryData){PKI_FINGERPRINT_SIZE, host->roots[i].fingerprint};
    }
    check(tls_credentials_new(host->key, host->chain, host->chain_count, blobs, count, &credentials, &err),
          &err);
    host->certificate = *tls_credentials_own(credentials);
    host->machine.roots = host->root_fingerprints;
    host->machine.n_roots = count;
    host->machine.certified_by = (ProtobufCBinaryData){PKI_KEY_ID_SIZE, host->certificate.issuer};
    port_set_credentials(host->port, credentials);
    if (host->uplink != NULL)
        uplink_send(host->uplink, SESSION_UP(MACHINE, .machine = &host->machine));
}

static void renew(struct host *host, const Fleet__SessionDown *message)
{
    Fleet__CertificateRequest request = FLEET__CERTIFICATE_REQUEST__INIT;

    if (message->message_case == FLEET__SESSION_DOWN__MESSAGE_CERTIFICATE) {
        set_chain(host, message->certificate->chain, message->certificate->n_chain);
        use_roots(host, message->certificate->roots, message->certificate->n_roots);
        return;
    }
    if (message->credentials->n_roots !=
        host->machine.n_roots) /* A rotation adds a CA, and then drops one. */
        use_roots(host, message->credentials->roots, message->credentials->n_roots);
    request.request = (ProtobufCBinaryData){host->request.size, host->request.data};
    if (message->credentials->renew)
        uplink_send(host->uplink, SESSION_UP(CERTIFICATE_REQUEST, .certificate_request = &request));
}

/* One in each turn of the loop. Thousands of real hosts do this work in parallel, and delay no heartbeat. */
static void on_renewal_turn(uv_idle_t *idle)
{
    _cleanup_(freep) struct renewal *renewal = crowd.renewals;

    DL_DELETE(crowd.renewals, renewal);
    if (renewal->host->uplink != NULL)
        renew(renewal->host, renewal->message);
    decode_free(renewal->message);
    if (crowd.renewals == NULL)
        uv_idle_stop(idle);
}

static void queue_renewal(struct host *host, const Fleet__SessionDown *message)
{
    struct renewal *renewal = NEW0(struct renewal);

    *renewal = (struct renewal){.host = host, .message = decode_copy(message)};
    DL_APPEND(crowd.renewals, renewal);
    uv_idle_start(&crowd.renewing, on_renewal_turn);
}

/* ---- the session ---- */

static bool is_informed(void *data)
{
    return true;
}

static Fleet__SessionOpen *on_open(void *data)
{
    struct host *host = data;
    Fleet__SessionOpen *open = NEW0(Fleet__SessionOpen);
    struct reports reports = {0};

    fleet__session_open__init(open);
    fill_random(&open->session_id, sizeof open->session_id);
    open->session_id |= 1;
    open->machine = decode_copy(&host->machine);
    open->complete = true;
    open->capacity = NEW0(Fleet__HostCapacity);
    fleet__host_capacity__init(open->capacity);
    open->capacity->memory = open->capacity->installed_memory = (uint64_t)64 << 30;
    open->capacity->cpu = 1600;
    for (const struct unit *unit = host->units; unit != NULL; unit = unit->hh.next)
        add_report(&reports, unit, unit->launched);
    open->reports = reports.items;
    open->n_reports = reports.count;
    host->share++;
    return open;
}

static void set_members(struct host *host, char *const *addresses, size_t count)
{
    struct strlist members = {0};

    for (size_t i = 0; i < count; i++)
        strlist_add(&members, addresses[i]);
    uplink_set_members(host->uplink, &members);
    strlist_done(&members);
}

/* A real host would have stopped its units with OnDisconnect=stop. */
static void check_lease(struct host *host)
{
    if (host->lease_until_ms == 0 || now_ms() <= host->lease_until_ms)
        return;
    host->lease_until_ms = 0;
    crowd.leases--;
    crowd.expired++;
}

static int on_accepted(const Fleet__SessionAccepted *accepted, void *data)
{
    check_lease(data);
    set_members(data, accepted->members, accepted->n_members);
    crowd.sessions++;
    crowd.opened++;
    return 0;
}

static void on_message(const Fleet__SessionDown *message, void *data)
{
    if (message->message_case == FLEET__SESSION_DOWN__MESSAGE_MEMBERS)
        set_members(data, message->members->addresses, message->members->n_addresses);
    else if (message->message_case == FLEET__SESSION_DOWN__MESSAGE_CREDENTIALS ||
             message->message_case == FLEET__SESSION_DOWN__MESSAGE_CERTIFICATE)
        queue_renewal(data, message);
}

static bool on_heartbeat(uint64_t sequence, void *data)
{
    struct host *host = data;

    host->asked_sequence = sequence;
    host->asked_ms[sequence % ARRAY_SIZE(host->asked_ms)] = now_ms();
    return host->wants_lease;
}

static void on_lease(uint64_t sequence, uint64_t lease_ms, void *data)
{
    struct host *host = data;

    check_lease(host);
    if (host->asked_sequence - sequence >= ARRAY_SIZE(host->asked_ms))
        return;
    crowd.leases += host->lease_until_ms == 0;
    host->lease_until_ms = host->asked_ms[sequence % ARRAY_SIZE(host->asked_ms)] + lease_ms;
}

static void on_lost(const char *why, void *data)
{
    crowd.sessions--;
}

static void on_refused(const char *why, void *data)
{
    const struct host *host = data;

    if (!host->was_booted) /* The leader refuses a new boot id for a moment. */
        fprintf(stderr, "bench-hosts: a session was refused: %s\n", why);
}

static const struct uplink_callbacks uplink_callbacks = {
    .is_informed = is_informed,
    .on_open = on_open,
    .on_accepted = on_accepted,
    .on_message = on_message,
    .on_share = on_share,
    .on_heartbeat = on_heartbeat,
    .on_lease = on_lease,
    .on_lost = on_lost,
    .on_refused = on_refused,
};

/* ---- joining ---- */

static void join_next(void);

static const Fleet__RegisterMachine *get_machine(void *data)
{
    return &((struct host *)data)->machine;
}

static int get_token(struct join_token *ret, struct err *err, void *data)
{
    *ret = crowd.token;
    return 0;
}

static const struct pki_blob *get_request(void *data)
{
    return &((struct host *)data)->request;
}

static int on_admitted(const Fleet__JoinReply *reply, struct err *err, void *data)
{
    struct host *host = data;

    set_chain(host, reply->chain, reply->n_chain);
    use_roots(host, reply->roots, reply->n_roots);
    host->identity.has_cluster = true;
    memcpy(host->identity.cluster_id, reply->cluster_id.data, sizeof host->identity.cluster_id);
    port_set_identity(host->port, &host->identity);
    host->uplink = uplink_new(&crowd.loop, host->port, &uplink_callbacks, host);
    set_members(host, reply->members, reply->n_members);
    join_client_close(TAKE_PTR(host->join_client), on_closed, NULL);
    crowd.joining--;
    join_next();
    return 0;
}

static void on_trouble(const char *why, bool final, void *data)
{
    struct err err = {0};

    if (final)
        check(err_set(&err, -1, "a host cannot join: %s", why), &err);
}

static void make_boot_id(struct host *host)
{
    fill_random(host->identity.boot_id, sizeof host->identity.boot_id);
    id_to_hex(host->identity.boot_id, sizeof host->identity.boot_id, host->boot_id);
}

static void describe(struct host *host, size_t number)
{
    static Fleet__Label label = FLEET__LABEL__INIT, *labels[] = {&label};
    uint8_t id[16];

    fill_random(id, sizeof id);
    id_to_hex(id, sizeof id, host->identity.machine_id);
    make_boot_id(host);
    fill_random(&host->identity.server_id, sizeof host->identity.server_id);
    host->identity.level = FEATURE_LEVEL;
    snprintf(host->hostname, sizeof host->hostname, "host%u", (unsigned)number);
    /* The range for benchmarks (RFC 2544). The benchmark's network namespace has no route to it. */
    snprintf(host->ip, sizeof host->ip, "198.18.%u.%u", (uint8_t)(number / 250), (uint8_t)(number % 250 + 1));
    snprintf(host->address, sizeof host->address, "%s:7390", host->ip);
    fleet__register_machine__init(&host->machine);
    host->machine.machine_id = host->identity.machine_id;
    host->machine.boot_id = host->boot_id;
    host->machine.server_id = host->identity.server_id;
    host->machine.hostname = host->hostname;
    host->machine.public_ip = host->ip;
    host->machine.cluster_address = host->address;
    label.key = (char *)"simulated";
    label.value = (char *)"yes";
    host->machine.metadata = labels;
    host->machine.n_metadata = 1;
    host->machine.version = (char *)PACKAGE_VERSION;
    host->machine.level = FEATURE_LEVEL;
    host->machine.no_store = true; /* So the leader does not make it a standby. */
}

static struct host *host_new(size_t number)
{
    static const struct port_callbacks port_callbacks;
    static const struct join_client_callbacks callbacks = {.machine = get_machine,
                                                           .token = get_token,
                                                           .request = get_request,
                                                           .on_admitted = on_admitted,
                                                           .on_trouble = on_trouble};
    struct host *host = NEW0(struct host);
    struct err err = {0};

    describe(host, number);
    check(pki_key_new(&host->key, &err), &err);
    check(pki_request_new(host->key, &host->request, &err), &err);
    host->port = port_new(&crowd.loop, &host->identity, &port_callbacks, host);
    host->port->handshaker = crowd.handshaker; /* One thread for all. No port is ever closed. */
    host->join_client = join_client_new(&crowd.loop, host->port, &crowd.addresses, &callbacks, host);
    return host;
}

static void join_next(void)
{
    for (; crowd.wanted > 0 && crowd.joining < JOINING_MAX; crowd.wanted--, crowd.joining++) {
        GROW(crowd.hosts, crowd.host_capacity, crowd.host_count + 1);
        crowd.hosts[crowd.host_count] = host_new(crowd.first_number + crowd.host_count);
        crowd.host_count++;
    }
}

/* ---- commands ---- */

static void power_off(struct host *host)
{
    crowd.sessions -= uplink_is_open(host->uplink);
    uplink_close(TAKE_PTR(host->uplink), on_closed, NULL);
    while (host->units != NULL)
        forget_unit(host, host->units);
}

static void lose(size_t count)
{
    for (size_t i = crowd.host_count; i > 0 && count > 0; i--) {
        struct host *host = crowd.hosts[i - 1];

        if (host->uplink == NULL)
            continue;
        power_off(host);
        count--;
    }
}

static void boot(size_t count)
{
    for (size_t i = 0; i < count && i < crowd.host_count && crowd.hosts[i]->uplink != NULL; i++) {
        struct host *host = crowd.hosts[i];
        _cleanup_(strlist_done) struct strlist leader = {0};

        strlist_add(&leader, uplink_leader(host->uplink));
        power_off(host);
        check_lease(host);
        crowd.leases -= host->lease_until_ms != 0; /* The lease ends with the boot, and stops nothing. */
        host->lease_until_ms = 0;
        make_boot_id(host);
        port_set_identity(host->port, &host->identity);
        host->was_booted = true;
        host->uplink = uplink_new(&crowd.loop, host->port, &uplink_callbacks, host);
        uplink_set_members(host->uplink, &leader);
    }
}

static size_t count_first(void)
{
    size_t count = 0;

    for (size_t i = 0; i < crowd.first_count && i < crowd.host_count; i++)
        for (const struct unit *unit = crowd.hosts[i]->units; unit != NULL; unit = unit->hh.next)
            count += counts(unit);
    return count;
}

static void survey(void)
{
    crowd.spares = 0;
    for (size_t i = 0; i < crowd.host_count; i++) {
        check_lease(crowd.hosts[i]);
        if (crowd.hosts[i]->uplink != NULL)
            crowd.spares += uplink_spare_count(crowd.hosts[i]->uplink);
    }
}

/* The caller waits for each reply, so one read returns one line. */
static void on_command(uv_poll_t *poll, int status, int events)
{
    char line[64] = "";

    if (read(STDIN_FILENO, line, sizeof line - 1) <= 0)
        _exit(EXIT_SUCCESS);
    if (str_has_prefix(line, "join "))
        crowd.wanted += strtoul(line + strlen("join "), NULL, 10);
    else if (str_has_prefix(line, "lose "))
        lose(strtoul(line + strlen("lose "), NULL, 10));
    else if (str_has_prefix(line, "boot "))
        boot(strtoul(line + strlen("boot "), NULL, 10));
    else if (str_has_prefix(line, "first "))
        crowd.first_count = strtoul(line + strlen("first "), NULL, 10);
    else if (str_has_prefix(line, "survey"))
        survey();
    else if (str_has_prefix(line, "skip "))
        snprintf(crowd.skipped, sizeof crowd.skipped, "%.*s", (int)strcspn(line + strlen("skip "), "\n"),
                 line + strlen("skip "));
    join_next();
    printf("{\"sessions\": %zu, \"units\": %zu, \"first\": %zu, \"asking\": %zu, \"leases\": %zu, ",
           crowd.sessions, crowd.units, count_first(), crowd.asking, crowd.leases);
    printf("\"spares\": %zu, ", crowd.spares);
    printf("\"opened\": %" PRIu64 ", \"removed\": %" PRIu64 ", \"started\": %" PRIu64
           ", \"expired\": %" PRIu64 "}\n",
           crowd.opened, crowd.removed, crowd.started, crowd.expired);
    fflush(stdout);
}

int main(int argc, char **argv)
{
    struct err err = {0};
    uv_poll_t input;

    if (argc != 4) {
        fprintf(stderr, "usage: bench-hosts ADDRESS TOKEN FIRST-NUMBER\n");
        return 2;
    }
    check(join_token_parse(argv[2], &crowd.token, &err), &err);
    strlist_add(&crowd.addresses, argv[1]);
    crowd.first_number = strtoul(argv[3], NULL, 10);
    uv_loop_init(&crowd.loop);
    uv_idle_init(&crowd.loop, &crowd.renewing);
    crowd.handshaker = tls_handshaker_new(&crowd.loop, 0);
    check(uv_poll_init(&crowd.loop, &input, STDIN_FILENO), &err);
    uv_poll_start(&input, UV_READABLE, on_command);
    return uv_run(&crowd.loop, UV_RUN_DEFAULT);
}
