/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/cleanup.h"

#include "base/alloc.h"
#include "base/log.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/containers/service.h"
#include "fleetd/agent/containers/task.h"
#include "units/exec_line.h"
#include "units/name.h"

/* The arguments are the unit, its service, a filter, a format, the verb that removes, and Podman's command.
 * A filter without "=" is the name of a file that has the container's id.
 *
 * The name alone may be another unit's, and each container that the unit's commands create has the label. The
 * service must be down after the listing, so that the id is not of a later run. Without conmon, the first
 * removal fails, and only records the container's end. A pod fails in that way for its members, and again for
 * its infra container. */
#define SCRIPT                                                                                        \
    "service=$$1; shift; id=$$(filter=$$1 format=$$2; shift 3; "                                      \
    "case $$filter in *=*) ;; *) test -s \"%%t/$$filter\" || exit 0; "                                \
    "filter=id=$$(cat \"%%t/$$filter\") || exit;; esac; "                                             \
    "\"$$@\" ps -a -f \"label=PODMAN_SYSTEMD_UNIT=$$0\" -f \"$$filter\" --format $$format) || exit; " \
    "test -n \"$$id\" || exit 0; remove=\"$$3 -f -i -t 0 $$id\"; shift 3; "                           \
    "state=$$(systemctl show -P ActiveState -- \"$$service\") || exit; "                              \
    "case $$state in failed|inactive) for n in 1 2 3 4 5; do \"$$@\" $$remove && exit; done;; esac"

struct container_cleanup {
    struct agent *agent;
    struct local_unit *unit;
    struct podman_task *task;
};

/* The service of a unit, or of its surge copy. */
struct ended_service {
    const char *name;
    const char *suffix; /* Of the container's name and id file. */
    const struct unit_file *file;
    const struct strlist *tokens;
};

/* NULL: the service has no container or pod that can be found. The caller owns the command. */
static char *command_for(const char *unit, const struct ended_service *ended)
{
    _cleanup_(strlist_done) struct strlist names = {0}, pods = {0};
    _cleanup_(freep) char *own = NULL, *filter = NULL, *quoted_filter = NULL, *quoted_unit = NULL,
                          *quoted_service = NULL;
    const char *podman, *verb;

    written_unit_select(ended->tokens, CONTAINER_STEP ":" NOTE_NAME, &names);
    written_unit_select(ended->tokens, CONTAINER_STEP ":" NOTE_POD, &pods);
    /* The generator's command has the unit's GlobalArgs=. */
    own = unit_name_expand(unit, unit_file_last(ended->file, "Service", "ExecStopPost"));
    podman = own + (own[0] == '-');
    verb = strstr(podman, pods.count > 0 ? " pod rm " : " rm ");
    if (verb == NULL)
        return NULL;
    if (pods.count > 0)
        filter = xasprintf("pod=%s", pods.items[0]);
    else if (names.count > 0)
        filter = xasprintf("name=^\\Q%s%s\\E$$", names.items[0], ended->suffix);
    else if (strstr(verb, " --cidfile=") != NULL)
        filter = xasprintf("%.*s.cid%s", (int)(strrchr(unit, '.') - unit), unit, ended->suffix);
    else
        return NULL;
    quoted_filter = exec_line_quote(filter, false);
    quoted_unit = exec_line_quote(unit, false);
    quoted_service = exec_line_quote(ended->name, false);
    return xasprintf("/bin/sh -c '" SCRIPT "' %s %s %s %s %.*s", quoted_unit, quoted_service, quoted_filter,
                     pods.count > 0 ? "{{.Pod}} 'pod rm'" : "{{.ID}} 'rm -v'", (int)(verb - podman), podman);
}

static void on_end(void *data)
{
    struct container_cleanup *cleanup = data;

    agent_unit_mark_dirty(cleanup->agent, cleanup->unit);
}

static void begin(struct agent *agent, struct local_unit *unit, const struct ended_service *ended)
{
    _cleanup_(freep) char *command = command_for(unit->name, ended),
                          *description = xasprintf("Remove what %s has left in Podman", ended->name);
    _cleanup_(unit_file_freep) struct unit_file *service = unit_file_new();
    struct podman_order order = {.description = description, .service = service, .on_end = on_end};

    if (command == NULL || agent->podman.directory == NULL)
        return;
    unit_file_add(service, "Unit", "Before", ended->name); /* A timer or another unit may start it. */
    UNIT_OPTION_FOREACH (option, ended->file, "Service", "Environment") {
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
    if (agent_unit_is_down(unit) && !agent_unit_is_foreign(unit) && container_is_unit(unit->written) &&
        revision_file(unit->written) != NULL)
        begin(agent, unit,
              &(struct ended_service){unit->name, "", revision_file(unit->written),
                                      revision_tokens(unit->written)});
    end_if_done(unit); /* A task may fail at once. */
}

bool container_cleanup_surge(struct agent *agent, struct local_unit *unit, const struct helper *helper)
{
    _cleanup_(strlist_done) struct strlist generated = {0};
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    if (unit->cleanup != NULL)
        return false;
    written_unit_select(&helper->tokens, CONTAINER_STEP ":" NOTE_GENERATED, &generated);
    if (generated.count > 0 && unit_file_parse(helper->text, strlen(helper->text), &file, NULL) == 0)
        begin(agent, unit,
              &(struct ended_service){helper->name, CONTAINER_SURGE_SUFFIX, file, &helper->tokens});
    return true;
}

void container_cleanup_free(struct container_cleanup *cleanup)
{
    if (cleanup != NULL)
        podman_task_free(cleanup->task);
    free(cleanup);
}
