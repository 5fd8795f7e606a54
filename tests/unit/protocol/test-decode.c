/* SPDX-License-Identifier: Apache-2.0 */
/* Decoding takes memory and time in proportion to the size of a message, whatever its bytes are. Everything
 * that fleet itself sends or has stored is accepted. The messages are built from the schema: each field at
 * each place of each message, repeated up to the size limit.
 *
 * FLEET_SEED=N runs the random messages of one seed. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/fleet.pb-c.h"
#include "protocol/limits.h"
#include "tests/unit/support/decode-cost.h"
#include "tests/unit/support/effort.h"

#define DEPTH_MAX 8u
#define UNIT_MAX  512u /* Bytes of the repeated part. */
#define UNKNOWN   4000u
#define SEEDS     40u
#define SIZE      (128u * 1024) /* For most messages. The worst known ones have the maximum size. */
/* Thousands of small messages take longer than reports. Copying lists again and again took 16,000 times as
 * long. */
#define SLOWNESS_MAX 60.0

struct bytes {
    uint8_t data[UNIT_MAX];
    size_t size;
};

/* A place in a message: the sub-messages around it, the outermost first. */
struct place {
    const ProtobufCFieldDescriptor *around[DEPTH_MAX];
    size_t depth;
};

static struct {
    double slowness;
    char what[128];
} worst;

/* ---- encoding ---- */

static size_t put_varint(uint8_t *to, uint64_t value)
{
    size_t size = 0;

    for (; value > 0x7f; value >>= 7)
        to[size++] = (uint8_t)(value | 0x80);
    to[size++] = (uint8_t)value;
    return size;
}

static void add_varint(struct bytes *bytes, uint64_t value)
{
    assert_true(bytes->size + 10 <= UNIT_MAX);
    bytes->size += put_varint(bytes->data + bytes->size, value);
}

static void add_part(struct bytes *bytes, uint32_t id, const struct bytes *part)
{
    add_varint(bytes, id << 3 | PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
    add_varint(bytes, part->size);
    assert_true(bytes->size + part->size <= UNIT_MAX);
    memcpy(bytes->data + bytes->size, part->data, part->size);
    bytes->size += part->size;
}

/* Adds the shortest field of this kind. */
static void add_least(struct bytes *bytes, const ProtobufCFieldDescriptor *field)
{
    static const struct bytes empty, eight = {.size = 8};

    switch (field->type) {
    case PROTOBUF_C_TYPE_MESSAGE:
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_BYTES: add_part(bytes, field->id, &empty); break;
    case PROTOBUF_C_TYPE_FIXED64:
        add_varint(bytes, field->id << 3 | PROTOBUF_C_WIRE_TYPE_64BIT);
        memcpy(bytes->data + bytes->size, eight.data, 8);
        bytes->size += 8;
        break;
    default: add_varint(bytes, field->id << 3), add_varint(bytes, 1);
    }
}

/* Makes a message of at most 'size' bytes that has 'unit' at 'place' again and again. */
static uint8_t *fill(const struct place *place, const struct bytes *unit, size_t size, size_t *ret_size)
{
    size_t heads[DEPTH_MAX + 1], count, at = 0;
    uint8_t *bytes = xmalloc(size), head[16];

    heads[place->depth] = size - 12 * place->depth; /* The length of the innermost sub-message. */
    count = heads[place->depth] / unit->size;
    heads[place->depth] = count * unit->size;
    for (size_t i = place->depth; i > 0; i--)
        heads[i - 1] =
            heads[i] + put_varint(head, place->around[i - 1]->id << 3) + put_varint(head, heads[i]);
    for (size_t i = 0; i < place->depth; i++) {
        at += put_varint(bytes + at, place->around[i]->id << 3 | PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
        at += put_varint(bytes + at, heads[i + 1]);
    }
    for (size_t i = 0; i < count; i++, at += unit->size)
        memcpy(bytes + at, unit->data, unit->size);
    assert_true(at == heads[0] && at <= size);
    *ret_size = at;
    return bytes;
}

/* ---- checks ---- */

/* The most memory for any message: for its bytes, and for as many elements as a regular one may have. */
static uint64_t memory_max(const struct decode_type *type, size_t size)
{
    const uint64_t least = 65536, elements = decode_elements_max(type->type);

    if (elements == SIZE_MAX)
        return least + (uint64_t)256 * size;
    return least + (uint64_t)(type->type == &fleet__join_request__descriptor ? 2 : 16) * size +
           elements * 320;
}

static void check(const struct decode_type *type, const struct place *place, const struct bytes *unit,
                  const char *what, size_t size)
{
    const char *within = place->depth > 0 ? place->around[place->depth - 1]->name : "itself";
    _cleanup_(freep) uint8_t *bytes = fill(place, unit, size < type->size_max ? size : type->size_max, &size);
    struct decode_cost cost;
    bool slow = decode_is_slow(type->type, bytes, size, type->slowness_max, &cost);

    if (cost.slowness > worst.slowness) {
        worst.slowness = cost.slowness;
        snprintf(worst.what, sizeof worst.what, "%s in %s", what, within);
    }
    if (slow || cost.allocated > decode_budget(type->type, bytes, size) ||
        cost.allocated > memory_max(type, size))
        fail_msg("%s of %zu bytes, %s in %s: allocates %llu bytes, takes %.0f times as long as an honest one",
                 type->type->short_name, size, what, within, (unsigned long long)cost.allocated,
                 cost.slowness);
}

/* A message that is refused without reading it must be too expensive or damaged. */
static void check_refusal(const struct decode_type *type, const struct place *place, const struct bytes *unit,
                          const char *what)
{
    for (size_t size = 2048; size <= 65536 && size <= type->size_max; size *= 2) {
        size_t filled;
        _cleanup_(freep) uint8_t *bytes = fill(place, unit, size, &filled);
        bool decoded = decode_measure(type->type, bytes, filled).decoded;

        if (decoded != decode_is_affordable(type->type, bytes, filled))
            fail_msg("%s of %zu bytes, %s: %s", type->type->short_name, filled, what,
                     decoded ? "is decoded" : "is refused");
    }
}

/* Checks each field of 'at' with the shortest content. A sub-message is the shortest one that has a certain
 * field. */
static void check_fields(const struct decode_type *type, const ProtobufCMessageDescriptor *at,
                         struct place *place)
{
    for (unsigned i = 0; i < at->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &at->fields[i];
        const ProtobufCMessageDescriptor *inner =
            field->type == PROTOBUF_C_TYPE_MESSAGE ? field->descriptor : NULL;
        struct bytes unit = {0};

        add_least(&unit, field);
        if (effort_takes_next())
            check(type, place, &unit, field->name, SIZE);
        if (inner == NULL)
            continue;
        for (unsigned j = 0; j < inner->n_fields; j++) {
            struct bytes part = {0};

            if (inner->fields[j].label != PROTOBUF_C_LABEL_REPEATED || !effort_takes_next())
                continue;
            add_least(&part, &inner->fields[j]);
            unit.size = 0;
            add_part(&unit, field->id, &part);
            check(type, place, &unit, inner->fields[j].name, type->size_max);
        }
        assert_true(place->depth < DEPTH_MAX);
        place->around[place->depth++] = field;
        check_fields(type, inner, place);
        place->depth--;
    }
}

static void test_the_worst_of_each_message(void **state)
{
    static const struct bytes none;

    for (size_t i = 0; i < decode_type_count; i++) {
        const struct decode_type *type = &decode_types[i];
        struct place place = {0};
        struct bytes number = {0}, text = {0};

        worst.slowness = 0;
        check_fields(type, type->type, &place);
        add_varint(&number, UNKNOWN << 3), add_varint(&number, 1);
        check(type, &place, &number, "unknown numbers", type->size_max);
        add_part(&text, UNKNOWN, &none);
        check(type, &place, &text, "unknown texts", type->size_max);
        print_message("%s: at most %.1f times as long as an honest message: %s\n", type->type->short_name,
                      worst.slowness, worst.what);
    }
}

/* ---- random messages ---- */

static uint64_t seed;

static unsigned any(unsigned count)
{
    seed = seed * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(seed >> 33) % count;
}

static void add_some(struct bytes *bytes, const ProtobufCMessageDescriptor *type, unsigned depth)
{
    for (unsigned i = any(4) + (depth == 0); i > 0 && type->n_fields > 0 && bytes->size < UNIT_MAX / 4; i--) {
        const ProtobufCFieldDescriptor *field = &type->fields[any(type->n_fields)];

        if (field->type == PROTOBUF_C_TYPE_MESSAGE && depth < 3) {
            struct bytes part = {0};

            add_some(&part, field->descriptor, depth + 1);
            if (bytes->size + part.size + 16 < UNIT_MAX)
                add_part(bytes, field->id, &part);
        } else {
            add_least(bytes, field);
        }
    }
}

static void some_place(const ProtobufCMessageDescriptor **at, struct place *place)
{
    for (unsigned i = any(12); i > 0; i--) {
        const ProtobufCFieldDescriptor *field = &(*at)->fields[any((*at)->n_fields)];

        if (field->type != PROTOBUF_C_TYPE_MESSAGE)
            continue;
        place->around[place->depth++] = field;
        *at = field->descriptor;
        if (place->depth == DEPTH_MAX || (*at)->n_fields == 0)
            return;
    }
}

static void test_mixtures(void **state)
{
    const char *only = getenv("FLEET_SEED");

    for (unsigned long i = only != NULL ? strtoul(only, NULL, 10) : 0;; i++) {
        char what[32];

        seed = i;
        for (size_t j = 0; j < decode_type_count; j++) {
            const ProtobufCMessageDescriptor *at = decode_types[j].type;
            struct place place = {0};
            struct bytes unit = {0};

            some_place(&at, &place);
            if (at->n_fields == 0)
                continue;
            add_some(&unit, at, 0);
            snprintf(what, sizeof what, "seed %lu", i);
            check_refusal(&decode_types[j], &place, &unit, what);
            check(&decode_types[j], &place, &unit, what, SIZE);
        }
        if (only != NULL || i + 1 == effort_part(SEEDS))
            return;
    }
}

/* ---- messages that must be accepted ---- */

/* Replicas apply the same commands, whatever they are built with, and a snapshot must be readable. So every
 * command that protobuf-c accepts must be decoded, and every record that it writes. */
static void test_what_is_stored_decodes(void **state)
{
    for (seed = 0; seed < effort_part(2000);) {
        uint64_t number = seed;
        bool command = number % 2 == 0;
        const ProtobufCMessageDescriptor *type =
            command ? &fleet__command__descriptor : &fleet__snapshot_record__descriptor;
        const ProtobufCMessageDescriptor *at = type;
        size_t size = 1 + any(UNIT_MAX) * (number % 50 == 0 ? 1024 : 4) + 256, written_size;
        struct place place = {0};
        struct bytes unit = {0};
        _cleanup_(freep) uint8_t *bytes = NULL, *written = NULL;
        ProtobufCMessage *message;
        void *decoded;

        some_place(&at, &place);
        if (at->n_fields > 0)
            add_some(&unit, at, 0);
        seed = number + 1;
        if (unit.size == 0)
            continue;
        bytes = fill(&place, &unit, size, &written_size);
        if (command && (decoded = decode(type, bytes, written_size)) != NULL)
            decode_free(decoded);
        else if (command)
            assert_null(protobuf_c_message_unpack(type, NULL, written_size, bytes));
        message = protobuf_c_message_unpack(type, NULL, written_size, bytes);
        if (message == NULL)
            continue;
        written = xmalloc(protobuf_c_message_get_packed_size(message) + 1);
        written_size = protobuf_c_message_pack(message, written);
        protobuf_c_message_free_unpacked(message, NULL);
        decoded = decode(type, written, written_size);
        if (decoded == NULL)
            fail_msg("seed %llu: %s of %zu bytes is refused", (unsigned long long)number, type->short_name,
                     written_size);
        decode_free(decoded);
    }
}

/* The message must use at most three quarters of what its size allows. */
static void assert_decodes(const char *what, const ProtobufCMessage *message)
{
    size_t size = protobuf_c_message_get_packed_size(message);
    _cleanup_(freep) uint8_t *bytes = xmalloc(size);
    struct decode_cost cost;

    protobuf_c_message_pack(message, bytes);
    cost = decode_measure(message->descriptor, bytes, size);
    print_message("%s: %zu bytes take %.1f times their size\n", what, size,
                  (double)cost.allocated / (double)size);
    assert_true(cost.decoded);
    assert_true(cost.allocated <= decode_budget(message->descriptor, bytes, size) / 4 * 3);
}

static void joins(const char *what, size_t text_size)
{
    Fleet__JoinRequest request = FLEET__JOIN_REQUEST__INIT;
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Label labels[LABELS_PER_MACHINE_MAX], *pointers[LABELS_PER_MACHINE_MAX];
    _cleanup_(freep) char *text = xcalloc(1, text_size + 1);
    uint8_t key[512] = {1};

    memset(text, 'x', text_size);
    for (size_t i = 0; i < LABELS_PER_MACHINE_MAX; i++) {
        fleet__label__init(&labels[i]);
        labels[i].key = labels[i].value = text;
        pointers[i] = &labels[i];
    }
    machine.machine_id = machine.boot_id = (char *)"0123456789abcdef0123456789abcdef";
    machine.hostname = machine.version = text;
    machine.metadata = pointers;
    machine.n_metadata = LABELS_PER_MACHINE_MAX;
    request.machine = &machine;
    request.certificate_request = (ProtobufCBinaryData){.len = sizeof key, .data = key};
    assert_decodes(what, &request.base);
}

static void reports(const char *what, const char *prefix, bool gone)
{
    size_t size;
    _cleanup_(freep) uint8_t *bytes = decode_honest(FRAME_MAX - 256, prefix, gone, &size);
    Fleet__SessionUp *message = fleet__session_up__unpack(NULL, size, bytes);

    if (message->reports->n_reports > UNITS_PER_MESSAGE_MAX) {
        for (size_t i = UNITS_PER_MESSAGE_MAX; i < message->reports->n_reports; i++)
            fleet__unit_report__free_unpacked(message->reports->reports[i], NULL);
        message->reports->n_reports = UNITS_PER_MESSAGE_MAX;
    }
    print_message("%zu reports: ", message->reports->n_reports);
    assert_decodes(what, &message->base);
    fleet__session_up__free_unpacked(message, NULL);
}

static void shares(const char *what, bool removed)
{
    Fleet__SessionDown message = FLEET__SESSION_DOWN__INIT;
    Fleet__Share share = FLEET__SHARE__INIT;
    Fleet__ShareUnit unit = FLEET__SHARE_UNIT__INIT;
    _cleanup_(freep) Fleet__ShareUnit **units = xcalloc(UNITS_PER_MESSAGE_MAX, sizeof *units);
    _cleanup_(freep) char **names = xcalloc(UNITS_PER_MESSAGE_MAX, sizeof *names);

    unit.name = (char *)"abc.service";
    unit.hash = (char *)"0123456789abcdef0123456789abcdef01234567";
    unit.generation = unit.token = 1;
    for (size_t i = 0; i < UNITS_PER_MESSAGE_MAX; i++) {
        units[i] = &unit;
        names[i] = unit.name;
    }
    share.units = units;
    share.removed = names;
    *(removed ? &share.n_removed : &share.n_units) = UNITS_PER_MESSAGE_MAX;
    message.message_case = FLEET__SESSION_DOWN__MESSAGE_SHARE;
    message.share = &share;
    assert_decodes(what, &message.base);
}

static void appends(const char *what, size_t data_size)
{
    Fleet__RaftFrame frame = FLEET__RAFT_FRAME__INIT;
    Fleet__AppendEntries append = FLEET__APPEND_ENTRIES__INIT;
    Fleet__RaftEntry entry = FLEET__RAFT_ENTRY__INIT, *entries[RAFT_ENTRIES_PER_MESSAGE_MAX];
    _cleanup_(freep) uint8_t *data = xcalloc(1, data_size);

    entry.term = entry.type = 1;
    entry.data = (ProtobufCBinaryData){.len = data_size, .data = data};
    for (size_t i = 0; i < RAFT_ENTRIES_PER_MESSAGE_MAX; i++)
        entries[i] = &entry;
    append.entries = entries;
    append.n_entries = RAFT_ENTRIES_PER_MESSAGE_MAX;
    frame.message_case = FLEET__RAFT_FRAME__MESSAGE_APPEND_ENTRIES;
    frame.append_entries = &append;
    assert_decodes(what, &frame.base);
}

static void test_honest_messages_decode(void **state)
{
    Fleet__SessionDown down = FLEET__SESSION_DOWN__INIT;
    Fleet__ApiReply reply = FLEET__API_REPLY__INIT;
    _cleanup_(freep) uint8_t *body = xcalloc(1, FRAME_MAX - 64);

    joins("a join with all metadata, each as long as it may be", LABEL_MAX);
    joins("a join with 128 short labels", 1);
    reports("reports of active units", "unit-", false);
    reports("reports of units that are gone", "", true);
    shares("a share", false);
    shares("what is not a host's any more", true);
    appends("1024 small entries", 8);
    appends("1024 entries that fill a frame", 4000);
    reply.body = (ProtobufCBinaryData){.len = FRAME_MAX - 64, .data = body};
    down.message_case = FLEET__SESSION_DOWN__MESSAGE_API_REPLY;
    down.api_reply = &reply;
    assert_decodes("an answer of the API", &down.base);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_honest_messages_decode),
        cmocka_unit_test(test_what_is_stored_decodes),
        cmocka_unit_test(test_the_worst_of_each_message),
        cmocka_unit_test(test_mixtures),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
