/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's questions to hosts: each ends once, one way or another. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/leader/sessions/host_queries.h"
#include "protocol/limits.h"

struct session {
    bool closed;
    unsigned requests, cancels;
    uint64_t cancelled; /* The last one. */
};

struct answer {
    unsigned count;
    char json[32], why[128];
    struct host_queries *host_queries; /* Cancels 'other' when it comes. */
    uint64_t other;
};

static bool on_send(void *data, const Fleet__SessionDown *message)
{
    struct session *session = data;

    if (session->closed)
        return false;
    if (message->message_case == FLEET__SESSION_DOWN__MESSAGE_HOST_CANCEL) {
        session->cancels++;
        session->cancelled = message->host_cancel->id;
    } else {
        assert_int_equal(message->message_case, FLEET__SESSION_DOWN__MESSAGE_HOST_REQUEST);
        session->requests++;
    }
    return true;
}

static void on_done(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct answer *answer = data;

    answer->count++;
    if (reply != NULL)
        snprintf(answer->json, sizeof answer->json, "%.*s", (int)reply->json.len, (char *)reply->json.data);
    else
        snprintf(answer->why, sizeof answer->why, "%s", why);
    if (answer->other != 0)
        host_queries_cancel(answer->host_queries, answer->other);
}

static uint64_t ask(struct host_queries *host_queries, struct session *session, struct answer *answer)
{
    Fleet__HostRequest request = FLEET__HOST_REQUEST__INIT;

    request.unit = (char *)"a.service";
    return host_queries_begin(host_queries, session, &request, 1000, 5000, on_done, answer, NULL);
}

static void reply(struct host_queries *host_queries, struct session *session, uint64_t id, const char *json,
                  const char *error)
{
    Fleet__HostReply message = FLEET__HOST_REPLY__INIT;

    message.id = id;
    message.json = (ProtobufCBinaryData){.len = strlen(json), .data = (uint8_t *)json};
    message.error = (char *)error;
    host_queries_reply(host_queries, session, &message);
}

static void test_answers(void **state)
{
    struct host_queries *host_queries = host_queries_new(on_send);
    struct session a = {0}, b = {0};
    struct answer first = {0}, second = {0};
    uint64_t id_a = ask(host_queries, &a, &first), id_b = ask(host_queries, &b, &second);

    assert_true(id_a != 0 && id_b != 0 && id_a != id_b);
    assert_int_equal(a.requests + b.requests, 2);
    reply(host_queries, &b, id_a, "{}", ""); /* Not its question. */
    reply(host_queries, &a, 99, "{}", "");
    assert_int_equal(first.count, 0);
    reply(host_queries, &a, id_a, "{\"a\":1}", "");
    assert_string_equal(first.json, "{\"a\":1}");
    reply(host_queries, &b, id_b, "", "no journal");
    assert_string_equal(second.why, "no journal");
    reply(host_queries, &a, id_a, "{}", ""); /* Twice. */
    assert_int_equal(first.count, 1);
    assert_int_equal(second.count, 1);
    host_queries_free(host_queries);
}

static void test_an_oversized_answer_reaches_no_parser(void **state)
{
    struct host_queries *host_queries = host_queries_new(on_send);
    char *json = xasprintf("[%*s]", UNIT_ANSWER_MAX - 1, "");
    struct session session = {0};
    struct answer answer = {0};

    reply(host_queries, &session, ask(host_queries, &session, &answer), json, "");
    assert_string_equal(answer.why, "its response is larger than the limit of 256 KiB");
    free(json);
    host_queries_free(host_queries);
}

static void test_the_refusal_of_a_change_is_not_silence(void **state)
{
    static const Fleet__HostQuestion changes[] = {FLEET__HOST_QUESTION__HOST_QUESTION_REBOOT,
                                                  FLEET__HOST_QUESTION__HOST_QUESTION_CLEAN};
    struct host_queries *host_queries = host_queries_new(on_send);

    for (size_t i = 0; i < ARRAY_SIZE(changes); i++) {
        Fleet__HostRequest request = FLEET__HOST_REQUEST__INIT;
        struct session session = {0};
        struct answer answer = {0};

        request.question = changes[i];
        reply(host_queries, &session,
              host_queries_begin(host_queries, &session, &request, 1000, 5000, on_done, &answer, NULL), "",
              "no");
        assert_int_equal(answer.count, 1);
        assert_string_equal(answer.why, "");
    }
    host_queries_free(host_queries);
}

static void test_ends_without_an_answer(void **state)
{
    struct host_queries *host_queries = host_queries_new(on_send);
    struct session a = {0}, b = {0};
    struct answer late = {0}, ended = {0}, cancelled = {0};
    uint64_t id;

    ask(host_queries, &a, &late);
    host_queries_tick(host_queries, 5999);
    assert_int_equal(late.count, 0);
    host_queries_tick(host_queries, 6000);
    assert_string_equal(late.why, "it did not respond within 5 s");
    assert_int_equal(a.cancels, 1);

    id = ask(host_queries, &a, &cancelled);
    host_queries_cancel(host_queries, id);
    assert_int_equal(a.cancelled, id);
    reply(host_queries, &a, id, "{}", "");
    assert_int_equal(cancelled.count, 0);

    ask(host_queries, &b, &ended);
    host_queries_session_ended(host_queries, &a);
    assert_int_equal(ended.count, 0);
    host_queries_session_ended(host_queries, &b);
    assert_string_equal(ended.why, "its session has just ended");
    host_queries_free(host_queries);
}

/* Whoever hears of one end may cancel others, also those that would be next. */
static void test_cancels_from_inside(void **state)
{
    struct host_queries *host_queries = host_queries_new(on_send);
    struct session a = {0};
    struct answer first = {.host_queries = host_queries}, second = {0}, third = {0};

    ask(host_queries, &a, &first);
    first.other = ask(host_queries, &a, &second);
    ask(host_queries, &a, &third);
    a.closed = true;
    host_queries_session_ended(host_queries, &a);
    assert_int_equal(first.count, 1);
    assert_int_equal(second.count, 0);
    assert_int_equal(third.count, 1);

    a.closed = false;
    first.other = 0;
    ask(host_queries, &a, &first);
    first.other = ask(host_queries, &a, &second);
    host_queries_tick(host_queries, 100000);
    assert_int_equal(first.count, 2);
    assert_int_equal(second.count, 0);
    host_queries_free(host_queries);
}

static void test_limits(void **state)
{
    struct host_queries *host_queries = host_queries_new(on_send);
    struct session a = {0}, b = {.closed = true};
    struct answer answers[HOST_QUESTIONS_MAX + 1] = {0};
    Fleet__HostRequest request = FLEET__HOST_REQUEST__INIT;
    struct err err = {0};

    for (size_t i = 0; i < HOST_QUESTIONS_MAX; i++)
        assert_true(ask(host_queries, &a, &answers[i]) != 0);
    assert_int_equal(host_queries_begin(host_queries, &a, &request, 0, 1, on_done, &answers[0], &err), 0);
    assert_true(str_has_prefix(err.text, "it is already handling 40 queries"));
    err = (struct err){0};
    assert_int_equal(host_queries_begin(host_queries, &b, &request, 0, 1, on_done, &answers[0], &err), 0);
    assert_string_equal(err.text, "its session has just ended");
    host_queries_session_ended(host_queries, &a);
    for (size_t i = 0; i < HOST_QUESTIONS_MAX; i++)
        assert_int_equal(answers[i].count, 1);
    host_queries_free(host_queries);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_answers),
        cmocka_unit_test(test_an_oversized_answer_reaches_no_parser),
        cmocka_unit_test(test_the_refusal_of_a_change_is_not_silence),
        cmocka_unit_test(test_ends_without_an_answer),
        cmocka_unit_test(test_cancels_from_inside),
        cmocka_unit_test(test_limits),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
