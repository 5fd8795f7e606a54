/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/wait.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/pages.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/needs.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"
#include "raftstore/registry/machine_names.h"
#include "units/name.h"

#define TIMEOUT_DEFAULT_MS 10000

enum until {
    UNTIL_SETTLED,
    UNTIL_PLACED,
    UNTIL_GONE,
    UNTIL_INACTIVE,
    UNTIL_ROLLED_OUT, /* No rollout of the unit is running. */
    UNTIL_PREPARED,   /* Settled, or its new revision waits only for the end of a run. */
    UNTIL_COUNT,
};

static const char *const until_words[UNTIL_COUNT] = {
    [UNTIL_SETTLED] = "settled",   [UNTIL_PLACED] = "placed",         [UNTIL_GONE] = "gone",
    [UNTIL_INACTIVE] = "inactive", [UNTIL_ROLLED_OUT] = "rolled-out", [UNTIL_PREPARED] = "prepared",
};

/* One unit of one request. */
struct entry {
    struct api_wait *wait;
    struct api_wait_name *name;
    uint64_t generation; /* The unit must have reached this generation. */
    bool settled;
    struct entry *prev, *next; /* In name->entries. */
};

/* All requests that wait for one unit. */
struct api_wait_name {
    struct entry *entries;
    char awaited[MACHINE_ID_SIZE]; /* For scheduler_global_waits(). */
};

struct api_wait {
    struct api_request *request;
    enum until until;
    uint64_t timeout_ms, deadline_ms;
    struct entry *entries;
    size_t count;
    size_t settled_count;
    struct quota_claim claim; /* For 'count'. */
    bool started;             /* After the barrier: the request may be answered. */
    bool ready;
    struct api_wait *prev, *next;             /* In api->waits. */
    struct api_wait *ready_prev, *ready_next; /* In api->ready. */
};

/* ---- has it settled? ---- */

static bool is_until(enum until until, const struct scheduler_status *status, bool global)
{
    switch (until) {
    case UNTIL_PREPARED:
    case UNTIL_SETTLED: return status->outcome != OUTCOME_WAITING;
    case UNTIL_GONE: return status->outcome == OUTCOME_GONE;
    case UNTIL_INACTIVE:
        return status->outcome == OUTCOME_INACTIVE || status->outcome == OUTCOME_GONE ||
               status->result[0] != '\0';
    default: break;
    }
    /* UNTIL_PLACED: a global unit is placed as soon as it is desired. An undesired unit would never be
     * placed. */
    return status->outcome != OUTCOME_WAITING || status->machine_id[0] != '\0' || global;
}

static bool is_deferred(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return copy_defers(scheduler_report(scheduler, unit->target, unit->name), unit->generation);
}

static bool entry_settles(const struct entry *entry, const struct scheduler_status *status)
{
    const struct api_request *request = entry->wait->request;
    const struct registry_unit *unit = registry_unit(api_registry(request), name_map_name(entry->name));

    if (entry->wait->until == UNTIL_ROLLED_OUT)
        return unit == NULL || registry_rollout(unit) == NULL ||
               registry_rollout(unit)->state != ROLLOUT_RUNNING;
    /* A unit that does not exist was destroyed, which is newer than any of its generations. */
    if (unit != NULL && unit->generation < entry->generation)
        return false;
    if (entry->wait->until == UNTIL_PREPARED && unit != NULL && is_deferred(api_scheduler(request), unit))
        return true;
    return is_until(entry->wait->until, status, unit != NULL && unit->requirements->global);
}

static void wait_set_ready(struct api_wait *wait)
{
    struct api *api = wait->request->api;
    bool ready = wait->started && wait->settled_count > 0;

    if (ready == wait->ready)
        return;
    wait->ready = ready;
    if (ready)
        DL_APPEND2(api->ready, wait, ready_prev, ready_next);
    else
        DL_DELETE2(api->ready, wait, ready_prev, ready_next);
}

/* The status of a global unit looks at all machines, and each of them reports. NULL: no request needs the
 * status, or it is known to be OUTCOME_WAITING. */
static struct scheduler_status *status_if_needed(const struct api *api, struct api_wait_name *name)
{
    const struct scheduler *scheduler = api->backend.scheduler(api->data);
    const struct registry_unit *unit =
        registry_unit(api_registry(name->entries->wait->request), name_map_name(name));
    const struct entry *entry = name->entries;

    while (entry != NULL && entry->wait->until == UNTIL_ROLLED_OUT)
        entry = entry->next;
    if (entry == NULL || (unit != NULL && scheduler_global_waits(scheduler, unit, name->awaited)))
        return NULL;
    return scheduler_status_brief(scheduler, name_map_name(name));
}

/* Checks a unit for all requests that wait for it. They are answered with the next tick, so that all
 * effects of one event are in one answer. */
static void check_unit(struct api *api, struct api_wait_name *name)
{
    static const struct scheduler_status waiting = {.outcome = OUTCOME_WAITING, .result = ""};
    _cleanup_(scheduler_status_freep) struct scheduler_status *status = status_if_needed(api, name);

    for (struct entry *entry = name->entries; entry != NULL; entry = entry->next) {
        bool settled = entry_settles(entry, status != NULL ? status : &waiting);

        if (settled == entry->settled)
            continue;
        entry->settled = settled;
        entry->wait->settled_count += settled ? 1 : (size_t)-1;
        wait_set_ready(entry->wait);
    }
}

void api_wait_check(struct api *api, const char *unit)
{
    if (unit[0] != '\0') {
        struct api_wait_name *name = name_map_get(&api->wait_names, unit);

        if (name != NULL)
            check_unit(api, name);
        return;
    }
    NAME_MAP_FOREACH (struct api_wait_name, name, &api->wait_names)
        check_unit(api, name);
}

/* ---- answering ---- */

/* Lists the machines while there is room; the first one always. */
static void set_machines(json_t *object, const char *key, const struct scheduler *scheduler,
                         const struct machine_reasons *machines, size_t *room, size_t *left_out)
{
    json_t *list;
    size_t i;

    if (machines->count == 0)
        return;
    list = json_array();
    for (i = 0; i < machines->count && (i == 0 || *room > 0); i++) {
        const struct machine_reason *machine = &machines->items[i];
        json_t *json = json_object();

        *room -= *room > 0;
        http_json_set_text(json, "machineID", machine->machine_id);
        http_json_set_text(json, "hostname", machine->hostname);
        http_json_set_text(json, "machineState",
                           machine_state_to_string(scheduler_machine_state(scheduler, machine->machine_id)));
        http_json_set_text(json, "reason", machine->reason);
        json_array_append_new(list, json);
    }
    *left_out += machines->count - i;
    http_json_set_array(object, key, list);
}

/* The leader loads a timer's job again as soon as it has finished (scheduler/jobs/timer_jobs.h). A request
 * that waits for that launch gets its result, even if it comes later. */
static void show_ended_launch(const struct entry *entry, const struct registry_unit *unit,
                              struct scheduler_status *status)
{
    if (unit == NULL || !unit->requirements->job.run_once || unit->requirements->global ||
        unit->desired != UNIT_STATE_LOADED || entry->wait->until != UNTIL_SETTLED ||
        status->outcome == OUTCOME_WAITING || entry->generation == 0 ||
        entry->generation != unit->runs.launch)
        return;
    for (size_t i = unit->runs.count; i-- > 0;) {
        const struct registry_run *run = &unit->runs.items[i];

        if (run->generation < unit->runs.launch || run->generation >= unit->generation ||
            (run->result != RUN_SUCCEEDED && run->result != RUN_FAILED))
            continue;
        status->outcome = run->result == RUN_SUCCEEDED ? OUTCOME_FINISHED : OUTCOME_FAILED;
        status->result = run_result_to_string(run->result);
        status->exit_status = run->exit_status;
        snprintf(status->machine_id, sizeof status->machine_id, "%s", run->machine_id);
        free(status->reason);
        status->reason = xstrdup(run->reason);
        return;
    }
}

static json_t *entry_json(const struct entry *entry, size_t *room)
{
    const struct api_request *request = entry->wait->request;
    const struct registry *registry = api_registry(request);
    const struct scheduler *scheduler = api_scheduler(request);
    _cleanup_(scheduler_status_freep) struct scheduler_status *status =
        scheduler_status_with(scheduler, name_map_name(entry->name), *room > 0 ? *room : 1);
    const struct registry_machine *machine;
    const struct registry_unit *unit = registry_unit(registry, name_map_name(entry->name));
    json_t *json = json_object();
    size_t left_out = status->machines_left_out;

    show_ended_launch(entry, unit, status);
    machine = registry_machine(registry, status->machine_id);
    http_json_set_text(json, "name", name_map_name(entry->name));
    json_object_set_new(json, "settled", json_boolean(entry_settles(entry, status)));
    http_json_set_text(json, "state", unit_outcome_to_string(status->outcome));
    http_json_set_text(json, "activeState", status->active_state);
    http_json_set_text(json, "subState", status->sub_state);
    http_json_set_text(json, "machineID", status->machine_id);
    http_json_set_text(json, "machineIP", machine != NULL ? machine->public_ip : "");
    http_json_set_text(json, "hostname", registry_hostname(registry, status->machine_id));
    http_json_set_text(json, "reason", status->reason);
    if (status->result[0] != '\0') {
        http_json_set_text(json, "result", status->result);
        http_json_set_count(json, "exitStatus", status->exit_status);
    }
    if (status->outcome == OUTCOME_WAITING)
        api_need_set(json, scheduler, unit);
    if (status->outcome == OUTCOME_WAITING && unit != NULL && unit->requirements->prepare.needed)
        http_json_set_count(json, "prepareTimeoutMs", prepare_timeout_ms(&unit->requirements->prepare));
    http_json_set_text(json, "scheduler", status->awaited);
    set_machines(json, "machines", scheduler, &status->machines, room, &left_out);
    set_machines(json, "unheard", scheduler, &status->unheard, room, &left_out);
    set_machines(json, "skipped", scheduler, &status->skipped, room, &left_out);
    set_machines(json, "unfit", scheduler, &status->unfit, room, &left_out);
    http_json_set_nonzero(json, "machinesLeftOut", left_out);
    if (unit != NULL && unit->requirements->global) {
        http_json_set_count(json, "done", status->done_count);
        http_json_set_count(json, "wanted", status->wanted_count);
    }
    return json;
}

static int wait_answer(struct api_wait *wait, bool all)
{
    size_t room = API_WAIT_MACHINES_MAX;
    struct api_page page = {.capacity = UINT64_MAX};

    for (size_t i = 0; i < wait->count; i++)
        if (all || wait->entries[i].settled)
            api_page_add(&page, entry_json(&wait->entries[i], &room));
    return api_answer_json(wait->request, api_page_end(&page, "units"));
}

void api_wait_tick(struct api *api, uint64_t now_ms)
{
    while (api->ready != NULL)
        wait_answer(api->ready, false);
    while (api->waits != NULL && api->waits->deadline_ms <= now_ms)
        wait_answer(api->waits, true);
}

uint64_t api_wait_deadline_ms(const struct api *api)
{
    if (api->ready != NULL)
        return 0; /* At once. */
    return api->waits != NULL ? api->waits->deadline_ms : UINT64_MAX;
}

/* ---- waiting ---- */

static void entry_link(struct entry *entry, struct api *api, const char *unit)
{
    entry->name = NAME_MAP_ENSURE(&api->wait_names, unit, struct api_wait_name);
    DL_APPEND(entry->name->entries, entry);
}

static void entry_unlink(struct entry *entry, struct api *api)
{
    struct api_wait_name *name = entry->name;

    DL_DELETE(name->entries, entry);
    if (name->entries == NULL)
        name_map_remove(&api->wait_names, name);
}

static void wait_free(void *data)
{
    struct api_wait *wait = data;
    struct api *api = wait->request->api;

    if (wait->ready)
        DL_DELETE2(api->ready, wait, ready_prev, ready_next);
    if (wait->started)
        DL_DELETE(api->waits, wait);
    for (size_t i = 0; i < wait->count; i++)
        entry_unlink(&wait->entries[i], api);
    quota_release(&wait->claim);
    free(wait->entries);
    free(wait);
}

static int compare_deadlines(const struct api_wait *a, const struct api_wait *b)
{
    return a->deadline_ms < b->deadline_ms ? -1 : a->deadline_ms > b->deadline_ms;
}

/* After the barrier: checks the units, and answers or waits. */
int api_wait_start(struct api_request *request, struct err *err)
{
    struct api *api = request->api;
    struct api_wait *wait = request->work;

    for (size_t i = 0; i < wait->count; i++)
        if (!wait->entries[i].settled)
            check_unit(api, wait->entries[i].name);
    if (wait->settled_count > 0 || wait->timeout_ms == 0)
        return wait_answer(wait, wait->timeout_ms == 0);
    wait->deadline_ms = api_now_ms(api) + wait->timeout_ms;
    wait->started = true;
    DL_INSERT_INORDER(api->waits, wait, compare_deadlines);
    return 0;
}

/* ---- reading ---- */

static int read_until(const json_t *body, enum until *ret, struct err *err)
{
    const char *word;
    int i, r = http_json_get_string(body, "until", &word, err);

    if (r < 0)
        return r;
    if (word[0] == '\0') {
        *ret = UNTIL_SETTLED;
        return 0;
    }
    i = STR_INDEX(until_words, word);
    if (i >= 0) {
        *ret = (enum until)i;
        return 0;
    }
    return err_set(err, -EINVAL,
                   "\"until\" must be one of settled, placed, gone, inactive, rolled-out, prepared");
}

static int read_generation(const json_t *body, const char *unit, uint64_t *ret, struct err *err)
{
    const json_t *generations = http_json_get(body, "generations"), *value;

    *ret = 0;
    if (generations == NULL)
        return 0;
    if (!json_is_object(generations))
        return err_set(err, -EINVAL, "\"generations\" must be an object");
    value = json_object_get(generations, unit); /* The case of unit names matters. */
    if (value == NULL || json_is_null(value))
        return 0;
    if (!http_json_is_count(value, ret))
        return err_set(err, -EINVAL, "unit %s: the generation must be a whole number", unit);
    return 0;
}

static int read_units(struct api_wait *wait, const json_t *body, struct err *err)
{
    struct api *api = wait->request->api;
    const json_t *units;
    int r = http_json_get_array(body, "units", &units, err);
    size_t count;

    if (r >= 0)
        r = api_check_list(units, "units", CHANGES_PER_COMMAND_MAX, err);
    if (r < 0)
        return r;
    count = json_array_size(units);
    r = quota_take(&api->quota, QUOTA_WAITED_UNITS, "", &wait->request->client, count, &wait->claim, err);
    if (r < 0)
        return r;
    wait->entries = xcalloc(count, sizeof *wait->entries);
    for (size_t i = 0; i < count; i++) {
        const char *unit = json_string_value(json_array_get(units, i));
        uint64_t generation;

        if (unit == NULL || unit[0] == '\0' || strlen(unit) > UNIT_NAME_MAX)
            return err_set(err, -EINVAL, "unit %zu: a name of at most %d bytes is expected", i + 1,
                           UNIT_NAME_MAX);
        r = read_generation(body, unit, &generation, err);
        if (r < 0)
            return r;
        wait->entries[i].wait = wait;
        wait->entries[i].generation = generation;
        entry_link(&wait->entries[i], api, unit);
        wait->count++;
    }
    return 0;
}

static int wait_read(struct api_wait *wait, const Fleet__ApiRequest *message, struct err *err)
{
    json_t *body;
    int r = http_json_parse_object(message->body.data, message->body.len, &body, err);

    if (r < 0)
        return err_prefix(err, r, "unable to decode body");
    r = read_until(body, &wait->until, err);
    if (r >= 0)
        r = http_json_get_count(body, "timeoutMs", TIMEOUT_DEFAULT_MS, &wait->timeout_ms, err);
    if (r >= 0)
        r = read_units(wait, body, err);
    json_decref(body);
    if (wait->timeout_ms > API_WAIT_MS_MAX)
        wait->timeout_ms = API_WAIT_MS_MAX;
    wait->timeout_ms = api_time_left_ms(wait->request, wait->timeout_ms);
    return r;
}

int api_wait_begin(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    struct api_wait *wait = api_work_new(request, sizeof *wait, wait_free);

    wait->request = request;
    return wait_read(wait, message, err);
}
