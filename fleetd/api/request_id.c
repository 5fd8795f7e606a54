/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/request_id.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include <nettle/sha2.h>

#include "base/parse.h"
#include "protocol/api_headers.h"

#define VERSION_DIGITS_MAX 18u /* Such a number cannot overflow. */

static void hash_number(struct sha256_ctx *hash, uint64_t number)
{
    for (unsigned shift = 0; shift < 64; shift += 8)
        sha256_update(hash, 1, &(uint8_t){(uint8_t)(number >> shift)});
}

/* With the NUL, so that two fields cannot trade characters. */
static void hash_text(struct sha256_ctx *hash, const char *text)
{
    sha256_update(hash, strlen(text) + 1, (const uint8_t *)text);
}

/* The registry and the journal keep the id, so it must not help to guess the value of a credential. */
static bool has_secret_body(const struct http_request *request)
{
    return strstr(request->path, "/credentials/") != NULL;
}

/* The hosts of a cluster may have different versions, so the fields and their order must stay. */
static void derive(const struct http_request *request, uint8_t ret[REQUEST_ID_SIZE])
{
    const struct access_caller *caller = request->caller;
    struct sha256_ctx hash;

    sha256_init(&hash);
    hash_text(&hash, request->idempotency_key);
    hash_number(&hash, caller->kind);
    hash_number(&hash, caller->kind == ACCESS_LOCAL ? caller->uid : 0);
    hash_text(&hash, caller->name);
    hash_text(&hash, caller->serial);
    hash_text(&hash, request->method);
    hash_text(&hash, request->path);
    hash_number(&hash, request->query_count);
    for (size_t i = 0; i < request->query_count; i++) {
        hash_text(&hash, request->query[i].key);
        hash_text(&hash, request->query[i].value);
    }
    if (!has_secret_body(request))
        sha256_update(&hash, request->body_size, request->body);
    sha256_digest(&hash, REQUEST_ID_SIZE, ret);
}

static int read_retry(const struct http_request *request, uint64_t *ret_version, struct err *err)
{
    const char *text = request->retry_since;

    if (request->idempotency_key == NULL)
        return err_set(err, -EINVAL, "the header " API_HEADER_RETRY " needs the header " API_HEADER_KEY);
    if (strlen(text) > VERSION_DIGITS_MAX || parse_uint64(text, 0, UINT64_MAX, ret_version) < 0)
        return err_set(err, -EINVAL,
                       "the header " API_HEADER_RETRY " must be a number: \"retrySince\" of GET /status");
    if (*ret_version == 0) /* The host knew no version: any forgotten request may be this one. */
        *ret_version = 1;
    return 0;
}

int request_id_of(const struct http_request *request, struct request_id *ret, struct err *err)
{
    const char *key = request->idempotency_key;
    struct request_id id = {.is_retry = request->retry_since != NULL};
    const int r = id.is_retry ? read_retry(request, &id.since_version, err) : 0;

    if (r < 0)
        return r;
    if (key != NULL && (strlen(key) < IDEMPOTENCY_KEY_MIN || strlen(key) > IDEMPOTENCY_KEY_MAX))
        return err_set(err, -EINVAL,
                       "the header " API_HEADER_KEY " must have %u to %u characters: use a UUID",
                       IDEMPOTENCY_KEY_MIN, IDEMPOTENCY_KEY_MAX);
    if (key != NULL)
        derive(request, id.bytes);
    else if (getrandom(id.bytes, sizeof id.bytes, 0) != (ssize_t)sizeof id.bytes)
        abort();
    *ret = id;
    return 0;
}
