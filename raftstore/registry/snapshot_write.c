/* SPDX-License-Identifier: Apache-2.0 */
/* Writes a snapshot of the registry. snapshot_restore.c reads it. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "raftstore/registry/file_state.h"
#include "raftstore/registry/images/digests.h"
#include "raftstore/registry/registry.h"
#include "raftstore/registry/snapshots/sealing.h"
#include "raftstore/registry/state.h"

static void add_record(struct strbuf *to, const Fleet__SnapshotRecord *record)
{
    size_t size;
    _cleanup_(freep) uint8_t *bytes = registry_pack_record(record, &size);

    strbuf_add_bytes(to, bytes, size);
}

static void fill_revision(const struct registry_revision *revision, Fleet__SnapshotRevision *ret)
{
    static const Fleet__RolloutState states[ROLLOUT_STATE_COUNT] = {
        [ROLLOUT_NONE] = FLEET__ROLLOUT_STATE__ROLLOUT_STATE_NONE,
        [ROLLOUT_RUNNING] = FLEET__ROLLOUT_STATE__ROLLOUT_STATE_RUNNING,
        [ROLLOUT_PAUSED] = FLEET__ROLLOUT_STATE__ROLLOUT_STATE_PAUSED,
        [ROLLOUT_DONE] = FLEET__ROLLOUT_STATE__ROLLOUT_STATE_DONE,
        [ROLLOUT_FAILED] = FLEET__ROLLOUT_STATE__ROLLOUT_STATE_FAILED,
        [ROLLOUT_REPLACED] = FLEET__ROLLOUT_STATE__ROLLOUT_STATE_REPLACED,
    };

    fleet__snapshot_revision__init(ret);
    ret->number = revision->number;
    ret->hash = (char *)revision->content->hash;
    ret->state = states[revision->state];
    ret->healthy = revision->healthy;
    ret->back = revision->back;
    ret->at_once = revision->at_once;
    ret->canary = revision->canary;
    ret->unfinished = revision->unfinished;
    ret->resumed = revision->resumed;
    ret->since = revision->since;
    ret->restart = revision->restart;
    ret->file_replicas = revision->file_replicas;
    ret->wall_ms = revision->wall_ms;
    ret->changed_wall_ms = revision->changed_wall_ms;
    ret->user = revision->user;
    ret->message = revision->message;
    ret->reason = revision->reason;
    ret->failed = revision->failed.items;
    ret->n_failed = revision->failed.count;
    ret->stalled_ms = revision->stalled_ms;
    ret->good = revision->good;
    ret->paused_for_needs = revision->paused_for_needs;
}

/* Leaves '*field' NULL if the timer has not run. */
static void fill_timer(const struct registry_timer *timer, Fleet__TimerRun *message, Fleet__TimerRun **field)
{
    fleet__timer_run__init(message);
    message->planned_wall_ms = timer->planned_wall_ms;
    message->triggered_wall_ms = timer->triggered_wall_ms;
    *field = timer->triggered_wall_ms != 0 ? message : NULL;
}

/* The lists of a unit's message. The texts are borrowed. */
struct unit_lists {
    Fleet__SnapshotRevision *revisions, **revision_list;
    Fleet__SnapshotCopy *copies, **copy_list;
    char **previous, **reached;
    uint64_t *versions;
};

static void unit_lists_done(struct unit_lists *lists)
{
    free(lists->revisions);
    free(lists->revision_list);
    free(lists->copies);
    free(lists->copy_list);
    free(lists->previous);
    free(lists->reached);
    free(lists->versions);
}

static void fill_revisions(const struct registry_unit *unit, struct unit_lists *lists,
                           Fleet__SnapshotUnit *ret)
{
    lists->revisions = xcalloc(unit->revision_count, sizeof *lists->revisions);
    ret->revisions = lists->revision_list = xcalloc(unit->revision_count, sizeof(Fleet__SnapshotRevision *));
    for (size_t i = 0; i < unit->revision_count; i++) {
        fill_revision(&unit->revisions[i], &lists->revisions[i]);
        ret->revisions[ret->n_revisions++] = &lists->revisions[i];
    }
}

/* The numbers of the roles are the same in both enums. */
static void fill_copies(const struct registry_unit *unit, struct unit_lists *lists, Fleet__SnapshotUnit *ret)
{
    lists->copies = xcalloc(unit->copies.count, sizeof *lists->copies);
    ret->copies = lists->copy_list = xcalloc(unit->copies.count, sizeof(Fleet__SnapshotCopy *));
    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy)) {
        Fleet__SnapshotCopy *message = &lists->copies[ret->n_copies];

        fleet__snapshot_copy__init(message);
        message->machine_id = (char *)copy->machine_id;
        message->role = (Fleet__CopyRole)copy->role;
        message->hash = (char *)(copy->content != NULL ? copy->content->hash : "");
        message->generation = copy->generation;
        ret->copies[ret->n_copies++] = message;
    }
}

/* For hosts below FEATURE_LEVEL_COPIES. At those levels, the copies have nothing that these fields lack. */
static void fill_old_copies(const struct registry_unit *unit, struct unit_lists *lists,
                            Fleet__SnapshotUnit *ret)
{
    ret->handover = registry_in_handover(unit);
    ret->former_targets = lists->previous = xcalloc(unit->copies.count, sizeof *lists->previous);
    ret->reached = lists->reached = xcalloc(unit->copies.count, sizeof *lists->reached);
    ret->reached_versions = lists->versions = xcalloc(unit->copies.count, sizeof *lists->versions);
    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy)) {
        if (copy->role >= COPY_BEING_REPLACED) {
            ret->former_targets[ret->n_former_targets++] = (char *)copy->machine_id;
        } else if (registry_reached_copy(unit, copy->machine_id) != NULL) {
            ret->reached[ret->n_reached++] = (char *)copy->machine_id;
            ret->reached_versions[ret->n_reached_versions++] = copy->generation;
        }
    }
}

static uint8_t *pack_unit(const struct registry *registry, const struct registry_unit *unit, size_t *ret_size)
{
    _cleanup_(unit_lists_done) struct unit_lists lists = {0};
    Fleet__SnapshotUnit message = FLEET__SNAPSHOT_UNIT__INIT;
    Fleet__Run runs[RUNS_MAX], *run_list[RUNS_MAX];
    Fleet__TimerRun timer, timer_before;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;

    message.name = unit->name;
    message.hash = (char *)unit->content->hash;
    message.desired = registry_desired_of(unit->desired);
    message.target = (char *)unit->target;
    message.excused = unit->excused;
    if (registry->level >= FEATURE_LEVEL_COPIES)
        fill_copies(unit, &lists, &message);
    else
        fill_old_copies(unit, &lists, &message);
    message.generation = unit->generation;
    message.token = unit->token;
    message.restart = unit->restart;
    message.stop_ms = unit->stop_ms;
    message.leased = unit->leased;
    message.leased_since = unit->leased_since;
    message.anywhere = unit->was_global;
    message.reason = unit->reason;
    message.placed_wall_ms = unit->placed_wall_ms;
    if (unit->replicas.desired != UNIT_STATE_INACTIVE)
        message.replicas_desired = registry_desired_of(unit->replicas.desired);
    message.replicas_scaled = unit->replicas.scaled;
    message.replicas = unit->replicas.count;
    message.file_replicas = unit->replicas.file;
    message.replica_numbers = unit->replicas.numbers;
    message.n_replica_numbers = unit->replicas.number_count;
    fill_revisions(unit, &lists, &message);
    message.set = unit->set;
    message.has_run = unit->has_run;
    for (size_t i = 0; i < unit->runs.count; i++) {
        registry_run_message(&unit->runs.items[i], &runs[i]);
        run_list[i] = &runs[i];
    }
    message.runs = run_list;
    message.n_runs = unit->runs.count;
    message.run_count = unit->runs.all;
    message.finished = registry_run_result_message(unit->runs.finished);
    message.finished_wall_ms = unit->runs.finished_wall_ms;
    message.launch = unit->runs.launch;
    message.stop = unit->runs.stop;
    message.calendar_wall_ms = unit->runs.calendar_wall_ms;
    message.failures = unit->runs.failures;
    message.first_start_wall_ms = unit->runs.first_start_wall_ms;
    fill_timer(&unit->runs.timer, &timer, &message.timer);
    fill_timer(&unit->runs.timer_before, &timer_before, &message.timer_before);
    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_UNIT;
    record.unit = &message;
    return registry_pack_record(&record, ret_size);
}

/* 'roots' has room for the list of the message. */
static void add_credentials(Fleet__RegisterMachine *to, const struct registry_machine *machine,
                            ProtobufCBinaryData roots[ROOTS_MAX])
{
    static const uint8_t no_fingerprint[FINGERPRINT_SIZE];

    for (size_t i = 0; i < machine->root_count; i++)
        roots[i] = (ProtobufCBinaryData){.len = FINGERPRINT_SIZE, .data = (uint8_t *)machine->roots[i]};
    to->roots = roots;
    to->n_roots = machine->root_count;
    if (registry_has_key(machine))
        to->key = (ProtobufCBinaryData){.len = FINGERPRINT_SIZE, .data = (uint8_t *)machine->key};
    if (memcmp(machine->certified_by, no_fingerprint, FINGERPRINT_SIZE) != 0)
        to->certified_by =
            (ProtobufCBinaryData){.len = FINGERPRINT_SIZE, .data = (uint8_t *)machine->certified_by};
}

void registry_close_units(struct registry *registry)
{
    while (registry->opened != NULL) {
        struct registry_unit *unit = registry->opened;
        size_t size;
        uint8_t *record = pack_unit(registry, unit, &size);

        DL_DELETE2(registry->opened, unit, opened_prev, opened_next);
        unit->opened_prev = NULL;
        unit_records_set(registry->unit_records, unit->record_slot, record, size);
    }
}

const char *registry_find_outdated(struct registry *registry)
{
    for (struct registry_unit *unit = registry->units; unit != NULL; unit = unit->hh.next) {
        const size_t count = unit->listings.count, bytes = count * sizeof(struct registry_list *);
        _cleanup_(freep) void *lists = count > 0 ? xmemdup(unit->listings.items, bytes) : NULL;
        size_t size;
        _cleanup_(freep) uint8_t *record = pack_unit(registry, unit, &size);
        const struct unit_record *kept = unit_records_get(registry->unit_records, unit->record_slot);

        registry_index_update(registry, unit);
        if (lists == NULL || unit->listings.count != count ||
            memcmp(lists, unit->listings.items, bytes) != 0 || size != kept->size ||
            memcmp(record, kept->bytes, size) != 0)
            return unit->name;
    }
    return NULL;
}

static void add_machine(struct strbuf *to, const struct registry_machine *machine)
{
    static const Fleet__Availability availability[] = {
        [MACHINE_ACTIVE] = FLEET__AVAILABILITY__AVAILABILITY_ACTIVE,
        [MACHINE_CORDONED] = FLEET__AVAILABILITY__AVAILABILITY_CORDONED,
        [MACHINE_DRAINING] = FLEET__AVAILABILITY__AVAILABILITY_DRAINING,
    };
    static const Fleet__VoteWish votes[] = {
        [VOTE_AUTOMATIC] = FLEET__VOTE_WISH__VOTE_WISH_UNCHANGED,
        [VOTE_ALWAYS] = FLEET__VOTE_WISH__VOTE_WISH_ALWAYS,
        [VOTE_NEVER] = FLEET__VOTE_WISH__VOTE_WISH_NEVER,
    };
    Fleet__RegisterMachine registration = FLEET__REGISTER_MACHINE__INIT;
    Fleet__SnapshotMachine message = FLEET__SNAPSHOT_MACHINE__INIT;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;
    _cleanup_(freep) Fleet__Label *labels = xcalloc(machine->configured_label_count, sizeof *labels);
    _cleanup_(freep) Fleet__Label **label_list = xcalloc(machine->configured_label_count, sizeof *label_list);
    _cleanup_(freep) Fleet__MetadataChange *changes = xcalloc(machine->override_label_count, sizeof *changes);
    _cleanup_(freep) Fleet__MetadataChange **change_list =
        xcalloc(machine->override_label_count, sizeof *change_list);
    ProtobufCBinaryData roots[ROOTS_MAX];

    for (size_t i = 0; i < machine->configured_label_count; i++) {
        fleet__label__init(&labels[i]);
        labels[i].key = machine->configured_labels[i].key;
        labels[i].value = machine->configured_labels[i].value;
        label_list[i] = &labels[i];
    }
    for (size_t i = 0; i < machine->override_label_count; i++) {
        fleet__metadata_change__init(&changes[i]);
        changes[i].key = machine->override_labels[i].key;
        if (machine->override_labels[i].value != NULL)
            changes[i].value = machine->override_labels[i].value;
        else
            changes[i].remove = true;
        change_list[i] = &changes[i];
    }
    registration.machine_id = (char *)machine->id;
    registration.hostname = machine->hostname;
    registration.public_ip = machine->public_ip;
    registration.cluster_address = machine->cluster_address;
    registration.boot_id = machine->boot_id;
    registration.version = machine->version;
    registration.server_id = machine->server_id;
    registration.disable_engine = machine->disable_engine;
    registration.level = machine->level;
    registration.no_store = machine->no_store;
    registration.metadata = label_list;
    registration.n_metadata = machine->configured_label_count;
    add_credentials(&registration, machine, roots);
    message.machine = &registration;
    message.join_token = (char *)machine->join_token;
    message.registered = machine->registered;
    message.changed_metadata = change_list;
    message.n_changed_metadata = machine->override_label_count;
    message.joined_wall_ms = machine->joined_wall_ms;
    message.lost = machine->lost;
    message.lost_wall_ms = machine->lost_wall_ms;
    message.lost_confirmed = machine->lost_confirmed;
    message.availability = availability[machine->availability];
    message.daemon_stopped = machine->daemon_stopped;
    message.vote = votes[machine->vote];
    message.leaving = machine->leaving;
    message.awaited = machine->awaited;
    message.trusted = machine->trusted;
    message.unlisted = machine->unlisted;
    message.drain_until_wall_ms = machine->drain_until_wall_ms;
    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_MACHINE;
    record.machine = &message;
    add_record(to, &record);
}

static void add_request(struct strbuf *to, struct request *request)
{
    Fleet__SnapshotRequest message = FLEET__SNAPSHOT_REQUEST__INIT;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;

    message.request_id = (ProtobufCBinaryData){.len = sizeof request->id, .data = request->id};
    message.status = request->result.status;
    message.version = request->result.version;
    message.text = request->result.text;
    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_REQUEST;
    record.request = &message;
    add_record(to, &record);
}

static void add_destroyed(struct strbuf *to, const struct destroyed_unit *destroyed)
{
    Fleet__SnapshotDestroyed message = FLEET__SNAPSHOT_DESTROYED__INIT;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;

    message.name = destroyed->name;
    message.machines = destroyed->machines.items;
    message.n_machines = destroyed->machines.count;
    message.stop_ms = destroyed->stop_ms;
    message.leased = destroyed->leased;
    message.leased_since = destroyed->leased_since;
    message.anywhere = destroyed->was_global;
    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_DESTROYED;
    record.destroyed = &message;
    add_record(to, &record);
}

static Fleet__Authority authority_message(const struct registry_authority *authority)
{
    Fleet__Authority message = FLEET__AUTHORITY__INIT;

    message.certificate =
        (ProtobufCBinaryData){.len = authority->certificate_size, .data = authority->certificate};
    message.private_key =
        (ProtobufCBinaryData){.len = authority->private_key_size, .data = authority->private_key};
    message.cross = (ProtobufCBinaryData){.len = authority->cross_size, .data = authority->cross};
    return message;
}

static void add_join_token(struct strbuf *to, struct registry_join_token *token)
{
    Fleet__SnapshotJoinToken message = FLEET__SNAPSHOT_JOIN_TOKEN__INIT;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;

    message.id = token->id;
    message.digest = (ProtobufCBinaryData){.len = sizeof token->digest, .data = token->digest};
    message.made_wall_ms = token->made_wall_ms;
    message.expires_wall_ms = token->expires_wall_ms;
    message.uses = token->uses;
    message.used = token->used;
    message.revoked = token->revoked;
    message.authority = (ProtobufCBinaryData){.len = sizeof token->authority, .data = token->authority};
    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_JOIN_TOKEN;
    record.join_token = &message;
    add_record(to, &record);
}

static void add_removed(struct strbuf *to, struct registry_removed *removed)
{
    Fleet__SnapshotRemoved message = FLEET__SNAPSHOT_REMOVED__INIT;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;

    message.machine_id = removed->machine_id;
    message.hostname = removed->hostname;
    message.wall_ms = removed->wall_ms;
    message.server_id = removed->server_id;
    message.boot_id = removed->boot_id;
    message.key = (ProtobufCBinaryData){.len = sizeof removed->key, .data = removed->key};
    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_REMOVED;
    record.removed = &message;
    add_record(to, &record);
}

static void add_events(struct strbuf *to, const struct registry *registry)
{
    struct event_reader reader = {.registry = registry}; /* Before the first event. */
    const struct registry_event *event;
    Fleet__SnapshotEvent message;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;

    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_EVENT;
    record.event = &message;
    while ((event = event_reader_next(&reader)) != NULL) {
        registry_event_message(event, &message);
        add_record(to, &record);
    }
}

static void add_problems(struct strbuf *to, const struct registry *registry)
{
    Fleet__Problem message;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;

    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_PROBLEM;
    record.problem = &message;
    for (const struct registry_problem *problem = registry->problems; problem != NULL;
         problem = problem->hh.next) {
        registry_problem_message(problem, &message);
        add_record(to, &record);
    }
}

static void add_homes(struct strbuf *to, const struct registry *registry)
{
    Fleet__SnapshotHome message;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;

    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_HOME;
    record.home = &message;
    for (const struct registry_home *home = registry_first_home(registry); home != NULL;
         home = registry_next_home(registry, home)) {
        registry_home_message(home, &message);
        add_record(to, &record);
    }
}

static void add_digests(struct strbuf *to, const struct registry *registry)
{
    Fleet__ImageDigest message = FLEET__IMAGE_DIGEST__INIT;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;

    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_DIGEST;
    record.digest = &message;
    for (struct registry_content *content = registry->contents; content != NULL; content = content->hh.next) {
        message.hash = content->hash;
        message.digest = content->digest;
        if (content->digest[0] != '\0')
            add_record(to, &record);
    }
}

static void add_resolutions(struct strbuf *to, const struct registry *registry)
{
    Fleet__ImageResolution message;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;

    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_RESOLUTION;
    record.resolution = &message;
    for (struct registry_content *content = registry->contents; content != NULL; content = content->hh.next)
        for (size_t i = 0; i < content->resolution_count; i++) {
            registry_resolution_message(&content->resolutions[i], &message);
            message.hash = content->hash;
            add_record(to, &record);
        }
}

static void add_reboots(struct strbuf *to, const struct registry *registry)
{
    Fleet__SnapshotReboot message;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;

    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_REBOOT;
    record.reboot = &message;
    REBOOT_FOREACH (reboot, registry) {
        registry_reboot_message(reboot, &message);
        add_record(to, &record);
    }
}

static void add_client(struct strbuf *to, const struct registry_client *client)
{
    Fleet__ClientCertificate message;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;

    registry_client_message(client, &message);
    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_CLIENT;
    record.client = &message;
    add_record(to, &record);
}

static void add_address(struct strbuf *to, const struct registry_address *address)
{
    Fleet__ServiceAddress message = FLEET__SERVICE_ADDRESS__INIT;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;

    message.service = address->service;
    message.address = address->address;
    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_ADDRESS;
    record.address = &message;
    add_record(to, &record);
}

static void add_unit_credentials(struct strbuf *to, const struct registry *registry, bool with_values)
{
    Fleet__SnapshotCredential message;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;

    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_CREDENTIAL;
    record.credential = &message;
    for (const struct registry_credential *credential = registry->credentials.by_name; credential != NULL;
         credential = credential->hh.next) {
        registry_credential_message(credential, with_values, &message);
        add_record(to, &record);
    }
}

/* Lists all explicitly set settings except the number of voters, which has a field of its own. The caller
 * frees the array, which includes the messages. */
static Fleet__Setting **list_settings(const struct registry *registry, size_t *ret_count)
{
    size_t count = registry->setting_count, used = 0;
    Fleet__Setting **list = xmalloc(count * (sizeof *list + sizeof **list) + 1);
    Fleet__Setting *settings = (Fleet__Setting *)(list + count);

    for (size_t i = 0; i < count; i++) {
        if (streq(registry->settings[i].name, settings_row(SETTING_VOTERS)->name))
            continue;
        list[used] = &settings[used];
        fleet__setting__init(list[used]);
        list[used]->name = registry->settings[i].name;
        list[used++]->value = registry->settings[i].value;
    }
    *ret_count = used;
    return list;
}

/* The explicitly set number of voters; 0: it was not set. */
static uint32_t explicit_voters(const struct registry *registry)
{
    if (registry_setting(registry, settings_row(SETTING_VOTERS)->name) == NULL)
        return 0;
    return (uint32_t)registry_setting_number(registry, SETTING_VOTERS);
}

/* A backup leaves out the files that no unit uses. */
static bool has_record(const struct registry_file *file, bool for_backup)
{
    return file->uses > 0 || !for_backup;
}

/* The caller frees the list of uploads, which includes the messages. */
static Fleet__SnapshotUpload **fill_files(const struct registry *registry, bool for_backup,
                                          Fleet__SnapshotHeader *header)
{
    Fleet__SnapshotUpload *uploads;
    size_t count = 0;

    for (const struct registry_file *file = registry->files; file != NULL; file = file->hh.next) {
        header->files += has_record(file, for_backup);
        count += file->is_upload && !for_backup;
    }
    header->uploads = xmalloc(count * (sizeof *header->uploads + sizeof *uploads) + 1);
    uploads = (Fleet__SnapshotUpload *)(header->uploads + count);
    for (struct registry_file *file = registry->uploads; header->n_uploads < count; file = file->next) {
        fleet__snapshot_upload__init(uploads);
        uploads->hash = file->hash;
        uploads->wall_ms = file->upload_wall_ms;
        header->uploads[header->n_uploads++] = uploads++;
    }
    return header->uploads;
}

static void add_piece(struct registry_snapshot *snapshot, const void *base, size_t size)
{
    if (size == 0)
        return;
    GROW(snapshot->pieces, snapshot->capacity, snapshot->count + 1);
    snapshot->pieces[snapshot->count++] = (struct registry_piece){.base = base, .size = size};
}

/* Encodes the header with 'filler' in each byte of its checksum. */
static uint8_t *pack_header(Fleet__SnapshotHeader header, uint8_t filler, size_t *ret_size)
{
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;
    uint8_t sum[FINGERPRINT_SIZE];

    memset(sum, filler, sizeof sum);
    header.sha256 = (ProtobufCBinaryData){.len = sizeof sum, .data = sum};
    record.record_case = FLEET__SNAPSHOT_RECORD__RECORD_HEADER;
    record.header = &header;
    return registry_pack_record(&record, ret_size);
}

/* Adds the header as the first piece, and returns the place of its checksum. */
static uint8_t *add_header(struct registry_snapshot *snapshot, const Fleet__SnapshotHeader *header)
{
    size_t size, at = 0;
    _cleanup_(freep) uint8_t *other = pack_header(*header, UINT8_MAX, &size);

    snapshot->head = pack_header(*header, 0, &size);
    add_piece(snapshot, snapshot->head, size);
    while (snapshot->head[at] == other[at])
        at++;
    return snapshot->head + at;
}

/* Makes the header, and begins the sealing of 'view' and the tail. */
static void make_header(struct registry_snapshot *snapshot, const struct registry *registry, bool for_backup,
                        const struct unit_records_view *view, size_t tail_size)
{
    _cleanup_(freep) Fleet__Setting **settings = NULL;
    const struct registry_authorities *known = &registry->authorities;
    Fleet__SnapshotHeader message = FLEET__SNAPSHOT_HEADER__INIT;
    Fleet__SnapshotAuthorities authorities = FLEET__SNAPSHOT_AUTHORITIES__INIT;
    Fleet__Authority issuing = authority_message(&known->issuing), next = authority_message(&known->next),
                     old = authority_message(&known->old);
    _cleanup_(freep) Fleet__SnapshotUpload **uploads __attribute__((unused)) =
        fill_files(registry, for_backup, &message);
    struct event_queue_messages event_queues;
    struct sealing_places places = {.units = snapshot->units, .tail = snapshot->tail, .tail_size = tail_size};

    message.format = registry->level > 0 ? SNAPSHOT_FORMAT : 1;
    message.level = registry->level;
    message.cluster_id =
        (ProtobufCBinaryData){.len = sizeof registry->cluster_id, .data = (uint8_t *)registry->cluster_id};
    message.version = registry->version;
    message.voters = explicit_voters(registry);
    message.settings = settings = list_settings(registry, &message.n_settings);
    message.lease_ms = registry->lease_ms;
    message.recoveries = registry->history.recoveries;
    message.history = history_id(&registry->history);
    message.written_by = (char *)PACKAGE_VERSION;
    message.contents = HASH_COUNT(registry->contents);
    message.units = HASH_COUNT(registry->units);
    message.machines = HASH_COUNT(registry->machines);
    message.requests = for_backup ? 0 : HASH_COUNT(registry->requests);
    message.destroyed = HASH_COUNT(registry->destroyed);
    message.join_tokens = for_backup ? 0 : HASH_COUNT(registry->join_tokens);
    message.removed = for_backup ? 0 : HASH_COUNT(registry->removed);
    message.clients = for_backup ? 0 : HASH_COUNT(registry->clients);
    message.credentials = HASH_COUNT(registry->credentials.by_name);
    message.compactions_due = for_backup ? 0 : registry->credentials.compactions_due;
    message.destroyed_jobs = registry->destroyed_jobs.items;
    message.n_destroyed_jobs = registry->destroyed_jobs.count;
    message.events = registry_event_count(registry);
    registry_event_queue_messages(registry, &event_queues, &message);
    message.problems = HASH_COUNT(registry->problems);
    message.homes = HASH_COUNT(registry->homes) + HASH_COUNT(registry->orphan_homes);
    for (const struct registry_content *content = registry->contents; content != NULL;
         content = content->hh.next) {
        message.digests += content->digest[0] != '\0';
        message.resolutions += content->resolution_count;
    }
    message.reboots = HASH_COUNT(registry->reboots.entries);
    message.addresses = HASH_COUNT(registry->addresses);
    authorities.issuing = &issuing;
    authorities.next = known->next.certificate != NULL ? &next : NULL;
    authorities.old = known->old.certificate != NULL ? &old : NULL;
    authorities.old_trusted = known->old_trusted;
    authorities.since_wall_ms = known->since_wall_ms;
    message.authorities = registry_is_secure(registry) && !for_backup ? &authorities : NULL;
    places.checksum = add_header(snapshot, &message);
    snapshot->sealing = sealing_new(&message, view, &places);
}

static void add_files(struct registry_snapshot *snapshot, const struct registry *registry, bool for_backup)
{
    snapshot->files = xcalloc(HASH_COUNT(registry->files), sizeof *snapshot->files);
    for (struct registry_file *file = registry->files; file != NULL; file = file->hh.next)
        if (has_record(file, for_backup)) {
            file->pins++;
            snapshot->files[snapshot->file_count++] = file;
            add_piece(snapshot, file->record, file->record_size);
        }
}

/* A backup must not give power over this cluster (docs/guide/recovery.md). So 'for_backup' leaves out every
 * key and token. 'with_values' is about the credentials of units. */
static struct registry_snapshot *snapshot_begin(struct registry *registry, bool for_backup, bool with_values)
{
    struct registry_snapshot *snapshot = NEW0(struct registry_snapshot);
    struct strbuf tail = {0};
    struct unit_records_view view;
    size_t tail_size;

    for (struct registry_machine *machine = registry->machines; machine != NULL; machine = machine->hh.next)
        add_machine(&tail, machine);
    for (struct request *request = registry->requests; request != NULL && !for_backup;
         request = request->hh.next)
        add_request(&tail, request);
    for (struct destroyed_unit *destroyed = registry->destroyed; destroyed != NULL;
         destroyed = destroyed->hh.next)
        add_destroyed(&tail, destroyed);
    for (struct registry_join_token *token = registry->join_tokens; token != NULL && !for_backup;
         token = token->hh.next)
        add_join_token(&tail, token);
    for (struct registry_removed *removed = registry->removed; removed != NULL && !for_backup;
         removed = removed->hh.next)
        add_removed(&tail, removed);
    for (struct registry_client *client = registry->clients; client != NULL && !for_backup;
         client = client->hh.next)
        add_client(&tail, client);
    add_unit_credentials(&tail, registry, with_values);
    add_events(&tail, registry);
    add_problems(&tail, registry);
    add_homes(&tail, registry);
    add_reboots(&tail, registry);
    add_digests(&tail, registry);
    add_resolutions(&tail, registry);
    for (const struct registry_address *address = registry->addresses; address != NULL;
         address = address->hh.next)
        add_address(&tail, address);
    tail_size = tail.size;
    snapshot->tail = (uint8_t *)strbuf_take(&tail);
    unit_records_view_init(&view, registry->unit_records);
    snapshot->units = xmalloc(view.size);

    make_header(snapshot, registry, for_backup, &view, tail_size);
    add_files(snapshot, registry, for_backup);
    snapshot->contents = xcalloc(HASH_COUNT(registry->contents), sizeof *snapshot->contents);
    for (struct registry_content *content = registry->contents; content != NULL; content = content->hh.next) {
        content->pins++;
        snapshot->contents[snapshot->content_count++] = content;
        add_piece(snapshot, content->record, content->record_size);
    }
    add_piece(snapshot, snapshot->units, view.size);
    add_piece(snapshot, snapshot->tail, tail_size);
    return snapshot;
}

struct registry_snapshot *registry_snapshot_begin(struct registry *registry)
{
    return snapshot_begin(registry, false, true);
}

bool registry_snapshot_continue(struct registry_snapshot *snapshot, size_t max_size)
{
    if (snapshot->sealing != NULL && sealing_continue(snapshot->sealing, max_size))
        sealing_free(TAKE_PTR(snapshot->sealing));
    return snapshot->sealing == NULL;
}

static struct registry_snapshot *snapshot_take(struct registry *registry, bool for_backup, bool with_values)
{
    struct registry_snapshot *snapshot = snapshot_begin(registry, for_backup, with_values);

    registry_snapshot_continue(snapshot, SIZE_MAX);
    return snapshot;
}

struct registry_snapshot *registry_snapshot_new(struct registry *registry)
{
    return snapshot_take(registry, false, true);
}

struct registry_snapshot *registry_snapshot_for_backup(struct registry *registry)
{
    return snapshot_take(registry, true, false);
}

struct registry_snapshot *registry_snapshot_for_backup_with_credentials(struct registry *registry)
{
    return snapshot_take(registry, true, true);
}

uint64_t registry_snapshot_size(const struct registry_snapshot *snapshot)
{
    uint64_t size = 0;

    for (size_t i = 0; i < snapshot->count; i++)
        size += snapshot->pieces[i].size;
    return size;
}

void registry_snapshot_free(struct registry *registry, struct registry_snapshot *snapshot)
{
    if (snapshot == NULL)
        return;
    for (size_t i = 0; i < snapshot->content_count; i++)
        registry_content_unpin(snapshot->contents[i]);
    for (size_t i = 0; i < snapshot->file_count; i++)
        registry_file_unpin(snapshot->files[i]);
    free(snapshot->files);
    free(snapshot->contents);
    free(snapshot->pieces);
    sealing_free(snapshot->sealing);
    free(snapshot->head);
    free(snapshot->units);
    free(snapshot->tail);
    free(snapshot);
}
