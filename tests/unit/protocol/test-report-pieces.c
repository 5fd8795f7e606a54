/* SPDX-License-Identifier: Apache-2.0 */
/* A host's reports decode, however many and long they are. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/decode.h"
#include "protocol/report_pieces.h"

static char *text_new(size_t size)
{
    return memset(xcalloc(size + 1, 1), 'x', size);
}

static Fleet__UnitReport **reports_new(size_t count, size_t name_size, size_t error_size)
{
    Fleet__UnitReport **reports = xcalloc(count, sizeof(Fleet__UnitReport *));

    for (size_t i = 0; i < count; i++) {
        reports[i] = NEW0(Fleet__UnitReport);
        fleet__unit_report__init(reports[i]);
        reports[i]->name = text_new(name_size);
        reports[i]->error = text_new(error_size);
        reports[i]->generation = i;
    }
    return reports;
}

static void reports_free(Fleet__UnitReport **reports, size_t count)
{
    for (size_t i = 0; i < count; i++)
        fleet__unit_report__free_unpacked(reports[i], NULL);
    free(reports);
}

/* 'data' counts the reports. */
static bool receive(const Fleet__SessionUp *piece, void *data)
{
    const size_t size = fleet__session_up__get_packed_size(piece);
    _cleanup_(freep) uint8_t *bytes = xmalloc(size);
    Fleet__SessionUp *message =
        decode(&fleet__session_up__descriptor, bytes, fleet__session_up__pack(piece, bytes));
    size_t *received = data;

    assert_true(size <= FRAME_MAX);
    assert_non_null(message);
    for (size_t i = 0; i < message->reports->n_reports; i++)
        assert_int_equal(message->reports->reports[i]->generation, (*received)++);
    decode_free(message);
    return true;
}

static void test_every_piece_decodes(void **state)
{
    static const size_t cases[][3] = {{1, 9, 2 * (size_t)FRAME_MAX},
                                      {UNITS_PER_MESSAGE_MAX, 256, 200},
                                      {3 * (size_t)UNITS_PER_MESSAGE_MAX, 9, 0}};

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const size_t count = cases[i][0];
        Fleet__UnitReport **reports = reports_new(count, cases[i][1], cases[i][2]);
        size_t received = 0;

        reports_cut_texts(reports, count);
        assert_true(reports_send_pieces(reports, count, receive, &received));
        assert_int_equal(received, count);
        reports_free(reports, count);
    }
}

/* So a leader of version 2.6.0 accepts the session, too. */
static void test_long_errors_fit_into_one_frame(void **state)
{
    enum { COUNT = 2000 };
    Fleet__SessionOpen open = FLEET__SESSION_OPEN__INIT;

    open.reports = reports_new(COUNT, 256, 4096);
    open.n_reports = COUNT;
    reports_cut_texts(open.reports, 300);
    assert_int_equal(strlen(open.reports[0]->error), 4096);
    reports_cut_texts(open.reports, COUNT);
    assert_true(fleet__session_open__get_packed_size(&open) < FRAME_MAX);
    reports_free(open.reports, COUNT);
}

static void test_the_leader_keeps_a_bounded_opening(void **state)
{
    static const size_t cases[][2] = {{0, OPENING_ELEMENTS_MAX}, {FRAME_MAX - 100, 3}};

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        Fleet__UnitReport **reports = reports_new(1, 9, cases[i][0]);
        struct opening_reports opening = {0};

        for (size_t j = 0; j < cases[i][1]; j++)
            assert_true(opening_reports_add(&opening, reports, 1));
        assert_false(opening_reports_add(&opening, reports, 1));
        opening_reports_done(&opening);
        reports_free(reports, 1);
    }
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_piece_decodes),
        cmocka_unit_test(test_long_errors_fit_into_one_frame),
        cmocka_unit_test(test_the_leader_keeps_a_bounded_opening),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
