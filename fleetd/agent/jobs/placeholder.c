/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/placeholder.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "fleetd/agent/jobs/systemd_runs.h"

/* A restarted fleetd recognises placeholders by this text. HASH is its unit_hash(). */
#define TEXT                                                                                          \
    "[Unit]\nDescription=Placeholder for a job that fleet runs only once\nConditionPathExists=!/\n\n" \
    "[Service]\nExecStart=/bin/true\n"
#define HASH "ad00b49a425458d2839b3be918a3ea0dc471f5e3"

#define ENDED_FILE "50-fleet-ended.conf"
#define ENDED_TEXT \
    "# Made by fleetd: this job does not run again after its success.\n[Unit]\nConditionPathExists=!%s\n"

bool placeholder_is(const struct local_unit *unit)
{
    return streq(unit->hash[0] != '\0' ? unit->hash : revision_hash(unit->written), HASH);
}

static bool is_assigned(const struct local_unit *unit)
{
    return unit->desired > AGENT_DESIRED_ABSENT && !placeholder_is(unit);
}

static bool is_down(const struct local_unit *unit)
{
    return unit->state.known && unit->job.type == AGENT_JOB_NONE && agent_unit_is_down(unit);
}

bool placeholder_review(struct local_unit *unit)
{
    if (!placeholder_is(unit))
        return true;
    if (!unit->work.busy && unit->link.stale == AGENT_STALE_NO && is_down(unit))
        unit->may_run = false;
    return !unit->may_run;
}

bool placeholder_must_replace(const struct agent *agent, const struct local_unit *unit)
{
    if (unit->desired != AGENT_DESIRED_ABSENT || unit->written == NULL || agent_unit_is_foreign(unit) ||
        unit->work.busy || unit->on_recorded != NULL || placeholder_is(unit) || !is_down(unit))
        return false;
    for (const struct local_unit *timer = agent->timers; timer != NULL; timer = timer->timer.next)
        if (is_assigned(timer) && streq(timer->timer.starts, unit->name))
            return true;
    return false;
}

void placeholder_add_names(const struct agent *agent, struct strlist *names)
{
    for (const struct local_unit *timer = agent->timers; timer != NULL; timer = timer->timer.next) {
        const struct local_unit *service = agent_find(agent, timer->timer.starts);

        if (is_assigned(timer) && service != NULL && placeholder_is(service))
            strlist_add(names, service->name);
    }
    for (const struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        for (size_t i = 0; i < unit->jobs.count && is_assigned(unit); i++) {
            const char *name = unit->jobs.items[i];
            const struct local_unit *job = agent_find(agent, name);

            if ((job == NULL || placeholder_is(job) || (!is_assigned(job) && is_down(job))) &&
                !strlist_has(names, name))
                strlist_add(names, name);
        }
}

static bool needs_condition(const struct agent *agent, const struct local_unit *job)
{
    if (job->desired != AGENT_DESIRED_LAUNCHED || (job->watch != NULL && job->watch->has_timer))
        return false;
    for (const struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        if (is_assigned(unit) && strlist_has(&unit->jobs, job->name))
            return true;
    return false;
}

/* Until the agent knows of the success, the condition tests the recorder's note. The caller owns the text. */
static char *condition_text(const struct local_unit *job)
{
    _cleanup_(freep) char *link =
        run_note_link(job->dropin.notes, job->name, job->dropin.job, job->dropin.hash);

    return xasprintf(ENDED_TEXT, job->has_succeeded ? "/" : link);
}

void placeholder_update_job(const struct agent *agent, struct local_unit *job)
{
    _cleanup_(freep) char *directory = NULL, *text = NULL;
    _cleanup_(closep) int fd = -EBADF;
    struct err err = {0};
    struct agent_file_id id = {0};
    int r;

    if (!agent_dropin_notes(&job->dropin) || job->work.busy || job->desired == AGENT_DESIRED_UNKNOWN)
        return;
    directory = xasprintf("%s/%s.d", agent->dropin_directory, job->name);
    fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    text = job->written != NULL && needs_condition(agent, job) ? condition_text(job) : NULL;
    if (fd < 0 ||
        (text != NULL ? agent_files_compare(fd, ENDED_FILE, text, strlen(text), &id) == AGENT_CONTENT_SAME
                      : faccessat(fd, ENDED_FILE, F_OK, 0) < 0))
        return;
    r = text != NULL ? agent_files_write(fd, ENDED_FILE, text, strlen(text), false, &err)
                     : agent_files_remove(fd, ENDED_FILE, &err);
    if (r < 0)
        agent_log(job->name, LOG_WARNING, "%s", err_text(&err, r));
    else if (job->link.stale == AGENT_STALE_NO)
        job->link.stale = AGENT_STALE_UNKNOWN;
}

Fleet__ShareUnit placeholder_assignment(const char *name)
{
    Fleet__ShareUnit assignment = FLEET__SHARE_UNIT__INIT;

    assignment.name = (char *)name;
    assignment.hash = HASH;
    assignment.text = (ProtobufCBinaryData){sizeof TEXT - 1, (uint8_t *)TEXT};
    assignment.desired = FLEET__DESIRED_STATE__DESIRED_LOADED;
    assignment.generation = 1; /* Lower than any generation of the job itself. */
    return assignment;
}
