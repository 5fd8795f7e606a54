/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a query to a machine for a request, within the budget of the request's client. Handlers use this, not
 * the backend's ask(). */
#pragma once

#include "base/name_map.h"
#include "fleetd/api/request.h"

struct api_ask;

/* Returns -EAGAIN if the budget has no room at present, or -EIO if the machine cannot be queried; each with a
 * text. Otherwise 'done' is called once, after this call has returned, and the query in *ret is gone then. */
int api_ask(struct api_request *request, const char *machine_id, Fleet__HostRequest *query,
            uint64_t timeout_ms, api_host_done *done, void *data, struct api_ask **ret, struct err *err);

/* 'done' will not be called. 'ask' may be NULL. */
void api_ask_cancel(struct api_ask *ask);

/* Queries to several machines, for a request that continues when all have replied or timed out. The owner
 * sets the first three fields. */
struct ask_group {
    struct api_request *request;
    /* Returns the part of a reply that the group keeps; NULL: the reply is invalid. */
    json_t *(*parse)(const struct api_request *request, const Fleet__HostReply *reply);
    /* Called when 'pending' drops to 0, so never if no query was sent. It may free the group. */
    void (*done)(struct api_request *request);
    struct name_map results; /* Machine id -> struct ask_result. */
    size_t pending;
};

struct ask_result {
    struct ask_group *group;
    struct api_ask *ask; /* The open query, or NULL. */
    json_t *json;        /* From parse(); NULL: there is none. */
    char *error;         /* Why the query has failed; NULL: it has not. */
};

/* A parse() that keeps the whole reply, if it is an object of at most UNIT_ANSWER_MAX bytes. */
json_t *ask_parse_object(const struct api_request *request, const Fleet__HostReply *reply);

/* Does nothing if the group has the machine already. */
void ask_group_add(struct ask_group *group, const char *machine_id, Fleet__HostRequest query,
                   uint64_t timeout_ms);
/* The result is all zero if the machine was not added. */
const struct ask_result *ask_group_result(const struct ask_group *group, const char *machine_id);
/* Cancels open queries. */
void ask_group_done(struct ask_group *group);
