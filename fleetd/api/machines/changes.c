/* SPDX-License-Identifier: Apache-2.0 */
/* Decisions of people about machines: POST /availability (cordon, drain, and back); POST /confirm-lost for
 * machines that will not return, after which the mass-failure brake does not count them
 * (fleetd/scheduler/scheduler.h); POST /members, which machines should vote (raftstore/voters.h). A
 * request changes all of its machines or none. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/applications/needed_by.h"
#include "fleetd/api/machines/machines.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/homes/left_behind.h"
#include "fleetd/scheduler/homes/replication.h"
#include "protocol/limits.h"
#include "raftstore/registry/machine_names.h"

/* How long a drain lets running jobs go on. */
#define JOBS_DEFAULT_MS 3600000u
#define JOBS_MAX_MS     (UINT64_C(365) * 24 * 3600000)

/* ---- reading ---- */

static void changes_free(void *data)
{
    Fleet__ChangeMachines *changes = data;

    fleet__change_machines__free_unpacked(changes, NULL);
}

/* The machines must be registered, unless the request was carried out before. */
static int read_machines(const struct api_request *request, const json_t *ids, Fleet__ChangeMachines *changes,
                         struct err *err)
{
    if (json_array_size(ids) == 0)
        return err_set(err, -EINVAL, "no machines are given");
    if (json_array_size(ids) > MACHINES_MAX)
        return err_set(err, -E2BIG, "%zu machines are given, the limit is %u", json_array_size(ids),
                       MACHINES_MAX);
    changes->changes = xcalloc(json_array_size(ids), sizeof *changes->changes);
    for (size_t i = 0; i < json_array_size(ids); i++) {
        const char *id = json_string_value(json_array_get(ids, i));
        Fleet__MachineChange *change;

        if (id == NULL)
            return err_set(err, -EINVAL, "unable to decode body: each machine must be a string");
        if (api_earlier(request) == NULL && api_find_machine(api_registry(request), id, NULL, err) < 0)
            return -ENOENT;
        change = changes->changes[changes->n_changes++] = NEW0(Fleet__MachineChange);
        fleet__machine_change__init(change);
        change->machine_id = xstrdup(id);
    }
    return 0;
}

/* ---- deciding ---- */

static int set_lost(const struct api_request *request, const json_t *body, Fleet__MachineChange *change,
                    struct err *err)
{
    if (scheduler_machine_state(api_scheduler(request), change->machine_id) == MACHINE_READY)
        return err_set(err, -EEXIST, "machine %s is reachable, so it cannot be marked as lost",
                       registry_machine_name(api_registry(request), change->machine_id));
    change->verdict = FLEET__VERDICT__VERDICT_LOST;
    change->confirmed = true;
    return 0;
}

static int set_availability(const struct api_request *request, const json_t *body,
                            Fleet__MachineChange *change, struct err *err)
{
    static const char *const words[] = {
        [FLEET__AVAILABILITY__AVAILABILITY_ACTIVE] = "active",
        [FLEET__AVAILABILITY__AVAILABILITY_CORDONED] = "cordoned",
        [FLEET__AVAILABILITY__AVAILABILITY_DRAINING] = "draining",
    };
    const json_t *deadline = http_json_get(body, "deadlineMs");
    uint64_t jobs_ms = JOBS_DEFAULT_MS;
    const char *word;
    int i, r = http_json_get_string(body, "availability", &word, err);

    if (r < 0)
        return err_prefix(err, r, "unable to decode body");
    i = STR_INDEX(words, word);
    if (i < 0)
        return err_set(err, -EINVAL, "availability must be active, cordoned or draining, not \"%s\"", word);
    if (deadline != NULL && !http_json_is_count(deadline, &jobs_ms))
        return err_set(err, -EINVAL, "deadlineMs must be a whole number");
    change->availability = (Fleet__Availability)i;
    if (change->availability == FLEET__AVAILABILITY__AVAILABILITY_DRAINING &&
        registry_level(api_registry(request)) >= FEATURE_LEVEL_JOBS)
        change->drain_wait_ms = jobs_ms < JOBS_MAX_MS ? jobs_ms : JOBS_MAX_MS;
    return 0;
}

/* ---- votes ---- */

/* Sets whether the machine should vote. An administrator who allows that trusts the machine with the
 * cluster's data. */
static int set_preference(const struct api_request *request, const json_t *body, Fleet__MachineChange *change,
                          struct err *err)
{
    static const char *const words[] = {
        [FLEET__VOTE_WISH__VOTE_WISH_UNCHANGED] = "",
        [FLEET__VOTE_WISH__VOTE_WISH_AUTOMATIC] = "automatic",
        [FLEET__VOTE_WISH__VOTE_WISH_ALWAYS] = "voter",
        [FLEET__VOTE_WISH__VOTE_WISH_NEVER] = "never",
    };
    const char *word;
    int i, r = http_json_get_string(body, "preference", &word, err);

    if (r < 0)
        return err_prefix(err, r, "unable to decode body");
    i = STR_INDEX(words, word);
    if (i < 0)
        return err_set(err, -EINVAL, "preference must be automatic, voter or never, not \"%s\"", word);
    change->vote = (Fleet__VoteWish)i;
    change->trusted = registry_level(api_registry(request)) >= FEATURE_LEVEL_TRUST &&
                      (change->vote == FLEET__VOTE_WISH__VOTE_WISH_AUTOMATIC ||
                       change->vote == FLEET__VOTE_WISH__VOTE_WISH_ALWAYS);
    return 0;
}

static int set_vote(const struct api_request *request, const json_t *body, Fleet__MachineChange *change,
                    struct err *err)
{
    const json_t *leaving = http_json_get(body, "leaving");
    int r = set_preference(request, body, change, err);

    if (r < 0)
        return r;
    if (leaving != NULL && !json_is_boolean(leaving))
        return err_set(err, -EINVAL, "unable to decode body: leaving must be true or false");
    if (leaving != NULL)
        change->leaving = json_is_true(leaving) ? FLEET__LEAVING__LEAVING_YES : FLEET__LEAVING__LEAVING_NO;
    if (change->vote == FLEET__VOTE_WISH__VOTE_WISH_UNCHANGED && leaving == NULL)
        return err_set(err, -EINVAL, "neither preference nor leaving is given");
    return 0;
}

/* Checks the changes together, because each alone might be possible. A voter that should not vote any more
 * is accepted: it stays one until it can be replaced. */
static int check_votes(const struct api_request *request, const Fleet__ChangeMachines *changes,
                       struct err *err)
{
    const struct voters_facts *facts = request->api->backend.voters(request->api->data);
    _cleanup_(freep) uint64_t *ids = xcalloc(changes->n_changes, sizeof *ids);

    if (facts == NULL)
        return err_set(err, -EBUSY, "this machine is no longer the leader");
    for (size_t i = 0; i < changes->n_changes; i++)
        ids[i] = registry_machine(api_registry(request), changes->changes[i]->machine_id)->server_id;
    switch (changes->changes[0]->vote) {
    case FLEET__VOTE_WISH__VOTE_WISH_ALWAYS: return voters_may_promote(facts, ids, changes->n_changes, err);
    case FLEET__VOTE_WISH__VOTE_WISH_NEVER: return voters_may_demote(facts, ids, changes->n_changes, err);
    default: return 0;
    }
}

static int decide(struct api_request *request, const Fleet__ApiRequest *message,
                  int (*set)(const struct api_request *request, const json_t *body,
                             Fleet__MachineChange *change, struct err *err),
                  int (*check)(const struct api_request *request, const Fleet__ChangeMachines *changes,
                               struct err *err),
                  api_step *applied, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    Fleet__ChangeMachines *changes = api_work_new(request, sizeof *changes, changes_free);
    const json_t *ids;
    const struct http_json_member members[] = {{"machines", .array = &ids}};
    int r = api_read_body(message, members, ARRAY_SIZE(members), &body, err);

    fleet__change_machines__init(changes);
    if (r >= 0)
        r = read_machines(request, ids, changes, err);
    /* A repeated request is not checked again: its own change may have altered the facts. */
    if (r >= 0 && api_earlier(request) != NULL)
        return api_answer_earlier(request, applied);
    for (size_t i = 0; r >= 0 && i < changes->n_changes; i++)
        r = set(request, body, changes->changes[i], err);
    if (r >= 0 && check != NULL)
        r = check(request, changes, err);
    if (r < 0)
        return r;
    return api_propose(request, &changes->base, applied);
}

/* ---- requests ---- */

int api_machines_confirm_lost(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    return decide(request, message, set_lost, NULL, api_answer_done, err);
}

/* Whether a copy that is to stop has not ended yet. The last run of a job may take long. */
static bool still_runs(const struct scheduler *scheduler, const struct registry_copy *copy)
{
    return copy_may_run(scheduler_report(scheduler, copy->machine_id, copy->unit->name));
}

/* Whether the unit is placed on the machine, or still runs there. */
static bool is_on(const struct api_request *request, const struct registry_unit *unit, const char *machine_id)
{
    for (const struct registry_copy *copy = unit->requirements->global ? NULL : registry_first_copy(unit);
         copy != NULL; copy = registry_next_copy(copy))
        if (streq(copy->machine_id, machine_id) &&
            (copy->role != COPY_STOPPING || still_runs(api_scheduler(request), copy)))
            return true;
    return false;
}

/* The names are sorted. A unit in a handover may be there twice. */
static void find_units(const struct api_request *request, struct strlist *ret)
{
    const Fleet__ChangeMachines *changes = request->work;
    const struct registry_unit *unit;

    for (size_t i = 0; i < changes->n_changes; i++)
        REGISTRY_FOREACH (unit, api_registry(request), INDEX_ON_MACHINE, changes->changes[i]->machine_id)
            if (is_on(request, unit, changes->changes[i]->machine_id))
                strlist_add(ret, unit->name);
    strlist_sort(ret);
}

/* Answers with the units on the machines, for clients that wait until a machine is empty. */
static int made_available(struct api_request *request, struct err *err)
{
    _cleanup_(strlist_done) struct strlist units = {0}, moving = {0};
    const struct scheduler *scheduler = api_scheduler(request);
    const struct registry *registry = api_registry(request);
    json_t *answer = json_object(), *names = json_array(), *jobs = json_array();

    find_units(request, &units);
    for (size_t i = 0; i < units.count; i++) {
        const struct registry_unit *unit = registry_unit(registry, units.items[i]);
        _cleanup_(freep) char *left = left_behind_by_drain(registry, unit);

        if (i > 0 && streq(units.items[i], units.items[i - 1]))
            continue;
        json_array_append_new(names, http_json_text(units.items[i]));
        if (replication_after_drain(scheduler, registry, unit, NULL).is_available)
            http_json_add_text(answer, "replicated", unit->name);
        if (unit->desired == UNIT_STATE_LAUNCHED && registry_binding(registry, unit) == NULL)
            strlist_add(&moving, unit->name);
        if (left != NULL)
            http_json_add_text(answer, "warnings", left);
        if (scheduler_is_at_work(scheduler, unit))
            json_array_append_new(jobs, http_json_text(units.items[i]));
    }
    needed_by_warn(answer, registry, &moving);
    http_json_set_array(answer, "units", names);
    http_json_set_array(answer, "runningJobs", jobs);
    return api_answer_json(request, answer);
}

int api_machines_availability(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    return decide(request, message, set_availability, NULL, made_available, err);
}

int api_members_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    return decide(request, message, set_vote, check_votes, api_answer_done, err);
}
