/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/prepare/phase.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/containers/step.h"
#include "fleetd/agent/jobs/placeholder.h"
#include "fleetd/agent/ports/private_ports.h"
#include "fleetd/agent/ports/surge.h"
#include "fleetd/agent/prepare/attempt.h"
#include "fleetd/agent/prepare/steps.h"
#include "fleetd/agent/prepare/ties.h"
#include "fleetd/agent/prepare/tokens.h"

/* ---- revisions that are prepared ahead ---- */

static struct preparation *find_ahead(const struct agent *agent, const char *name)
{
    struct preparation *p;

    HASH_FIND_STR(agent->prepare.ahead, name, p);
    return p;
}

static bool has_revision(const struct preparation *p, const Fleet__ShareUnit *wanted)
{
    return p != NULL && streq(p->assignment->hash, wanted->hash);
}

/* Whether the assignment leaves a started unit the credentials that it has. A preparation ahead of a restart
 * has the newest values, so neither stands for the other. */
static bool keeps_values(const struct local_unit *unit, const Fleet__ShareUnit *wanted)
{
    return wanted->n_credentials > 0 && revision_has_hash(unit->written, wanted->hash) &&
           unit->record.launched && unit->record.asked >= wanted->restart;
}

static void drop_ahead(struct preparation *p)
{
    HASH_DEL(p->agent->prepare.ahead, p);
    p->is_ahead = false;
    p->request = 0;
    if (p->unit == NULL)
        preparation_free(p);
}

static void keep_without_request(struct preparation *p)
{
    if (p->request != 0)
        p->expires_ms = uv_now(p->agent->loop) + PREPARE_KEEP_MS;
    p->request = 0;
    agent_wake_prepare(p->agent);
}

void prepare_ahead(struct agent *agent, const Fleet__ShareUnit *wanted)
{
    const struct local_unit *unit = agent_find(agent, wanted->name);
    struct preparation *p = find_ahead(agent, wanted->name);

    if (p != NULL && !has_revision(p, wanted))
        drop_ahead(TAKE_PTR(p));
    if (p == NULL && unit != NULL && has_revision(unit->pending, wanted) &&
        !keeps_values(unit, unit->pending->assignment))
        p = unit->pending;
    if (p == NULL)
        p = preparation_new(agent, wanted);
    else if (p->unit == NULL)
        preparation_renew(p, wanted, true);
    else if (p->result == PREPARE_FAILED)
        preparation_renew(p, p->assignment, true);
    if (p == NULL)
        return;
    if (!p->is_ahead)
        HASH_ADD_KEYPTR(hh, agent->prepare.ahead, p->name, strlen(p->name), p);
    p->is_ahead = true;
    p->request = wanted->generation;
    prepare_mark_unreported(p);
}

void prepare_end_ahead(struct agent *agent, const char *name)
{
    struct preparation *p = find_ahead(agent, name);

    if (p != NULL && p->result == PREPARE_DONE)
        keep_without_request(p);
    else if (p != NULL)
        drop_ahead(p);
}

void prepare_note_complete(struct agent *agent)
{
    struct preparation *p, *next;

    HASH_ITER (hh, agent->prepare.ahead, p, next) {
        if (p->result == PREPARE_FAILED)
            drop_ahead(p);
        else
            keep_without_request(p);
    }
    if (agent->prepare.has_all_assignments)
        return;
    agent->prepare.has_all_assignments = agent->prepare.collect_due = agent->prepare.changed = true;
    if (helpers_have_leftovers(agent))
        agent->prepare.leftovers_due_ms = uv_now(agent->loop) + PREPARE_KEEP_MS;
    agent_wake(agent);
}

static void report_ahead(struct preparation *p)
{
    Fleet__PreparationReport report = FLEET__PREPARATION_REPORT__INIT;

    report.unit = p->name;
    report.request = p->request;
    report.state = p->result == PREPARE_DONE ? FLEET__PREPARATION_STATE__PREPARATION_DONE
                   : p->failure != NULL      ? FLEET__PREPARATION_STATE__PREPARATION_FAILED
                                             : FLEET__PREPARATION_STATE__PREPARATION_RUNNING;
    report.text = p->failure != NULL ? p->failure : p->progress != NULL ? p->progress : "";
    report.resolved = p->digest[0] != '\0' ? &p->resolved : NULL;
    if (p->unreported && p->request != 0 && p->agent->callbacks->on_preparation != NULL)
        p->agent->callbacks->on_preparation(&report, p->agent->data);
    p->unreported = false;
}

/* ---- assignments ---- */

void prepare_cancel(struct local_unit *unit)
{
    struct preparation *p = TAKE_PTR(unit->pending);

    if (p == NULL)
        return;
    agent_unit_mark_unreported(p->agent, unit);
    p->agent->prepare.changed = true;
    p->unit = NULL;
    if (p->request == 0 && p->is_ahead)
        drop_ahead(p);
    else if (!p->is_ahead)
        preparation_free(p);
}

/* Whether the unit has this revision, and the assignment starts nothing. */
static bool starts_nothing(const struct local_unit *unit, const Fleet__ShareUnit *wanted)
{
    if (unit == NULL || !revision_has_hash(unit->written, wanted->hash))
        return false;
    if (!assignment_launches(wanted))
        return true;
    if (unit->desired == AGENT_DESIRED_UNKNOWN)
        return unit->record.launched && unit->record.asked == wanted->generation;
    return unit->desired == AGENT_DESIRED_LAUNCHED && unit->generation == wanted->generation;
}

/* The assignment, but with the revision that the unit has. */
static Fleet__ShareUnit with_present_revision(const struct local_unit *unit, const Fleet__ShareUnit *wanted)
{
    Fleet__ShareUnit present = *wanted;

    present.hash = (char *)revision_hash(unit->written);
    present.text.len = 0;
    present.stop_ms = unit->dropin.stop_ms;
    present.legacy = unit->legacy;
    present.refuses_host_file = unit->loaded.refuses_host_file;
    present.job = unit->dropin.job > 0;
    return present;
}

/* What happens to the previous revision while the assignment waits. A stop does not wait. A unit under a
 * lease needs a desired state, to be started again under the next lease. */
static void tend_previous(struct local_unit *unit, const Fleet__ShareUnit *wanted, prepare_apply *apply)
{
    Fleet__ShareUnit present = with_present_revision(unit, wanted);
    struct agent *agent = unit->pending->agent;

    if (unit->written == NULL || placeholder_is(unit) || unit->desired == AGENT_DESIRED_ABSENT)
        return;
    if (!assignment_launches(wanted)) {
        if (wanted->stop == 0 || wanted->stop > unit->record.generation)
            apply(agent, &present);
    } else if (unit->desired == AGENT_DESIRED_UNKNOWN && unit->record.kept && !present.job) {
        /* A timer has started the present run, so there is no start to continue. */
        if (!unit->record.launched && unit->record.asked <= unit->record.generation)
            return;
        /* The last fleetd has written a newer revision, even if the leader wants yet another one. Its restart
         * belongs to a new generation: that of the running process has had its own. */
        if (unit->record.restart)
            return;
        present.generation = unit->record.asked;
        present.token = unit->dropin.token;
        present.restart = 0;
        apply(agent, &present);
    }
}

/* Finds or makes the preparation for the assignment. NULL: its unit file cannot be parsed. */
static struct preparation *take_preparation(struct agent *agent, struct local_unit *unit,
                                            const Fleet__ShareUnit *wanted)
{
    struct preparation *p = unit->pending, *ahead;

    if (has_revision(p, wanted)) {
        const bool is_new = p->assignment->generation != wanted->generation;

        if (is_new) {
            p->is_carried_out = !assignment_launches(wanted) && wanted->stop == wanted->generation &&
                                (p->is_carried_out || assignment_launches(p->assignment));
            p->batch = agent->batch;
        }
        preparation_renew(p, wanted, is_new);
        return p;
    }
    prepare_cancel(unit);
    ahead = find_ahead(agent, wanted->name);
    p = has_revision(ahead, wanted) && !keeps_values(unit, wanted) ? ahead : preparation_new(agent, wanted);
    if (p == NULL)
        return NULL;
    unit->pending = p;
    p->unit = unit;
    p->is_carried_out = false;
    p->batch = agent->batch;
    if (p == ahead)
        preparation_renew(p, wanted, true);
    return p;
}

static void hold(struct agent *agent, const Fleet__ShareUnit *wanted, prepare_apply *apply)
{
    struct local_unit *unit = agent_find(agent, wanted->name);
    const bool is_carried_out = starts_nothing(unit, wanted);
    struct preparation *p;

    if (unit == NULL)
        unit = agent_unit_new(agent, wanted->name);
    unit->named_batch = agent->batch;
    p = take_preparation(agent, unit, wanted);
    agent_templates_update_needs(agent, unit, false); /* The leader sends them only once. */
    if (p == NULL) {
        apply(agent, wanted);
    } else if (is_carried_out) { /* The steps only check that all is still there. */
        Fleet__ShareUnit present = *wanted;

        present.text.len = 0;
        p->is_carried_out = true;
        apply(agent, &present);
    } else {
        tend_previous(unit, wanted, apply);
    }
}

static bool holds_any(const struct agent *agent)
{
    for (const struct preparation *p = agent->prepare.all; p != NULL; p = p->next)
        if (p->unit != NULL && !p->is_carried_out)
            return true;
    return false;
}

/* While any assignment waits, others pass through the phase, too, because they may be tied to it. Those that
 * are not leave it in the same turn of the loop. */
void prepare_accept(struct agent *agent, const Fleet__ShareUnit *wanted, size_t count, prepare_apply *apply)
{
    _cleanup_(freep) bool *has_steps = xcalloc(count, sizeof *has_steps);
    /* These references keep the parsed texts until the units have them. */
    _cleanup_(freep) struct revision **stored = xcalloc(count, sizeof(struct revision *));
    bool may_be_tied;

    for (size_t i = 0; i < count; i++) {
        stored[i] = assignment_revision(agent, &wanted[i]);
        has_steps[i] = preparation_is_needed(&wanted[i], revision_file(stored[i]));
        if (has_steps[i])
            hold(agent, &wanted[i], apply);
    }
    may_be_tied = holds_any(agent);
    for (size_t i = 0; i < count; i++) {
        struct local_unit *unit = agent_find(agent, wanted[i].name);

        if (has_steps[i])
            continue;
        if (may_be_tied && !starts_nothing(unit, &wanted[i])) {
            hold(agent, &wanted[i], apply);
            continue;
        }
        if (unit != NULL)
            prepare_cancel(unit);
        apply(agent, &wanted[i]);
    }
    for (size_t i = 0; i < count; i++)
        revision_release(stored[i]);
}

static bool is_ready(const struct preparation *p)
{
    return p->unit != NULL && p->result == PREPARE_DONE && p->awaited == NULL;
}

/* The leader has not named the unit again. The assignment may be from an earlier session, and then no lease
 * may start it (lease/lease.c). */
static void release_assignment(struct preparation *p, prepare_apply *apply)
{
    Fleet__ShareUnit assignment = *p->assignment;
    struct local_unit *unit = p->unit;
    const uint64_t named_batch = unit->named_batch;

    assignment.text = (ProtobufCBinaryData){p->text != NULL ? strlen(p->text) : 0, (uint8_t *)p->text};
    if (!p->is_carried_out && unit->record.generation == assignment.generation &&
        !streq(unit->record.hash, assignment.hash)) /* Only its stop was carried out. */
        unit->record.generation--;
    apply(p->agent, &assignment);
    unit->named_batch = named_batch;
    p->request = 0;
    prepare_cancel(unit);
}

/* ---- the loop ---- */

static void on_timer(uv_timer_t *timer)
{
    agent_wake_prepare(timer->data);
}

/* Returns when something is due next. */
static uint64_t advance_all(struct agent *agent)
{
    const uint64_t now_ms = uv_now(agent->loop);
    uint64_t next_ms = UINT64_MAX, other_ms;
    struct preparation *p, *next;

    if (agent->prepare.leftovers_due_ms > now_ms)
        next_ms = agent->prepare.leftovers_due_ms;
    else if (agent->prepare.leftovers_due_ms != 0)
        helpers_stop_leftovers(agent);
    if (next_ms == UINT64_MAX)
        agent->prepare.leftovers_due_ms = 0;
    DL_FOREACH_SAFE (agent->prepare.all, p, next) {
        const bool is_unwanted = p->unit == NULL && p->request == 0;
        uint64_t due_ms;

        if (is_unwanted && now_ms >= p->expires_ms) {
            drop_ahead(p);
            continue;
        }
        due_ms = preparation_advance(p);
        if (is_unwanted && p->expires_ms < due_ms)
            due_ms = p->expires_ms;
        next_ms = due_ms < next_ms ? due_ms : next_ms;
        report_ahead(p);
    }
    other_ms = surges_advance(agent);
    next_ms = other_ms < next_ms ? other_ms : next_ms;
    other_ms = private_ports_advance(agent);
    next_ms = other_ms < next_ms ? other_ms : next_ms;
    other_ms = containers_advance(agent);
    return other_ms < next_ms ? other_ms : next_ms;
}

bool prepare_advance(struct agent *agent, prepare_apply *apply)
{
    const uint64_t now_ms = uv_now(agent->loop);
    struct preparation *p, *next;
    bool released = false;
    uint64_t next_ms;

    if (!agent->prepare.changed)
        return false;
    agent->prepare.changed = false;
    next_ms = advance_all(agent);
    if (next_ms == UINT64_MAX)
        uv_timer_stop(&agent->prepare.timer);
    else
        uv_timer_start(&agent->prepare.timer, on_timer, next_ms > now_ms ? next_ms - now_ms : 0, 0);
    prepare_review_ties(agent);
    DL_FOREACH_SAFE (agent->prepare.all, p, next) {
        if (!is_ready(p) || preparation_redo_outdated(p))
            continue;
        agent->batch += !released;
        released = true;
        release_assignment(p, apply);
    }
    return released;
}

void prepare_collect(struct agent *agent)
{
    const struct prepare_step *step;

    if (!agent->prepare.collect_due || agent->closing)
        return;
    agent->prepare.collect_due = false; /* Set again when the tokens become known. */
    if (!prepare_knows_tokens(agent))
        return;
    for (size_t i = 0; (step = prepare_step_at(i)) != NULL; i++) {
        _cleanup_(strlist_done) struct strlist used = {0};

        if (step->collect == NULL)
            continue;
        prepare_used_tokens(agent, step->name, &used);
        strlist_sort(&used);
        step->collect(agent, &used);
    }
}

/* ---- begin and end ---- */

void prepare_start(struct agent *agent)
{
    uv_timer_init(agent->loop, &agent->prepare.timer);
    agent->prepare.timer.data = agent;
    helpers_find_leftovers(agent);
    surges_adopt(agent);
}

int prepare_close(struct agent *agent)
{
    HASH_CLEAR(hh, agent->prepare.ahead);
    while (agent->prepare.all != NULL) {
        struct preparation *p = agent->prepare.all;

        if (p->unit != NULL)
            p->unit->pending = NULL;
        preparation_free(p);
    }
    surges_close(agent);
    containers_close(agent);
    private_ports_close(agent);
    uv_close((uv_handle_t *)&agent->prepare.timer, agent_handle_closed);
    return 1 + helpers_close(agent);
}
