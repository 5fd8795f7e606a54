/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes the data that restores have displaced. The registry lacks the record of some such copies, and a
 * unit may have had any machine as its home. So all machines are asked, and an obstacle is only a warning. */
#include <config.h>

#include <limits.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "fleetd/api/homes/homes.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"
#include "protocol/move_task.h"
#include "raftstore/registry/homes/homes.h"

static json_t *parse(const struct api_request *request, const Fleet__HostReply *reply)
{
    return reply->error[0] != '\0' ? json_pack("{s:o}", "error", http_json_text(reply->error))
                                   : ask_parse_object(request, reply);
}

static void add_copy(struct home_request *work, const struct registry_machine *machine, const json_t *copy)
{
    const char *path = json_string_value(json_object_get(copy, "path")) ?: "";
    _cleanup_(freep) char *plain = utf8_plain(path, PATH_MAX);
    json_t *json = json_object();
    const json_int_t id = json_integer_value(json_object_get(copy, "id"));

    http_json_set_text(json, "machineID", machine->id);
    http_json_set_text_or_empty(json, "path", plain);
    if (id >= (json_int_t)RESTORE_ID_MIN)
        http_json_set_count(json, "restoreID", (uint64_t)id);
    if (json_object_get(work->response, "displacedCopies") == NULL)
        json_object_set_new(work->response, "displacedCopies", json_array());
    json_array_append_new(json_object_get(work->response, "displacedCopies"), json);
}

/* 'json' is the machine's reply, or NULL. */
static void take_reply(struct home_request *work, const char *machine_id, const json_t *json)
{
    const struct registry_machine *machine = registry_machine(api_registry(work->request), machine_id);
    const json_t *copies = json_object_get(json, "displacedCopies");
    const uint32_t count = (uint32_t)json_integer_value(json_object_get(json, "displaced"));

    if (machine == NULL || count == 0)
        return;
    strlist_add(&work->swept_ids, machine_id);
    http_json_set_count(work->response, "displaced",
                        (uint64_t)json_integer_value(json_object_get(work->response, "displaced")) + count);
    http_json_add_text(work->response, "displacedOn", machine->hostname);
    for (size_t i = 0; i < json_array_size(copies) && i < DISPLACED_LISTED_MAX; i++)
        add_copy(work, machine, json_array_get(copies, i));
}

static void on_swept(struct api_request *request)
{
    struct home_request *work = request->work;

    NAME_MAP_FOREACH (const struct ask_result, result, &work->asked.results) {
        const struct registry_machine *machine =
            registry_machine(api_registry(request), name_map_name(result));
        const char *error = result->error ?: json_string_value(json_object_get(result->json, "error"));
        _cleanup_(freep) char *text = NULL;

        take_reply(work, name_map_name(result), result->json);
        if (error == NULL || machine == NULL)
            continue;
        text = xasprintf("any data that a restore has displaced on %s stays: %s", machine->hostname, error);
        http_json_add_text(work->response, "warnings", text);
    }
    work->swept(work);
}

/* A copy has only the name of its data, so it may be that of another unit with this name elsewhere. Returns
 * whether there is one. */
static bool warn_of_namesake(const struct home_request *work)
{
    const struct registry *registry = api_registry(work->request);
    const struct registry_home *home = registry_first_home(registry);
    _cleanup_(freep) char *text = NULL;

    while (home != NULL &&
           (streq(home->machine_id, work->from) || !state_overlaps(&home->data, &work->directories)))
        home = registry_next_home(registry, home);
    if (home == NULL)
        return false;
    text = xasprintf(
        "any data that a restore has displaced on other machines stays, because %s has data of the same name",
        home->unit);
    http_json_add_text(work->response, "warnings", text);
    return true;
}

void home_request_sweep(struct home_request *work, const Fleet__HostReply *reply,
                        void (*done)(struct home_request *work))
{
    const struct registry *registry = api_registry(work->request);
    _cleanup_(http_json_decrefp) json_t *of_home = parse(work->request, reply);
    Fleet__HostRequest query = home_request_clean_query(work);
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    work->response = json_object();
    take_reply(work, work->from, of_home);
    /* An older machine would delete its present data. */
    if (!work->with_displaced || work->directories.count == 0 ||
        registry_level(registry) < FEATURE_LEVEL_DISPLACED || warn_of_namesake(work))
        count = 0;
    query.only_displaced = query.is_former_home = true;
    work->swept = done;
    work->asked = (struct ask_group){.request = work->request, .parse = parse, .done = on_swept};
    for (size_t i = 0; i < count; i++)
        if (!streq(machines[i]->id, work->from))
            ask_group_add(&work->asked, machines[i]->id, query, API_ORDER_WAIT_MS_MAX);
    if (work->asked.pending == 0)
        on_swept(work->request);
}
