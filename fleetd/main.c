/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#include <systemd/sd-daemon.h>
#include <uv.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/disk_space.h"
#include "base/heap.h"
#include "base/log.h"
#include "fleetd/config/command_line.h"
#include "fleetd/config/config.h"
#include "fleetd/daemon.h"
#include "fleetd/journal/journal.h"
#include "fleetd/machine/data_lock.h"
#include "fleetd/machine/last_ip.h"
#include "fleetd/membership/recovery.h"
#include "fleetd/status.h"

/* Voters and standbys have the authority's private key in their memory. If LimitCORE= is 0, as in the
 * packaged fleetd.service, no core file may be written. The limit alone does not ensure that: with a program
 * in core_pattern, the kernel leaves it to that program, and Debian does not pass the limit to
 * systemd-coredump. */
static void forbid_core_files(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_CORE, &limit) == 0 && limit.rlim_cur == 0)
        prctl(PR_SET_DUMPABLE, 0);
}

/* Runs a repair, and ends. */
static int repair(const struct options *options)
{
    const struct recovery how = {.only_show = options->show, .confirmed = options->yes};
    struct config config;
    struct err err = {0};
    int r;

    journal_open();
    r = config_load(options->config_file, &config, &err);
    if (r < 0) {
        fprintf(stderr, "%s\n", err_text(&err, r));
        return EXIT_FAILURE;
    }
    r = options->action == OPTIONS_RESTORE ? recovery_from_backup(&config, options->backup, &how, &err)
                                           : recovery_of_quorum(&config, &how, &err);
    config_done(&config);
    if (r < 0)
        fprintf(stderr, "%s\n", err_text(&err, r));
    return r < 0 || fflush(stdout) != 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}

/* Not by identity_read(): reading the boot id would take the port from the stand-in. */
static char *find_public_ip(const struct config *config)
{
    struct identity identity = {0};

    identity.public_ip =
        config->public_ip[0] != '\0' ? xstrdup(config->public_ip) : identity_detect_ip("/proc/net/route");
    last_ip_restore(config, &identity);
    return identity.public_ip;
}

/* For fleetctl check-host while fleetd does not run. A mistake in a file is an error here. */
static int show_host(const char *config_file)
{
    _cleanup_(freep) char *text = NULL, *ip = NULL;
    struct config config;
    struct err err = {0};
    json_t *json;
    const int r = config_load_strict(config_file, &config, &err);

    if (r < 0) {
        fprintf(stderr, "%s\n", err_text(&err, r));
        return EXIT_FAILURE;
    }
    ip = find_public_ip(&config);
    json = status_config_json(&config, ip);
    text = json_dumps(json, JSON_INDENT(2));
    json_decref(json);
    config_done(&config);
    return puts(text) < 0 || fflush(stdout) != 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}

static bool has_address(const struct config *config)
{
    _cleanup_(freep) char *ip = find_public_ip(config);

    return ip[0] != '\0' || config->cluster_address[0] != '\0';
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

/* Blocks until this host has an address for the other hosts: DHCP may respond after network.target. fleetd
 * tells systemd meanwhile that it is ready, so that the boot does not wait with it. SIGHUP, which the caller
 * has blocked, replaces 'config' by the present content of the file. */
static void wait_for_address(const char *config_file, struct config *config)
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

static int run(const char *config_file)
{
    struct config config;
    struct daemon *daemon;
    struct err err = {0};
    static uv_loop_t loop; /* Static, because the process ends with open handles if the start fails. */
    int r;

    daemon_block_signals();
    heap_init();
    journal_open();
    r = config_load(config_file, &config, &err);
    if (r < 0) {
        log_error("%s", err_text(&err, r));
        return EXIT_FAILURE;
    }
    wait_for_address(config_file, &config);
    log_set_debug(config.verbosity > 0);
    r = data_lock(config.data_dir, &err);
    if (r < 0) {
        log_error("fleetd cannot start: %s", err_text(&err, r));
        return EXIT_FAILURE;
    }
    uv_loop_init(&loop);
    r = daemon_start(&loop, &config, config_file, &daemon, &err);
    if (r < 0) {
        log_error("fleetd cannot start: %s", err_text(&err, r));
        return EXIT_FAILURE;
    }
    uv_run(&loop, UV_RUN_DEFAULT);
    daemon_free(daemon);
    if (uv_loop_close(&loop) != 0)
        log_warn("Some event loop handles were still open at exit");
    return EXIT_SUCCESS;
}

int main(int argc, char **argv)
{
    struct options options;
    struct err err = {0};

    forbid_core_files();
    disk_claims_use(DISK_CLAIMS_DIRECTORY);
    if (options_parse(argc, argv, &options, &err) < 0) {
        fprintf(stderr, "%s\n", err.text);
        options_usage(stderr, argv[0]);
        return 2;
    }
    switch (options.action) {
    case OPTIONS_VERSION: printf("fleetd version %s\n", PACKAGE_VERSION); return EXIT_SUCCESS;
    case OPTIONS_HELP: options_usage(stdout, argv[0]); return EXIT_SUCCESS;
    case OPTIONS_RECOVER:
    case OPTIONS_RESTORE: return repair(&options);
    case OPTIONS_SHOW_HOST: return show_host(options.config_file);
    case OPTIONS_RUN: break;
    }
    return run(options.config_file);
}
