/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/checks.h"

#include <inttypes.h>

#include "base/alloc.h"
#include "base/libexec.h"
#include "base/parse.h"
#include "fleetd/agent/health/start_arguments.h"
#include "units/quadlet/flags.h"
#include "units/quadlet/start_limit.h"
#include "units/restart.h"

/* With this variable, Podman neither creates nor removes the timer of a container's checks. */
#define NO_TIMER "DISABLE_HC_SYSTEMD"

#define ACTION_FLAG "health-on-failure"
#define REMOVAL_S   15u /* For Podman to remove a container that has stopped, on a busy host. */

static bool flag_is(const struct strlist *flags, const char *name, const char *value)
{
    return streq(quadlet_flag_last(flags, name) ?: "", value);
}

static bool has_check(const struct strlist *flags, const struct check_facts *facts)
{
    if (flag_is(flags, "no-healthcheck", "true") || flag_is(flags, "health-cmd", "none"))
        return false;
    return facts->image_has_check || !flag_is(flags, "health-cmd", "");
}

/* fleet-health asks root's Podman. */
static bool runs_as_root(const struct check_facts *facts)
{
    static const char *const root[] = {"", "0", "root"};

    return facts->is_root && STR_INDEX(root, unit_file_last(facts->stored, "Service", "User")) >= 0;
}

/* The command of Podman for an unhealthy container. Under systemd, Podman's "restart" only stops it. */
static const char *action_of(const struct strlist *flags)
{
    if (flag_is(flags, ACTION_FLAG, "kill"))
        return "kill";
    if (flag_is(flags, ACTION_FLAG, "stop") || flag_is(flags, ACTION_FLAG, "restart"))
        return "stop";
    return START_CHECKS_NO_ACTION;
}

/* Podman would also act on a container that has never been healthy. */
static void remove_action(char *command, const char *action)
{
    for (const char *separator = " ="; *separator != '\0'; separator++) {
        _cleanup_(freep) char *flag = xasprintf(" --" ACTION_FLAG "%c%s ", *separator, action);
        const size_t size = strlen(flag) - 1; /* The last blank stays. */

        for (char *found; (found = strstr(command, flag)) != NULL;)
            memmove(found, found + size, strlen(found + size) + 1);
    }
}

static void remove_actions(struct unit_file *service, const struct strlist *flags)
{
    _cleanup_(strlist_done) struct strlist actions = {0};

    quadlet_flag_values(flags, ACTION_FLAG, &actions);
    for (struct unit_option *option = service->options; option < service->options + service->count; option++)
        for (size_t i = 0; i < actions.count && streq(option->name, "ExecStart"); i++)
            remove_action(option->value, actions.items[i]);
}

/* A container that was started before the unit got the variable still has a timer, which its stop must
 * remove.
 */
static void remove_timer(struct unit_file *service)
{
    unit_file_add(service, "Service", "Environment", NO_TIMER "=true");
    for (struct unit_option *option = service->options; option < service->options + service->count;
         option++) {
        const int may_fail = option->value[0] == '-';
        const char *command = option->value + may_fail;
        _cleanup_(freep) char *program = xstrndup(command, strcspn(command, " ")), *old = NULL;

        if (!str_has_prefix(option->name, "ExecStop") || program[0] != '/' ||
            !str_has_suffix(program, "/podman"))
            continue;
        old = option->value;
        option->value = xasprintf("%.*s/usr/bin/env -u " NO_TIMER " %s", may_fail, old, command);
    }
}

/* The name of the temporary service has STATE_GUARD, so the line alone restarts no unit. */
static void add_checker(struct unit_file *service, const struct strlist *flags,
                        const struct check_facts *facts)
{
    _cleanup_(freep) char *line = xasprintf(
        "%s/fleet-health " START_CHECKS_LAUNCH " check-" STATE_GUARD "${INVOCATION_ID}.service %" PRIu64
        " %s",
        libexec_directory(),
        flag_is(flags, "sdnotify", "healthy") ? facts->requirements->time_to_serve.ms : 0, action_of(flags));

    unit_file_add(service, "Service", "ExecStartPre", line);
}

/* Returns whether Podman no longer runs the checks. */
static bool replace_timer(struct unit_file *service, const struct strlist *flags,
                          const struct check_facts *facts)
{
    const bool has_action = !streq(action_of(flags), START_CHECKS_NO_ACTION);
    const bool is_job = facts->requirements->job.ends;

    if (!has_check(flags, facts) || !runs_as_root(facts))
        return false;
    /* fleet-health knows neither startup checks nor the container of a job. */
    if (quadlet_flag_last(flags, "health-startup-cmd") != NULL || (is_job && has_action))
        return false;
    remove_timer(service);
    remove_actions(service, flags);
    if (!is_job)
        add_checker(service, flags, facts);
    return true;
}

/* systemd skips ExecStop= while fleet's own check has not passed. A rollback would then wait for systemd's
 * default time if the container ignores SIGTERM. container_limit_abort() has written Podman's time, unless
 * the unit has its own settings. */
static void limit_stop(struct unit_file *service, const struct check_facts *facts)
{
    static const char *const own[] = {"ExecStop", "ExecStopPost", "TimeoutAbortSec"};
    _cleanup_(freep) char *value = NULL;
    unsigned stop_s;

    UNIT_OPTION_FOREACH (option, facts->stored, "Service", NULL)
        if (STR_INDEX(own, option->name) >= 0)
            return;
    if (parse_unsigned(unit_file_last(service, "Service", "TimeoutAbortSec"), 0, UINT16_MAX, &stop_s) < 0)
        return;
    value = xasprintf("%u", stop_s + REMOVAL_S);
    unit_file_add(service, "Service", "TimeoutStopSec", value);
}

/* systemd would kill the container, so the agent keeps the time instead (late_start.h). A reload of systemd
 * forgets EXTEND_TIMEOUT_USEC=. Returns whether the start had a timeout. */
static bool replace_timeout(struct unit_file *service, const struct strlist *flags,
                            const struct check_facts *facts)
{
    const struct requirements *r = facts->requirements;
    const bool awaits_check = flag_is(flags, "sdnotify", "healthy") || health_is_checked(&r->health);
    const bool wants_kill = unit_file_get(facts->stored, "Service", "TimeoutStartFailureMode") != NULL;
    _cleanup_(freep) char *limit = xasprintf("%" PRIu64 "ms", r->time_to_serve.ms);

    if (!awaits_check || wants_kill || r->job.ends || r->time_to_serve.is_unlimited)
        return false;
    unit_file_add(service, "Service", "TimeoutStartSec", "infinity");
    unit_file_add(service, "Service", START_LIMIT_OPTION, limit);
    if (health_is_checked(&r->health))
        limit_stop(service, facts);
    return true;
}

/* With RemainAfterExit=, an exit status that systemd has missed would count as a success. */
static bool confirm_start(struct unit_file *service, const struct strlist *flags,
                          const struct check_facts *facts)
{
    _cleanup_(freep) char *line = xasprintf("%s/fleet-health " START_CHECKS_CONFIRM, libexec_directory());

    if (!facts->requirements->job.remains || !flag_is(flags, "sdnotify", "conmon") || !runs_as_root(facts) ||
        unit_file_get(facts->stored, "Service", "SuccessExitStatus") != NULL)
        return false;
    unit_file_add(service, "Service", "ExecStartPost", line);
    return true;
}

bool container_take_checks(struct unit_file *service, const struct check_facts *facts)
{
    _cleanup_(strlist_done) struct strlist flags = {0};
    bool had_timer, had_timeout;

    quadlet_generated_flags(service, facts->unit, &flags);
    had_timer = replace_timer(service, &flags, facts);
    had_timeout = replace_timeout(service, &flags, facts);
    return confirm_start(service, &flags, facts) || had_timer || had_timeout;
}
