/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/drains/failure_limit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/scheduler/drains/start_result.h"
#include "fleetd/scheduler/jobs/jobs.h"

/* How many units are checked along MachineOf, all in all. Groups are small. */
#define FOLLOWED_MAX 64u

/* Machines that a unit without an old copy avoids at a time. The cause may be the same on thousands. */
#define AVOIDED_MAX 8u

#define ARRIVAL_MS 60000u /* From a placement to the begin of the preparation, at most. */

/* From the unit's own options, or else from the cluster's settings. */
static struct failure_limit limit_of(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct requirements *r = unit->requirements;

    return (struct failure_limit){
        .burst = r->has_failure_limit
                     ? r->failure_burst
                     : (unsigned)registry_setting_number(scheduler->registry, SETTING_FAILURE_LIMIT_BURST),
        .own = r->has_failure_limit,
        .interval_ms = r->failure_interval_ms > 0
                           ? r->failure_interval_ms
                           : registry_setting_number(scheduler->registry, SETTING_FAILURE_LIMIT_INTERVAL),
    };
}

static struct failing_unit *find_unit(const struct scheduler *scheduler, const char *unit)
{
    return name_map_get(&scheduler->failures.units, unit);
}

static struct failing *find_record(const struct failing_unit *unit, const char *machine_id)
{
    struct failing *failing;

    DL_FOREACH (unit->machines, failing)
        if (streq(failing->machine_id, machine_id))
            return failing;
    return NULL;
}

static void forget_record(struct scheduler *scheduler, struct failing_unit *unit, struct failing *failing)
{
    scheduler_outdate(scheduler, name_map_name(unit));
    scheduler->failures.avoided_count -= failing->avoided;
    DL_DELETE(unit->machines, failing);
    free(failing->other);
    free(failing->peer);
    free(failing);
    if (unit->machines == NULL)
        name_map_remove(&scheduler->failures.units, unit);
}

static struct failing *get_record(struct scheduler *scheduler, const struct registry_unit *unit)
{
    struct failing_unit *known = NAME_MAP_ENSURE(&scheduler->failures.units, unit->name, struct failing_unit);
    struct failing *failing = find_record(known, unit->target);

    if (known->machines == NULL) {
        memcpy(known->hash, unit->content->hash, sizeof known->hash);
        known->desired = scheduler_is_job(unit) ? UNIT_STATE_LAUNCHED : unit->desired;
    }
    if (failing == NULL) {
        failing = NEW0(struct failing);
        snprintf(failing->machine_id, sizeof failing->machine_id, "%s", unit->target);
        DL_APPEND(known->machines, failing);
    }
    return failing;
}

/* How many of the latest failures are no older than the interval. */
static unsigned count_recent(const struct scheduler *scheduler, const struct failing *failing,
                             uint64_t interval_ms)
{
    unsigned n = 0;

    for (size_t i = 0; i < failing->count && i < FAILURES_MAX; i++)
        n += scheduler->now_ms - failing->times_ms[i] <= interval_ms;
    return n;
}

/* Keeps the record in its present state for at least 'ms' from now. */
static void prolong(struct scheduler *scheduler, struct failing *failing, uint64_t ms)
{
    if (scheduler->now_ms + ms > failing->until_ms)
        failing->until_ms = scheduler->now_ms + ms;
    scheduler->failures.due_ms = earlier_ms(scheduler->failures.due_ms, failing->until_ms);
}

char *scheduler_failing_text(const struct scheduler *scheduler, const struct failing *failing)
{
    const char *name = scheduler_hostname(scheduler, failing->machine_id),
               *key = failing->limit.own ? "its FailureLimitBurst" : "the cluster's failure_limit_burst";
    _cleanup_(freep) char *interval = duration_format(failing->limit.interval_ms);

    if (failing->other != NULL)
        return xstrdup(failing->other);
    if (failing->tries > 0)
        return xasprintf("has failed on %s (attempt %u of %u)", name, failing->tries, failing->limit.burst);
    if (failing->gave_up)
        return xasprintf("has failed on %s, and systemd does not restart it (%s=%u)", name, key,
                         failing->limit.burst);
    return failing->failures == 1 ? xasprintf("has failed on %s (%s=1)", name, key)
                                  : xasprintf("has failed %u times within %s on %s (%s=%u)",
                                              failing->failures, interval, name, key, failing->limit.burst);
}

/* Avoids the machine for the length of the interval, or for twice as long as the last time if that was not
 * long ago. */
static void avoid(struct scheduler *scheduler, const struct registry_unit *unit, struct failing *failing,
                  struct effects *out)
{
    uint64_t ms =
        2 * failing->avoid_ms < FAILURE_INTERVAL_MAX_MS ? 2 * failing->avoid_ms : FAILURE_INTERVAL_MAX_MS;
    _cleanup_(freep) char *why = scheduler_failing_text(scheduler, failing);

    failing->judge_ms = 0;
    failing->avoided = true;
    failing->avoid_ms = ms > failing->limit.interval_ms ? ms : failing->limit.interval_ms;
    prolong(scheduler, failing, failing->avoid_ms);
    scheduler->failures.avoided_count++;
    scheduler_replan(scheduler);
    scheduler_mark(scheduler, unit->name);
    effects_add_log(out, NEWS_UNIT_FAILS, LOG_WARNING, failing->machine_id, unit->name, why,
                    "%s %s: moving it to another machine if one fits", unit->name, why);
}

/* ---- counting ---- */

static void count_failure(struct scheduler *scheduler, const struct registry_unit *unit,
                          const struct scheduler_report *report, struct effects *out)
{
    const struct failure_limit limit = limit_of(scheduler, unit);
    struct failing *failing;

    if (limit.burst == 0 || unit->requirements->global || scheduler_is_job(unit) ||
        registry_binding(scheduler->registry, unit) != NULL)
        return;
    failing = get_record(scheduler, unit);
    failing->times_ms[failing->count++ % FAILURES_MAX] = scheduler->now_ms;
    prolong(scheduler, failing, limit.interval_ms);
    if (failing->avoided)
        return;
    failing->limit = limit;
    failing->failures = count_recent(scheduler, failing, limit.interval_ms);
    failing->gave_up = false;
    if (failing->failures >= limit.burst) {
        avoid(scheduler, unit, failing, out);
        return;
    }
    failing->judge_ms = 0;
    if (copy_has_failed(report)) {
        failing->judge_ms = scheduler->now_ms + FAILED_FOR_GOOD_MS;
        prolong(scheduler, failing, FAILED_FOR_GOOD_MS);
        scheduler->failures.due_ms = earlier_ms(scheduler->failures.due_ms, failing->judge_ms);
    }
}

/* Takes over 'other'. */
static void avoid_for_reason(struct scheduler *scheduler, const struct registry_unit *unit, char *other,
                             struct effects *out)
{
    struct failing *failing = get_record(scheduler, unit);

    failing->limit = limit_of(scheduler, unit);
    failing->limit.burst = scheduler_tries(scheduler, unit);
    failing->tries = unit->runs.failures;
    free(failing->other);
    failing->other = other;
    if (!failing->avoided)
        avoid(scheduler, unit, failing, out);
}

void scheduler_avoid_after_run(struct scheduler *scheduler, const struct registry_unit *unit,
                               struct effects *out)
{
    avoid_for_reason(scheduler, unit, NULL, out);
}

void scheduler_avoid_unable(struct scheduler *scheduler, const struct registry_unit *unit, const char *what,
                            const char *why, struct effects *out)
{
    avoid_for_reason(scheduler, unit,
                     xasprintf("%s on %s: %s", what, scheduler_hostname(scheduler, unit->target), why), out);
}

/* A service that has run for longer than its peer's first preparation can take is not moved for that peer.
 * Nor is one that would have to stop first, if the peer is only a job. */
static bool is_established(const struct scheduler *scheduler, const struct registry_unit *unit,
                           const struct registry_unit *peer)
{
    const bool stops_first =
        scheduler_needs_lease(unit) || requirements_glob_any(&unit->requirements->conflicts, unit->name);

    if (!str_has_suffix(unit->name, ".service") ||
        !copy_serves(scheduler_report(scheduler, unit->target, unit->name)))
        return false;
    if (stops_first && (peer->requirements->job.ends || scheduler_is_job(peer)))
        return true;
    return scheduler_wall_ms(scheduler) >
           unit->placed_wall_ms + ARRIVAL_MS + prepare_timeout_ms(&peer->requirements->prepare);
}

void scheduler_avoid_with_peer(struct scheduler *scheduler, const struct registry_unit *unit,
                               const char *peer, struct effects *out)
{
    struct failing *failing;

    if (scheduler_avoids(scheduler, unit, unit->target) != NULL ||
        is_established(scheduler, unit, registry_unit(scheduler->registry, peer)))
        return;
    failing = get_record(scheduler, unit);
    free(failing->peer);
    failing->peer = xstrdup(peer);
    avoid_for_reason(scheduler, unit,
                     xasprintf("is co-located with %s, which could not run on %s", peer,
                               scheduler_hostname(scheduler, unit->target)),
                     out);
}

/* The machine has loaded a unit that is not to be launched, or has started one that may end. */
static bool is_done_with(const struct scheduler_report *report, const struct registry_unit *unit)
{
    return (unit->desired == UNIT_STATE_LOADED || unit->requirements->job.ends) &&
           copy_has_reached(report, unit->generation) && copy_result(report) == JOB_RESULT_DONE;
}

void scheduler_forget_unable(struct scheduler *scheduler, const char *name)
{
    struct failing_unit *known = find_unit(scheduler, name);
    const struct registry_unit *unit = known != NULL ? registry_unit(scheduler->registry, name) : NULL;
    struct failing *failing = unit != NULL ? find_record(known, unit->target) : NULL;
    const struct scheduler_report *report =
        failing != NULL ? scheduler_report(scheduler, unit->target, name) : NULL;

    if (copy_serves(report) && failing->peer != NULL)
        scheduler_want_review(scheduler); /* It may be established now. */
    if (report == NULL || failing->other == NULL || failing->peer != NULL || scheduler_is_job(unit) ||
        (unit->is_arriving && !registry_in_handover(unit)) ||
        scheduler_lacks_port_or_url(scheduler, host_find(scheduler->hosts, unit->target), unit) ||
        (copy_outcome(report, unit) != OUTCOME_ACTIVE && !is_done_with(report, unit)))
        return;
    scheduler_want_review(scheduler); /* Of its peers. */
    forget_record(scheduler, known, failing);
    scheduler_forget_plan(scheduler);
}

void scheduler_count_failure(struct scheduler *scheduler, const struct host *host,
                             const struct registry_unit *unit, struct effects *out)
{
    const struct scheduler_report *report = host_report(host, unit->name);

    if (unit->desired == UNIT_STATE_LAUNCHED && streq(unit->target, host->id) &&
        copy_has_reached(report, unit->generation))
        count_failure(scheduler, unit, report, out);
}

/* ---- questions ---- */

bool scheduler_cannot_prepare(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_report *report =
        unit->requirements->prepare.needed ? scheduler_report(scheduler, unit->target, unit->name) : NULL;

    return copy_has_reached(report, unit->generation) && copy_result(report) == JOB_RESULT_ERROR &&
           copy_is_down(report) && !streq(report->hash, unit->content->hash) && !scheduler_is_job(unit);
}

bool scheduler_may_restart(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct failing_unit *known = find_unit(scheduler, unit->name);
    const struct failing *failing = known != NULL ? find_record(known, unit->target) : NULL;

    return failing != NULL && failing->judge_ms > 0;
}

const struct failing *scheduler_failures(const struct scheduler *scheduler, const char *unit)
{
    const struct failing_unit *known = find_unit(scheduler, unit);

    return known != NULL ? known->machines : NULL;
}

const struct failing *scheduler_avoids(const struct scheduler *scheduler, const struct registry_unit *unit,
                                       const char *machine_id)
{
    const struct failing_unit *known =
        scheduler->failures.avoided_count > 0 ? find_unit(scheduler, unit->name) : NULL;
    const struct failing *failing = known != NULL ? find_record(known, machine_id) : NULL;

    return failing != NULL && failing->avoided ? failing : NULL;
}

bool scheduler_may_avoid_target(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    unsigned avoided = 0;

    if (scheduler_avoids(scheduler, unit, unit->target) != NULL || unit->requirements->has_machine_id ||
        registry_binding(scheduler->registry, unit) != NULL)
        return false;
    for (const struct failing *failing = scheduler_failures(scheduler, unit->name); failing != NULL;
         failing = failing->next)
        avoided += failing->avoided;
    return avoided < AVOIDED_MAX;
}

char *scheduler_avoided_text(const struct scheduler *scheduler, const struct registry_unit *unit,
                             const char *machine_id)
{
    const struct failing *failing = scheduler_avoids(scheduler, unit, machine_id);

    return failing != NULL ? scheduler_failing_text(scheduler, failing) : NULL;
}

/* Searches along MachineOf, and from a timer to its service. Circles are refused at submit; the search would
 * end in one, too, by 'left'. */
static const struct failing *fails_above(const struct scheduler *scheduler, const struct registry_unit *unit,
                                         unsigned *left)
{
    const struct failing *failing = scheduler_avoids(scheduler, unit, unit->target);
    const struct strlist *peers = &unit->requirements->machine_of;
    const struct registry_unit *service = scheduler_service_of(scheduler, unit);

    if (failing == NULL && service != NULL && *left > 0) {
        (*left)--;
        failing = fails_above(scheduler, service, left);
    }
    for (size_t i = 0; failing == NULL && *left > 0 && i < peers->count; i++) {
        const struct registry_unit *peer = registry_unit(scheduler->registry, peers->items[i]);

        (*left)--;
        if (peer != NULL && streq(peer->target, unit->target))
            failing = fails_above(scheduler, peer, left);
    }
    return failing;
}

bool scheduler_leaves_failing(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    unsigned left = FOLLOWED_MAX;

    return scheduler->failures.avoided_count > 0 && !unit->requirements->global &&
           registry_binding(scheduler->registry, unit) == NULL && fails_above(scheduler, unit, &left) != NULL;
}

void scheduler_find_failures(struct scheduler *scheduler, const struct host *host, struct effects *out)
{
    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->unit);

        if (unit != NULL && copy_has_failed(&entry->report) &&
            scheduler_avoids(scheduler, unit, host->id) == NULL)
            scheduler_count_failure(scheduler, host, unit, out);
    }
}

/* ---- reviewing ---- */

/* Whether the unit was stopped, changed or destroyed since: its failures say nothing about what is wanted
 * now. */
static bool is_outdated(const struct scheduler *scheduler, const struct failing_unit *failing)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name_map_name(failing));

    return unit == NULL || unit->desired != failing->desired || !streq(unit->content->hash, failing->hash);
}

/* Whether the unit is placed on the machine and lies failed there, or cannot be started. */
static bool lies_failed(const struct scheduler *scheduler, const struct registry_unit *unit,
                        const struct failing *failing)
{
    const struct scheduler_report *report = scheduler_report(scheduler, failing->machine_id, unit->name);

    return streq(unit->target, failing->machine_id) && report != NULL &&
           (copy_has_failed(report) || scheduler_cannot_start(scheduler, unit) ||
            scheduler_cannot_prepare(scheduler, unit));
}

/* The unit was reported as failed a while ago. If it still is, systemd does not restart it. */
static void check_given_up(struct scheduler *scheduler, const struct registry_unit *unit,
                           struct failing *failing, struct effects *out)
{
    failing->judge_ms = 0;
    failing->gave_up = lies_failed(scheduler, unit, failing) && !scheduler_is_being_changed(scheduler, unit);
    scheduler_mark(scheduler, unit->name);
    if (failing->gave_up)
        avoid(scheduler, unit, failing, out);
}

static bool is_unable_anywhere(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    for (const struct failing *failing = scheduler_failures(scheduler, unit->name); failing != NULL;
         failing = failing->next)
        if (failing->avoided && failing->other != NULL)
            return true;
    return false;
}

/* The time of the record's present state is over. Returns true if the record is to be forgotten, and
 * otherwise puts it into its next state. */
static bool end_period(struct scheduler *scheduler, const struct registry_unit *unit, struct failing *failing)
{
    /* A unit that tries one machine after the other may need longer for a round than a record lasts. Its
     * pauses must still grow. */
    if (!failing->avoided && failing->other != NULL && is_unable_anywhere(scheduler, unit)) {
        prolong(scheduler, failing, failing->avoid_ms);
        return false;
    }
    if (!failing->avoided)
        return true;
    if (failing->peer != NULL || lies_failed(scheduler, unit, failing)) {
        prolong(scheduler, failing, failing->limit.interval_ms);
        return false;
    }
    failing->avoided = false;
    scheduler->failures.avoided_count--;
    scheduler_outdate(scheduler, unit->name);
    scheduler_mark(scheduler, unit->name);
    prolong(scheduler, failing, failing->avoid_ms);
    return false;
}

static bool parts_from_peer(const struct scheduler *scheduler, const struct registry_unit *unit,
                            const struct failing *failing)
{
    const struct registry_unit *peer =
        failing->peer != NULL ? registry_unit(scheduler->registry, failing->peer) : NULL;

    return failing->peer != NULL &&
           (peer == NULL || scheduler_avoids(scheduler, peer, failing->machine_id) == NULL ||
            is_established(scheduler, unit, peer));
}

static void review_unit(struct scheduler *scheduler, struct failing_unit *known, struct effects *out)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name_map_name(known));
    struct failing *failing, *next;
    bool outdated = is_outdated(scheduler, known);

    DL_FOREACH_SAFE (known->machines, failing, next) {
        if (!outdated && failing->judge_ms > 0 && scheduler->now_ms >= failing->judge_ms)
            check_given_up(scheduler, unit, failing, out);
        if (outdated || parts_from_peer(scheduler, unit, failing) ||
            (scheduler->now_ms >= failing->until_ms && end_period(scheduler, unit, failing))) {
            forget_record(scheduler, known, failing); /* The last record frees the unit's entry, too. */
            continue;
        }
        scheduler->failures.due_ms = earlier_ms(scheduler->failures.due_ms, failing->until_ms);
        if (failing->judge_ms > 0 && failing->judge_ms < scheduler->failures.due_ms)
            scheduler->failures.due_ms = failing->judge_ms;
    }
}

void scheduler_review_failures(struct scheduler *scheduler, struct effects *out)
{
    size_t avoided = scheduler->failures.avoided_count;

    if (scheduler->now_ms < scheduler->failures.due_ms)
        return;
    scheduler->failures.due_ms = UINT64_MAX;
    NAME_MAP_FOREACH (struct failing_unit, unit, &scheduler->failures.units)
        review_unit(scheduler, unit, out);
    NAME_MAP_FOREACH (struct failing_unit, unit, &scheduler->failures.units)
        review_unit(scheduler, unit, out); /* A peer may have come later in the first pass. */
    if (scheduler->failures.avoided_count >= avoided)
        return;
    scheduler_replan(scheduler);
}

void scheduler_want_review(struct scheduler *scheduler)
{
    scheduler->failures.due_ms = 0;
}

uint64_t scheduler_failures_deadline_ms(const struct scheduler *scheduler)
{
    return scheduler->failures.due_ms;
}

void scheduler_forget_unlimited(struct scheduler *scheduler)
{
    NAME_MAP_FOREACH (struct failing_unit, unit, &scheduler->failures.units) {
        const struct registry_unit *known = registry_unit(scheduler->registry, name_map_name(unit));
        struct failing *failing, *next;

        if (known != NULL && limit_of(scheduler, known).burst > 0)
            continue;
        DL_FOREACH_SAFE (unit->machines, failing, next)
            forget_record(scheduler, unit, failing);
    }
}

void scheduler_forget_failures(struct scheduler *scheduler)
{
    for (struct failing_unit *unit; (unit = name_map_first(&scheduler->failures.units)) != NULL;)
        forget_record(scheduler, unit, unit->machines);
}
