/* SPDX-License-Identifier: Apache-2.0 */
/* POST /restores records that a program has replaced a group's data with fleet-data(8). It changes no home.
 */
#include <config.h>

#include <errno.h>

#include "base/cleanup.h"
#include "fleetd/api/move/request.h"
#include "fleetd/api/routes.h"

/* Whether the units may start on the restored data without a user's choice of their home. */
static bool is_settled(const struct api_request *request, const struct home_request *work)
{
    const struct registry *registry = api_registry(request);
    const struct registry_unit *unit = registry_unit(registry, work->unit);
    const struct registry_home *first = unit != NULL ? registry_home_of(registry, unit) : NULL;
    _cleanup_(move_group_done) struct move_group group = {0};

    if (first == NULL)
        return false;
    move_group_find_writers(registry, first, &group);
    for (size_t i = 0; i < group.units.count; i++) {
        const struct registry_home *home = registry_recorded_home(registry, group.units.items[i]);

        if (home != NULL && (!streq(home->machine_id, work->to) || home->stage != HOME_USED ||
                             move_request_check_verified(request, home, NULL) < 0))
            return false;
    }
    return true;
}

static int answer_recorded(struct api_request *request, struct err *err)
{
    return api_answer_json(request, json_pack("{s:b}", "settled", is_settled(request, request->work)));
}

int api_restores_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    Fleet__ChangeMove change = FLEET__CHANGE_MOVE__INIT;
    const json_t *kept = NULL;
    const char *to = "";
    bool is_on_target = false;
    const struct http_json_member members[] = {{"id", .count = &change.restore_id},
                                               {"undoes", .count = &change.kept_id},
                                               {"machineID", .text = &to},
                                               {"kept", .array = &kept},
                                               {"keptOnTarget", .flag = &is_on_target}};
    int r = home_request_begin(request, message, &body, err);
    struct home_request *work = request->work;

    if (r >= 0)
        r = http_json_read(body, members, ARRAY_SIZE(members), err);
    if (r < 0)
        return r;
    if (strlen(to) >= sizeof work->to)
        return err_set(err, -ENOENT, "machine %.64s does not exist", to);
    memcpy(work->to, to, strlen(to) + 1);
    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, answer_recorded);
    for (size_t i = 0; i < json_array_size(kept); i++)
        strlist_add(&work->directories, json_string_value(json_array_get(kept, i)) ?: "");
    change.kind = MOVE_RESTORE;
    change.phase = MOVE_DONE;
    change.unit = work->unit;
    change.to = work->to;
    change.kept_on_target = is_on_target;
    change.directories = work->directories.items;
    change.n_directories = work->directories.count;
    return api_propose(request, &change.base, answer_recorded);
}
