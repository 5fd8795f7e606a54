/* SPDX-License-Identifier: Apache-2.0 */
/* Lists of names and of service records travel in pieces that older versions can decode, too. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/limits.h"
#include "protocol/record_queue.h"
#include "protocol/watch.h"
#include "tests/unit/support/decode-cost.h"

/* Version 2.6.0 gives each message 64 KiB, and 16 bytes for each of its own. */
static void assert_old_version_decodes(const ProtobufCMessageDescriptor *type, const void *bytes, size_t size)
{
    const struct decode_cost cost = decode_measure(type, bytes, size);

    assert_true(cost.decoded);
    assert_true(cost.allocated + 1024 <= 65536 + (uint64_t)16 * size); /* A session adds one more message. */
}

static void test_valid_names(void **state)
{
    static const char *const valid[] = {"web", "a", "my_db-2", "node1.machine", "10.96.0.7", "fd00::7"};
    static const char *const invalid[] = {"",    "Web",      "web.service", "web@1",       "*",
                                          "a b", ".machine", "10.96.0",     "a\n.machine", "example.com"};

    for (size_t i = 0; i < ARRAY_SIZE(valid); i++)
        assert_true(watch_name_is_valid(valid[i]));
    for (size_t i = 0; i < ARRAY_SIZE(invalid); i++)
        assert_false(watch_name_is_valid(invalid[i]));
}

struct received {
    size_t pieces, added, removed;
};

static void receive(Fleet__WatchServices *piece, void *data)
{
    _cleanup_(freep) uint8_t *bytes = xmalloc(fleet__watch_services__get_packed_size(piece));
    struct received *received = data;

    assert_true(piece->forwards);
    assert_true(piece->n_added + piece->n_removed <= WATCH_PIECE_NAMES);
    assert_true(piece->n_removed == 0 || received->added == 0);
    assert_old_version_decodes(piece->base.descriptor, bytes, fleet__watch_services__pack(piece, bytes));
    received->pieces++;
    received->added += piece->n_added;
    received->removed += piece->n_removed;
}

static void test_names_are_sent_in_pieces(void **state)
{
    static const size_t counts[] = {0, 1, WATCH_PIECE_NAMES, WATCH_PIECE_NAMES + 1, SERVICES_WATCHED_MAX};
    static char *names[SERVICES_WATCHED_MAX];
    Fleet__WatchServices message = FLEET__WATCH_SERVICES__INIT;

    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        names[i] = (char *)"a";
    message.added = message.removed = names;
    message.forwards = true;
    for (size_t i = 0; i < ARRAY_SIZE(counts) * ARRAY_SIZE(counts); i++) {
        struct received received = {0};

        message.n_added = counts[i / ARRAY_SIZE(counts)];
        message.n_removed = counts[i % ARRAY_SIZE(counts)];
        watch_send_pieces(&message, receive, &received);
        assert_true(received.pieces > 0);
        assert_int_equal(received.added, message.n_added);
        assert_int_equal(received.removed, message.n_removed);
    }
}

static void add(struct record_queue *queue, const char *name, bool exists, const char *domain)
{
    Fleet__ServiceRecord record = FLEET__SERVICE_RECORD__INIT, *pointer = &record;
    Fleet__ServiceRecords message = FLEET__SERVICE_RECORDS__INIT;
    uint8_t bytes[256];

    record.name = (char *)name;
    record.exists = exists;
    message.records = &pointer;
    message.n_records = 1;
    message.domain = (char *)domain;
    record_queue_add(queue, bytes, fleet__service_records__pack(&message, bytes));
}

/* NULL: the queue is empty. */
static Fleet__ServiceRecords *take(struct record_queue *queue)
{
    _cleanup_(strbuf_done) struct strbuf piece = {0};

    if (!record_queue_take(queue, &piece))
        return NULL;
    assert_old_version_decodes(&fleet__service_records__descriptor, piece.text, piece.size);
    return decode(&fleet__service_records__descriptor, (const uint8_t *)piece.text, piece.size);
}

static void test_records_are_sent_in_pieces(void **state)
{
    struct record_queue queue = {0};
    Fleet__ServiceRecords *piece;
    size_t count = 0;
    char name[16];

    for (unsigned i = 0; i < SERVICES_WATCHED_MAX; i++) {
        snprintf(name, sizeof name, "%x", i);
        add(&queue, name, false, "");
    }
    while ((piece = take(&queue)) != NULL) {
        for (size_t i = 0; i < piece->n_records; i++)
            assert_int_equal(strtoul(piece->records[i]->name, NULL, 16), count++);
        decode_free(piece);
    }
    assert_int_equal(count, SERVICES_WATCHED_MAX);
    assert_int_equal(queue.size, 0);
}

static void test_only_the_latest_record_waits(void **state)
{
    struct record_queue queue = {0};
    Fleet__ServiceRecords *piece;

    add(&queue, "web", false, "old.example");
    add(&queue, "db", true, "new.example");
    add(&queue, "gone", true, "");
    add(&queue, "web", true, "");
    record_queue_forget(&queue, "gone");
    piece = take(&queue);
    assert_string_equal(piece->domain, "new.example");
    assert_int_equal(piece->n_records, 2);
    assert_string_equal(piece->records[1]->name, "web");
    assert_true(piece->records[1]->exists);
    decode_free(piece);
    assert_null(take(&queue));
    add(&queue, "web", true, "new.example");
    record_queue_done(&queue);
    assert_null(take(&queue));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_valid_names),
        cmocka_unit_test(test_names_are_sent_in_pieces),
        cmocka_unit_test(test_records_are_sent_in_pieces),
        cmocka_unit_test(test_only_the_latest_record_waits),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
