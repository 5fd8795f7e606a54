/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/systemd/loaded_file.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/agent/files/host_unit.h"
#include "fleetd/agent/systemd/call.h"

bool loaded_file_prepare_start(struct local_unit *unit)
{
    struct unit_loaded_file *loaded = &unit->loaded;
    const bool is_removed = loaded->host_file != NULL && !host_unit_is_at(loaded->host_file);

    loaded->has_failed = false;
    loaded->judges_start = loaded->refuses_host_file;
    if (is_removed) {
        free(TAKE_PTR(loaded->host_file));
        unit->link.stale = AGENT_STALE_YES;
        unit->unload = UNLOAD_REJECTED;
    }
    return !is_removed;
}

/* A unit without a file, such as a device, has no path. fleetd's sandbox may hide the directory of the links
 * of a user's systemd. */
static bool is_clusters(const struct agent *agent, const struct local_unit *unit, const char *path)
{
    _cleanup_(freep) char *link = xasprintf("%s/%s", agent->links, unit->name);

    if (path[0] == '\0' || agent_files_is(agent->directory_fd, unit->name, path))
        return true;
    if (!host_unit_is_at(path))
        return streq(path, link) || str_has_prefix(path, agent->directory);
    return host_unit_is_same(path, revision_file(unit->written));
}

static void on_fragment_path(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct local_unit *unit = call->units[0];
    struct unit_loaded_file *loaded = &unit->loaded;
    const bool is_judged = call->tag != 0;
    _cleanup_(freep) char *before = NULL;
    const char *path;

    loaded->is_pending = false;
    agent_unit_mark_unreported(call->agent, unit);
    if (error != NULL || unit->written == NULL || sd_bus_message_read(m, "v", "s", &path) < 0)
        return;
    before = TAKE_PTR(loaded->host_file);
    if (is_clusters(call->agent, unit, path)) {
        loaded->has_failed = false;
        return;
    }
    loaded->host_file = xstrdup(path);
    loaded->has_failed = loaded->has_failed || is_judged;
    if (before == NULL)
        agent_log(unit->name, LOG_WARNING, "systemd runs %s instead of the cluster's file", path);
}

/* A question about a unit that is down would make systemd load it. */
static bool is_due(const struct agent *agent, const struct local_unit *unit)
{
    const struct unit_loaded_file *loaded = &unit->loaded;

    if (!agent->attached || agent->links == NULL || unit->written == NULL || agent_unit_is_foreign(unit))
        return false;
    if (agent_unit_is_down(unit) && loaded->host_file == NULL)
        return false;
    return !loaded->was_asked || loaded->run != unit->state.run;
}

bool loaded_file_review(struct agent *agent, struct local_unit *unit)
{
    struct unit_loaded_file *loaded = &unit->loaded;

    if (loaded->is_pending || !is_due(agent, unit))
        return !loaded->is_pending;
    if (systemd_calls_full(agent))
        return false;
    /* The unit is not busy for this, so that it misses no signal. It is not freed while it is pending. */
    systemd_send_tagged(agent, systemd_new_get(agent, unit->name, "FragmentPath"), on_fragment_path, unit,
                        loaded->judges_start);
    loaded->run = unit->state.run;
    loaded->was_asked = loaded->is_pending = true;
    loaded->judges_start = false;
    return false;
}

void loaded_file_fill_report(const struct local_unit *unit, struct unit_report *report)
{
    const struct unit_loaded_file *loaded = &unit->loaded;

    if (loaded->host_file == NULL)
        return;
    report->message.host_file = loaded->host_file;
    if (!loaded->has_failed || !loaded->refuses_host_file)
        return;
    report->message.result = (char *)"error";
    report->message.error = unit_report_keep(
        report, xasprintf("systemd has started it from %s instead of the cluster's file: remove that file if "
                          "it still exists, and run fleetctl restart --all-at-once %s",
                          loaded->host_file, unit->name));
}
