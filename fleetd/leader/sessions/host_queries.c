/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/sessions/host_queries.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include <uthash.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/leader/sessions/outbox.h"
#include "protocol/limits.h"

struct query {
    uint64_t id;
    void *session;
    uint64_t timeout_ms, deadline_ms;
    bool takes_error; /* 'done' also gets a reply with an error. */
    host_queries_done *done;
    void *data;
    UT_hash_handle hh;
};

struct host_queries {
    host_queries_send *send;
    uint64_t last_id;
    struct query *open; /* Oldest first. */
};

struct host_queries *host_queries_new(host_queries_send *send)
{
    struct host_queries *host_queries = NEW0(struct host_queries);

    host_queries->send = send;
    return host_queries;
}

void host_queries_free(struct host_queries *host_queries)
{
    if (host_queries == NULL)
        return;
    assert(host_queries->open == NULL);
    free(host_queries);
}

static unsigned count_of(const struct host_queries *host_queries, const void *session)
{
    unsigned count = 0;

    for (const struct query *query = host_queries->open; query != NULL; query = query->hh.next)
        count += query->session == session;
    return count;
}

uint64_t host_queries_begin(struct host_queries *host_queries, void *session, Fleet__HostRequest *request,
                            uint64_t now_ms, uint64_t timeout_ms, host_queries_done *done, void *data,
                            struct err *err)
{
    struct query *query;

    if (count_of(host_queries, session) >= HOST_QUESTIONS_MAX) {
        err_set(err, -EBUSY, "it is already handling %u queries: try again", HOST_QUESTIONS_MAX);
        return 0;
    }
    request->id = host_queries->last_id + 1;
    if (!host_queries->send(session, SESSION_DOWN(HOST_REQUEST, .host_request = request))) {
        err_set(err, -ENOTCONN, "its session has just ended");
        return 0;
    }
    query = NEW0(struct query);
    *query = (struct query){.id = ++host_queries->last_id,
                            .session = session,
                            .timeout_ms = timeout_ms,
                            .deadline_ms = now_ms + timeout_ms,
                            .takes_error = request->question == FLEET__HOST_QUESTION__HOST_QUESTION_REBOOT ||
                                           request->question == FLEET__HOST_QUESTION__HOST_QUESTION_CLEAN,
                            .done = done,
                            .data = data};
    HASH_ADD(hh, host_queries->open, id, sizeof query->id, query);
    return query->id;
}

static struct query *find(const struct host_queries *host_queries, uint64_t id)
{
    struct query *query;

    HASH_FIND(hh, host_queries->open, &id, sizeof id, query);
    return query;
}

/* Must be the last access to 'host_queries': 'done' may ask or cancel other questions. */
static void end(struct host_queries *host_queries, struct query *borrowed, const Fleet__HostReply *reply,
                const char *why)
{
    struct query query = *borrowed;

    HASH_DEL(host_queries->open, borrowed);
    free(borrowed);
    query.done(reply, why, query.data);
}

static void send_cancel(struct host_queries *host_queries, const struct query *query)
{
    Fleet__ApiCancel cancel = FLEET__API_CANCEL__INIT;

    cancel.id = query->id;
    host_queries->send(query->session, SESSION_DOWN(HOST_CANCEL, .host_cancel = &cancel));
}

void host_queries_cancel(struct host_queries *host_queries, uint64_t id)
{
    struct query *query = find(host_queries, id);

    if (query == NULL)
        return;
    send_cancel(host_queries, query);
    HASH_DEL(host_queries->open, query);
    free(query);
}

void host_queries_reply(struct host_queries *host_queries, void *session, const Fleet__HostReply *reply)
{
    struct query *query = find(host_queries, reply->id);

    /* The question was cancelled or has timed out, or the host has invented it. */
    if (query == NULL || query->session != session)
        return;
    if (reply->json.len > UNIT_ANSWER_MAX) {
        _cleanup_(freep) char *why =
            xasprintf("its response is larger than the limit of %u KiB", UNIT_ANSWER_MAX / 1024);

        end(host_queries, query, NULL, why);
        return;
    }
    end(host_queries, query, reply->error[0] == '\0' || query->takes_error ? reply : NULL, reply->error);
}

void host_queries_session_ended(struct host_queries *host_queries, void *session)
{
    struct query *query = host_queries->open;

    while (query != NULL)
        if (query->session == session) {
            end(host_queries, query, NULL, "its session has just ended");
            query = host_queries->open; /* 'done' may have changed the list. */
        } else {
            query = query->hh.next;
        }
}

void host_queries_tick(struct host_queries *host_queries, uint64_t now_ms)
{
    struct query *query = host_queries->open;

    while (query != NULL)
        if (query->deadline_ms <= now_ms) {
            _cleanup_(freep) char *why =
                xasprintf("it did not respond within %llu s", (unsigned long long)query->timeout_ms / 1000);

            send_cancel(host_queries, query);
            end(host_queries, query, NULL, why);
            query = host_queries->open;
        } else {
            query = query->hh.next;
        }
}
