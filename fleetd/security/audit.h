/* SPDX-License-Identifier: Apache-2.0 */
/* Logs each change through the API, and each refusal: one line of the journal, with fields for programs
 * (fleetd/journal/message_ids.h, fleetd(8)). The leader logs its decisions, and a host the requests that it
 * has refused itself.
 *
 * All changes are logged. Refusals cost a client nothing, so only a limited number is logged one by one; then
 * the journal gets the number of the others. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "fleetd/security/access.h"
#include "fleetd/security/quota.h"

#define AUDIT_REFUSALS_BURST 200u  /* Refusals that are logged without a pause, for each client. */
#define AUDIT_REFUSAL_MS     100u  /* After that, one more in this time. */
#define AUDIT_TEXT_MAX       512u  /* Bytes of a path and of an outcome. What is longer is cut. */
#define AUDIT_WORD_MAX       128u  /* The maximum size of a method, and of a client's address. */
#define AUDIT_ENTRY_MAX      4096u /* The maximum size of the line with all fields. */

struct audit_event {
    const struct access_caller *caller;
    const char *peer; /* The client's address, or its process. */
    /* The machine id of the host that has passed the request on; NULL: the client is connected to this
     * host. */
    const char *via;
    const char *method, *path;
    const uint8_t *request_id; /* REQUEST_ID_SIZE bytes; NULL: the request has no id. */
    unsigned status;           /* The HTTP status. */
    const char *outcome;       /* "done", or the reason why not. */
};

struct audit_budget { /* All zero is a valid new one. */
    uint64_t full_ms; /* When the full number may be logged again. */
    uint64_t left_out;
};

/* The budgets for logging refused requests. All zero is a valid new one. */
struct audit_refusals {
    struct quota_meter privileged, unprivileged;
    uint64_t left_out;
};

void audit_change(const struct audit_event *event);
void audit_refusal(struct audit_refusals *refusals, const struct quota_client *client,
                   const struct audit_event *event, uint64_t now_ms);

/* Whether one more line may be logged now. *ret_left_out is the number of lines that were not logged before
 * it. */
bool audit_allows(struct audit_budget *budget, uint64_t now_ms, uint64_t *ret_left_out);
