/* SPDX-License-Identifier: Apache-2.0 */
/* Events that no command causes, and the beginning and end of problems (docs/design/problems.md). The leader
 * queues them, and proposes one NoteEvents command a second at most. No decision waits for that command.
 *
 * A host can make its units fail at will. So each machine has a budget: beyond it, its crashes are only
 * counted, and its problems are recorded later. The events of other commands share the budget (charges.h).
 *
 * These functions may be called at any time. They do nothing unless this host leads a cluster with
 * FEATURE_LEVEL_EVENTS. All texts are copied. */
#pragma once

#include "fleetd/scheduler/effects.h"

#define NOTES_INTERVAL_MS     1000u
#define NOTES_PER_COMMAND_MAX 100u  /* Events and problems together. */
#define NOTES_QUEUED_MAX      1000u /* Events. Crashes are left out as soon as one command is full. */

struct scheduler;

/* The registry gives the event its number, time and severity. */
void scheduler_note_event(struct scheduler *scheduler, const struct registry_event *event);
/* The oldest event that the registry does not have yet; 'next' leads to the others. NULL: there is none. */
const struct registry_event *scheduler_queued_events(const struct scheduler *scheduler);

/* Does nothing if the problem is open with this severity. since_wall_ms 0: now. */
void scheduler_problem_begins(struct scheduler *scheduler, const struct registry_problem *problem);
/* Does nothing if the problem is not open. A problem that ends before it was recorded leaves no event. */
void scheduler_problem_ends(struct scheduler *scheduler, const char *kind, const char *unit,
                            const char *machine_id);
/* Since when a problem is open, recorded or not; 0: it is not open. */
uint64_t scheduler_problem_since(const struct scheduler *scheduler, const char *kind, const char *unit,
                                 const char *machine_id);

/* ---- for the scheduler ---- */

/* Charges events of a unit, or of the machine itself if 'unit' is "". False: the budget is spent, and they
 * are counted as omitted. Repeated events cannot take all of the budget. */
bool scheduler_admit_events(struct scheduler *scheduler, const char *unit, const char *machine_id,
                            unsigned count, bool is_repeated);
void scheduler_propose_notes(struct scheduler *scheduler, struct effects *out);
void scheduler_end_notes(struct scheduler *scheduler, bool applied, struct effects *out);
uint64_t scheduler_notes_deadline_ms(const struct scheduler *scheduler);
void scheduler_init_notes(struct scheduler *scheduler);
void scheduler_forget_notes(struct scheduler *scheduler);
