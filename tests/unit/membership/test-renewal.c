/* SPDX-License-Identifier: Apache-2.0 */
/* What a new certificate, or a new authority, is used for: also by a host that is just stopping, whose
 * session outlives its API. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/machine/state.h"
#include "fleetd/membership/founding.h"
#include "fleetd/membership/renewal.h"
#include "fleetd/membership/state.h"

#define CLUSTER ((const uint8_t *)"0123456789abcdef")
#define YEAR_MS (365ull * 24 * 3600 * 1000)

static struct listeners *const some_listeners = (struct listeners *)&some_listeners;
static unsigned port_told, listeners_told;

/* ---- what else there is of a host ---- */

void port_set_credentials(struct port *port, struct tls_credentials *credentials)
{
    port_told++;
}

void listeners_set_credentials(struct listeners *listeners, struct tls_credentials *credentials)
{
    assert_ptr_equal(listeners, some_listeners);
    listeners_told++;
}

void worker_announce(struct worker *worker)
{
}

struct uplink *worker_uplink(const struct worker *worker)
{
    return NULL;
}

bool uplink_send(struct uplink *uplink, const Fleet__SessionUp *message)
{
    return true;
}

/* ---- tests ---- */

static void certify(struct local_machine *local, char *directory)
{
    _cleanup_(pki_key_freep) struct pki_key *key = NULL;
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;
    struct err err = {0};

    assert_non_null(mkdtemp(directory));
    machine.machine_id = (char *)"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";
    machine.cluster_address = (char *)"10.0.0.1:7390";
    assert_int_equal(credentials_load(directory, &local->credentials, &err), 0);
    assert_int_equal(founding_certify(&local->credentials, CLUSTER, &machine, wall_ms(), YEAR_MS, &key, &err),
                     0);
}

static void remove_files(const char *directory)
{
    static const char *const names[] = {"/tls/host.key", "/tls/host.crt", "/tls/authority.crt", "/tls", ""};

    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        _cleanup_(freep) char *path = xasprintf("%s%s", directory, names[i]);

        assert_int_equal(remove(path), 0);
    }
}

static void test_who_hears_of_it(void **state)
{
    struct config config = {.default_outer_ipv4 = (char *)""};
    struct local_machine machine = {.config = &config};
    struct membership membership = {.machine = &machine, .listeners = some_listeners};
    char directory[] = "/tmp/test-renewal.XXXXXX";

    certify(&machine, directory);
    renewal_announce(&membership);
    assert_int_equal(port_told, 1);
    assert_int_equal(listeners_told, 1);
    /* The leader is told goodbye, and has a new authority to tell of: clients are not served any more. */
    membership.stopping = true;
    membership.listeners = NULL;
    renewal_announce(&membership);
    assert_int_equal(port_told, 2);
    assert_int_equal(listeners_told, 1);
    credentials_done(&machine.credentials);
    free(machine.registration.roots);
    for (size_t i = 0; i < machine.registration.n_metadata; i++)
        free(machine.registration.metadata[i]);
    free(machine.registration.metadata);
    remove_files(directory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_who_hears_of_it)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
