/* SPDX-License-Identifier: Apache-2.0 */
/* Whether an application's URLs serve. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/applications/site.h"
#include "fleetd/http/json.h"

#define URL(state, instances, more) "{'state':'" state "','instanceCount':" #instances more "}"
#define OUTAGE(yields)              ",'outage':{'reason':'an outage','yieldsToProbe':" #yields "}"
#define TRIES(idle, tries)          ",'probe':{'idleHosts':[" idle "],'tries':[" tries ",{}]}"
#define TRY(host, result, status)   "{'host':'" host "','result':'" result "','reason':'','status':" #status "}"
#define UP                          URL("active", 1, "")
#define DOWN                        URL("unserved", 0, "")
#define STOPPED                     URL("unserved", 0, ",'stopped':true")

static void test_verdicts(void **state)
{
    static const struct {
        const char *urls, *site, *why;
    } rows[] = {
        {"", NULL, NULL},
        {UP, "up", NULL},
        {URL("active", 1, ",'reason':'no certificate'"), "up", "no certificate"},
        {URL("active", 1, ",'probe':{'result':'open','reason':'no password'}"), "up", "no password"},
        {URL("active", 1, ",'probe':{'result':'failed','reason':'500'}"), "down", "500"},
        {URL("active", 1, ",'probe':{'result':'failed','timedOut':true}"), "down", NULL},
        {URL("active", 1, ",'probe':{'result':'failed','timedOut':true,'slow':true}"), "unknown", NULL},
        {URL("active", 1, ",'probe':{'result':'unknown','reason':'not asked'}"), "unknown", "not asked"},
        {URL("unused", 1, ",'reason':'no proxy'"), "down", "no proxy"},
        {URL("failed", 1, ",'reason':'one proxy'"), "unknown", "one proxy"},
        {URL("failed", 0, ",'reason':'one proxy'"), "down", "the service has no active instance"},
        {URL("active", 1, OUTAGE(true)), "down", "an outage"},
        {URL("active", 1, OUTAGE(true) ",'probe':{'result':'served'}"), "up", NULL},
        {URL("active", 1, OUTAGE(false) ",'probe':{'result':'served'}"), "down", "an outage"},
        {URL("active", 1, OUTAGE(false) ",'probe':{'result':'open'}"), "down", "an outage"},
        {URL("pending", 1, ",'reason':'it starts'" TRIES("'c'", TRY("a", "served", 200))), "up",
         "not served by c; it starts"},
        {URL("active", 1, TRIES("'c'", TRY("b", "unknown", 0) "," TRY("a", "served", 200))), "up",
         "not served by b, c"},
        {URL("active", 1, TRIES("'a'", TRY("b", "failed", 502) "," TRY("a", "served", 404))), "up",
         "not served by b"},
        {URL("active", 1, TRIES("", TRY("b", "unknown", 0) "," TRY("a", "failed", 500))), "down", NULL},
        {URL("pending", 1, TRIES("", TRY("a", "served", 404))), "unknown", NULL},
        {URL("pending", 1, OUTAGE(true) TRIES("", TRY("a", "failed", 500))), "down", "an outage"},
        {STOPPED, "stopped", NULL},
        {UP "," DOWN, "partly-down", NULL},
        {UP "," STOPPED, "partly-down", NULL},
        {STOPPED "," DOWN, "down", NULL},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *text = xasprintf("{'urls':[%s]}", rows[i].urls);
        _cleanup_(http_json_decrefp) json_t *status = NULL;
        const json_t *first;

        for (char *quote = text; (quote = strchr(quote, '\'')) != NULL;)
            *quote = '"';
        status = json_loads(text, 0, NULL);
        assert_non_null(status);
        application_judge_site(status);
        first = json_array_get(json_object_get(status, "urls"), 0);
        assert_null(json_object_get(first, "outage"));
        assert_string_equal(json_string_value(json_object_get(status, "site")) ?: "-", rows[i].site ?: "-");
        assert_string_equal(json_string_value(json_object_get(first, "why")) ?: "-", rows[i].why ?: "-");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_verdicts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
