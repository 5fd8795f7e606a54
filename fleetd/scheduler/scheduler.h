/* SPDX-License-Identifier: Apache-2.0 */
/* The scheduler decides which machine is alive and which unit runs where, by the rules in
 * docs/design/liveness.md. It is a pure state machine: facts go in (sessions, reports, changes of the
 * registry, the time), and effects come out (effects.h). It opens nothing, sends nothing and reads no clock,
 * so tests and the simulation run it by the million.
 *
 * Every host has a scheduler, which works only while the host leads: scheduler_lead() starts it without any
 * knowledge of the machines (who is alive and what systemd reports is never stored), scheduler_step_down()
 * empties it again. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "constraints/plan.h"
#include "fleetd/scheduler/copy_state.h"
#include "fleetd/scheduler/effects.h"
#include "fleetd/scheduler/machine_reasons.h"
#include "fleetd/scheduler/machine_state.h"
#include "fleetd/scheduler/placement/capacity.h"
#include "fleetd/scheduler/status.h"
#include "protocol/fleet.pb-c.h"
#include "raftstore/registry/registry.h"

struct scheduler;

/* 'registry' is borrowed for the scheduler's life. It changes only between calls; after a change
 * scheduler_registry_touched() and scheduler_registry_changed() are called. */
struct scheduler *scheduler_new(const struct registry *registry, uint64_t ttl_ms);
void scheduler_free(struct scheduler *scheduler);
DEFINE_FREEP(struct scheduler, scheduler)

/* Gives every machine the whole new ttl from now on. The caller ends the sessions that use the old ttl. */
void scheduler_set_ttl(struct scheduler *scheduler, uint64_t ttl_ms, uint64_t now_ms);
uint64_t scheduler_ttl_ms(const struct scheduler *scheduler);

/* For tests and the simulator: from now on, all schedulers of this process compare each plan with one from
 * scratch, and abort if they differ. */
void scheduler_check_plans(bool checks);

/* Whether the scheduler may place units; at first it may. While it may not, it does all else: machines keep
 * their units, and the status of an unplaced unit says why the unit is not placed. */
void scheduler_set_placing(struct scheduler *scheduler, bool placing, uint64_t now_ms, struct effects *out);

/* The wall clock of this host. Only the registry's times are compared with it. To be called before
 * scheduler_lead(), scheduler_registry_changed(), and the reports of a session. */
void scheduler_set_wall_clock(struct scheduler *scheduler, uint64_t wall_ms, uint64_t now_ms);

void scheduler_lead(struct scheduler *scheduler, uint64_t term, uint64_t now_ms, struct effects *out);
void scheduler_step_down(struct scheduler *scheduler);
bool scheduler_leads(const struct scheduler *scheduler);

/* ---- sessions ---- */

/* A machine opens a session: it reports every unit that it has, and whether it is being shut down.
 * 'was_booted': since the registry heard of it last. An older session of the same machine has ended with
 * that. The session is refused with an EFFECT_DROP if this host does not lead, or if the machine is neither a
 * member nor one for which scheduler_awaits_removed() holds. */
void scheduler_session_open(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                            Fleet__UnitReport *const *reports, size_t report_count, bool was_booted,
                            bool shuts_down, uint64_t now_ms, struct effects *out);
void scheduler_session_report(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                              Fleet__UnitReport *const *reports, size_t report_count, uint64_t now_ms,
                              struct effects *out);

/* The machine reports on a request to prepare a revision ahead (EFFECT_PREPARE). */
void scheduler_session_preparation(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                                   const Fleet__PreparationReport *report, uint64_t now_ms,
                                   struct effects *out);
/* The revision of the unit that the machine was asked to prepare ahead; NULL: none. */
const char *scheduler_prepared_hash(const struct scheduler *scheduler, const char *machine_id,
                                    const char *unit);
void scheduler_session_heard(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                             uint64_t now_ms);
/* The machine is being shut down and delays that until EFFECT_SHUTDOWN_READY, for at most 'wait_ms' (0:
 * unknown); 'begins' false: the shutdown was cancelled. Units that fit elsewhere leave the machine, as if it
 * were drained. */
void scheduler_session_shutdown(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                                bool begins, uint64_t wait_ms, uint64_t now_ms, struct effects *out);
/* Its systemd is stopping all units, and its fleetd stays until EFFECT_SHUTDOWN_READY, for the last rounds.
 */
void scheduler_session_stopping(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                                uint64_t now_ms, struct effects *out);
/* To be called before scheduler_session_open() with what the machine said when it opened the session (NULL:
 * nothing), and whenever it reports a change. Placed units stay where they are. Plans again only if the
 * change could help a unit that waits for a place. So the reasons why a unit does not fit can have slightly
 * older figures. */
void scheduler_set_capacity(struct scheduler *scheduler, const char *machine_id,
                            const Fleet__HostCapacity *message, uint64_t now_ms, struct effects *out);
void scheduler_session_closed(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                              uint64_t now_ms, struct effects *out);

/* The machine wants the records of other services from now on. It gets them at the end of this turn, and
 * after each change. Its watches end with the session. */
void scheduler_watch_services(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                              const Fleet__WatchServices *message, uint64_t now_ms, struct effects *out);

/* Stores the reports of this host's own agent. While this host does not lead, they are all that is known of
 * the units' states; while it leads, the call does nothing. */
void scheduler_local_reports(struct scheduler *scheduler, const char *machine_id,
                             Fleet__UnitReport *const *reports, size_t report_count);

/* ---- the failure detector ---- */

/* The machines without a session have waited this long for the leader, so they get that much more time. */
void scheduler_excuse_waiting(struct scheduler *scheduler, uint64_t ms);

/* Whether the leader should probe fleetd's port on the machine, about once a second. */
bool scheduler_wants_probe(const struct scheduler *scheduler, const char *machine_id);
/* The machine's kernel has shown that it is up ('accepted'), or a kernel at its address has refused a
 * connection to fleetd's port. */
void scheduler_probed(struct scheduler *scheduler, const char *machine_id, bool accepted, uint64_t now_ms);
/* fleetd, or its stand-in, answered a probe as this machine, with its boot id ("": unknown). Returns false if
 * the machine was booted since its last session: then it runs none of the units that it had. */
bool scheduler_identified(struct scheduler *scheduler, const char *machine_id, const char *boot_id,
                          uint64_t now_ms);

/* ---- the registry ---- */

/* To be called at once after a change of the registry, before any other call. */
void scheduler_registry_touched(struct scheduler *scheduler);
/* Acts on changes of the registry, several together if the caller has collected them. */
void scheduler_registry_changed(struct scheduler *scheduler, const struct registry_changes *changes,
                                uint64_t now_ms, struct effects *out);
/* A Schedule command that a user has asked for is being proposed. It counts as a PROPOSAL_SCHEDULE: until
 * scheduler_proposal_done(), the scheduler makes none. */
void scheduler_schedule_begins(struct scheduler *scheduler, const Fleet__Schedule *schedule);
/* The outcome of the command of this kind that was proposed in 'term' is known. To be called after
 * scheduler_registry_changed() for the command's changes. */
void scheduler_proposal_done(struct scheduler *scheduler, enum proposal_kind kind, uint64_t term,
                             bool applied, uint64_t now_ms, struct effects *out);

/* ---- other schedulers (docs/reference/external-schedulers.md) ---- */

struct scheduler_wanted {
    const char *unit;
    const char *machine; /* Its id or host name; "": none, so the unit loses its place. */
};

struct scheduler_request {
    uint64_t id;                  /* For the answer. */
    uint64_t index;               /* The registry's version that the other scheduler has decided with. */
    const char *scheduler, *user; /* Its name in Scheduler=, and who has sent the request. */
    const struct scheduler_wanted *wanted;
    size_t count;
};

/* Places units as another scheduler wants them, as far as they are its own, have not changed since 'index'
 * and fit. The outcome comes as an EFFECT_ANSWER, unless this host stops to lead before. */
void scheduler_place(struct scheduler *scheduler, const struct scheduler_request *request, uint64_t now_ms,
                     struct effects *out);

/* ---- leases ---- */

/* How long ago the machine's last lease ended; 0: it may hold one, or never had one. */
uint64_t scheduler_lease_over_ms(const struct scheduler *scheduler, const char *machine_id, uint64_t now_ms);

/* Grants this session's machine a lease for a heartbeat that arrived at 'heard_ms'. Returns the lease's
 * length, which the machine counts from when it sent the heartbeat; 0: no lease. To be called only after a
 * barrier of the store that began after 'heard_ms' has shown that this host led then. 'session_id' is 0
 * for an invited machine that awaits its first session. */
uint64_t scheduler_lease_grant(struct scheduler *scheduler, const char *machine_id, uint64_t session_id,
                               uint64_t heard_ms);

/* ---- time ---- */

void scheduler_tick(struct scheduler *scheduler, uint64_t now_ms, struct effects *out);
/* Whether the plan lacks many units yet, as that of a new leader of a large cluster. Each tick reads some,
 * and the scheduler decides nothing until it has all. Openings of sessions and reports should wait meanwhile:
 * they may need the plan, and then the rest is read at once. */
bool scheduler_is_loading(const struct scheduler *scheduler);
/* When to call scheduler_tick() next; UINT64_MAX: never. */
uint64_t scheduler_deadline_ms(const struct scheduler *scheduler);

/* ---- questions; they change nothing ---- */

/* The machine's host name, also if the machine was removed; its id if the name is not known. Borrowed. */
const char *scheduler_hostname(const struct scheduler *scheduler, const char *machine_id);

enum machine_state scheduler_machine_state(const struct scheduler *scheduler, const char *machine_id);

/* Whether the machine was removed, and may still run units that are to run elsewhere: the scheduler waits
 * until the machine reports that it has nothing, or is LOST. */
bool scheduler_awaits_removed(const struct scheduler *scheduler, const char *machine_id);

/* Whether the machine was removed and is not forgotten yet: scheduler_awaits_removed(), or the machine is
 * LOST and one of its leases has not ended. Until then no other host may join with this machine id. */
bool scheduler_remembers_removed(const struct scheduler *scheduler, const char *machine_id);

/* Whether the machine has announced its shutdown in its present session, or in its last one. */
bool scheduler_machine_shuts_down(const struct scheduler *scheduler, const char *machine_id);

/* How many machines are MISSING; 0: the mass-failure brake is off. *ret_of (may be NULL): of how many. */
size_t scheduler_count_missing(const struct scheduler *scheduler, size_t *ret_of);

/* How long the machine has been silent, counted at most since this leader began; 0 if that is not known. */
uint64_t scheduler_machine_silent_ms(const struct scheduler *scheduler, const char *machine_id,
                                     uint64_t now_ms);

struct forecast;
/* Plans with the forecast's stored units, if any of them asks more of its machine (constraints/recheck.h).
 * Returns NULL, or which launched unit would lose its machine, and why. The caller owns the text. */
char *scheduler_try_changes(const struct scheduler *scheduler, struct forecast *forecast);

/* What the machine has, and what the units there reserve. False: there is no such machine. */
bool scheduler_room(const struct scheduler *scheduler, const char *machine_id, struct plan_room *ret);

/* The machine's last report of 'unit', or NULL. Borrowed until the next change. */
const struct scheduler_report *scheduler_report(const struct scheduler *scheduler, const char *machine_id,
                                                const char *unit);

/* From where a timer goes on: its last run, also if the registry does not have it yet. All 0: it is no timer,
 * or a global one, whose machines remember that themselves. */
struct registry_timer scheduler_timer_run(const struct scheduler *scheduler,
                                          const struct registry_unit *unit);

/* What a machine is told of its copy of a unit (copies.h). Borrowed until the next change. */
struct scheduler_part {
    const char *hash;
    const struct registry_content *content; /* That with the hash; NULL: only the machine has it. */
    const struct requirements *requirements;
    enum unit_state desired;
    uint64_t generation, restart, stop_ms;
};
void scheduler_part(const struct scheduler *scheduler, const char *machine_id,
                    const struct registry_unit *unit, struct scheduler_part *ret);

/* Whether the machine reports the unit, and was assigned it. */
bool scheduler_machine_has(const struct scheduler *scheduler, const char *machine_id, const char *unit);

/* Whether the machine is LOST and had, or may have had, the unit when it was lost: the unit may still run
 * there. */
bool scheduler_machine_had(const struct scheduler *scheduler, const char *machine_id, const char *unit);

/* Whether the command of a job, or of another service with Type=oneshot, runs on the unit's machine. It would
 * be lost if the unit had to leave now. */
bool scheduler_is_at_work(const struct scheduler *scheduler, const struct registry_unit *unit);

/* The last run of a global unit on the machine, as far as this leader has heard of one; NULL: it has not.
 * Borrowed until the next change. */
const struct registry_run *scheduler_global_run(const struct scheduler *scheduler, const char *machine_id,
                                                const char *unit);

/* Calls 'each' for the reports of the machines that are not LOST, sorted by unit name, then by machine id. It
 * begins with the unit 'from', and ends when 'each' returns false. */
void scheduler_reports_each(const struct scheduler *scheduler, const char *from,
                            bool (*each)(const char *unit, const char *machine_id,
                                         const struct scheduler_report *report, void *data),
                            void *data);
/* Whether some machine has not called this leader yet. */
bool scheduler_expects_machines(const struct scheduler *scheduler);

/* Whether the registered machine should have the unit now: it is the unit's target, or the global unit
 * applies there. */
bool scheduler_machine_wants(const struct scheduler *scheduler, const char *machine_id,
                             const struct registry_unit *unit);

/* A move that makes the cluster more even. */
struct scheduler_move {
    const char *unit, *from, *to; /* Machine ids. Borrowed until the next change. */
    char *reason;                 /* What it is good for. */
    bool handover; /* False: the unit must stop on its old machine before it starts on the new one. */
};
/* The next moves, each planned as if those before it were made. Units that do not run, or are being changed,
 * stay. In a large cluster it stops earlier than at 'max'; *ret_more: there may be more. */
struct scheduler_move *scheduler_moves(const struct scheduler *scheduler, size_t max, size_t *ret_count,
                                       bool *ret_more);
void scheduler_moves_free(struct scheduler_move *moves, size_t count);
/* What the registry stores as the reason of the unit's new place. The caller owns it. */
char *scheduler_move_reason(const struct scheduler_move *move);
/* Why no move may begin now: something else is in progress, and the plan may change. NULL: it may. The caller
 * owns the text. */
char *scheduler_move_obstacle(const struct scheduler *scheduler);

/* How far the unit's rollout is. */
struct scheduler_progress {
    size_t count, updated,
        healthy;           /* All instances; those with the new content; and the healthy ones of these. */
    const char *waits_for; /* "": nothing. Borrowed until the next change. */
};
/* False: the unit has no rollout, or this host does not lead. */
bool scheduler_rollout_progress(const struct scheduler *scheduler, const char *unit,
                                struct scheduler_progress *ret);
/* The reason of a rollout's pause, with what has become of it since. The caller owns the text. */
char *scheduler_pause_text(const struct scheduler *scheduler, const char *unit, const char *reason);
/* An instance of a rollout, or a global unit on one machine. */
struct scheduler_instance {
    const char *state; /* "healthy", "starting", "failed" or "unheard". */
    const char *why;   /* Borrowed until the next change. */
    bool updated;
};
/* 'machine_id': of a global unit; otherwise "". False: the unit is no instance of a rollout. */
bool scheduler_instance(const struct scheduler *scheduler, const char *unit, const char *machine_id,
                        struct scheduler_instance *ret);

/* The service's active instances, or the machine whose name it is ("node3.machine"). Complete only while this
 * host leads. The caller frees it with fleet__service_record__free_unpacked(). */
Fleet__ServiceRecord *scheduler_service(const struct scheduler *scheduler, const char *name);

/* REDIS_SERVICE_HOST=redis.fleet.internal and so on for the services that a copy needs, a line for each;
 * "": none. The caller owns the text. */
char *scheduler_environment(const struct scheduler *scheduler, const struct requirements *requirements);
/* The job's place in the queue for a machine, and why it waits; NULL: it is not in the queue. Borrowed until
 * the next change. */
const struct plan_pending *scheduler_queued_job(const struct scheduler *scheduler, const char *unit);

/* For each registered machine, by id, why the unit does not fit there ("" if it does). The caller frees the
 * array with machine_reasons_free(). */
struct machine_reason *scheduler_explain(const struct scheduler *scheduler, const struct registry_unit *unit,
                                         size_t *ret_count);

/* Why the registered machine cannot become the home of the sticky unit; NULL: it can. The caller owns the
 * text. */
char *scheduler_move_refusal(const struct scheduler *scheduler, const struct registry_unit *unit,
                             const char *machine_id);

/* Why the unit is placed on the machine only if no other one fits: it failed there lately. NULL: it did not.
 * The caller owns the text. */
char *scheduler_avoided_text(const struct scheduler *scheduler, const struct registry_unit *unit,
                             const char *machine_id);

/* Whether a loaded or launched unit needs the template for its instances, as in OnFailure=. */
bool scheduler_template_is_needed(const struct scheduler *scheduler, const char *template);
