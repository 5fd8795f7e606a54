/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/rollouts.h"

#include <stdlib.h>
#include <string.h>
#include <syslog.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/scheduler/checks/checks.h"
#include "fleetd/scheduler/credentials.h"
#include "fleetd/scheduler/discovery/served_ports.h"
#include "fleetd/scheduler/drains/budget.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/drains/kept_copy.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/restore_points/progress.h"
#include "fleetd/scheduler/rollouts/agenda.h"
#include "fleetd/scheduler/rollouts/deadline.h"
#include "fleetd/scheduler/rollouts/instance_watch.h"
#include "fleetd/scheduler/rollouts/instances.h"
#include "fleetd/scheduler/rollouts/needs_gate.h"
#include "fleetd/scheduler/rollouts/port_pause.h"
#include "fleetd/scheduler/rollouts/prepare_gate.h"
#include "fleetd/scheduler/rollouts/release_rest.h"
#include "fleetd/scheduler/rollouts/rollback_group.h"
#include "fleetd/scheduler/rollouts/room.h"
#include "fleetd/scheduler/rollouts/state.h"
#include "fleetd/scheduler/rollouts/tied_updates.h"
#include "fleetd/scheduler/rollouts/urls_before.h"
#include "fleetd/scheduler/urls/verdict.h"
#include "protocol/limits.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/releases/advice.h"
#include "raftstore/registry/replicas.h"

/* The estimated size that one ChangeRollouts command may have before the steps of another rollout are left to
 * the next one. The steps of one rollout need less than the rest. */
#define STEPS_BYTES (COMMAND_MAX / 2)
#define STEP_BYTES  32 /* Of a step, besides its texts. */
#define MISSED_MAX  5  /* Machines or causes that a reason names. */

/* ---- what is remembered ---- */

static void read_policy(const struct registry *registry, struct rollout_view *view,
                        const struct registry_content *content)
{
    _cleanup_(requirements_freep) struct requirements *requirements =
        registry_content_requirements(content, NULL);

    view->policy = requirements->update;
    view->policy.start_first =
        view->policy.start_first && !registry_is_sticky(registry, requirements) && requirements->stop_ms == 0;
    view->prepare_ms = requirements->prepare.needed ? prepare_timeout_ms(&requirements->prepare) : 0;
}

static void remove_view(struct scheduler *scheduler, struct rollout_view *view)
{
    while (view->watches != NULL)
        instance_watch_remove(scheduler, view->watches);
    timetable_remove(&scheduler->rollouts->agenda, view->unit);
    name_set_remove(&scheduler->rollouts->asking, view->unit);
    free(view->waits_for);
    name_map_remove(&scheduler->rollouts->views, view);
}

static struct rollout_view *get_view(struct scheduler *scheduler, const struct registry_unit *unit,
                                     const struct registry_revision *rollout)
{
    struct rollout_view *view = NAME_MAP_ENSURE(&scheduler->rollouts->views, unit->name, struct rollout_view);

    if (view->unit != NULL && view->revision == rollout->number && view->since == rollout->since)
        return view;
    timetable_remove(&scheduler->rollouts->agenda, unit->name);
    free(view->waits_for);
    *view = (struct rollout_view){
        .unit = name_map_name(view),
        .revision = rollout->number,
        .since = rollout->since,
        .watches = view->watches,
        .all_stale = true,
        .best = rollout->good,
        .changed_ms = scheduler->now_ms,
        .before_ms = rollout->stalled_ms,
        .waits_for = xstrdup(""),
    };
    read_policy(scheduler->registry, view, rollout->content);
    return view;
}

void scheduler_init_rollouts(struct scheduler *scheduler)
{
    scheduler->rollouts = NEW0(struct rollouts);
}

void scheduler_forget_rollouts(struct scheduler *scheduler)
{
    NAME_MAP_FOREACH (struct instance_watch, watch, &scheduler->rollouts->watches) {
        free(watch->why);
        free((char *)watch->reviewed.name);
    }
    name_map_done(&scheduler->rollouts->watches, NULL);
    NAME_MAP_FOREACH (struct rollout_view, view, &scheduler->rollouts->views)
        free(view->waits_for);
    name_map_done(&scheduler->rollouts->views, NULL);
    timetable_done(&scheduler->rollouts->agenda);
    name_set_done(&scheduler->rollouts->linked);
    name_set_done(&scheduler->rollouts->postponed);
    name_set_done(&scheduler->rollouts->unstepped);
    name_set_done(&scheduler->rollouts->unplaced);
    name_set_done(&scheduler->rollouts->placing);
    name_set_done(&scheduler->rollouts->asking);
    free(scheduler->rollouts);
}

/* ---- steps ---- */

/* A command that is being built. */
struct steps {
    Fleet__ChangeRollouts body;
    size_t bytes; /* Its estimated size. */
    struct effects *out;
};

static void note_numbers(struct review *r)
{
    struct rollout_view *view = r->view;
    size_t updated = 0, good = 0;
    bool changed;

    for (size_t i = 0; i < r->count; i++) {
        updated += !r->instances[i].outdated;
        good += !r->instances[i].outdated && r->instances[i].state == INSTANCE_GOOD;
    }
    changed = view->counted && (view->count != r->count || view->updated != updated);
    if (changed || good > view->best) {
        view->changed_ms = r->scheduler->now_ms;
        view->before_ms = 0;
        view->best = good;
    }
    if (!view->counted || changed || view->good != good)
        scheduler_mark(r->scheduler, r->unit->name); /* Somebody may wait for news of the rollout. */
    view->counted = true;
    view->count = r->count;
    view->updated = updated;
    view->good = good;
}

static Fleet__RolloutChange *add_step_of(const struct registry_unit *unit,
                                         const struct registry_revision *rollout, struct steps *steps,
                                         Fleet__RolloutStep step, const char *reason)
{
    Fleet__RolloutChange *change = PROPOSAL_ADD(&steps->body, changes, fleet__rollout_change__init);

    change->unit = xstrdup(unit->name);
    change->revision = rollout->number;
    change->step = step;
    change->reason = xstrdup(reason);
    steps->bytes += STEP_BYTES + strlen(unit->name) + strlen(reason);
    return change;
}

static Fleet__RolloutChange *add_step(const struct review *r, struct steps *steps, Fleet__RolloutStep step,
                                      const char *reason)
{
    return add_step_of(r->unit, r->rollout, steps, step, reason);
}

/* For a global unit, 'name' is a machine. */
static void add_instance(const struct review *r, Fleet__RolloutChange *step, const char *name,
                         struct steps *steps)
{
    const struct registry_unit *unit = registry_unit(r->scheduler->registry, name);

    steps->bytes +=
        served_ports_add_closed(r->scheduler, unit ?: r->unit, unit != NULL ? unit->target : name, step);
    PROPOSAL_APPEND(step, instances) = xstrdup(name);
    steps->bytes += strlen(name) + 3;
}

/* Whether the instance can run elsewhere with the new content before it stops. Not if the content is the same
 * to systemd: then nothing is restarted. Not if other units come with it (MachineOf=): they would have to
 * stop before it runs there. */
static bool starts_first(const struct review *r, const struct rollout_instance *instance)
{
    const struct registry_unit *unit = registry_unit(r->scheduler->registry, instance->target);

    if (r->unit->requirements->global || unit->desired != UNIT_STATE_LAUNCHED || scheduler_needs_lease(unit))
        return false;
    /* It is not up on its new machine. Whatever the new content says, the old copy runs until another one is
     * up. */
    if (scheduler_is_handed_over(r->scheduler, unit) || scheduler_keeps_old_revision(unit))
        return true;
    if (!r->view->policy.start_first || !instance_runs(r->scheduler, unit) ||
        plan_follower(scheduler_plan(r->scheduler), unit->name, 0) != NULL)
        return false;
    return r->rollout->restart > 0 ||
           scheduler_revision_restarts(r->scheduler, r->scheduler->registry, unit, r->rollout->content->text,
                                       r->rollout->content->text_size);
}

/* Names the instance's kept copy. The step has one for each instance or none, so a new step begins if that
 * changes. 'change' is the step so far, or NULL. */
static Fleet__RolloutChange *add_start_first(const struct review *r, const struct registry_unit *unit,
                                             Fleet__RolloutChange *change, struct steps *steps)
{
    Fleet__KeptCopy *kept = scheduler_name_kept_copy(r->scheduler, unit, true);

    if (change == NULL || (change->n_kept > 0) != (kept != NULL))
        change = add_step(r, steps, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_UPDATE, "");
    change->start_first = true;
    add_instance(r, change, unit->name, steps);
    if (kept != NULL) {
        PROPOSAL_APPEND(change, kept) = kept;
        steps->bytes += fleet__kept_copy__get_packed_size(kept) + 3;
    }
    return change;
}

static void add_updates(const struct review *r, const struct rollout_step *step, struct steps *steps)
{
    Fleet__RolloutChange *in_place = NULL, *start_first = NULL;

    for (size_t i = 0; i < step->update_count; i++) {
        const struct rollout_instance *instance = &r->instances[step->update[i]];
        const struct registry_unit *unit = registry_unit(r->scheduler->registry, instance->target);

        if (starts_first(r, instance)) {
            start_first = add_start_first(r, unit, start_first, steps);
            continue;
        }
        if (in_place == NULL)
            in_place = add_step(r, steps, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_UPDATE, "");
        add_instance(r, in_place, instance->target, steps);
    }
}

/* Updates the units that come with those of the step (MachineOf=), so that their machine changes all of them
 * at once: systemd restarts no socket while its old service runs. */
static void add_followers(const struct review *r, const struct rollout_step *step, struct steps *steps)
{
    for (size_t i = 0; i < step->update_count && !r->unit->requirements->global; i++) {
        const struct registry_unit *unit = registry_unit(r->scheduler->registry,
                                                         r->instances[step->update[i]].target),
                                   *follower, *root;
        const struct registry_revision *rollout;
        size_t next = 0;

        while ((follower = scheduler_tied_follower(r->scheduler, unit, &next, &root, &rollout)) != NULL) {
            add_instance(r, add_step_of(root, rollout, steps, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_UPDATE, ""),
                         follower->name, steps);
        }
    }
}

static void __attribute__((format(printf, 4, 5)))
add_news(const struct review *r, int priority, const char *reason, const char *format, ...)
{
    _cleanup_(freep) char *text = NULL;
    va_list ap;

    va_start(ap, format);
    text = xvasprintf(format, ap);
    va_end(ap);
    effects_add_log(&r->scheduler->proposals[PROPOSAL_ROLLOUTS].log, NEWS_ROLLOUT, priority, "",
                    r->unit->name, reason, "%s: revision %u %s%s%s", r->unit->name, r->rollout->number, text,
                    reason[0] != '\0' ? ": " : "", reason);
}

/* Names the instances that have failed with the new content. */
static void add_failed(const struct review *r, Fleet__RolloutChange *step)
{
    if (registry_level(r->scheduler->registry) < FEATURE_LEVEL_NOTES)
        return;
    for (size_t i = 0; i < r->count && step->n_failed < ROLLOUT_FAILED_MAX; i++)
        if (!r->instances[i].outdated && r->instances[i].state == INSTANCE_FAILED)
            PROPOSAL_APPEND(step, failed) = xstrdup(r->instances[i].target);
}

static Fleet__RolloutChange *add_pause(const struct review *r, struct steps *steps, const char *reason)
{
    Fleet__RolloutChange *step = add_step(r, steps, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE, reason);

    add_failed(r, step);
    add_news(r, LOG_WARNING, reason, "is paused");
    return step;
}

/* Pauses a rollout that cannot go on. The time without progress tells that from a planned pause. */
static void pause_rollout(const struct review *r, struct steps *steps, const char *reason)
{
    Fleet__RolloutChange *step = add_pause(r, steps, reason);

    if (registry_level(r->scheduler->registry) >= FEATURE_LEVEL_NOTES)
        step->stalled_ms = 1 + r->view->before_ms + r->scheduler->now_ms - r->view->changed_ms;
    step->for_ports = rollout_fails_by_ports(r);
}

/* Whether the rollout restarts the instances with the content that was healthy last: an older one would not
 * help. */
static bool restarts_healthy(const struct review *r)
{
    const struct registry_revision *healthy = registry_last_healthy(r->unit);

    return r->rollout->restart > 0 && healthy != NULL && healthy->content == r->rollout->content;
}

/* Appends the lost machines that get a global unit's content when they are back. The caller owns the text. */
static char *with_missed(const struct review *r, const char *reason)
{
    struct strbuf text = {0};
    size_t count = 0;

    strbuf_add(&text, reason);
    for (const struct host *host = r->scheduler->hosts; host != NULL; host = host->hh.next) {
        if (!r->unit->requirements->global || host->state != MACHINE_LOST || host->removed ||
            registry_machine(r->scheduler->registry, host->id) == NULL || count++ >= MISSED_MAX)
            continue;
        strbuf_add(&text, count > 1 ? ", " : reason[0] != '\0' ? "; " : "");
        strbuf_addf(&text, "%s%s", count > 1 ? "" : "lost machines, to be updated when they are back: ",
                    scheduler_hostname(r->scheduler, host->id));
    }
    if (count > MISSED_MAX)
        strbuf_addf(&text, " and %zu more", count - MISSED_MAX);
    return strbuf_take(&text);
}

struct rollback_context {
    const struct scheduler *scheduler;
    const Fleet__ChangeRollouts *command;
};

/* Checks the rollback of the group together with the other rollbacks of the command. */
static int check_rollbacks(void *data, const struct rollback_group *group, struct err *err)
{
    const struct rollback_context *context = data;
    _cleanup_(changes_done) struct unit_changes changes = {0};

    changes_init(&changes, WAY_AUTOMATIC, context->scheduler->registry, context->scheduler,
                 group->names.count + context->command->n_changes);
    changes_add_rollbacks(&changes, context->command);
    for (size_t i = 0; i < group->names.count; i++)
        changes_add_rollback(&changes, group->names.items[i], 0);
    return changes_check(&changes, err);
}

/* Why a failed rollout pauses instead of going back; NULL: it goes back. The caller owns the text. */
static char *rollback_obstacle(const struct review *r, struct rollback_group *group,
                               const struct steps *steps)
{
    struct rollback_context context = {r->scheduler, &steps->body};
    struct err err = {0};

    if (registry_revision_before(r->unit) == NULL)
        return xstrdup("cannot roll back: no earlier revision was healthy");
    if (restarts_healthy(r))
        return xstrdup("not rolling back: this is a restart of a revision that was healthy");
    for (const struct instance_watch *watch = r->view->watches; watch != NULL; watch = watch->next)
        if (watch->is_writing)
            return xstrdup("not rolling back, because a stop could leave its data half written");
    return rollback_group_check(group, check_rollbacks, &context, &err) < 0
               ? xasprintf("not rolling back: %s", err.text)
               : NULL;
}

/* A unit that goes back only because it has waited records for which unit. */
static void take_along(const struct review *r, const char *name, bool has_waited, const char *failure,
                       struct steps *steps)
{
    const struct registry_unit *unit = registry_unit(r->scheduler->registry, name);
    const struct registry_revision *newest = registry_newest_revision(unit);
    _cleanup_(freep) char *reason = xasprintf("%s%s", has_waited ? ROLLBACK_GROUP_REASON : "", failure);
    Fleet__RolloutChange *step =
        add_step_of(unit, newest, steps, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK, reason);

    if (has_waited &&
        registry_requirements(unit, newest->content)->update.on_failure != UPDATE_ON_FAILURE_ROLLBACK) {
        PROPOSAL_APPEND(step, failed) = xstrdup(r->unit->name);
        steps->bytes += strlen(r->unit->name) + 3;
    }
}

/* Whether the checks allow the rollback of the group together with the rest of its release. */
static bool may_return(const struct review *r, const struct rollback_group *group,
                       const struct release_rest *rest, size_t count, const struct steps *steps)
{
    _cleanup_(changes_done) struct unit_changes changes = {0};

    changes_init(&changes, WAY_AUTOMATIC, r->scheduler->registry, r->scheduler,
                 steps->body.n_changes + group->names.count + count);
    changes_add_rollbacks(&changes, &steps->body);
    for (size_t i = 0; i < group->names.count; i++)
        changes_add_rollback(&changes, group->names.items[i], 0);
    for (size_t i = 0; i < count; i++)
        changes_add_rollback(&changes, rest->returning[i].name, rest->returning[i].to);
    return changes_check(&changes, &(struct err){0}) == 0;
}

/* A service that cannot go back holds up neither the group nor the other services. */
static void find_rest(const struct review *r, struct rollback_group *group, const struct steps *steps,
                      struct release_rest *ret)
{
    release_rest_find(r->scheduler->registry, r->unit, &group->names, ret);
    if (ret->count > 0 && !may_return(r, group, ret, ret->count, steps))
        for (size_t i = 0; i < ret->count;) {
            if (may_return(r, group, ret, i + 1, steps))
                i++;
            else
                release_rest_keep(ret, i);
        }
    for (size_t i = 0; i < ret->count; i++)
        rollback_group_forget(group, ret->returning[i].name);
    for (size_t i = 0; i < group->left.count; i++)
        strlist_remove(&ret->staying, group->left.items[i]); /* They are named with their causes. */
}

/* Like a unit that has waited, it records with which unit it has gone back. */
static void return_with_image(const struct review *r, const struct undo_unit *choice, const char *failure,
                              struct steps *steps)
{
    const struct registry_unit *unit = registry_unit(r->scheduler->registry, choice->name);
    _cleanup_(freep) char *reason =
        xasprintf("together with %s, which has the same image: %s", r->unit->name, failure);
    Fleet__RolloutChange *step = add_step_of(unit, registry_newest_revision(unit), steps,
                                             FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK, reason);

    step->back_to = choice->to;
    PROPOSAL_APPEND(step, failed) = xstrdup(r->unit->name);
    steps->bytes += strlen(r->unit->name) + 3;
}

static void add_lost_guards(struct strbuf *text, const struct registry_unit *unit, unsigned number)
{
    const struct registry_revision *to = registry_rollback_target(unit, number);
    _cleanup_(freep) char *lost =
        to == NULL ? NULL
                   : publish_name_lost_guards(&registry_wanted_requirements(unit)->publish,
                                              &registry_requirements(unit, to->content)->publish, true);

    if (lost != NULL)
        strbuf_addf(text, "; the rollback of %s %s", unit->name, lost);
}

/* Appends the protections that end, the waiting units that do not go back, and the rest of the release. The
 * caller owns the text. */
static char *with_left(const struct registry *registry, const struct rollback_group *group,
                       const struct release_rest *rest, const char *reason)
{
    struct strbuf text = {0};

    strbuf_add(&text, reason);
    for (size_t i = 0; i < group->names.count; i++)
        add_lost_guards(&text, registry_unit(registry, group->names.items[i]), 0);
    for (size_t i = 0; i < rest->count; i++)
        add_lost_guards(&text, registry_unit(registry, rest->returning[i].name), rest->returning[i].to);
    for (size_t i = 0; i < group->left.count && i < MISSED_MAX; i++)
        strbuf_addf(&text, "; " ROLLBACK_GROUP_REFUSED, group->left.items[i], group->causes.items[i]);
    for (size_t i = MISSED_MAX; i < group->left.count; i++)
        strbuf_addf(&text, "%s%s", i == MISSED_MAX ? "; also not rolling back " : ", ", group->left.items[i]);
    release_rest_describe(rest, &text);
    return strbuf_take(&text);
}

static void go_back(const struct review *r, const char *failure, struct steps *steps)
{
    _cleanup_(rollback_group_done) struct rollback_group group = {0};
    _cleanup_(release_rest_done) struct release_rest rest = {0};
    _cleanup_(freep) char *obstacle = NULL, *reason = NULL;

    /* The application returns as a whole. */
    if (registry_open_point_of(r->scheduler->registry, r->unit->name) != NULL) {
        pause_rollout(r, steps, failure);
        return;
    }
    strlist_add(&group.names, r->unit->name);
    scheduler_rollback_group(r->scheduler, true, &group);
    obstacle = rollback_obstacle(r, &group, steps);
    if (obstacle != NULL) {
        reason = xasprintf("%s; %s", failure, obstacle);
        pause_rollout(r, steps, reason);
        return;
    }
    find_rest(r, &group, steps, &rest);
    reason = with_left(r->scheduler->registry, &group, &rest, failure);
    add_failed(r, add_step(r, steps, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK, reason));
    for (size_t i = 1; i < group.names.count; i++)
        take_along(r, group.names.items[i], i >= group.required, failure, steps);
    for (size_t i = 0; i < rest.count; i++)
        return_with_image(r, &rest.returning[i], failure, steps);
    add_news(r, LOG_WARNING, reason, "failed; rolling back to revision %u",
             registry_revision_before(r->unit)->number);
}

/* Whether a copy that the rollout has started is healthy. The step's own copies then need not warm up one
 * after the other. */
static bool proves_urls(const struct review *r)
{
    if (r->rollout->url_stage != URLS_JUDGED)
        return false;
    for (const struct instance_watch *watch = r->view->watches; watch != NULL; watch = watch->next)
        if (watch->state == INSTANCE_GOOD && watch->has_passed_urls)
            return true;
    return false;
}

/* A restart of a healthy revision is not judged. */
static bool urls_allow_healthy(const struct review *r)
{
    return r->rollout->url_stage == URLS_UNJUDGED || urls_health(r->scheduler, r->unit) == URLS_HEALTHY;
}

static void carry_out(const struct review *r, const struct rollout_step *step, struct steps *steps)
{
    _cleanup_(freep) char *missed = NULL;
    Fleet__RolloutChange *end;

    switch (step->verdict) {
    case ROLLOUT_WAITS: break;
    case ROLLOUT_UPDATES:
        if (proves_urls(r))
            add_step(r, steps, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_NOTE, "")->url_stage = URLS_PROVEN;
        add_updates(r, step, steps);
        add_followers(r, step, steps);
        break;
    case ROLLOUT_ENDS:
        missed = with_missed(r, step->reason);
        end = add_step(r, steps, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_DONE, missed);
        end->healthy =
            step->healthy && registry_wanted_state(r->unit) == UNIT_STATE_LAUNCHED && urls_allow_healthy(r);
        /* A machine gets the content of a global unit in any case when it answers. */
        end->unfinished = step->unfinished && !r->unit->requirements->global;
        add_failed(r, end);
        add_news(r, LOG_INFO, missed, "is rolled out");
        break;
    case ROLLOUT_PAUSES:
        missed = release_explain_failure(r->scheduler->registry, r->unit, step->reason);
        if (step->canary)
            add_pause(r, steps, step->reason);
        else
            pause_rollout(r, steps, step->halted ? step->reason : missed);
        break;
    case ROLLOUT_GOES_BACK: go_back(r, step->reason, steps); break;
    }
}

/* Pauses a rollout that waits for too long. */
static void check_stall(const struct review *r, bool may_start, struct steps *steps)
{
    uint64_t stalled_ms;

    if (rollout_is_stuck(r, may_start, &stalled_ms)) {
        _cleanup_(freep) char *time = duration_format(stalled_ms),
                              *reason = xasprintf("no progress for %s; %s", time, r->view->waits_for);

        pause_rollout(r, steps, reason);
    } else if (rollout_needs_note(r, &stalled_ms)) {
        Fleet__RolloutChange *note = add_step(r, steps, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_NOTE, "");

        note->stalled_ms = stalled_ms;
        note->good = (unsigned)r->view->best;
    }
}

static void restart_deadline(const struct review *r)
{
    r->view->changed_ms = r->scheduler->now_ms;
    r->view->before_ms = 0;
}

/* Whether the step must wait for a service or a job. Pauses the rollout if waiting does not help. */
static bool waits_for_needs(const struct review *r, const struct rollout_step *step, struct steps *steps)
{
    _cleanup_(need_cause_done) struct need_cause cause = {0};
    const size_t first = steps->body.n_changes;

    if (step->verdict == ROLLOUT_WAITS || step->verdict == ROLLOUT_UPDATES || step->halted)
        rollout_find_need(r->scheduler, r->unit, &cause);
    if (cause.state == NEED_MET)
        return false;
    name_set_add(&r->scheduler->rollouts->linked, r->unit->name);
    free(r->view->waits_for);
    r->view->waits_for = xstrdup(cause.text);
    if (cause.is_running) {
        restart_deadline(r); /* The job has a time limit of its own. */
        rollout_pull_ahead(r, step, registry_unit(r->scheduler->registry, cause.unit)->target, steps->out);
    }
    if (cause.state == NEED_FAILED)
        add_pause(r, steps, cause.text);
    else
        check_stall(r, cause.state != NEED_ABSENT, steps);
    for (size_t i = first; i < steps->body.n_changes; i++)
        steps->body.changes[i]->for_needs =
            steps->body.changes[i]->step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE;
    return true;
}

static Fleet__RolloutChange *add_continuation(const struct review *r, struct steps *steps)
{
    restart_deadline(r);
    add_news(r, LOG_INFO, "", "continues");
    return add_step(r, steps, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME, "");
}

static void continue_after_needs(const struct review *r, struct steps *steps)
{
    _cleanup_(need_cause_done) struct need_cause cause = {0};

    name_set_add(&r->scheduler->rollouts->linked, r->unit->name);
    rollout_find_need(r->scheduler, r->unit, &cause);
    if (!streq(r->view->waits_for, cause.text ?: "")) {
        free(r->view->waits_for);
        r->view->waits_for = xstrdup(cause.text ?: "");
        scheduler_mark(r->scheduler, r->unit->name); /* Its problem has another text now. */
    }
    if (!rollout_may_continue(r->scheduler, r->unit, &cause))
        return;
    add_continuation(r, steps)->for_needs = true;
}

/* Whether the updates wait a moment for more, up to the number that may be updated at a time. */
static bool gathers(const struct review *r, const struct rollout_step *step)
{
    const struct update_policy *policy = &r->view->policy;
    struct rollout_view *view = r->view;

    if (step->verdict != ROLLOUT_UPDATES || view->updated == view->good ||
        step->update_count >= update_policy_parallel(policy, (unsigned)r->count)) {
        view->ready_ms = 0;
        return false;
    }
    if (view->ready_ms == 0)
        view->ready_ms = r->scheduler->now_ms;
    if (r->scheduler->now_ms - view->ready_ms >= ROLLOUT_GATHER_MS) {
        view->ready_ms = 0;
        return false;
    }
    review_again_at(r, view->ready_ms + ROLLOUT_GATHER_MS);
    return true;
}

static bool conflict_among_themselves(const struct review *r)
{
    const struct registry_unit *first = registry_rollout_instance(r->scheduler->registry, r->unit, 0),
                               *second = registry_rollout_instance(r->scheduler->registry, r->unit, 1);

    if (first == NULL)
        return false;
    return scheduler_conflicts_with_itself(first) || placement_keeps_apart(&first->requirements->placement) ||
           (second != NULL &&
            service_shares_port(&first->requirements->service, &second->requirements->service));
}

/* Who has stopped or unloaded the unit since its rollout began or was resumed; NULL: nobody. What does not
 * run cannot show that it is healthy. */
static const struct registry_event *find_stop(const struct review *r)
{
    const struct registry_revision *rollout = r->rollout;
    const uint64_t since_ms = later_ms(rollout->changed_wall_ms, rollout->wall_ms);
    const struct registry_event *found = NULL;

    if (registry_wanted_state(r->unit) == UNIT_STATE_LAUNCHED)
        return NULL;
    for (const struct registry_event *event = registry_events(r->scheduler->registry); event != NULL;
         event = event->next)
        if ((event->kind == EVENT_STOPPED || event->kind == EVENT_UNLOADED) && event->wall_ms > since_ms &&
            streq(event->unit, r->unit->name))
            found = event;
    return found;
}

/* A container's responses are in the reports of its pod. */
static void follow_pod(const struct review *r)
{
    if (urls_publisher(r->scheduler->registry, r->unit) != r->unit)
        name_set_add(&r->scheduler->rollouts->linked, r->unit->name);
}

static void decide_step(const struct review *r, struct rollout_step *ret)
{
    rollout_step_decide(
        &(struct rollout_facts){.instances = r->instances,
                                .count = r->count,
                                .policy = &r->view->policy,
                                .back = r->rollout->back,
                                .resumed = r->rollout->resumed,
                                .alone = r->view->policy.start_first && conflict_among_themselves(r)},
        ret);
}

/* A site that failed before, and a later copy that warms up, hold no step up. But the end says whether the
 * revision is healthy, so it waits for the verdict. It does not wait until the progress deadline, which would
 * pause the rollout. */
static void await_repair(const struct review *r, struct rollout_step *step)
{
    const uint64_t end_ms = r->view->changed_ms + ROLLOUT_STALL_MS / 2;

    if (step->verdict != ROLLOUT_ENDS || !step->healthy || r->rollout->url_stage < URLS_JUDGED)
        return;
    if (r->scheduler->now_ms >= end_ms || r->view->before_ms >= ROLLOUT_STALL_MS / 2 ||
        urls_health(r->scheduler, r->unit) != URLS_OPEN)
        return;
    rollout_step_done(step);
    *step = (struct rollout_step){
        .verdict = ROLLOUT_WAITS,
        .reason = xstrdup("all instances are updated, but a published URL is not served yet")};
    follow_pod(r);
    review_again_at(r, end_ms);
}

static void decide(struct review *r, struct steps *steps)
{
    const struct registry_event *stop = find_stop(r);
    struct rollout_step step;

    if (stop != NULL) {
        _cleanup_(freep) char *reason =
            xasprintf("the unit was %s%s%s", stop->kind == EVENT_STOPPED ? "stopped" : "unloaded",
                      stop->user[0] != '\0' ? " by " : "", stop->user);

        pause_rollout(r, steps, reason);
        return;
    }
    decide_step(r, &step);
    if (waits_for_needs(r, &step, steps)) {
        rollout_step_done(&step);
        return;
    }
    if (rollout_await_preparation(r, &step)) {
        rollout_step_done(&step);
        decide_step(r, &step);
    }
    rollout_check_room(r, steps->body.n_changes == 0, &step);
    await_repair(r, &step);
    if (step.verdict == ROLLOUT_WAITS && r->view->prepare_ms != 0 && !streq(r->view->waits_for, step.reason))
        scheduler_mark(r->scheduler, r->unit->name); /* A client may show the progress. */
    free(r->view->waits_for);
    r->view->waits_for = xstrdup(step.verdict == ROLLOUT_WAITS ? step.reason : "");
    if (step.verdict == ROLLOUT_WAITS)
        check_stall(r, true, steps);
    else if (step.verdict == ROLLOUT_UPDATES && scheduler_budget_is_in_flight(r->scheduler))
        review_again_at(r, r->scheduler->now_ms + SCHEDULER_RETRY_MS);
    else if (!gathers(r, &step))
        carry_out(r, &step, steps);
    rollout_step_done(&step);
}

/* No instance need run, so there is nothing to pace or to watch. */
static void decide_deferred(const struct review *r, struct steps *steps)
{
    if (waits_for_needs(r, &(struct rollout_step){.verdict = ROLLOUT_WAITS}, steps))
        return;
    add_step(r, steps, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_UPDATE, "");
    add_news(r, LOG_INFO, "", "takes effect");
}

/* Updates the instances that were left out, as their machines answer. What becomes of them does not change
 * how the rollout has ended. */
static void finish_later(const struct review *r, struct steps *steps)
{
    struct update_policy policy = r->view->policy;
    struct rollout_step step;

    policy.on_failure = UPDATE_ON_FAILURE_CONTINUE;
    rollout_step_decide(
        &(struct rollout_facts){
            .instances = r->instances, .count = r->count, .policy = &policy, .resumed = true, .alone = true},
        &step);
    rollout_check_room(r, steps->body.n_changes == 0, &step);
    if (step.verdict == ROLLOUT_UPDATES)
        add_updates(r, &step, steps);
    else if (step.verdict == ROLLOUT_ENDS && !step.unfinished)
        add_step(r, steps, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_DONE, "")->healthy =
            step.healthy && urls_allow_healthy(r);
    rollout_step_done(&step);
}

/* A rollout that waits for its Needs= continues by itself. */
static enum pause_outlook find_outlook(const struct review *r)
{
    const struct strlist *failed = &r->rollout->failed;
    bool is_proven = true;

    if (!rollout_is_paused_by_fault(r->rollout) || r->rollout->paused_for_needs != 0 || r->count == 0 ||
        registry_wanted_state(r->unit) != UNIT_STATE_LAUNCHED)
        return PAUSE_STANDS;
    for (size_t i = 0; i < r->count; i++) {
        const struct rollout_instance *instance = &r->instances[i];

        if (instance->state != INSTANCE_GOOD || instance->halted)
            return PAUSE_STANDS;
        if (instance->outdated && (failed->count == 0 || strlist_has(failed, instance->target)))
            is_proven = false;
    }
    return is_proven ? PAUSE_CAUSE_GONE : PAUSE_UNTRIED;
}

static void note_outlook(const struct review *r)
{
    const enum pause_outlook outlook = find_outlook(r);

    if (outlook != r->view->outlook)
        scheduler_mark(r->scheduler, r->unit->name);
    r->view->outlook = outlook;
}

/* Another unit of the request could break a site before the leader has seen it served. */
static bool request_asks_urls(const struct review *r)
{
    NAME_SET_FOREACH (entry, &r->scheduler->rollouts->asking)
        if (agenda_find_view(r->scheduler, entry->name)->since == r->rollout->since)
            return true;
    return false;
}

static void note_urls(const struct review *r, bool may_step, struct steps *steps)
{
    if (urls_before_is_known(r, steps->out) && may_step)
        steps->bytes += urls_before_fill(r, add_step(r, steps, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_NOTE, ""));
    follow_pod(r);
}

static void wait_for_request(const struct review *r)
{
    name_set_add(&r->scheduler->rollouts->linked, r->unit->name);
    review_again_at(r, r->scheduler->now_ms + SCHEDULER_RETRY_MS);
}

static void wait_for_point(const struct review *r, const struct registry_point *point)
{
    restart_deadline(r);
    free(r->view->waits_for);
    r->view->waits_for = point_describe(r->scheduler, point);
}

static void take_step(struct review *r, struct steps *steps)
{
    const bool may_step = !r->scheduler->proposals[PROPOSAL_ROLLOUTS].in_flight && steps->bytes < STEPS_BYTES;

    const struct registry_point *point = registry_open_point_of(r->scheduler->registry, r->unit->name);
    const size_t before = steps->body.n_changes;

    note_numbers(r);
    note_outlook(r);
    if (point == NULL)
        rollout_review_requests(r);
    if (registry_is_growing(r->scheduler->registry) || name_set_count(&r->scheduler->rollouts->postponed) > 0)
        review_again_at(r, r->scheduler->now_ms + SCHEDULER_RETRY_MS);
    else if (urls_before_is_due(r))
        note_urls(r, may_step, steps);
    else if (point != NULL && point_gates_rollouts(point))
        wait_for_point(r, point);
    else if (request_asks_urls(r))
        wait_for_request(r);
    else if (r->rollout->state == ROLLOUT_RUNNING && may_step && r->rollout->deferred)
        decide_deferred(r, steps);
    else if (r->rollout->state == ROLLOUT_RUNNING && may_step)
        decide(r, steps);
    else if (r->rollout->paused_for_needs != 0 && may_step)
        continue_after_needs(r, steps);
    else if (may_step && rollout_ports_serve_now(r))
        add_continuation(r, steps)->for_ports = true;
    else if (r->rollout->unfinished && may_step)
        finish_later(r, steps);
    if (!may_step || steps->body.n_changes > before)
        name_set_add(&r->scheduler->rollouts->unstepped, r->unit->name);
}

/* The older rollout comes first. */
static int compare_reviews(const void *a, const void *b)
{
    const struct review *x = a, *y = b;

    if (x->rollout->since != y->rollout->since)
        return x->rollout->since < y->rollout->since ? -1 : 1;
    return strcmp(x->unit->name, y->unit->name);
}

static void postpone(struct scheduler *scheduler, const struct registry_unit *template)
{
    struct rollout_view *view = get_view(scheduler, template, registry_rollout(template));

    view->count = template->replicas.number_count;
    agenda_add(scheduler, view, scheduler->now_ms);
    name_set_add(&scheduler->rollouts->postponed, template->name);
}

static void review_url_stage(const struct review *r)
{
    if (r->view->url_stage != r->rollout->url_stage)
        r->view->all_stale = true;
    r->view->url_stage = r->rollout->url_stage;
    if (urls_before_is_due(r))
        name_set_add(&r->scheduler->rollouts->asking, r->unit->name);
    else
        name_set_remove(&r->scheduler->rollouts->asking, r->unit->name);
}

/* Observes all instances before the first decision, which may depend on those of another rollout. */
static void review_all(struct scheduler *scheduler, const struct name_set *due, struct steps *steps)
{
    _cleanup_(freep) struct review *reviews = xcalloc(name_set_count(due), sizeof *reviews);
    size_t count = 0, instances = 0;

    NAME_SET_FOREACH (entry, due) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->name);
        const struct registry_revision *rollout = unit != NULL ? registry_rollout(unit) : NULL;

        name_set_remove(&scheduler->rollouts->postponed, entry->name);
        if (rollout == NULL) {
            remove_view(scheduler, agenda_find_view(scheduler, entry->name));
            continue;
        }
        if (instances >= AGENDA_INSTANCES_AT_ONCE && agenda_may_postpone(scheduler, unit)) {
            postpone(scheduler, unit);
            continue;
        }
        instances += unit->replicas.number_count;
        reviews[count] = (struct review){.scheduler = scheduler,
                                         .unit = unit,
                                         .rollout = rollout,
                                         .view = get_view(scheduler, unit, rollout)};
        review_url_stage(&reviews[count]);
        review_instances(&reviews[count++]);
    }
    qsort(reviews, count, sizeof *reviews, compare_reviews);
    for (size_t i = 0; i < count; i++) {
        review_ties(&reviews[i]);
        take_step(&reviews[i], steps);
        review_done(&reviews[i]);
    }
}

void scheduler_drive_rollouts(struct scheduler *scheduler, struct effects *out)
{
    struct steps steps = {.body = FLEET__CHANGE_ROLLOUTS__INIT, .out = out};
    _cleanup_(name_set_done) struct name_set due = {0};

    if (!scheduler->placing.off)
        agenda_take_due(scheduler, &due);
    scheduler->marks.machines_changed = scheduler->marks.all_placed = false;
    if (name_set_count(&due) > 0)
        review_all(scheduler, &due, &steps);
    if (steps.body.n_changes > 0)
        scheduler_propose(scheduler, PROPOSAL_ROLLOUTS, &steps.body.base, out);
}

void scheduler_end_rollout_steps(struct scheduler *scheduler, bool applied, struct effects *out)
{
    agenda_add_all(scheduler, &scheduler->rollouts->unstepped,
                   scheduler->now_ms + (applied ? 0 : SCHEDULER_RETRY_MS));
}

uint64_t scheduler_rollouts_deadline_ms(const struct scheduler *scheduler)
{
    if (scheduler->placing.off)
        return UINT64_MAX;
    return scheduler->marks.machines_changed ? scheduler->now_ms : agenda_deadline_ms(scheduler);
}

/* ---- questions ---- */

bool scheduler_rollout_progress(const struct scheduler *scheduler, const char *unit,
                                struct scheduler_progress *ret)
{
    const struct rollout_view *view = agenda_find_view(scheduler, unit);

    if (view == NULL)
        return false;
    *ret = (struct scheduler_progress){
        .count = view->count, .updated = view->updated, .healthy = view->good, .waits_for = view->waits_for};
    return true;
}

enum pause_outlook scheduler_pause_outlook(const struct scheduler *scheduler, const char *unit)
{
    const struct rollout_view *view = agenda_find_view(scheduler, unit);

    return view != NULL ? view->outlook : PAUSE_STANDS;
}

char *scheduler_pause_text(const struct scheduler *scheduler, const char *unit, const char *reason)
{
    const struct rollout_view *view = agenda_find_view(scheduler, unit);
    const struct registry_unit *stored = view != NULL ? registry_unit(scheduler->registry, unit) : NULL;
    const struct registry_revision *rollout = stored != NULL ? registry_rollout(stored) : NULL;

    /* Another need may hold the rollout by now. */
    if (rollout != NULL && rollout->paused_for_needs != 0 && view->waits_for[0] != '\0' &&
        !str_has_suffix(reason, view->waits_for))
        return xstrdup(view->waits_for);
    switch (scheduler_pause_outlook(scheduler, unit)) {
    case PAUSE_CAUSE_GONE:
        return xasprintf("the cause is gone, and 'fleetctl resume' is due (it was: %s)", reason);
    case PAUSE_UNTRIED:
        if (rollout != NULL && rollout->failed.count > 0) /* The old copies were never down. */
            return xasprintf("%s (as of the last attempt)", reason);
        return xasprintf("all instances are up now, and 'fleetctl resume' tries again (the cause was: %s)",
                         reason);
    default: return xstrdup(reason);
    }
}

bool scheduler_instance(const struct scheduler *scheduler, const char *unit, const char *machine_id,
                        struct scheduler_instance *ret)
{
    static const char *const words[] = {
        [INSTANCE_GOOD] = "healthy", [INSTANCE_STARTING] = "starting", [INSTANCE_FAILED] = "failed",
        [INSTANCE_AWAY] = "unheard", [INSTANCE_UNHEARD] = "unheard",   [INSTANCE_UNPLACED] = "unplaced",
    };
    const struct instance_watch *watch = instance_watch_find(scheduler, unit, machine_id);

    if (watch == NULL)
        return false;
    *ret = (struct scheduler_instance){words[watch->state], watch->why, !watch->outdated};
    return true;
}
