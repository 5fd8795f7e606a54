/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/decode.h"

#include <assert.h>
#include <stdbool.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/fleet.pb-c.h"
#include "protocol/limits.h"
#include "protocol/wire.h"

/* protobuf-c first lists the fields of a message. The first ones are on the stack. */
#define FIELDS_FREE 16u
#define FIELD_SIZE  (4 * sizeof(void *))

/* The most that protobuf-c allocates for one field, without its content: its entry in that list, which
 * doubles when it grows; its place in an array; the end of a string; and the allocations of array and
 * content. */
#define FIELD_COST \
    (2 * FIELD_SIZE + sizeof(ProtobufCMessageUnknownField) + 1 + (size_t)2 * DECODE_ALLOC_OVERHEAD)

#define BUDGET_LEAST ((uint64_t)64 * 1024)

struct limits {
    const ProtobufCMessageDescriptor *type;
    size_t elements;   /* In all lists of a regular message together. */
    unsigned per_byte; /* The budget of any other message. */
};

#define ELEMENTS_FEW  256u
#define ELEMENTS_RAFT 2048u
#define ELEMENTS_HOST 100000u
/* The longest list is that of a service's ports: a record has about 1 MiB, and a port at least 6 bytes. */
#define ELEMENTS_MANY 200000u

_Static_assert(LABELS_PER_MACHINE_MAX + ROOTS_MAX <= ELEMENTS_FEW, "a request to join must decode");
_Static_assert(RAFT_ENTRIES_PER_MESSAGE_MAX + RAFT_SERVERS_MAX <= ELEMENTS_RAFT, "a Raft frame must decode");
_Static_assert(2 * UNITS_PER_MESSAGE_MAX <= ELEMENTS_HOST, "a report and a run of each unit must decode");
_Static_assert(2 * SERVICES_WATCHED_MAX <= ELEMENTS_HOST, "a change of all watched names must decode");
_Static_assert(3 * UNITS_PER_MESSAGE_MAX <= ELEMENTS_MANY,
               "added units, removed units and templates must decode");

static const struct limits *limits_of(const ProtobufCMessageDescriptor *type)
{
    static const struct limits others = {NULL, ELEMENTS_MANY, 16};
    static const struct limits table[] = {
        /* These may come from strangers. */
        {&fleet__hello__descriptor, ELEMENTS_FEW, 16},
        {&fleet__welcome__descriptor, ELEMENTS_FEW, 16},
        {&fleet__join_request__descriptor, ELEMENTS_FEW, 2},

        {&fleet__raft_frame__descriptor, ELEMENTS_RAFT, 16},
        {&fleet__session_up__descriptor, ELEMENTS_HOST, 16},
        {&fleet__watch_services__descriptor, ELEMENTS_HOST, 16},
        /* All replicas must apply a command or none, even if protobuf-c or the processor differs. So what is
         * stored has no limit of elements, and more for each byte than it can need. */
        {&fleet__command__descriptor, SIZE_MAX, 256},
        {&fleet__snapshot_record__descriptor, SIZE_MAX, 256},
    };

    for (size_t i = 0; i < ARRAY_SIZE(table); i++)
        if (table[i].type == type)
            return &table[i];
    return &others;
}

size_t decode_elements_max(const ProtobufCMessageDescriptor *type)
{
    return limits_of(type)->elements;
}

/* ---- the budget ---- */

/* What a look at the bytes tells about the cost of decoding them. */
struct survey {
    uint64_t by_size;     /* The budget of any message of this size. */
    uint64_t least, most; /* protobuf-c allocates at least this much; for a regular message, at most. */
    size_t elements_left;
    bool regular;
};

/* 'field' is NULL if this version does not know it. 'last_id' is the message's previous single field. */
static void survey_field(struct survey *survey, const ProtobufCFieldDescriptor *field, uint32_t *last_id)
{
    survey->most += FIELD_COST;
    if (field != NULL && field->label != PROTOBUF_C_LABEL_REPEATED) {
        survey->regular = survey->regular && field->id > *last_id;
        *last_id = field->id;
    } else if (survey->elements_left > 0) {
        survey->elements_left--;
    } else {
        survey->regular = false;
    }
}

/* The most bytes of memory for a byte of the field's content. A packed list has a number for each. */
static size_t content_factor(const ProtobufCFieldDescriptor *field)
{
    return field == NULL || field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_BYTES
               ? 1
               : sizeof(uint64_t);
}

static bool is_too_expensive(const struct survey *survey)
{
    return !survey->regular && survey->least > survey->by_size;
}

/* Ends early at damaged bytes, which protobuf-c refuses, and when the message is known to be too expensive.
 * The schema has no cycle, so it limits the recursion. */
static void survey_message(struct survey *survey, const ProtobufCMessageDescriptor *type, const uint8_t *at,
                           size_t size)
{
    const uint8_t *end = at + size;
    struct wire_field found;
    uint32_t last_id = 0;

    survey->least += type->sizeof_message + DECODE_ALLOC_OVERHEAD;
    survey->most += type->sizeof_message + DECODE_ALLOC_OVERHEAD;
    for (size_t count = 0; at < end && !is_too_expensive(survey); count++) {
        const ProtobufCFieldDescriptor *field;

        if (!wire_next_field(&at, end, &found)) {
            survey->regular = false;
            return;
        }
        field = protobuf_c_message_descriptor_get_field(type, found.id);
        survey->least += count >= FIELDS_FREE ? FIELD_SIZE : 0;
        survey_field(survey, field, &last_id);
        if (found.content != NULL && field != NULL && field->type == PROTOBUF_C_TYPE_MESSAGE)
            survey_message(survey, field->descriptor, found.content, found.content_size);
        else
            survey->most += found.content_size * content_factor(field);
    }
}

static struct survey survey_of(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size)
{
    const struct limits *limits = limits_of(type);
    struct survey survey = {.by_size = BUDGET_LEAST + (uint64_t)limits->per_byte * size,
                            .most = BUDGET_LEAST,
                            .elements_left = limits->elements,
                            .regular = true};

    survey_message(&survey, type, bytes, size);
    return survey;
}

static uint64_t budget_of(const struct survey *survey)
{
    return survey->regular && survey->most > survey->by_size ? survey->most : survey->by_size;
}

uint64_t decode_budget(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size)
{
    const struct survey survey = survey_of(type, bytes, size);

    return budget_of(&survey);
}

/* ---- decoding ---- */

static bool spend(uint64_t *left, size_t size)
{
    uint64_t cost = (uint64_t)size + DECODE_ALLOC_OVERHEAD;

    if (cost > *left)
        return false;
    *left -= cost;
    return true;
}

static void *budget_alloc(void *data, size_t size)
{
    return spend(data, size) ? xmalloc(size) : NULL;
}

static void budget_free(void *data, void *p)
{
    free(p);
}

void *decode(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size)
{
    const struct survey survey = survey_of(type, bytes, size);
    uint64_t left = budget_of(&survey);
    ProtobufCAllocator allocator = {.alloc = budget_alloc, .free = budget_free, .allocator_data = &left};

    if (is_too_expensive(&survey))
        return NULL;
    return protobuf_c_message_unpack(type, &allocator, size, bytes);
}

const char *decode_kind(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size)
{
    const ProtobufCFieldDescriptor *field = NULL;
    struct wire_field first;

    if (size > 0 && wire_next_field(&bytes, bytes + size, &first))
        field = protobuf_c_message_descriptor_get_field(type, first.id);
    return field != NULL ? field->name : "unknown";
}

/* ---- copies ---- */

static void forget_unknown(ProtobufCMessage *message);

/* Does nothing if the field is another one of its oneof. */
static void forget_unknown_below(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    char *at = (char *)message;
    const bool is_list = field->label == PROTOBUF_C_LABEL_REPEATED;
    const size_t count = is_list ? *(size_t *)(at + field->quantifier_offset) : 1;
    ProtobufCMessage **list =
        is_list ? *(ProtobufCMessage ***)(at + field->offset) : (ProtobufCMessage **)(at + field->offset);

    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) &&
        *(uint32_t *)(at + field->quantifier_offset) != field->id)
        return;
    for (size_t i = 0; i < count; i++)
        if (list[i] != NULL)
            forget_unknown(list[i]);
}

static void forget_unknown(ProtobufCMessage *message)
{
    for (unsigned i = 0; i < message->n_unknown_fields; i++)
        free(message->unknown_fields[i].data);
    free(message->unknown_fields);
    message->unknown_fields = NULL;
    message->n_unknown_fields = 0;
    for (unsigned i = 0; i < message->descriptor->n_fields; i++)
        if (message->descriptor->fields[i].type == PROTOBUF_C_TYPE_MESSAGE)
            forget_unknown_below(message, &message->descriptor->fields[i]);
}

void *decode_copy(const void *message)
{
    ProtobufCMessage *from = (ProtobufCMessage *)message;
    uint64_t left = UINT64_MAX;
    ProtobufCAllocator allocator = {.alloc = budget_alloc, .free = budget_free, .allocator_data = &left};
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;
    void *copy;

    /* Nobody looks at them, and protobuf-c cannot read some of them again that it has written. */
    forget_unknown(from);
    size = protobuf_c_message_get_packed_size(from);
    bytes = xmalloc(size + 1);
    protobuf_c_message_pack(from, bytes);
    copy = protobuf_c_message_unpack(from->descriptor, &allocator, size, bytes);
    assert(copy != NULL);
    return copy;
}

void decode_free(void *message)
{
    ProtobufCAllocator allocator = {.alloc = budget_alloc, .free = budget_free};

    protobuf_c_message_free_unpacked(message, &allocator);
}
