/* SPDX-License-Identifier: Apache-2.0 */
/* GET /restore-points */
#include <config.h>

#include <errno.h>

#include "base/cleanup.h"
#include "fleetd/api/list_wait.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/restore_points/points.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/proxies.h"
#include "fleetd/scheduler/mirrors/outlook.h"

/* What follows the last phase: the proxies open the routes, and each mirror gets a round. */
static void set_aftermath(json_t *json, const struct api_request *request, const struct registry_point *point)
{
    _cleanup_(strlist_done) struct strlist published = {0};
    struct delivery delivery = {0};

    point_add_published(api_registry(request), point, &published);
    if (published.count > 0)
        proxies_check(request, &delivery);
    http_json_set_if_true(json, "awaitsRoutes", delivery.state == DELIVERY_PENDING);
    delivery_done(&delivery);
    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units)
        if (mirror_awaited_by(api_scheduler(request), name_map_name(entry)) != NULL) {
            http_json_set_if_true(json, "awaitsMirror", true);
            break;
        }
}

static int build_list(const struct api_request *request, json_t **ret, struct err *err)
{
    const char *application = api_query(request, "application");
    json_t *points;
    uint64_t id;

    if (api_query_number(request, "id", 0, &id, err) < 0)
        return -EINVAL;
    points = json_array();
    for (const struct registry_point *point = registry_points(api_registry(request)); point != NULL;
         point = point->next) {
        json_t *json;

        if ((id != 0 && point->id != id) ||
            (application[0] != '\0' && !api_point_is_of(point, application)) ||
            !api_sees_point(request, point))
            continue;
        json = api_point_json(request, point);
        if (id != 0 && !point_is_open(point))
            set_aftermath(json, request, point);
        json_array_append_new(points, json);
    }
    *ret = json_pack("{s:o}", "restorePoints", points);
    return 0;
}

/* Requests with the same version share their comparisons, so the version has all that selects points. */
static void summarize_list(const struct api_request *request, struct strbuf *text)
{
    _cleanup_(http_json_decrefp) json_t *json = NULL;

    strbuf_addf(text, "%s %s %s ", api_query(request, "id"), api_query(request, "application"),
                api_is_releaser(request) ? request->caller.name : "");
    if (build_list(request, &json, &(struct err){0}) == 0)
        http_json_append(text, json);
}

int api_restore_points_get(struct api_request *request, struct err *err)
{
    static const struct waited_list list = {build_list, summarize_list};

    return api_answer_list(request, &list, err);
}
