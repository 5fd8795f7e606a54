/* SPDX-License-Identifier: Apache-2.0 */
/* Answers the leader's questions about this host's units (unit_answers.h). Each question has a thread of its
 * own, since systemd and the journal may block; libuv's few threads are for the store's disk.
 *
 * All is limited: the number of questions (HOST_QUESTIONS_MAX; more are refused), the size of an answer (by
 * the question and by UNIT_ANSWER_MAX), and the time (UNIT_QUERY_MS, plus the time that the question asks to
 * wait). */
#pragma once

#include <stdbool.h>

#include <uv.h>

#include "protocol/fleet.pb-c.h"

struct unit_queries;

/* Gets an answer (borrowed), from the loop. Never called inside one of these functions. */
typedef void unit_queries_reply(const Fleet__HostReply *reply, void *data);

/* 'user': the units belong to the user's service manager. */
struct unit_queries *unit_queries_new(uv_loop_t *loop, bool user, unit_queries_reply *reply, void *data);

void unit_queries_begin(struct unit_queries *queries, const Fleet__HostRequest *request);
/* For a task of a move. Takes over 'stream_fd'. */
void unit_queries_begin_with_stream(struct unit_queries *queries, const Fleet__HostRequest *request,
                                    int stream_fd);
void unit_queries_cancel(struct unit_queries *queries, uint64_t id); /* The question will not be answered. */
/* The session has ended: no question will be answered. */
void unit_queries_cancel_all(struct unit_queries *queries);

/* 'done' is called from the loop when all threads have ended and 'queries' is freed. */
void unit_queries_close(struct unit_queries *queries, void (*done)(void *data), void *data);
