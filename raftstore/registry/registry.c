/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/registry.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/hash_free.h"
#include "protocol/decode.h"
#include "protocol/limits.h"
#include "raftstore/registry/legacy.h"
#include "raftstore/registry/shared_ports.h"
#include "raftstore/registry/state.h"
#include "raftstore/registry/timer_instances.h"

/* ---- commands ---- */

static void set_level(struct registry *registry, unsigned level)
{
    if (level > registry->level)
        registry->level = level;
    registry->behind = registry->behind || level > FEATURE_LEVEL;
}

static int apply_create_cluster(struct registry *registry, const Fleet__CreateCluster *command)
{
    static const uint8_t none[CLUSTER_ID_SIZE];

    if (command->cluster_id.len != CLUSTER_ID_SIZE || memcmp(registry->cluster_id, none, sizeof none) != 0)
        return registry_refuse(registry, -EEXIST, "%s", "the cluster exists already");
    if (command->authority != NULL &&
        registry_set_authority(&registry->authorities.issuing, command->authority) < 0)
        return registry_refuse(registry, -EINVAL, "%s", "invalid certificate authority");
    registry->version++;
    memcpy(registry->cluster_id, command->cluster_id.data, CLUSTER_ID_SIZE);
    registry_set_voters(registry, command->voters);
    set_level(registry, command->level);
    if (command->authority != NULL)
        set_level(registry, FEATURE_LEVEL_SECURE);
    registry_note(registry, EVENT_CLUSTER_CREATED, "", "", "with feature level %u", registry->level);
    return 0;
}

static int apply_change_settings(struct registry *registry, const Fleet__ChangeSettings *command)
{
    const uint64_t was_sticky = registry_setting_number(registry, SETTING_STICKY_STATE);
    _cleanup_(freep) char *why = NULL;

    if (command->voters > SETTING_VOTERS_MAX || (command->voters != 0 && command->voters % 2 == 0))
        return registry_refuse(registry, -EINVAL, "%u voters: the number must be 1, 3, 5 or 7",
                               command->voters);
    why = registry_settings_refusal(registry, command->changes, command->n_changes);
    if (why != NULL)
        return registry_refuse(registry, -EINVAL, "%s", why);
    registry->version++;
    registry_settings_change(registry, command);
    if (registry_setting_number(registry, SETTING_STICKY_STATE) > was_sticky)
        registry_homes_adopt(registry);
    return 0;
}

static int apply_set_lease(struct registry *registry, const Fleet__SetLease *command)
{
    registry->version++;
    registry->lease_ms = command->lease_ms;
    return 0;
}

/* The level decides whether instances may share ports, and whether timers have their instances. */
static void review_units(struct registry *registry, unsigned before)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_ALL, "") {
        if (before < FEATURE_LEVEL_SHARED_PORTS && registry->level >= FEATURE_LEVEL_SHARED_PORTS)
            registry_keep_shared_port(registry, unit);
        if (service_taken_count(&unit->requirements->service) > 0 || unit->requirements->timer_starts != NULL)
            strlist_add(&registry->changes.units, unit->name);
    }
}

static int apply_set_level(struct registry *registry, const Fleet__SetLevel *command)
{
    const unsigned before = registry->level;
    const bool had_copies = before >= FEATURE_LEVEL_COPIES;

    registry->version++;
    set_level(registry, command->level);
    if (before < FEATURE_LEVEL_EVENTS && registry->level >= FEATURE_LEVEL_EVENTS)
        registry_events_begin(registry);
    if (before < FEATURE_LEVEL_EVENT_ORIGINS && registry->level >= FEATURE_LEVEL_EVENT_ORIGINS)
        registry_events_requeue(registry);
    registry_settings_keep_old_defaults(registry, before);
    review_units(registry, before);
    registry_legacy_mark(registry, before);
    if ((before < FEATURE_LEVEL_DATA && registry->level >= FEATURE_LEVEL_DATA) ||
        (before < FEATURE_LEVEL_NEW_HOMES && registry->level >= FEATURE_LEVEL_NEW_HOMES))
        registry_homes_name_data(registry);
    if (before < FEATURE_LEVEL_RELEASE_RECORD && registry->level >= FEATURE_LEVEL_RELEASE_RECORD)
        registry_releases_begin(registry);
    if (registry->level > before)
        registry_note(registry, EVENT_CLUSTER_UPGRADED, "", "", "to feature level %u", registry->level);
    /* Nothing has recorded why units are without a machine, and an upgrade must not fail their rollouts. */
    for (struct registry_unit *unit = registry->units;
         unit != NULL && (!had_copies || registry->level > before); unit = unit->hh.next) {
        registry_unit_open(registry, unit); /* Its record depends on the level. */
        if (!had_copies)
            registry_unit_excuse(registry, unit);
    }
    registry->changes.machines = true;
    return 0;
}

static int apply_body(struct registry *registry, const Fleet__Command *command)
{
    switch (command->body_case) {
    case FLEET__COMMAND__BODY_CREATE_CLUSTER: return apply_create_cluster(registry, command->create_cluster);
    case FLEET__COMMAND__BODY_CHANGE_UNITS:
        return registry_apply_change_units(registry, command->change_units);
    case FLEET__COMMAND__BODY_CHANGE_ROLLOUTS:
        return registry_apply_change_rollouts(registry, command->change_rollouts);
    case FLEET__COMMAND__BODY_RECORD_RUNS: return registry_apply_record_runs(registry, command->record_runs);
    case FLEET__COMMAND__BODY_ASSIGN_ADDRESSES:
        return registry_apply_assign_addresses(registry, command->assign_addresses);
    case FLEET__COMMAND__BODY_STORE_FILES: return registry_apply_store_files(registry, command->store_files);
    case FLEET__COMMAND__BODY_SCHEDULE: return registry_apply_schedule(registry, command->schedule);
    case FLEET__COMMAND__BODY_REGISTER_MACHINE:
        return registry_apply_register_machine(registry, command->register_machine);
    case FLEET__COMMAND__BODY_REMOVE_MACHINE:
        return registry_apply_remove_machine(registry, command->remove_machine);
    case FLEET__COMMAND__BODY_CHANGE_METADATA:
        return registry_apply_change_metadata(registry, command->change_metadata);
    case FLEET__COMMAND__BODY_CHANGE_MACHINES:
        return registry_apply_change_machines(registry, command->change_machines);
    case FLEET__COMMAND__BODY_CHANGE_SETTINGS:
        return apply_change_settings(registry, command->change_settings);
    case FLEET__COMMAND__BODY_SET_LEASE: return apply_set_lease(registry, command->set_lease);
    case FLEET__COMMAND__BODY_SET_LEVEL: return apply_set_level(registry, command->set_level);
    case FLEET__COMMAND__BODY_ROTATE_AUTHORITY:
        return registry_apply_rotate_authority(registry, command->rotate_authority);
    case FLEET__COMMAND__BODY_ADD_JOIN_TOKEN:
        return registry_apply_add_join_token(registry, command->add_join_token);
    case FLEET__COMMAND__BODY_REVOKE_JOIN_TOKEN:
        return registry_apply_revoke_join_token(registry, command->revoke_join_token);
    case FLEET__COMMAND__BODY_SET_CREDENTIAL:
        return registry_apply_set_credential(registry, command->set_credential);
    case FLEET__COMMAND__BODY_REMOVE_CREDENTIAL:
        return registry_apply_remove_credential(registry, command->remove_credential);
    case FLEET__COMMAND__BODY_COMPACT_LOG: return registry_apply_compact_log(registry);
    case FLEET__COMMAND__BODY_ADD_CLIENT:
        return registry_apply_add_client(registry, command->add_client, &command->request_id);
    case FLEET__COMMAND__BODY_REVOKE_CLIENT:
        return registry_apply_revoke_client(registry, command->revoke_client);
    case FLEET__COMMAND__BODY_CHANGE_HOMES:
        return registry_apply_change_homes(registry, command->change_homes);
    case FLEET__COMMAND__BODY_CHANGE_MOVE: return registry_apply_change_move(registry, command->change_move);
    case FLEET__COMMAND__BODY_CHANGE_POINT:
        return registry_apply_change_point(registry, command->change_point);
    case FLEET__COMMAND__BODY_PIN_IMAGES: return registry_apply_pin_images(registry, command->pin_images);
    case FLEET__COMMAND__BODY_CHANGE_REBOOTS:
        return registry_apply_change_reboots(registry, command->change_reboots);
    case FLEET__COMMAND__BODY_NOTICE: return registry_apply_notice(registry, command->notice);
    case FLEET__COMMAND__BODY_NOTE_EVENTS: return registry_apply_note_events(registry, command->note_events);
    default:
        /* A leader proposes only commands that every host knows. So this host should not be in this
         * cluster. */
        registry->behind = true;
        return registry_refuse(registry, -ENOTSUP, "%s", "this version does not know that command");
    }
}

static int apply_command(struct registry *registry, const Fleet__Command *command)
{
    const size_t first = registry->changes.units.count;
    const unsigned level = registry->level;
    const int r = apply_body(registry, command);

    /* Not after placements and runs: they would bring back an instance that a user has just destroyed. */
    if (command->body_case == FLEET__COMMAND__BODY_CHANGE_UNITS ||
        command->body_case == FLEET__COMMAND__BODY_CHANGE_ROLLOUTS ||
        command->body_case == FLEET__COMMAND__BODY_CHANGE_POINT ||
        command->body_case == FLEET__COMMAND__BODY_SET_LEVEL)
        registry_update_timer_instances(registry, first);
    if (command->body_case == FLEET__COMMAND__BODY_CHANGE_UNITS)
        registry_homes_doubt_unproven(registry, first);
    if (command->body_case != FLEET__COMMAND__BODY_RECORD_RUNS) /* These are frequent, and add no writer. */
        registry_update_tied_leases(registry, first, level);
    registry->has_new_files = false;
    return r;
}

/* Only these commands change homes, moves or applications. Many more can open a leak. */
static void review_points(struct registry *registry, const Fleet__Command *command)
{
    switch (command->body_case) {
    case FLEET__COMMAND__BODY_CHANGE_UNITS:
    case FLEET__COMMAND__BODY_CHANGE_POINT:
    case FLEET__COMMAND__BODY_CHANGE_HOMES:
    case FLEET__COMMAND__BODY_CHANGE_MOVE:
    case FLEET__COMMAND__BODY_REMOVE_MACHINE:
        registry_points_end_beginning(registry);
        registry_points_review(registry);
        registry_index_changes(registry);
        break;
    default: break;
    }
    registry_points_note_leaks(registry);
}

static void request_free(struct request *request)
{
    free(request->result.text);
    free(request);
}

static void request_remember(struct registry *registry, const void *id, const struct registry_result *result)
{
    struct request *request = NEW0(struct request);

    memcpy(request->id, id, REQUEST_ID_SIZE);
    request->result = *result;
    request->result.text = xstrdup(result->text);
    HASH_ADD(hh, registry->requests, id, REQUEST_ID_SIZE, request);
    if (HASH_COUNT(registry->requests) > REQUESTS_REMEMBERED_MAX) {
        struct request *oldest = registry->requests;

        HASH_DEL(registry->requests, oldest);
        request_free(oldest);
    }
}

void registry_requests_forget(struct registry *registry)
{
    HASH_FREE_ALL(registry->requests, request_free);
}

const struct registry_result *registry_request(const struct registry *registry, const void *request_id)
{
    struct request *request;

    HASH_FIND(hh, registry->requests, request_id, REQUEST_ID_SIZE, request);
    return request != NULL ? &request->result : NULL;
}

uint64_t registry_remembers_since(const struct registry *registry)
{
    /* Each forgotten request was applied before the oldest request that is still remembered. */
    return HASH_COUNT(registry->requests) < REQUESTS_REMEMBERED_MAX ? 0 : registry->requests->result.version;
}

static Fleet__Command *command_decode(const uint8_t *bytes, size_t size)
{
    if (size < 4 || get_be32(bytes) > size - 4)
        return NULL;
    return decode(&fleet__command__descriptor, bytes + 4, get_be32(bytes));
}

const struct registry_result *registry_apply(struct registry *registry, const void *bytes, size_t size)
{
    Fleet__Command *command = command_decode(bytes, size);
    const struct registry_result *earlier;
    bool has_id;

    registry_set_string(&registry->last.text, "");
    if (command == NULL) {
        registry->last.status = registry_refuse(registry, -EBADMSG, "%s", "the command cannot be decoded");
        registry->last.version = registry->version;
        return &registry->last;
    }
    has_id = command->request_id.len == REQUEST_ID_SIZE;
    earlier = has_id ? registry_request(registry, command->request_id.data) : NULL;
    if (earlier == NULL) {
        registry->wall_ms = command->wall_ms;
        registry->user = command->user;
        registry->muted = command->muted;
        registry->muted_count = command->n_muted;
        registry->applying = true;
        registry->last.status = apply_command(registry, command);
        registry->user = NULL;
        registry->muted_count = 0;
        registry_index_changes(registry);
        registry_releases_end_command(registry, command);
        review_points(registry, command);
        registry->applying = false;
        registry_close_units(registry);
        registry->last.version = registry->version;
        if (has_id)
            request_remember(registry, command->request_id.data, &registry->last);
    }
    decode_free(command);
    return earlier != NULL ? earlier : &registry->last;
}

int command_encode(const Fleet__Command *command, uint8_t **ret, size_t *ret_size)
{
    size_t size = fleet__command__get_packed_size(command), padded = (4 + size + 7) / 8 * 8;
    uint8_t *bytes;

    if (padded > COMMAND_MAX)
        return -EMSGSIZE;
    bytes = xcalloc(1, padded);
    put_be32(bytes, size);
    fleet__command__pack(command, bytes + 4);
    *ret = bytes;
    *ret_size = padded;
    return 0;
}

uint64_t command_wall_ms(const void *bytes, size_t size)
{
    Fleet__Command *command = command_decode(bytes, size);
    uint64_t wall_ms = command != NULL ? command->wall_ms : 0;

    decode_free(command);
    return wall_ms;
}

/* ---- snapshots ---- */

#define RESULT_FIELDS(F) F(status), F(version), F(text)

void registry_write_requests(const struct registry *registry, struct snapshot_writer *writer)
{
    for (struct request *request = registry->requests; request != NULL; request = request->hh.next) {
        Fleet__SnapshotRequest message = FLEET__SNAPSHOT_REQUEST__INIT;

        COPY_FIELDS(RESULT_FIELDS, &message, &request->result);
        message.request_id = message_bytes(request->id, sizeof request->id);
        snapshot_write(writer, &message.base);
    }
}

int registry_restore_request(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    const Fleet__SnapshotRequest *message = record->request;
    struct registry_result result = {0};

    if (message->request_id.len != REQUEST_ID_SIZE)
        return err_set(err, -EBADMSG, "the snapshot has an invalid request");
    COPY_FIELDS(RESULT_FIELDS, &result, message);
    request_remember(registry, message->request_id.data, &result);
    return 0;
}

/* ---- creating and freeing ---- */

struct registry *registry_new(void)
{
    struct registry *registry = NEW0(struct registry);

    registry->last.text = xstrdup("");
    registry->unit_records = unit_records_new();
    registry_settings_init(registry);
    return registry;
}

void registry_clear(struct registry *registry)
{
    while (registry->units != NULL)
        registry_unit_remove(registry, registry->units);
    unit_records_free(TAKE_PTR(registry->unit_records));
    registry_reboots_clear(registry);
    while (registry->machines != NULL)
        registry_machine_remove(registry, registry->machines);
    while (registry->destroyed != NULL)
        registry_forget_destroyed(registry, registry->destroyed);
    strlist_done(&registry->destroyed_jobs);
    registry_events_clear(registry);
    registry_problems_clear(registry);
    registry_notices_clear(registry);
    registry_sites_clear(registry);
    registry_releases_clear(registry);
    registry_points_clear(registry);
    registry_homes_clear(registry);
    registry_moves_clear(registry);
    registry_security_clear(registry);
    registry_clients_clear(registry);
    registry_credentials_clear(registry);
    registry_addresses_clear(registry);
    registry_requests_forget(registry);
    registry_uploads_clear(registry);
    registry_settings_done(registry);
    free(registry->sorted_units);
    free(registry->sorted_machines);
    name_map_done(&registry->hostname_counts, NULL);
    free(registry->last.text);
    registry_changes_done(&registry->changes);
}

void registry_free(struct registry *registry)
{
    if (registry == NULL)
        return;
    registry_clear(registry);
    assert(registry->contents == NULL && registry->files == NULL);
    free(registry);
}
