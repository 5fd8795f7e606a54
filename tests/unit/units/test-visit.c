/* SPDX-License-Identifier: Apache-2.0 */
/* The requests for a published URL: where redirects lead, and what a response means at which time. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/health/visit.h"
#include "units/requirements.h"

#define UNIT                                                                                        \
    "[Service]\nExecStart=/bin/web\n[X-Fleet]\nAnnounce=http:80 api:81\n"                           \
    "Publish=https://shop.test/app\nPublish=https://shop.test\nPublish=https://shop.test/api api\n" \
    "Publish=http://plain.test/docs\nPublish=https://*.shop.test\nPublishRedirect=www\n"            \
    "PublishPassword=/admin staff\n"

static void begin(struct visit *visit, size_t route)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(requirements_freep) struct requirements *requirements = NULL;

    assert_int_equal(unit_file_parse(UNIT, strlen(UNIT), &file, NULL), 0);
    requirements = requirements_new(file, "web.service");
    *visit = (struct visit){.forwarded_for = "127.0.0.9"};
    visit_add_unit(visit, requirements);
    assert_int_equal(visit->route_count, 5);
    strlist_take(&visit->foreign, visit_place("shop.test", "/auth"));
    visit_begin(visit, route);
}

static enum visit_step redirect(struct visit *visit, const char *location, const char *headers)
{
    _cleanup_(freep) char *text =
        xasprintf("HTTP/1.1 302 Found\r\n%sLocation: %s\r\n\r\n", headers, location);

    return visit_read(visit, text);
}

static bool request_has(const struct visit *visit, const char *part)
{
    _cleanup_(freep) char *text = visit_request(visit);

    return strstr(text, part) != NULL;
}

static void test_a_redirect_stays_within_the_site(void **state)
{
    static const struct {
        const char *location;
        const char *next; /* "PORT NAME TARGET"; NULL: the visit ends. */
    } rows[] = {
        {"/login?next=/app#top", "80 shop.test /login?next=/app"},
        {"login", "80 shop.test /login"},
        {"./a/../b/.", "80 shop.test /b/"},
        {"/../../x?a=/../b", "80 shop.test /x?a=/../b"},
        {"?page=2", "80 shop.test /app?page=2"},
        {"/api/v1", "81 shop.test /api/v1"},
        {"/apis", "80 shop.test /apis"},
        {"HTTPS://Shop.Test:443", "80 shop.test /"},
        {"http://shop.test/x", "80 shop.test /x"},
        {"//shop.test?a", "80 shop.test /?a"},
        {"http://plain.test/docs/1", "80 plain.test /docs/1"},
        {"https://fleet-probe.shop.test/x", "80 fleet-probe.shop.test /x"},
        {"https://plain.test/docs", NULL},
        {"http://plain.test/", NULL},
        {"http://plain.test/docs/../x", NULL},
        {"https://www.shop.test/", NULL},
        {"https://other.test/", NULL},
        {"https://shop.test:8443/", NULL},
        {"https://shop.test.other.test/", NULL},
        {"https://shop.test@other.test/", NULL},
        {"//other.test/", NULL},
        {"/\\other.test/", NULL},
        {"ftp://shop.test/", NULL},
        {"mailto:ann@shop.test", NULL},
        {"/auth/login", NULL},
        {"/x/../auth", NULL},
        {"/a b", NULL},
        {"/a\x7f", NULL},
        {"", NULL},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(visit_done) struct visit visit = {0};
        _cleanup_(freep) char *next = NULL;

        begin(&visit, 0);
        if (redirect(&visit, rows[i].location, "") == VISIT_FOLLOWS)
            next = xasprintf("%u %s %s", visit.route->port, visit.route->name, visit.target);
        if (!streq(next ?: "nowhere", rows[i].next ?: "nowhere"))
            fail_msg("%s leads to %s", rows[i].location, next ?: "nowhere");
        assert_int_equal(visit.status, 302);
    }
}

static void test_endless_redirects_are_a_loop(void **state)
{
    _cleanup_(visit_done) struct visit visit = {0};

    begin(&visit, 1);
    for (unsigned i = 0; i < VISIT_REDIRECTS_MAX; i++)
        assert_int_equal(redirect(&visit, "/", ""), VISIT_FOLLOWS);
    assert_int_equal(redirect(&visit, "/", ""), VISIT_ENDS);
    assert_int_equal(visit.status, URL_STATUS_LOOP);
}

static void test_a_request_has_the_headers_of_the_proxy(void **state)
{
    _cleanup_(visit_done) struct visit visit = {0};

    begin(&visit, 1);
    assert_true(request_has(&visit, "GET / HTTP/1.1\r\nHost: shop.test\r\n"));
    assert_true(request_has(&visit, "X-Forwarded-Proto: https\r\nX-Forwarded-Host: shop.test\r\n"));
    redirect(&visit, "/admin/users", "Set-Cookie: a=1; Secure\r\nset-cookie: b=2\r\n");
    assert_true(request_has(&visit, "Cookie: b=2; a=1\r\n"));
    assert_false(request_has(&visit, "X-Forwarded-User"));
    redirect(&visit, "/", "Set-Cookie: a=3\r\nSet-Cookie: c=\x01\r\n");
    assert_true(request_has(&visit, "Cookie: a=3; b=2\r\n"));
    visit.forwarded_for = NULL;
    assert_false(request_has(&visit, "X-"));
}

static void test_responses(void **state)
{
    static const struct {
        const char *text;
        enum visit_step step;
        unsigned status;
    } rows[] = {
        {"HTTP/1.1 20", VISIT_READS, URL_STATUS_CLOSED},
        {"HTTP/1.1 200 OK\r\n", VISIT_ENDS, 200},
        {"HTTP/1.1 103 Early Hints\r\n\r\n", VISIT_READS, URL_STATUS_CLOSED},
        {"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 500 X\r\n", VISIT_ENDS, 500},
        {"SSH-2.0\r\n", VISIT_ENDS, URL_STATUS_CLOSED},
        {"HTTP/1.1 302 X\r\nLocation: /", VISIT_READS, 302},
        {"HTTP/1.1 302 X\nLocation: /\n\n", VISIT_FOLLOWS, 302},
        {"HTTP/1.1 302 X\r\n\r\nLocation: /\r\n\r\n", VISIT_ENDS, 302},
        {"HTTP/1.1 304 X\r\nLocation: /\r\n\r\n", VISIT_ENDS, 304},
    };
    _cleanup_(freep) char *endless = xcalloc(1, VISIT_HEAD_MAX + 1);
    _cleanup_(visit_done) struct visit visit = {0};

    begin(&visit, 1);
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        assert_int_equal(visit_read(&visit, rows[i].text), rows[i].step);
        assert_int_equal(visit.status, rows[i].status);
    }
    memset(endless, 'x', VISIT_HEAD_MAX);
    assert_int_equal(visit_read(&visit, endless), VISIT_ENDS);
}

static void test_standings(void **state)
{
    static const struct {
        uint16_t status;
        enum url_standing early, late;
    } rows[] = {
        {200, URL_PASSED, URL_PASSED},
        {302, URL_PASSED, URL_PASSED},
        {404, URL_PASSED, URL_PASSED},
        {500, URL_ERRORING, URL_FAILED},
        {502, URL_WARMING, URL_FAILED},
        {503, URL_WARMING, URL_PASSED},
        {504, URL_WARMING, URL_FAILED},
        {507, URL_ERRORING, URL_FAILED},
        {URL_STATUS_NONE, URL_UNASKED, URL_UNASKED},
        {URL_STATUS_TIMED_OUT, URL_WARMING, URL_FAILED},
        {URL_STATUS_REFUSED, URL_WARMING, URL_FAILED},
        {URL_STATUS_CLOSED, URL_WARMING, URL_FAILED},
        {URL_STATUS_LOOP, URL_ERRORING, URL_FAILED},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        assert_int_equal(url_response_standing((struct url_response){.status = rows[i].status}),
                         rows[i].early);
        assert_int_equal(
            url_response_standing((struct url_response){.status = rows[i].status, .is_late = true}),
            rows[i].late);
    }
}

static void test_times(void **state)
{
    static const struct time_to_serve usual = {.ms = 90000}, brief = {.ms = 5000}, lengthy = {.ms = 600000},
                                      unlimited = {TIME_TO_SERVE_MAX_MS, true};
    static const struct {
        const struct time_to_serve *time;
        unsigned status;
        uint64_t patience_ms;
    } rows[] = {
        {&usual, 500, 90000},
        {&brief, 503, 5000},
        {&lengthy, 500, 600000},
        {&lengthy, 503, 600000},
        {&lengthy, 404, 90000},
        {&unlimited, 500, 90000},
        {&unlimited, URL_STATUS_LOOP, 90000},
        {&unlimited, 502, TIME_TO_SERVE_MAX_MS},
        {&unlimited, URL_STATUS_REFUSED, TIME_TO_SERVE_MAX_MS},
        {&unlimited, 503, 1800000},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        uint64_t age_ms = 0;

        assert_int_equal(url_patience_ms(*rows[i].time, rows[i].status), rows[i].patience_ms);
        /* One request is made exactly at the end of that time. */
        while (age_ms < rows[i].patience_ms)
            age_ms += url_pause_ms(*rows[i].time, (struct url_response){.status = (uint16_t)rows[i].status},
                                   age_ms);
        assert_int_equal(age_ms, rows[i].patience_ms);
    }
    assert_int_equal(url_pause_ms(usual, (struct url_response){.status = 200}, 0), 30000);
    assert_int_equal(url_pause_ms(usual, (struct url_response){.status = 500}, TIME_TO_SERVE_MAX_MS), 30000);
    assert_int_equal(url_pause_ms(usual, (struct url_response){.status = 404}, TIME_TO_SERVE_MAX_MS), 30000);
}

static void test_pauses_of_a_copy_that_has_served(void **state)
{
    static const struct time_to_serve usual = {.ms = 90000};
    static const uint64_t rows[][2] = {
        {0, 250}, {4000, 2000}, {60000, 10000}, {89000, 1000}, {3600000, 10000}};

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        assert_int_equal(
            url_pause_ms(usual, (struct url_response){.status = 502, .has_served = true}, rows[i][0]),
            rows[i][1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_redirect_stays_within_the_site),
        cmocka_unit_test(test_endless_redirects_are_a_loop),
        cmocka_unit_test(test_a_request_has_the_headers_of_the_proxy),
        cmocka_unit_test(test_responses),
        cmocka_unit_test(test_standings),
        cmocka_unit_test(test_times),
        cmocka_unit_test(test_pauses_of_a_copy_that_has_served),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
