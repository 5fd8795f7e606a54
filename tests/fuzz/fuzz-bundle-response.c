/* SPDX-License-Identifier: Apache-2.0 */
/* An input is a host's response to a bundle of fleetctl. Each expected request gets the status and the body
 * at its own place in that response, or nothing. None gets a response that is trouble, or follows trouble. */
#include <config.h>

#include <assert.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/client/expected.h"
#include "tests/fuzz/fuzz.h"

#define NOW_MS 1000u

static const struct expected_request first = {"GET", "machines", ""}, unsent = {"POST", "plan", "{}"};
static const struct expected_request further[] = {
    {"GET", "status", ""}, {"GET", "units/a.service", ""}, {"GET", "units/b.service", ""}};

static void check(struct expected *expected, const json_t *responses)
{
    _cleanup_(strbuf_done) struct strbuf none = {0};
    bool has_trouble = false;

    for (size_t i = 0; i < ARRAY_SIZE(further); i++) {
        const json_t *response = json_array_get(responses, i + 1);
        const json_int_t sent = json_integer_value(json_object_get(response, "status"));
        _cleanup_(strbuf_done) struct strbuf body = {0};
        const unsigned status = expected_take(expected, &further[i], false, NOW_MS, &body);

        has_trouble = has_trouble || sent < 200 || sent == 429 || sent >= 500;
        assert(status == (has_trouble ? 0 : sent));
        assert(has_trouble ||
               streq(body.text ?: "", json_string_value(json_object_get(response, "body")) ?: ""));
    }
    assert(expected_take(expected, &unsent, false, NOW_MS, &none) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    _cleanup_(expected_done) struct expected expected = {0};
    json_t *reply = json_loadb((const char *)data, size, 0, NULL), *requests;

    for (size_t i = 0; i < ARRAY_SIZE(further); i++) {
        expected_add(&expected, &further[i], i == 0);
        expected_add(&expected, &unsent, false); /* It lies between those in the bundle. */
    }
    requests = expected_bundle(&expected, &first, true, NOW_MS);
    assert(json_array_size(requests) == 1 + ARRAY_SIZE(further));
    expected_receive(&expected, json_object_get(reply, "responses"), NOW_MS);
    check(&expected, json_object_get(reply, "responses"));
    json_decref(requests);
    json_decref(reply);
    return 0;
}
