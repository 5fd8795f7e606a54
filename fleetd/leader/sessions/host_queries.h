/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's open questions to hosts. Each ends in exactly one way: by its answer, by cancelling, by its
 * timeout, or with the session. A session is an opaque pointer of the owner (downlink.c). */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "protocol/fleet.pb-c.h"

struct host_queries;

/* Called once for every question that was not cancelled. 'reply' (borrowed) is NULL if there is none; then
 * 'why' has the reason: "it did not respond within 10 s". A reply with an error counts as none, except for an
 * order to reboot or to clean: its refusal must not be taken for silence. */
typedef void host_queries_done(const Fleet__HostReply *reply, const char *why, void *data);

/* Sends a message through a session. False: the session has ended, or is about to. */
typedef bool host_queries_send(void *session, const Fleet__SessionDown *message);

struct host_queries *host_queries_new(host_queries_send *send);
void host_queries_free(struct host_queries *host_queries); /* No question may be open. */

/* Sends a question. Fills in request->id, and returns it for host_queries_cancel(). 0 and a text: the host
 * cannot be asked, and 'done' will not be called. 'done' is never called inside this call. */
uint64_t host_queries_begin(struct host_queries *host_queries, void *session, Fleet__HostRequest *request,
                            uint64_t now_ms, uint64_t timeout_ms, host_queries_done *done, void *data,
                            struct err *err);

/* The client has gone: 'done' will not be called, and the host is told to stop. */
void host_queries_cancel(struct host_queries *host_queries, uint64_t id);

void host_queries_reply(struct host_queries *host_queries, void *session, const Fleet__HostReply *reply);
void host_queries_session_ended(struct host_queries *host_queries, void *session);
/* Ends questions that have timed out. */
void host_queries_tick(struct host_queries *host_queries, uint64_t now_ms);
