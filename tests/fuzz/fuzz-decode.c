/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes any message; the first byte chooses its type. Memory and time must be within the limits for its
 * size. It is refused only if it is damaged or would exceed them. Every command that protobuf-c accepts must
 * be accepted, so that all replicas apply the same commands. */
#include <config.h>

#include <assert.h>

#include "protocol/decode.h"
#include "protocol/fleet.pb-c.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/support/decode-cost.h"

#define SLACK 10 /* The allocator of a sanitizer sometimes pauses, and inputs are short. */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct decode_type *type;
    struct decode_cost cost;
    bool slow;

    if (size == 0 || data[0] >= decode_type_count)
        return 0;
    type = &decode_types[data[0]];
    data++, size--;
    slow = decode_is_slow(type->type, data, size, SLACK * type->slowness_max, &cost);
    assert(cost.decoded == decode_is_affordable(type->type, data, size));
    assert(!slow && cost.allocated <= decode_budget(type->type, data, size));
    if (type->type == &fleet__command__descriptor && !cost.decoded)
        assert(protobuf_c_message_unpack(type->type, NULL, size, data) == NULL);
    if (cost.decoded) {
        void *message = decode(type->type, data, size);

        decode_free(decode_copy(message));
        decode_free(message);
    }
    return 0;
}
