/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/share_values.h"

#include "base/alloc.h"
#include "base/cleanup.h"

#define LARGE_BYTES 4096u

void share_values_omit(Fleet__ShareUnit *unit, struct strlist *sent)
{
    for (size_t i = 0; i < unit->n_credentials; i++) {
        Fleet__ShareCredential *credential = unit->credentials[i];

        if (credential->value.len < LARGE_BYTES)
            continue;
        if (strlist_has(sent, credential->name))
            credential->value = (ProtobufCBinaryData){0};
        else
            strlist_add(sent, credential->name);
    }
}

/* The credentials with large values so far. Borrowed. */
struct large_values {
    Fleet__ShareCredential *items;
    size_t count, capacity;
};

static size_t restore(Fleet__ShareCredential *credential, struct large_values *large)
{
    if (credential->value.len >= LARGE_BYTES) {
        GROW(large->items, large->capacity, large->count + 1);
        large->items[large->count++] = *credential;
    }
    if (credential->value.len > 0 || credential->state != FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_SET)
        return 0;
    for (size_t i = 0; i < large->count; i++) {
        const ProtobufCBinaryData *value = &large->items[i].value;

        if (!streq(large->items[i].name, credential->name))
            continue;
        credential->value =
            (ProtobufCBinaryData){.len = value->len, .data = xmemdup(value->data, value->len)};
        return value->len;
    }
    return 0;
}

size_t share_values_restore(Fleet__Share *const *pieces, size_t count, size_t bytes_max)
{
    struct large_values large = {0};
    size_t bytes = 0;

    for (size_t i = 0; i < count; i++)
        for (size_t j = 0; j < pieces[i]->n_units; j++)
            for (size_t k = 0; k < pieces[i]->units[j]->n_credentials && bytes <= bytes_max; k++)
                bytes += restore(pieces[i]->units[j]->credentials[k], &large);
    free(large.items);
    return bytes;
}
