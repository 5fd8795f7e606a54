/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/address_wait.h"

#include <signal.h>
#include <systemd/sd-daemon.h>

#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/machine/last_ip.h"

/* Not by identity_read(): reading the boot id would take the port from the stand-in. */
static bool has_address(const struct config *config)
{
    _cleanup_(identity_done) struct identity identity = {0};

    if (config->public_ip[0] != '\0' || config->cluster_address[0] != '\0')
        return true;
    identity.public_ip = identity_detect_ip("/proc/net/route");
    last_ip_restore(config, &identity);
    return identity.public_ip[0] != '\0';
}

static void reload(const char *config_file, struct config *config)
{
    struct config fresh;
    struct err err = {0};
    const int r = config_load_strict(config_file, &fresh, &err);

    if (r < 0) {
        log_error("The configuration stays as it was: %s", err_text(&err, r));
        return;
    }
    config_done(config);
    *config = fresh;
}

void address_wait(const char *config_file, struct config *config)
{
    const struct timespec second = {.tv_sec = 1};
    sigset_t hangup;

    if (has_address(config))
        return;
    log_warn("Waiting for an address: " NO_ADDRESS_TEXT);
    sigemptyset(&hangup);
    sigaddset(&hangup, SIGHUP);
    do {
        sd_notify(0, "READY=1\nWATCHDOG=1\nSTATUS=waiting for an address: " NO_ADDRESS_TEXT);
        if (sigtimedwait(&hangup, NULL, &second) == SIGHUP)
            reload(config_file, config);
    } while (!has_address(config));
}
