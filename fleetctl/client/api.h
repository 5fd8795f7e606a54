/* SPDX-License-Identifier: Apache-2.0 */
/* The client of fleetd's HTTP API: one request at a time over a kept connection, with JSON bodies. Every
 * request has a deadline, and every answer a limit for its size. Redirects and proxies are not used. This
 * part knows no units. */
#pragma once

#include <jansson.h>
#include <poll.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "base/err.h"
#include "base/str.h"
#include "fleetctl/options.h"

#define API_REPLY_MAX (64 * 1024 * 1024) /* For one answer, in bytes. */

struct ctl_api;

/* Creates a client for the fleetd that the options name (endpoint, tunnel, certificates, request timeout).
 * It connects with the first request, by the first of its routes (routes.h) that works. After a lost
 * connection, the next request chooses again. No request is repeated on another route.
 * 'o' must outlive the client. Fails with -EINVAL and a text if the
 * options are wrong. */
int ctl_api_new(const struct ctl_options *o, struct ctl_api **ret, struct err *err);
void ctl_api_free(struct ctl_api *api);
DEFINE_FREEP(struct ctl_api, ctl_api)

/* Fails with -EACCES and a text if others on the network could read the requests and their responses. */
int ctl_api_check_private(const struct ctl_api *api, struct err *err);

/* From now on ctl_api_call() returns -EINTR as soon as 'fd' is readable. -1 ends this. 'fd' is borrowed. */
void ctl_api_set_interrupt(struct ctl_api *api, int fd);

/* Sends 'body' (NULL: none) to 'path' below /fleet/v1/, which is escaped already. Waits for the answer for
 * the request timeout and 'extra_ms'. *ret is the answer's object, or NULL without a body; the caller owns
 * it. 'ret' may be NULL.
 *
 * A change has an idempotency key, and is repeated here while its outcome is unknown, unless fleetd is too
 * old to recognise it. A caller that sends it again makes a new change.
 *
 * Error texts are complete sentences for people. Errors:
 *
 *   -ENOENT       404: it does not exist
 *   -EEXIST       409: the stored state differs from what the request assumes
 *   -EAGAIN       503: for example, there is no leader
 *   -ENOLINK      503: the host belongs to no cluster
 *   -EINPROGRESS  504: the outcome is unknown
 *   -EBUSY        429: too many requests, even after retries for the request timeout
 *   -EINVAL       400 and other refusals
 *   -EIO          500 and other failures of the server
 *   -ENOTCONN     no answer: nothing listens there, or the connection broke
 *   -ETIMEDOUT    no answer in time
 *   -EBADMSG      the answer is not as the API promises
 *   -EINTR        ctl_api_set_interrupt() */
int ctl_api_call(struct ctl_api *api, const char *method, const char *path, const json_t *body,
                 uint64_t extra_ms, json_t **ret, struct err *err);

/* ---- Reading ahead (docs/design/round-trips.md) ----
 *
 * Says that the command is likely to make this call soon. The call must change nothing. Nothing is sent now:
 * the request travels in one bundle with the next call that changes nothing, and runs after it. Its own call
 * then needs no round trip. So a caller's logic and errors are the same with and without this function.
 *
 * Such a response serves one call. It is not used after a change, after the command has waited or polled, or
 * when it is some seconds old. 'api' may be NULL. */
void ctl_api_expect(struct ctl_api *api, const char *method, const char *path, const json_t *body);

/* The same for ctl_api_get(). */
void ctl_api_expect_get(struct ctl_api *api, const char *resource, const char *name);

/* The same for a GET whose response holds for the rest of the command, and so serves every call. */
void ctl_api_expect_lasting(struct ctl_api *api, const char *path);

/* The same for the request that precedes each change. */
void ctl_api_expect_change(struct ctl_api *api);

/* Returns the response to an expected GET, and leaves it for its call. NULL: it is an error, or bundles have
 * not worked yet. The caller owns it. */
json_t *ctl_api_peek(struct ctl_api *api, const char *path);

/* False if these functions do nothing: on the local socket, where a round trip costs less than a wrong guess,
 * and with a fleetd that has no bundles. */
bool ctl_api_reads_ahead(const struct ctl_api *api);

/* The bytes that follow the line of JSON in a request, and in its response. */
struct ctl_api_bytes {
    const char *data;
    size_t size;
    struct strbuf *received; /* The response's bytes are appended. */
};

/* Like ctl_api_call() with POST, for a route that carries bytes. The request must be safe to repeat. */
int ctl_api_exchange(struct ctl_api *api, const char *path, const json_t *body,
                     const struct ctl_api_bytes *bytes, uint64_t extra_ms, json_t **ret, struct err *err);

/* Like poll(), for an owner that has other work meanwhile. An error ends the call that waits. */
typedef int ctl_api_waiter(struct pollfd *fds, size_t count, uint64_t wait_ms, void *data, struct err *err);
void ctl_api_set_waiter(struct ctl_api *api, ctl_api_waiter *waiter, void *data); /* NULL: none. */

/* Like ctl_api_call() with POST, but on a new connection, which then carries 'protocol'. From now on, 'api'
 * makes no other calls than this one, which closes the previous connection. */
int ctl_api_upgrade(struct ctl_api *api, const char *path, const char *protocol, const json_t *body,
                    struct err *err);
/* That connection: its socket for poll(), or -1; and a read or write, which returns a negative errno. */
int ctl_api_stream_fd(const struct ctl_api *api);
ssize_t ctl_api_stream_io(struct ctl_api *api, void *bytes, size_t size, bool writes);

/* Reads "RESOURCE/NAME" by ctl_api_call(). */
int ctl_api_get(struct ctl_api *api, const char *resource, const char *name, json_t **ret, struct err *err);
/* The same for a query such as "homes?unit=", to which the escaped value is appended. */
int ctl_api_query(struct ctl_api *api, const char *query, const char *value, json_t **ret, struct err *err);

/* Names the endpoint and the tunnel, for people. Borrowed. */
const char *ctl_api_where(const struct ctl_api *api);

/* The host through which ssh reaches fleetd at present, or NULL. Borrowed. */
const char *ctl_api_tunnel(const struct ctl_api *api);

/* The HTTP status of the last response; 0: the last request has got none. */
unsigned ctl_api_status(const struct ctl_api *api);

/* The "reason" (protocol/api_reasons.h) and the "detail" of the last call's error, or "". Borrowed until the
 * next call. */
const char *ctl_api_reason(const struct ctl_api *api);
const char *ctl_api_detail(const struct ctl_api *api);

/* Whether ctl_api_call() has failed without an answer that tells the outcome: the request may have been
 * applied. */
bool ctl_api_is_unanswered(int r);

/* Whether the error may pass: a change of leader, a restart of fleetd or a rate limit is no reason to give up
 * a wait at once. */
bool ctl_api_is_transient(int r);

/* Returns 's' percent-encoded for a path or a query. The caller owns it. */
char *ctl_api_escape(const char *s);

/* Returns the text at 'key' of 'object', or "" if there is none. Borrowed from 'object'. */
const char *ctl_api_text(const json_t *object, const char *key);

/* The same for an integer, or 0; and for a boolean, or false. */
json_int_t ctl_api_number(const json_t *object, const char *key);
bool ctl_api_flag(const json_t *object, const char *key);

/* Like ctl_api_number(), but a negative number counts as 0. */
uint64_t ctl_api_count(const json_t *object, const char *key);

/* Returns the first object in the array 'list' that has 'text' at 'key', or NULL. Borrowed. */
const json_t *ctl_api_find(const json_t *list, const char *key, const char *text);

/* Whether the array 'list' has an item that equals 'value'. */
bool ctl_api_contains(const json_t *list, const json_t *value);

/* Returns a new object that has the objects of the array 'list' by their texts at 'key'. */
json_t *ctl_api_index(const json_t *list, const char *key);

/* Returns a new array of the texts. */
json_t *ctl_api_array(const struct strlist *texts);

/* Like json_array_foreach(), but declares 'item', and needs no index. The outer loop runs once. */
/* NOLINTBEGIN(bugprone-macro-parentheses): 'item' is a declarator. */
#define JSON_FOREACH(item, array)                                      \
    for (size_t item##_index = 0; item##_index == 0; item##_index = 1) \
        for (json_t * item; (item = json_array_get(array, item##_index)) != NULL; item##_index++)
/* NOLINTEND(bugprone-macro-parentheses) */
