/* SPDX-License-Identifier: Apache-2.0 */
/* POST /rollbacks: the rollback of an application. raftstore/registry/releases/undo.h chooses the units, and
 * one command rolls them back. With a restore point, restore_points/returns.h does. */
#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <limits.h>

#include "base/alloc.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/releases/record.h"
#include "fleetd/api/releases/releases.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/releases/source.h"
#include "fleetd/api/restore_points/returns.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/rollback.h"
#include "fleetd/scheduler/rollouts/rollback_group.h"
#include "protocol/message.h"
#include "raftstore/registry/releases/undo.h"
#include "raftstore/registry/releases/verdict.h"

/* The request's work. */
struct wish {
    json_t *body;
    const char *id, *message; /* Borrowed from 'body'. */
    uint64_t returns_to;      /* UINT64_MAX: not given, like 'if_newest'. */
    uint64_t if_newest;
    uint64_t point_id; /* 0: not given. */
    bool dry_run, force, with_state;
    Fleet__ReleaseNote note;
    json_t *response; /* It is made before the command, which ends what the choice has borrowed. */
};

static void wish_free(void *data)
{
    struct wish *wish = data;

    json_decref(wish->body);
    json_decref(wish->response);
    free(wish);
}

static int read_wish(const Fleet__ApiRequest *message, struct wish *wish, struct err *err)
{
    const struct http_json_member members[] = {
        {"application", .text = &wish->id},
        {"message", .text = &wish->message, .cut_at = CHANGE_MESSAGE_MAX},
        {"release", .count = &wish->returns_to, .otherwise = UINT64_MAX},
        {"ifNewest", .count = &wish->if_newest, .otherwise = UINT64_MAX},
        {"restorePoint", .count = &wish->point_id},
        {"withState", .flag = &wish->with_state},
        {"dryRun", .flag = &wish->dry_run},
        {"force", .flag = &wish->force},
    };
    const int r = api_read_body(message, members, ARRAY_SIZE(members), &wish->body, err);

    if (r < 0)
        return r;
    if (wish->id[0] == '\0')
        return err_set(err, -EINVAL, "\"application\" must be the ID of an application");
    if (wish->returns_to == 0 || (wish->returns_to >= UINT_MAX && wish->returns_to != UINT64_MAX))
        return err_set(err, -EINVAL, "there is no release %" PRIu64, wish->returns_to);
    return api_source_read(wish->body, &wish->note, err);
}

static struct return_wish return_wish_of(const struct wish *wish)
{
    return (struct return_wish){.point_id = wish->point_id,
                                .release = wish->returns_to < UINT_MAX ? (unsigned)wish->returns_to + 1 : 0,
                                .with_state = wish->with_state,
                                .dry_run = wish->dry_run,
                                .force = wish->force,
                                .message = wish->message};
}

/* ---- the response ---- */

static const char *cause_word(enum undo_fate fate)
{
    switch (fate) {
    case UNDO_JOB: return "job";
    case UNDO_MISFIT: return "form";
    case UNDO_ADDED: return "added";
    case UNDO_REMOVED: return "removed";
    case UNDO_GONE: return "gone";
    default: return "back";
    }
}

/* The caller owns the text. */
static char *left_text(const struct undo_unit *unit)
{
    switch (unit->fate) {
    case UNDO_JOB:
        return xasprintf("%s is a job: it does not run again, and what it has done stays", unit->name);
    case UNDO_MISFIT:
        return xasprintf(
            "%s stays, because its earlier unit file is %s: to go back, apply the earlier Compose file",
            unit->name, misfit_text(unit->misfit));
    case UNDO_ADDED: return xasprintf("%s was added, and stays: to remove it, destroy it", unit->name);
    case UNDO_REMOVED:
        return xasprintf("%s was removed, and does not return: to get it back, apply its file", unit->name);
    case UNDO_GONE:
        return xasprintf("%s has been destroyed or taken over since release %u", unit->name, unit->release);
    case UNDO_ROLLED_BACK: return xasprintf("%s has been rolled back automatically", unit->name);
    default: return xasprintf("%s has the earlier unit file already", unit->name);
    }
}

static json_t *left_json(const struct undo_unit *unit)
{
    _cleanup_(freep) char *text = left_text(unit);
    json_t *json = json_object();

    http_json_set_text_or_empty(json, "name", unit->name);
    http_json_set_text_or_empty(json, "cause", cause_word(unit->fate));
    http_json_set_text_or_empty(json, "text", text);
    return json;
}

static json_t *unit_json(const struct undo_unit *unit)
{
    json_t *json = api_rollback_json(unit->name, unit->from, unit->to);

    http_json_set_nonzero(json, "revision", unit->revision);
    if (unit->skips)
        http_json_set_count(json, "skippedRevision", unit->previous);
    return json;
}

static json_t *describe(const struct api_request *request, const struct release_list *list,
                        const struct undo *undo)
{
    json_t *json = json_pack("{s:s, s:[], s:[], s:[]}", "result", "rolled-back", "units", "left", "warnings");

    http_json_set_count(json, "newest", undo->newest);
    http_json_set_nonzero(json, "undoes", undo->undoes);
    http_json_set_count(json, "returnsTo",
                        release_restored_by(api_registry(request), list, undo->undoes, undo->returns_to));
    for (const struct undo_unit *unit = undo->units; unit < undo->units + undo->count; unit++) {
        if (!api_sees(request, unit->name))
            continue;
        if (unit->fate == UNDO_GOES_BACK)
            json_array_append_new(json_object_get(json, "units"), unit_json(unit));
        else
            json_array_append_new(json_object_get(json, "left"), left_json(unit));
    }
    return json;
}

/* Says why nothing changes, and how to undo the release before. The caller owns the text. */
static char *explain_no_change(const struct release_list *list, const struct undo *undo)
{
    const struct registry_release *before = release_in_effect(list, undo->returns_to);
    struct strbuf text = {0};

    if (undo->undoes == 0) {
        strbuf_addf(&text, "no unit has to go back to release %u", undo->returns_to);
        return strbuf_take(&text);
    }
    if (undo_count(undo, UNDO_ROLLED_BACK) > 0)
        strbuf_addf(&text, "release %u has been undone automatically", undo->undoes);
    else
        strbuf_addf(&text, "release %u has changed no unit that can go back", undo->undoes);
    if (before != NULL && before != list->items)
        strbuf_addf(&text, "; to undo release %u, too, use --release=%u", before->number, before->number - 1);
    return strbuf_take(&text);
}

static int answer_no_change(struct api_request *request, const struct release_list *list,
                            const struct undo *undo)
{
    _cleanup_(freep) char *reason = explain_no_change(list, undo);
    json_t *json = describe(request, list, undo);

    http_json_set_text(json, "result", undo_count(undo, UNDO_ROLLED_BACK) > 0 ? "already-back" : "nothing");
    http_json_set_text(json, "reason", reason);
    return api_answer_json(request, json);
}

static int on_passed(struct api_request *request, struct err *err)
{
    struct wish *wish = request->work;

    return api_answer_json(request, TAKE_PTR(wish->response));
}

/* The command has refused every other release in between, and has given each unit its next revision. */
static int on_applied(struct api_request *request, struct err *err)
{
    struct wish *wish = request->work;
    json_t *unit;
    size_t i;

    http_json_set_count(wish->response, "releaseNumber",
                        (uint64_t)json_integer_value(json_object_get(wish->response, "newest")) + 1);
    json_array_foreach (json_object_get(wish->response, "units"), i, unit)
        http_json_set_count(unit, "revision",
                            (uint64_t)json_integer_value(json_object_get(unit, "fromRevision")) + 1);
    return on_passed(request, err);
}

static int answer_repeated(struct api_request *request, struct err *err)
{
    const struct wish *wish = request->work;
    const struct release_list *list = registry_releases(api_registry(request), wish->id);
    const struct return_wish back = return_wish_of(wish);
    _cleanup_(undo_done) struct undo undo = {0};
    const struct registry_release *release = NULL;
    json_t *json;

    for (size_t i = 0; list != NULL && i < list->count; i++)
        if (list->items[i].id == request->version && list->items[i].kind == RELEASE_UNDO)
            release = &list->items[i];
    json = list != NULL ? api_return_recall(request, list, &back, release) : NULL;
    if (json == NULL && release != NULL) {
        undo_recall(api_registry(request), list, release, &undo);
        json = describe(request, list, &undo);
        http_json_set_count(json, "releaseNumber", release->number);
    }
    if (json != NULL)
        return api_answer_json(request, json);
    return err_set(err, -ESTALE,
                   "the rollback was carried out earlier, and the cluster has forgotten its release since");
}

/* ---- the decision ---- */

static int check_owner(const struct api_request *request, const struct release_list *list,
                       const struct undo *undo, struct err *err)
{
    _cleanup_(freep) char *user = api_describe_user(request);

    if (!api_is_releaser(request))
        return 0;
    for (unsigned number = undo->returns_to + 1; number <= (undo->undoes ?: undo->newest); number++)
        if (!streq(release_list_find(list, number)->user, user))
            return err_set(err, -EACCES, "release %u is another user's: only an operator may undo it",
                           number);
    return 0;
}

static int choose(const struct api_request *request, const struct wish *wish, const struct release_list *list,
                  struct undo *undo, struct err *err)
{
    const struct registry *registry = api_registry(request);
    int r = undo_choose(registry, list, wish->returns_to != UINT64_MAX ? (unsigned)wish->returns_to : 0, undo,
                        err);

    if (r >= 0)
        r = check_owner(request, list, undo, err);
    if (r >= 0)
        r = undo_check(registry, list, undo, err);
    if (r >= 0 && undo_count(undo, UNDO_GOES_BACK) > CHANGES_PER_COMMAND_MAX)
        return err_set(err, -E2BIG, "a rollback changes at most %u units: apply the earlier files instead",
                       CHANGES_PER_COMMAND_MAX);
    return r;
}

/* 'body' has room for the steps, and borrows 'reason'. */
static int fill_steps(const struct api_request *request, const struct undo *undo, char *reason,
                      Fleet__ChangeRollouts *body, struct strlist *warnings, struct err *err)
{
    int r = 0;

    for (const struct undo_unit *unit = undo->units; unit < undo->units + undo->count && r >= 0; unit++) {
        Fleet__RolloutChange *step;

        if (unit->fate != UNDO_GOES_BACK)
            continue;
        step = body->changes[body->n_changes++];
        step->unit = (char *)unit->name;
        step->revision = unit->from;
        step->step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK;
        step->back_to = unit->to;
        step->reason = reason;
        if (unit->skips)
            strlist_take(warnings,
                         xasprintf("unit %s: revision %u was never healthy, so it returns to revision %u",
                                   unit->name, unit->previous, unit->to));
        r = api_release_check_rollback(request, step, err);
    }
    return r;
}

/* A unit of another release that waits for one of 'names' starts its new revision after the rollback. */
static void warn_of_waiting(const struct api_request *request, const struct strlist *names,
                            struct strlist *warnings)
{
    _cleanup_(rollback_group_done) struct rollback_group group = {0};

    strlist_copy(&group.names, names);
    scheduler_rollback_group(api_scheduler(request), false, &group);
    while (group.names.count > group.required)
        rollback_group_leave(&group, group.required, "it is no part of the release");
    for (size_t i = 0; i < group.left.count; i++)
        strlist_take(warnings, xasprintf(ROLLBACK_GROUP_REFUSED, group.left.items[i], group.causes.items[i]));
}

static int propose(struct api_request *request, const struct release_list *list, const struct undo *undo,
                   const struct strlist *names, struct err *err)
{
    struct wish *wish = request->work;
    _cleanup_(freep) Fleet__RolloutChange **steps =
        message_list_new(&fleet__rollout_change__descriptor, names->count);
    _cleanup_(freep) char *reason = api_rollout_reason(request, "rolled back", "");
    _cleanup_(strlist_done) struct strlist warnings = {0};
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;
    int r;

    body.changes = steps;
    r = fill_steps(request, undo, reason, &body, &warnings, err);
    if (r >= 0)
        r = api_rollback_check(request, &body, wish->force ? ROLLBACK_FORCED : 0, &warnings, err);
    if (r >= 0) /* It comes last: the force that it advises also allows other data. */
        r = undo_check_whole(undo, wish->force, err);
    if (r < 0)
        return r;
    warn_of_waiting(request, names, &warnings);
    wish->response = describe(request, list, undo);
    json_object_set_new(wish->response, "warnings", http_json_texts(&warnings));
    wish->note.kind = FLEET__RELEASE_KIND__RELEASE_KIND_UNDO;
    wish->note.returns_to = undo->returns_to;
    wish->note.undoes = undo->undoes;
    wish->note.set = release_list_newest(list)->set;
    wish->note.if_version = release_list_newest(list)->version;
    body.release = &wish->note;
    body.message = (char *)wish->message;
    if (wish->dry_run)
        return api_propose_dry_run(request, &body.base, on_passed);
    return api_propose(request, &body.base, on_applied);
}

static int decide_undo(struct api_request *request, const Fleet__ApiRequest *message,
                       const struct release_list *list, struct err *err)
{
    const struct wish *wish = request->work;
    _cleanup_(undo_done) struct undo undo = {0};
    _cleanup_(strlist_done) struct strlist names = {0};
    int r = choose(request, wish, list, &undo, err);

    if (r < 0)
        return r;
    for (size_t i = 0; i < undo.count; i++)
        if (undo.units[i].fate == UNDO_GOES_BACK)
            strlist_add(&names, undo.units[i].name);
    if (names.count == 0) {
        r = undo_check_whole(&undo, wish->force, err);
        return r < 0 ? r : answer_no_change(request, list, &undo);
    }
    if (!wish->dry_run && !api_rollback_take_turn(request, message, &names))
        return 0;
    return propose(request, list, &undo, &names, err);
}

static int decide(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    struct wish *wish = request->work;
    const struct return_wish back = return_wish_of(wish);
    const struct registry_release *newest;
    const struct registry_point *point;
    const struct release_list *list;
    int r = api_record_find(request, wish->id, &list, err);

    if (r < 0)
        return r;
    if (list == NULL)
        return err_set(err, -EINVAL, "the application has no release yet");
    newest = release_list_newest(list);
    if (wish->if_newest != UINT64_MAX && wish->if_newest != newest->number)
        return err_set(err, -ESTALE, "release %u by %s has arrived meanwhile", newest->number, newest->user);
    r = api_return_find(request, list, &back, &point, err);
    if (r < 0)
        return r;
    if (point == NULL)
        return decide_undo(request, message, list, err);
    return api_return_propose(request, message, list, point, &back, &wish->response, on_passed, err);
}

int api_rollbacks_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    struct wish *wish = api_work_new(request, sizeof *wish, wish_free);
    /* The certificate may have been revoked while the request has waited. */
    int r = api_admit(request, PKI_ROLE_RELEASER, err);

    if (r >= 0)
        r = read_wish(message, wish, err);
    if (r < 0)
        return r;
    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, answer_repeated);
    return decide(request, message, err);
}
