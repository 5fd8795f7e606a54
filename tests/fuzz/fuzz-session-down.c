/* SPDX-License-Identifier: Apache-2.0 */
/* What a leader says in a host's session: messages one after the other, each behind its size in two bytes. A
 * Certificate without anything in it stands for the right one, Credentials without roots for those that there
 * are and one more. A leader is believed, but it may be of another version, or mad: whatever it says, the
 * host goes on, says things that are some, carries out no share that makes no sense, and what it keeps on its
 * disk lets it start again. */
#include <config.h>

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/systemd/bus.h"
#include "fleetd/membership/renewal.h"
#include "fleetd/membership/state.h"
#include "fleetd/worker/queries/unit_queries.h"
#include "fleetd/worker/usage/disks.h"
#include "fleetd/worker/usage/usage.h"
#include "fleetd/worker/worker.h"
#include "tests/fuzz/authority.h"
#include "tests/fuzz/conn.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/host.h"
#include "units/file.h"
#include "units/name.h"

static struct fuzz_host host;
static struct worker *worker;
static struct membership membership; /* For renewal.h. */
static unsigned queries;             /* That are worked on. */

/* ---- what else there is of a host ---- */

/* Nobody is there: what is wanted waits. */
struct bus *bus_new(uv_loop_t *loop, enum bus_kind kind, const struct bus_callbacks *callbacks, void *data)
{
    return NULL;
}

void bus_proved(struct bus *bus)
{
}

void bus_fail(struct bus *bus, const char *why)
{
}

void bus_close(struct bus *bus, void (*done)(void *data), void *data)
{
    done(data);
}

bool __wrap_agent_is_informed(const struct agent *agent);
bool __wrap_agent_is_informed(const struct agent *agent)
{
    return true; /* That nothing runs here. */
}

struct unit_queries *unit_queries_new(uv_loop_t *loop, bool user, unit_queries_reply *reply, void *data)
{
    return NULL;
}

void unit_queries_begin(struct unit_queries *all, const Fleet__HostRequest *request)
{
    assert(request->unit != NULL && request->cursor != NULL);
    queries++;
}

void unit_queries_begin_with_stream(struct unit_queries *all, const Fleet__HostRequest *request,
                                    int stream_fd)
{
    close(stream_fd);
}

void unit_queries_cancel(struct unit_queries *all, uint64_t id)
{
}

void unit_queries_cancel_all(struct unit_queries *all)
{
    queries = 0;
}

void unit_queries_close(struct unit_queries *all, void (*done)(void *data), void *data)
{
    done(data);
}

struct usage *usage_new(struct worker *unused)
{
    return NULL;
}

const struct measurement *usage_measurement(const struct usage *usage)
{
    return NULL;
}

const struct host_state *usage_host_state(const struct usage *usage)
{
    static const struct host_state state;

    return &state;
}

Fleet__HostCapacity *usage_opening(struct usage *usage)
{
    return NULL;
}

struct disks *usage_disks(const struct usage *usage)
{
    return NULL;
}

void disks_want(struct disks *disks, const Fleet__ShareUnit *wanted, size_t wanted_count,
                const char *const *removed, size_t removed_count, bool complete)
{
}

void disks_fill_health(struct disks *disks, Fleet__HostHealth *health)
{
}

void usage_configure(struct usage *usage)
{
}

void usage_ask(struct usage *usage, const Fleet__HostRequest *request)
{
}

void usage_session_lost(struct usage *usage)
{
}

void usage_close(struct usage *usage, void (*done)(void *data), void *data)
{
    done(data);
}

void listeners_set_credentials(struct listeners *listeners, struct tls_credentials *credentials)
{
    assert(credentials != NULL);
}

/* ---- what the worker tells the other parts ---- */

static bool on_accepted(const Fleet__SessionAccepted *accepted, void *data)
{
    struct cluster_history history;

    return history_read(accepted->recoveries, &accepted->history, &history) &&
           history_equal(&history, &host.machine->member.history);
}

static void on_event(void *data)
{
    (void)uplink_trouble(worker_uplink(worker));
}

static void on_reports(Fleet__UnitReport *const *reports, size_t count, void *data)
{
}

/* ---- the leader ---- */

static void check_sent(const uint8_t *bytes, size_t size)
{
    Fleet__SessionUp *message = fleet__session_up__unpack(NULL, size, bytes);

    assert(message != NULL && message->message_case != FLEET__SESSION_UP__MESSAGE__NOT_SET);
    fleet__session_up__free_unpacked(message, NULL);
}

static ProtobufCBinaryData *one(struct pki_blob blob)
{
    ProtobufCBinaryData *list = NEW0(ProtobufCBinaryData);

    *list = (ProtobufCBinaryData){.len = blob.size, .data = blob.data};
    return list;
}

static ProtobufCBinaryData *authorities(size_t count)
{
    struct pki_blob root = fuzz_authority()->certificate;
    ProtobufCBinaryData *list = xcalloc(count, sizeof *list);

    for (size_t i = 0; i < count; i++)
        list[i] = (ProtobufCBinaryData){.len = root.size, .data = xmemdup(root.data, root.size)};
    return list;
}

/* Whether there was something to put right. */
static bool put_right(Fleet__SessionDown *message)
{
    _cleanup_(pki_blob_done) struct pki_blob request = {0};

    if (message->message_case == FLEET__SESSION_DOWN__MESSAGE_CERTIFICATE &&
        message->certificate->error[0] == '\0' && message->certificate->n_chain == 0 &&
        message->certificate->n_roots == 0) {
        if (credentials_request(&host.machine->credentials, &request, NULL) < 0)
            abort();
        message->certificate->chain = one(fuzz_authority_certify(FUZZ_HOST, &request));
        message->certificate->roots = authorities(1);
        message->certificate->n_chain = message->certificate->n_roots = 1;
        return true;
    }
    if (message->message_case == FLEET__SESSION_DOWN__MESSAGE_CREDENTIALS &&
        message->credentials->n_roots == 0) {
        message->credentials->roots = authorities(2);
        message->credentials->n_roots = 2;
        return true;
    }
    return false;
}

static void say(struct conn *conn, const uint8_t *data, size_t size)
{
    Fleet__SessionDown *message = fleet__session_down__unpack(NULL, size, data);
    _cleanup_(freep) uint8_t *bytes = NULL;

    if (message != NULL && put_right(message)) {
        size = fleet__session_down__get_packed_size(message);
        bytes = xmalloc(size);
        fleet__session_down__pack(message, bytes);
    }
    if (message != NULL)
        fleet__session_down__free_unpacked(message, NULL);
    fuzz_conn_says(conn, bytes != NULL ? bytes : data, size);
}

/* ---- the host ---- */

static void on_wanted(const char *name, enum unit_state desired, void *data)
{
    assert(unit_name_check_stored(name, NULL) == 0 && !unit_name_is_template(name));
    assert(desired == UNIT_STATE_LAUNCHED || desired == UNIT_STATE_LOADED);
}

static void on_message(const Fleet__SessionDown *message, void *data)
{
    switch (message->message_case) {
    case FLEET__SESSION_DOWN__MESSAGE_REMOVED: on_event(data); break;
    case FLEET__SESSION_DOWN__MESSAGE_CREDENTIALS:
        renewal_on_credentials(&membership, message->credentials);
        break;
    case FLEET__SESSION_DOWN__MESSAGE_CERTIFICATE:
        renewal_on_certificate(&membership, message->certificate);
        break;
    default: break;
    }
}

static size_t count_spares(void *data)
{
    return 0;
}

static void begin(void)
{
    static const struct worker_callbacks callbacks = {
        .on_accepted = on_accepted,
        .on_connected = on_event,
        .on_disconnected = on_event,
        .on_message = on_message,
        .on_reports = on_reports,
        .on_status = on_event,
        .count_spares = count_spares,
    };
    struct err err = {0};
    int r;

    fuzz_host_begin(&host);
    fuzz_host_certify(&host);
    free(host.config.units_directory);
    host.config.units_directory = xasprintf("%s/units", host.config.data_dir);
    host.config.systemd_user = true; /* Nothing outside the directory is written to. */
    memcpy(host.machine->member.cluster_id, FUZZ_CLUSTER, CLUSTER_ID_SIZE);
    strcpy(host.machine->member.machine_id, FUZZ_HOST);
    host.machine->member.server_id = 1;
    strlist_add(&host.machine->member.peers, FUZZ_HOST_LEADER);
    local_machine_set_active(host.machine);
    worker = worker_new(host.loop, &host.config, host.machine, NULL, &callbacks, NULL);
    membership = (struct membership){.config = &host.config, .machine = host.machine, .worker = worker};
    r = worker_start(worker, &err);
    assert(r == 0);
    worker_connect(worker, NULL);
}

static void on_nothing(void *data)
{
}

static void on_closed(void *data)
{
    *(bool *)data = true;
}

static void end(void)
{
    _cleanup_(freep) char *state_file = xasprintf("%s/agent.state", host.config.data_dir);
    bool closed = false;

    worker_disconnect(worker, on_nothing, NULL);
    if (fuzz_conn_dialled() != NULL)
        fuzz_conn_end(fuzz_conn_dialled(), NULL);
    worker_close(worker, on_closed, &closed);
    while (!closed)
        uv_run(host.loop, UV_RUN_ONCE);
    worker_free(worker);
    unlink(state_file);
    rmdir(host.config.units_directory);
    fuzz_host_end(&host);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct conn *conn;

    begin();
    conn = fuzz_host_dials(check_sent);
    fuzz_conn_speak(conn, data, size, say, fuzz_host_turn);
    agent_wanted_each(worker_agent(worker), on_wanted, NULL);
    fuzz_host_check(&host);
    end();
    return 0;
}
