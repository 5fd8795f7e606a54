/* SPDX-License-Identifier: Apache-2.0 */
/* GET /usage: for each machine, how much memory and CPU it has, what the units there reserve, and what they
 * really use. All machines of a page are asked at once. One that does not answer is in the list, with the
 * reason.
 *
 * Answers of hosts are not trusted: only numbers and a short path are taken from them. */
#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "fleetd/api/labels.h"
#include "fleetd/api/machines/machines.h"
#include "fleetd/api/queries/ask.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/prepare/old_copy.h"
#include "protocol/limits.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/move/moves.h"

#define ASK_MS        1000u /* The timeout for a host's answer: "fleetctl top" asks every few seconds. */
#define DISK_PATH_MAX 200u
#define ANSWER_MAX    (FRAME_MAX / 4 * 3)

struct asked {
    struct usage *usage;
    char machine_id[MACHINE_ID_SIZE];
    char *silence; /* Why the machine is not asked; NULL: it is. */

    /* While the answer is made. */
    json_t *answer; /* Borrowed from the queries; NULL: none. */
    uint64_t installed, reserved_memory, used_memory, reserved_cpu, used_cpu, tasks;
    json_t *units;
};

struct usage {
    struct api_request *request;
    struct selector selector; /* Chooses the units in the answer. The sums are about all. */
    struct api_page page;
    bool more;           /* Other machines follow on the next page. */
    struct asked *asked; /* Sorted by machine id. */
    size_t count;
    struct ask_group queries;
};

static void usage_free(void *data)
{
    struct usage *usage = data;

    for (size_t i = 0; i < usage->count; i++) {
        json_decref(usage->asked[i].units);
        free(usage->asked[i].silence);
    }
    ask_group_done(&usage->queries);
    free(usage->asked);
    strbuf_done(&usage->page.items);
    selector_done(&usage->selector);
    free(usage);
}

/* ---- units ---- */

/* Reads a number of a host's answer. */
static bool read_count(const json_t *from, const char *key, uint64_t *ret)
{
    const json_t *value = json_object_get(from, key);

    if (!json_is_integer(value) || json_integer_value(value) < 0)
        return false;
    *ret = (uint64_t)json_integer_value(value);
    return true;
}

/* Copies a number from a host's answer, and returns it; 0: there is none. */
static uint64_t copy_count(const json_t *from, json_t *to, const char *key)
{
    uint64_t count = 0;

    if (read_count(from, key, &count))
        http_json_set_count(to, key, count);
    return count;
}

/* What the unit's copy on the machine reserves. */
static const struct reservation *reservation_on(const struct asked *asked, const struct registry_unit *unit)
{
    const struct api_request *request = asked->usage->request;
    const struct scheduler_report *report =
        scheduler_report(api_scheduler(request), asked->machine_id, unit->name);
    const bool is_current = registry_copy_on(unit, asked->machine_id)->role == COPY_CURRENT;
    const struct registry_content *content = registry_content_on(
        api_registry(request), unit, asked->machine_id, report != NULL && !is_current ? report->hash : "");

    return &registry_requirements(unit, content)->reservation;
}

static void set_application(const struct registry *registry, json_t *json, const char *unit)
{
    const struct registry_unit *member = registry_application_member(registry, unit);

    if (member != NULL && member->set != 0 && member->directory != NULL)
        http_json_set_text(json, "application", application_name(application_directory(member->directory)));
}

/* A machine's measurement may be minutes older than "clean". */
static bool has_restore_point(const struct registry *registry, const char *unit)
{
    for (const struct registry_move *move = registry_past_moves(registry); move != NULL; move = move->next)
        if (move->kind == MOVE_POINT && strlist_has(&move->group.units, unit))
            return true;
    return false;
}

/* 'unit' NULL: the cluster does not have it there any more. 'measured' NULL: it has no processes. */
static void add_unit(struct asked *asked, const char *name, const struct registry_unit *unit,
                     const json_t *measured)
{
    const struct reservation *reservation = unit != NULL ? reservation_on(asked, unit) : NULL;
    const uint64_t memory = unit != NULL ? reservation_memory(reservation, asked->installed) : 0;
    const json_t *sizes = json_object_get(asked->answer, "dataSizes");
    uint64_t size = 0;
    const bool has_size = read_count(sizes, name, &size);
    json_t *json;

    if (measured == NULL && !has_size && memory == 0 && (unit == NULL || reservation->cpu == 0))
        return;
    json = json_object();
    json_object_set_new(json, "name", http_json_text(name));
    set_application(api_registry(asked->usage->request), json, name);
    if (unit != NULL) {
        http_json_set_count(json, "reservedMemory", memory);
        http_json_set_count(json, "reservedCpuPercent", reservation->cpu);
        asked->reserved_memory += memory;
        asked->reserved_cpu += reservation->cpu;
    }
    asked->used_memory += copy_count(measured, json, "usedMemory");
    asked->used_cpu += copy_count(measured, json, "usedCpuPercent");
    asked->tasks += copy_count(measured, json, "tasks");
    copy_count(measured, json, "peakMemory");
    copy_count(measured, json, "cpuUsec");
    if (has_size)
        http_json_set_count(json, "dataSize", size);
    if (read_count(json_object_get(asked->answer, "pointSizes"), name, &size) &&
        has_restore_point(api_registry(asked->usage->request), name))
        http_json_set_count(json, "restorePointSize", size);
    if (api_labels_fit(&asked->usage->selector, unit))
        json_array_append(asked->units, json);
    json_decref(json);
}

static void add_placed(struct asked *asked, const struct registry_unit *unit)
{
    json_t *measured = json_object_get(asked->answer, "units");

    add_unit(asked, unit->name, unit, json_object_get(measured, unit->name));
    json_object_del(measured, unit->name);
}

static int compare_id(const void *id, const void *asked)
{
    return strcmp(id, ((const struct asked *)asked)->machine_id);
}

/* As in the plan, a previous copy reserves something during a handover, until it is gone. */
static bool reserves(const struct scheduler *scheduler, const struct registry_copy *copy)
{
    return copy->content != NULL || scheduler_old_copy_reserves(scheduler, copy) ||
           (copy->role != COPY_STOPPING &&
            scheduler_machine_has(scheduler, copy->machine_id, copy->unit->name));
}

/* One pass over all units is enough for all machines. */
static void add_units(struct usage *usage)
{
    const struct scheduler *scheduler = api_scheduler(usage->request);
    size_t count;
    const struct registry_unit *const *units = registry_units(api_registry(usage->request), &count);

    for (size_t i = 0; i < count && usage->count > 0; i++) {
        if (units[i]->desired == UNIT_STATE_INACTIVE)
            continue;
        for (size_t j = 0; j < usage->count && units[i]->requirements->global; j++)
            if (scheduler_machine_wants(scheduler, usage->asked[j].machine_id, units[i]))
                add_placed(&usage->asked[j], units[i]);
        for (const struct registry_copy *copy = registry_first_copy(units[i]);
             copy != NULL && !units[i]->requirements->global; copy = registry_next_copy(copy)) {
            struct asked *asked =
                bsearch(copy->machine_id, usage->asked, usage->count, sizeof *usage->asked, compare_id);

            if (asked != NULL && reserves(scheduler, copy))
                add_placed(asked, units[i]);
        }
    }
}

/* Adds what else the host has of the cluster's units: it is about to stop them. */
static void add_leaving(struct asked *asked)
{
    const char *name;
    json_t *measured;

    json_object_foreach (json_object_get(asked->answer, "units"), name, measured)
        add_unit(asked, name, NULL, measured);
}

/* ---- machines ---- */

static json_t *machine_json(const struct usage *usage, struct asked *asked)
{
    const struct registry_machine *machine =
        registry_machine(api_registry(usage->request), asked->machine_id);
    const struct machine_capacity capacity =
        scheduler_capacity(api_scheduler(usage->request), asked->machine_id);
    const char *error = asked->silence ?: ask_group_result(&usage->queries, asked->machine_id)->error;
    uint64_t memory = 0, tasks = 0, cpu = 0; /* Of everything else there. */
    json_t *json = json_object();

    http_json_set_text(json, "machineID", asked->machine_id);
    http_json_set_text(json, "hostname", machine != NULL ? machine->hostname : "");
    http_json_set_text(json, "error", error);
    api_machine_add_capacity(json, &capacity);
    http_json_set_count(json, "reservedMemory", asked->reserved_memory);
    http_json_set_count(json, "reservedCpuPercent", asked->reserved_cpu);
    if (asked->answer != NULL) {
        _cleanup_(freep) char *path =
            utf8_plain(json_string_value(json_object_get(asked->answer, "diskPath")) ?: "", DISK_PATH_MAX);

        http_json_set_text(json, "diskPath", path);
        copy_count(asked->answer, json, "diskSize");
        copy_count(asked->answer, json, "diskFree");
        read_count(asked->answer, "otherMemory", &memory);
        read_count(asked->answer, "otherTasks", &tasks);
        http_json_set_count(json, "usedMemory", asked->used_memory + memory);
        http_json_set_count(json, "tasks", asked->tasks + tasks);
        if (read_count(asked->answer, "otherCpuPercent", &cpu))
            http_json_set_count(json, "usedCpuPercent", asked->used_cpu + cpu);
    }
    http_json_set_array(json, "units", TAKE_PTR(asked->units));
    return json;
}

static void usage_answer(struct api_request *request)
{
    struct usage *usage = request->work;
    json_t *json;

    for (size_t i = 0; i < usage->count; i++) {
        usage->asked[i].installed =
            scheduler_capacity(api_scheduler(request), usage->asked[i].machine_id).installed;
        usage->asked[i].answer = ask_group_result(&usage->queries, usage->asked[i].machine_id)->json;
        usage->asked[i].units = json_array();
    }
    add_units(usage);
    for (size_t i = 0; i < usage->count; i++) {
        add_leaving(&usage->asked[i]);
        if (api_page_wants(&usage->page, usage->asked[i].machine_id))
            api_page_add(&usage->page, machine_json(usage, &usage->asked[i]));
    }
    usage->page.full = usage->page.full || usage->more;
    json = api_page_end(&usage->page, "machines");
    if (http_json_size(json) > ANSWER_MAX) {
        json_decref(json);
        api_answer_error(request, 413, "a machine has too many units for one response");
        return;
    }
    api_answer_json(request, json);
}

/* ---- queries ---- */

static void ask(struct asked *asked)
{
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;

    query.question = FLEET__HOST_QUESTION__HOST_QUESTION_USAGE;
    asked->silence = api_machine_silence(asked->usage->request, asked->machine_id);
    if (asked->silence == NULL)
        ask_group_add(&asked->usage->queries, asked->machine_id, query, ASK_MS);
}

/* Chooses the machines of the page. */
static void choose(struct usage *usage)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(usage->request), &count);
    const char *only = api_query(usage->request, "machineID");
    struct api_page page = usage->page;

    usage->asked = xcalloc(count, sizeof *usage->asked);
    for (size_t i = 0; i < count; i++) {
        if ((only[0] != '\0' && !streq(only, machines[i]->id)) || !api_page_wants(&page, machines[i]->id))
            continue;
        page.count++;
        usage->asked[usage->count].usage = usage;
        memcpy(usage->asked[usage->count++].machine_id, machines[i]->id, MACHINE_ID_SIZE);
    }
    usage->more = page.full;
}

int api_usage_get(struct api_request *request, struct err *err)
{
    struct usage *usage = api_work_new(request, sizeof *usage, usage_free);

    usage->request = request;
    if (api_labels_read(request, &usage->selector, err) < 0 ||
        api_request_page(request, &usage->page, err) < 0)
        return -EINVAL;
    choose(usage);
    usage->page.first = 0; /* The list to come has only these machines. */
    usage->queries = (struct ask_group){.request = request, .parse = ask_parse_object, .done = usage_answer};
    for (size_t i = 0; i < usage->count; i++)
        ask(&usage->asked[i]);
    if (usage->queries.pending == 0)
        usage_answer(request);
    return 0;
}
