/* SPDX-License-Identifier: Apache-2.0 */
/* GET /backup: a backup in pieces. The first request takes a snapshot after a barrier, so the snapshot has
 * every change that was acknowledged before. Further requests download it. The snapshot shares the units'
 * contents with the registry, so it costs little. It is dropped if its client stops asking. */
#include <config.h>

#include "fleetd/api/admin/backup.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/parse.h"
#include "base/times.h"
#include "fleetd/api/files/file_store.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "protocol/base64.h"
#include "protocol/limits.h"
#include "raftstore/registry/credentials.h"

#define ID_SIZE       8
#define LAST_GRACE_MS 3000u /* The time in which the last piece may be requested again. */

/* Others could read the response. */
#define PLAIN_HTTP "credentials are refused over plain HTTP: use the local socket or HTTPS"

struct api_backup {
    char id[2 * ID_SIZE + 1]; /* "": the place is free. */
    struct registry_snapshot *snapshot;
    uint64_t size, until_ms;
    bool has_credentials;
    bool fetched; /* The last piece was sent; it is kept in case the answer was lost. */
};

static void backup_end(struct api *api, struct api_backup *backup)
{
    if (backup->id[0] != '\0')
        registry_snapshot_free((struct registry *)api->backend.registry(api->data), backup->snapshot);
    *backup = (struct api_backup){0};
}

static void backup_keep(struct api *api, struct api_backup *backup, uint64_t ms)
{
    backup->until_ms = api_now_ms(api) + ms;
}

static struct api_backup *find(struct api *api, const char *id)
{
    for (size_t i = 0; api->backups != NULL && i < API_BACKUPS_MAX; i++)
        if (streq(api->backups[i].id, id))
            return &api->backups[i];
    return NULL;
}

/* Returns a free place, or NULL. */
static struct api_backup *find_room(struct api *api)
{
    struct api_backup *room = find(api, "");

    for (size_t i = 0; room == NULL && i < API_BACKUPS_MAX; i++)
        if (api->backups[i].fetched) {
            room = &api->backups[i];
            backup_end(api, room);
        }
    return room;
}

/* ---- the snapshot ---- */

static const char *own_hostname(const struct api_request *request)
{
    struct api *api = request->api;
    uint64_t leader = api->backend.leader_id(api->data);
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    for (size_t i = 0; i < count; i++)
        if (leader != 0 && machines[i]->server_id == leader)
            return machines[i]->hostname;
    return "";
}

static void set_time(json_t *json)
{
    time_t now = (time_t)(wall_ms() / 1000);
    struct tm tm;
    char text[32];

    gmtime_r(&now, &tm);
    strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &tm);
    http_json_set_text(json, "made", text);
}

static void draw_id(char ret[2 * ID_SIZE + 1])
{
    uint8_t id[ID_SIZE];

    if (getrandom(id, sizeof id, 0) != (ssize_t)sizeof id)
        abort();
    id_to_hex(id, sizeof id, ret);
}

static bool wants_credentials(const struct api_request *request)
{
    return streq(api_query(request, "credentials"), "yes");
}

static void set_credentials(json_t *json, const struct registry *registry, const struct api_backup *backup)
{
    _cleanup_(credential_list_done) struct credential_list all = {0};
    size_t count = 0;

    registry_list_credentials(registry, &all);
    for (size_t i = 0; i < all.count; i++)
        count += registry_credential_is_set(all.items[i]);
    http_json_set_nonzero(json, backup->has_credentials ? "credentials" : "credentialsLeftOut", count);
}

int api_backup_get(struct api_request *request, struct err *err)
{
    struct api *api = request->api;
    struct registry *registry =
        (struct registry *)api_registry(request); /* Taking a snapshot only counts references. */
    struct api_backup *backup;
    char cluster[2 * CLUSTER_ID_SIZE + 1];
    json_t *json;

    if (wants_credentials(request) && request->caller.kind == ACCESS_OPEN)
        return err_set(err, -EINVAL, PLAIN_HTTP);
    if (api->backups == NULL)
        api->backups = xcalloc(API_BACKUPS_MAX, sizeof *api->backups);
    backup = find_room(api);
    if (backup == NULL)
        return api_answer_error(request, 429,
                                "%u backups are already being downloaded, which is the limit; retry later",
                                API_BACKUPS_MAX);
    draw_id(backup->id);
    backup->has_credentials = wants_credentials(request);
    backup->snapshot = backup->has_credentials ? registry_snapshot_for_backup_with_credentials(registry)
                                               : registry_snapshot_for_backup(registry);
    backup->size = registry_snapshot_size(backup->snapshot);
    backup_keep(api, backup, API_BACKUP_IDLE_MS);
    log_notice("Creating a backup%s for %s", backup->has_credentials ? " with credentials" : "",
               request->peer);
    api_note_event(request, EVENT_BACKUP_MADE, "", backup->has_credentials ? "with credentials" : "");

    json = json_object();
    id_to_hex(registry_cluster_id(registry), CLUSTER_ID_SIZE, cluster);
    http_json_set_text(json, "id", backup->id);
    http_json_set_text(json, "cluster", cluster);
    set_time(json);
    http_json_set_text(json, "version", PACKAGE_VERSION);
    http_json_set_text(json, "host", own_hostname(request));
    http_json_set_count(json, "changes", registry_version(registry));
    http_json_set_count(json, "units", registry_unit_count(registry));
    http_json_set_count(json, "contents", backup->snapshot->content_count);
    http_json_set_count(json, "machines", registry_machine_count(registry));
    http_json_set_count(json, "size", backup->size);
    api_file_store_add_left_out(registry, json);
    set_credentials(json, registry, backup);
    return api_answer_json(request, json);
}

/* ---- pieces ---- */

/* Copies up to API_BACKUP_PIECE_MAX bytes of the snapshot, from 'offset'. */
static size_t copy_piece(const struct registry_snapshot *snapshot, uint64_t offset, uint8_t *to)
{
    size_t done = 0;

    for (size_t i = 0; i < snapshot->count && done < API_BACKUP_PIECE_MAX; i++) {
        const struct registry_piece *piece = &snapshot->pieces[i];
        size_t n;

        if (offset >= piece->size) {
            offset -= piece->size;
            continue;
        }
        n = piece->size - (size_t)offset;
        if (n > API_BACKUP_PIECE_MAX - done)
            n = API_BACKUP_PIECE_MAX - done;
        memcpy(to + done, (const uint8_t *)piece->base + offset, n);
        done += n;
        offset = 0;
    }
    return done;
}

int api_backup_piece(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    struct api *api = request->api;
    struct api_backup *backup = find(api, request->name);
    _cleanup_(freep) uint8_t *bytes = NULL;
    _cleanup_(freep) char *text = NULL;
    uint64_t offset;
    size_t size;
    json_t *json;

    if (backup == NULL)
        return api_answer_error(
            request, 404,
            "there is no such backup: it is dropped when the leader changes, or %u s after the "
            "last chunk was requested",
            API_BACKUP_IDLE_MS / 1000);
    if (backup->has_credentials && request->caller.kind == ACCESS_OPEN)
        return err_set(err, -EINVAL, PLAIN_HTTP);
    if (parse_uint64(api_query(request, "offset"), 0, UINT64_MAX, &offset) < 0 || offset >= backup->size)
        return api_answer_error(request, 400, "offset must be the start of the chunk, and less than %llu",
                                (unsigned long long)backup->size);
    bytes = xmalloc(API_BACKUP_PIECE_MAX);
    size = copy_piece(backup->snapshot, offset, bytes);
    text = base64_from_bytes(bytes, size);
    json = json_object();
    http_json_set_count(json, "offset", offset);
    http_json_set_text(json, "data", text);
    backup->fetched = offset + size == backup->size;
    backup_keep(api, backup, backup->fetched ? LAST_GRACE_MS : API_BACKUP_IDLE_MS);
    return api_answer_json(request, json);
}

/* ---- deadlines ---- */

void api_backup_tick(struct api *api, uint64_t now_ms)
{
    for (size_t i = 0; api->backups != NULL && i < API_BACKUPS_MAX; i++)
        if (api->backups[i].id[0] != '\0' && now_ms >= api->backups[i].until_ms)
            backup_end(api, &api->backups[i]);
}

uint64_t api_backup_deadline_ms(const struct api *api)
{
    uint64_t first_ms = UINT64_MAX;

    for (size_t i = 0; api->backups != NULL && i < API_BACKUPS_MAX; i++)
        if (api->backups[i].id[0] != '\0' && api->backups[i].until_ms < first_ms)
            first_ms = api->backups[i].until_ms;
    return first_ms;
}

void api_backup_end_all(struct api *api)
{
    for (size_t i = 0; api->backups != NULL && i < API_BACKUPS_MAX; i++)
        backup_end(api, &api->backups[i]);
    free(api->backups);
    api->backups = NULL;
}
