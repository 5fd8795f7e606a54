/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/plan/measure.h"

#include "base/alloc.h"
#include "fleetd/api/queries/ask.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"

#define ASKED_MAX 256u
#define ASK_MS    1000u
#define USED_MAX  (INT64_C(1) << 44) /* For one unit, so that no sum overflows. */

struct asked {
    struct measurement *measurement;
    char machine_id[MACHINE_ID_SIZE];
    struct api_ask *ask; /* The open query, or NULL. */
    json_t *used;        /* Name -> bytes, of the units that reserve no memory; NULL: there is no response. */
    uint64_t used_sum;
    UT_hash_handle hh;
};

struct measurement {
    struct api_request *request;
    void (*done)(struct api_request *request);
    struct asked items[ASKED_MAX], *by_id;
    size_t count, pending;
};

/* ---- asking ---- */

static void take_units(struct asked *asked, json_t *units)
{
    const struct registry *registry = api_registry(asked->measurement->request);
    const char *name;
    json_t *measured;

    asked->used = json_object();
    json_object_foreach (units, name, measured) {
        const struct registry_unit *unit = registry_unit(registry, name);
        const json_int_t bytes = json_integer_value(json_object_get(measured, "usedMemory"));

        if (unit == NULL || unit->requirements->reservation.memory_option != NULL || bytes < 0 ||
            bytes > USED_MAX)
            continue;
        http_json_set_count(asked->used, name, (uint64_t)bytes);
        asked->used_sum += (uint64_t)bytes;
    }
}

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct asked *asked = data;
    struct measurement *measurement = asked->measurement;
    _cleanup_(http_json_decrefp) json_t *answer =
        reply != NULL && reply->json.len <= UNIT_ANSWER_MAX
            ? json_loadb((const char *)reply->json.data, reply->json.len, 0, NULL)
            : NULL;

    asked->ask = NULL;
    if (json_is_object(answer))
        take_units(asked, json_object_get(answer, "units"));
    if (--measurement->pending == 0)
        measurement->done(measurement->request);
}

static struct asked *find_asked(const struct measurement *measurement, const char *machine_id)
{
    struct asked *asked = NULL;

    if (measurement != NULL)
        HASH_FIND_STR(measurement->by_id, machine_id, asked);
    return asked;
}

static void ask(struct measurement *measurement, const char *machine_id)
{
    Fleet__HostRequest question = FLEET__HOST_REQUEST__INIT;
    struct asked *asked;

    if (measurement->count == ASKED_MAX || find_asked(measurement, machine_id) != NULL ||
        scheduler_machine_state(api_scheduler(measurement->request), machine_id) != MACHINE_READY)
        return;
    asked = &measurement->items[measurement->count++];
    asked->measurement = measurement;
    snprintf(asked->machine_id, sizeof asked->machine_id, "%s", machine_id);
    HASH_ADD_STR(measurement->by_id, machine_id, asked);
    question.question = FLEET__HOST_QUESTION__HOST_QUESTION_USAGE;
    if (api_ask(measurement->request, machine_id, &question, ASK_MS, on_reply, asked, &asked->ask, NULL) >= 0)
        measurement->pending++;
}

struct measurement *measurement_begin(struct api_request *request, const struct scenario *scenario,
                                      void (*done)(struct api_request *request))
{
    struct measurement *measurement = NEW0(struct measurement);
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    measurement->request = request;
    measurement->done = done;
    NAME_SET_FOREACH (machine, &scenario->lost)
        ask(measurement, machine->name);
    NAME_SET_FOREACH (machine, &scenario->drained)
        ask(measurement, machine->name);
    for (size_t i = 0; i < count && count <= ASKED_MAX; i++)
        ask(measurement, machines[i]->id);
    return measurement;
}

bool measurement_is_pending(const struct measurement *measurement)
{
    return measurement->pending > 0;
}

void measurement_free(struct measurement *measurement)
{
    if (measurement == NULL)
        return;
    HASH_CLEAR(hh, measurement->by_id);
    for (size_t i = 0; i < measurement->count; i++) {
        api_ask_cancel(measurement->items[i].ask);
        json_decref(measurement->items[i].used);
    }
    free(measurement);
}

/* ---- judging ---- */

/* Returns the entry for the machine that the unit moves to. At first, that machine needs what is reserved
 * there, and what its own units without a reservation use. */
static json_t *entry_for(json_t *entries, const struct measurement *measurement, const struct prospect *move)
{
    const struct asked *asked = find_asked(measurement, move->to);
    json_t *entry = json_object_get(entries, move->to);

    if (entry != NULL)
        return entry;
    entry = json_pack("{s:s}", "machineID", move->to);
    http_json_set_count(entry, "memory", move->room.capacity.memory);
    http_json_set_count(entry, "neededMemory", move->room.memory + (asked != NULL ? asked->used_sum : 0));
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

json_t *measurement_judge(const struct measurement *measurement, const struct scenario_outcome *outcome)
{
    _cleanup_(http_json_decrefp) json_t *entries = json_object();
    json_int_t count = 0, unmeasured = 0;

    for (const struct prospect *move = outcome->prospects;
         move < outcome->prospects + outcome->prospect_count; move++) {
        const struct asked *from = find_asked(measurement, move->from);
        const bool is_measured = from != NULL && from->used != NULL;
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
                                         json_integer_value(json_object_get(from->used, move->unit)));
    }
    return json_pack("{s:I, s:I, s:o}", "count", count, "unmeasured", unmeasured, "overfilled",
                     overfilled_among(entries));
}
