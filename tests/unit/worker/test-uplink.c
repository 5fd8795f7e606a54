/* SPDX-License-Identifier: Apache-2.0 */
/* A host's side of its session: which leader it follows. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/leader/sessions/downlink.h"
#include "fleetd/worker/uplink.h"
#include "protocol/report_pieces.h"
#include "raftstore/registry/feature_level.h"
#include "tests/unit/support/port-world.h"

static const uint8_t cluster_id[CLUSTER_ID_SIZE] = {7}, other_id[CLUSTER_ID_SIZE] = {8};

/* A host that has nothing, and follows every history but when it 'declines'. */
struct host {
    struct fixture *f;
    struct uplink *uplink;
    const char *directory; /* For the note of the latest leader; NULL: there is none. */
    unsigned followed, shares, closed, units, openings, leases;
    bool declines, wants_lease;
};

static bool is_informed(void *data)
{
    return true;
}

static Fleet__SessionOpen *on_session_opening(void *data)
{
    struct host *host = data;
    Fleet__SessionOpen *open = xmalloc(sizeof *open);

    host->openings++;
    fleet__session_open__init(open);
    open->session_id = 1;
    open->reports = xcalloc(host->units, sizeof(Fleet__UnitReport *));
    while (open->n_reports < host->units) {
        Fleet__UnitReport *report = open->reports[open->n_reports++] = NEW0(Fleet__UnitReport);

        fleet__unit_report__init(report);
        report->name = xasprintf("%0247zu.service", open->n_reports);
    }
    return open;
}

static int on_accepted(const Fleet__SessionAccepted *accepted, void *data)
{
    const struct followed_leader leader = {.term = accepted->term, .recoveries = accepted->recoveries};
    struct host *host = data;

    if (host->declines)
        return -EXDEV;
    if (host->directory != NULL)
        followed_leader_write(host->directory, cluster_id, &leader);
    host->followed++;
    return 0;
}

static int on_share(const Fleet__Share *share, void *data)
{
    ((struct host *)data)->shares++;
    return 0;
}

static bool on_heartbeat(uint64_t sequence, void *data)
{
    return ((struct host *)data)->wants_lease;
}

static void on_lease(uint64_t sequence, uint64_t lease_ms, void *data)
{
    ((struct host *)data)->leases++;
}

static void on_other_message(const Fleet__SessionDown *message, void *data)
{
}

static void on_lost(const char *why, void *data)
{
}

static void on_uplink_closed(void *data)
{
    ((struct host *)data)->closed++;
}

static void host_init(struct host *host, struct fixture *f)
{
    static const struct uplink_callbacks callbacks = {.is_informed = is_informed,
                                                      .on_open = on_session_opening,
                                                      .on_accepted = on_accepted,
                                                      .on_share = on_share,
                                                      .on_heartbeat = on_heartbeat,
                                                      .on_lease = on_lease,
                                                      .on_message = on_other_message,
                                                      .on_lost = on_lost};
    struct strlist members = {0};

    *host = (struct host){.f = f};
    host->uplink = uplink_new(&f->loop, f->client, &callbacks, host);
    strlist_add(&members, port_listening(f->server));
    uplink_set_members(host->uplink, &members);
    strlist_done(&members);
}

static void host_done(struct host *host)
{
    uplink_close(host->uplink, on_uplink_closed, host);
    WAIT(host->f, host->closed == 1);
}

static void send_down(struct end *end, const Fleet__SessionDown *message)
{
    uint8_t bytes[512];
    size_t size = fleet__session_down__pack(message, bytes);

    assert_int_equal(conn_send(end->conn, bytes, size), 0);
}

/* The host has called: whoever leads by this term takes it in, and tells it its share in the same breath. */
static struct end *take_in(struct host *host, uint64_t term, uint64_t recoveries)
{
    struct fixture *f = host->f;
    size_t count = f->accepted_count;
    struct end *end = &f->accepted[count > 0 && f->accepted[count - 1].closed == 0 ? count - 1 : count];
    Fleet__SessionAccepted accepted = FLEET__SESSION_ACCEPTED__INIT;
    Fleet__Share share = FLEET__SHARE__INIT;
    Fleet__SessionDown message = FLEET__SESSION_DOWN__INIT;

    WAIT(f, end->messages == 1);
    accepted.term = term;
    accepted.recoveries = recoveries;
    accepted.heartbeat_ms = DEADLINE_MS;
    message.message_case = FLEET__SESSION_DOWN__MESSAGE_ACCEPTED;
    message.accepted = &accepted;
    send_down(end, &message);
    share.version = 1;
    message.message_case = FLEET__SESSION_DOWN__MESSAGE_SHARE;
    message.share = &share;
    send_down(end, &message);
    return end;
}

static void is_followed(struct host *host, uint64_t term, uint64_t recoveries)
{
    unsigned shares = host->shares;
    struct end *end = take_in(host, term, recoveries);

    WAIT(host->f, host->shares == shares + 1);
    assert_true(uplink_is_open(host->uplink));
    conn_close(end->conn, "enough");
    WAIT(host->f, end->closed == 1 && !uplink_is_open(host->uplink));
}

static void is_not_followed(struct host *host, uint64_t term, uint64_t recoveries)
{
    unsigned followed = host->followed, shares = host->shares;
    struct end *end = take_in(host, term, recoveries);

    WAIT(host->f, end->closed == 1);
    assert_int_equal(host->followed, followed);
    assert_int_equal(host->shares, shares);
}

/* It would have the host take up again what it has let go since, and others have. */
static void test_a_deposed_leader_is_not_followed(void **state)
{
    struct host host;

    host_init(&host, *state);
    is_followed(&host, 6, 0);
    is_followed(&host, 8, 0);
    is_not_followed(&host, 6, 0);
    is_not_followed(&host, 7, 0);
    is_followed(&host, 8, 0);
    is_followed(&host, 9, 0);
    host_done(&host);
}

/* fleetd is restarted, and reaches the deposed leader first. That would stop what its successor has started.
 */
static void test_a_restarted_fleetd_does_not_follow_it_either(void **state)
{
    char directory[] = "/tmp/test-uplink-XXXXXX";
    _cleanup_(freep) char *note = NULL;
    struct followed_leader leader = {0};
    struct host host;

    assert_non_null(mkdtemp(directory));
    note = xasprintf("%s/leader", directory);
    assert_false(followed_leader_read(directory, cluster_id, &leader));
    host_init(&host, *state);
    host.directory = directory;
    is_followed(&host, 8, 1);
    host_done(&host);

    assert_false(followed_leader_read(directory, other_id, &leader));
    assert_true(followed_leader_read(directory, cluster_id, &leader));
    host_init(&host, *state);
    uplink_set_followed(host.uplink, &leader);
    is_not_followed(&host, 7, 1);
    is_followed(&host, 8, 1);
    host_done(&host);
    assert_int_equal(unlink(note), 0);
    assert_int_equal(rmdir(directory), 0);
}

static void test_terms_begin_anew_with_a_recovery(void **state)
{
    struct host host;

    host_init(&host, *state);
    is_followed(&host, 8, 0);
    host.declines = true; /* Another history: its terms say nothing. */
    is_not_followed(&host, 9, 1);
    is_not_followed(&host, 9, 0);
    host.declines = false;
    is_followed(&host, 8, 0);
    is_followed(&host, 2, 1);
    is_not_followed(&host, 1, 1);
    host_done(&host);
}

/* Else "this host does not lead" would be about the one that a person asks. */
static void test_who_does_not_lead_is_named(void **state)
{
    struct fixture *f = *state;
    _cleanup_(freep) char *want = NULL;
    struct host host;

    f->refuse = "this host does not lead";
    host_init(&host, f);
    want = xasprintf("%s: refused: this host does not lead", port_listening(f->server));
    WAIT(f, strstr(uplink_trouble(host.uplink), "lead") != NULL &&
                strcmp(uplink_trouble(host.uplink), "looking for the leader") != 0);
    assert_string_equal(uplink_trouble(host.uplink), want);
    host_done(&host);
}

/* Each is a SessionDown with one kind of message, whose content is cut off. */
static const uint8_t damaged_records[] = {0xca, 0x07, 1, 0x0a}, damaged_share[] = {0x1a, 1, 0x1a};

static void test_damaged_records_do_not_end_the_session(void **state)
{
    Fleet__SessionDown message = FLEET__SESSION_DOWN__INIT;
    Fleet__Share share = FLEET__SHARE__INIT;
    struct host host;
    struct end *end;

    host_init(&host, *state);
    end = take_in(&host, 1, 0);
    assert_int_equal(conn_send(end->conn, damaged_records, sizeof damaged_records), 0);
    message.message_case = FLEET__SESSION_DOWN__MESSAGE_SHARE;
    message.share = &share;
    send_down(end, &message);
    WAIT(host.f, host.shares == 2 && end->messages == 2); /* The leader is told. */
    assert_true(uplink_is_open(host.uplink));
    host_done(&host);
}

static void test_the_pause_grows_while_messages_do_not_decode(void **state)
{
    struct fixture *f = *state;
    struct host host;

    host_init(&host, f);
    for (unsigned i = 0; i < 2; i++) {
        struct end *end = take_in(&host, 1, 0);
        const uint64_t begin = uv_now(&f->loop);

        assert_int_equal(conn_send(end->conn, damaged_share, sizeof damaged_share), 0);
        WAIT(f, f->accepted_count == i + 2 && end->closed == 1);
        assert_int_equal(end->messages, 2);
        assert_true(uv_now(&f->loop) - begin >= 250u << i);
    }
    host_done(&host);
}

static void test_an_opening_may_exceed_a_frame(void **state)
{
    struct fixture *f = *state;
    struct host host;

    host_init(&host, f);
    host.units = 9 * REPORT_PIECE_BYTES / 2 / 256;
    WAIT(f, f->accepted[0].messages == 5 + 1 || f->accepted[0].closed);
    assert_int_equal(f->accepted[0].closed, 0);
    assert_true(f->accepted[0].bytes > FRAME_MAX);
    host_done(&host);
}

/* The leader may have made the host a voter again since its last answer. */
static void test_only_answers_prolong_the_request_to_discard(void **state)
{
    Fleet__SessionDown answer = FLEET__SESSION_DOWN__INIT, other = FLEET__SESSION_DOWN__INIT;
    Fleet__Heartbeat heartbeat = FLEET__HEARTBEAT__INIT;
    Fleet__Share share = FLEET__SHARE__INIT;
    struct fixture *f = *state;
    struct host host;
    struct end *end;
    uint64_t asked_ms;

    answer.message_case = FLEET__SESSION_DOWN__MESSAGE_HEARTBEAT;
    answer.heartbeat = &heartbeat;
    other.message_case = FLEET__SESSION_DOWN__MESSAGE_SHARE;
    other.share = &share;
    host_init(&host, f);
    end = take_in(&host, 1, 0);
    heartbeat.discard_log = true;
    heartbeat.version = 1;
    send_down(end, &answer);
    WAIT(f, uplink_version(host.uplink) == 1);
    asked_ms = uv_now(&f->loop);
    while (uv_now(&f->loop) == asked_ms)
        uv_update_time(&f->loop);
    send_down(end, &other);
    WAIT(f, host.shares == 2);
    assert_int_equal(uplink_discard_asked_ms(host.uplink), 0);
    send_down(end, &answer);
    WAIT(f, uplink_discard_asked_ms(host.uplink) > 0);
    heartbeat.discard_log = false;
    send_down(end, &answer);
    WAIT(f, uplink_discard_asked_ms(host.uplink) == 0);
    assert_true(uplink_is_open(host.uplink));
    host_done(&host);
}

static void test_the_latest_answer_allows_a_stop(void **state)
{
    Fleet__Heartbeat heartbeat = FLEET__HEARTBEAT__INIT;
    Fleet__SessionDown answer = FLEET__SESSION_DOWN__INIT;
    struct fixture *f = *state;
    struct host host;
    struct end *end;

    answer.message_case = FLEET__SESSION_DOWN__MESSAGE_HEARTBEAT;
    answer.heartbeat = &heartbeat;
    host_init(&host, f);
    end = take_in(&host, 1, 0);
    for (heartbeat.version = 1; heartbeat.version <= 3; heartbeat.version++) {
        heartbeat.stop = heartbeat.version != 2;
        send_down(end, &answer);
        WAIT(f, uplink_version(host.uplink) == heartbeat.version);
        assert_int_equal(uplink_may_stop(host.uplink), heartbeat.stop);
    }
    host_done(&host);
}

/* ---- spare connections ---- */

#define VOTER_IP "127.0.7.1" /* Other programs occupy thousands of ports of 127.0.0.2. */

/* The next call that opens a session. On a slow machine, the host may give up a call before that. */
static struct end *await_opening(struct fixture *f)
{
    const size_t count = f->accepted_count;

    WAIT(f, f->accepted_count > count && f->accepted[f->accepted_count - 1].messages == 1);
    return &f->accepted[f->accepted_count - 1];
}

/* The host gets a session in term 5 of a large cluster. The server also plays the other voter, under a second
 * address. Returns its end of the spare connection, which follows that of the session. */
static struct end *connect_spare(struct host *host, struct fixture *f, bool voter_proves)
{
    _cleanup_(freep) char *voter = xasprintf(VOTER_IP ":%u", server_port(f));
    struct port_identity identity = identity_of(1);
    Fleet__SessionAccepted accepted = FLEET__SESSION_ACCEPTED__INIT;
    Fleet__Heartbeat heartbeat = FLEET__HEARTBEAT__INIT;
    struct end *session, *spare;

    identity.level = FEATURE_LEVEL;
    port_set_identity(f->server, &identity);
    assert_int_equal(port_listen(f->server, voter, NULL), 0);
    f->server_proves = true;
    host_init(host, f);
    session = await_opening(f);
    spare = session + 1;
    f->server_proves = voter_proves;
    accepted.term = 5;
    accepted.heartbeat_ms = MIN(patient_ms(400), 1500); /* An invitation must last for several heartbeats. */
    accepted.members = &voter;
    accepted.n_members = 1;
    send_down(session, SESSION_DOWN(ACCEPTED, .accepted = &accepted));
    heartbeat.reconnect_ms = 101;
    send_down(session, SESSION_DOWN(HEARTBEAT, .heartbeat = &heartbeat));
    session->echo = true; /* A heartbeat has the same encoding in both directions. */
    WAIT(f, uplink_spare_count(host->uplink) == 1 || spare->closed);
    return spare;
}

static void invite_to_wait(struct end *spare, uint64_t term)
{
    Fleet__Invitation invitation = FLEET__INVITATION__INIT;

    invitation.term = term;
    send_down(spare, SESSION_DOWN(INVITATION, .invitation = &invitation));
}

static void invite(struct end *spare, uint64_t term)
{
    Fleet__Proceed proceed = FLEET__PROCEED__INIT;

    invite_to_wait(spare, term);
    send_down(spare, SESSION_DOWN(PROCEED, .proceed = &proceed));
}

static void assert_unused(struct host *host, struct end *spare)
{
    WAIT(host->f, spare->closed);
    assert_int_equal(spare->messages, 0);
    assert_true(uplink_is_open(host->uplink));
    host_done(host);
}

static void test_a_later_leader_takes_over_on_a_spare_connection(void **state)
{
    struct fixture *f = *state;
    struct host host;
    struct end *spare = connect_spare(&host, f, true);

    assert_int_equal(conn_rank(spare->conn), CONN_RANK_SPARE);
    invite(spare, 6);
    assert_ptr_equal(take_in(&host, 6, 0), spare);
    WAIT(f, host.followed == 2 && spare[-1].closed);
    assert_ptr_equal(&f->accepted[f->accepted_count - 1], spare);
    host_done(&host);
}

static void test_a_host_awaits_its_invitation_after_a_silent_leader(void **state)
{
    struct fixture *f = *state;
    _cleanup_(freep) char *voter = xasprintf(VOTER_IP ":%u", server_port(f));
    Fleet__Heartbeat heartbeat = FLEET__HEARTBEAT__INIT;
    struct host host;
    struct end *spare = connect_spare(&host, f, true);
    uint64_t left_ms;

    uplink_set_members(host.uplink, &(struct strlist){.items = &voter, .count = 1});
    spare[-1].echo = false;
    heartbeat.reconnect_ms = 5000;
    send_down(spare - 1, SESSION_DOWN(HEARTBEAT, .heartbeat = &heartbeat));
    WAIT(f, spare[-1].closed);
    left_ms = uv_now(&f->loop);
    WAIT(f, uv_now(&f->loop) > left_ms + 500);
    assert_ptr_equal(&f->accepted[f->accepted_count - 1], spare);
    invite(spare, 6);
    assert_ptr_equal(take_in(&host, 6, 0), spare);
    host_done(&host);
}

static void test_an_invitation_needs_a_later_term(void **state)
{
    struct host host;
    struct end *spare = connect_spare(&host, *state, true);

    invite(spare, 5);
    assert_unused(&host, spare);
}

static void test_a_spare_connection_needs_a_proof(void **state)
{
    struct host host;

    assert_unused(&host, connect_spare(&host, *state, false));
}

static void test_a_spare_connection_ends_with_the_credentials(void **state)
{
    struct host host;
    struct end *spare = connect_spare(&host, *state, true);

    secure_port(host.f->client, CLUSTER_ROTATED, 2);
    invite(spare, 6);
    assert_unused(&host, spare);
}

static void test_a_spare_connection_stays_until_it_is_replaced(void **state)
{
    struct fixture *f = *state;
    struct host host;
    struct end *spare = connect_spare(&host, f, true);

    f->server_omits_proofs = 1;
    secure_port(f->client, CLUSTER_OURS, 2);
    WAIT(f, spare[1].closed);
    assert_false(spare->closed);
    WAIT(f, spare->closed);
    assert_int_equal(uplink_spare_count(host.uplink), 1);
    invite(spare + 2, 6);
    assert_ptr_equal(take_in(&host, 6, 0), spare + 2);
    host_done(&host);
}

static void test_a_spare_connection_ends_with_the_membership(void **state)
{
    Fleet__Members none = FLEET__MEMBERS__INIT;
    struct host host;
    struct end *spare = connect_spare(&host, *state, true);

    send_down(spare - 1, SESSION_DOWN(MEMBERS, .members = &none));
    assert_unused(&host, spare);
}

static void test_an_invited_host_asks_for_its_lease_until_its_session_opens(void **state)
{
    struct fixture *f = *state;
    Fleet__Heartbeat grant = FLEET__HEARTBEAT__INIT;
    struct host host;
    struct end *spare = connect_spare(&host, f, true);
    unsigned before;

    host.wants_lease = true;
    invite_to_wait(spare, 6);
    WAIT(f, spare->messages >= 2);
    grant.lease_ms = 9000;
    send_down(spare, SESSION_DOWN(HEARTBEAT, .heartbeat = &grant));
    WAIT(f, host.leases == 1);
    assert_int_equal(host.openings, 1);
    uplink_hurry(host.uplink);
    WAIT(f, host.openings == 2);
    before = spare->messages;
    WAIT(f, spare->messages >= before + 4);
    assert_true(uplink_is_opening(host.uplink));
    host_done(&host);
}

/* Accepts the session, ends it after a heartbeat, and returns the host's next opening. */
static struct end *reopen_with_lease(struct fixture *f, struct end *session, uint64_t ttl_ms)
{
    Fleet__SessionAccepted accepted = FLEET__SESSION_ACCEPTED__INIT;

    accepted.heartbeat_ms = patient_ms(400);
    accepted.ttl_ms = ttl_ms;
    send_down(session, SESSION_DOWN(ACCEPTED, .accepted = &accepted));
    WAIT(f, session->messages >= 2);
    conn_close(session->conn, "test");
    return await_opening(f);
}

static void test_a_host_is_urgent_only_until_its_lease_has_expired(void **state)
{
    struct fixture *f = *state;
    struct host host;
    struct end *session;

    f->server_proves = true;
    host_init(&host, f);
    host.wants_lease = true;
    session = reopen_with_lease(f, await_opening(f), DEADLINE_MS);
    assert_int_equal(conn_rank(session->conn), CONN_RANK_URGENT);
    reopen_with_lease(f, session, 2900);
    session = await_opening(f); /* The last one times out after the lease. */
    assert_int_equal(conn_rank(session->conn), CONN_RANK_ORDINARY);
    host_done(&host);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_deposed_leader_is_not_followed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_restarted_fleetd_does_not_follow_it_either, setup, teardown),
        cmocka_unit_test_setup_teardown(test_terms_begin_anew_with_a_recovery, setup, teardown),
        cmocka_unit_test_setup_teardown(test_an_opening_may_exceed_a_frame, setup, teardown),
        cmocka_unit_test_setup_teardown(test_who_does_not_lead_is_named, setup, teardown),
        cmocka_unit_test_setup_teardown(test_damaged_records_do_not_end_the_session, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_pause_grows_while_messages_do_not_decode, setup, teardown),
        cmocka_unit_test_setup_teardown(test_only_answers_prolong_the_request_to_discard, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_latest_answer_allows_a_stop, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_later_leader_takes_over_on_a_spare_connection, setup_secure,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_host_awaits_its_invitation_after_a_silent_leader, setup_secure,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_an_invitation_needs_a_later_term, setup_secure, teardown),
        cmocka_unit_test_setup_teardown(test_a_spare_connection_stays_until_it_is_replaced, setup_secure,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_spare_connection_needs_a_proof, setup_secure, teardown),
        cmocka_unit_test_setup_teardown(test_a_spare_connection_ends_with_the_credentials, setup_secure,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_spare_connection_ends_with_the_membership, setup_secure,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_an_invited_host_asks_for_its_lease_until_its_session_opens,
                                        setup_secure, teardown),
        cmocka_unit_test_setup_teardown(test_a_host_is_urgent_only_until_its_lease_has_expired, setup_secure,
                                        teardown),
    };
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);

    port_world_done();
    return failed;
}
