/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a running host changes its cluster address when its default route has another source. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/machine/interfaces.h"
#include "fleetd/machine/local_machine.h"

#define OLD "192.0.2.1"
#define NEW "198.51.100.1"

static const struct row {
    bool has_old;
    const char *source; /* Towards the members; "": they have host names, or this host is the only one. */
    const char *address;
} rows[] = {
    {true, OLD, OLD ":7390"},  {true, NEW, NEW ":7390"}, {true, "", OLD ":7390"},
    {false, NEW, NEW ":7390"}, {false, "", NEW ":7390"},
};
static const struct row *row;

bool interfaces_have(const char *ip)
{
    return row->has_old || !streq(ip, OLD);
}

char *interfaces_source(const struct strlist *peers)
{
    return xstrdup(row->source);
}

static void test_a_default_route_alone_moves_no_host(void **state)
{
    struct config config;

    config_init(&config);
    for (row = rows; row < rows + ARRAY_SIZE(rows); row++) {
        struct identity before = {.hostname = xstrdup("one"), .public_ip = xstrdup(OLD)};
        struct identity after = {.hostname = xstrdup("one"), .public_ip = xstrdup(NEW)};
        struct local_machine *machine;

        assert_int_equal(local_machine_new(&config, &before, &machine, NULL), 0);
        assert_true(local_machine_refresh(machine, &after));
        assert_string_equal(local_machine_address(machine), row->address);
        local_machine_free(machine);
    }
    config_done(&config);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_default_route_alone_moves_no_host)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
