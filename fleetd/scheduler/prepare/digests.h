/* SPDX-License-Identifier: Apache-2.0 */
/* Agrees on one digest for a revision whose image has a tag (docs/design/containers.md). A machine that is
 * sent such a revision without a digest resolves the tag, reports the result, and waits. The first report
 * goes into the registry, and then the machines are sent the revision again. Reports are not replicated: the
 * machines repeat them to a new leader. */
#pragma once

#include "fleetd/scheduler/state.h"

/* 'host' is assigned the unit, or was asked to prepare it. 'resolved' may be NULL. */
void scheduler_take_digest(struct scheduler *scheduler, struct host *host, const char *unit,
                           const Fleet__ImageDigest *resolved);

/* Before the shares of a turn. */
void scheduler_review_digests(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_digests_deadline_ms(const struct scheduler *scheduler);
void scheduler_forget_digests(struct scheduler *scheduler);
