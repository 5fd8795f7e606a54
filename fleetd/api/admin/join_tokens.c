/* SPDX-License-Identifier: Apache-2.0 */
/* GET, POST and DELETE /join-tokens. A token is shown only when it is created. The list does not have the
 * secrets. */
#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/times.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "fleetd/security/authority.h"
#include "raftstore/registry/security.h"

#define TTL_MS_DEFAULT (3600ull * 1000)
#define TTL_MS_MAX     (366ull * 24 * 3600 * 1000)
#define USES_MAX       1000000u

/* ---- one token ---- */

static const char *state_of(const struct registry_join_token *token, uint64_t wall_ms)
{
    if (token->revoked)
        return "revoked";
    if (wall_ms >= token->expires_wall_ms)
        return "expired";
    return token->uses != 0 && token->used >= token->uses ? "used up" : "valid";
}

static json_t *token_json(const struct registry_join_token *token, uint64_t wall_ms)
{
    json_t *json = json_object();

    http_json_set_text(json, "id", token->id);
    http_json_set_text(json, "state", state_of(token, wall_ms));
    http_json_set_count(json, "created", token->made_wall_ms);
    http_json_set_count(json, "expires", token->expires_wall_ms);
    http_json_set_nonzero(json, "uses", token->uses);
    http_json_set_count(json, "used", token->used);
    return json;
}

/* ---- making one ---- */

static void token_free(void *data)
{
    explicit_bzero(data, sizeof(struct join_token));
    free(data);
}

static int added(struct api_request *request, struct err *err)
{
    const struct join_token *token = request->work;
    const struct registry_join_token *known;
    uint8_t digest[JOIN_TOKEN_DIGEST_SIZE];
    char id[JOIN_TOKEN_ID_SIZE], text[JOIN_TOKEN_TEXT_SIZE];
    json_t *json;

    join_token_id(token->secret, id);
    join_token_digest(token->secret, digest);
    known = registry_join_token(api_registry(request), id);
    if (known == NULL || memcmp(known->digest, digest, sizeof digest) != 0) {
        /* Only if the request is repeated after a rotation of the authority. */
        return api_answer_error(request, 409,
                                "the token was created, but can no longer be retrieved; create another one");
    }
    join_token_format(token, text);
    json = token_json(known, api_wall_ms(request->api));
    http_json_set_text(json, "token", text);
    explicit_bzero(text, sizeof text);
    return api_answer_json(request, json);
}

static int read_wish(const struct api_request *request, const Fleet__ApiRequest *message,
                     Fleet__AddJoinToken *ret, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    const char *ttl;
    uint64_t ttl_ms = TTL_MS_DEFAULT, uses;
    const struct http_json_member members[] = {{"ttl", .text = &ttl}, {"uses", .count = &uses}};
    int r = api_read_body(message, members, ARRAY_SIZE(members), &body, err);

    if (r < 0)
        return r;
    if (ttl[0] != '\0')
        r = duration_parse(ttl, &ttl_ms, err);
    if (r < 0)
        return err_prefix(err, -EINVAL, "ttl");
    if (ttl_ms == 0 || ttl_ms > TTL_MS_MAX)
        return err_set(err, -EINVAL, "ttl must be from 1ms to 366d");
    if (uses > USES_MAX)
        return err_set(err, -EINVAL, "uses must be at most %u", USES_MAX);
    ret->expires_wall_ms = api_wall_ms(request->api) + ttl_ms;
    ret->uses = (uint32_t)uses;
    return 0;
}

int api_join_tokens_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    Fleet__AddJoinToken body = FLEET__ADD_JOIN_TOKEN__INIT;
    struct join_token *token;
    uint8_t digest[JOIN_TOKEN_DIGEST_SIZE];
    char id[JOIN_TOKEN_ID_SIZE];
    int r = read_wish(request, message, &body, err);

    if (r >= 0 && !registry_is_secure(api_registry(request)))
        r = err_set(err, -EINVAL, "the cluster is insecure: hosts join it without a token");
    if (r < 0)
        return r;
    api_request_ensure_id(request);
    token = api_work_new(request, sizeof *token, token_free);
    authority_make_token(api_registry(request), request->request_id, token);
    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, added);
    join_token_id(token->secret, id);
    join_token_digest(token->secret, digest);
    body.id = id;
    body.digest = (ProtobufCBinaryData){.len = sizeof digest, .data = digest};
    return api_propose(request, &body.base, added);
}

/* ---- listing, revoking ---- */

int api_join_tokens_get(struct api_request *request, struct err *err)
{
    uint64_t now = api_wall_ms(request->api);
    json_t *json = json_object(), *tokens = json_array();

    for (const struct registry_join_token *token = registry_join_tokens(api_registry(request)); token != NULL;
         token = token->hh.next)
        json_array_append_new(tokens, token_json(token, now));
    http_json_set_array(json, "tokens", tokens);
    return api_answer_json(request, json);
}

int api_join_token_delete(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    Fleet__RevokeJoinToken body = FLEET__REVOKE_JOIN_TOKEN__INIT;

    body.id = request->name;
    return api_propose(request, &body.base, api_answer_done);
}
