/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/homes/homes.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/checks/checks.h"
#include "fleetd/scheduler/homes/replication.h"
#include "units/name.h"

#define HOMES_LISTED_MAX 1000u
#define LOOK_MS          5000u
#define REPLY_MS         5000u /* Beyond the time for which a machine waits for a deletion. */

/* ---- GET /homes ---- */

/* Whether a drain may leave the replicated unit on its home, and no other machine could take it. */
static bool stays_in_drain(const struct scheduler *scheduler, const struct registry *registry,
                           const struct registry_home *home)
{
    const struct registry_unit *unit = registry_unit(registry, home->unit);
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    if (!replication_after_drain(scheduler, registry, unit, NULL).is_available)
        return false;
    for (size_t i = 0; i < count; i++) {
        _cleanup_(freep) char *refusal = scheduler_move_refusal(scheduler, unit, machines[i]->id);

        if (refusal == NULL && !streq(machines[i]->id, home->machine_id))
            return false;
    }
    return true;
}

static json_t *home_json(const struct scheduler *scheduler, const struct registry *registry,
                         const struct registry_home *home)
{
    _cleanup_(freep) char *if_lost = replication_remedy(scheduler, registry, home);
    json_t *json = json_object();

    http_json_set_text(json, "unit", home->unit);
    http_json_set_text(json, "machineID", home->machine_id);
    http_json_set_text(json, "hostname", registry_home_name(registry, home));
    json_object_set_new(json, "destroyed", json_boolean(registry_unit(registry, home->unit) == NULL));
    http_json_set_array(json, "directories", http_json_texts(&home->directories));
    http_json_set_if_true(json, "leftByApplication", home->left_by != NULL);
    if (registry_unit(registry, home->unit) == NULL && home->stage != HOME_EMPTY)
        http_json_set_array(json, "leftData", http_json_texts(&home->data));
    http_json_set_text(json, "ifLost", if_lost);
    http_json_set_if_true(json, "staysInDrain", stays_in_drain(scheduler, registry, home));
    return json;
}

int api_homes_get(struct api_request *request, struct err *err)
{
    const struct registry *registry = api_registry(request);
    const char *machine_id = api_query(request, "machineID"), *name = api_query(request, "unit");
    json_t *homes = json_array(), *json = json_pack("{s:o}", "homes", homes);
    char *data = (char *)api_query(request, "data");
    size_t left_out = 0;

    for (const struct registry_home *home = registry_first_home(registry); home != NULL;
         home = registry_next_home(registry, home)) {
        const struct registry_unit *unit;

        if ((machine_id[0] != '\0' && !streq(home->machine_id, machine_id)) ||
            (name[0] != '\0' && !streq(home->unit, name)) ||
            (data[0] != '\0' && !state_overlaps(&home->data, &(struct strlist){.items = &data, .count = 1})))
            continue;
        unit = registry_unit(registry, home->unit);
        if (unit != NULL && registry_home_of(registry, unit) == NULL)
            continue;
        if (json_array_size(homes) < HOMES_LISTED_MAX)
            json_array_append_new(homes, home_json(api_scheduler(request), registry, home));
        else
            left_out++;
    }
    http_json_set_count(json, "leftOut", left_out);
    return api_answer_json(request, json);
}

/* ---- requests that change a home ---- */

static void work_free(void *data)
{
    struct home_request *work = data;

    api_ask_cancel(work->ask);
    ask_group_done(&work->asked);
    move_group_done(&work->group);
    strlist_done(&work->refusers);
    strlist_done(&work->swept_ids);
    strlist_done(&work->directories);
    json_decref(work->response);
    free(work->unit);
    free(work);
}

int home_request_begin(struct api_request *request, const Fleet__ApiRequest *message, json_t **ret_body,
                       struct err *err)
{
    struct home_request *work;
    const char *name = "";
    int r = http_json_parse_object(message->body.data, message->body.len, ret_body, err);

    if (r >= 0)
        r = http_json_get_string(*ret_body, "unit", &name, err);
    if (r >= 0)
        r = unit_name_check_stored(name, err);
    if (r >= 0 && unit_name_is_template(name))
        r = err_set(err, -EINVAL, "%s is a template: name one of its instances", name);
    if (r >= 0 && registry_level(api_registry(request)) < FEATURE_LEVEL_APPLICATIONS)
        r = err_set(err, -EPROTO,
                    "units have homes when all hosts of the cluster run fleet %s or newer (fleetctl "
                    "list-machines says which do not)",
                    level_row(FEATURE_LEVEL_APPLICATIONS)->version);
    if (r < 0)
        return r;
    work = api_work_new(request, sizeof *work, work_free);
    work->request = request;
    work->unit = xstrdup(name);
    return 0;
}

void home_request_find_directories(struct home_request *work)
{
    const struct registry *registry = api_registry(work->request);
    const struct registry_unit *unit = registry_unit(registry, work->unit);

    strlist_copy(&work->directories, unit != NULL
                                         ? &unit->requirements->state.directories
                                         : &registry_recorded_home(registry, work->unit)->directories);
}

int home_request_look(struct home_request *work, const struct strlist *directories, api_host_done *done,
                      struct err *err)
{
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;
    int r;

    query.question = FLEET__HOST_QUESTION__HOST_QUESTION_STATUS;
    query.unit = work->unit;
    query.max_bytes = UNIT_ANSWER_MAX;
    query.state_directories = directories->items;
    query.n_state_directories = directories->count;
    r = api_ask(work->request, work->to, &query, LOOK_MS, done, work, &work->ask, err);
    return r == -EIO ? err_prefix(err, -EBUSY, "cannot check the new home") : r;
}

int home_request_read_look(struct home_request *work, const Fleet__HostReply *reply, const char *why,
                           json_t **ret, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *json = NULL;
    int r;

    work->ask = NULL;
    if (reply == NULL || reply->error[0] != '\0')
        return err_set(err, -EBUSY, "cannot check the new home: %s", reply != NULL ? reply->error : why);
    r = http_json_parse_object(reply->json.data, reply->json.len, &json, err);
    if (r >= 0)
        *ret = json_incref(json_object_get(json, "stateDirectories"));
    return r;
}

Fleet__HostRequest home_request_clean_query(const struct home_request *work)
{
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;

    query.question = FLEET__HOST_QUESTION__HOST_QUESTION_CLEAN;
    query.is_dry_run = work->is_dry_run;
    query.unit = work->unit;
    query.state_directories = work->directories.items;
    query.n_state_directories = work->directories.count;
    return query;
}

int home_request_clean(struct home_request *work, bool only_displaced, api_host_done *done, struct err *err)
{
    Fleet__HostRequest query = home_request_clean_query(work);

    query.only_displaced = only_displaced;
    return api_ask(work->request, work->from, &query, API_ORDER_WAIT_MS_MAX + REPLY_MS, done, work,
                   &work->ask, err);
}

int home_request_read_clean(struct home_request *work, const json_t *body, struct err *err)
{
    const struct http_json_member members[] = {{"force", .flag = &work->forces},
                                               {"displaced", .flag = &work->with_displaced},
                                               {"dryRun", .flag = &work->is_dry_run}};
    const int r = http_json_read(body, members, ARRAY_SIZE(members), err);

    /* An older machine would delete the data. */
    if (r >= 0 && work->is_dry_run && registry_level(api_registry(work->request)) < FEATURE_LEVEL_RESTORES)
        return err_set(err, -EPROTO,
                       "a dry run waits until all hosts run fleet %s or newer (fleetctl list-machines says "
                       "which do not)",
                       level_row(FEATURE_LEVEL_RESTORES)->version);
    return r;
}

int home_request_propose(struct home_request *work, api_step *applied)
{
    Fleet__HomeChange change = FLEET__HOME_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeHomes body = FLEET__CHANGE_HOMES__INIT;

    change.unit = work->unit;
    change.step = work->step;
    change.from = work->from;
    change.to = work->to;
    if (work->swept_ids.count > 0) {
        change.swept = work->swept_ids.items;
        change.n_swept = work->swept_ids.count;
        change.directories = work->directories.items;
        change.n_directories = work->directories.count;
    }
    body.changes = list;
    body.n_changes = 1;
    return api_propose(work->request, &body.base, applied);
}

/* ---- the setting sticky_state ---- */

void api_home_warn_of_setting(json_t *json, const struct registry *registry)
{
    const struct registry_unit *unit;
    size_t count = 0;

    REGISTRY_FOREACH (unit, registry, INDEX_ALL, "")
        if (check_escapes_sticky_state(registry, unit->requirements) &&
            registry_history_owner(registry, unit) == unit && count++ < HOMES_LISTED_MAX) {
            _cleanup_(freep) char *text = xasprintf("%s " CHECK_START_FIRST_WARNING, unit->name);

            http_json_add_text(json, "warnings", text);
        }
}
