/* SPDX-License-Identifier: Apache-2.0 */
/* The bytes of snapshots. Hosts with different versions exchange them, so they must not change. */
#include <config.h>

#include <assert.h>
#include <glob.h>

#include "base/alloc.h"
#include "protocol/decode.h"
#include "raftstore/checksum.h"
#include "raftstore/registry/restore_points/points.h"
#include "raftstore/registry/snapshots/sealing.h"
#include "raftstore/registry/state.h"
#include "tests/unit/support/cluster-world.h"
#include "units/files/manifest.h"

#define MACHINE   "0123456789abcdef0123456789abcdef"
#define DIGEST    "sha256:" MACHINE MACHINE
#define UNIT_FILE "[Service]\nExecStart=/bin/true\n"

static void append_record(struct strbuf *to, const void *message)
{
    const ProtobufCFieldDescriptor *field = fleet__snapshot_record__descriptor.fields;
    Fleet__SnapshotRecord record = FLEET__SNAPSHOT_RECORD__INIT;
    uint8_t bytes[8192];

    while (field->descriptor != ((const ProtobufCMessage *)message)->descriptor)
        field++;
    record.record_case = field->id;
    memcpy((char *)&record + field->offset, &message, sizeof message);
    assert_true(4 + fleet__snapshot_record__get_packed_size(&record) <= sizeof bytes);
    put_be32(bytes, fleet__snapshot_record__pack(&record, bytes + 4));
    strbuf_add_bytes(to, bytes, 4 + get_be32(bytes));
}

static struct strbuf rewrite(const struct strbuf *bytes, struct registry_snapshot *(*take)(struct registry *))
{
    struct registry *registry = registry_new();
    struct registry_snapshot *snapshot;
    struct strbuf again = {0};
    struct err err = {0};

    if (registry_restore(registry, bytes->text, bytes->size, &err) < 0)
        fail_msg("%s", err.text);
    snapshot = take(registry);
    for (size_t i = 0; i < snapshot->count; i++)
        strbuf_add_bytes(&again, snapshot->pieces[i].base, snapshot->pieces[i].size);
    registry_snapshot_free(registry, snapshot);
    registry_free(registry);
    return again;
}

/* ---- the samples of earlier versions ---- */

static struct strbuf read_sample(const char *name)
{
    _cleanup_(freep) char *pattern = xasprintf(SOURCE_DIR "/tests/data/%s/raft/snapshot-*[0-9]", name);
    _cleanup_(fclosep) FILE *file = NULL;
    struct strbuf bytes = {0};
    char piece[4096];
    glob_t found;

    assert_int_equal(glob(pattern, 0, NULL, &found), 0);
    file = fopen(found.gl_pathv[0], "re");
    globfree(&found);
    assert_non_null(file);
    for (size_t size; (size = fread(piece, 1, sizeof piece, file)) > 0;)
        strbuf_add_bytes(&bytes, piece, size);
    return bytes;
}

/* Appends and frees the snapshot. Leaves out fleet's version, and the checksum that depends on it. */
static void append_without_version(struct strbuf *to, struct strbuf snapshot)
{
    assert(snapshot.text != NULL);

    const uint8_t *bytes = (const uint8_t *)snapshot.text;
    const size_t header_size = 4 + get_be32(bytes);
    Fleet__SnapshotRecord *record = decode(&fleet__snapshot_record__descriptor, bytes + 4, header_size - 4);
    Fleet__SnapshotHeader header = *record->header;

    header.written_by = "";
    header.sha256.len = 0;
    append_record(to, &header);
    strbuf_add_bytes(to, bytes + header_size, snapshot.size - header_size);
    decode_free(record);
    strbuf_done(&snapshot);
}

static void test_samples_are_written_as_before(void **state)
{
    /* Each checksum covers the snapshot and both kinds of backup. */
    static const struct {
        const char *name, *checksum;
    } samples[] = {
        {"store-1", "1347b0e7e4c1a29cdd8dab05d085192e"},
        {"store-2", "0086e5daca60efa5f02926b4ee1250d6"},
        {"store-3", "ba951b1b4971b5f170a20d5504f5f60a"},
        {"store-4", "da77e27a2af212df21cdf3722d062070"},
        {"store-5", "da10a1273e2c050aa13772c101299fc7"},
        {"store-6", "b290e4ae0a29381ba5a0c1c61c19e3a7"},
        {"store-6-addresses", "8ec214c6b5152b24a4210c954415aa6b"},
        {"store-7", "2f4c67be2f2665f799d412ec53137a98"},
        {"store-8", "f3f2b46c3934d35e82df3e1377da856c"},
        {"store-9", "6a5845095ab187e55a92df6f3777c448"},
        {"store-10", "17b7d49da37b131c64f8ad179cc51974"},
        {"store-11", "688125fb6c93702d0757b1c0649381d3"},
        {"store-11-data", "1b5d44a2ad09a551743649935970820c"},
        {"store-12", "ec918958e7706fe71a85059318c7e954"},
        {"store-13", "45871a5903129991d1e8d10b54a41b65"},
    };
    size_t changed = 0;

    for (size_t i = 0; i < ARRAY_SIZE(samples); i++) {
        _cleanup_(strbuf_done) struct strbuf sample = read_sample(samples[i].name), all = {0};
        char checksum[CHECKSUM_TEXT_SIZE];

        append_without_version(&all, rewrite(&sample, registry_snapshot_new));
        append_without_version(&all, rewrite(&sample, registry_snapshot_for_backup));
        append_without_version(&all, rewrite(&sample, registry_snapshot_for_backup_with_credentials));
        checksum_text(all.text, all.size, checksum);
        if (!streq(checksum, samples[i].checksum)) {
            print_message("%s has the checksum %s\n", samples[i].name, checksum);
            changed++;
        }
    }
    assert_int_equal(changed, 0);
}

/* ---- a snapshot with every field ---- */

/* Fills messages by their descriptors, so that a new field of fleet.proto is tested by itself. */
struct filler {
    unsigned count;     /* Of the values so far. It makes them differ. */
    unsigned bool_mask; /* A boolean is true if 'count' has one of these bits. */
    struct strlist allocations;
};

static void *allocate(struct filler *filler, size_t size)
{
    char *memory = xcalloc(1, size);

    strlist_take(&filler->allocations, memory);
    return memory;
}

/* Each list gets one element. */
static void *fill(struct filler *filler, const ProtobufCMessageDescriptor *type)
{
    char *message = allocate(filler, type->sizeof_message);

    protobuf_c_message_init(type, message);
    for (const ProtobufCFieldDescriptor *field = type->fields; field < type->fields + type->n_fields;
         field++) {
        const unsigned number = ++filler->count;
        char *text = allocate(filler, FINGERPRINT_SIZE);
        void *value = message + field->offset;

        snprintf(text, FINGERPRINT_SIZE, "%016u", number);
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            *(size_t *)(message + field->quantifier_offset) = 1;
            value = *(void **)value = allocate(filler, sizeof(ProtobufCBinaryData));
        }
        switch (field->type) {
        case PROTOBUF_C_TYPE_BOOL: *(protobuf_c_boolean *)value = (number & filler->bool_mask) != 0; break;
        case PROTOBUF_C_TYPE_ENUM: *(int *)value = 2; break;
        case PROTOBUF_C_TYPE_INT32:
        case PROTOBUF_C_TYPE_UINT32: *(uint32_t *)value = number; break;
        case PROTOBUF_C_TYPE_FIXED64:
        case PROTOBUF_C_TYPE_UINT64: *(uint64_t *)value = (uint64_t)number << 32 | number; break;
        case PROTOBUF_C_TYPE_STRING: *(char **)value = text; break;
        case PROTOBUF_C_TYPE_MESSAGE: *(void **)value = fill(filler, field->descriptor); break;
        case PROTOBUF_C_TYPE_BYTES:
            *(ProtobufCBinaryData *)value = (ProtobufCBinaryData){FINGERPRINT_SIZE, (uint8_t *)text};
            break;
        default: fail_msg("%s.%s has an unknown type", type->name, field->name);
        }
    }
    return message;
}

/* The following functions correct the fields that the registry checks, and clear those that only commands or
 * older feature levels have. */

static void append_unit(struct strbuf *to, struct filler *filler, char *hash)
{
    Fleet__SnapshotUnit *unit = fill(filler, &fleet__snapshot_unit__descriptor);
    Fleet__SnapshotCopy *current = fill(filler, &fleet__snapshot_copy__descriptor);
    Fleet__SnapshotCopy *copies[] = {current, unit->copies[0]};

    unit->name = "web.service";
    unit->hash = copies[0]->hash = copies[1]->hash = hash;
    unit->revisions[0]->hash = "";
    current->role = FLEET__COPY_ROLE__COPY_ROLE_CURRENT;
    current->machine_id = unit->target;
    current->generation = unit->generation;
    unit->copies = copies;
    unit->n_copies = ARRAY_SIZE(copies);
    unit->runs[0]->invocation.len = INVOCATION_SIZE;
    unit->runs[0]->unit = unit->timer->unit = unit->timer_before->unit = "";
    unit->runs[0]->final = unit->handover = false;
    unit->n_former_targets = unit->n_reached = unit->n_reached_versions = 0;
    append_record(to, unit);
    unit->copies = NULL;
}

static void append_machine(struct strbuf *to, struct filler *filler)
{
    Fleet__SnapshotMachine *machine = fill(filler, &fleet__snapshot_machine__descriptor);

    machine->machine->joins = false;
    machine->machine->join_token = machine->changed_metadata[0]->machine_id = "";
    if (machine->changed_metadata[0]->remove)
        machine->changed_metadata[0]->value = "";
    append_record(to, machine);
}

static void append_release(struct strbuf *to, struct filler *filler)
{
    Fleet__SnapshotRelease *release = fill(filler, &fleet__snapshot_release__descriptor);

    release->number += 100; /* It undoes earlier ones. */
    release->note->set = release->note->if_version = 0;
    append_record(to, release);
}

static void append_point(struct strbuf *to, struct filler *filler)
{
    Fleet__SnapshotPoint *point = fill(filler, &fleet__snapshot_point__descriptor);

    point->phase = POINT_KEPT;
    point->outcome = POINT_FAILED;
    point->units[0]->finished = RUN_FAILED;
    append_record(to, point);
}

static void append_other_records(struct strbuf *to, struct filler *filler, char *hash)
{
    Fleet__SnapshotRequest *request = fill(filler, &fleet__snapshot_request__descriptor);
    Fleet__ClientCertificate *client = fill(filler, &fleet__client_certificate__descriptor);
    Fleet__SnapshotCredential *credential = fill(filler, &fleet__snapshot_credential__descriptor);
    Fleet__SnapshotEvent *event = fill(filler, &fleet__snapshot_event__descriptor);
    Fleet__Problem *problem = fill(filler, &fleet__problem__descriptor);
    Fleet__SnapshotHome *home = fill(filler, &fleet__snapshot_home__descriptor);
    Fleet__SnapshotReboot *reboot = fill(filler, &fleet__snapshot_reboot__descriptor);
    Fleet__ImageDigest *digest = fill(filler, &fleet__image_digest__descriptor);
    Fleet__ImageResolution *resolution = fill(filler, &fleet__image_resolution__descriptor);
    Fleet__SnapshotMove *move = fill(filler, &fleet__snapshot_move__descriptor);
    Fleet__Notice *notice = fill(filler, &fleet__notice__descriptor);

    request->request_id.len = client->request_id.len = REQUEST_ID_SIZE;
    credential->state = FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_SET;
    event->kind = 0;
    event->name = "machine.lost";
    event->severity = problem->severity = SEVERITY_COUNT - 1;
    problem->ended = false;
    reboot->state = FLEET__REBOOT_STATE__REBOOT_STATE_FAILED;
    digest->hash = resolution->hash = hash;
    digest->digest = resolution->digest = DIGEST;
    resolution->machine_id = MACHINE;
    resolution->unit = "";
    move->phase = MOVE_FAILED;
    move->kind = MOVE_FAILOVER;
    notice->unit = notice->author = "web.service";
    notice->topic = "backup";
    notice->machine_id = MACHINE;
    notice->severity = SEVERITY_COUNT - 1;
    notice->ttl_ms = 60000;
    notice->removed = false;

    append_record(to, request);
    append_record(to, fill(filler, &fleet__snapshot_destroyed__descriptor));
    append_record(to, fill(filler, &fleet__snapshot_join_token__descriptor));
    append_record(to, fill(filler, &fleet__snapshot_removed__descriptor));
    append_record(to, client);
    append_record(to, credential);
    append_record(to, event);
    append_record(to, problem);
    home->stage = HOME_NEW;
    home->rival_cause = RIVAL_PROVEN;
    append_record(to, home);
    append_record(to, reboot);
    append_record(to, digest);
    append_record(to, resolution);
    append_record(to, fill(filler, &fleet__service_address__descriptor));
    append_record(to, move);
    append_record(to, notice);
    append_record(to, fill(filler, &fleet__lost_use__descriptor));
    append_record(to, fill(filler, &fleet__snapshot_site__descriptor));
    append_release(to, filler);
    append_point(to, filler);
}

static Fleet__SnapshotHeader *make_header(struct filler *filler)
{
    Fleet__SnapshotHeader *header = fill(filler, &fleet__snapshot_header__descriptor);

    header->format = SNAPSHOT_FORMAT;
    header->level = FEATURE_LEVEL;
    header->written_by = PACKAGE_VERSION;
    header->cluster_id.len = CLUSTER_ID_SIZE;
    header->history.len = HISTORY_ID_SIZE;
    header->voters = 5;
    header->settings[0]->name = "of_a_later_version";
    header->settings[0]->reset = false;
    if (header->authorities->old_trusted)
        header->authorities->next = NULL;
    header->event_queues = allocate(filler, EVENT_QUEUE_COUNT * sizeof(void *));
    header->n_event_queues = EVENT_QUEUE_COUNT;
    for (size_t i = 0; i < EVENT_QUEUE_COUNT; i++)
        header->event_queues[i] = fill(filler, &fleet__snapshot_event_queue__descriptor);
    header->files = header->contents = header->units = header->machines = header->requests = 1;
    header->destroyed = header->join_tokens = header->removed = header->clients = header->credentials = 1;
    header->events = header->problems = header->homes = header->reboots = header->digests = header->moves = 1;
    header->resolutions = header->addresses = header->notices = header->lost_uses = header->sites = 1;
    header->releases = header->points = 1;
    return header;
}

static struct strbuf make_snapshot(unsigned bool_mask)
{
    struct filler filler = {.bool_mask = bool_mask};
    Fleet__SnapshotHeader *header = make_header(&filler);
    Fleet__SnapshotFile *file = fill(&filler, &fleet__snapshot_file__descriptor);
    Fleet__SnapshotContent *content = fill(&filler, &fleet__snapshot_content__descriptor);
    _cleanup_(strbuf_done) struct strbuf sealed = {0};
    struct strbuf snapshot = {0};
    char hash[UNIT_HASH_SIZE];

    file->hash = header->uploads[0]->hash = allocate(&filler, FILE_HASH_SIZE);
    file_hash(file->data.data, file->data.len, file->hash);
    content->text = (ProtobufCBinaryData){strlen(UNIT_FILE), (uint8_t *)UNIT_FILE};
    unit_hash(UNIT_FILE, strlen(UNIT_FILE), hash);
    append_unit(&sealed, &filler, hash);
    append_machine(&sealed, &filler);
    append_other_records(&sealed, &filler, hash);
    sealing_checksum(header, sealed.text, sealed.size, header->sha256.data);

    append_record(&snapshot, header);
    append_record(&snapshot, file);
    append_record(&snapshot, content);
    strbuf_add_bytes(&snapshot, sealed.text, sealed.size);
    strlist_done(&filler.allocations);
    return snapshot;
}

/* Any two booleans differ with one of the masks. */
static void test_every_field_is_written_again(void **state)
{
    for (unsigned bool_mask = 1; bool_mask <= 512; bool_mask *= 2) {
        _cleanup_(strbuf_done) struct strbuf snapshot = make_snapshot(bool_mask);
        _cleanup_(strbuf_done) struct strbuf again = rewrite(&snapshot, registry_snapshot_new);

        assert_int_equal(again.size, snapshot.size);
        assert_memory_equal(again.text, snapshot.text, snapshot.size);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_samples_are_written_as_before),
        cmocka_unit_test(test_every_field_is_written_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
