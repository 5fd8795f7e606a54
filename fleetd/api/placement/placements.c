/* SPDX-License-Identifier: Apache-2.0 */
/* POST /placements: another scheduler places units (docs/reference/external-schedulers.md). The leader's
 * scheduler decides, and writes what is possible into the registry together with its own placements. So this
 * request proposes no command, and has no result under its request id. If it is sent again to another leader,
 * units that are where they should be count as placed. */
#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"
#include "units/name.h"

struct placements {
    json_t *body;
    const char *scheduler; /* Borrowed from 'body', like the units and machines. */
    uint64_t index;
    struct scheduler_wanted *wanted;
    size_t count;
};

static void placements_free(void *data)
{
    struct placements *placements = data;

    json_decref(placements->body);
    free(placements->wanted);
    free(placements);
}

/* ---- reading ---- */

static int read_wanted(const json_t *item, struct scheduler_wanted *wanted, struct err *err)
{
    int r;

    if (!json_is_object(item))
        return err_set(err, -EINVAL, "an object is expected");
    r = http_json_get_string(item, "unit", &wanted->unit, err);
    if (r >= 0)
        r = http_json_get_string(item, "machine", &wanted->machine, err);
    if (r < 0)
        return r;
    if (wanted->unit[0] == '\0' || strlen(wanted->unit) > UNIT_NAME_MAX)
        return err_set(err, -EINVAL, "\"unit\" must be a name of at most %d bytes", UNIT_NAME_MAX);
    if (http_json_get(item, "machine") == NULL)
        return err_set(err, -EINVAL, "\"machine\" is missing (\"\" takes the unit off its machine)");
    return 0;
}

static int read_list(struct placements *placements, const json_t *list, struct err *err)
{
    const size_t count = json_array_size(list);
    int r = api_check_list(list, "placements", CHANGES_PER_COMMAND_MAX, err);

    if (r < 0)
        return r;
    placements->wanted = xcalloc(count, sizeof *placements->wanted);
    for (; placements->count < count; placements->count++) {
        r = read_wanted(json_array_get(list, placements->count), &placements->wanted[placements->count], err);
        if (r < 0)
            return err_prefix(err, r, "placement %zu", placements->count + 1);
    }
    return 0;
}

static int placements_read(struct placements *placements, const struct registry *registry,
                           const Fleet__ApiRequest *message, struct err *err)
{
    const json_t *list;
    const struct http_json_member members[] = {
        {"index", .count = &placements->index, .otherwise = UINT64_MAX},
        {"scheduler", .text = &placements->scheduler},
        {"placements", .array = &list},
    };
    int r = api_read_body(message, members, ARRAY_SIZE(members), &placements->body, err);

    if (r < 0)
        return r;
    if (placements->index == UINT64_MAX)
        return err_set(err, -EINVAL, "\"index\" is missing: take it from the response to GET /cluster");
    if (placements->index > registry_version(registry))
        return err_set(err, -EINVAL, "the index is %" PRIu64 ", but the cluster is only at %" PRIu64,
                       placements->index, registry_version(registry));
    if (placements->scheduler[0] == '\0')
        return err_set(err, -EINVAL, "\"scheduler\" is missing: the name in the units' Scheduler=");
    return read_list(placements, list, err);
}

int api_placements_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    struct placements *placements = api_work_new(request, sizeof *placements, placements_free);
    _cleanup_(freep) char *user = api_describe_user(request);
    struct scheduler_request wanted = {.id = request->handle, .user = user};
    int r = placements_read(placements, api_registry(request), message, err);

    if (r >= 0)
        r = api_admit_scheduler(request, placements->scheduler, err);
    if (r < 0)
        return r;
    if (!scheduler_leads(api_scheduler(request)))
        return api_answer_no_leader(request, "this machine has not finished taking over leadership");
    wanted.index = placements->index;
    wanted.scheduler = placements->scheduler;
    wanted.wanted = placements->wanted;
    wanted.count = placements->count;
    request->proposed = true;
    request->api->backend.place(&wanted, request->api->data);
    return 0;
}

/* ---- answering ---- */

static json_t *placement_json(const struct registry *registry, const struct scheduler_wanted *wanted,
                              const char *refusal)
{
    const struct registry_unit *unit = registry_unit(registry, wanted->unit);
    json_t *json = json_object();

    http_json_set_text(json, "unit", wanted->unit);
    json_object_set_new(json, "placed", json_boolean(refusal[0] == '\0'));
    http_json_set_text(json, "reason", refusal);
    http_json_set_text(json, "machineID", unit != NULL ? unit->target : "");
    return json;
}

void api_placed(struct api *api, uint64_t handle, const struct strlist *refusals)
{
    struct api_request *request;
    const struct placements *placements;
    json_t *json, *list;

    HASH_FIND(hh, api->requests, &handle, sizeof handle, request);
    if (request == NULL) /* The client has gone. */
        return;
    placements = request->work;
    json = json_object();
    list = json_array();
    for (size_t i = 0; i < placements->count; i++)
        json_array_append_new(
            list, placement_json(api_registry(request), &placements->wanted[i], refusals->items[i]));
    http_json_set_count(json, "index", registry_version(api_registry(request)));
    http_json_set_array(json, "placements", list);
    api_answer_json(request, json);
}
