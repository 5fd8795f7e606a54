/* SPDX-License-Identifier: Apache-2.0 */
/* An inquiry finds the digest of an image's tag. It decides which machines are asked, and when their answers
 * bind other machines (docs/design/containers.md):
 *
 *  1. The answer of a trusted machine does (registry_trusts_machine()).
 *  2. If no trusted machine that fits the unit can answer, two equal answers of other machines do.
 *
 * Only machines that fit the unit are asked. The owner of the inquiry sends the queries. */
#pragma once

#include "fleetd/scheduler/scheduler.h"

/* After this time, the inquiry goes on without the answer of a machine that is not trusted. */
#define INQUIRY_PATIENCE_MS 60000u

enum answer_state {
    ANSWER_AWAITED,
    ANSWER_GIVEN,
    ANSWER_FAILED,
};

struct inquiry_answer {
    char machine_id[MACHINE_ID_SIZE];
    enum answer_state state;
    char digest[QUADLET_DIGEST_SIZE]; /* With ANSWER_GIVEN. */
    uint64_t since_ms;                /* When the machine was first asked, or has reported by itself. */
    bool was_asked;
    /* For the owner. */
    uint64_t query_ms; /* When the next query is due; UINT64_MAX: one is under way. */
    bool is_waiting;   /* The machine cannot start the unit before it is sent a digest. */
};

struct inquiry {
    struct inquiry_answer *answers;
    size_t count, capacity;
};

/* The revision that the inquiry is about. */
struct inquiry_subject {
    const struct scheduler *scheduler;
    const struct registry *registry;
    const struct registry_unit *unit;        /* NULL: it is not stored yet. */
    const struct requirements *requirements; /* NULL: any machine with Podman fits. */
    const char *preferred;                   /* The id of a machine; NULL: none. */
    uint64_t now_ms;
};

void inquiry_done(struct inquiry *inquiry);

/* The results of these three are borrowed until the next answer is added. */
struct inquiry_answer *inquiry_find(const struct inquiry *inquiry, const char *machine_id); /* Or NULL. */
/* Stores a digest that the machine has named without being asked. */
struct inquiry_answer *inquiry_take(struct inquiry *inquiry, const char *machine_id, const char *digest,
                                    uint64_t now_ms);
/* Adds the machine that is to be asked now; NULL: none is. It may not have called this leader yet. */
struct inquiry_answer *inquiry_ask_next(struct inquiry *inquiry, const struct inquiry_subject *subject);

/* Reads the machine's reply to HOST_QUESTION_PULL; NULL: there is none. A pull that goes on changes nothing.
 */
void inquiry_read_reply(struct inquiry_answer *answer, const Fleet__HostReply *reply);

/* The answer that binds all machines; NULL: there is none yet. *ret_second confirms it, or is NULL. */
const struct inquiry_answer *inquiry_result(const struct inquiry *inquiry,
                                            const struct inquiry_subject *subject,
                                            const struct inquiry_answer **ret_second);

/* Whether the inquiry may still get a result: it awaits an answer, or has another machine to ask. */
bool inquiry_goes_on(const struct inquiry *inquiry, const struct inquiry_subject *subject);
