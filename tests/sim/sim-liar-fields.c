/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "tests/sim/sim-liar-fields.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/unit/support/machine-fields.h"

#define ITEMS_MAX 2u /* Of a repeated field. */

static void **kept;
static size_t kept_count, kept_capacity;
static struct strlist unsent;

void *lie_keep(void *memory)
{
    GROW(kept, kept_capacity, kept_count + 1);
    return kept[kept_count++] = memory;
}

void lie_free_all(void)
{
    while (kept_count > 0)
        free(kept[--kept_count]);
    free(TAKE_PTR(kept));
    kept_capacity = 0;
}

/* ---- values ---- */

uint64_t lie_number(uint64_t plausible)
{
    const uint64_t numbers[] = {plausible, plausible, plausible,  plausible + 1,         0,
                                1,         INT64_MAX, UINT64_MAX, sim_random(UINT64_MAX)};

    return ONE_OF(numbers);
}

char *lie_text(const char *plausible)
{
    static const char *const odd[] = {"", "\n\033[2J", "../x.service", "%s%n", "unknown.service", "x@.timer"};

    return (char *)(sim_random(10) > 0 ? plausible : ONE_OF(odd));
}

ProtobufCBinaryData lie_bytes(size_t plausible)
{
    const size_t size = sim_random(8) > 0 ? plausible : sim_random(40);
    uint8_t *bytes = lie_keep(xcalloc(size + 1, 1));

    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)sim_random(256);
    return (ProtobufCBinaryData){.len = size, .data = bytes};
}

struct sim_host *lie_honest_host(void)
{
    const unsigned index = (unsigned)sim_random(sim.host_count);

    return &sim.hosts[(index + sim.hosts[index].lies) % sim.host_count];
}

/* ---- any field ---- */

static size_t size_of(const ProtobufCFieldDescriptor *field)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_MESSAGE: return sizeof(void *);
    case PROTOBUF_C_TYPE_BYTES: return sizeof(ProtobufCBinaryData);
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
    case PROTOBUF_C_TYPE_DOUBLE: return sizeof(uint64_t);
    default: return sizeof(uint32_t);
    }
}

static void set_value(const ProtobufCFieldDescriptor *field, void *value)
{
    const ProtobufCEnumDescriptor *choices = field->descriptor;

    if (field->type == PROTOBUF_C_TYPE_MESSAGE)
        *(void **)value = lie_new(field->descriptor);
    else if (field->type == PROTOBUF_C_TYPE_STRING)
        *(char **)value = lie_text(field->name);
    else if (field->type == PROTOBUF_C_TYPE_BYTES)
        *(ProtobufCBinaryData *)value = lie_bytes(32);
    else if (field->type == PROTOBUF_C_TYPE_BOOL)
        *(protobuf_c_boolean *)value = true;
    else if (field->type == PROTOBUF_C_TYPE_ENUM)
        *(uint32_t *)value =
            (uint32_t)lie_number((uint64_t)choices->values[sim_random(choices->n_values)].value);
    else if (size_of(field) == sizeof(uint64_t))
        *(uint64_t *)value = lie_number(1);
    else
        *(uint32_t *)value = (uint32_t)lie_number(1);
}

void *lie_new(const ProtobufCMessageDescriptor *descriptor)
{
    char *message = lie_keep(xcalloc(1, descriptor->sizeof_message));

    protobuf_c_message_init(descriptor, message);
    for (unsigned i = 0; i < descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &descriptor->fields[i];
        char *values = message + field->offset;
        size_t count = 1;

        if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0 ||
            (sim_random(2) == 0 && !lies_lack(descriptor, field)))
            continue;
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            count = *(size_t *)(message + field->quantifier_offset) = 1 + sim_random(ITEMS_MAX);
            values = *(char **)(message + field->offset) = lie_keep(xcalloc(count, size_of(field)));
        }
        for (size_t j = 0; j < count; j++)
            set_value(field, values + j * size_of(field));
    }
    return message;
}

void lie_send(struct conn *conn, const void *message)
{
    uint8_t *bytes = lie_keep(xmalloc(protobuf_c_message_get_packed_size(message) + 1));

    if (conn_send(conn, bytes, protobuf_c_message_pack(message, bytes)) >= 0)
        lies_note_sent(message);
    lie_free_all();
}

/* ---- the fields that were sent ---- */

void lies_expect_all(void)
{
    strlist_done(&unsent); /* Of a run that has failed. */
    for (unsigned i = 0; i < fleet__purpose__descriptor.n_values; i++) {
        const ProtobufCEnumValue *purpose = &fleet__purpose__descriptor.values[i];

        if (!machine_fields_add_purpose((Fleet__Purpose)purpose->value, &unsent))
            sim_fail("%s is new: list its messages in tests/unit/support/machine-fields.c", purpose->name);
    }
}

/* How many values of the field are on the wire. A default value is not. */
static size_t count_values(const char *message, const ProtobufCFieldDescriptor *field)
{
    static const char zeroes[sizeof(uint64_t)];
    const void *value = message + field->offset, *quantifier = message + field->quantifier_offset;

    if (field->label == PROTOBUF_C_LABEL_REPEATED)
        return *(const size_t *)quantifier;
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0)
        return *(const uint32_t *)quantifier == field->id;
    if (field->type == PROTOBUF_C_TYPE_STRING)
        return **(char *const *)value != '\0';
    if (field->type == PROTOBUF_C_TYPE_BYTES)
        return ((const ProtobufCBinaryData *)value)->len > 0;
    return memcmp(value, zeroes, size_of(field)) != 0;
}

/* The field's place in 'unsent'; NULL: it was sent. */
static char **find_unsent(const ProtobufCMessageDescriptor *descriptor, const ProtobufCFieldDescriptor *field)
{
    const size_t size = strlen(descriptor->short_name);

    for (size_t i = 0; i < unsent.count; i++)
        if (strncmp(unsent.items[i], descriptor->short_name, size) == 0 && unsent.items[i][size] == '.' &&
            streq(unsent.items[i] + size + 1, field->name))
            return &unsent.items[i];
    return NULL;
}

static void cross_out(char **name)
{
    if (name == NULL)
        return;
    free(*name);
    *name = unsent.items[--unsent.count];
}

void lies_note_sent(const void *message)
{
    const ProtobufCMessageDescriptor *descriptor = ((const ProtobufCMessage *)message)->descriptor;

    for (unsigned i = 0; i < descriptor->n_fields && unsent.count > 0; i++) {
        const ProtobufCFieldDescriptor *field = &descriptor->fields[i];
        const size_t count = count_values(message, field);
        void *const *values = (void *const *)((const char *)message + field->offset);

        if (count == 0)
            continue;
        cross_out(find_unsent(descriptor, field));
        if (field->label == PROTOBUF_C_LABEL_REPEATED)
            values = *values;
        for (size_t j = 0; j < count && field->type == PROTOBUF_C_TYPE_MESSAGE; j++)
            lies_note_sent(values[j]);
    }
}

bool lies_lack(const ProtobufCMessageDescriptor *descriptor, const ProtobufCFieldDescriptor *field)
{
    return unsent.count > 0 && (find_unsent(descriptor, field) != NULL ||
                                (field->type == PROTOBUF_C_TYPE_MESSAGE && lies_lack_any(field->descriptor)));
}

bool lies_lack_any(const ProtobufCMessageDescriptor *descriptor)
{
    for (unsigned i = 0; i < descriptor->n_fields; i++)
        if (lies_lack(descriptor, &descriptor->fields[i]))
            return true;
    return false;
}

char *lies_take_unsent(void)
{
    char *names = strlist_join(&unsent, ", ");

    strlist_done(&unsent);
    return names;
}
