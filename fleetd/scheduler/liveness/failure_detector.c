/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/liveness/failure_detector.h"

#include <syslog.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/events/charges.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "fleetd/scheduler/liveness/holders.h"
#include "fleetd/scheduler/liveness/unreachable.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/move/moves.h"
#include "raftstore/registry/reboots/reboots.h"

/* For how long a lost machine counts as part of the same mass failure as the machines that are lost after it.
 */
#define BRAKE_WINDOW_MS(ttl_ms) (6 * (ttl_ms))

/* For how long an answer of a machine's kernel counts. It spans some failed probes. */
#define ANSWER_MS(ttl_ms) ((ttl_ms) / 2 + 2000u)

/* A machine whose kernel refuses connections is up. Either fleetd has died there, and its stand-in
 * (fleetd/worker/shutdown/stand_in.h) is about to take over the port, or the machine was booted without
 * fleetd. If the machine has a stand-in, the leader waits REFUSED_WAIT_MS longer than the ttl, and a refusal
 * counts for REFUSED_MS. */
#define REFUSED_WAIT_MS 3000u
#define REFUSED_MS      2500u

/* systemd restarts a stand-in that has failed after 10 s (data/fleet-stand-in.service). */
#define STAND_IN_RESTART_MS 15000u

/* How long to wait for a proposed state to be in the registry before it is proposed again. */
#define PROPOSAL_RETRY_MS 5000u

/* A zone may fall silent at once. A pass over the hosts ends when it has marked this many units, and the next
 * tick goes on. After a whole pass, the detector pauses for 1 ms for each HOSTS_IN_ONE_MS. */
#define PASS_MARKS_MAX  500u
#define HOSTS_IN_ONE_MS 250u

static uint64_t silent_ms(const struct scheduler *scheduler, const struct host *host)
{
    return scheduler->now_ms - host->heard_ms;
}

/* When the last answer of the machine's kernel stops to count; 0: there was none. */
static uint64_t answer_end_ms(const struct scheduler *scheduler, const struct host *host)
{
    return host->answers ? host->answered_ms + ANSWER_MS(scheduler->ttl_ms) : 0;
}

/* Whether the machine is up although its fleetd is silent. */
static bool still_answers(const struct scheduler *scheduler, const struct host *host)
{
    return scheduler->now_ms < answer_end_ms(scheduler, host);
}

bool scheduler_answers_probes(const struct scheduler *scheduler, const struct host *host)
{
    return still_answers(scheduler, host) && host->answered_ms >= host->heard_ms;
}

/* Until when the machine's stand-in, or its fleetd, may be about to answer probes; 0: nothing suggests that.
 */
static uint64_t awaited_answer_ms(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_machine *machine = scheduler_member(scheduler, host);
    uint64_t refusal_end_ms = host->refused_ms + REFUSED_MS, wait_end_ms = host->heard_ms + scheduler->ttl_ms;

    if (machine == NULL || machine->level < FEATURE_LEVEL_STAND_IN || host->refused_ms == 0)
        return 0;
    /* A fleetd that had hung for longer than the ttl, and was killed, may be restarted at any moment, too. */
    if (answer_end_ms(scheduler, host) > wait_end_ms)
        wait_end_ms = answer_end_ms(scheduler, host);
    wait_end_ms += REFUSED_WAIT_MS;
    return refusal_end_ms < wait_end_ms ? refusal_end_ms : wait_end_ms;
}

static bool may_answer_soon(const struct scheduler *scheduler, const struct host *host)
{
    return scheduler->now_ms < awaited_answer_ms(scheduler, host);
}

/* Whether the leader need not wait for the machine: it is no member, or the registry says that it is lost. */
static bool is_given_up(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_machine *machine = scheduler_member(scheduler, host);

    return machine == NULL || machine->lost;
}

/* ---- the mass-failure brake ---- */

/* Whether the machine was lost recently, by this leader's own decision. */
static bool lost_lately(const struct host *host)
{
    return host->state == MACHINE_LOST && !host->long_lost;
}

/* Counts the silent machines among those that take part in the present situation. Machines that were lost
 * earlier, and those that have not joined a restored cluster yet, take no part. The machines in 'assumed'
 * count as silent. */
static void count_silent(const struct scheduler *scheduler, const struct name_set *assumed,
                         size_t *ret_silent, size_t *ret_of)
{
    *ret_silent = *ret_of = 0;
    for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next) {
        const struct registry_machine *machine = scheduler_member(scheduler, host);
        bool lately = lost_lately(host);

        if (machine == NULL || scheduler_is_unjoined(scheduler, host) ||
            ((machine->lost || host->state == MACHINE_LOST) && !lately))
            continue;
        (*ret_of)++;
        if (machine_is_down_as_planned(machine))
            continue;
        *ret_silent +=
            lately || name_set_has(assumed, host->id) ||
            (silent_ms(scheduler, host) >= scheduler->ttl_ms / 2 && !still_answers(scheduler, host));
    }
}

bool scheduler_would_brake(const struct scheduler *scheduler, const struct name_set *ids)
{
    size_t silent, of;

    if (name_set_count(ids) == 1 && scheduler->index.silent.count == 0)
        return false; /* The usual question needs no look at each machine. */
    count_silent(scheduler, ids, &silent, &of);
    return silent > 1 && 3 * silent > of;
}

static bool brake_holds(const struct scheduler *scheduler)
{
    return scheduler_would_brake(scheduler, &(struct name_set){0});
}

size_t scheduler_count_missing(const struct scheduler *scheduler, size_t *ret_of)
{
    size_t missing = 0, silent;

    HOST_FOREACH (host, &scheduler->index.silent)
        missing += host->state == MACHINE_MISSING;
    if (ret_of != NULL)
        count_silent(scheduler, &(struct name_set){0}, &silent, ret_of);
    return missing;
}

static size_t count_unjoined(const struct scheduler *scheduler)
{
    size_t count = 0;

    HOST_FOREACH (host, &scheduler->index.silent)
        count += host->state == MACHINE_MISSING && scheduler_is_unjoined(scheduler, host);
    return count;
}

static void log_brake(struct scheduler *scheduler, struct effects *out)
{
    size_t of, missing = scheduler_count_missing(scheduler, NULL), unjoined = count_unjoined(scheduler);

    if (unjoined > 0 && unjoined != scheduler->brakes.unjoined)
        effects_add_log(out, NEWS_BRAKE_ON, LOG_NOTICE, "", NULL, "",
                        "%zu machines from the backup have not joined the restored cluster: their units are "
                        "not rescheduled until they join or are confirmed lost (fleetctl confirm-lost)",
                        unjoined);
    scheduler->brakes.unjoined = unjoined;
    missing -= unjoined;
    if ((missing > 0) == scheduler->brakes.mass_failure)
        return;
    scheduler->brakes.mass_failure = missing > 0;
    scheduler_count_missing(scheduler, &of);
    if (scheduler->brakes.mass_failure)
        effects_add_log(
            out, NEWS_BRAKE_ON, LOG_CRIT, "", NULL, "",
            "%zu of %zu machines became unreachable at the same time: their units are not rescheduled until "
            "enough of them are back or they are confirmed lost (fleetctl confirm-lost)",
            missing, of);
    else
        effects_add_log(out, NEWS_BRAKE_OFF, LOG_NOTICE, "", NULL, "",
                        "No machine is missing any more: units are placed as usual");
}

/* ---- the states ---- */

/* How many units stay placed on a lost host. */
static size_t count_staying(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_unit *unit;
    size_t staying = 0;

    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, host->id)
        staying += streq(unit->target, host->id) && scheduler_stays_lost(scheduler, unit);
    return staying;
}

static size_t count_at_home(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_unit *unit;
    size_t count = 0;

    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, host->id)
        count += streq(unit->target, host->id) && registry_binding(scheduler->registry, unit) != NULL;
    return count;
}

static void set_lost(struct scheduler *scheduler, struct host *host, struct effects *out)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);
    _cleanup_(freep) char *but = NULL;
    size_t staying;

    host->long_lost = machine != NULL && (machine->lost || machine_is_down_as_planned(machine));
    scheduler_find_abandoned(scheduler, host);
    scheduler_set_host_state(scheduler, host, MACHINE_LOST);
    host_remember_units(host);
    staying = count_staying(scheduler, host);
    if (staying > 0)
        but = xasprintf(", except %zu that may still be running there (fleetctl explain says why)", staying);
    else if (count_at_home(scheduler, host) > 0)
        but = xasprintf(", except %zu whose home it is (Sticky=)", count_at_home(scheduler, host));
    if (host->called || !host->departed)
        effects_add_log(out, NEWS_MACHINE_LOST, machine_is_down_as_planned(machine) ? LOG_INFO : LOG_WARNING,
                        host->id, NULL, "",
                        "Machine %s (%s) is lost: unreachable for %.1f s. Its units are rescheduled%s",
                        host->id, scheduler_hostname(scheduler, host->id),
                        (double)silent_ms(scheduler, host) / 1000, but != NULL ? but : "");
    scheduler_drop_session(host, out);
}

static void set_missing(struct scheduler *scheduler, struct host *host, struct effects *out)
{
    host->give_up_ms = 0;
    if (host->state == MACHINE_MISSING)
        return;
    if (!scheduler_is_unjoined(scheduler, host)) /* log_brake() logs all unjoined machines together. */
        effects_add_log(out, NEWS_MACHINE_MISSING, LOG_WARNING, host->id, NULL, "",
                        "Machine %s (%s) is missing, together with others: unreachable for %.1f s", host->id,
                        scheduler_hostname(scheduler, host->id), (double)silent_ms(scheduler, host) / 1000);
    scheduler_set_host_state(scheduler, host, MACHINE_MISSING);
    scheduler_drop_session(host, out);
}

static void set_hung(struct scheduler *scheduler, struct host *host, struct effects *out)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);

    if (host->state == MACHINE_HUNG)
        return;
    effects_add_log(
        out, NEWS_DAEMON_SILENT, LOG_WARNING, host->id, NULL, "",
        machine != NULL && machine->daemon_stopped
            ? "Machine %s (%s): fleetd was stopped there. Its units keep running and are not moved"
            : "Machine %s (%s): fleetd does not respond there, but the machine does. Its units keep running "
              "and are not moved",
        host->id, scheduler_hostname(scheduler, host->id));
    scheduler_set_host_state(scheduler, host, MACHINE_HUNG);
    scheduler_drop_session(host, out);
}

/* Whether a machine that was MISSING has time left to call. It gets a ttl for that when the brake is
 * released: other machines have just called again, and this one may, too. */
static bool may_still_call(const struct scheduler *scheduler, struct host *host)
{
    if (host->state != MACHINE_MISSING)
        return false;
    if (host->give_up_ms == 0)
        host->give_up_ms = scheduler->now_ms + scheduler->ttl_ms;
    return scheduler->now_ms < host->give_up_ms;
}

static void update_state(struct scheduler *scheduler, struct host *host, bool braking, struct effects *out)
{
    if (silent_ms(scheduler, host) >= scheduler->ttl_ms) {
        const bool given_up = is_given_up(scheduler, host);

        if (!given_up && still_answers(scheduler, host))
            set_hung(scheduler, host, out);
        else if (!given_up && may_answer_soon(scheduler, host))
            return;
        else if (!given_up && (braking || scheduler_is_unjoined(scheduler, host)))
            set_missing(scheduler, host, out);
        else if (given_up || !may_still_call(scheduler, host))
            set_lost(scheduler, host, out);
    } else if (host->state == MACHINE_READY && silent_ms(scheduler, host) >= scheduler->ttl_ms / 2) {
        scheduler_set_host_state(scheduler, host, MACHINE_SUSPECTED);
    } else if (host->state == MACHINE_SUSPECTED && host->session_id != 0 &&
               silent_ms(scheduler, host) < scheduler->ttl_ms / 2) {
        scheduler_set_host_state(scheduler, host, MACHINE_READY);
    }
}

/* A machine that a person has confirmed as lost is LOST at once. When the brake is released, each missing
 * machine gets a ttl to call. */
static void update_given_up(struct scheduler *scheduler, struct host *host, bool braking, struct effects *out)
{
    if (silent_ms(scheduler, host) < scheduler->ttl_ms)
        return;
    if (is_given_up(scheduler, host))
        set_lost(scheduler, host, out);
    else if (!braking)
        may_still_call(scheduler, host);
}

void scheduler_detect_given_up(struct scheduler *scheduler, struct effects *out)
{
    bool braking = brake_holds(scheduler);

    for (struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        if (host->state != MACHINE_LOST)
            update_given_up(scheduler, host, braking, out);
    log_brake(scheduler, out);
    scheduler_plan_detection(scheduler);
}

void scheduler_detect_failures(struct scheduler *scheduler, struct effects *out)
{
    struct host *next = scheduler->hosts;
    bool braking;

    HOST_FOREACH (host, &scheduler->index.silent)
        if (lost_lately(host) && silent_ms(scheduler, host) >= BRAKE_WINDOW_MS(scheduler->ttl_ms))
            host->long_lost = true;
    braking = brake_holds(scheduler); /* Checked once, before any state changes: machines that fall silent
                                         together get the same state. */
    for (; next != NULL && scheduler->marks.by_unit.count < PASS_MARKS_MAX; next = next->hh.next)
        if (next->state != MACHINE_LOST)
            update_state(scheduler, next, braking, out);
    scheduler->detector.next_ms = scheduler->now_ms;
    if (next != NULL) {
        scheduler->detector.due_ms = scheduler->now_ms;
        return;
    }
    scheduler->detector.next_ms += scheduler->index.by_id.count / HOSTS_IN_ONE_MS;
    log_brake(scheduler, out);
    scheduler_plan_detection(scheduler);
}

/* ---- probes ---- */

bool scheduler_wants_probe(const struct scheduler *scheduler, const char *machine_id)
{
    const struct host *host = scheduler->leads ? host_find(scheduler->hosts, machine_id) : NULL;
    uint64_t quiet_ms;

    if (host == NULL || host->state == MACHINE_LOST)
        return false;
    /* The end of a session means that fleetd has stopped. A restart takes less than a quarter of the ttl;
     * with the shortest ttl, that leaves time for one probe at least. */
    quiet_ms = host->session_id == 0 ? scheduler->ttl_ms / 4 : scheduler->ttl_ms / 2;
    /* An unjoined machine may answer as a member of another cluster. */
    return silent_ms(scheduler, host) >= quiet_ms && !scheduler_is_unjoined(scheduler, host);
}

/* Whether a machine whose fleetd was stopped on purpose may be up although it refuses connections: it has no
 * stand-in, or its stand-in may be restarting. Otherwise the machine was booted, and runs none of its units.
 */
static bool may_refuse(const struct scheduler *scheduler, const struct host *host, unsigned level)
{
    return level < FEATURE_LEVEL_STAND_IN || host->stand_in_ms == 0 ||
           scheduler->now_ms < host->stand_in_ms + STAND_IN_RESTART_MS;
}

void scheduler_probed(struct scheduler *scheduler, const char *machine_id, bool accepted, uint64_t now_ms)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, machine_id);
    struct host *host = scheduler->leads ? host_find(scheduler->hosts, machine_id) : NULL;
    const bool stopped = machine != NULL && machine->daemon_stopped;

    if (host == NULL)
        return;
    if (!accepted)
        host->refused_ms = now_ms;
    else if (stopped)
        host->stand_in_ms = now_ms;
    scheduler_watch_silence(scheduler, host);
    /* A refusal by a machine whose fleetd was not stopped on purpose does not count as an answer: the machine
     * may have just been booted, and run nothing. */
    if (host->state == MACHINE_LOST ||
        !(accepted || (stopped && may_refuse(scheduler, host, machine->level))))
        return;
    host->answers = true;
    host->answered_ms = now_ms;
    scheduler_watch_silence(scheduler, host);
}

bool scheduler_identified(struct scheduler *scheduler, const char *machine_id, const char *boot_id,
                          uint64_t now_ms)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, machine_id);

    if (machine != NULL && boot_id[0] != '\0' && machine->boot_id[0] != '\0' &&
        !streq(machine->boot_id, boot_id))
        return false;
    scheduler_probed(scheduler, machine_id, true, now_ms);
    return true;
}

/* ---- the registry ---- */

/* Whether the registry is to note that the host has unlisted copies (holders.h). */
static bool may_note_unlisted(const struct scheduler *scheduler, const struct host *host)
{
    return host->unlisted && registry_level(scheduler->registry) >= FEATURE_LEVEL_UNLISTED;
}

/* Only failovers ask for it. */
static bool may_note_shutdown(const struct scheduler *scheduler, const struct host *host)
{
    return registry_mirrors(scheduler->registry) != NULL &&
           registry_level(scheduler->registry) >= FEATURE_LEVEL_RETURNS &&
           scheduler_leaves_in_order(scheduler, host);
}

bool scheduler_lacks_verdict(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_machine *machine = scheduler_member(scheduler, host);

    return machine != NULL &&
           ((host->state == MACHINE_LOST && !machine->lost) ||
            (host->state == MACHINE_READY && (machine->lost || machine->daemon_stopped ||
                                              machine->shuts_down != may_note_shutdown(scheduler, host) ||
                                              machine->unlisted != may_note_unlisted(scheduler, host))));
}

static uint64_t next_proposal_ms(const struct host *host)
{
    return host->proposed == host->state ? host->proposed_ms + PROPOSAL_RETRY_MS : 0;
}

static void add_verdict(const struct scheduler *scheduler, const struct host *host,
                        Fleet__ChangeMachines *body)
{
    Fleet__MachineChange *change = PROPOSAL_ADD(body, changes, fleet__machine_change__init);

    change->machine_id = xstrdup(host->id);
    change->verdict =
        host->state == MACHINE_LOST ? FLEET__VERDICT__VERDICT_LOST : FLEET__VERDICT__VERDICT_BACK;
    change->shuts_down = may_note_shutdown(scheduler, host);
    change->unlisted = host->state == MACHINE_READY && may_note_unlisted(scheduler, host);
}

void scheduler_propose_lost(struct scheduler *scheduler, struct effects *out)
{
    Fleet__ChangeMachines body = FLEET__CHANGE_MACHINES__INIT;

    HOST_FOREACH (host, &scheduler->index.busy) {
        if (!scheduler_lacks_verdict(scheduler, host) || scheduler->now_ms < next_proposal_ms(host))
            continue;
        host->proposed = host->state;
        host->proposed_ms = scheduler->now_ms;
        add_verdict(scheduler, host, &body);
    }
    if (body.n_changes > 0)
        scheduler_charge_events(scheduler, scheduler_propose(scheduler, PROPOSAL_MACHINES, &body.base, out));
}

/* ---- time ---- */

/* When a host that has been silent for a full ttl changes its state, if it stays silent; UINT64_MAX: only
 * after other machines have called. Once it has passed, the time stays the same: scheduler_detector_late_ms()
 * finds a standstill of this host by it. */
static uint64_t silent_state_ends_ms(const struct scheduler *scheduler, const struct host *host)
{
    uint64_t when_ms = awaited_answer_ms(scheduler, host);

    if (is_given_up(scheduler, host) || (host->state != MACHINE_HUNG && still_answers(scheduler, host)))
        return 0;
    if (host->state == MACHINE_MISSING && host->give_up_ms == 0)
        return UINT64_MAX;
    if (host->state == MACHINE_MISSING && host->give_up_ms > when_ms)
        when_ms = host->give_up_ms;
    if (host->state == MACHINE_HUNG && answer_end_ms(scheduler, host) > when_ms)
        when_ms = answer_end_ms(scheduler, host);
    return when_ms;
}

/* When the host's state must be updated next if the host stays silent. */
static uint64_t state_ends_ms(const struct scheduler *scheduler, const struct host *host)
{
    uint64_t half_ms = host->heard_ms + scheduler->ttl_ms / 2, full_ms = host->heard_ms + scheduler->ttl_ms;
    uint64_t latest_ms = scheduler->now_ms + scheduler->ttl_ms / 2, silent_ends_ms;

    if (host->state == MACHINE_READY)
        return half_ms;
    if (host->state == MACHINE_LOST) /* When it stops to count for the brake. */
        return scheduler->brakes.mass_failure && lost_lately(host)
                   ? host->heard_ms + BRAKE_WINDOW_MS(scheduler->ttl_ms)
                   : UINT64_MAX;
    if (host->state == MACHINE_SUSPECTED && host->session_id != 0 && scheduler->now_ms < half_ms)
        return scheduler->now_ms; /* It was heard again, and is READY at once. */
    silent_ends_ms = silent_state_ends_ms(scheduler, host);
    if (silent_ends_ms == UINT64_MAX)
        return UINT64_MAX;
    if (silent_ends_ms < full_ms)
        silent_ends_ms = full_ms;
    /* A tick is needed every half ttl: without any input, the leader could not tell its own standstill from
     * the silence of others. */
    return silent_ends_ms < latest_ms ? silent_ends_ms : latest_ms;
}

uint64_t scheduler_detector_late_ms(const struct scheduler *scheduler, uint64_t now_ms)
{
    uint64_t first_ms = now_ms;

    for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        if (host->state != MACHINE_LOST && host->state != MACHINE_MISSING &&
            state_ends_ms(scheduler, host) < first_ms && !is_given_up(scheduler, host))
            first_ms = state_ends_ms(scheduler, host);
    if (first_ms < scheduler->detector.next_ms)
        first_ms = scheduler->detector.next_ms;
    return now_ms > first_ms ? now_ms - first_ms : 0;
}

uint64_t scheduler_detection_ms(const struct scheduler *scheduler)
{
    return later_ms(scheduler->detector.due_ms, scheduler->detector.next_ms);
}

void scheduler_watch_silence(struct scheduler *scheduler, const struct host *host)
{
    scheduler->detector.due_ms = earlier_ms(scheduler->detector.due_ms, state_ends_ms(scheduler, host));
}

void scheduler_plan_detection(struct scheduler *scheduler)
{
    scheduler->detector.due_ms = UINT64_MAX;
    for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        scheduler_watch_silence(scheduler, host);
}

uint64_t scheduler_detector_deadline_ms(const struct scheduler *scheduler)
{
    uint64_t deadline_ms = scheduler_detection_ms(scheduler);

    HOST_FOREACH (host, &scheduler->index.busy)
        if (scheduler_lacks_verdict(scheduler, host))
            deadline_ms = earlier_ms(deadline_ms, next_proposal_ms(host));
    return deadline_ms;
}

static uint64_t later(const struct scheduler *scheduler, uint64_t when_ms, uint64_t ms)
{
    return when_ms + ms < scheduler->now_ms ? when_ms + ms : scheduler->now_ms;
}

void scheduler_excuse_silence(struct scheduler *scheduler, uint64_t ms)
{
    for (struct host *host = scheduler->hosts; host != NULL; host = host->hh.next) {
        if (host->state == MACHINE_MISSING && host->give_up_ms > 0)
            host->give_up_ms += ms;
        else if (host->state != MACHINE_MISSING && host->state != MACHINE_LOST)
            host->heard_ms = later(scheduler, host->heard_ms, ms);
        if (host->answers)
            host->answered_ms = later(scheduler, host->answered_ms, ms);
        if (host->stand_in_ms != 0)
            host->stand_in_ms = later(scheduler, host->stand_in_ms, ms);
    }
}

void scheduler_excuse_waiting(struct scheduler *scheduler, uint64_t ms)
{
    for (struct host *host = scheduler->hosts; host != NULL; host = host->hh.next) {
        if (host->state == MACHINE_MISSING && host->give_up_ms > 0)
            host->give_up_ms += ms;
        else if (host->session_id == 0 && silent_ms(scheduler, host) < scheduler->ttl_ms)
            host->heard_ms = later(scheduler, host->heard_ms, ms);
    }
}
