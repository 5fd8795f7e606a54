/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/plan/measure.h"

#include "base/cleanup.h"
#include "fleetd/http/json.h"

#define ASKED_MAX 256u
#define ASK_MS    1000u
#define USED_MAX  (INT64_C(1) << 44) /* For one unit, so that no sum overflows. */

/* ---- asking ---- */

/* Returns {"units": name -> bytes, "sum": bytes}, for the units that reserve no memory. */
static json_t *parse_usage(const struct api_request *request, const Fleet__HostReply *reply)
{
    _cleanup_(http_json_decrefp) json_t *answer = ask_parse_object(request, reply), *used = json_object();
    json_t *units = json_object_get(answer, "units"), *measured;
    json_int_t sum = 0;
    const char *name;

    json_object_foreach (units, name, measured) {
        const struct registry_unit *unit = registry_unit(api_registry(request), name);
        const json_int_t bytes = json_integer_value(json_object_get(measured, "usedMemory"));

        if (unit == NULL || unit->requirements->reservation.memory_option != NULL || bytes < 0 ||
            bytes > USED_MAX)
            continue;
        http_json_set_count(used, name, (uint64_t)bytes);
        sum += bytes;
    }
    return answer != NULL ? json_pack("{s:O, s:I}", "units", used, "sum", sum) : NULL;
}

static void ask(struct ask_group *measurement, const char *machine_id)
{
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;

    query.question = FLEET__HOST_QUESTION__HOST_QUESTION_USAGE;
    if (name_map_count(&measurement->results) < ASKED_MAX &&
        scheduler_machine_state(api_scheduler(measurement->request), machine_id) == MACHINE_READY)
        ask_group_add(measurement, machine_id, query, ASK_MS);
}

void measurement_begin(struct ask_group *measurement, struct api_request *request,
                       const struct scenario *scenario, void (*done)(struct api_request *request))
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    *measurement = (struct ask_group){.request = request, .parse = parse_usage, .done = done};
    NAME_SET_FOREACH (machine, &scenario->lost)
        ask(measurement, machine->name);
    NAME_SET_FOREACH (machine, &scenario->drained)
        ask(measurement, machine->name);
    for (size_t i = 0; i < count && count <= ASKED_MAX; i++)
        ask(measurement, machines[i]->id);
}

/* ---- judging ---- */

/* Returns the entry for the machine that the unit moves to. At first, that machine needs what is reserved
 * there, and what its own units without a reservation use. */
static json_t *entry_for(json_t *entries, const struct ask_group *measurement, const struct prospect *move)
{
    const json_t *sum = json_object_get(ask_group_result(measurement, move->to)->json, "sum");
    json_t *entry = json_object_get(entries, move->to);

    if (entry != NULL)
        return entry;
    entry = json_pack("{s:s}", "machineID", move->to);
    http_json_set_count(entry, "memory", move->room.capacity.memory);
    http_json_set_count(entry, "neededMemory", move->room.memory + (uint64_t)json_integer_value(sum));
    json_object_set_new(entries, move->to, entry);
    return entry;
}

static json_t *overfilled_among(json_t *entries)
{
    json_t *overfilled = json_array(), *entry;
    const char *id;

    json_object_foreach (entries, id, entry)
        if (json_integer_value(json_object_get(entry, "neededMemory")) >
            json_integer_value(json_object_get(entry, "memory")))
            json_array_append(overfilled, entry);
    return overfilled;
}

json_t *measurement_judge(const struct ask_group *measurement, const struct scenario_outcome *outcome)
{
    _cleanup_(http_json_decrefp) json_t *entries = json_object();
    json_int_t count = 0, unmeasured = 0;

    for (size_t i = 0; i < outcome->prospect_count; i++) {
        const struct prospect *move = &outcome->prospects[i];
        const json_t *used = json_object_get(ask_group_result(measurement, move->from)->json, "units");
        const bool is_measured = used != NULL;
        json_t *needed;

        if (move->kind != PROSPECT_MOVES)
            continue;
        count += !move->reserves_memory;
        unmeasured += !move->reserves_memory && !is_measured;
        if (!move->room.capacity.known)
            continue;
        needed = json_object_get(entry_for(entries, measurement, move), "neededMemory");
        if (!move->reserves_memory && is_measured)
            json_integer_set(needed, json_integer_value(needed) +
                                         json_integer_value(json_object_get(used, move->unit)));
    }
    return json_pack("{s:I, s:I, s:o}", "count", count, "unmeasured", unmeasured, "overfilled",
                     overfilled_among(entries));
}
