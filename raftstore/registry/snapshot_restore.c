/* SPDX-License-Identifier: Apache-2.0 */
/* Restores the registry from a snapshot that snapshot_write.c has written, on this host or on another one. */
#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "protocol/decode.h"
#include "protocol/limits.h"
#include "raftstore/registry/file_state.h"
#include "raftstore/registry/images/digests.h"
#include "raftstore/registry/registry.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/snapshots/sealing.h"
#include "raftstore/registry/state.h"

struct reader {
    const uint8_t *at, *end;
    struct err *err;
};

static Fleet__SnapshotRecord *read_record(struct reader *reader, Fleet__SnapshotRecord__RecordCase expected)
{
    Fleet__SnapshotRecord *record;
    size_t size;

    if (reader->end - reader->at < 4 ||
        (size = get_be32(reader->at)) > (size_t)(reader->end - reader->at - 4)) {
        err_set(reader->err, -EBADMSG, "the snapshot ends too early");
        return NULL;
    }
    record = decode(&fleet__snapshot_record__descriptor, reader->at + 4, size);
    if (record == NULL || record->record_case != expected) {
        err_set(reader->err, -EBADMSG, "a record of the snapshot cannot be decoded");
        decode_free(record);
        return NULL;
    }
    reader->at += 4 + size;
    return record;
}

static int restore_contents(struct registry *registry, struct reader *reader, uint64_t count)
{
    for (uint64_t i = 0; i < count; i++) {
        Fleet__SnapshotRecord *record = read_record(reader, FLEET__SNAPSHOT_RECORD__RECORD_CONTENT);
        struct registry_content *content;

        if (record == NULL)
            return -EBADMSG;
        /* release_contents() releases this reference when all units are restored. That frees the contents
         * without a unit. */
        content = registry_content_get(registry, record->content->text.data, record->content->text.len);
        decode_free(record);
        if (content->references > 1) {
            registry_content_put(registry, content);
            return err_set(reader->err, -EBADMSG, "the snapshot has a unit file twice: it is damaged");
        }
    }
    return 0;
}

static enum rollout_state rollout_state_of(Fleet__RolloutState state)
{
    switch (state) {
    case FLEET__ROLLOUT_STATE__ROLLOUT_STATE_RUNNING: return ROLLOUT_RUNNING;
    case FLEET__ROLLOUT_STATE__ROLLOUT_STATE_PAUSED: return ROLLOUT_PAUSED;
    case FLEET__ROLLOUT_STATE__ROLLOUT_STATE_DONE: return ROLLOUT_DONE;
    case FLEET__ROLLOUT_STATE__ROLLOUT_STATE_FAILED: return ROLLOUT_FAILED;
    case FLEET__ROLLOUT_STATE__ROLLOUT_STATE_REPLACED: return ROLLOUT_REPLACED;
    default: return ROLLOUT_NONE;
    }
}

/* Only the newest revision may have a rollout that is running or paused. */
static int restore_revision(struct registry *registry, struct registry_unit *unit,
                            const Fleet__SnapshotRevision *message, struct err *err)
{
    const struct registry_revision *before = registry_newest_revision(unit);
    struct registry_content *content;

    HASH_FIND_STR(registry->contents, message->hash, content);
    if (content == NULL || message->number == 0 ||
        (unit->revision_count >= REVISIONS_MAX && registry->level < FEATURE_LEVEL_COPIES) ||
        registry_rollout(unit) != NULL || (before != NULL && before->number >= message->number))
        return err_set(err, -EBADMSG, "the snapshot has an invalid history of unit %s", unit->name);
    registry_revision_add(
        registry, unit,
        &(struct registry_revision){.number = message->number,
                                    .content = content,
                                    .state = rollout_state_of(message->state),
                                    .healthy = message->healthy,
                                    .back = message->back,
                                    .at_once = message->at_once,
                                    .canary = message->canary,
                                    .unfinished = message->unfinished,
                                    .resumed = message->resumed,
                                    .since = message->since,
                                    .restart = message->restart,
                                    .file_replicas = message->file_replicas,
                                    .wall_ms = message->wall_ms,
                                    .changed_wall_ms = message->changed_wall_ms,
                                    .user = message->user,
                                    .message = message->message,
                                    .reason = message->reason,
                                    .failed = {.items = message->failed, .count = message->n_failed},
                                    .stalled_ms = message->stalled_ms,
                                    .paused_for_needs = message->paused_for_needs,
                                    .good = message->good});
    return 0;
}

static struct registry_timer timer_from(const Fleet__TimerRun *message)
{
    if (message == NULL)
        return (struct registry_timer){0};
    return (struct registry_timer){message->planned_wall_ms, message->triggered_wall_ms};
}

static int restore_runs(struct registry_unit *unit, const Fleet__SnapshotUnit *message, struct err *err)
{
    struct registry_runs *runs = &unit->runs;

    for (size_t i = 0; i < message->n_runs; i++) {
        const struct registry_run run = registry_run_from(message->runs[i]);

        if (runs->count == RUNS_MAX || run.number <= runs->all || run.number > message->run_count)
            return err_set(err, -EBADMSG, "the snapshot has invalid runs of unit %s", unit->name);
        registry_run_add(runs, &run);
    }
    runs->all = message->run_count;
    runs->finished = registry_run_result_of(message->finished);
    runs->finished_wall_ms = message->finished_wall_ms;
    runs->launch = message->launch;
    runs->stop = message->stop;
    runs->calendar_wall_ms = message->calendar_wall_ms;
    runs->failures = message->failures;
    runs->first_start_wall_ms = message->first_start_wall_ms;
    runs->timer = timer_from(message->timer);
    runs->timer_before = timer_from(message->timer_before);
    return 0;
}

static int restore_copy(struct registry *registry, struct registry_unit *unit,
                        const Fleet__SnapshotCopy *message, struct err *err)
{
    const enum copy_role role = (enum copy_role)message->role;
    const bool may_run = role <= COPY_BEING_REPLACED, is_previous = role >= COPY_BEING_REPLACED;
    struct registry_content *content;

    HASH_FIND_STR(registry->contents, message->hash, content);
    if ((unsigned)role >= COPY_ROLE_COUNT || strlen(message->machine_id) >= MACHINE_ID_SIZE ||
        (content == NULL ? !is_previous || message->hash[0] != '\0' : !may_run) ||
        (is_previous && streq(message->machine_id, unit->target)))
        return err_set(err, -EBADMSG, "the snapshot has an invalid copy of unit %s", unit->name);
    registry_copy_set(registry, registry_copy_add(unit, message->machine_id, role), role, content,
                      message->generation);
    return 0;
}

/* From a snapshot below FEATURE_LEVEL_COPIES. */
static void restore_old_copies(struct registry *registry, struct registry_unit *unit,
                               const Fleet__SnapshotUnit *message)
{
    for (size_t i = 0; i < message->n_former_targets; i++)
        registry_copy_add(unit, message->former_targets[i],
                          message->handover ? COPY_BEING_REPLACED : COPY_STOPPING);
    for (size_t i = 0; i < message->n_reached && i < message->n_reached_versions; i++)
        registry_copies_reach(registry, unit, message->reached[i], message->reached_versions[i]);
}

static int restore_unit(struct registry *registry, const Fleet__SnapshotUnit *message, struct err *err)
{
    struct registry_content *content;
    struct registry_unit *unit;
    int r = 0;

    HASH_FIND_STR(registry->contents, message->hash, content);
    if (content == NULL || registry_unit(registry, message->name) != NULL ||
        strlen(message->target) >= MACHINE_ID_SIZE)
        return err_set(err, -EBADMSG,
                       "unit %s of the snapshot is invalid: its unit file is missing or damaged",
                       message->name);
    content->references++;
    unit = registry_unit_add(registry, message->name, content);
    unit->desired = registry_state_of(message->desired);
    strcpy(unit->target, message->target);
    unit->excused = message->excused;
    unit->generation = message->generation;
    unit->token = message->token;
    unit->restart = message->restart;
    unit->stop_ms = message->stop_ms;
    unit->leased = message->leased;
    unit->leased_since = message->leased_since;
    unit->was_global = message->anywhere;
    unit->placed_wall_ms = message->placed_wall_ms;
    unit->replicas.desired = registry_state_of(message->replicas_desired);
    unit->replicas.scaled = message->replicas_scaled;
    unit->replicas.count = message->replicas;
    unit->replicas.file = message->file_replicas;
    for (size_t i = 0; i < message->n_replica_numbers; i++)
        registry_replicas_add_number(&unit->replicas, message->replica_numbers[i]);
    unit->set = message->set;
    unit->has_run = message->has_run;
    free(unit->reason);
    unit->reason = xstrdup(message->reason);
    for (size_t i = 0; i < message->n_revisions && r == 0; i++)
        r = restore_revision(registry, unit, message->revisions[i], err);
    for (size_t i = 0; i < message->n_copies && r == 0; i++)
        r = restore_copy(registry, unit, message->copies[i], err);
    registry_update_copies(registry, unit);
    restore_old_copies(registry, unit, message);
    return r < 0 ? r : restore_runs(unit, message, err);
}

static int restore_machine(struct registry *registry, const Fleet__SnapshotMachine *message, struct err *err)
{
    struct registry_machine *machine;

    if (message->machine == NULL || strlen(message->machine->machine_id) >= MACHINE_ID_SIZE ||
        strlen(message->join_token) >= JOIN_TOKEN_ID_BYTES)
        return err_set(err, -EBADMSG, "the snapshot has an invalid machine");
    machine = registry_machine_get(registry, message->machine->machine_id);
    machine->registered = message->registered;
    strcpy(machine->join_token, message->join_token);
    machine->joined_wall_ms = message->joined_wall_ms;
    machine->lost = message->lost;
    machine->lost_wall_ms = message->lost_wall_ms;
    machine->lost_confirmed = message->lost_confirmed;
    machine->availability = registry_availability_of(message->availability);
    machine->daemon_stopped = message->daemon_stopped;
    machine->vote = registry_vote_of(message->vote);
    machine->leaving = message->leaving;
    machine->awaited = message->awaited;
    machine->trusted = message->trusted;
    machine->unlisted = message->unlisted;
    machine->drain_until_wall_ms = message->drain_until_wall_ms;
    for (size_t i = 0; i < message->n_changed_metadata; i++) {
        Fleet__MetadataChange change = *message->changed_metadata[i];

        change.machine_id = message->machine->machine_id;
        registry_change_metadata(registry, &change);
    }
    registry_machine_set(machine, message->machine);
    if (message->machine->key.len == FINGERPRINT_SIZE)
        memcpy(machine->key, message->machine->key.data, FINGERPRINT_SIZE);
    return 0;
}

static int restore_request(struct registry *registry, const Fleet__SnapshotRequest *message, struct err *err)
{
    struct registry_result result = {
        .status = message->status, .version = message->version, .text = message->text};

    if (message->request_id.len != REQUEST_ID_SIZE)
        return err_set(err, -EBADMSG, "the snapshot has an invalid request");
    registry_request_remember(registry, message->request_id.data, &result);
    return 0;
}

static int restore_destroyed(struct registry *registry, const Fleet__SnapshotDestroyed *message,
                             struct err *err)
{
    struct strlist machines = {0};
    struct destroyed_unit *known, *destroyed;

    HASH_FIND_STR(registry->destroyed, message->name, known);
    if (known != NULL || registry_unit(registry, message->name) != NULL)
        return err_set(err, -EBADMSG, "the snapshot lists unit %s as both existing and destroyed",
                       message->name);
    for (size_t i = 0; i < message->n_machines; i++)
        strlist_add(&machines, message->machines[i]);
    destroyed = registry_remember_destroyed(registry, message->name, &machines);
    destroyed->stop_ms = message->stop_ms;
    destroyed->leased = message->leased;
    destroyed->leased_since = message->leased_since;
    destroyed->was_global = message->anywhere;
    return 0;
}

static int restore_join_token(struct registry *registry, const Fleet__SnapshotJoinToken *message,
                              struct err *err)
{
    struct registry_join_token *token;

    if (message->digest.len != FINGERPRINT_SIZE || message->authority.len != FINGERPRINT_SIZE ||
        HASH_COUNT(registry->join_tokens) >= JOIN_TOKENS_MAX ||
        strlen(message->id) != JOIN_TOKEN_ID_BYTES - 1 || registry_join_token(registry, message->id) != NULL)
        return err_set(err, -EBADMSG, "the snapshot has an invalid join token");
    token = registry_add_join_token(registry, message->id);
    memcpy(token->digest, message->digest.data, sizeof token->digest);
    memcpy(token->authority, message->authority.data, sizeof token->authority);
    token->made_wall_ms = message->made_wall_ms;
    token->expires_wall_ms = message->expires_wall_ms;
    token->uses = message->uses;
    token->used = message->used;
    token->revoked = message->revoked;
    return 0;
}

static int restore_removed(struct registry *registry, const Fleet__SnapshotRemoved *message, struct err *err)
{
    struct registry_removed removed = {.hostname = message->hostname,
                                       .boot_id = message->boot_id,
                                       .server_id = message->server_id,
                                       .wall_ms = message->wall_ms};

    if (message->machine_id[0] == '\0' || strlen(message->machine_id) >= MACHINE_ID_SIZE ||
        registry_removed(registry, message->machine_id) != NULL ||
        (message->key.len != 0 && message->key.len != sizeof removed.key))
        return err_set(err, -EBADMSG, "the snapshot has an invalid removed machine");
    strcpy(removed.machine_id, message->machine_id);
    if (message->key.len != 0)
        memcpy(removed.key, message->key.data, sizeof removed.key);
    registry_remember_removed(registry, &removed);
    return 0;
}

static int restore_authorities(struct registry *registry, const Fleet__SnapshotAuthorities *message,
                               struct err *err)
{
    struct registry_authorities *authorities = &registry->authorities;

    if (message == NULL)
        return 0;
    if (registry_set_authority(&authorities->issuing, message->issuing) < 0 ||
        (message->next != NULL && registry_set_authority(&authorities->next, message->next) < 0) ||
        (message->old != NULL && registry_set_authority(&authorities->old, message->old) < 0) ||
        (message->old_trusted && (message->old == NULL || message->next != NULL)))
        return err_set(err, -EBADMSG, "the snapshot has an invalid certificate authority");
    authorities->old_trusted = message->old_trusted;
    authorities->since_wall_ms = message->since_wall_ms;
    return 0;
}

static int restore_record(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    switch (record->record_case) {
    case FLEET__SNAPSHOT_RECORD__RECORD_UNIT: return restore_unit(registry, record->unit, err);
    case FLEET__SNAPSHOT_RECORD__RECORD_MACHINE: return restore_machine(registry, record->machine, err);
    case FLEET__SNAPSHOT_RECORD__RECORD_DESTROYED: return restore_destroyed(registry, record->destroyed, err);
    case FLEET__SNAPSHOT_RECORD__RECORD_JOIN_TOKEN:
        return restore_join_token(registry, record->join_token, err);
    case FLEET__SNAPSHOT_RECORD__RECORD_REMOVED: return restore_removed(registry, record->removed, err);
    case FLEET__SNAPSHOT_RECORD__RECORD_CREDENTIAL:
        return registry_restore_credential(registry, record->credential, err);
    case FLEET__SNAPSHOT_RECORD__RECORD_CLIENT: return registry_restore_client(registry, record->client, err);
    case FLEET__SNAPSHOT_RECORD__RECORD_EVENT: return registry_restore_event(registry, record->event, err);
    case FLEET__SNAPSHOT_RECORD__RECORD_HOME: return registry_restore_home(registry, record->home, err);
    case FLEET__SNAPSHOT_RECORD__RECORD_DIGEST: return registry_restore_digest(registry, record->digest, err);
    case FLEET__SNAPSHOT_RECORD__RECORD_RESOLUTION:
        return registry_restore_resolution(registry, record->resolution, err);
    case FLEET__SNAPSHOT_RECORD__RECORD_REBOOT: return registry_restore_reboot(registry, record->reboot, err);
    case FLEET__SNAPSHOT_RECORD__RECORD_PROBLEM:
        return registry_restore_problem(registry, record->problem, err);
    case FLEET__SNAPSHOT_RECORD__RECORD_FILE: return registry_restore_file(registry, record->file, err);
    case FLEET__SNAPSHOT_RECORD__RECORD_ADDRESS:
        return registry_restore_address(registry, record->address, err);
    default: return restore_request(registry, record->request, err);
    }
}

static int restore_records(struct registry *registry, struct reader *reader, uint64_t count,
                           Fleet__SnapshotRecord__RecordCase kind)
{
    for (uint64_t i = 0; i < count; i++) {
        Fleet__SnapshotRecord *record = read_record(reader, kind);
        int r;

        if (record == NULL)
            return -EBADMSG;
        r = restore_record(registry, record, reader->err);
        decode_free(record);
        if (r < 0)
            return r;
    }
    return 0;
}

static int check_sum(Fleet__SnapshotHeader *header, const struct reader *reader, struct err *err)
{
    uint8_t sum[FINGERPRINT_SIZE];

    sealing_checksum(header, reader->at, (size_t)(reader->end - reader->at), sum);
    if (header->sha256.len != sizeof sum || memcmp(sum, header->sha256.data, sizeof sum) != 0)
        return err_set(err, -EBADMSG, "the snapshot's checksum does not match: it is damaged");
    return 0;
}

static int restore_settings(struct registry *registry, const Fleet__SnapshotHeader *header, struct err *err)
{
    _cleanup_(freep) char *why = registry_settings_refusal(registry, header->settings, header->n_settings);

    if (why != NULL)
        return err_set(err, -EBADMSG, "the snapshot has invalid settings: %s", why);
    for (size_t i = 0; i < header->n_settings; i++)
        registry_setting_set(registry, header->settings[i]->name, header->settings[i]->value);
    registry_set_voters(registry, header->voters);
    return 0;
}

static int restore_all(struct registry *registry, Fleet__SnapshotHeader *header, struct reader *reader)
{
    int r;

    memcpy(registry->cluster_id, header->cluster_id.data, CLUSTER_ID_SIZE);
    registry->version = header->version;
    registry->level = header->level;
    registry->lease_ms = header->lease_ms;
    registry_restore_event_queues(registry, header);
    registry->credentials.compactions_due = header->compactions_due;
    for (size_t i = 0; i < header->n_destroyed_jobs; i++)
        strlist_add(&registry->destroyed_jobs, header->destroyed_jobs[i]);
    r = restore_settings(registry, header, reader->err);
    if (r >= 0)
        r = restore_records(registry, reader, header->files, FLEET__SNAPSHOT_RECORD__RECORD_FILE);
    if (r >= 0)
        r = restore_contents(registry, reader, header->contents);
    if (r >= 0)
        r = registry_restore_uploads(registry, header, reader->err);
    if (r >= 0)
        r = check_sum(header, reader, reader->err);
    if (r >= 0)
        r = restore_records(registry, reader, header->units, FLEET__SNAPSHOT_RECORD__RECORD_UNIT);
    if (r >= 0)
        r = restore_records(registry, reader, header->machines, FLEET__SNAPSHOT_RECORD__RECORD_MACHINE);
    if (r >= 0)
        r = restore_records(registry, reader, header->requests, FLEET__SNAPSHOT_RECORD__RECORD_REQUEST);
    if (r >= 0)
        r = restore_records(registry, reader, header->destroyed, FLEET__SNAPSHOT_RECORD__RECORD_DESTROYED);
    if (r >= 0)
        r = restore_authorities(registry, header->authorities, reader->err);
    if (r >= 0)
        r = restore_records(registry, reader, header->join_tokens, FLEET__SNAPSHOT_RECORD__RECORD_JOIN_TOKEN);
    if (r >= 0)
        r = restore_records(registry, reader, header->removed, FLEET__SNAPSHOT_RECORD__RECORD_REMOVED);
    if (r >= 0)
        r = restore_records(registry, reader, header->clients, FLEET__SNAPSHOT_RECORD__RECORD_CLIENT);
    if (r >= 0)
        r = restore_records(registry, reader, header->credentials, FLEET__SNAPSHOT_RECORD__RECORD_CREDENTIAL);
    if (r >= 0)
        r = restore_records(registry, reader, header->events, FLEET__SNAPSHOT_RECORD__RECORD_EVENT);
    if (r >= 0)
        r = restore_records(registry, reader, header->problems, FLEET__SNAPSHOT_RECORD__RECORD_PROBLEM);
    if (r >= 0)
        r = restore_records(registry, reader, header->homes, FLEET__SNAPSHOT_RECORD__RECORD_HOME);
    if (r >= 0)
        r = restore_records(registry, reader, header->reboots, FLEET__SNAPSHOT_RECORD__RECORD_REBOOT);
    if (r >= 0)
        r = restore_records(registry, reader, header->digests, FLEET__SNAPSHOT_RECORD__RECORD_DIGEST);
    if (r >= 0)
        r = restore_records(registry, reader, header->resolutions, FLEET__SNAPSHOT_RECORD__RECORD_RESOLUTION);
    if (r >= 0)
        r = restore_records(registry, reader, header->addresses, FLEET__SNAPSHOT_RECORD__RECORD_ADDRESS);
    return r;
}

/* Releases the references that restore_contents() took. */
static void release_contents(struct registry *registry)
{
    struct registry_content *content, *next;

    HASH_ITER (hh, registry->contents, content, next)
        registry_content_put(registry, content);
}

/* An unknown format means a later version, unless this version wrote the snapshot itself: then a bit is
 * wrong. */
static int check_format(const Fleet__SnapshotHeader *header, struct err *err)
{
    if (header->format > 0 && header->format <= SNAPSHOT_FORMAT) {
        if (header->level <= FEATURE_LEVEL)
            return 0;
        return err_set(err, -EPROTONOSUPPORT,
                       "the snapshot has feature level %u and was written by fleetd %s; this is "
                       "fleetd " PACKAGE_VERSION ", which knows level %u: install fleetd %s or later",
                       header->level, header->written_by, FEATURE_LEVEL, header->written_by);
    }
    if (header->format == 0 || header->written_by[0] == '\0' || streq(header->written_by, PACKAGE_VERSION))
        return err_set(err, -EBADMSG, "the snapshot's format, %u, is invalid: it is damaged", header->format);
    return err_set(err, -EPROTONOSUPPORT,
                   "the snapshot has format %u and was written by fleetd %s; this is fleetd " PACKAGE_VERSION
                   ", which knows format %u only: install fleetd %s or later",
                   header->format, header->written_by, SNAPSHOT_FORMAT, header->written_by);
}

int registry_restore(struct registry *registry, const void *bytes, size_t size, struct err *err)
{
    struct reader reader = {.at = bytes, .end = (const uint8_t *)bytes + size, .err = err};
    Fleet__SnapshotRecord *record = read_record(&reader, FLEET__SNAPSHOT_RECORD__RECORD_HEADER);
    struct registry *fresh;
    int r;

    if (record == NULL)
        return -EBADMSG;
    fresh = registry_new();
    r = check_format(record->header, err);
    if (r >= 0 && (record->header->cluster_id.len != CLUSTER_ID_SIZE ||
                   !history_read(record->header->recoveries, &record->header->history, &fresh->history)))
        r = err_set(err, -EBADMSG, "the snapshot's header is invalid");
    if (r >= 0)
        r = restore_all(fresh, record->header, &reader);
    decode_free(record);
    release_contents(fresh);
    if (r < 0) {
        registry_free(fresh);
        return r;
    }
    registry_clear(registry);
    *registry = *fresh;
    free(fresh);
    for (struct registry_unit *unit = registry->units; unit != NULL; unit = unit->hh.next)
        registry_index_update(registry, unit);
    registry_close_units(registry);
    registry->changes.everything = true;
    return 0;
}
