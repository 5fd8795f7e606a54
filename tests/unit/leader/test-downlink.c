/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's side of sessions: how many connections of one machine there are. */
#include <config.h>

#include <errno.h>
#include <malloc.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/leader/sessions/downlink.h"
#include "fleetd/leader/sessions/inbox.h"
#include "fleetd/leader/sessions/throttle.h"
#include "fleetd/scheduler/machine_budget.h"
#include "net/frame.h"
#include "protocol/limits.h"
#include "tests/unit/support/port-world.h"
#include "units/files/manifest.h"

/* A leader that takes everybody in, but a second host of a machine that has a session. */
struct leader {
    struct fixture *f;
    struct port *port;
    struct downlink *downlink;
    struct throttle throttle;
    unsigned heard, reports, batches, charged, floods;
    bool in_debt;
    unsigned accepted, sessions, closed, requests, watched, openings, files;
    bool withholds_files;
    struct conn *spare; /* The connection that on_accept() has kept, if 'keeps_spare'. */
    bool keeps_spare;
    unsigned extensions; /* Requests for a lease without a session. */
    size_t reply_size;   /* Of the reply to each batch of reports, and to each watch; 0: there is none. */
    uint64_t last;       /* Session that was opened, ... */
    bool refuses;        /* ...and whether the next one is: -EEXIST. */
};

static int on_opening(const Fleet__RegisterMachine *machine, struct err *err, void *data)
{
    struct leader *leader = data;

    leader->openings++;
    return leader->refuses ? err_set(err, -EEXIST, "machine id is in use") : 0;
}

static void on_session(const char *machine_id, uint64_t session_id, const Fleet__SessionOpen *open,
                       void *data)
{
    struct leader *leader = data;

    leader->sessions++;
    leader->last = session_id;
    for (size_t i = 0; i < open->n_reports; i++)
        assert_int_equal(open->reports[i]->generation, ++leader->reports);
}

static void on_heard(const char *machine_id, uint64_t session_id, void *data)
{
    ((struct leader *)data)->heard++;
}

static void on_lease(const char *machine_id, uint64_t session_id, uint64_t sequence, bool urgent, void *data)
{
    ((struct leader *)data)->extensions += session_id == 0;
}

static void on_closed(const char *machine_id, uint64_t session_id, void *data)
{
    ((struct leader *)data)->closed++;
}

static uint64_t ready_ms(const char *machine_id, void *data)
{
    return ((struct leader *)data)->in_debt ? UINT64_MAX : 0;
}

static void charge(const char *machine_id, unsigned cost, void *data)
{
    ((struct leader *)data)->charged += cost;
}

static void send_bytes(struct leader *leader, const char *machine_id, size_t size)
{
    static uint8_t bytes[MANIFEST_SIZE_MAX + MANIFEST_SMALL_BYTES_MAX];
    Fleet__SessionDown message = FLEET__SESSION_DOWN__INIT;
    Fleet__FilesReply reply = FLEET__FILES_REPLY__INIT;

    reply.manifest = (ProtobufCBinaryData){.len = size, .data = bytes};
    message.message_case = FLEET__SESSION_DOWN__MESSAGE_FILES_REPLY;
    message.files_reply = &reply;
    assert_true(downlink_send(leader->downlink, machine_id, &message));
}

static bool on_files_request(const char *machine_id, const char *hash, void *data)
{
    struct leader *leader = data;

    if (leader->withholds_files)
        return false;
    leader->files++;
    send_bytes(leader, machine_id, MANIFEST_SIZE_MAX + MANIFEST_SMALL_BYTES_MAX);
    return true;
}

static void on_reports(const char *machine_id, uint64_t session_id, const Fleet__Reports *reports, void *data)
{
    struct leader *leader = data;

    leader->batches++;
    if (leader->reply_size > 0)
        send_bytes(leader, machine_id, leader->reply_size);
    for (size_t i = 0; i < reports->n_reports; i++)
        assert_int_equal(reports->reports[i]->generation, ++leader->reports);
}

static void on_flood(const char *machine_id, void *data)
{
    ((struct leader *)data)->floods++;
}

static uint64_t version(void *data)
{
    return 1;
}

static int on_accept(struct conn *conn, const Fleet__Hello *hello, const struct conn_callbacks **ret,
                     void **ret_data, char *leader_address, struct err *err, void *data)
{
    static const struct conn_callbacks idle = {0};
    struct leader *leader = data;

    leader->accepted++;
    leader->spare = conn;
    *ret = leader->keeps_spare ? &idle : downlink_accept(leader->downlink, conn, hello->machine_id, ret_data);
    return 0;
}

/* A request with the path "/large" gets a large answer. Others stay open. */
static uint64_t on_api_request(const Fleet__ApiRequest *request, const char *machine_id, api_done *done,
                               void *done_data, void *data)
{
    static char body[API_PAGE_SIZE_MAX];

    ((struct leader *)data)->requests++;
    if (!streq(request->path, "/large"))
        return request->id;
    done(
        &(struct api_answer){
            .status = 200, .body = body, .size = sizeof body, .effectless = true, .privileged = true},
        done_data);
    return 0;
}

static void on_api_cancel(uint64_t handle, void *data)
{
}

static void on_watch_services(const char *machine_id, uint64_t session_id,
                              const Fleet__WatchServices *message, void *data)
{
    struct leader *leader = data;
    _cleanup_(freep) char *text = xcalloc(1, leader->reply_size + 1);
    _cleanup_(freep) uint8_t *bytes = xmalloc(leader->reply_size + 64);
    Fleet__ServiceRecord record = FLEET__SERVICE_RECORD__INIT, *list[] = {&record};
    Fleet__ServiceRecords records = FLEET__SERVICE_RECORDS__INIT;

    leader->watched++;
    record.address = memset(text, 'x', leader->reply_size);
    records.records = list;
    records.n_records = 1;
    if (leader->reply_size > 0)
        downlink_send_services(leader->downlink, machine_id, bytes,
                               fleet__service_records__pack(&records, bytes));
}

static void on_session_message(const char *machine_id, uint64_t session_id, const Fleet__SessionUp *message,
                               void *data)
{
    if (message->message_case == FLEET__SESSION_UP__MESSAGE_REPORTS)
        on_reports(machine_id, session_id, message->reports, data);
    else if (message->message_case == FLEET__SESSION_UP__MESSAGE_WATCH_SERVICES)
        on_watch_services(machine_id, session_id, message->watch_services, data);
}

static void leader_init(struct leader *leader, struct fixture *f)
{
    static const struct downlink_callbacks callbacks = {.on_opening = on_opening,
                                                        .on_session = on_session,
                                                        .on_heard = on_heard,
                                                        .on_lease = on_lease,
                                                        .on_closed = on_closed,
                                                        .on_api_request = on_api_request,
                                                        .on_api_cancel = on_api_cancel,
                                                        .on_message = on_session_message,
                                                        .on_files_request = on_files_request,
                                                        .version = version};
    static const struct port_callbacks port_callbacks = {.on_accept = on_accept};
    struct port_identity identity = identity_of(1);

    static const struct throttle_callbacks budget = {ready_ms, charge, on_flood};

    *leader = (struct leader){.f = f, .throttle = {.callbacks = &budget, .data = leader}};
    leader->downlink = downlink_new(&leader->throttle, &callbacks, leader);
    leader->port = port_new(&f->loop, &identity, &port_callbacks, leader);
    f->ports++;
    assert_int_equal(port_listen(leader->port, "127.0.0.1:0", NULL), 0);
}

static void leader_done(struct leader *leader, struct end *ends, size_t count)
{
    struct fixture *f = leader->f;
    unsigned before = f->ports_closed;

    port_close(leader->port, on_port_closed, f);
    WAIT(f, f->ports_closed == before + 1);
    for (size_t i = 0; i < count; i++)
        WAIT(f, ends[i].conn == NULL || ends[i].closed);
    downlink_free(leader->downlink);
}

static void call(struct leader *leader, struct port *from, struct end *end)
{
    unsigned before = leader->accepted;

    end->conn = port_dial(from, port_listening(leader->port), FLEET__PURPOSE__PURPOSE_SESSION, 1,
                          &end_callbacks, end);
    WAIT(leader->f, end->opened && leader->accepted == before + 1);
}

static void open_session(struct end *end, unsigned machine, uint64_t session_id)
{
    Fleet__RegisterMachine host = FLEET__REGISTER_MACHINE__INIT;
    Fleet__SessionOpen open = FLEET__SESSION_OPEN__INIT;
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;
    struct port_identity identity = identity_of(machine);
    uint8_t bytes[512];
    size_t size;

    host.machine_id = identity.machine_id;
    open.session_id = session_id;
    open.machine = &host;
    message.message_case = FLEET__SESSION_UP__MESSAGE_OPEN;
    message.open = &open;
    size = fleet__session_up__pack(&message, bytes);
    assert_int_equal(conn_send(end->conn, bytes, size), 0);
}

/* However often a machine calls, one connection waits to be opened. */
static void test_a_newer_call_ends_the_one_before(void **state)
{
    struct fixture *f = *state;
    struct end ends[20] = {0}, other = {0};
    struct port *another = add_port(f, 3);
    struct leader leader;

    leader_init(&leader, f);
    call(&leader, another, &other);
    for (size_t i = 0; i < ARRAY_SIZE(ends); i++) {
        call(&leader, f->client, &ends[i]);
        if (i > 0)
            WAIT(f, ends[i - 1].closed);
    }
    open_session(&ends[ARRAY_SIZE(ends) - 1], 2, 7);
    WAIT(f, leader.sessions == 1);
    assert_int_equal(leader.last, 7);
    assert_int_equal(leader.closed, 0); /* What was never opened is nobody's session. */
    /* Another machine's is its own. */
    open_session(&other, 3, 8);
    WAIT(f, leader.sessions == 2);
    assert_int_equal(leader.last, 8);
    assert_int_equal(ends[ARRAY_SIZE(ends) - 1].closed + other.closed, 0);
    port_close(another, on_port_closed, f);
    WAIT(f, other.closed);
    leader_done(&leader, ends, ARRAY_SIZE(ends));
}

/* Who only calls, be it a second host with the machine's id, ends no session; who may open one does. */
static void test_a_call_does_not_end_a_session(void **state)
{
    struct fixture *f = *state;
    struct end ends[4] = {0};
    struct leader leader;

    leader_init(&leader, f);
    call(&leader, f->client, &ends[0]);
    open_session(&ends[0], 2, 1);
    WAIT(f, leader.sessions == 1);
    call(&leader, f->client, &ends[1]);
    call(&leader, f->client, &ends[2]);
    WAIT(f, ends[1].closed);
    leader.refuses = true;
    open_session(&ends[2], 2, 2);
    WAIT(f, ends[2].closed);
    assert_int_equal(ends[0].closed, 0);
    assert_int_equal(leader.closed, 0);
    leader.refuses = false;
    call(&leader, f->client, &ends[3]);
    assert_int_equal(ends[0].closed, 0);
    open_session(&ends[3], 2, 3);
    WAIT(f, ends[0].closed && leader.closed == 1);
    assert_int_equal(leader.last, 3);
    leader_done(&leader, ends, ARRAY_SIZE(ends));
}

static void send_request(struct end *end, uint64_t id, const char *path)
{
    Fleet__ApiRequest request = FLEET__API_REQUEST__INIT;
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;
    uint8_t bytes[512];

    request.id = id;
    request.path = (char *)path;
    message.message_case = FLEET__SESSION_UP__MESSAGE_API_REQUEST;
    message.api_request = &request;
    assert_int_equal(conn_send(end->conn, bytes, fleet__session_up__pack(&message, bytes)), 0);
}

/* Neither many open requests nor more replies than a connection can queue end the session. */
static void test_api_requests_never_end_a_session(void **state)
{
    enum { OPEN = 1500, LARGE = 2 * CONN_QUEUE_MAX / API_PAGE_SIZE_MAX };
    struct fixture *f = *state;
    struct end end = {0};
    struct leader leader;

    leader_init(&leader, f);
    call(&leader, f->client, &end);
    open_session(&end, 2, 1);
    for (uint64_t id = 1; id <= OPEN + LARGE; id++)
        send_request(&end, id, id <= OPEN ? "/open" : "/large");
    WAIT(f, end.closed || (leader.requests == OPEN + LARGE && end.messages == LARGE));
    assert_int_equal(end.closed + leader.closed, 0);
    leader_done(&leader, &end, 1);
}

static void test_only_damaged_names_leave_the_session_open(void **state)
{
    /* Each is a SessionUp with one kind of message, whose content is cut off. */
    static const uint8_t names[] = {0xca, 0x07, 1, 0x0a}, reports[] = {0x1a, 1, 0x0a};
    static const uint8_t heartbeat[] = {0x12, 0};
    struct fixture *f = *state;
    struct end end = {0};
    struct leader leader;

    leader_init(&leader, f);
    call(&leader, f->client, &end);
    open_session(&end, 2, 1);
    assert_int_equal(conn_send(end.conn, names, sizeof names), 0);
    assert_int_equal(conn_send(end.conn, heartbeat, sizeof heartbeat), 0);
    WAIT(f, end.messages == 1);
    assert_int_equal(conn_send(end.conn, reports, sizeof reports), 0);
    WAIT(f, end.closed);
    assert_int_equal(end.messages, 2); /* The host is told why. */
    leader_done(&leader, &end, 1);
}

static void test_more_records_than_a_connection_holds_all_arrive(void **state)
{
    const size_t size = (size_t)512 * 1024, count = CONN_QUEUE_MAX / size + 4;
    _cleanup_(freep) char *text = xcalloc(1, size + 1);
    _cleanup_(freep) uint8_t *bytes = xmalloc(size + 64);
    Fleet__ServiceRecord record = FLEET__SERVICE_RECORD__INIT, *pointer = &record;
    Fleet__ServiceRecords message = FLEET__SERVICE_RECORDS__INIT;
    struct fixture *f = *state;
    struct end end = {0};
    struct leader leader;

    leader_init(&leader, f);
    call(&leader, f->client, &end);
    open_session(&end, 2, 1);
    WAIT(f, leader.sessions == 1);
    record.address = memset(text, 'x', size);
    message.records = &pointer;
    message.n_records = 1;
    for (size_t i = 0; i < count; i++) {
        _cleanup_(freep) char *name = xasprintf("web%zu", i);

        record.name = name;
        downlink_send_services(leader.downlink, identity_of(2).machine_id, bytes,
                               fleet__service_records__pack(&message, bytes));
    }
    WAIT(f, end.messages == count || end.closed);
    assert_int_equal(end.closed, 0);
    leader_done(&leader, &end, 1);
}

static void send_report(struct end *end, uint64_t generation, const char *error)
{
    Fleet__UnitReport report = FLEET__UNIT_REPORT__INIT, *list[] = {&report};
    Fleet__Reports reports = FLEET__REPORTS__INIT;
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;
    _cleanup_(freep) uint8_t *bytes = NULL;

    report.generation = generation;
    report.error = (char *)error;
    reports.reports = list;
    reports.n_reports = 1;
    message.message_case = FLEET__SESSION_UP__MESSAGE_REPORTS;
    message.reports = &reports;
    bytes = xmalloc(fleet__session_up__get_packed_size(&message));
    assert_int_equal(conn_send(end->conn, bytes, fleet__session_up__pack(&message, bytes)), 0);
}

/* A heartbeat overtakes the messages that wait. */
static void wait_until_read(struct leader *leader, struct end *end)
{
    Fleet__Heartbeat heartbeat = FLEET__HEARTBEAT__INIT;
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;
    const unsigned before = leader->heard;
    uint8_t bytes[32];

    message.message_case = FLEET__SESSION_UP__MESSAGE_HEARTBEAT;
    message.heartbeat = &heartbeat;
    assert_int_equal(conn_send(end->conn, bytes, fleet__session_up__pack(&message, bytes)), 0);
    WAIT(leader->f, leader->heard == before + 1);
}

static void begin_in_debt(struct leader *leader, struct fixture *f, struct end *end)
{
    leader_init(leader, f);
    call(leader, f->client, end);
    open_session(end, 2, 7);
    WAIT(f, leader->sessions == 1);
    leader->in_debt = true;
}

static void test_reports_beyond_the_budget_are_batched(void **state)
{
    struct end end = {0};
    struct leader leader;

    begin_in_debt(&leader, *state, &end);
    for (unsigned i = 1; i <= 500; i++)
        send_report(&end, i, "");
    wait_until_read(&leader, &end);
    throttle_step(&leader.throttle);
    assert_int_equal(leader.reports, 0);
    leader.in_debt = false;
    assert_int_equal(throttle_deadline_ms(&leader.throttle), 0);
    throttle_step(&leader.throttle);
    assert_int_equal(leader.reports, 500);
    assert_int_equal(leader.batches, 1);
    assert_int_equal(leader.charged, MACHINE_COST_ROUTINE);
    assert_true(throttle_deadline_ms(&leader.throttle) == UINT64_MAX);
    leader_done(&leader, &end, 1);
}

/* One letter for each message: a registration with that host name, or '.' for reports, or '!' for a goodbye.
 */
static void add_to_inbox(struct inbox *inbox, char letter)
{
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Reports reports = FLEET__REPORTS__INIT;
    Fleet__Goodbye goodbye = FLEET__GOODBYE__INIT;
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;
    char name[] = {letter, '\0'};
    uint8_t bytes[64];

    machine.hostname = name;
    if (letter == '.') {
        message.message_case = FLEET__SESSION_UP__MESSAGE_REPORTS;
        message.reports = &reports;
    } else if (letter == '!') {
        message.message_case = FLEET__SESSION_UP__MESSAGE_GOODBYE;
        message.goodbye = &goodbye;
    } else {
        message.message_case = FLEET__SESSION_UP__MESSAGE_MACHINE;
        message.machine = &machine;
    }
    assert_true(inbox_add(inbox, &message, bytes, fleet__session_up__pack(&message, bytes)));
}

static void append_letter(const Fleet__SessionUp *message, void *data)
{
    char *end = strchr(data, '\0');

    if (message->message_case == FLEET__SESSION_UP__MESSAGE_MACHINE)
        *end = message->machine->hostname[0];
    else
        *end = message->message_case == FLEET__SESSION_UP__MESSAGE_REPORTS ? '.' : '!';
}

static void test_a_registration_replaces_one_that_waits(void **state)
{
    static const char *const cases[][2] = {
        {"a", "a"}, {"abc", "c"}, {".a..b.c.", ".c."}, {"a!b", "a!b"}, {"..a", ".a"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct inbox inbox = {0};
        char taken[16] = "";

        for (const char *letter = cases[i][0]; *letter != '\0'; letter++)
            add_to_inbox(&inbox, *letter);
        while (!inbox_is_empty(&inbox))
            inbox_take(&inbox, append_letter, taken);
        assert_string_equal(taken, cases[i][1]);
        assert_int_equal(inbox.bytes, 0);
    }
}

static void test_reports_before_the_opening_belong_to_it(void **state)
{
    struct fixture *f = *state;
    struct end end = {0};
    struct leader leader;

    leader_init(&leader, f);
    call(&leader, f->client, &end);
    for (unsigned i = 1; i <= 3; i++)
        send_report(&end, i, "");
    open_session(&end, 2, 7);
    WAIT(f, leader.sessions == 1 || end.closed);
    assert_int_equal(leader.reports, 3);
    assert_int_equal(leader.batches, 0);
    leader_done(&leader, &end, 1);
}

static void test_a_flood_ends_no_session(void **state)
{
    const size_t size = FRAME_MAX / 4;
    _cleanup_(freep) char *large = memset(xcalloc(size + 1, 1), 'x', size);
    struct end end = {0};
    struct leader leader;

    begin_in_debt(&leader, *state, &end);
    for (unsigned i = 1; i <= INBOX_BYTES_MAX / size + 2; i++) {
        send_report(&end, i, large);
        wait_until_read(&leader, &end);
    }
    assert_int_equal(leader.floods, 1);
    assert_int_equal(leader.closed, 0);
    leader_done(&leader, &end, 1);
}

static void test_a_share_may_exceed_what_a_connection_holds(void **state)
{
    const size_t size = (size_t)1024 * 1024, count = CONN_QUEUE_MAX / size + 8;
    _cleanup_(freep) uint8_t *text = xcalloc(1, size);
    Fleet__ShareUnit unit = FLEET__SHARE_UNIT__INIT, *pointer = &unit;
    Fleet__Share share = FLEET__SHARE__INIT;
    Fleet__SessionDown message = FLEET__SESSION_DOWN__INIT;
    struct end end = {0};
    struct leader leader;

    begin_in_debt(&leader, *state, &end);
    unit.text = (ProtobufCBinaryData){size, text};
    share.units = &pointer;
    share.n_units = 1;
    message.message_case = FLEET__SESSION_DOWN__MESSAGE_SHARE;
    message.share = &share;
    for (size_t i = 0; i < count; i++)
        assert_true(downlink_send(leader.downlink, identity_of(2).machine_id, &message));
    WAIT(leader.f, end.messages == count || end.closed);
    assert_int_equal(end.closed, 0);
    leader_done(&leader, &end, 1);
}

static void test_watched_names_have_a_budget_of_their_own(void **state)
{
    enum { MESSAGES = 8 };
    _cleanup_(freep) char **names = xcalloc(SERVICES_WATCHED_MAX, sizeof *names);
    _cleanup_(freep) uint8_t *bytes = xmalloc(FRAME_MAX);
    Fleet__WatchServices watch = FLEET__WATCH_SERVICES__INIT;
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;
    struct end end = {0};
    struct leader leader;

    begin_in_debt(&leader, *state, &end);
    leader.in_debt = false;
    while (watch.n_added < SERVICES_WATCHED_MAX)
        names[watch.n_added++] = (char *)"web";
    watch.added = names;
    message.message_case = FLEET__SESSION_UP__MESSAGE_WATCH_SERVICES;
    message.watch_services = &watch;
    for (unsigned i = 0; i < MESSAGES; i++)
        assert_int_equal(conn_send(end.conn, bytes, fleet__session_up__pack(&message, bytes)), 0);
    send_report(&end, 1, "");
    WAIT(leader.f, leader.reports == 1);
    assert_in_range(leader.watched, 4, MESSAGES - 1);
    assert_int_equal(leader.charged, MACHINE_COST_ROUTINE);
    leader_done(&leader, &end, 1);
}

static void test_only_heartbeats_pass_when_the_slice_is_used(void **state)
{
    struct fixture *f = *state;
    struct port *another = add_port(f, 3);
    struct end ends[2] = {0};
    struct leader leader;

    begin_in_debt(&leader, f, &ends[0]);
    leader.in_debt = false;
    leader.throttle.slice_ms = leader.throttle.spent_ms = DEADLINE_MS;
    send_report(&ends[0], 1, "");
    wait_until_read(&leader, &ends[0]);
    call(&leader, another, &ends[1]);
    open_session(&ends[1], 3, 8);
    WAIT(f, throttle_waiting_openings(&leader.throttle) == 1);
    assert_int_equal(leader.reports + leader.sessions, 1);
    throttle_step(&leader.throttle);
    assert_int_equal(leader.reports + leader.sessions, 3);
    port_close(another, on_port_closed, f);
    WAIT(f, ends[1].closed && f->ports_closed == 1);
    leader_done(&leader, ends, ARRAY_SIZE(ends));
}

static void count_call(void *data)
{
    (**(unsigned **)data)++;
}

static void test_deferred_work_waits_for_a_slice(void **state)
{
    struct throttle throttle = {.slice_ms = DEADLINE_MS};
    unsigned calls = 0, *counter = &calls;

    throttle_defer(&throttle, count_call, xmemdup(&counter, sizeof counter));
    assert_int_equal(calls, 1);
    throttle.spent_ms = throttle.slice_ms;
    throttle_defer(&throttle, count_call, xmemdup(&counter, sizeof counter));
    assert_int_not_equal(throttle_deadline_ms(&throttle), UINT64_MAX);
    throttle.paused = true;
    throttle_step(&throttle);
    assert_int_equal(calls, 1);
    throttle.paused = false;
    throttle_step(&throttle);
    assert_int_equal(calls, 2);
    assert_int_equal(throttle_deadline_ms(&throttle), UINT64_MAX);
}

static void be_refused(struct leader *leader)
{
    struct end end = {0};

    leader->refuses = true;
    call(leader, leader->f->client, &end);
    open_session(&end, 2, 9);
    WAIT(leader->f, end.closed);
}

static void test_refused_openings_have_a_budget(void **state)
{
    struct fixture *f = *state;
    struct end end = {0};
    struct leader leader;
    unsigned calls = 0;

    leader_init(&leader, f);
    be_refused(&leader);
    assert_int_equal(leader.charged, MACHINE_COST_CAPACITY);

    leader.refuses = false;
    call(&leader, f->client, &end);
    open_session(&end, 2, 1);
    WAIT(f, leader.sessions == 1);
    for (leader.openings = 0; leader.openings == calls && calls < 1000; calls++)
        be_refused(&leader);
    assert_true(leader.openings < calls);
    assert_int_equal(leader.charged, MACHINE_COST_CAPACITY); /* A clone does not slow the original down. */
    assert_int_equal(end.closed, 0);
    leader_done(&leader, &end, 1);
}

/* The message of a machine that fits into a few bytes. */
static size_t pack(Fleet__SessionUp__MessageCase kind, uint8_t *ret)
{
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;
    Fleet__SessionOpen open = FLEET__SESSION_OPEN__INIT;
    Fleet__FilesRequest request = FLEET__FILES_REQUEST__INIT;
    Fleet__Reports reports = FLEET__REPORTS__INIT;
    Fleet__WatchServices watch = FLEET__WATCH_SERVICES__INIT;
    Fleet__Heartbeat heartbeat = FLEET__HEARTBEAT__INIT;
    Fleet__ApiRequest api_request = FLEET__API_REQUEST__INIT;
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;
    struct port_identity identity = identity_of(9);
    char hash[FILE_HASH_SIZE];

    file_hash("", 0, hash);
    request.manifest_hash = hash;
    machine.machine_id = identity.machine_id;
    open.machine = &machine;
    open.session_id = api_request.id = 1;
    message.message_case = kind;
    switch (kind) {
    case FLEET__SESSION_UP__MESSAGE_OPEN: message.open = &open; break;
    case FLEET__SESSION_UP__MESSAGE_FILES_REQUEST: message.files_request = &request; break;
    case FLEET__SESSION_UP__MESSAGE_REPORTS: message.reports = &reports; break;
    case FLEET__SESSION_UP__MESSAGE_WATCH_SERVICES: message.watch_services = &watch; break;
    case FLEET__SESSION_UP__MESSAGE_HEARTBEAT: message.heartbeat = &heartbeat; break;
    default: message.api_request = &api_request; break;
    }
    return fleet__session_up__pack(&message, ret);
}

static void send_kind(struct end *end, Fleet__SessionUp__MessageCase kind)
{
    uint8_t bytes[256];

    assert_int_equal(conn_send(end->conn, bytes, pack(kind, bytes)), 0);
}

static void write_kind(struct raw *raw, Fleet__SessionUp__MessageCase kind)
{
    uint8_t bytes[256];
    const size_t size = pack(kind, bytes + FRAME_HEADER_SIZE);

    frame_header_put(bytes, size);
    raw_write(raw, bytes, FRAME_HEADER_SIZE + size);
}

static size_t heap_bytes(void)
{
    return mallinfo2().uordblks + mallinfo2().hblkhd;
}

/* A machine that reads nothing sends 1000 such messages. Returns by how much the leader's memory grows. */
static size_t flood_unread(struct leader *leader, Fleet__SessionUp__MessageCase kind)
{
    struct fixture *f = leader->f;
    struct port *server = f->server;
    struct port_identity identity = identity_of(9);
    struct raw raw = {.no_reading = true};
    size_t size, before, after;
    _cleanup_(freep) uint8_t *hello = hello_frame(&identity, FLEET__PURPOSE__PURPOSE_SESSION, 1, &size);

    f->server = leader->port;
    raw_connect(f, &raw);
    f->server = server;
    WAIT(f, raw.connected);
    raw_write(&raw, hello, size);
    WAIT(f, leader->accepted == 1);
    write_kind(&raw, FLEET__SESSION_UP__MESSAGE_OPEN);
    WAIT(f, leader->sessions == 1);
    before = heap_bytes();
    for (unsigned i = 1; i <= 1000; i++) {
        write_kind(&raw, kind);
        write_kind(&raw, FLEET__SESSION_UP__MESSAGE_API_REQUEST); /* It never waits. */
        WAIT(f, leader->requests == i || leader->closed > 0);
        throttle_step(&leader->throttle);
    }
    assert_int_equal(leader->closed, 0);
    after = heap_bytes();
    raw_done(f, &raw);
    leader_done(leader, NULL, 0);
    return after > before ? after - before : 0;
}

static void test_unread_files_do_not_pile_up(void **state)
{
    struct leader leader;

    leader_init(&leader, *state);
    assert_in_range(flood_unread(&leader, FLEET__SESSION_UP__MESSAGE_FILES_REQUEST), 0, 4 * 1024 * 1024);
    assert_in_range(leader.files, 1, 50); /* The kernel has the others. */
}

static void test_unread_replies_hold_back_further_messages(void **state)
{
    struct leader leader;

    leader_init(&leader, *state);
    leader.reply_size = (size_t)256 * 1024;
    assert_in_range(flood_unread(&leader, FLEET__SESSION_UP__MESSAGE_REPORTS), 0, 12 * 1024 * 1024);
    assert_in_range(leader.batches, 1, 300);
}

/* fleetd asks again as soon as it has a reply, also behind more assignments than hold back its messages. */
static void test_a_machine_that_reads_gets_all_its_files(void **state)
{
    struct end end = {0};
    struct leader leader;

    begin_in_debt(&leader, *state, &end);
    leader.in_debt = false;
    leader.withholds_files = true;
    send_kind(&end, FLEET__SESSION_UP__MESSAGE_FILES_REQUEST);
    WAIT(leader.f, leader.heard == 1);
    leader.withholds_files = false;
    for (unsigned i = 0; i < 30; i++)
        send_bytes(&leader, identity_of(2).machine_id, MANIFEST_SIZE_MAX);
    send_report(&end, 1, "");
    WAIT(leader.f, end.messages == 31);
    for (unsigned i = 1; i <= 20; i++) {
        send_kind(&end, FLEET__SESSION_UP__MESSAGE_FILES_REQUEST);
        WAIT(leader.f, (throttle_step(&leader.throttle), end.messages == 31 + i));
    }
    assert_int_equal(leader.reports, 1);
    leader_done(&leader, &end, 1);
}

static void test_large_records_cost_the_budget_of_watches(void **state)
{
    struct end end = {0};
    struct leader leader;

    begin_in_debt(&leader, *state, &end);
    leader.reply_size = (size_t)512 * 1024;
    for (unsigned i = 0; i < 2000; i++)
        send_kind(&end, FLEET__SESSION_UP__MESSAGE_WATCH_SERVICES);
    WAIT(leader.f, leader.heard == 2000);
    assert_in_range(leader.watched, 100, 1000);
    leader_done(&leader, &end, 1);
}

static void test_a_flood_of_heartbeats_gets_few_replies(void **state)
{
    enum { COUNT = 50000 };
    struct end end = {0};
    struct leader leader;

    begin_in_debt(&leader, *state, &end);
    for (unsigned i = 0; i < COUNT; i++)
        send_kind(&end, FLEET__SESSION_UP__MESSAGE_HEARTBEAT);
    WAIT(leader.f, leader.heard == COUNT);
    send_bytes(&leader, identity_of(2).machine_id, MANIFEST_SIZE_MAX); /* Behind all replies. */
    WAIT(leader.f, end.bytes >= MANIFEST_SIZE_MAX);
    assert_in_range(end.messages, 1000, COUNT / 2);
    leader_done(&leader, &end, 1);
}

static void ask_for_lease(struct end *end)
{
    Fleet__Heartbeat heartbeat = FLEET__HEARTBEAT__INIT;
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;
    uint8_t bytes[64];

    heartbeat.lease = true;
    message.message_case = FLEET__SESSION_UP__MESSAGE_HEARTBEAT;
    message.heartbeat = &heartbeat;
    assert_int_equal(conn_send(end->conn, bytes, fleet__session_up__pack(&message, bytes)), 0);
}

static void test_only_an_invited_host_asks_for_a_lease_without_a_session(void **state)
{
    const struct port_identity host = identity_of(2);
    Fleet__Invitation invitation = FLEET__INVITATION__INIT;
    Fleet__Heartbeat answer = FLEET__HEARTBEAT__INIT;
    const Fleet__SessionDown *grant = SESSION_DOWN(HEARTBEAT, .heartbeat = &answer);
    struct fixture *f = *state;
    struct end ends[2] = {0};
    struct leader leader;

    leader_init(&leader, f);
    call(&leader, f->client, &ends[0]);
    assert_false(downlink_send_invited(leader.downlink, host.machine_id, UINT64_MAX, grant));
    ask_for_lease(&ends[0]);
    WAIT(f, ends[0].closed);
    assert_int_equal(leader.extensions, 0);

    leader.keeps_spare = leader.throttle.paused = true;
    call(&leader, f->client, &ends[1]);
    downlink_invite(leader.downlink, leader.spare, host.machine_id, &invitation);
    ask_for_lease(&ends[1]);
    open_session(&ends[1], 2, 7);
    ask_for_lease(&ends[1]);
    WAIT(f, leader.extensions == 2);
    assert_int_equal(leader.heard + leader.sessions, 0);
    assert_int_equal(throttle_waiting_openings(&leader.throttle), 1);
    assert_false(downlink_send_invited(leader.downlink, host.machine_id, 1, grant));
    assert_true(downlink_send_invited(leader.downlink, host.machine_id, UINT64_MAX, grant));
    leader_done(&leader, ends, ARRAY_SIZE(ends));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_newer_call_ends_the_one_before, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_call_does_not_end_a_session, setup, teardown),
        cmocka_unit_test_setup_teardown(test_api_requests_never_end_a_session, setup, teardown),
        cmocka_unit_test_setup_teardown(test_only_damaged_names_leave_the_session_open, setup, teardown),
        cmocka_unit_test_setup_teardown(test_more_records_than_a_connection_holds_all_arrive, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_reports_beyond_the_budget_are_batched, setup, teardown),
        cmocka_unit_test_setup_teardown(test_reports_before_the_opening_belong_to_it, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_share_may_exceed_what_a_connection_holds, setup, teardown),
        cmocka_unit_test_setup_teardown(test_watched_names_have_a_budget_of_their_own, setup, teardown),
        cmocka_unit_test(test_a_registration_replaces_one_that_waits),
        cmocka_unit_test(test_deferred_work_waits_for_a_slice),
        cmocka_unit_test_setup_teardown(test_only_heartbeats_pass_when_the_slice_is_used, setup, teardown),
        cmocka_unit_test_setup_teardown(test_refused_openings_have_a_budget, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_flood_ends_no_session, setup, teardown),
        cmocka_unit_test_setup_teardown(test_unread_files_do_not_pile_up, setup, teardown),
        cmocka_unit_test_setup_teardown(test_unread_replies_hold_back_further_messages, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_machine_that_reads_gets_all_its_files, setup, teardown),
        cmocka_unit_test_setup_teardown(test_large_records_cost_the_budget_of_watches, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_flood_of_heartbeats_gets_few_replies, setup, teardown),
        cmocka_unit_test_setup_teardown(test_only_an_invited_host_asks_for_a_lease_without_a_session, setup,
                                        teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
