/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/queries/one_unit.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/parse.h"
#include "fleetd/api/credentials/users.h"
#include "fleetd/api/images/digests.h"
#include "fleetd/api/machines/machines.h"
#include "fleetd/api/monitoring/own_problems.h"
#include "fleetd/api/move/mirrors.h"
#include "fleetd/api/queries/refusals.h"
#include "fleetd/api/queries/run_journals.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/runs.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/problems/legacy.h"
#include "protocol/limits.h"
#include "raftstore/registry/machine_names.h"
#include "units/quadlet/quadlet.h"

#define STATUS_LINES  10
#define JOURNAL_LINES 10

/* ---- the answer about states ---- */

static json_t *report_json(const struct scheduler_report *report)
{
    json_t *json = json_object();

    http_json_set_text(json, "result", report->result);
    http_json_set_text(json, "error", report->error);
    http_json_set_text(json, "skipped", report->skipped);
    if (report->restarts > 0 || copy_awaits_restart(report))
        http_json_set_text(json, "lastExit", report->details->last_exit);
    http_json_set_text(json, "hash", report->hash);
    http_json_set_count(json, "generation", report->generation);
    json_object_set_new(json, "launched", json_boolean(copy_is_launched(report)));
    return json;
}

/* Returns systemd's state of the unit or, without an answer, the agent's last report. */
static json_t *unit_json(const json_t *answer, const struct scheduler_report *report)
{
    json_t *unit = json_object_get(answer, "unit"), *json;

    if (json_is_object(unit))
        return json_incref(unit);
    json = json_object();
    if (report == NULL)
        return json;
    http_json_set_text(json, "loadState", report->load_state);
    http_json_set_text(json, "activeState", report->active_state);
    http_json_set_text(json, "subState", report->sub_state);
    return json;
}

static void copy_member(json_t *to, const json_t *answer, const char *key)
{
    json_t *value = json_object_get(answer, key);

    if (value != NULL)
        json_object_set(to, key, value);
}

json_t *api_hosts_machine_json(const struct api_hosts *hosts, const struct asked_host *asked)
{
    const struct registry_machine *machine =
        registry_machine(api_registry(hosts->request), asked->machine_id);
    json_t *json = json_object();

    http_json_set_text(json, "machineID", asked->machine_id);
    http_json_set_text(json, "hostname", registry_hostname(api_registry(hosts->request), asked->machine_id));
    http_json_set_text(json, "machineIP", machine != NULL ? machine->public_ip : "");
    if (machine != NULL)
        http_json_set_text(json, "machineState", api_machine_state(api_scheduler(hosts->request), machine));
    http_json_set_text(json, "error", asked->error);
    return json;
}

static json_t *warnings_json(const struct api_request *request, const char *unit, const char *machine_id,
                             const struct scheduler_report *report)
{
    json_t *warnings = credential_warnings(request, unit, machine_id);
    const struct registry *registry = api_registry(request);
    const struct registry_unit *stored = registry_unit(registry, unit);
    _cleanup_(strlist_done) struct strlist texts = {0};

    if (stored != NULL && report != NULL) {
        legacy_add_warnings(registry, stored, registry_content_on(registry, stored, machine_id, report->hash),
                            true, &texts);
        refusals_explain(api_scheduler(request), registry, stored, report->details->refused, &texts);
    }
    for (size_t i = 0; i < texts.count; i++)
        json_array_append_new(warnings, http_json_text(texts.items[i]));
    if (report != NULL && report->details->warning[0] != '\0')
        json_array_append_new(warnings, http_json_text(report->details->warning));
    if (copy_serving_fault(report) != NULL)
        json_array_append_new(warnings, http_json_text(copy_serving_fault(report)));
    return warnings;
}

/* The host names the volume only if it exists, and says whether it may have data. */
static bool has_empty_volume(const json_t *answer)
{
    json_t *found = json_object_get(answer, "stateDirectories");

    return json_object_size(found) == 1 && json_is_false(json_object_iter_value(json_object_iter(found)));
}

json_t *api_hosts_status_json(const struct api_hosts *hosts, const struct asked_host *asked, const char *unit,
                              const json_t *answer)
{
    const struct scheduler_report *report =
        scheduler_report(api_scheduler(hosts->request), asked->machine_id, unit);
    json_t *json = api_hosts_machine_json(hosts, asked);

    json_object_set_new(json, "unit", unit_json(answer, report));
    if (report != NULL)
        json_object_set_new(json, "fleet", report_json(report));
    http_json_set_array(json, "warnings", warnings_json(hosts->request, unit, asked->machine_id, report));
    if (hosts->volume != NULL)
        json_object_set_new(json, "volumeIsEmpty", json_boolean(has_empty_volume(answer)));
    copy_member(json, answer, "processes");
    copy_member(json, answer, "processesLeftOut");
    copy_member(json, answer, "journal");
    copy_member(json, answer, "journalError");
    return json;
}

/* 'status' may be NULL. Borrowed. */
static const char *reason_of(const struct api_request *request, const struct registry_unit *unit,
                             const struct scheduler_status *status)
{
    if (status == NULL)
        return unit->reason;
    if (status->outcome == OUTCOME_ACTIVE &&
        copy_has_finished(scheduler_report(api_scheduler(request), unit->target, unit->name), unit))
        return "it has finished";
    return status->reason[0] != '\0' ? status->reason : unit->reason;
}

json_t *api_hosts_unit_json(const struct api_request *request, const struct registry_unit *unit)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status =
        scheduler_leads(api_scheduler(request)) ? scheduler_status_brief(api_scheduler(request), unit->name)
                                                : NULL;
    json_t *json = json_object();

    http_json_set_text(json, "name", unit->name);
    http_json_set_text(json, "desiredState", unit_state_to_string(unit->desired));
    http_json_set_text(json, "hash", unit->content->hash);
    api_image_describe(json, unit, unit->content);
    http_json_set_text(json, "target", unit->target);
    json_object_set_new(json, "global", json_boolean(unit->requirements->global));
    if (status != NULL)
        http_json_set_text(json, "state", unit_outcome_to_string(status->outcome));
    http_json_set_text(json, "reason", reason_of(request, unit, status));
    json_object_set_new(json, "quotedMachineID",
                        http_json_text(status != NULL && status->includes_error ? status->machine_id : ""));
    if (status != NULL) {
        json_object_set_new(json, "mirror", api_mirror_json(request, unit->name));
        own_problems_of_unit(request, unit, json);
    }
    if (registry_last_run(unit) != NULL)
        json_object_set_new(json, "lastRun", api_run_json(unit, registry_last_run(unit)));
    return json;
}

static json_t *status_answer(const struct api_hosts *hosts)
{
    const struct registry_unit *unit = registry_unit(api_registry(hosts->request), hosts->request->name);
    json_t *json = api_hosts_unit_json(hosts->request, unit), *machines = json_array();

    for (size_t i = 0; i < hosts->count; i++)
        json_array_append_new(
            machines, api_hosts_status_json(hosts, &hosts->asked[i], unit->name, hosts->asked[i].answer));
    http_json_set_array(json, "machines", machines);
    http_json_set_nonzero(json, "machinesLeftOut", hosts->left_out);
    return json;
}

/* ---- the answer about journals ---- */

struct entry {
    json_t *json;
    uint64_t usec;
    size_t order; /* The hosts' order, which entries of the same time keep. */
};

static int compare_entries(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;

    if (x->usec != y->usec)
        return x->usec < y->usec ? -1 : 1;
    return x->order < y->order ? -1 : 1;
}

static json_t *merge_entries(const struct api_hosts *hosts)
{
    _cleanup_(freep) struct entry *entries = NULL;
    size_t count = 0, capacity = 0, i;
    json_t *merged = json_array(), *entry;

    for (size_t h = 0; h < hosts->count; h++)
        json_array_foreach (json_object_get(hosts->asked[h].answer, "entries"), i, entry) {
            const char *usec = json_string_value(json_object_get(entry, "__REALTIME_TIMESTAMP"));

            if (!json_is_object(entry))
                continue;
            json_object_set_new(entry, "_MACHINE_ID", json_string(hosts->asked[h].machine_id));
            GROW(entries, capacity, count + 1);
            entries[count] = (struct entry){entry, usec != NULL ? strtoull(usec, NULL, 10) : 0, count};
            count++;
        }
    if (count > 1)
        qsort(entries, count, sizeof *entries, compare_entries);
    for (i = 0; i < count; i++)
        json_array_append(merged, entries[i].json);
    return merged;
}

static void add_cursor(struct strbuf *cursors, const char *machine_id, const char *place)
{
    if (place[0] != '\0')
        strbuf_addf(cursors, "%s%s:%s", cursors->size > 0 ? "," : "", machine_id, place);
}

/* How many places in journals a request may name. Jobs may run on any number of machines, and a place that is
 * lost would repeat the output there. */
static size_t cursors_max(const struct api_hosts *hosts)
{
    return hosts->output ? API_OUTPUT_HOSTS_MAX : API_HOSTS_ASKED_MAX;
}

/* Writes the place in each machine's journal for the next request. A machine that has not answered, or was
 * not asked, keeps its old place. So nothing is left out or read twice when it answers again. */
static char *merge_cursors(const struct api_hosts *hosts)
{
    struct strbuf cursors = {0};
    size_t count = hosts->count;

    for (size_t i = 0; i < hosts->count; i++) {
        const struct asked_host *asked = &hosts->asked[i];
        const char *place = json_string_value(json_object_get(asked->answer, "cursor"));

        if (place == NULL || strlen(place) > HOST_CURSOR_MAX || strchr(place, ',') != NULL)
            place = asked->from;
        add_cursor(&cursors, asked->machine_id, place);
    }
    for (size_t i = 0; i + 1 < hosts->cursors.count && count < cursors_max(hosts); i += 2) {
        const char *machine_id = hosts->cursors.items[i];

        if (api_hosts_find(hosts, machine_id) != NULL ||
            registry_machine(api_registry(hosts->request), machine_id) == NULL)
            continue;
        add_cursor(&cursors, machine_id, hosts->cursors.items[i + 1]);
        count++;
    }
    return strbuf_take(&cursors);
}

/* The machines that have entries of the units from before a move, and were not asked. */
static json_t *not_asked_json(const struct api_hosts *hosts)
{
    json_t *list = json_array();

    for (size_t i = 0; i < hosts->past.count; i++) {
        const struct past_machine *past = &hosts->past.items[i];
        const struct asked_host *asked = api_hosts_find(hosts, past->machine_id);
        _cleanup_(freep) char *why = NULL;
        json_t *json;

        if (past->is_guess || (asked != NULL && api_hosts_asks_about(asked, past->unit)))
            continue;
        why = api_hosts_why_not_past(hosts, past->machine_id);
        json = json_object();
        http_json_set_text(json, "name", past->unit);
        http_json_set_text(json, "machineID", past->machine_id);
        http_json_set_text(json, "hostname",
                           registry_hostname(api_registry(hosts->request), past->machine_id));
        http_json_set_count(json, "until", past->left_wall_ms);
        http_json_set_text(json, "error",
                           why != NULL ? why : "too many machines have the units: name this one");
        json_array_append_new(list, json);
    }
    return list;
}

/* What a client needs to follow the units without a gap. */
static void set_followed(json_t *json, const struct api_hosts *hosts)
{
    if (hosts->followed.patterns.count > 0)
        http_json_set_array(json, "followed", http_json_texts(&hosts->units));
    http_json_set_if_true(json, "unitsLeftOut", hosts->followed.is_cut);
    if (streq(api_query(hosts->request, "past"), "yes"))
        http_json_set_count(json, "askedUsec", hosts->asked_wall_ms * 1000);
}

json_t *api_hosts_journal_json(const struct api_hosts *hosts)
{
    _cleanup_(freep) char *cursor = merge_cursors(hosts);
    json_t *json = json_object(), *machines = json_array();
    bool more = false;

    for (size_t i = 0; i < hosts->count; i++) {
        const json_t *answer = hosts->asked[i].answer;
        json_t *machine = api_hosts_machine_json(hosts, &hosts->asked[i]);

        more = more || json_is_true(json_object_get(answer, "more"));
        http_json_set_if_true(machine, "more", json_is_true(json_object_get(answer, "more")));
        copy_member(machine, answer, "searchedFrom");
        copy_member(machine, answer, "foreignLines");
        copy_member(machine, answer, "unattributedLines");
        copy_member(machine, answer, "deletedLines");
        copy_member(machine, answer, "journalBegin");
        json_array_append_new(machines, machine);
    }
    if (!hosts->several)
        http_json_set_text(json, "name", hosts->request->name);
    http_json_set_array(json, "entries", merge_entries(hosts));
    http_json_set_array(json, "machines", machines);
    http_json_set_nonzero(json, "machinesLeftOut", hosts->left_out);
    if (hosts->run > 0)
        http_json_set_count(json, "run", (uint64_t)hosts->run);
    http_json_set_array(json, "notAsked", not_asked_json(hosts));
    set_followed(json, hosts);
    http_json_set_text(json, "cursor", cursor);
    json_object_set_new(json, "more", json_boolean(more));
    return json;
}

/* ---- requests ---- */

/* Reads a whole number from the query, and limits it to 'max'. */
static int read_number(const struct api_request *request, const char *key, uint64_t otherwise, uint64_t max,
                       uint64_t *ret, struct err *err)
{
    const char *text = api_query(request, key);

    *ret = otherwise;
    if (text[0] == '\0')
        return 0;
    if (strlen(text) > 9 || parse_uint64(text, 0, UINT64_MAX, ret) < 0)
        return err_set(err, -EINVAL, "\"%s\" must be a whole number, not \"%.40s\"", key, text);
    if (*ret > max)
        *ret = max;
    return 0;
}

int api_hosts_read_cursor(struct api_hosts *hosts, const char *cursor, struct err *err)
{
    struct strlist pairs = {0};
    int r = 0;

    if (strlen(cursor) > cursors_max(hosts) * (MACHINE_ID_SIZE + HOST_CURSOR_MAX + 1))
        return err_set(err, -EINVAL, "\"cursor\" is invalid: use one that this API has returned");
    strlist_add_split(&pairs, cursor, ',');
    for (size_t i = 0; i < pairs.count && r == 0; i++) {
        char *colon = strchr(pairs.items[i], ':');

        if (colon == NULL || colon - pairs.items[i] != MACHINE_ID_SIZE - 1 ||
            strlen(colon + 1) > HOST_CURSOR_MAX || i >= cursors_max(hosts)) {
            r = err_set(err, -EINVAL, "\"cursor\" is invalid: use one that this API has returned");
            break;
        }
        *colon = '\0';
        strlist_add(&hosts->cursors, pairs.items[i]);
        strlist_add(&hosts->cursors, colon + 1);
    }
    strlist_done(&pairs);
    return r;
}

/* Begins a request about one unit. */
static int begin_one_unit(struct api_hosts *hosts, struct err *err)
{
    const struct api_request *request = hosts->request;
    const char *only = api_query(request, "machineID");

    if (registry_unit(api_registry(request), request->name) == NULL)
        return err_set(err, -ENOENT, "unit does not exist");
    if (only[0] != '\0' && registry_machine(api_registry(request), only) == NULL)
        return err_set(err, -ENOENT, "machine does not exist");
    strlist_add(&hosts->units, request->name);
    return 0;
}

static int read_volume(struct api_hosts *hosts, struct err *err)
{
    const struct registry_unit *unit = registry_unit(api_registry(hosts->request), hosts->request->name);
    const char *name = api_query(hosts->request, "volume");

    if (name[0] == '\0')
        return 0;
    hosts->volume = xasprintf(QUADLET_VOLUME_PREFIX "%s", name);
    if (!strlist_has(&unit->requirements->state.directories, hosts->volume))
        return err_set(err, -ENOENT, "the unit has no volume \"%.64s\"", name);
    hosts->question.state_directories = &hosts->volume;
    hosts->question.n_state_directories = 1;
    return 0;
}

int api_status_get(struct api_request *request, struct err *err)
{
    struct api_hosts *hosts =
        api_hosts_new(request, FLEET__HOST_QUESTION__HOST_QUESTION_STATUS, status_answer);
    uint64_t lines;
    int r = begin_one_unit(hosts, err);

    if (r >= 0)
        r = read_number(request, "lines", STATUS_LINES, API_JOURNAL_LINES_MAX, &lines, err);
    if (r >= 0)
        r = read_volume(hosts, err);
    if (r < 0)
        return r;
    hosts->question.lines = (uint32_t)lines;
    api_hosts_ask(hosts);
    return 0;
}

int api_journal_get(struct api_request *request, struct err *err)
{
    struct api_hosts *hosts =
        api_hosts_new(request, FLEET__HOST_QUESTION__HOST_QUESTION_JOURNAL, api_hosts_journal_json);
    uint64_t wait_ms, lines;
    int r = begin_one_unit(hosts, err);

    if (r >= 0)
        r = read_number(request, "lines", JOURNAL_LINES, API_JOURNAL_LINES_MAX, &lines, err);
    if (r >= 0)
        r = read_number(request, "waitMs", 0, API_JOURNAL_WAIT_MS_MAX, &wait_ms, err);
    if (r >= 0)
        r = api_hosts_read_cursor(hosts, api_query(request, "cursor"), err);
    if (r >= 0)
        r = api_query_number(request, "followSinceUsec", 0, &hosts->follow_since_usec, err);
    if (r < 0)
        return r;
    if (request->stale)
        return api_answer_no_leader(request, "journals are read through the leader");
    hosts->question.lines = (uint32_t)lines;
    hosts->question.all_fields = streq(api_query(request, "fields"), "all");
    run_journals_choose(hosts, NULL);
    api_hosts_follow(hosts, wait_ms);
    api_hosts_ask(hosts);
    return 0;
}
