/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/jobs/expiry.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/scheduler/timetable.h"
#include "raftstore/registry/events/events.h"
#include "raftstore/registry/replicas.h"

struct expiry {
    const struct registry *registry;
    struct timetable times; /* By the wall clock. */
    struct strlist changed; /* Units to look at again. */
    int64_t offset_ms;      /* The trusted wall clock, less the monotonic one. */
    uint64_t doubted_ms;    /* Since when the wall clock is far ahead of that; 0: it is not. */
};

/* ---- the clock ---- */

static uint64_t trusted_wall_ms(struct expiry *expiry, uint64_t wall_ms, uint64_t now_ms)
{
    const int64_t offset_ms = (int64_t)(wall_ms - now_ms);

    if (offset_ms <= expiry->offset_ms + (int64_t)EXPIRY_JUMP_MS ||
        (expiry->doubted_ms != 0 && now_ms - expiry->doubted_ms >= EXPIRY_DOUBT_MS)) {
        expiry->offset_ms = offset_ms;
        expiry->doubted_ms = 0;
    } else if (expiry->doubted_ms == 0) {
        expiry->doubted_ms = now_ms > 0 ? now_ms : 1;
    }
    return now_ms + (uint64_t)expiry->offset_ms;
}

/* When a unit was last changed or placed, by the clock of the leader of that time; 0: never. Other events do
 * not count: a leader with a wrong clock makes them without any request. */
static uint64_t last_known_wall_ms(const struct registry *registry)
{
    struct event_reader reader;
    const struct registry_event *event;

    event_reader_init(&reader, registry, UINT64_MAX);
    while ((event = event_reader_previous(&reader)) != NULL)
        if (event_kind_is_history(event->kind))
            return event->wall_ms;
    return 0;
}

/* ---- one unit ---- */

/* What is known of a unit, or of all replicas of a template together. */
struct facts {
    uint64_t first_start_ms; /* 0: none. */
    uint64_t finished_ms;    /* When the last run has ended for good; 0: not all have. */
    enum run_result finished;
    bool runs;
};

static struct facts facts_of_unit(const struct registry_unit *unit)
{
    const bool finished = unit->runs.finished != RUN_NONE;

    return (struct facts){
        .first_start_ms = unit->runs.first_start_wall_ms,
        .finished_ms = finished ? unit->runs.finished_wall_ms : 0,
        .finished = unit->runs.finished,
        .runs =
            unit->desired == UNIT_STATE_LAUNCHED && (unit->target[0] != '\0' || unit->requirements->global),
    };
}

static void add_facts(struct facts *sum, const struct facts *one, bool first)
{
    if (one->first_start_ms != 0 && (sum->first_start_ms == 0 || one->first_start_ms < sum->first_start_ms))
        sum->first_start_ms = one->first_start_ms;
    if (one->finished_ms == 0 || (!first && sum->finished_ms == 0))
        sum->finished_ms = 0;
    else if (one->finished_ms > sum->finished_ms)
        sum->finished_ms = one->finished_ms;
    if (sum->finished <= RUN_SUCCEEDED) /* One that has failed says most. */
        sum->finished = one->finished;
    sum->runs = sum->runs || one->runs;
}

static struct facts facts_of(const struct registry *registry, const struct registry_unit *unit)
{
    struct facts facts = {0};

    if (unit->replicas.number_count == 0)
        return facts_of_unit(unit);
    for (size_t i = 0; i < unit->replicas.number_count; i++) {
        _cleanup_(freep) char *name = registry_replica_name(unit->name, unit->replicas.numbers[i]);
        const struct registry_unit *replica = registry_unit(registry, name);

        if (replica != NULL) {
            const struct facts one = facts_of_unit(replica);

            add_facts(&facts, &one, i == 0);
        }
    }
    if (registry_replicas_missing(unit) > 0 && registry_is_growing(registry))
        facts.finished_ms = 0;
    return facts;
}

static bool may_go(const struct registry_unit *unit)
{
    return unit->requirements->job.expire_ms > 0 || unit->requirements->job.is_removed;
}

/* When the unit goes; UINT64_MAX: never. */
static uint64_t expires_at(const struct registry_unit *unit, const struct facts *facts)
{
    const uint64_t expire_ms = unit->requirements->job.expire_ms;

    return expire_ms > 0 && facts->first_start_ms > 0 ? facts->first_start_ms + expire_ms : UINT64_MAX;
}

static uint64_t removed_at(const struct registry_unit *unit, const struct facts *facts)
{
    const struct job_rules *job = &unit->requirements->job;

    return job->is_removed && facts->finished_ms > 0 ? facts->finished_ms + job->remove_after_ms : UINT64_MAX;
}

static uint64_t due_at(const struct registry *registry, const struct registry_unit *unit)
{
    const struct facts facts = facts_of(registry, unit);
    const uint64_t expires = expires_at(unit, &facts), removed = removed_at(unit, &facts);

    return expires < removed ? expires : removed;
}

/* The registry stores no other sign that a unit has expired, and fleetctl 2.6.0 reads it, too. */
#define EXPIRED_PREFIX "ExpireSec="

bool expiry_has_caused(const struct registry_event *event)
{
    return event->kind == EVENT_DESTROYED && event->user[0] == '\0' &&
           str_has_prefix(event->reason, EXPIRED_PREFIX);
}

static char *reason_of(const struct registry *registry, const struct registry_unit *unit)
{
    const struct job_rules *job = &unit->requirements->job;
    const struct facts facts = facts_of(registry, unit);
    const bool expires = expires_at(unit, &facts) <= removed_at(unit, &facts);
    _cleanup_(freep) char *time = duration_format(expires ? job->expire_ms : job->remove_after_ms);

    if (expires)
        return xasprintf(EXPIRED_PREFIX "%s has elapsed since its first start%s", time,
                         facts.runs ? "; it was still running and is stopped" : "");
    return xasprintf("RemoveAfterSec=%s has elapsed since its run ended (%s)", time,
                     run_result_to_string(facts.finished));
}

static void update_deadline(struct expiry *expiry, const char *name)
{
    const struct registry_unit *unit = registry_unit(expiry->registry, name);

    timetable_remove(&expiry->times, name);
    if (unit != NULL && may_go(unit) && registry_replica_template(expiry->registry, name) == NULL)
        timetable_add(&expiry->times, name, due_at(expiry->registry, unit));
}

/* ---- all units ---- */

struct expiry *expiry_new(const struct registry *registry)
{
    struct expiry *expiry = NEW0(struct expiry);

    expiry->registry = registry;
    return expiry;
}

static void clear(struct expiry *expiry)
{
    timetable_done(&expiry->times);
    strlist_done(&expiry->changed);
}

void expiry_free(struct expiry *expiry)
{
    if (expiry == NULL)
        return;
    clear(expiry);
    free(expiry);
}

static void update_all_deadlines(struct expiry *expiry)
{
    const struct registry_unit *unit;

    clear(expiry);
    REGISTRY_FOREACH (unit, expiry->registry, INDEX_EXPIRING, "")
        update_deadline(expiry, unit->name);
}

void expiry_begin(struct expiry *expiry, uint64_t wall_ms, uint64_t now_ms)
{
    const uint64_t known_ms = last_known_wall_ms(expiry->registry);

    expiry->offset_ms = (int64_t)((known_ms != 0 ? known_ms : wall_ms) - now_ms);
    expiry->doubted_ms = 0;
    update_all_deadlines(expiry);
}

void expiry_changed(struct expiry *expiry, const struct registry_changes *changes)
{
    if (changes->everything) {
        update_all_deadlines(expiry);
        return;
    }
    for (size_t i = 0; i < changes->units.count; i++) {
        const char *name = changes->units.items[i];
        const struct registry_unit *template = registry_replica_template(expiry->registry, name);

        /* Many replicas may change together, and their template need be looked at only once. */
        if (template != NULL && may_go(template) && !strlist_has(&expiry->changed, template->name))
            strlist_add(&expiry->changed, template->name);
        update_deadline(expiry, name);
    }
}

struct expired_unit *expiry_due(struct expiry *expiry, uint64_t wall_ms, uint64_t now_ms, size_t max,
                                size_t *ret_count)
{
    const uint64_t trusted_ms = trusted_wall_ms(expiry, wall_ms, now_ms);
    _cleanup_(strlist_done) struct strlist due = {0};
    struct expired_unit *units;

    for (size_t i = 0; i < expiry->changed.count; i++)
        update_deadline(expiry, expiry->changed.items[i]);
    strlist_done(&expiry->changed);
    timetable_list_due(&expiry->times, trusted_ms, max, &due);
    units = due.count > 0 ? xcalloc(due.count, sizeof *units) : NULL;
    for (size_t i = 0; i < due.count; i++) {
        const struct registry_unit *unit = registry_unit(expiry->registry, due.items[i]);

        units[i] = (struct expired_unit){.name = xstrdup(unit->name),
                                         .reason = reason_of(expiry->registry, unit),
                                         .generation = unit->generation};
    }
    *ret_count = due.count;
    return units;
}

void expired_units_free(struct expired_unit *units, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        free(units[i].name);
        free(units[i].reason);
    }
    free(units);
}
