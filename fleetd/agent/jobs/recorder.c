/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/recorder.h"

#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/agent/jobs/recorder_name.h"
#include "fleetd/agent/systemd/call.h"

/* The job that waits for this recorder; NULL: none. */
static struct local_unit *find_waiting(const struct agent *agent, const char *recorder)
{
    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        if (unit->on_recorded != NULL && streq(recorder_name(unit->name).text, recorder))
            return unit;
    return NULL;
}

void recorder_end_wait(struct agent *agent, struct local_unit *unit)
{
    recorder_done *done = TAKE_PTR(unit->on_recorded);

    if (done == NULL)
        return;
    done(agent, unit);
    agent_unit_mark_dirty(agent, unit);
}

void recorder_job_removed(struct agent *agent, const char *name)
{
    struct local_unit *unit = str_has_prefix(name, RECORDER_PREFIX) ? find_waiting(agent, name) : NULL;

    if (unit != NULL)
        recorder_end_wait(agent, unit);
}

/* With this mode, the recorder's Requires= cannot start the job again if it has ended meanwhile. */
static void queue(struct agent *agent, const char *recorder)
{
    systemd_send(agent, systemd_new_call(agent, "StartUnit", "ss", recorder, "ignore-requirements"),
                 systemd_ignore_reply, NULL, 0);
}

/* The call has no unit: a signal may end the wait before the reply, and the unit may be freed then. */
static void on_listed(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent *agent = call->agent;
    struct systemd_row job, recorder;
    struct local_unit *unit, *tmp;

    if (error != NULL || sd_bus_message_enter_container(m, 'a', SYSTEMD_ROW) < 0 ||
        systemd_read_row(m, &job) <= 0 || systemd_read_row(m, &recorder) <= 0) {
        HASH_ITER (hh, agent->units, unit, tmp) /* It is not known which job this reply is about. */
            recorder_end_wait(agent, unit);
        return;
    }
    unit = find_waiting(agent, recorder.id);
    if (unit == NULL || (recorder.job_id != 0 && job.job_id == 0))
        return;
    if (recorder.job_id == 0 && streq(job.job_type, "start"))
        queue(agent, recorder.id);
    recorder_end_wait(agent, unit);
}

void recorder_await(struct agent *agent, struct local_unit *unit, recorder_done *done)
{
    sd_bus_message *m = systemd_new_call(agent, "ListUnitsByNames", "");

    unit->on_recorded = done;
    if (m != NULL) {
        sd_bus_message_open_container(m, 'a', "s");
        sd_bus_message_append(m, "s", unit->name);
        sd_bus_message_append(m, "s", recorder_name(unit->name).text);
        sd_bus_message_close_container(m);
    }
    systemd_send(agent, m, on_listed, NULL, 0);
}
