/* SPDX-License-Identifier: Apache-2.0 */
/* Agrees on one digest for a revision whose image has a tag (docs/design/containers.md). A machine that is
 * sent such a revision without a digest resolves the tag, reports the result, and waits. Its report begins an
 * inquiry (images/inquiry.h). The result goes into the registry, and then the machines are sent the revision
 * again. Without a result, a machine is sent its own digest.
 *
 * Inquiries are not replicated: the machines that wait repeat their reports to a new leader. */
#pragma once

#include "fleetd/scheduler/state.h"

/* How long a machine waits for the result. Then it runs its own digest, and the inquiry goes on. */
#define DIGEST_WAIT_MS 10000u

/* 'host' is assigned the unit, or was asked to prepare it. 'resolved' may be NULL. */
void scheduler_take_digest(struct scheduler *scheduler, struct host *host, const char *unit,
                           const Fleet__ImageDigest *resolved);

/* The reply to an EFFECT_RESOLVE; NULL: there is none. The next tick acts on it. */
void scheduler_take_pull_reply(struct scheduler *scheduler, const char *machine_id, const char *hash,
                               const Fleet__HostReply *reply);

void scheduler_review_digests(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_digests_deadline_ms(const struct scheduler *scheduler);
void scheduler_forget_digests(struct scheduler *scheduler);
