/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/files/file_store.h"

#include <errno.h>

#include "fleetd/api/files/check.h"
#include "fleetd/api/routes.h"
#include "fleetd/filestore/catalog/uses.h"
#include "fleetd/filestore/piece_body.h"
#include "fleetd/http/json.h"

#define RESERVED_MAX 16384u /* Files in one request. Their states fit into a response. */
#define LISTED_MAX   4096u
#define LEFT_OUT_MAX 1000u

static json_t *file_json(const struct file_id *id, const struct catalog_status *status)
{
    static const char *const states[] = {
        [CATALOG_MISSING] = "missing", [CATALOG_COPYING] = "copying", [CATALOG_STORED] = "stored"};

    return json_pack("{s:s%,s:I,s:s,s:i}", "sha256", id->name, (size_t)FILE_HASH_SIZE - 1, "size",
                     (json_int_t)id->size, "state", states[status->state], "copies", (int)status->copies);
}

/* Answers the request if the catalog cannot tell what is missing. */
static bool is_ready(struct api_request *request, const struct catalog_view *view)
{
    if (registry_level(view->registry) < FEATURE_LEVEL_APPLICATIONS)
        api_answer_error(request, 409,
                         "the file store waits until all hosts of the cluster run fleet %s or newer "
                         "(fleetctl list-machines says which do not)",
                         level_row(FEATURE_LEVEL_APPLICATIONS)->version);
    else if (!catalog_is_informed(request->api->catalog, view))
        api_answer_error(request, 503, CATALOG_NOT_INFORMED);
    else
        return true;
    return false;
}

/* ---- GET ---- */

struct overview {
    const struct catalog *catalog;
    const struct catalog_view *view;
    json_t *files;
    uint64_t count, bytes, needed_bytes;
};

static void add_to_overview(const struct file_id *id, bool needed, void *data)
{
    struct overview *overview = data;
    const struct catalog_status status = catalog_status(overview->catalog, overview->view, id);
    json_t *json;

    overview->bytes += id->size;
    overview->needed_bytes += needed ? id->size : 0;
    if (++overview->count > LISTED_MAX)
        return;
    json = file_json(id, &status);
    json_object_set_new(json, "needed", json_boolean(needed));
    json_array_append_new(overview->files, json);
}

int api_file_store_get(struct api_request *request, struct err *err)
{
    struct store_server servers[RAFT_SERVERS_MAX];
    const struct catalog_view view = api_catalog_view(request->api, servers);
    struct overview overview = {.catalog = request->api->catalog, .view = &view};
    json_t *json;

    if (!is_ready(request, &view))
        return 0;
    overview.files = json_array();
    catalog_visit(request->api->catalog, &view, add_to_overview, &overview);
    json = json_pack("{s:o}", "files", overview.files);
    http_json_set_count(json, "count", overview.count);
    http_json_set_count(json, "size", overview.bytes);
    http_json_set_count(json, "neededSize", overview.needed_bytes);
    http_json_set_count(json, "limit", registry_setting_number(view.registry, SETTING_FILE_STORE_SIZE));
    http_json_set_count(json, "voters", catalog_voters(&view));
    return api_answer_json(request, json);
}

/* ---- POST ---- */

struct announced_files {
    bool dry_run;
    size_t count;
    struct file_id ids[];
};

static int read_reservation(struct api_request *request, const json_t *body, struct err *err)
{
    struct announced_files *reservation;
    const json_t *files;
    int r = http_json_get_array(body, "files", &files, err);

    if (r < 0)
        return r;
    if (json_array_size(files) > RESERVED_MAX)
        return err_set(err, -E2BIG, "%zu large files are given, the limit for one request is %u",
                       json_array_size(files), RESERVED_MAX);
    reservation =
        api_work_new(request, sizeof *reservation + json_array_size(files) * sizeof(struct file_id), free);
    reservation->count = json_array_size(files);
    for (size_t i = 0; i < reservation->count && r >= 0; i++)
        r = file_id_from_json(json_array_get(files, i), &reservation->ids[i], err);
    return r < 0 ? r : http_json_get_bool(body, "dryRun", &reservation->dry_run, err);
}

int api_file_store_reserve_begin(struct api_request *request, const Fleet__ApiRequest *message,
                                 struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    int r = http_json_parse_object(message->body.data, message->body.len, &body, err);

    if (r >= 0)
        r = read_reservation(request, body, err);
    return r < 0 ? err_prefix(err, r, "unable to decode body") : 0;
}

int api_file_store_reserve(struct api_request *request, struct err *err)
{
    const struct announced_files *reservation = request->work;
    struct catalog *catalog = request->api->catalog;
    struct store_server servers[RAFT_SERVERS_MAX];
    const struct catalog_view view = api_catalog_view(request->api, servers);
    json_t *json, *pending;
    int r;

    if (!is_ready(request, &view))
        return 0;
    for (size_t i = 0; i < reservation->count; i++)
        if (api_files_check_size(view.registry, reservation->ids[i].size, err) < 0)
            return -EINVAL;
    r = catalog_reserve(catalog, &view, reservation->ids, reservation->count, reservation->dry_run, err);
    if (r < 0)
        return r;
    pending = json_array();
    json = json_pack("{s:o}", "pending", pending);
    for (size_t i = 0; i < reservation->count; i++) {
        const struct catalog_status status = catalog_status(catalog, &view, &reservation->ids[i]);

        if (status.state == CATALOG_STORED)
            continue;
        json_array_append_new(pending, file_json(&reservation->ids[i], &status));
        if (status.error != NULL && json_object_get(json, "copyError") == NULL)
            http_json_set_text(json, "copyError", status.error);
    }
    http_json_set_count(json, "voters", catalog_voters(&view));
    return api_answer_json(request, json);
}

/* ---- backups ---- */

struct left_out {
    json_t *files;
    uint64_t count;
};

static void add_left_out(const struct file_use *use, void *data)
{
    struct left_out *left_out = data;
    json_t *json;

    if (use->rank != RANK_NEEDED || ++left_out->count > LEFT_OUT_MAX)
        return;
    json = json_pack("{s:s%}", "sha256", use->id.name, (size_t)FILE_HASH_SIZE - 1);
    http_json_set_text(json, "unit", use->unit);
    http_json_set_text(json, "path", use->path);
    http_json_set_count(json, "size", use->id.size);
    json_array_append_new(left_out->files, json);
}

void api_file_store_add_left_out(const struct registry *registry, json_t *backup)
{
    struct left_out left_out = {.files = json_array()};

    file_uses_visit(registry, add_left_out, &left_out);
    http_json_set_array(backup, "filesLeftOut", left_out.files);
    http_json_set_nonzero(backup, "filesLeftOutCount", left_out.count);
}
