/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/shutdown/reboot.h"

#include <errno.h>
#include <string.h>

#include <systemd/sd-bus.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/agent/systemd/bus.h"

#define SYSTEMD "org.freedesktop.systemd1"
#define LOGIND  "org.freedesktop.login1"
#define DRIVER  "org.freedesktop.DBus"

/* The first three arguments of a call. */
#define SYSTEMD_MANAGER SYSTEMD, "/org/freedesktop/systemd1", SYSTEMD ".Manager"
#define LOGIND_MANAGER  LOGIND, "/org/freedesktop/login1", LOGIND ".Manager"

#define CALL_USEC (UINT64_C(10) * 1000000)

static int refuse(const char *who, const sd_bus_error *error, int r, struct err *err)
{
    return err_set(err, -EIO, "%s refuses the reboot: %s", who,
                   error->message != NULL ? error->message : strerror(-r));
}

/* ---- logind ---- */

/* A call to its name would start logind. */
static bool logind_runs(sd_bus *bus)
{
    _cleanup_(sd_bus_message_unrefp) sd_bus_message *reply = NULL;
    int has_owner;

    return sd_bus_call_method(bus, DRIVER, "/org/freedesktop/DBus", DRIVER, "NameHasOwner", NULL, &reply, "s",
                              LOGIND) >= 0 &&
           sd_bus_message_read(reply, "b", &has_owner) >= 0 && has_owner;
}

/* Before version 257, logind lets root override these locks, so they are looked up here. */
static int check_inhibitors(sd_bus *bus, struct err *err)
{
    _cleanup_(sd_bus_message_unrefp) sd_bus_message *reply = NULL;
    const char *what, *who, *why, *mode;
    uint32_t uid, pid;

    if (sd_bus_call_method(bus, LOGIND_MANAGER, "ListInhibitors", NULL, &reply, "") < 0 ||
        sd_bus_message_enter_container(reply, 'a', "(ssssuu)") < 0)
        return 0;
    while (sd_bus_message_read(reply, "(ssssuu)", &what, &who, &why, &mode, &uid, &pid) > 0)
        if (strstr(what, "shutdown") != NULL && str_has_prefix(mode, "block"))
            return err_set(err, -EAGAIN, "%.100s (PID %u) inhibits the reboot: %.200s", who, pid, why);
    return 0;
}

static int ask_logind(sd_bus *bus, struct err *err)
{
    _cleanup_(sd_bus_error_free) sd_bus_error error = SD_BUS_ERROR_NULL;
    int r = check_inhibitors(bus, err);

    if (r < 0)
        return r;
    r = sd_bus_call_method(bus, LOGIND_MANAGER, "Reboot", &error, NULL, "b", false);
    return r >= 0 || sd_bus_error_has_name(&error, LOGIND ".OperationInProgress")
               ? 0
               : refuse("systemd-logind", &error, r, err);
}

/* ---- systemd ---- */

static bool is_stopping(sd_bus *bus)
{
    _cleanup_(freep) char *state = NULL;

    return sd_bus_get_property_string(bus, SYSTEMD_MANAGER, "SystemState", NULL, &state) >= 0 &&
           streq(state, "stopping");
}

static int ask_systemd(sd_bus *bus, struct err *err)
{
    _cleanup_(sd_bus_error_free) sd_bus_error error = SD_BUS_ERROR_NULL;
    const int r = sd_bus_call_method(bus, SYSTEMD_MANAGER, "StartUnit", &error, NULL, "ss", "reboot.target",
                                     "replace-irreversibly");

    return r >= 0 ? 0 : refuse("systemd", &error, r, err);
}

int host_reboot(struct err *err)
{
    _cleanup_(sd_bus_flush_close_unrefp) sd_bus *systemd = NULL, *system = NULL;
    int r = bus_open(false, &systemd);

    if (r < 0)
        return err_set(err, -EIO, "its systemd cannot be reached: %s", strerror(-r));
    sd_bus_set_method_call_timeout(systemd, CALL_USEC);
    if (is_stopping(systemd))
        return 0;
    if (sd_bus_open_system(&system) >= 0 && sd_bus_set_method_call_timeout(system, CALL_USEC) >= 0 &&
        logind_runs(system))
        r = ask_logind(system, err);
    else
        r = ask_systemd(systemd, err);
    return r < 0 && is_stopping(systemd) ? 0 : r;
}
