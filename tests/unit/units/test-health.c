/* SPDX-License-Identifier: Apache-2.0 */
/* The health options: what is refused, what is warned of, what restarts, and how responses are judged. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "units/health/first_check.h"
#include "units/health/target.h"
#include "units/requirements.h"
#include "units/restart.h"
#include "units/warnings.h"

#define SERVICE "[Service]\nExecStart=/bin/web\nRestart=on-failure\n"
#define FLEET   "[X-Fleet]\n"
#define CHECK   FLEET "HealthCheck=tcp://localhost:1\n"

static struct unit_file *parse(const char *text)
{
    struct unit_file *file;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return file;
}

static void assert_has(const char *text, const char *part)
{
    if (part == NULL ? text[0] != '\0' : strstr(text, part) == NULL)
        fail_msg("expected \"%s\", found \"%s\"", part != NULL ? part : "", text);
}

static void mistakes_are_refused(void **state)
{
    static const struct {
        const char *text, *error;
    } cases[] = {
        {SERVICE FLEET "HealthCheck=http://localhost:${PORT}/health?full=%20\n", NULL},
        {SERVICE FLEET "HealthCheck=http://localhost:808%i\n", NULL},
        {SERVICE FLEET "HealthCheck=http://${ADDRESS}/\n", NULL},
        {SERVICE FLEET "HealthCheck=tcp://[::1]:5432\nHealthRetries=\n", NULL},
        {SERVICE FLEET "ExecHealthCheck=sh -c 'a ; b'\nHealthIntervalSec=1min 5s\n", NULL},
        {SERVICE FLEET "HealthCheck=https://localhost/\n", "use ExecHealthCheck=curl"},
        {SERVICE FLEET "HealthCheck=/health\n", "expected http://localhost:PORT/PATH"},
        {SERVICE FLEET "HealthCheck=http://web.example:80/\n", "localhost or an IP address"},
        {SERVICE FLEET "HealthCheck=http://localhost:65536/\n", "a port from 1 to 65535"},
        {SERVICE FLEET "HealthCheck=http://localhost:/\n", "a port from 1 to 65535"},
        {SERVICE FLEET "HealthCheck=tcp://localhost\n", "expected a port"},
        {SERVICE FLEET "HealthCheck=tcp://localhost:1/x\n", "no path"},
        {SERVICE FLEET "HealthCheck=http://localhost/ # alive\n", "without blanks"},
        {SERVICE FLEET "ExecHealthCheck=+/bin/true\n", "without a prefix"},
        {SERVICE FLEET "ExecHealthCheck=/bin/true ; /bin/false\n", "one command"},
        {SERVICE FLEET "ExecHealthCheck=test -f 'a b' ; test -f c\n", "one command"},
        {SERVICE FLEET "ExecHealthCheck=/bin/true\t;\t/bin/false\n", "one command"},
        {SERVICE FLEET "ExecHealthCheck=find /a -exec b {} \\; -quit\n", NULL},
        {SERVICE CHECK "HealthIntervalSec=0\n", "from 100ms"},
        {SERVICE CHECK "HealthRetries=0\n", "from 1 to 1000"},
        {SERVICE "Type=oneshot\n" CHECK, "services that keep running"},
        {"[Socket]\nListenStream=80\n" CHECK, "services that keep running"},
        {SERVICE "StandardOutput=truncate:/var/log/web\n" CHECK, "use append:"},
        {SERVICE "PrivatePIDs=yes\n" CHECK, "PrivatePIDs="},
        {SERVICE "User=web\nPermissionsStartOnly=true\n" CHECK, "would run as root"},
        {SERVICE "Type=oneshot\n" CHECK "HealthCheck=\n", NULL},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = parse(cases[i].text);
        _cleanup_(requirements_freep) struct requirements *r = requirements_new(file, NULL);
        struct err err = {0};

        assert_int_equal(requirements_check(r, &err) < 0, cases[i].error != NULL);
        assert_has(err.text, cases[i].error);
        assert_int_equal(r->era, REQUIREMENTS_APPLICATIONS);
    }
}

static void surprises_are_warned_of(void **state)
{
    static const struct {
        const char *text, *warning;
    } cases[] = {
        {SERVICE CHECK, NULL},
        {SERVICE "Restart=on-abort\n" CHECK, "not restarted"},
        {"[Service]\nExecStart=/bin/web\n" FLEET "ExecHealthCheck=true\n", "not restarted"},
        {SERVICE FLEET "HealthRetries=2\n", "no effect"},
        {SERVICE FLEET "HealthCheck=tcp://localhost:${PORT}\n", "$PORT, which is not set"},
        {SERVICE FLEET "DynamicPort=yes\nAnnounce=80\nHealthCheck=tcp://localhost:${PROT}\n",
         "$PROT, which is not set"},
        {SERVICE FLEET "DynamicPort=yes\nAnnounce=80\nHealthCheck=tcp://localhost:80\n", "a fixed port"},
        {SERVICE FLEET "DynamicPort=yes\nAnnounce=80\nHealthCheck=tcp://localhost:$PORT\n", NULL},
        {SERVICE "Environment=PORT=80\n" FLEET "HealthCheck=tcp://localhost:${PORT}\n", NULL},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = parse(cases[i].text);
        _cleanup_(unit_warnings_done) struct unit_warnings warnings = {0};

        unit_warnings_find(file, "web.service", &warnings);
        assert_has(warnings.count > 0 ? warnings.items[0].what : "", cases[i].warning);
    }
}

static void a_changed_check_restarts(void **state)
{
    static const struct {
        const char *before, *after;
        bool restarts;
    } cases[] = {
        {SERVICE, SERVICE CHECK, true},
        {SERVICE CHECK, SERVICE, true},
        {SERVICE CHECK, SERVICE CHECK "HealthRetries=4\n", true},
        {SERVICE CHECK, SERVICE CHECK "HealthRetries=3\nLabels=a=b\n", false},
        {SERVICE, SERVICE FLEET "HealthRetries=4\n", false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *before = parse(cases[i].before),
                                                    *after = parse(cases[i].after);

        assert_int_equal(unit_needs_restart("web.service", before, after), cases[i].restarts);
    }
}

static void systemd_replaces_only_specifiers(void **state)
{
    char url[] = "http://localhost:$PORT/%i/a%20b/%%20", command[] = "test -e ${FILE}";
    const struct health_rules rules = {.url = url, .command = command, .retries = 2};
    _cleanup_(freep) char *text = health_arguments(&rules);

    assert_string_equal(text, "--interval=10000ms --timeout=5000ms --retries=2 "
                              "\"--url=http://localhost:$$PORT/%i/a%%20b/%%20\" -- test -e ${FILE}");
}

static char *lookup(const char *name)
{
    static char port[] = "20001";

    return streq(name, "PORT") ? port : NULL;
}

static void variables_are_replaced(void **state)
{
    _cleanup_(freep) char *url = NULL;
    struct health_target target;
    struct err err;

    assert_int_equal(health_target_expand("http://[::1]:${PORT}?p=$PORT&$$x$#top", lookup, &url, &err), 0);
    assert_null(health_target_parse(url, &target));
    assert_string_equal(target.host, "::1");
    assert_string_equal(target.authority, "[::1]:20001");
    assert_string_equal(target.path, "/?p=20001&$x$");
    assert_int_equal(target.port, 20001);
    assert_int_equal(health_target_expand("tcp://localhost:${PORT_DB}", lookup, &url, &err), -ENOENT);
    assert_string_equal(err.text, "$PORT_DB is not set");
}

static void responses_are_judged(void **state)
{
    static const struct {
        const char *text;
        enum health_response response;
    } cases[] = {
        {"HTTP/1.0 200 OK\r\n", HEALTH_RESPONSE_GOOD},
        {"HTTP/1.1 204\n", HEALTH_RESPONSE_GOOD},
        {"HTTP/1.1 302 Found\r\nLocation: http://example.org/\r\n", HEALTH_RESPONSE_GOOD},
        {"HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\nHTTP/1.1 200 OK\r\n", HEALTH_RESPONSE_GOOD},
        {"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 503 Busy\r\n", HEALTH_RESPONSE_BAD},
        {"HTTP/1.1 404 Not Found\r\n", HEALTH_RESPONSE_BAD},
        {"HTTP/1.1 2000 OK\r\n", HEALTH_RESPONSE_BAD},
        {"220 mail ready\r\n", HEALTH_RESPONSE_BAD},
        {"HTTP/1.1 200", HEALTH_RESPONSE_INCOMPLETE},
        {"HTTP/1.1 100 Continue\r\n", HEALTH_RESPONSE_INCOMPLETE},
    };
    const char *line;

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
        assert_int_equal(health_response_judge(cases[i].text, &line), cases[i].response);
}

static void the_first_check_is_no_earlier_than_under_docker(void **state)
{
    static const struct {
        struct check_times times;
        uint64_t ms;
    } cases[] = {
        {{.interval_ms = 30000}, 30000},
        {{.interval_ms = 1000, .limit_ms = 90000}, 1000},
        {{.interval_ms = 1000, .start_period_ms = 10000}, 5000},
        {{.interval_ms = 30000, .start_period_ms = 120000, .limit_ms = 240000}, 30000},
        {{.interval_ms = 3600000, .limit_ms = 90000}, 45000},
        {{.interval_ms = 3600000}, 3600000},
        {{.limit_ms = 90000}, 30000},
        {{0}, UINT64_MAX},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
        assert_int_equal(first_check_ms(&cases[i].times), cases[i].ms);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_first_check_is_no_earlier_than_under_docker),
        cmocka_unit_test(mistakes_are_refused),
        cmocka_unit_test(surprises_are_warned_of),
        cmocka_unit_test(a_changed_check_restarts),
        cmocka_unit_test(systemd_replaces_only_specifiers),
        cmocka_unit_test(variables_are_replaced),
        cmocka_unit_test(responses_are_judged),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
