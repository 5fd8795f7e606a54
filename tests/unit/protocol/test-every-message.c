/* SPDX-License-Identifier: Apache-2.0 */
/* Every message that fleet can build also decodes. The test walks the schema, so a new message or list needs
 * no work here. For each list, at each place in each received type, protobuf-c encodes a message with the
 * smallest elements, and one with the largest.
 *
 * A list's limit is decode_elements_max(), or what fits into a frame. The counts are: each from 0 to
 * COUNTS_ALL; up to STEPS_MAX, the first count after each step by which protobuf-c grows its list of fields;
 * and the limit. Between steps, cost and budget grow linearly, and each step doubles the one before. The test
 * checks that the unused budget grows from count to count, so the other counts have enough, too. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/fleet.pb-c.h"
#include "protocol/limits.h"
#include "tests/unit/support/decode-cost.h"
#include "tests/unit/support/effort.h"

#define DEPTH_MAX  8u
#define COUNTS_ALL 64u
#define STEPS_MAX  1024u
#define TEXT_SIZE  200u /* Of the strings of a large element: their length takes two bytes. */
#define HEADS_SIZE 64u  /* Bytes for the messages around a list. */

/* A list, and the sub-messages around it, the outermost first. */
struct place {
    const struct decode_type *type;
    const ProtobufCFieldDescriptor *fields[DEPTH_MAX];
    size_t depth;
};

union value {
    uint64_t number;
    const void *pointer;
    ProtobufCBinaryData bytes;
};

static struct {
    void **items;
    size_t count, capacity;
} owned;

static void *own(size_t count, size_t size)
{
    GROW(owned.items, owned.capacity, owned.count + 1);
    return owned.items[owned.count++] = xcalloc(count + 1, size);
}

static void free_owned(void)
{
    while (owned.count > 0)
        free(owned.items[--owned.count]);
    free(TAKE_PTR(owned.items));
    owned.capacity = 0;
}

/* ---- building messages ---- */

static size_t value_size(const ProtobufCFieldDescriptor *field)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_MESSAGE:
    case PROTOBUF_C_TYPE_STRING: return sizeof(void *);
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

/* A list gets 'count' times the value. */
static void set_field(void *message, const ProtobufCFieldDescriptor *field, const union value *value,
                      size_t count)
{
    char *at = message, *items;
    const size_t size = value_size(field);

    if (field->label != PROTOBUF_C_LABEL_REPEATED) {
        memcpy(at + field->offset, value, size);
        if (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF)
            memcpy(at + field->quantifier_offset, &field->id, sizeof field->id);
        return;
    }
    items = own(count, size);
    for (size_t i = 0; i < count; i++)
        memcpy(items + i * size, value, size);
    memcpy(at + field->offset, &items, sizeof items);
    memcpy(at + field->quantifier_offset, &count, sizeof count);
}

static void *new_message(const ProtobufCMessageDescriptor *type)
{
    void *message = own(1, type->sizeof_message);

    protobuf_c_message_init(type, message);
    return message;
}

/* The smallest value is empty. The largest has all its fields, and one element in each of its lists.
 * '*elements' counts those. */
static union value make_value(const ProtobufCFieldDescriptor *field, bool large, size_t *elements)
{
    static char text[TEXT_SIZE + 1];
    const ProtobufCMessageDescriptor *type = field->descriptor;
    void *message;

    memset(text, 'x', TEXT_SIZE);
    if (field->type == PROTOBUF_C_TYPE_STRING)
        return (union value){.pointer = large ? text : ""};
    if (field->type == PROTOBUF_C_TYPE_BYTES)
        return (union value){.bytes = {large ? TEXT_SIZE : 0, (uint8_t *)text}};
    if (field->type != PROTOBUF_C_TYPE_MESSAGE)
        return (union value){.number = large ? UINT64_MAX : 0};
    message = new_message(type);
    for (unsigned i = 0; large && i < type->n_fields; i++) {
        const union value value = make_value(&type->fields[i], true, elements);

        set_field(message, &type->fields[i], &value, 1);
        *elements += type->fields[i].label == PROTOBUF_C_LABEL_REPEATED;
    }
    return (union value){.pointer = message};
}

static const ProtobufCMessage *build(const struct place *place, union value value, size_t count)
{
    for (size_t i = place->depth; i > 0; i--) {
        void *message = new_message(i > 1 ? place->fields[i - 2]->descriptor : place->type->type);

        set_field(message, place->fields[i - 1], &value, i == place->depth ? count : 1);
        value.pointer = message;
    }
    return value.pointer;
}

/* ---- checks ---- */

/* Returns how much of the budget is left. */
static uint64_t assert_decodes(const struct place *place, union value element, size_t count)
{
    const ProtobufCMessage *message = build(place, element, count);
    const size_t size = protobuf_c_message_get_packed_size(message);
    _cleanup_(freep) uint8_t *bytes = xmalloc(size + 1);
    struct decode_cost cost;

    protobuf_c_message_pack(message, bytes);
    assert_true(size <= place->type->size_max);
    cost = decode_measure(message->descriptor, bytes, size);
    if (!cost.decoded)
        fail_msg("%s of %zu bytes with %zu elements in %s does not decode", message->descriptor->short_name,
                 size, count, place->fields[place->depth - 1]->name);
    return decode_budget(message->descriptor, bytes, size) - cost.allocated;
}

static size_t limit_of(const struct place *place, union value element, size_t elements_each)
{
    const size_t size = protobuf_c_message_get_packed_size(build(place, element, 2)) -
                        protobuf_c_message_get_packed_size(build(place, element, 1));
    const size_t by_size = (place->type->size_max - HEADS_SIZE) / size;
    size_t elements = decode_elements_max(place->type->type);

    for (size_t i = 0; i + 1 < place->depth; i++)
        elements -= place->fields[i]->label == PROTOBUF_C_LABEL_REPEATED;
    return by_size < elements / elements_each ? by_size : elements / elements_each;
}

static void check_list(const struct place *place, bool large)
{
    size_t elements_each = 1;
    const union value element = make_value(place->fields[place->depth - 1], large, &elements_each);
    const size_t limit = limit_of(place, element, elements_each);
    uint64_t left = 0;

    for (size_t count = 0; count <= COUNTS_ALL && count <= limit; count++)
        assert_decodes(place, element, count);
    /* protobuf-c has room for 16 fields, and then adds 32, 64, 128 and so on. */
    for (size_t room = 16 + 32; room < limit && room < STEPS_MAX; room = 2 * room + 16) {
        const uint64_t before = left;

        left = assert_decodes(place, element, room + 1);
        assert_true(left >= before);
    }
    if (effort_takes_next())
        assert_true(assert_decodes(place, element, limit) >= left);
    free_owned();
}

/* Returns the number of lists. */
static size_t check_lists(struct place *place, const ProtobufCMessageDescriptor *type, bool large)
{
    size_t count = 0;

    assert_true(place->depth < DEPTH_MAX);
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];

        place->fields[place->depth++] = field;
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            check_list(place, large);
            count++;
        }
        if (field->type == PROTOBUF_C_TYPE_MESSAGE)
            count += check_lists(place, field->descriptor, large);
        place->depth--;
    }
    return count;
}

static void check_types(bool large)
{
    size_t count = 0;

    for (size_t i = 0; i < decode_type_count; i++)
        count += check_lists(&(struct place){.type = &decode_types[i]}, decode_types[i].type, large);
    print_message("%zu lists in %zu types\n", count, decode_type_count);
    assert_true(count > decode_type_count);
}

static void test_lists_of_the_smallest_elements_decode(void **state)
{
    check_types(false);
}

static void test_lists_of_the_largest_elements_decode(void **state)
{
    check_types(true);
}

/* This also covers the kinds of messages that have no list. */
static void test_each_field_decodes(void **state)
{
    for (size_t i = 0; i < decode_type_count; i++) {
        const ProtobufCMessageDescriptor *type = decode_types[i].type;

        for (unsigned j = 0; j < 2 * type->n_fields; j++) {
            const struct place place = {&decode_types[i], {&type->fields[j / 2]}, 1};
            size_t elements = 0;

            assert_decodes(&place, make_value(place.fields[0], j % 2 == 1, &elements), 1);
        }
        free_owned();
    }
}

static void test_one_element_too_many_is_refused_without_memory(void **state)
{
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;
    Fleet__Reports list = FLEET__REPORTS__INIT;
    Fleet__UnitReport report = FLEET__UNIT_REPORT__INIT;
    struct decode_cost cost;
    uint8_t *bytes;

    list.n_reports = decode_elements_max(&fleet__session_up__descriptor) + 1;
    list.reports = own(list.n_reports, sizeof(void *));
    for (size_t i = 0; i < list.n_reports; i++)
        list.reports[i] = &report;
    message.message_case = FLEET__SESSION_UP__MESSAGE_REPORTS;
    message.reports = &list;
    bytes = own(fleet__session_up__get_packed_size(&message), 1);
    cost = decode_measure(&fleet__session_up__descriptor, bytes, fleet__session_up__pack(&message, bytes));
    assert_false(cost.decoded);
    assert_int_equal(cost.allocated, 0);
    free_owned();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_field_decodes),
        cmocka_unit_test(test_lists_of_the_smallest_elements_decode),
        cmocka_unit_test(test_lists_of_the_largest_elements_decode),
        cmocka_unit_test(test_one_element_too_many_is_refused_without_memory),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
