/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/queries/output.h"

#include <errno.h>

#include <utlist.h>

#include "base/cleanup.h"
#include "fleetd/api/queries/one_unit.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/runs.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"
#include "raftstore/registry/machine_names.h"

/* A short job ends before that, and then its hosts are asked only once. */
#define FIRST_LINES_MS 100

#define DETAILS_MAX 32 /* With more units, only those that have ended are in the answer. */

bool api_output_has_ended(const struct api_request *request, const struct api_launch *launch,
                          const char *name)
{
    const struct registry_unit *unit = api_launch_unit(launch, api_registry(request), name);

    return unit == NULL || unit->desired != UNIT_STATE_LAUNCHED || api_launch_final_run(launch, unit) != NULL;
}

static bool has_ended(const struct api_hosts *hosts, const char *name)
{
    return api_output_has_ended(hosts->request, &hosts->launch, name);
}

static bool one_has_ended(const struct api_hosts *hosts)
{
    for (size_t i = 0; i < hosts->units.count; i++)
        if (has_ended(hosts, hosts->units.items[i]))
            return true;
    return false;
}

/* ---- the answer ---- */

static json_t *run_json(const struct api_request *request, const struct registry_unit *unit,
                        const struct registry_run *run)
{
    json_t *json = api_run_json(unit, run);

    http_json_set_text(json, "hostname", registry_hostname(api_registry(request), run->machine_id));
    return json;
}

/* The name belongs to no unit, or to another one. */
static json_t *gone_json(const char *name)
{
    return json_pack("{s:s, s:b, s:s}", "name", name, "waiting", 0, "state",
                     unit_outcome_to_string(OUTCOME_GONE));
}

static json_t *unit_json(const struct api_request *request, const struct api_launch *launch,
                         const struct registry_unit *unit)
{
    const char *name = unit->name;
    const struct registry_run *final = api_launch_final_run(launch, unit);
    const size_t run_count = final != NULL ? (size_t)(final - unit->runs.items) + 1 : unit->runs.count;
    _cleanup_(scheduler_status_freep) struct scheduler_status *status =
        scheduler_status_brief(api_scheduler(request), name);
    json_t *json = json_object(), *runs = json_array();
    struct registry_run run;

    http_json_set_text(json, "name", name);
    json_object_set_new(json, "waiting",
                        json_boolean(!api_output_has_ended(request, launch, name) &&
                                     !api_run_goes_on(request, unit, unit->target, &run)));
    http_json_set_text(json, "state", unit_outcome_to_string(status->outcome));
    http_json_set_text(json, "result",
                       run_result_to_string(final != NULL ? final->result : unit->runs.finished));
    http_json_set_text(json, "machineID", status->machine_id);
    http_json_set_text(json, "hostname", registry_hostname(api_registry(request), status->machine_id));
    http_json_set_text(json, "reason", status->reason);
    for (size_t i = 0; i < run_count; i++)
        json_array_append_new(runs, run_json(request, unit, &unit->runs.items[i]));
    http_json_set_array(json, "runs", runs);
    return json;
}

json_t *api_output_unit_json(const struct api_request *request, const struct api_launch *launch,
                             const char *name, bool ended)
{
    const struct registry_unit *unit = api_launch_unit(launch, api_registry(request), name);
    json_t *json = unit != NULL ? unit_json(request, launch, unit) : gone_json(name);

    json_object_set_new(json, "ended", json_boolean(ended));
    return json;
}

/* A job that has ended since the hosts were asked may have written more than the answer has. So "ended" is
 * what was known then. */
static json_t *output_json(const struct api_hosts *hosts)
{
    json_t *json = api_hosts_journal_json(hosts), *units = json_array();

    for (size_t i = 0; i < hosts->units.count; i++) {
        const bool ended = strlist_has(&hosts->ended, hosts->units.items[i]);

        if (ended || hosts->units.count <= DETAILS_MAX)
            json_array_append_new(
                units, api_output_unit_json(hosts->request, &hosts->launch, hosts->units.items[i], ended));
    }
    http_json_set_array(json, "units", units);
    for (size_t i = 0; i < hosts->count && hosts->ended.count > 0; i++)
        if (hosts->asked[i].is_over_budget) /* Otherwise the client would end without these lines. */
            json_object_set_new(json, "more", json_true());
    return json;
}

/* ---- the request ---- */

static int read_request(struct api_hosts *hosts, struct err *err)
{
    const char *identifier, *cursor;
    uint64_t wait_ms;
    int r = http_json_get_string(hosts->body, "identifier", &identifier, err);

    hosts->output = true;
    if (r >= 0)
        r = http_json_get_string(hosts->body, "cursor", &cursor, err);
    if (r >= 0)
        r = api_hosts_read_cursor(hosts, cursor, err);
    if (r >= 0)
        r = http_json_get_count(hosts->body, "waitMs", 0, &wait_ms, err);
    if (r >= 0)
        r = http_json_get_string(hosts->body, "hash", &hosts->launch.hash, err);
    if (r >= 0)
        r = http_json_get_count(hosts->body, "launchedBy", 0, &hosts->launch.version, err);
    if (r < 0)
        return r;
    if (identifier[0] == '\0')
        return err_set(err, -EINVAL, "\"identifier\" must be the SyslogIdentifier= of the units");
    hosts->search.output = (char *)identifier;
    hosts->search.oldest_first = true;
    hosts->question.search = &hosts->search;
    hosts->question.lines = API_JOURNAL_LINES_MAX;
    hosts->question.wait_ms = wait_ms < API_JOURNAL_WAIT_MS_MAX ? wait_ms : API_JOURNAL_WAIT_MS_MAX;
    return 0;
}

int api_output_begin(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    return api_hosts_begin(request, message, API_OUTPUT_UNITS_MAX, FLEET__HOST_QUESTION__HOST_QUESTION_SEARCH,
                           output_json, read_request, err);
}

/* The jobs that have ended come first. So there is an answer with all output of some of them, even if they
 * have run on more machines than one request may ask. */
static void ask_finally(struct api_hosts *hosts)
{
    char **units = hosts->units.items;

    for (size_t i = 0; i < hosts->units.count; i++)
        if (has_ended(hosts, units[i])) {
            char *const ended = units[i];

            strlist_add(&hosts->ended, ended);
            units[i] = units[hosts->ended.count - 1];
            units[hosts->ended.count - 1] = ended;
        }
    hosts->search.sync = true;
    /* This query is short. Followers of journals may hold all ordinary ones for as long as they like. */
    if (hosts->request->client.class == QUOTA_PRIVILEGED)
        hosts->request->client.class = QUOTA_ACTION;
    api_hosts_ask_finally(hosts);
}

int api_output_ask(struct api_request *request, struct err *err)
{
    struct api_hosts *hosts = request->work;

    if (one_has_ended(hosts)) {
        ask_finally(hosts);
        return 0;
    }
    api_hosts_follow(hosts, hosts->question.wait_ms);
    if (hosts->follows && hosts->cursors.count == 0)
        api_hosts_ask_later(hosts, FIRST_LINES_MS);
    else
        api_hosts_ask(hosts);
    return 0;
}

void api_output_check(struct api *api, const char *unit)
{
    struct api_request *request, *next;

    DL_FOREACH_SAFE (api->lists[API_FOLLOWERS], request, next) {
        struct api_hosts *hosts = request->work;

        if (hosts->output && (unit[0] == '\0' || strlist_has(&hosts->units, unit)) && one_has_ended(hosts))
            ask_finally(hosts);
    }
}
