/* SPDX-License-Identifier: Apache-2.0 */
/* Adds the health checker (checker.c) to the written unit. Pure. */
#include <config.h>

#include "fleetd/agent/prepare/steps.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/libexec.h"
#include "fleetd/agent/prepare/settings.h"
#include "fleetd/agent/sandbox.h"
#include "units/xfleet.h"

#define BOUND_CHECKER "/run/fleet-health" /* In a root of the unit's own, /run is writable for systemd. */

static const char *option(const struct unit_file *file, const char *name)
{
    return unit_file_last(file, "Service", name);
}

static bool is_set(const struct unit_file *file, const char *name)
{
    return option(file, name)[0] != '\0';
}

static bool applies(const struct preparation *p)
{
    return health_is_checked(&p->requirements->health);
}

/* The cluster refuses this option in the unit file, but does not see the host's drop-ins. */
static enum prepare_result prepare(struct preparation *p, void **state)
{
    const bool has_command = p->requirements->health.command != NULL;
    _cleanup_(unit_file_freep) struct unit_file *settings =
        has_command && !p->is_carried_out ? settings_peek(p) : NULL;

    if (settings != NULL && xfleet_is_true(option(settings, "PermissionsStartOnly")))
        return prepare_fail(p,
                            "a drop-in of the host sets PermissionsStartOnly=yes, so ExecHealthCheck= would "
                            "run as root: put + before the commands that need privileges instead");
    return PREPARE_DONE;
}

/* A check of a fixed port may be meant for another unit, such as a socket or a backend. */
static bool checks_own_port(const struct preparation *p)
{
    const char *url = p->requirements->health.url;
    _cleanup_(unit_file_freep) struct unit_file *settings = NULL;

    if (!p->requirements->service.dynamic || url == NULL ||
        (strstr(url, ":$PORT") == NULL && strstr(url, ":${PORT") == NULL))
        return false;
    settings = settings_peek(p);
    return !sandbox_has_outside_sockets(settings);
}

/* Returns the checker's path within the unit's sandbox. The caller owns it. */
static char *make_checker_reachable(const struct unit_file *file, struct written_unit *unit)
{
    const bool has_own_root =
        is_set(file, "RootDirectory") || is_set(file, "RootImage") || is_set(file, "TemporaryFileSystem");
    _cleanup_(freep) char *checker = xasprintf("%s/fleet-health", libexec_directory());

    if (has_own_root)
        written_unit_add(unit, "Service", "BindReadOnlyPaths", "%s:" BOUND_CHECKER, checker);
    if (is_set(file, "NoExecPaths"))
        written_unit_add(unit, "Service", "ExecPaths", "%s", has_own_root ? "+" BOUND_CHECKER : checker);
    return xstrdup(has_own_root ? BOUND_CHECKER : checker);
}

static void write_unit(const struct preparation *p, const void *state, struct written_unit *unit)
{
    const struct unit_file *file = p->file;
    _cleanup_(freep) char *arguments = health_arguments(&p->requirements->health),
                          *checker = make_checker_reachable(file, unit);
    const char *mode = option(file, "KillMode");
    const bool spares_checker = streq(mode, "process") || streq(mode, "none");

    written_unit_add(unit, "Service", "ExecStartPost", "%s%s%s %s", checker,
                     spares_checker ? " --end-with-main" : "", checks_own_port(p) ? " --own-port" : "",
                     arguments);
    written_unit_add(unit, "Service", "NotifyAccess", "all");
    /* Usually the checker gets SIGTERM as the first step of a stop. */
    if (spares_checker || p->requirements->quadlet != NULL || streq(mode, "mixed") ||
        is_set(file, "ExecStop") || is_set(file, "KillSignal") || is_set(file, "RestartKillSignal"))
        written_unit_add_default(unit, "Service", "ExecStop", "-%s --stop", checker);
    if (!is_set(file, "WatchdogSec"))
        written_unit_add_default(unit, "Service", "WatchdogSignal", "%s",
                                 is_set(file, "KillSignal") ? option(file, "KillSignal") : "SIGTERM");
}

const struct prepare_step health_step = {
    .name = "health", .applies = applies, .prepare = prepare, .write = write_unit};
