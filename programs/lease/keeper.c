/* SPDX-License-Identifier: Apache-2.0 */
/* fleet-lease, the keeper of this host's lease: lets the units with OnDisconnect=stop run until the lease
 * ends, and no longer (docs/design/leases.md). It is the main process of fleet-lease.service, to which those
 * units are bound.
 *
 *      start: does a lease hold? --no--> fail; the start of the bound unit fails with it
 *                  | yes
 *              sleep until the lease ends <--the lease was extended--.
 *                  |__________________________________________________|
 *                  | it has ended
 *              tell systemd, which stops all bound units (BindsTo=);
 *              kill the units that have not stopped in time; fail
 *
 * The keeper needs neither fleetd nor the leader, which may hang, be killed or be cut off. If the keeper
 * itself hangs or is killed, systemd ends it and so the units: its watchdog timeout follows the end of the
 * lease. If systemd hangs, a second thread kills the units (cgroup_kill.h). */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <systemd/sd-bus.h>
#include <systemd/sd-daemon.h>

#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "base/times.h"
#include "programs/lease/cgroup_kill.h"
#include "programs/lease/term.h"
#include "units/requirements.h"

#define SYSTEMD "org.freedesktop.systemd1"
#define OBJECT  "/org/freedesktop/systemd1"
#define MANAGER SYSTEMD ".Manager"
#define UNIT    SYSTEMD ".Unit"
#define SELF    "fleet-lease.service"

#define WATCHDOG_SLACK_MS 1000u /* After the end of the lease; less than the leader's margin. */
#define KILL_AGAIN_MS     200u  /* A unit may start a process while it stops (ExecStopPost=). */
#define CALL_TIMEOUT_MS   5000u
#define RECONNECT_MS      1000u
#define GIVE_UP_MS        (REQUIREMENTS_STOP_MAX_MS + 60000u) /* TimeoutStopSec= of the keeper. */

/* ---- while the lease holds ---- */

/* Sleeps until the lease has ended. Returns its end. */
static uint64_t keep(struct lease_term *term)
{
    uint64_t now = now_ms(), until = lease_term_end_ms(term, now);
    const char *ready = "READY=1\n";

    while (now < until) {
        sd_notifyf(0, "%sSTATUS=The lease holds\nWATCHDOG=1\nWATCHDOG_USEC=%" PRIu64, ready,
                   (until - now + WATCHDOG_SLACK_MS) * 1000);
        ready = "";
        sleep_until(until);
        now = now_ms();
        until = lease_term_end_ms(term, now);
    }
    return until;
}

/* ---- when it has ended ---- */

static char *path_of(const char *unit)
{
    char *path;

    if (sd_bus_path_encode(OBJECT "/unit", unit, &path) < 0)
        abort(); /* Out of memory. */
    return path;
}

static int open_systemd(sd_bus **ret)
{
    _cleanup_(sd_bus_unrefp) sd_bus *bus = NULL;
    int r = sd_bus_new(&bus);

    if (r >= 0)
        r = sd_bus_set_address(bus, "unix:path=/run/systemd/private");
    if (r >= 0)
        r = sd_bus_start(bus);
    if (r >= 0)
        r = sd_bus_set_method_call_timeout(bus, CALL_TIMEOUT_MS * 1000);
    if (r >= 0)
        *ret = TAKE_PTR(bus);
    return r;
}

/* Closes the connection if systemd does not respond. */
static bool is_up(sd_bus *bus, const char *unit)
{
    _cleanup_(freep) char *path = path_of(unit), *state = NULL;
    int r = sd_bus_get_property_string(bus, SYSTEMD, path, UNIT, "ActiveState", NULL, &state);

    if (r == -ETIMEDOUT)
        sd_bus_close(bus);
    if (r < 0)
        return false; /* systemd has unloaded it, or stop_units() fails. */
    return !streq(state, "inactive") && !streq(state, "failed");
}

/* Reads how long the unit may take to stop. The agent has set it in the drop-in (dropin.c). Closes the
 * connection if systemd does not respond. */
static uint64_t stop_ms(sd_bus *bus, const char *unit)
{
    static const struct {
        const char *suffix, *interface, *property;
    } map[] = {
        {".service", SYSTEMD ".Service", "TimeoutStopUSec"},
        {".socket", SYSTEMD ".Socket", "TimeoutUSec"},
        {".mount", SYSTEMD ".Mount", "TimeoutUSec"},
        {".swap", SYSTEMD ".Swap", "TimeoutUSec"},
    };
    _cleanup_(freep) char *path = path_of(unit);
    uint64_t usec = 0;
    int r = 0;

    for (size_t i = 0; i < ARRAY_SIZE(map); i++)
        if (str_has_suffix(unit, map[i].suffix))
            r = sd_bus_get_property_trivial(bus, SYSTEMD, path, map[i].interface, map[i].property, NULL, 't',
                                            &usec);
    if (r == -ETIMEDOUT)
        sd_bus_close(bus);
    return usec / 1000 < REQUIREMENTS_STOP_MAX_MS ? usec / 1000 : REQUIREMENTS_STOP_MAX_MS;
}

static void kill_unit(sd_bus *bus, const char *unit)
{
    log_warn("%s has not stopped in time: it is killed", unit);
    sd_bus_call_method(bus, SYSTEMD, OBJECT, MANAGER, "KillUnit", NULL, NULL, "ssi", unit, "all", (int32_t)9);
}

static int on_signal(sd_bus_message *m, void *data, sd_bus_error *error)
{
    *(bool *)data = true; /* Any change: check all units again. */
    return 0;
}

/* Kills units that have not stopped in time. Returns 1 if a unit is still up. *ret_next_ms is the time of the
 * next check. The list is read each time, because a unit may start again with OnDisconnect=keep. */
static int kill_overdue(sd_bus *bus, uint64_t end_ms, uint64_t *ret_next_ms)
{
    _cleanup_(freep) char *path = path_of(SELF);
    char **units = NULL;
    const int r = sd_bus_get_property_strv(bus, SYSTEMD, path, UNIT, "BoundBy", NULL, &units);
    const uint64_t now = now_ms();
    bool up = false;

    *ret_next_ms = UINT64_MAX;
    for (size_t i = 0; units != NULL && units[i] != NULL; i++) { /* sd-bus has NULL for an empty list. */
        _cleanup_(freep) char *unit = units[i];
        uint64_t kill_ms;

        if (!is_up(bus, unit))
            continue;
        up = true;
        kill_ms = end_ms + stop_ms(bus, unit);
        if (kill_ms <= now && sd_bus_is_open(bus) > 0) {
            kill_unit(bus, unit);
            kill_ms = now + KILL_AGAIN_MS;
        }
        if (kill_ms < *ret_next_ms)
            *ret_next_ms = kill_ms;
    }
    free(units);
    return r < 0 ? r : up;
}

static int stop_units(uint64_t end_ms)
{
    _cleanup_(sd_bus_unrefp) sd_bus *bus = NULL;
    bool changed = false;
    uint64_t next_ms;
    int r = open_systemd(&bus);

    if (r >= 0)
        r = sd_bus_match_signal(bus, NULL, NULL, NULL, "org.freedesktop.DBus.Properties", "PropertiesChanged",
                                on_signal, &changed);
    if (r >= 0)
        r = sd_bus_call_method(bus, SYSTEMD, OBJECT, MANAGER, "Subscribe", NULL, NULL, "");
    while (r >= 0 && (r = kill_overdue(bus, end_ms, &next_ms)) > 0) {
        uint64_t now = now_ms();

        /* Set by signals since the check. Signals that arrived during it were read, but not handled yet. */
        changed = false;

        while ((r = sd_bus_process(bus, NULL)) > 0)
            ;
        if (r >= 0 && !changed)
            r = sd_bus_wait(bus, next_ms > now ? (next_ms - now) * 1000 : 0);
    }
    return r >= 0 && sd_bus_is_open(bus) <= 0 ? -ENOTCONN : r;
}

/* Returns when systemd has confirmed that all units are down. Until then, the second thread is needed. */
static void end_lease(uint64_t end_ms)
{
    int r;

    log_warn("The lease has ended: the leader is unreachable. Units with OnDisconnect=stop are stopped");
    sd_notify(0, "STOPPING=1\nSTATUS=The lease has ended");
    while ((r = stop_units(end_ms)) < 0 && now_ms() < end_ms + GIVE_UP_MS) {
        log_warn("cannot ask systemd whether all units have stopped: %s. Trying again", strerror(-r));
        sleep_until(now_ms() + RECONNECT_MS);
    }
    if (r < 0)
        log_error("cannot ensure that all units stop: %s", strerror(-r));
}

int main(int argc, char **argv)
{
    static struct lease_term term = {.ended_ms = UINT64_MAX};
    struct err err = {0};
    int r;

    if (argc > 2) {
        fprintf(stderr, "usage: %s [FILE]\n", argv[0]);
        return 2;
    }
    r = lease_page_open(argc == 2 ? argv[1] : LEASE_PAGE_FILE, false, &term.page, &err);
    if (r < 0 || now_ms() >= lease_page_until_ms(term.page)) {
        log_error("This host holds no lease: the leader is unreachable, or fleetd is not running%s%s",
                  r < 0 ? ": " : "", r < 0 ? err_text(&err, r) : "");
        return EXIT_FAILURE;
    }
    if (mlockall(MCL_CURRENT | MCL_FUTURE) < 0) /* A hanging disk must not delay the end of the lease. */
        log_warn("cannot lock memory: %s", strerror(errno));
    if (!isatty(STDERR_FILENO)) /* A hanging journald must not block the keeper. */
        (void)fcntl(STDERR_FILENO, F_SETFL, fcntl(STDERR_FILENO, F_GETFL) | O_NONBLOCK);
    r = cgroup_killer_start(&term);
    if (r < 0)
        log_warn("cannot start a thread, so only systemd can stop the units: %s", strerror(-r));
    end_lease(keep(&term));
    return EXIT_FAILURE; /* So that systemd shows the unit as failed. */
}
