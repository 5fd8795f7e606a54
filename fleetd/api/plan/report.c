/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/plan/report.h"

#include "base/alloc.h"
#include "base/utf8.h"
#include "fleetd/http/json.h"
#include "raftstore/registry/move/moves.h"

#define LISTED_MAX 1000u           /* Entries of one list. */
#define REASON_MAX 400u            /* Bytes of one reason. */
#define LISTS_MAX  (FRAME_MAX / 4) /* Bytes of the names and reasons in all lists. */

static const char *const list_names[PROSPECT_COUNT] = {
    [PROSPECT_MOVES] = "moves",           [PROSPECT_UNPLACED] = "unplaced",   [PROSPECT_WAITING] = "waiting",
    [PROSPECT_QUEUED] = "queued",         [PROSPECT_FINISHING] = "finishing", [PROSPECT_UNKNOWN] = "unknown",
    [PROSPECT_REPLICATED] = "replicated",
};

static const char *const causes[OBSTACLE_COUNT] = {
    [OBSTACLE_NONE] = "",           [OBSTACLE_ROOM] = "room",
    [OBSTACLE_RULES] = "rules",     [OBSTACLE_BUDGET] = "budget",
    [OBSTACLE_MISSING] = "missing", [OBSTACLE_STICKY] = "sticky",
    [OBSTACLE_LEASE] = "lease",     [OBSTACLE_UNREACHABLE] = "unreachable",
};

/* ---- judging ---- */

void plan_voters_read(const struct api_request *request, struct plan_voters *ret)
{
    struct store_server servers[RAFT_SERVERS_MAX];
    const size_t server_count = request->api->backend.servers(servers, RAFT_SERVERS_MAX, request->api->data);
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    *ret = (struct plan_voters){0};
    for (const struct store_server *server = servers; server < servers + server_count; server++) {
        struct plan_voter *voter = server->role == SERVER_VOTER ? &ret->items[ret->count++] : NULL;

        for (size_t i = 0; i < count && voter != NULL; i++)
            if (machines[i]->registered && machines[i]->server_id == server->id) {
                memcpy(voter->machine_id, machines[i]->id, sizeof voter->machine_id);
                voter->is_up =
                    scheduler_machine_state(api_scheduler(request), machines[i]->id) == MACHINE_READY;
                if (server->id == request->api->backend.leader_id(request->api->data))
                    memcpy(ret->leader, machines[i]->id, sizeof ret->leader);
            }
    }
}

static size_t remaining_voters(const struct plan_voters *voters, const struct name_set *lost)
{
    size_t count = 0;

    for (size_t i = 0; i < voters->count; i++)
        count += voters->items[i].is_up && !name_set_has(lost, voters->items[i].machine_id);
    return count;
}

bool plan_voters_keep_majority(const struct plan_voters *voters, const struct name_set *lost)
{
    return name_set_count(lost) == 0 || 2 * remaining_voters(voters, lost) > voters->count;
}

struct scenario_outcome *plan_try_scenario(const struct api_request *request,
                                           const struct plan_voters *voters, const struct scenario *scenario)
{
    struct scenario tried = *scenario;

    tried.loses_leader = name_set_has(&scenario->lost, voters->leader);
    return scheduler_try_scenario(api_scheduler(request), &tried);
}

static bool has_majority(const struct plan_report *report)
{
    return plan_voters_keep_majority(report->voters, &report->scenario->lost);
}

static bool brake_holds_units(const struct scenario_outcome *outcome)
{
    for (size_t i = 0; i < outcome->prospect_count && outcome->brakes; i++)
        if (outcome->prospects[i].is_on_lost)
            return true;
    return false;
}

/* Whether each unit gets a machine without the help of a person. */
static bool is_ok(const struct plan_report *report)
{
    const struct scenario_outcome *outcome = report->outcome;

    return outcome->counts[PROSPECT_UNPLACED] + outcome->counts[PROSPECT_WAITING] == 0 &&
           has_majority(report) && !brake_holds_units(outcome);
}

/* ---- writing ---- */

static bool fails_over(const struct prospect *prospect)
{
    return prospect->kind == PROSPECT_MOVES && prospect->needs_mirror;
}

void plan_report_set_loss(json_t *json, uint64_t loss_ms)
{
    if (loss_ms != MOVE_LOSS_UNKNOWN)
        http_json_set_count(json, "lossSeconds", (loss_ms + 999) / 1000);
}

/* Adds an entry unless the list or the response is full. *size has the bytes so far. */
static void add_entry(json_t *list, const struct prospect *prospect, size_t *size)
{
    _cleanup_(freep) char *reason = NULL;
    json_t *entry;

    if (json_array_size(list) >= LISTED_MAX || *size >= LISTS_MAX)
        return;
    reason = utf8_plain(prospect->reason, REASON_MAX);
    *size += strlen(prospect->unit) + strlen(reason) + strlen(prospect->left_behind ?: "");
    entry =
        json_pack("{s:o, s:s, s:s, s:s, s:s}", "unit", http_json_text(prospect->unit), "from", prospect->from,
                  "to", prospect->to, "cause", causes[prospect->obstacle], "reason", reason);
    http_json_set_text(entry, "leftBehind", prospect->left_behind);
    http_json_set_if_true(entry, "failover", fails_over(prospect));
    if (fails_over(prospect))
        plan_report_set_loss(entry, prospect->loss_ms);
    json_array_append_new(list, entry);
}

static json_t *add_list(json_t *json, const char *name, size_t count)
{
    json_t *list = json_array();

    json_object_set_new(json, name, list);
    http_json_set_count(json_object_get(json, "counts"), name, count);
    return list;
}

static void add_lists(json_t *json, const struct scenario_outcome *outcome)
{
    size_t size = 0;
    json_t *list;

    json_object_set_new(json, "counts", json_object());
    for (enum prospect_kind kind = 0; kind < PROSPECT_COUNT; kind++) {
        list = add_list(json, list_names[kind], outcome->counts[kind]);
        for (size_t i = 0; i < outcome->prospect_count; i++)
            if (outcome->prospects[i].kind == kind)
                add_entry(list, &outcome->prospects[i], &size);
    }
    list = add_list(json, "down", outcome->outage_count);
    for (size_t i = 0; i < outcome->outage_count; i++) {
        struct prospect entry = {.unit = outcome->outages[i].unit, .reason = outcome->outages[i].reason};

        memcpy(entry.from, outcome->outages[i].machine_id, sizeof entry.from);
        add_entry(list, &entry, &size);
    }
}

static json_t *fullest_json(const struct scenario_outcome *outcome)
{
    const struct plan_room *room = &outcome->fullest_room;
    json_t *json;

    if (outcome->fullest[0] == '\0')
        return json_null();
    json = json_pack("{s:s}", "machineID", outcome->fullest);
    http_json_set_count(json, "percent", outcome->fullest_percent);
    http_json_set_count(json, "memory", room->capacity.memory);
    http_json_set_count(json, "reservedMemory", room->memory);
    http_json_set_count(json, "cpuPercent", room->capacity.cpu);
    http_json_set_count(json, "reservedCpuPercent", room->cpu);
    return json;
}

static json_t *ids_json(const struct name_set *ids)
{
    json_t *list = json_array();

    NAME_SET_FOREACH (id, ids)
        json_array_append_new(list, json_string(id->name));
    return list;
}

json_t *plan_report_full(const struct plan_report *report)
{
    json_t *json =
        json_pack("{s:b, s:o, s:o, s:o, s:{s:i, s:i, s:b}, s:b, s:o}", "ok", is_ok(report), "lost",
                  ids_json(&report->scenario->lost), "drained", ids_json(&report->scenario->drained),
                  "fullest", fullest_json(report->outcome), "voters", "count", (int)report->voters->count,
                  "remaining", (int)remaining_voters(report->voters, &report->scenario->lost), "majority",
                  has_majority(report), "brake", report->outcome->brakes, "unreserved",
                  measurement_judge(report->measurement, report->outcome));

    add_lists(json, report->outcome);
    return json;
}

/* Names the first unit that gets no machine; "": there is none. The caller owns the text. */
static char *first_reason(const struct scenario_outcome *outcome)
{
    for (size_t i = 0; i < outcome->prospect_count; i++)
        if (outcome->prospects[i].kind == PROSPECT_UNPLACED) {
            _cleanup_(freep) char *text =
                xasprintf("%s: %s", outcome->prospects[i].unit, outcome->prospects[i].reason);

            return utf8_plain(text, REASON_MAX);
        }
    return xstrdup("");
}

static void add_failovers(json_t *json, const struct scenario_outcome *outcome)
{
    uint64_t count = 0, loss_ms = 0;

    for (size_t i = 0; i < outcome->prospect_count; i++)
        if (fails_over(&outcome->prospects[i])) {
            count++;
            loss_ms = outcome->prospects[i].loss_ms > loss_ms ? outcome->prospects[i].loss_ms : loss_ms;
        }
    http_json_set_nonzero(json, "failovers", count);
    if (count > 0)
        plan_report_set_loss(json, loss_ms);
}

json_t *plan_report_brief(const struct plan_report *report)
{
    const struct scenario_outcome *outcome = report->outcome;
    _cleanup_(http_json_decrefp) json_t *unreserved = measurement_judge(report->measurement, outcome);
    _cleanup_(freep) char *reason = first_reason(outcome);
    json_t *json = json_pack("{s:b, s:b, s:b, s:s}", "ok", is_ok(report), "majority", has_majority(report),
                             "brake", outcome->brakes, "reason", reason);

    http_json_set_count(json, "moves", outcome->counts[PROSPECT_MOVES]);
    http_json_set_count(json, "unplaced", outcome->counts[PROSPECT_UNPLACED]);
    http_json_set_count(json, "unknown", outcome->counts[PROSPECT_UNKNOWN]);
    http_json_set_count(json, "down", outcome->outage_count);
    http_json_set_count(json, "overfilled", json_array_size(json_object_get(unreserved, "overfilled")));
    add_failovers(json, outcome);
    return json;
}
