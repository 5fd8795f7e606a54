/* SPDX-License-Identifier: Apache-2.0 */
/* GET and POST /rollouts, GET /rollouts/NAME; GET /history/NAME. */
#include <config.h>

#include "fleetd/api/units/rollouts.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/parse.h"
#include "base/times.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/images/digests.h"
#include "fleetd/api/labels.h"
#include "fleetd/api/releases/record.h"
#include "fleetd/api/releases/releases.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/releases/source.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/needs.h"
#include "fleetd/api/units/rollback.h"
#include "fleetd/api/units/rollout_group.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/jobs/expiry.h"
#include "fleetd/scheduler/rollouts/rollback_group.h"
#include "protocol/api_reasons.h"
#include "protocol/limits.h"
#include "raftstore/registry/releases/advice.h"
#include "raftstore/registry/releases/verdict.h"
#include "raftstore/registry/replicas.h"
#include "units/name.h"

#define EVENTS_SHOWN_MAX 100u
#define LONG_WATCH_MS    10000u

/* ---- reading ---- */

static const char *state_word(const struct registry_revision *revision)
{
    static const char *const words[ROLLOUT_STATE_COUNT] = {
        [ROLLOUT_NONE] = "stored", [ROLLOUT_RUNNING] = "running", [ROLLOUT_PAUSED] = "paused",
        [ROLLOUT_DONE] = "done",   [ROLLOUT_FAILED] = "failed",   [ROLLOUT_REPLACED] = "replaced",
    };

    return words[revision->state];
}

/* Rollouts have the same members, whatever their state is. */
static void set_count(json_t *json, const char *key, bool known, uint64_t count)
{
    json_object_set_new(json, key, known ? json_integer((json_int_t)count) : json_null());
}

/* Whether the instance runs an older revision, and has not started this one: either the rollout has not
 * updated it, or its machine has refused the revision. 'machine_id': of a global unit; otherwise "". */
static bool keeps_older(const struct api_request *request, const struct registry_revision *revision,
                        const char *name, const char *machine_id)
{
    const struct registry_unit *instance = registry_unit(api_registry(request), name);
    const bool is_global = machine_id[0] != '\0';
    const struct scheduler_report *report =
        instance != NULL
            ? scheduler_report(api_scheduler(request), is_global ? machine_id : instance->target, name)
            : NULL;

    if (!copy_is_up(report) || streq(report->hash, revision->content->hash))
        return false;
    return (is_global ? copy_is_behind(report, revision->since) : instance->generation < revision->since) ||
           copy_result(report) == JOB_RESULT_ERROR;
}

/* The registry has names of units, or ids of machines if 'unit' is global. */
static json_t *failed_json(const struct api_request *request, const struct registry_unit *unit,
                           const struct registry_revision *revision)
{
    const struct strlist *failed = &revision->failed;
    json_t *list = json_array();

    if (release_took_along(unit, revision))
        return list;
    for (size_t i = 0; i < failed->count; i++) {
        const bool is_unit = unit_name_check(failed->items[i], NULL) == 0;
        const char *name = is_unit ? failed->items[i] : unit->name,
                   *machine_id = is_unit ? "" : failed->items[i];
        json_t *instance = json_object();

        http_json_set_text_or_empty(instance, "name", name);
        http_json_set_text_or_empty(instance, "machineID", machine_id);
        http_json_set_if_true(instance, "keepsOlder", keeps_older(request, revision, name, machine_id));
        json_array_append_new(list, instance);
    }
    return list;
}

static json_t *revision_json(const struct api_request *request, const struct registry_unit *unit,
                             const struct registry_revision *revision)
{
    json_t *json = json_object();

    http_json_set_count(json, "revision", revision->number);
    http_json_set_text_or_empty(json, "hash", revision->content->hash);
    api_image_describe(json, unit, revision->content);
    http_json_set_text_or_empty(json, "state", state_word(revision));
    http_json_set_text_or_empty(json, "reason", revision->reason);
    json_object_set_new(json, "failed", failed_json(request, unit, revision));
    http_json_set_if_true(json, "takenAlong", release_took_along(unit, revision));
    http_json_set_if_true(json, "automatic", revision_is_automatic_rollback(revision));
    json_object_set_new(json, "healthy", json_boolean(revision->healthy));
    http_json_set_text_or_empty(json, "user", revision->user);
    http_json_set_text_or_empty(
        json, "message",
        revision->message[0] == '\0' && revision->restart > 0 &&
                (revision == unit->revisions || revision[-1].restart != revision->restart)
            ? "restart"
            : revision->message);
    api_record_describe_revision(json, api_registry(request), unit, revision);
    set_count(json, "created", revision->wall_ms > 0, revision->wall_ms);
    set_count(json, "changed", revision->changed_wall_ms > 0, revision->changed_wall_ms);
    return json;
}

bool api_rollout_is_open(const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(unit);

    return rollout != NULL && rollout->state != ROLLOUT_DONE;
}

/* The present wait, and the later steps' time for watching if that is long. The caller owns the text. */
static char *waits_text(const struct registry_unit *unit, const struct scheduler_progress *progress)
{
    const struct update_policy *policy =
        &registry_requirements(unit, registry_newest_revision(unit)->content)->update;
    const size_t parallel = update_policy_parallel(policy, (unsigned)progress->count),
                 steps = (progress->count - progress->updated + parallel - 1) / parallel;
    _cleanup_(freep) char *time = duration_format(steps * policy->watch_ms);

    if (progress->waits_for[0] == '\0' || steps * policy->watch_ms < LONG_WATCH_MS)
        return xstrdup(progress->waits_for);
    return xasprintf("%s; about %s of watching to follow", progress->waits_for, time);
}

/* Only the leader knows how far a rollout is. */
json_t *api_rollout_json(const struct api_request *request, const struct registry_unit *unit)
{
    json_t *json = revision_json(request, unit, registry_newest_revision(unit));
    const bool runs = registry_newest_revision(unit)->state == ROLLOUT_RUNNING;
    struct scheduler_progress progress = {.waits_for = ""};
    const bool known = scheduler_rollout_progress(api_scheduler(request), unit->name, &progress);
    _cleanup_(freep) char *waits = known && runs ? waits_text(unit, &progress) : xstrdup("");

    http_json_set_text_or_empty(json, "name", unit->name);
    json_object_set_new(json, "canRollBack", json_boolean(registry_revision_before(unit) != NULL));
    set_count(json, "instances", known, progress.count);
    set_count(json, "updated", known, progress.updated);
    set_count(json, "healthyInstances", known, progress.healthy);
    http_json_set_text_or_empty(json, "waitsFor", waits);
    if (registry_newest_revision(unit)->state == ROLLOUT_PAUSED) {
        _cleanup_(freep) char *text =
            scheduler_pause_text(api_scheduler(request), unit->name, registry_newest_revision(unit)->reason);
        _cleanup_(freep) char *argument = release_rollback_argument(api_registry(request), unit);

        if (!streq(argument, unit->name))
            http_json_set_text(json, "rollbackArgument", argument);
        if (!streq(text, registry_newest_revision(unit)->reason))
            http_json_set_text_or_empty(json, "currentReason", text);
    }
    api_labels_set(json, unit);
    return json;
}

/* The units whose newest content came by a rollout. */
int api_rollouts_get(struct api_request *request, struct err *err)
{
    _cleanup_(selector_done) struct selector selector = {0};
    const struct registry_unit *unit;
    struct api_page page;

    if (api_labels_read(request, &selector, err) < 0 || api_request_page(request, &page, err) < 0)
        return -EINVAL;
    for (struct ordered_cursor at = api_page_units(request, &page);
         !page.full && (unit = ordered_next_pointer(&at)) != NULL;) {
        const struct registry_revision *newest = registry_newest_revision(unit);

        if (newest != NULL && newest->state != ROLLOUT_NONE && api_labels_fit(&selector, unit) &&
            api_sees(request, unit->name) && api_page_wants(&page, unit->name))
            api_page_add(&page, api_rollout_json(request, unit));
    }
    return api_answer_json(request, api_page_end(&page, "rollouts"));
}

static json_t *instance_json(const struct api_request *request, const struct registry_unit *owner,
                             const char *name, const char *machine_id, bool updated,
                             const struct scheduler_instance *instance)
{
    json_t *json = json_object();

    http_json_set_text_or_empty(json, "name", name);
    http_json_set_text_or_empty(json, "machineID", machine_id);
    json_object_set_new(json, "updated", json_boolean(updated));
    http_json_set_text_or_empty(json, "state", instance->state);
    http_json_set_text_or_empty(json, "reason", instance->why);
    if (streq(instance->state, "failed") && keeps_older(request, registry_newest_revision(owner), name,
                                                        owner->requirements->global ? machine_id : ""))
        json_object_set_new(json, "keepsOlder", json_true());
    return json;
}

static void add_instances(const struct api_request *request, const struct registry_unit *unit, json_t *to)
{
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(api_registry(request), unit, i)) != NULL; i++) {
        struct scheduler_instance state = {.state = "", .why = ""};

        scheduler_instance(api_scheduler(request), instance->name, "", &state);
        json_array_append_new(
            to, instance_json(request, unit, instance->name, instance->target,
                              !registry_is_outdated(registry_newest_revision(unit), instance), &state));
    }
}

/* Of a global unit, while it has a rollout. */
static void add_machines(const struct api_request *request, const struct registry_unit *unit, json_t *to)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);
    struct scheduler_instance state;

    for (size_t i = 0; i < count; i++)
        if (scheduler_instance(api_scheduler(request), unit->name, machines[i]->id, &state))
            json_array_append_new(
                to, instance_json(request, unit, unit->name, machines[i]->id, state.updated, &state));
}

/* The cluster's record of the unit's end; NULL: it has none any more. */
static const struct registry_event *find_end(const struct registry *registry, const char *name)
{
    const struct registry_event *end = NULL;

    for (const struct registry_event *event = registry_events(registry); event != NULL; event = event->next)
        if (event->kind == EVENT_DESTROYED && streq(event->unit, name))
            end = event;
    return end;
}

/* "it was destroyed at 2026-12-24 10:00:00 UTC by USER (REASON)". fleetctl 2.6.0 reads the first three words,
 * and the parenthesis before the reason. */
static void answer_destroyed(struct api_request *request, const struct registry_event *end)
{
    _cleanup_(freep) char *at = wall_format(end->wall_ms);
    _cleanup_(freep) char *detail =
        xasprintf("it was destroyed at %s%s%s%s%s%s", at, end->user[0] != '\0' ? " by " : "", end->user,
                  end->reason[0] != '\0' ? " (" : "", end->reason, end->reason[0] != '\0' ? ")" : "");
    _cleanup_(freep) char *text = xasprintf(API_DESTROYED_PREFIX "%s", detail);

    api_answer_reason(request, 404,
                      expiry_has_caused(end) ? API_REASON_UNIT_EXPIRED : API_REASON_UNIT_DESTROYED, detail,
                      text);
}

static const struct registry_unit *find_unit(struct api_request *request)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), request->name);
    const struct registry_event *end = unit == NULL ? find_end(api_registry(request), request->name) : NULL;

    if (end != NULL)
        answer_destroyed(request, end);
    else if (unit == NULL)
        api_answer_error(request, 404, "unit does not exist");
    return unit;
}

/* Why there are no revisions. The caller owns it. */
static char *no_history_text(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_unit *template = registry_replica_template(registry, unit->name);

    return template != NULL
               ? xasprintf("unit %s is a replica, and gets its unit file from %s: name the template instead",
                           unit->name, template->name)
               : xasprintf("unit %s has no history yet", unit->name);
}

int api_rollout_get(struct api_request *request, struct err *err)
{
    const struct registry_unit *unit = find_unit(request);
    const struct registry_revision *newest = unit != NULL ? registry_newest_revision(unit) : NULL;
    json_t *json, *instances;

    if (unit == NULL)
        return 0;
    if (newest == NULL) {
        _cleanup_(freep) char *why = no_history_text(api_registry(request), unit);

        return api_answer_error(request, 404, "%s", why);
    }
    json = api_rollout_json(request, unit);
    api_need_set_of_rollout(json, api_scheduler(request), unit);
    instances = json_array();
    if (unit->requirements->global)
        add_machines(request, unit, instances);
    else
        add_instances(request, unit, instances);
    json_object_set_new(json, "units", instances);
    return api_answer_json(request, json);
}

/* Events of the unit, and of a template's instances. */
static bool is_about(const struct registry_event *event, const struct registry_unit *unit)
{
    _cleanup_(freep) char *template =
        unit_name_is_template(unit->name) ? unit_name_template(event->unit) : NULL;

    return streq(event->unit, unit->name) || (template != NULL && streq(template, unit->name));
}

static json_t *event_json(const struct registry_event *event)
{
    json_t *json = json_object();

    http_json_set_text(json, "name", event->unit);
    http_json_set_text(json, "event", strchr(event_kind_to_string(event->kind), '.') + 1);
    http_json_set_text(json, "machineID", event->machine_id);
    http_json_set_text(json, "user", event->user);
    http_json_set_text(json, "reason", event->reason);
    http_json_set_nonzero(json, "at", event->wall_ms);
    return json;
}

/* The latest ones. */
static json_t *events_json(const struct registry *registry, const struct registry_unit *unit)
{
    json_t *events = json_array();

    for (const struct registry_event *event = registry_events(registry); event != NULL; event = event->next)
        if ((event_kind_is_history(event->kind) || event->kind == EVENT_IMAGE_RESOLVED) &&
            is_about(event, unit)) {
            if (json_array_size(events) == EVENTS_SHOWN_MAX)
                json_array_remove(events, 0);
            json_array_append_new(events, event_json(event));
        }
    return events;
}

/* Answers with one revision and its unit file. Number 0 is the newest. */
static int answer_revision(struct api_request *request, const struct registry_unit *unit, const char *number)
{
    const struct registry_unit *owner = registry_history_owner(api_registry(request), unit);
    const struct registry_revision *revision;
    unsigned wanted;
    json_t *json;

    if (strlen(number) > 9 || parse_unsigned(number, 0, UINT_MAX, &wanted) < 0)
        return api_answer_error(request, 400, "\"revision\" must be a whole number, not \"%.40s\"", number);
    revision = wanted > 0 ? registry_revision(owner, wanted) : registry_newest_revision(owner);
    if (revision == NULL)
        return api_answer_error(request, 404, "revision %u is not in its history (see: fleetctl history %s)",
                                wanted, owner->name);
    json = revision_json(request, owner, revision);
    http_json_set_text_or_empty(json, "name", owner->name);
    http_json_set_text_or_empty(json, "unitFile", revision->content->text);
    return api_answer_json(request, json);
}

int api_history_get(struct api_request *request, struct err *err)
{
    const struct registry_unit *unit = find_unit(request);
    json_t *json, *revisions;

    if (unit == NULL)
        return 0;
    if (api_query_count(request, "revision") > 0)
        return answer_revision(request, unit, api_query(request, "revision"));
    json = json_object();
    revisions = json_array();
    for (size_t i = 0; i < unit->revision_count; i++)
        json_array_append_new(revisions, revision_json(request, unit, &unit->revisions[i]));
    http_json_set_text(json, "name", unit->name);
    http_json_set_array(json, "revisions", revisions);
    http_json_set_array(json, "events", events_json(api_registry(request), unit));
    return api_answer_json(request, json);
}

/* ---- explaining ---- */

static unsigned revision_of(const struct registry_unit *root, const struct registry_unit *unit)
{
    for (size_t i = root->revision_count; i-- > 0;)
        if (root->revisions[i].content == unit->content)
            return root->revisions[i].number;
    return 0;
}

char *api_rollout_text(const struct registry *registry, const struct scheduler *scheduler,
                       const struct registry_unit *unit)
{
    const struct registry_unit *template = registry_replica_template(registry, unit->name),
                               *root = template != NULL ? template : unit;
    const struct registry_revision *rollout = registry_rollout(root);
    struct scheduler_progress progress = {.waits_for = ""};
    _cleanup_(freep) char *own = NULL, *pause = NULL;

    if (rollout == NULL)
        return NULL;
    pause = scheduler_pause_text(scheduler, root->name, rollout->reason);
    own = unit->requirements->global
              ? xstrdup("")
              : xasprintf("it has revision %u of %s, and ", revision_of(root, unit), root->name);
    scheduler_rollout_progress(scheduler, root->name, &progress);
    return xasprintf("%srevision %u %s%s%s", own, rollout->number,
                     rollout->state == ROLLOUT_PAUSED ? "is paused: "
                     : rollout->state == ROLLOUT_DONE ? "is applied when its machine is reachable"
                                                      : "is being rolled out",
                     rollout->state == ROLLOUT_PAUSED ? pause
                     : progress.waits_for[0] != '\0'  ? ", which waits for "
                                                      : "",
                     rollout->state == ROLLOUT_RUNNING ? progress.waits_for : "");
}

/* ---- pause, resume, rollback ---- */

struct wish {
    json_t *body;
    const char *message; /* Borrowed from 'body'. */
    char *reason;        /* Who does it, and the message. */
    Fleet__RolloutStep step;
    uint64_t back_to;
    bool warns; /* The client takes a response with warnings. */
    bool with_group;
    bool dry_run, force; /* Of a rollback. */
    Fleet__ReleaseNote note;
};

static void wish_done(struct wish *wish)
{
    free(wish->reason);
    json_decref(wish->body);
}

static int read_wish(const Fleet__ApiRequest *message, struct wish *wish, const json_t **ret_units,
                     struct err *err)
{
    static const char *const words[] = {
        [FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE] = "pause",
        [FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME] = "resume",
        [FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK] = "rollback",
    };
    const char *action;
    const struct http_json_member members[] = {
        {"action", .text = &action},
        {"message", .text = &wish->message, .cut_at = CHANGE_MESSAGE_MAX},
        {"toRevision", .count = &wish->back_to},
        {"warnings", .flag = &wish->warns},
        {"group", .flag = &wish->with_group},
        {"dryRun", .flag = &wish->dry_run},
        {"force", .flag = &wish->force},
        {"units", .array = ret_units},
    };
    int i, r = api_read_body(message, members, ARRAY_SIZE(members), &wish->body, err);

    if (r >= 0)
        r = api_source_read(wish->body, &wish->note, err);
    if (r < 0)
        return r;
    wish->note.kind = FLEET__RELEASE_KIND__RELEASE_KIND_ROLLBACK;
    i = STR_INDEX(words, action);
    if (i < 0)
        return err_set(err, -EINVAL, "\"action\" must be one of pause, resume, rollback");
    wish->step = (Fleet__RolloutStep)i;
    if (wish->dry_run && wish->step != FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK)
        return err_set(err, -EINVAL, "only a rollback has a dry run");
    if (wish->with_group && wish->step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME)
        wish->warns = true; /* The response has a body in any case. */
    return api_check_list(*ret_units, "units", CHANGES_PER_COMMAND_MAX, err);
}

/* The registry checks whether the step makes sense for the revision that is the newest now. */
static int fill_change(const struct api_request *request, const struct wish *wish, const char *name,
                       Fleet__RolloutChange *change, struct err *err)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), name);
    const struct registry_revision *newest = unit != NULL ? registry_newest_revision(unit) : NULL;

    if (unit == NULL)
        return err_set(err, -ENOENT, "unit %s does not exist", name);
    if (newest == NULL) {
        _cleanup_(freep) char *why = no_history_text(api_registry(request), unit);

        return err_set(err, -EINVAL, "%s", why);
    }
    fleet__rollout_change__init(change);
    change->unit = unit->name;
    change->revision = newest->number;
    change->step = wish->step;
    change->back_to = wish->back_to <= UINT32_MAX ? (uint32_t)wish->back_to : UINT32_MAX;
    change->reason = wish->reason;
    return api_release_check_rollback(request, change, err);
}

/* "paused by root on node1: lunch". The caller owns it. */
static char *make_reason(const struct api_request *request, const struct wish *wish)
{
    static const char *const words[] = {
        [FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE] = "paused",
        [FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME] = "resumed",
        [FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK] = "rolled back",
    };

    return api_rollout_reason(request, words[wish->step], wish->message);
}

static void free_response(void *response)
{
    json_decref(response);
}

/* Appends to a list of the response, which is the request's work. */
static void tell(struct api_request *request, const char *key, const char *text)
{
    if (json_object_get(request->work, key) == NULL)
        json_object_set_new(request->work, key, json_array());
    json_array_append_new(json_object_get(request->work, key), http_json_text(text));
}

static void __attribute__((format(printf, 3, 4)))
add_warning(struct api_request *request, const struct wish *wish, const char *format, ...)
{
    _cleanup_(freep) char *text = NULL;
    va_list ap;

    va_start(ap, format);
    text = xvasprintf(format, ap);
    va_end(ap);
    if (wish->warns)
        tell(request, "warnings", text);
}

static int on_applied(struct api_request *request, struct err *err)
{
    if (json_object_size(request->work) > 0)
        return api_answer_json(request, json_incref(request->work));
    return api_answer_empty(request, 204);
}

struct rollback_context {
    struct api_request *request;
    const struct wish *wish;
    Fleet__ChangeRollouts *body;
    size_t named; /* The steps before those of the waiting units. */
};

/* Cuts the steps to those of the group, and checks them. If they pass, keeps their warnings for the response.
 */
static int check_rollbacks(void *data, const struct rollback_group *group, struct err *err)
{
    const struct rollback_context *context = data;
    Fleet__ChangeRollouts *body = context->body;
    _cleanup_(strlist_done) struct strlist warnings = {0};
    int r;

    body->n_changes = context->named + group->names.count - group->required;
    r = api_rollback_check(context->request, body, context->wish->force ? ROLLBACK_FORCED : 0, &warnings,
                           err);
    for (size_t i = 0; i < warnings.count; i++)
        add_warning(context->request, context->wish, "%s", warnings.items[i]);
    return r;
}

/* Adds the waiting units that the caller could also roll back by name, and checks all rollbacks. 'body' has
 * room for the steps, and borrows 'reason'. */
static int complete_rollback(struct api_request *request, const struct wish *wish,
                             struct rollback_group *group, char *reason, Fleet__ChangeRollouts *body,
                             struct err *err)
{
    const struct wish along = {.step = wish->step, .reason = reason};
    struct rollback_context context = {request, wish, body, body->n_changes};
    int r;

    for (size_t i = group->required; i < group->names.count;) {
        Fleet__RolloutChange *change = body->changes[context.named + i - group->required];
        struct err why = {0};

        if (!wish->with_group) {
            rollback_group_leave(group, i, "the request does not include it");
        } else if (fill_change(request, &along, group->names.items[i], change, &why) < 0) {
            rollback_group_leave(group, i, why.text);
        } else {
            change->failed = &body->changes[0]->unit; /* For release_took_along(). */
            change->n_failed = 1;
            i++;
        }
    }
    r = rollback_group_check(group, check_rollbacks, &context, err);
    for (size_t i = group->required; i < group->names.count; i++)
        tell(request, "alsoRolledBack", group->names.items[i]);
    for (size_t i = 0; i < group->left.count; i++) {
        if (api_sees(request, group->left.items[i]))
            add_warning(request, wish, ROLLBACK_GROUP_REFUSED, group->left.items[i], group->causes.items[i]);
        else
            add_warning(request, wish, ROLLBACK_GROUP_REFUSED, "a co-located unit",
                        "only an operator may roll it back");
    }
    return r;
}

/* Names the failed revisions that the user has asked for, and the rest of the units' releases. A dry run also
 * names the revisions, and has the refusal that the registry would give. */
static int describe_rollback(struct api_request *request, const struct wish *wish,
                             const Fleet__ChangeRollouts *body, struct err *err)
{
    _cleanup_(strlist_done) struct strlist warnings = {0};
    _cleanup_(json_decrefp) json_t *units = json_array(), *rest = api_rollback_rest(request, body, &warnings);

    for (size_t i = 0; i < body->n_changes; i++) {
        const Fleet__RolloutChange *step = body->changes[i];
        const struct registry_unit *unit = registry_unit(api_registry(request), step->unit);
        const struct registry_revision *to = registry_rollback_target(unit, step->back_to);

        if (to == NULL)
            return wish->dry_run ? registry_check_rollback(unit, step->back_to, err) : 0;
        if (revision_has_failed(to))
            add_warning(request, wish, "unit %s: revision %u was never healthy", unit->name, to->number);
        json_array_append_new(units, api_rollback_json(unit->name, step->revision, to->number));
    }
    for (size_t i = 0; i < warnings.count; i++)
        add_warning(request, wish, "%s", warnings.items[i]);
    if (wish->warns)
        http_json_set_array(request->work, "rest", json_incref(rest));
    if (wish->dry_run)
        http_json_set_array(request->work, "units", json_incref(units));
    return 0;
}

/* Warns if the unit went back with another one. Returns whether that leaves nothing to do for it. */
static bool warn_if_back(struct api_request *request, const struct wish *wish, const char *name,
                         const struct strlist *names)
{
    const struct registry *registry = api_registry(request);
    const struct registry_unit *unit = registry_unit(registry, name);

    if (wish->step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK && api_sees(request, name) &&
        rollout_group_is_back(registry, name, wish->back_to, names)) {
        add_warning(request, wish,
                    "unit %s was already rolled back with another unit; to go further back, use "
                    "--to with an earlier revision",
                    name);
        return true;
    }
    /* Without the warning, a success would say that the rejected revision runs. */
    if (wish->step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME && wish->warns &&
        rollout_group_is_back(registry, name, 0, &(struct strlist){0})) {
        add_warning(request, wish,
                    "unit %s: revision %u is not resumed, because it was rolled back with another "
                    "unit; to run that revision, apply or release it again",
                    name, registry_newest_revision(unit)->number - 1);
        return !api_rollout_is_open(unit);
    }
    return false;
}

/* The required units of 'group' are the request's own. Only a rollback has others. */
static int propose(struct api_request *request, struct wish *wish, struct rollback_group *group,
                   struct err *err)
{
    const struct strlist *units = &group->names;
    _cleanup_(freep) Fleet__RolloutChange *changes = xcalloc(units->count, sizeof *changes);
    _cleanup_(freep) Fleet__RolloutChange **list = xcalloc(units->count, sizeof *list);
    _cleanup_(freep) char *group_reason = xasprintf(ROLLBACK_GROUP_REASON "%s", wish->reason);
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;
    int r = 0;

    for (size_t i = 0; i < units->count; i++)
        list[i] = &changes[i];
    body.changes = list;
    body.message = (char *)wish->message;
    for (size_t i = 0; i < group->required && r >= 0; i++)
        if (!warn_if_back(request, wish, units->items[i], units))
            r = fill_change(request, wish, units->items[i], list[body.n_changes++], err);
    if (body.n_changes == 0)
        return on_applied(request, err);
    if (r >= 0 && wish->step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK) {
        body.release = api_source_for_command(api_registry(request), &wish->note);
        r = complete_rollback(request, wish, group, group_reason, &body, err);
        if (r >= 0)
            r = describe_rollback(request, wish, &body, err);
    }
    if (r >= 0 && wish->step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME && wish->with_group)
        for (size_t i = 0; i < body.n_changes; i++)
            tell(request, "resumed", changes[i].unit);
    if (r < 0)
        return r;
    return (wish->dry_run ? api_propose_dry_run : api_propose)(request, &body.base, on_applied);
}

int api_rollouts_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(wish_done) struct wish wish = {0};
    _cleanup_(rollback_group_done) struct rollback_group group = {0};
    const json_t *units;
    _cleanup_(json_decrefp) json_t *resumed = NULL;
    int r = read_wish(message, &wish, &units, err);

    if (r < 0)
        return r;
    if (wish.step != FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK && api_admit(request, PKI_ROLE_OPERATOR, err) < 0)
        return -EACCES;
    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, api_answer_done);
    if (wish.with_group && wish.step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME)
        units = resumed = rollout_group_to_resume(api_registry(request), units);
    for (size_t i = 0; i < json_array_size(units); i++)
        strlist_add(&group.names, json_string_value(json_array_get(units, i)) ?: "(no string)");
    group.required = group.names.count;
    if (wish.step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK) {
        scheduler_rollback_group(api_scheduler(request), false, &group);
        if (!wish.dry_run && !api_rollback_take_turn(request, message, &group.names))
            return 0;
    }
    wish.reason = make_reason(request, &wish);
    request->work = resumed != NULL ? json_pack("{s:[]}", "resumed") : json_object();
    request->work_free = free_response;
    return group.required > 0 ? propose(request, &wish, &group, err) : on_applied(request, err);
}
