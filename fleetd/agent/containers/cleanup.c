/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/cleanup.h"

#include "base/alloc.h"
#include "base/log.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/containers/task.h"
#include "units/exec_line.h"
#include "units/name.h"

/* The arguments are the unit, a filter, a format, the verb that removes, and Podman's command.
 *
 * The name alone may be another unit's, and each container that the unit's commands create has the label. The
 * unit must be down after the listing, so that the id is not of a later run. Without conmon, the first
 * removal fails, and only records the container's end. A pod fails in that way for its members, and again for
 * its infra container. */
#define SCRIPT                                                                                        \
    "id=$$(filter=$$1 format=$$2; shift 3; "                                                          \
    "\"$$@\" ps -a -f \"label=PODMAN_SYSTEMD_UNIT=$$0\" -f \"$$filter\" --format $$format) || exit; " \
    "test -n \"$$id\" || exit 0; remove=\"$$3 -f -i -t 0 $$id\"; shift 3; "                           \
    "state=$$(systemctl show -P ActiveState -- \"$$0\") || exit; "                                    \
    "case $$state in failed|inactive) for n in 1 2 3 4 5; do \"$$@\" $$remove && exit; done;; esac"

struct container_cleanup {
    struct agent *agent;
    struct local_unit *unit;
    struct podman_task *task;
};

/* NULL: the unit has no such note. The caller owns the command. */
static char *command_for(const struct local_unit *unit, bool is_pod)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(freep) char *own = NULL, *filter = NULL, *quoted_filter = NULL, *quoted_unit = NULL;
    const char *podman, *verb;

    written_unit_select(revision_tokens(unit->written),
                        is_pod ? CONTAINER_STEP ":" NOTE_POD : CONTAINER_STEP ":" NOTE_NAME, &names);
    if (names.count == 0 || revision_file(unit->written) == NULL)
        return NULL;
    /* The generator's command has the unit's GlobalArgs=. */
    own =
        unit_name_expand(unit->name, unit_file_last(revision_file(unit->written), "Service", "ExecStopPost"));
    podman = own + (own[0] == '-');
    verb = strstr(podman, is_pod ? " pod rm " : " rm ");
    if (verb == NULL)
        return NULL;
    filter = xasprintf(is_pod ? "pod=%s" : "name=^\\Q%s\\E$$", names.items[0]);
    quoted_filter = exec_line_quote(filter, false);
    quoted_unit = exec_line_quote(unit->name, false);
    return xasprintf("/bin/sh -c '" SCRIPT "' %s %s %s %.*s", quoted_unit, quoted_filter,
                     is_pod ? "{{.Pod}} 'pod rm'" : "{{.ID}} 'rm -v'", (int)(verb - podman), podman);
}

static void on_end(void *data)
{
    struct container_cleanup *cleanup = data;

    agent_unit_mark_dirty(cleanup->agent, cleanup->unit);
}

static void begin(struct agent *agent, struct local_unit *unit)
{
    _cleanup_(freep) char *command = command_for(unit, false) ?: command_for(unit, true),
                          *description = xasprintf("Remove what %s has left in Podman", unit->name);
    _cleanup_(unit_file_freep) struct unit_file *service = unit_file_new();
    struct podman_order order = {.description = description, .service = service, .on_end = on_end};

    if (command == NULL || agent->podman.directory == NULL)
        return;
    unit_file_add(service, "Unit", "Before", unit->name); /* A timer or another unit may start it. */
    UNIT_OPTION_FOREACH (option, revision_file(unit->written), "Service", "Environment") {
        _cleanup_(freep) char *value = unit_name_expand(unit->name, option->value);

        unit_file_add(service, "Service", "Environment", value);
    }
    unit_file_add(service, "Service", "ExecStart", command);
    unit_file_add(service, "Service", "TimeoutStartSec", "2min");
    order.data = unit->cleanup = NEW0(struct container_cleanup);
    *unit->cleanup = (struct container_cleanup){.agent = agent, .unit = unit};
    unit->cleanup->task = podman_task_start(agent, &order);
}

static void end_if_done(struct local_unit *unit)
{
    const char *text;
    const enum prepare_result result =
        unit->cleanup != NULL ? podman_task_result(unit->cleanup->task, &text) : PREPARE_WAITING;

    if (result == PREPARE_WAITING)
        return;
    if (result == PREPARE_FAILED)
        agent_log(unit->name, LOG_WARNING, "cannot remove what it has left in Podman: %s", text);
    else if (text[0] != '\0')
        agent_log(unit->name, LOG_INFO, "removed what it had left in Podman");
    container_cleanup_free(TAKE_PTR(unit->cleanup));
}

void container_cleanup_review(struct agent *agent, struct local_unit *unit)
{
    end_if_done(unit);
    if (!unit->exit.needs_cleanup || unit->cleanup != NULL || unit->work.busy)
        return;
    unit->exit.needs_cleanup = false;
    if (agent_unit_is_down(unit) && !agent_unit_is_foreign(unit))
        begin(agent, unit);
    end_if_done(unit); /* A task may fail at once. */
}

void container_cleanup_free(struct container_cleanup *cleanup)
{
    if (cleanup != NULL)
        podman_task_free(cleanup->task);
    free(cleanup);
}
