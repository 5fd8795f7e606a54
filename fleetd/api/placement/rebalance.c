/* SPDX-License-Identifier: Apache-2.0 */
/* GET and POST /rebalance: the moves that would make the cluster more even, and one of them. The client asks
 * for one move after the other, so nobody has to remember how far a rebalancing is. */
#include <config.h>

#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"

#define MOVES_MAX 1000u /* In one answer. */

/* ---- reading ---- */

static json_t *move_json(const struct scheduler_move *move)
{
    json_t *json = json_object();

    http_json_set_text(json, "unit", move->unit);
    http_json_set_text(json, "from", move->from);
    http_json_set_text(json, "to", move->to);
    http_json_set_text(json, "reason", move->reason);
    json_object_set_new(json, "handover", json_boolean(move->handover));
    return json;
}

static int answer_plan(struct api_request *request, size_t max)
{
    _cleanup_(freep) char *obstacle = scheduler_move_obstacle(api_scheduler(request));
    json_t *json = json_object(), *list = json_array();
    size_t count;
    bool more;
    struct scheduler_move *moves = scheduler_moves(api_scheduler(request), max, &count, &more);

    for (size_t i = 0; i < count; i++)
        json_array_append_new(list, move_json(&moves[i]));
    scheduler_moves_free(moves, count);
    json_object_set_new(json, "moves", list);
    json_object_set_new(json, "more", json_boolean(more));
    json_object_set_new(json, "obstacle", http_json_text(obstacle != NULL ? obstacle : ""));
    return api_answer_json(request, json);
}

int api_rebalance_get(struct api_request *request, struct err *err)
{
    const char *text = api_query(request, "max");
    const unsigned long max = text[0] != '\0' ? strtoul(text, NULL, 10) : MOVES_MAX;

    if (text[strspn(text, "0123456789")] != '\0' || max == 0)
        return api_answer_error(request, 400, "max must be a positive whole number");
    return answer_plan(request, max < MOVES_MAX ? max : MOVES_MAX);
}

/* ---- moving ---- */

static void propose(struct api_request *request, const struct registry_unit *unit,
                    const struct scheduler_move *move)
{
    _cleanup_(freep) char *why = scheduler_move_reason(move), *user = api_describe_user(request),
                          *reason = xasprintf("%s (%s)", why, user);
    Fleet__Placement placement = FLEET__PLACEMENT__INIT, *list[] = {&placement};
    Fleet__Schedule schedule = FLEET__SCHEDULE__INIT;

    placement.unit = unit->name;
    placement.from = (char *)move->from;
    placement.to = (char *)move->to;
    placement.reason = reason;
    placement.if_generation = unit->generation;
    placement.handover = move->handover;
    schedule.placements = list;
    schedule.n_placements = 1;
    api_propose(request, &schedule.base, api_answer_done);
}

/* Makes the move if it is still the next one of the plan. */
static void begin_move(struct api_request *request, const struct registry_unit *unit, const char *to)
{
    _cleanup_(freep) char *obstacle = scheduler_move_obstacle(api_scheduler(request));
    struct scheduler_move *moves;
    size_t count;
    bool more;

    if (obstacle != NULL) {
        api_answer_error(request, 409, "no unit can be moved now: %s", obstacle);
        return;
    }
    moves = scheduler_moves(api_scheduler(request), 1, &count, &more);
    if (count == 1 && streq(moves[0].unit, unit->name) && streq(moves[0].to, to))
        propose(request, unit, &moves[0]);
    else
        api_answer_error(request, 409,
                         "the plan has changed: moving %s to that machine is no longer the next step",
                         unit->name);
    scheduler_moves_free(moves, count);
}

int api_rebalance_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    const struct registry_unit *unit;
    const char *name, *to;
    const struct http_json_member members[] = {{"unit", .text = &name}, {"to", .text = &to}};
    int r = api_read_body(message, members, ARRAY_SIZE(members), &body, err);

    if (r < 0)
        return r;
    if (name[0] == '\0' || to[0] == '\0')
        return err_set(
            err, -EINVAL,
            "unable to decode body: \"unit\" and \"to\" are required; take them from the response to "
            "GET /rebalance");
    unit = registry_unit(api_registry(request), name);
    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, api_answer_done);
    if (unit == NULL)
        return api_answer_error(request, 404, "unit %s does not exist", name);
    if (streq(unit->target, to)) /* The client has asked again, because it got no answer. */
        return api_answer_empty(request, 204);
    begin_move(request, unit, to);
    return 0;
}
