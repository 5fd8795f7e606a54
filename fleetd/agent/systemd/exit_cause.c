/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/systemd/exit_cause.h"

#include <signal.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/prepare/files.h"
#include "fleetd/agent/systemd/failure_reason.h"
#include "units/xfleet.h"

/* An OOM kill that is longer before the exit has hit another process, and the service has survived it. The
 * main process of a container is conmon, which exits only after Podman has cleaned up. */
#define OOM_AGE_US           UINT64_C(3000000)
#define CONTAINER_OOM_AGE_US UINT64_C(30000000)

/* The value of Podman's --memory in a container's command; NULL: none. The caller owns it. */
static char *podman_limit(const char *command)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    xfleet_split_words(command, &words);
    if (words.count == 0 || !str_has_suffix(words.items[0], "/podman"))
        return NULL;
    for (size_t i = 1; i < words.count; i++) {
        if (str_has_prefix(words.items[i], "--memory="))
            return xstrdup(words.items[i] + strlen("--memory="));
        if (streq(words.items[i], "--memory") && i + 1 < words.count)
            return xstrdup(words.items[i + 1]);
    }
    return NULL;
}

/* "killed by the OOM killer (MemoryMax=60M)". The caller owns the text. */
static char *describe_oom(const struct unit_file *file)
{
    static const char *const options[] = {"MemoryMax", "MemoryLimit"};
    _cleanup_(freep) char *podman = podman_limit(unit_file_last(file, "Service", "ExecStart"));
    _cleanup_(strlist_done) struct strlist limits = {0};
    _cleanup_(freep) char *text = NULL;

    for (size_t i = 0; i < ARRAY_SIZE(options) && limits.count == 0; i++) {
        const char *value = unit_file_last(file, "Service", options[i]);

        if (value[0] != '\0' && !streq(value, "infinity"))
            strlist_take(&limits, xasprintf("%s=%.24s", options[i], value));
    }
    if (podman != NULL)
        strlist_take(&limits, xasprintf("--memory=%.24s", podman));
    text = strlist_join(&limits, ", ");
    return xasprintf("killed by the OOM killer (%s)",
                     limits.count > 0 ? text : "its unit file has no MemoryMax=");
}

/* Whether the unit's file sets or implies OOMPolicy=continue. */
static bool hides_oom(const struct unit_file *file)
{
    const char *policy = unit_file_last(file, "Service", "OOMPolicy"),
               *delegate = unit_file_last(file, "Service", "Delegate");

    return policy[0] != '\0' ? streq(policy, "continue") : delegate[0] != '\0' && !xfleet_is_false(delegate);
}

/* Shells and conmon pass the signal on as an exit status. */
static bool is_sigkill(const struct service_exit *end)
{
    return (end->code == CLD_KILLED && end->status == SIGKILL) ||
           (end->code == CLD_EXITED && end->status == 128 + SIGKILL);
}

static void find_oom(struct agent *agent, struct local_unit *unit, const struct service_exit *end)
{
    const uint64_t age_us = container_is_unit(unit->written) ? CONTAINER_OOM_AGE_US : OOM_AGE_US;
    const struct unit_file *file = revision_file(unit->written);
    _cleanup_(freep) char *cause = NULL;

    if (file == NULL)
        return;
    cause = describe_oom(file);
    if (streq(end->result, "oom-kill")) {
        agent_unit_set_exit_cause(agent, unit, cause);
        return;
    }
    /* Other units need the journal only on a host with DefaultOOMPolicy=continue. Their reports do not wait,
     * because a report that waits may miss a failure. */
    unit->exit.is_pending = hides_oom(file);
    failure_reason_ask_oom(agent, unit, end->exit_us > age_us ? end->exit_us - age_us : 0, cause);
}

void exit_cause_find(struct agent *agent, struct local_unit *unit, const struct service_exit *end)
{
    const uint64_t id = end->exit_us != 0 ? end->exit_us : unit->state.run;
    const bool is_new = id != unit->exit.id;

    if (is_new) {
        unit->exit.id = id;
        unit->exit.is_pending = false;
        agent_unit_set_exit_cause(agent, unit, NULL);
    }
    if (unit->written == NULL || unit->exit.cause != NULL || streq(end->result, "success"))
        return;
    if (streq(end->result, "oom-kill") || (is_new && is_sigkill(end) && !unit->exit.ran_exec_stop))
        find_oom(agent, unit, end);
    else if (is_new && prepare_files_restore(agent, unit))
        agent_unit_set_exit_cause(agent, unit, "its files (%Y/) had vanished from this host's disk");
}

const char *exit_cause_error(const struct local_unit *unit)
{
    const bool says_little = unit->error.text != NULL
                                 ? unit->error.kind != AGENT_ERROR_OTHER
                                 : unit->watch == NULL && unit->state.sub == SUB_STATE_FAILED;

    if (unit->exit.cause != NULL && says_little)
        return unit->exit.cause;
    return unit->error.text != NULL ? unit->error.text : "";
}
