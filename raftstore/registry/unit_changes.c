/* SPDX-License-Identifier: Apache-2.0 */
/* The command ChangeUnits. A change of a template is made to its replicas, too, at once or by a rollout
 * (revisions.h). After each command:
 *  - a template has as many replicas as it wants, unless the cluster has no room for more units, or the
 *    command has reached REPLICAS_PER_COMMAND;
 *  - a new replica has the lowest number that no unit had. Surplus replicas go as surplus.h says.
 */
#include <config.h>

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/limits.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/job_state.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/restore_points/points.h"
#include "raftstore/registry/served_ports.h"
#include "raftstore/registry/state.h"
#include "raftstore/registry/successors.h"
#include "raftstore/registry/surplus.h"
#include "units/name.h"

static struct registry_unit *find_unit(const struct registry *registry, const char *name)
{
    return (struct registry_unit *)registry_unit(registry, name);
}

static void destroy_replica(struct registry *registry, struct registry_unit *template, uint32_t number)
{
    _cleanup_(freep) char *name = registry_replica_name(template->name, number);
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;

    registry_replicas_remove_number(&template->replicas, number);
    change.name = name;
    change.destroy = true;
    if (registry_unit(registry, name) != NULL)
        registry_unit_change(registry, &change);
}

static void remove_surplus(struct registry *registry, struct registry_unit *template, unsigned wanted)
{
    const size_t count =
        template->replicas.number_count > wanted ? template->replicas.number_count - wanted : 0;
    _cleanup_(freep) uint32_t *numbers = xcalloc(count, sizeof *numbers);

    if (count > 0)
        registry_find_surplus(registry, template, count, numbers);
    for (size_t i = 0; i < count; i++)
        destroy_replica(registry, template, numbers[i]);
}

/* Somebody may have destroyed a replica by its name. */
static void forget_missing(const struct registry *registry, struct registry_unit *template)
{
    for (size_t i = template->replicas.number_count; i-- > 0;)
        if (registry_replica(registry, template, i) == NULL)
            registry_replicas_remove_number(&template->replicas, template->replicas.numbers[i]);
}

/* While a rollout waits for a user, new replicas get the content that was healthy before, if it still fits
 * the data. */
static const struct registry_content *content_of_new(const struct registry *registry,
                                                     const struct registry_unit *template)
{
    const struct registry_revision *rollout = registry_rollout(template), *healthy;

    if (rollout == NULL || rollout->state == ROLLOUT_DONE ||
        (rollout->state == ROLLOUT_RUNNING && (!rollout->canary || rollout->resumed)))
        return template->content;
    healthy = registry_fallback_revision(registry, template);
    return healthy != NULL ? healthy->content : template->content;
}

static bool has_earlier_rollout(const struct registry *registry, const struct registry_unit *template)
{
    return registry_rollout(template) != NULL && registry_rollout(template)->since < registry->version;
}

/* A replica that is added during a rollout need not be restarted by it. If it 'is_excused', it does not fail
 * the rollout by finding no machine. */
static void join_rollout(struct registry *registry, const struct registry_unit *template, const char *name,
                         bool is_excused)
{
    const struct registry_revision *rollout = registry_rollout(template);
    struct registry_unit *unit = find_unit(registry, name);

    if (rollout != NULL && unit->desired == UNIT_STATE_LAUNCHED)
        unit->restart = rollout->restart;
    if (is_excused)
        registry_unit_excuse(registry, unit);
}

static void add_missing(struct registry *registry, struct registry_unit *template, bool are_excused)
{
    const unsigned wanted = registry_replicas_wanted(template);
    const struct registry_content *content = content_of_new(registry, template);
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;

    change.has_text = true;
    change.text = registry_text_of(content);
    change.desired = registry_desired_of(template->replicas.desired);
    for (uint32_t number = 1; template->replicas.number_count < wanted; number++) {
        _cleanup_(freep) char *name = registry_replica_name(template->name, number);

        if (registry_unit_count(registry) >= level_units_max(registry->level))
            return;
        if (registry_unit(registry, name) != NULL && registry_unit(registry, name)->timer == NULL)
            continue;
        registry_unit_set_timer(registry, name, NULL, NULL);
        change.name = name;
        registry_unit_change(registry, &change);
        join_rollout(registry, template, name, are_excused);
        registry_replicas_add_number(&template->replicas, number);
    }
}

/* Whether the template's missing replicas are within the limit of the command. Counts them if they are. */
static bool reserve_replicas(const struct registry_unit *template, unsigned *left)
{
    const unsigned missing = registry_replicas_missing(template);

    if (missing > *left && *left < REPLICAS_PER_COMMAND)
        return false;
    *left -= missing < *left ? missing : *left;
    return true;
}

/* A later command would not know that replicas are excused, so those are never left to it. A template that
 * 'was_growing' still waits for the replicas with which its rollout has begun. */
static void add_missing_or_defer(struct registry *registry, struct registry_unit *template, bool was_growing)
{
    const bool are_excused = !was_growing && has_earlier_rollout(registry, template);

    if (are_excused || registry->replicas_left == NULL || reserve_replicas(template, registry->replicas_left))
        add_missing(registry, template, are_excused);
}

static void add_deferred(struct registry *registry)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    unsigned left = REPLICAS_PER_COMMAND;
    const struct registry_unit *template;

    REGISTRY_FOREACH (template, registry, INDEX_GROWING, "")
        if (reserve_replicas(template, &left))
            strlist_add(&names, template->name);
    for (size_t i = 0; i < names.count; i++) {
        add_missing(registry, find_unit(registry, names.items[i]), false);
        strlist_add(&registry->changes.units, names.items[i]);
    }
}

/* Makes the change of a template to each of its replicas. A rollout changes their content later. */
static void change_replicas(struct registry *registry, const struct registry_unit *template,
                            const Fleet__UnitChange *change)
{
    Fleet__UnitChange copy = FLEET__UNIT_CHANGE__INIT;

    copy.has_text = change->has_text && !change->roll;
    copy.text = change->text;
    copy.desired = change->desired;
    copy.restart = change->restart && !change->roll;
    copy.again = change->again;
    copy.keep_run = change->keep_run;
    copy.keeps_result = change->keeps_result;
    if (!copy.has_text && copy.desired == FLEET__DESIRED_STATE__DESIRED_UNCHANGED && !copy.restart &&
        !copy.again) {
        /* This is all that an empty change does. */
        for (size_t i = 0; i < template->replicas.number_count; i++)
            registry_home_touch_peers(registry, registry_replica(registry, template, i));
        return;
    }
    for (size_t i = 0; i < template->replicas.number_count; i++) {
        _cleanup_(freep) char *name = registry_replica_name(template->name, template->replicas.numbers[i]);

        copy.name = name;
        if (registry_unit(registry, name) != NULL)
            registry_unit_change(registry, &copy);
    }
}

/* A number that a command has set counts until the Replicas= line changes. A unit file that loses the line
 * does not stop anything: the number stays. */
static void update_goal(struct registry_unit *template, const Fleet__UnitChange *change)
{
    struct registry_replicas *replicas = &template->replicas;
    const unsigned wanted = registry_replicas_wanted(template);

    if ((change->has_text || change->file_replicas > 0) && change->file_replicas != replicas->file) {
        replicas->file = change->file_replicas;
        replicas->scaled = replicas->file == 0 && replicas->desired != UNIT_STATE_INACTIVE;
        replicas->count = replicas->scaled ? wanted : 0;
    }
    if (change->scale) {
        replicas->scaled = true;
        replicas->count = change->replicas;
    }
    if (change->restart)
        replicas->desired = UNIT_STATE_LAUNCHED;
    else if (change->desired != FLEET__DESIRED_STATE__DESIRED_UNCHANGED)
        replicas->desired = registry_state_of(change->desired);
}

static void change_template(struct registry *registry, const Fleet__UnitChange *change)
{
    struct registry_unit *template = find_unit(registry, change->name);
    const bool was_started = template != NULL && template->replicas.desired != UNIT_STATE_INACTIVE;
    const bool was_growing =
        was_started && registry->level >= FEATURE_LEVEL_LARGE && registry_replicas_missing(template) > 0;
    Fleet__UnitChange own = *change;

    if (change->destroy) {
        remove_surplus(registry, template, 0);
        registry_unit_change(registry, change);
        return;
    }
    own.desired = FLEET__DESIRED_STATE__DESIRED_UNCHANGED; /* The template itself runs nowhere. */
    own.restart = own.again = false;
    registry_unit_change(registry, &own);
    template = find_unit(registry, change->name);
    update_goal(template, change);
    forget_missing(registry, template);
    remove_surplus(registry, template, registry_replicas_wanted(template));
    change_replicas(registry, template, change);
    add_missing_or_defer(registry, template, was_growing);
    /* Other templates keep their generation: versions without replicas must reach the same registry. */
    if (change->scale || was_started || template->replicas.desired != UNIT_STATE_INACTIVE)
        registry_unit_touch(registry, template);
}

/* With change->roll, the instances keep their content, and are not restarted. */
static void change_any(struct registry *registry, const Fleet__UnitChange *change)
{
    const struct registry_unit *template =
        change->destroy ? registry_replica_template(registry, change->name) : NULL;
    Fleet__UnitChange own = *change;

    if (unit_name_is_template(change->name)) {
        change_template(registry, change);
        return;
    }
    own.has_text = change->has_text && !change->roll;
    own.restart = change->restart && !change->roll;
    own.again =
        change->again || (change->restart && change->roll); /* If it does not run, it need not wait. */
    registry_unit_change(registry, &own);
    if (template == NULL)
        return;
    forget_missing(registry, (struct registry_unit *)template);
    add_missing(registry, (struct registry_unit *)template, has_earlier_rollout(registry, template));
}

static bool is_launched_after(const struct registry_unit *unit, const Fleet__UnitChange *change)
{
    if (change->desired != FLEET__DESIRED_STATE__DESIRED_UNCHANGED)
        return change->desired == FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
    return unit != NULL && registry_wanted_state(unit) == UNIT_STATE_LAUNCHED;
}

/* The unit was unloaded during a pause of its rollout, and "apply" starts it. No instance is left for which
 * the rollout would have to wait. */
static bool begins_anew(const struct registry *registry, const struct registry_unit *unit,
                        const Fleet__UnitChange *change)
{
    const struct registry_revision *rollout = registry_rollout(unit);

    return registry->level >= FEATURE_LEVEL_BEGIN_ANEW && change->has_text && change->roll &&
           registry_wanted_state(unit) == UNIT_STATE_INACTIVE && is_launched_after(unit, change) &&
           rollout != NULL && rollout->state == ROLLOUT_PAUSED;
}

/* See credential_restarts_replicas(). The rollout's steps restart only launched replicas. */
static bool restarts_only_launched(const struct registry *registry, const Fleet__UnitChange *change)
{
    return registry->level >= FEATURE_LEVEL_EXACT_RESTARTS && change->restart && change->roll &&
           !change->has_text && change->desired == FLEET__DESIRED_STATE__DESIRED_LOADED &&
           unit_name_is_template(change->name);
}

static void begin_revision(struct registry *registry, struct registry_unit *unit,
                           const struct registry_revision *what, bool was_healthy)
{
    registry_sites_note_change(registry, unit, registry_newest_revision(unit), what->content);
    registry_revision_begin(registry, unit, what, was_healthy);
}

void registry_change_content(struct registry *registry, const Fleet__UnitChange *change,
                             const struct registry_revision *about)
{
    struct registry_unit *unit = find_unit(registry, change->name);
    const bool was_launched = unit != NULL && registry_wanted_state(unit) == UNIT_STATE_LAUNCHED;
    struct registry_revision revision = *about;
    const struct registry_content *content =
        change->has_text ? registry_content_get(registry, change->text.data, change->text.len) : NULL;
    const bool is_new = unit == NULL || about->back || (change->restart && change->roll) ||
                        (content != NULL && content != registry_wanted_content(unit)) ||
                        begins_anew(registry, unit, change);
    Fleet__UnitChange now = *change;

    revision.content = content != NULL ? content : registry_wanted_content(unit);
    revision.state = change->roll && is_launched_after(unit, change) ? ROLLOUT_RUNNING : ROLLOUT_NONE;
    revision.restart = change->restart ? registry->version : 0;
    revision.file_replicas = change->file_replicas;
    revision.legacy = change->legacy;
    if (restarts_only_launched(registry, change)) {
        revision.state = ROLLOUT_RUNNING;
        begin_revision(registry, unit, &revision, false);
        return;
    }
    now.roll =
        revision.state == ROLLOUT_RUNNING && !revision.at_once && was_launched && !unit->requirements->global;
    if (was_launched && is_new && !change->restart && is_launched_after(unit, change)) {
        revision.restart = about->back ? about->restart : registry_due_restart(registry, unit);
        /* No step will restart the instances. A global unit has its restart already. */
        now.restart = revision.restart > 0 && !now.roll && !unit->requirements->global;
        /* But not one that has waited for a stop (restart_awaits_stop()). It begins now. */
        if (unit->requirements->global && about->back && revision.restart > unit->restart) {
            revision.restart = registry->version;
            now.restart = true;
        }
    }
    if (unit != NULL && is_new)
        begin_revision(registry, unit, &revision, change->was_healthy);
    change_any(registry, &now);
    if (unit == NULL) {
        revision.number = registry_first_revision_number(registry, find_unit(registry, change->name));
        begin_revision(registry, find_unit(registry, change->name), &revision, false);
    }
    if (is_new)
        registry_releases_note_revision(registry, find_unit(registry, change->name), unit == NULL);
    if (is_new && !was_launched)
        registry_rollout_start_anew(find_unit(registry, change->name));
    registry_update_copies(registry, find_unit(registry, change->name));
    if (content != NULL)
        registry_content_put(registry, content);
}

/* A restart, or another "apply" of the same file, does not end the wait of a deferred revision. Nothing ends
 * the wait for a restore point. */
static bool keeps_content(const struct registry *registry, const struct registry_unit *unit,
                          const Fleet__UnitChange *change)
{
    const struct registry_content *wanted;

    if (unit == NULL)
        return false;
    if (change->has_text && registry_is_deferred(unit) &&
        registry_open_point_of(registry, unit->name) != NULL)
        return true;
    wanted = registry_wanted_content(unit);
    return change->defers ||
           (registry_is_deferred(unit) && change->roll &&
            (!change->has_text || (change->text.len == wanted->text_size &&
                                   memcmp(change->text.data, wanted->text, wanted->text_size) == 0)));
}

/* A rolling restart has no rollout while the unit's revision waits for the stop of its application. That stop
 * restarts all copies anyway, and an abort hands the restart to a rollout (restore_points/versions.c). */
static bool restart_awaits_stop(const struct registry *registry, const struct registry_unit *unit,
                                const Fleet__UnitChange *change)
{
    const struct registry_point *point;

    if (!change->restart || !change->roll || change->has_text || !registry_is_deferred(unit))
        return false;
    point = registry_open_point_of(registry, unit->name);
    return point != NULL && point_precedes_trial(point) && !unit->requirements->job.ends;
}

/* Makes the change, but only stores its content. A revision that has never had to run counts as healthy, so
 * that a rollback returns to it. */
static void defer_content(struct registry *registry, const Fleet__UnitChange *change,
                          const struct registry_revision *about, bool awaits_point)
{
    struct registry_unit *unit = find_unit(registry, change->name);
    struct registry_revision revision = *about;
    Fleet__UnitChange rest = *change;

    revision.content =
        change->has_text ? registry_content_get(registry, change->text.data, change->text.len) : NULL;
    revision.state = ROLLOUT_RUNNING;
    revision.deferred = revision.at_once = true;
    revision.file_replicas = change->file_replicas;
    revision.legacy = change->legacy;
    if (revision.content != NULL && (awaits_point || revision.content != registry_wanted_content(unit))) {
        const bool has_run =
            registry_was_rejected(registry, unit) || (registry_wanted_state(unit) == UNIT_STATE_LAUNCHED &&
                                                      registry_open_point_of(registry, unit->name) != NULL);

        begin_revision(registry, unit, &revision, !has_run || change->was_healthy);
        registry_releases_note_revision(registry, unit, false);
        /* Machines must not get an older generation than the one that they were told. */
        if (registry->level >= FEATURE_LEVEL_POINTS && registry_is_held_back(unit, ""))
            registry_unit_touch(registry, unit);
    }
    if (restart_awaits_stop(registry, unit, change)) {
        unit->revisions[unit->revision_count - 1].restart = registry->version;
        rest.restart = false;
    }
    rest.has_text = rest.roll = false;
    rest.restart = rest.restart && !awaits_point;
    rest.file_replicas = 0;
    change_any(registry, &rest);
    registry_update_copies(registry, unit);
    registry_content_put(registry, revision.content);
}

static void take_deferred(struct registry *registry, struct registry_unit *unit, enum unit_state state,
                          bool at_once)
{
    struct registry_revision *rollout = &unit->revisions[unit->revision_count - 1];
    const bool is_global = registry_requirements(unit, rollout->content)->global;
    const bool is_job = unit->requirements->job.run_once;
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;

    change.name = unit->name;
    change.keep_run = change.keeps_result = true;
    if (is_global && unit->target[0] != '\0') { /* It gives up its machine first. */
        change.desired = FLEET__DESIRED_STATE__DESIRED_INACTIVE;
        change_any(registry, &change);
    }
    change.desired = state != registry_wanted_state(unit) ? registry_desired_of(state)
                                                          : FLEET__DESIRED_STATE__DESIRED_UNCHANGED;
    change.has_text = true;
    change.text = registry_text_of(rollout->content);
    change.file_replicas = rollout->file_replicas;
    change.roll =
        state == UNIT_STATE_LAUNCHED && !at_once && !is_job && !is_global && !unit->requirements->global;
    change.restart = rollout->restart > 0 && !change.roll && state == UNIT_STATE_LAUNCHED;
    rollout->deferred = false;
    rollout->at_once = !change.roll;
    if (state != UNIT_STATE_LAUNCHED || is_job)
        registry_rollout_set_state(registry, unit, ROLLOUT_DONE, "");
    change_any(registry, &change);
    strlist_add(&registry->changes.units, unit->name);
}

void registry_end_deferral(struct registry *registry, struct registry_unit *unit)
{
    const struct job_rules *job = &unit->requirements->job;
    const enum unit_state state = registry_wanted_state(unit);
    /* A command that a user has started would run again with the new revision. */
    const bool would_run_again = state == UNIT_STATE_LAUNCHED && job->ends && !job->remains && !job->run_once;

    take_deferred(registry, unit, would_run_again ? UNIT_STATE_LOADED : state, false);
}

void registry_end_deferral_at_once(struct registry *registry, struct registry_unit *unit)
{
    take_deferred(registry, unit, UNIT_STATE_LAUNCHED, true);
}

void registry_change_state(struct registry *registry, const Fleet__UnitChange *change)
{
    assert(!change->has_text && !change->destroy);
    change_any(registry, change);
}

/* What the change means to people; EVENT_KIND_COUNT: nothing but new content. 'unit' is NULL if it was
 * destroyed. */
static enum registry_event_kind event_of(const struct registry *registry, const struct registry_unit *unit,
                                         const Fleet__UnitChange *change, enum unit_state before)
{
    enum unit_state after;

    if (unit == NULL) /* Older hosts do not know this event. */
        return registry->level >= FEATURE_LEVEL_JOBS ? EVENT_DESTROYED : EVENT_KIND_COUNT;
    after = registry_wanted_state(unit);
    if (change->restart && before == UNIT_STATE_LAUNCHED)
        return EVENT_RESTARTED;
    if (change->scale)
        return EVENT_SCALED;
    if (after == before)
        return EVENT_KIND_COUNT;
    return after == UNIT_STATE_LAUNCHED ? EVENT_STARTED
           : after == UNIT_STATE_LOADED ? EVENT_STOPPED
                                        : EVENT_UNLOADED;
}

static void note_event(struct registry *registry, const Fleet__UnitChange *change, enum unit_state before,
                       const struct registry_revision *about)
{
    const enum registry_event_kind kind =
        event_of(registry, registry_unit(registry, change->name), change, before);

    if (kind != EVENT_KIND_COUNT)
        registry_event_add(
            registry,
            &(struct registry_event){.unit = change->name,
                                     .kind = kind,
                                     .user = about->user,
                                     .reason = change->reason[0] != '\0' ? change->reason : about->message});
}

/* Replicas have no history of their own, and a cluster with older hosts has none at all. */
static bool has_history(const struct registry *registry, const Fleet__UnitChange *change)
{
    return registry->level >= FEATURE_LEVEL_ROLLOUTS && !change->destroy &&
           (change->has_text || (change->restart && change->roll)) &&
           registry_replica_template(registry, change->name) == NULL;
}

/* Held back copies get the generation before the unit's, so that must be the generation of their restart. The
 * command skips a version for it, because no machine may have started its copy for that generation yet. */
static bool restarts_held_back(const struct registry *registry, const Fleet__UnitChange *change)
{
    const struct registry_unit *unit = change->restart ? registry_unit(registry, change->name) : NULL;

    if (registry->level < FEATURE_LEVEL_EXACT_RESTARTS || unit == NULL || !registry_is_held_back(unit, ""))
        return false;
    if (!change->roll)
        return true;
    /* No rollout takes it over. */
    return registry->level >= FEATURE_LEVEL_POINTS && !change->has_text && registry_is_deferred(unit) &&
           !restart_awaits_stop(registry, unit, change);
}

/* Keeps what outlives the unit. */
static void prepare_destroy(struct registry *registry, struct registry_unit *unit)
{
    registry_keep_success(registry, unit->name);
    registry_sites_note_change(registry, unit, registry_newest_revision(unit), NULL);
    registry_pass_on_history(registry, unit);
}

void registry_destroy_unit(struct registry *registry, const char *name, const char *reason)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;

    change.name = (char *)name;
    change.destroy = true;
    change.reason = (char *)reason;
    prepare_destroy(registry, find_unit(registry, name));
    change_any(registry, &change);
    note_event(registry, &change, UNIT_STATE_LAUNCHED,
               &(struct registry_revision){.user = "", .message = ""});
    registry_forget_unused_successes(registry);
}

void registry_destroy_succeeded(struct registry *registry, const char *name)
{
    _cleanup_(freep) char *successor = successor_other_name(name),
                          *reason = xasprintf("%s has taken over", successor);

    registry_destroy_unit(registry, name, reason);
}

int registry_apply_change_units(struct registry *registry, const Fleet__ChangeUnits *command)
{
    struct registry_revision about = {.user = command->user, .message = command->message, .reason = ""};
    _cleanup_(name_set_done) struct name_set left_ports = {
        0}; /* A rename destroys a unit, and creates one. */
    unsigned replicas_left = REPLICAS_PER_COMMAND;
    bool skips_version = false;
    int r;

    for (size_t i = 0; i < command->n_changes; i++) {
        r = registry_unit_check_change(registry, command->changes[i])
                ?: registry_points_check_change(registry, command->changes[i]);
        if (r < 0)
            return r;
        skips_version = skips_version || restarts_held_back(registry, command->changes[i]);
        if (command->changes[i]->destroy)
            registry_list_served_ports(registry, command->changes[i]->name, &left_ports);
    }
    r = registry_files_begin_command(registry, command);
    if (r < 0)
        return r;
    registry->version += skips_version ? 2 : 1;
    registry_points_begin(registry, command);
    if (command->adds_replicas)
        add_deferred(registry);
    registry->replicas_left = registry->level >= FEATURE_LEVEL_LARGE ? &replicas_left : NULL;
    /* A command may name a unit twice. Each change must be valid after the one before it. */
    for (size_t i = 0; i < command->n_changes; i++) {
        const Fleet__UnitChange *change = command->changes[i];
        const struct registry_unit *unit = registry_unit(registry, change->name);
        const enum unit_state before = unit != NULL ? registry_wanted_state(unit) : UNIT_STATE_INACTIVE;
        const bool inherits = unit == NULL && name_set_count(&left_ports) > 0;
        Fleet__UnitChange now = *change;
        bool awaits_point;

        if (registry_unit_check_change(registry, change) < 0)
            continue;
        awaits_point = registry_points_postpone(registry, change);
        if (change->destroy && command->release != NULL)
            registry_releases_note_removal(registry, unit);
        if (change->destroy && awaits_point)
            continue;
        if (change->destroy)
            prepare_destroy(registry, find_unit(registry, change->name));
        if (change->has_text)
            registry_unit_set_timer(registry, change->name, NULL, NULL);
        about.at_once = change->at_once;
        about.canary = change->canary;
        now.roll = false; /* Without a history there is no rollout that would bring the change. */
        if (!has_history(registry, change))
            change_any(registry, &now);
        else if (awaits_point || keeps_content(registry, unit, change))
            defer_content(registry, change, &about, awaits_point);
        else
            registry_change_content(registry, change, &about);
        if (skips_version && restarts_held_back(registry, change))
            find_unit(registry, change->name)->restart = registry->version - 1;
        if (inherits)
            registry_inherit_served_ports(registry, change->name, &left_ports);
        registry_pin_change(registry, change);
        registry_retry(registry, change);
        /* A request that stops a unit is two changes (fleetd/api/units/batch.c), but one event. */
        if (i + 1 == command->n_changes || !streq(command->changes[i + 1]->name, change->name))
            note_event(registry, change, before, &about);
    }
    registry->replicas_left = NULL;
    registry_forget_unused_successes(registry);
    registry_files_end_command(registry, command);
    return 0;
}
