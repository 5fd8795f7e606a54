/* SPDX-License-Identifier: Apache-2.0 */
/* The failure detector: which machines are SUSPECTED, HUNG, MISSING or LOST (machine_state.h), by how long
 * they have been silent and how they answer probes. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Whether probes have shown since the machine's last message that its host is up. */
bool scheduler_answers_probes(const struct scheduler *scheduler, const struct host *host);

/* Whether the mass-failure brake would hold if the machines with these ids fell silent now. */
bool scheduler_would_brake(const struct scheduler *scheduler, const struct name_set *ids);

/* Updates the state of all machines, when their time to call is over. */
void scheduler_detect_failures(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_detector_deadline_ms(const struct scheduler *scheduler); /* When to call it again. */
/* The host may change its state earlier than it was to: by an input, or by a change of its machine. */
void scheduler_watch_silence(struct scheduler *scheduler, const struct host *host);
void scheduler_plan_detection(struct scheduler *scheduler); /* The same for all hosts. */
/* Whether the registry does not have the host's present state yet. */
bool scheduler_lacks_verdict(const struct scheduler *scheduler, const struct host *host);
/* When to call scheduler_detect_failures() next. */
uint64_t scheduler_detection_ms(const struct scheduler *scheduler);
/* How long ago the earliest state should have been updated. */
uint64_t scheduler_detector_late_ms(const struct scheduler *scheduler, uint64_t now_ms);

/* Acts only on decisions of people and on the end of the mass-failure brake, not on silence: unread messages
 * of the machines may be waiting. */
void scheduler_detect_given_up(struct scheduler *scheduler, struct effects *out);

/* Proposes a command for machines that are lost, or back, if the registry does not know it yet. */
void scheduler_propose_lost(struct scheduler *scheduler, struct effects *out);

/* This host stood still for 'ms', and could not hear anybody: that time does not count as silence of the
 * machines. States that were found before stay. */
void scheduler_excuse_silence(struct scheduler *scheduler, uint64_t ms);
