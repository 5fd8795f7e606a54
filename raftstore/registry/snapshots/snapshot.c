/* SPDX-License-Identifier: Apache-2.0 */
/* Writes a snapshot of the registry, and restores one of this host or of another one. A snapshot has a
 * header, then the files, contents and units, whose records the registry keeps encoded, and then the tail. */
#include <config.h>

#include <errno.h>

#include "protocol/decode.h"
#include "raftstore/registry/snapshots/sealing.h"
#include "raftstore/registry/state.h"

#define HEADER_FIELDS(F) F(version), F(level), F(lease_ms), F(lost_since)
#define COUNT(field)     offsetof(Fleet__SnapshotHeader, field)

/* The sections of the tail. Their order is a part of the format, so a new one goes last. */
static const struct section {
    Fleet__SnapshotRecord__RecordCase kind;
    size_t count_offset; /* Of the header's uint64 field with the number of records. */
    section_writer *write;
    section_reader *restore;
    bool is_in_backup;
} sections[] = {
    {RECORD_KIND(MACHINE), COUNT(machines), registry_write_machines, registry_restore_machine, true},
    {RECORD_KIND(REQUEST), COUNT(requests), registry_write_requests, registry_restore_request, false},
    {RECORD_KIND(DESTROYED), COUNT(destroyed), registry_write_destroyed, registry_restore_destroyed, true},
    {RECORD_KIND(JOIN_TOKEN), COUNT(join_tokens), registry_write_join_tokens, registry_restore_join_token,
     false},
    {RECORD_KIND(REMOVED), COUNT(removed), registry_write_removed, registry_restore_removed, false},
    {RECORD_KIND(CLIENT), COUNT(clients), registry_write_clients, registry_restore_client, false},
    {RECORD_KIND(CREDENTIAL), COUNT(credentials), registry_write_credentials, registry_restore_credential,
     true},
    {RECORD_KIND(EVENT), COUNT(events), registry_write_events, registry_restore_event, true},
    {RECORD_KIND(PROBLEM), COUNT(problems), registry_write_problems, registry_restore_problem, true},
    {RECORD_KIND(HOME), COUNT(homes), registry_write_homes, registry_restore_home, true},
    {RECORD_KIND(REBOOT), COUNT(reboots), registry_write_reboots, registry_restore_reboot, true},
    {RECORD_KIND(DIGEST), COUNT(digests), registry_write_digests, registry_restore_digest, true},
    {RECORD_KIND(RESOLUTION), COUNT(resolutions), registry_write_resolutions, registry_restore_resolution,
     true},
    {RECORD_KIND(ADDRESS), COUNT(addresses), registry_write_addresses, registry_restore_address, true},
    {RECORD_KIND(MOVE), COUNT(moves), registry_write_moves, registry_restore_move, true},
    {RECORD_KIND(NOTICE), COUNT(notices), registry_write_notices, registry_restore_notice, true},
    {RECORD_KIND(LOST_USE), COUNT(lost_uses), registry_write_lost_uses, registry_restore_lost_use, true},
    {RECORD_KIND(SITE), COUNT(sites), registry_write_sites, registry_restore_site, true},
    {RECORD_KIND(RELEASE), COUNT(releases), registry_write_releases, registry_restore_release, true},
    {RECORD_KIND(POINT), COUNT(points), registry_write_points, registry_restore_point, true},
};

static uint64_t *count_of(Fleet__SnapshotHeader *header, const struct section *section)
{
    return (uint64_t *)((char *)header + section->count_offset);
}

/* ---- writing ---- */

static Fleet__Authority authority_message(const struct registry_authority *authority)
{
    Fleet__Authority message = FLEET__AUTHORITY__INIT;

    message.certificate = message_bytes(authority->certificate, authority->certificate_size);
    message.private_key = message_bytes(authority->private_key, authority->private_key_size);
    message.cross = message_bytes(authority->cross, authority->cross_size);
    return message;
}

/* Lists all explicitly set settings except the number of voters, which has a field of its own. The caller
 * frees the array, which includes the messages. */
static Fleet__Setting **list_settings(const struct registry *registry, size_t *ret_count)
{
    Fleet__Setting **list = message_list_new(&fleet__setting__descriptor, registry->setting_count);
    size_t used = 0;

    for (size_t i = 0; i < registry->setting_count; i++) {
        if (streq(registry->settings[i].name, settings_row(SETTING_VOTERS)->name))
            continue;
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
static void fill_files(const struct registry *registry, bool for_backup, Fleet__SnapshotHeader *header)
{
    size_t count = 0;

    for (const struct registry_file *file = registry->files; file != NULL; file = file->hh.next) {
        header->files += has_record(file, for_backup);
        count += file->is_upload && !for_backup;
    }
    header->uploads = message_list_new(&fleet__snapshot_upload__descriptor, count);
    for (struct registry_file *file = registry->uploads; header->n_uploads < count; file = file->next) {
        header->uploads[header->n_uploads]->hash = file->hash;
        header->uploads[header->n_uploads++]->wall_ms = file->upload_wall_ms;
    }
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
    uint8_t sum[FINGERPRINT_SIZE];

    memset(sum, filler, sizeof sum);
    header.sha256 = message_bytes(sum, sizeof sum);
    return registry_pack_record(RECORD_KIND(HEADER), &header.base, ret_size);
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

/* 'message' has the counts of the sections. Completes it, and begins the sealing of the units and the tail.
 */
static void make_header(struct registry_snapshot *snapshot, const struct registry *registry, bool for_backup,
                        Fleet__SnapshotHeader message, size_t tail_size)
{
    const struct registry_authorities *known = &registry->authorities;
    Fleet__SnapshotAuthorities authorities = FLEET__SNAPSHOT_AUTHORITIES__INIT;
    Fleet__Authority issuing = authority_message(&known->issuing), next = authority_message(&known->next),
                     old = authority_message(&known->old);
    struct sealing_places places = {
        .units = &snapshot->units, .tail = snapshot->tail, .tail_size = tail_size};

    message.format = registry->level > 0 ? SNAPSHOT_FORMAT : 1;
    COPY_FIELDS(HEADER_FIELDS, &message, registry);
    message.cluster_id = message_bytes(registry->cluster_id, sizeof registry->cluster_id);
    message.voters = explicit_voters(registry);
    message.settings = list_settings(registry, &message.n_settings);
    message.recoveries = registry->history.recoveries;
    message.history = history_id(&registry->history);
    message.written_by = (char *)PACKAGE_VERSION;
    message.contents = HASH_COUNT(registry->contents);
    message.units = registry->units_by_name.count;
    message.compactions_due = for_backup ? 0 : registry->credentials.compactions_due;
    message.destroyed_jobs = registry->destroyed_jobs.items;
    message.n_destroyed_jobs = registry->destroyed_jobs.count;
    fill_files(registry, for_backup, &message);
    registry_write_event_queues(registry, &message);
    authorities.issuing = &issuing;
    authorities.next = known->next.certificate != NULL ? &next : NULL;
    authorities.old = known->old.certificate != NULL ? &old : NULL;
    authorities.old_trusted = known->old_trusted;
    authorities.since_wall_ms = known->since_wall_ms;
    message.authorities = registry_is_secure(registry) && !for_backup ? &authorities : NULL;
    places.checksum = add_header(snapshot, &message);
    snapshot->sealing = sealing_new(&message, &places);
    free(message.settings);
    free(message.uploads);
    free(message.event_queues);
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
    Fleet__SnapshotHeader header = FLEET__SNAPSHOT_HEADER__INIT;
    struct snapshot_writer tail = {.with_values = with_values};

    for (size_t i = 0; i < ARRAY_SIZE(sections); i++) {
        tail.kind = sections[i].kind;
        tail.count = 0;
        if (sections[i].is_in_backup || !for_backup)
            sections[i].write(registry, &tail);
        *count_of(&header, &sections[i]) = tail.count;
    }
    snapshot->tail = tail.bytes ?: xmalloc(0); /* The sealing computes with this pointer. */
    unit_records_view_init(&snapshot->units, registry->unit_records);

    make_header(snapshot, registry, for_backup, header, tail.size);
    add_files(snapshot, registry, for_backup);
    snapshot->contents = xcalloc(HASH_COUNT(registry->contents), sizeof *snapshot->contents);
    for (struct registry_content *content = registry->contents; content != NULL; content = content->hh.next) {
        content->pins++;
        snapshot->contents[snapshot->content_count++] = content;
        add_piece(snapshot, content->record, content->record_size);
    }
    for (size_t i = 0; i < snapshot->units.count; i++)
        add_piece(snapshot, snapshot->units.items[i]->bytes, snapshot->units.items[i]->size);
    add_piece(snapshot, snapshot->tail, tail.size);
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
    unit_records_view_done(&snapshot->units);
    free(snapshot->tail);
    free(snapshot);
}

/* ---- restoring ---- */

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

/* release_contents() releases the new reference when all units are restored. That frees the contents without
 * a unit. */
static int restore_content(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    struct registry_content *content =
        registry_content_get(registry, record->content->text.data, record->content->text.len);

    if (content->references > 1) {
        registry_content_put(registry, content);
        return err_set(err, -EBADMSG, "the snapshot has a unit file twice: it is damaged");
    }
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

static int restore_records(struct registry *registry, struct reader *reader, uint64_t count,
                           Fleet__SnapshotRecord__RecordCase kind, section_reader *restore)
{
    for (uint64_t i = 0; i < count; i++) {
        Fleet__SnapshotRecord *record = read_record(reader, kind);
        int r;

        if (record == NULL)
            return -EBADMSG;
        r = restore(registry, record, reader->err);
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
    COPY_FIELDS(HEADER_FIELDS, registry, header);
    registry_restore_event_queues(registry, header);
    registry->credentials.compactions_due = header->compactions_due;
    for (size_t i = 0; i < header->n_destroyed_jobs; i++)
        strlist_add(&registry->destroyed_jobs, header->destroyed_jobs[i]);
    r = restore_settings(registry, header, reader->err);
    if (r >= 0)
        r = restore_records(registry, reader, header->files, RECORD_KIND(FILE), registry_restore_file);
    if (r >= 0)
        r = restore_records(registry, reader, header->contents, RECORD_KIND(CONTENT), restore_content);
    if (r >= 0)
        r = registry_restore_uploads(registry, header, reader->err);
    if (r >= 0)
        r = check_sum(header, reader, reader->err);
    if (r >= 0)
        r = restore_records(registry, reader, header->units, RECORD_KIND(UNIT), registry_restore_unit);
    for (size_t i = 0; i < ARRAY_SIZE(sections) && r >= 0; i++) {
        const struct section *section = &sections[i];

        if (section->kind == RECORD_KIND(JOIN_TOKEN)) /* Each token names an authority. */
            r = restore_authorities(registry, header->authorities, reader->err);
        if (r >= 0)
            r = restore_records(registry, reader, *count_of(header, section), section->kind,
                                section->restore);
    }
    return r;
}

/* Releases the references that restore_content() took. */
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
    Fleet__SnapshotRecord *record = read_record(&reader, RECORD_KIND(HEADER));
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
    registry_restore_tied_leases(registry);
    registry_close_units(registry);
    registry->changes.everything = true;
    return 0;
}
