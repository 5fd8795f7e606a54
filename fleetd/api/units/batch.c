/* SPDX-License-Identifier: Apache-2.0 */
/* POST /units: changes many units in one command. The first error refuses the request, and names its unit. */
#include <config.h>

#include "fleetd/api/images/digests.h"
#include "fleetd/api/units/batch.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/releases/source.h"
#include "fleetd/api/restore_points/points.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/unit_turns.h"
#include "fleetd/api/units/devices.h"
#include "fleetd/http/json.h"
#include "protocol/api_reasons.h"
#include "protocol/decode.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/releases/releases.h"
#include "raftstore/registry/replicas.h"

/* ---- answering ---- */

static const char *state_word(const struct item *item, const struct registry_unit *unit)
{
    switch (item->desired) {
    case FLEET__DESIRED_STATE__DESIRED_LOADED: return unit_state_to_string(UNIT_STATE_LOADED);
    case FLEET__DESIRED_STATE__DESIRED_LAUNCHED: return unit_state_to_string(UNIT_STATE_LAUNCHED);
    case FLEET__DESIRED_STATE__DESIRED_INACTIVE: return unit_state_to_string(UNIT_STATE_INACTIVE);
    default: return unit_state_to_string(unit != NULL ? registry_wanted_state(unit) : UNIT_STATE_INACTIVE);
    }
}

/* The number of replicas in the unit file, and the number that the cluster keeps. */
static void set_replicas(json_t *json, const struct item *item, const struct registry_unit *unit)
{
    const struct requirements *requirements = item->requirements;

    if (!item->apply || requirements == NULL || !requirements->has_replicas)
        return;
    http_json_set_count(json, "fileReplicas", requirements->replicas);
    http_json_set_count(json, "replicas", change_replicas(unit, requirements));
    http_json_set_nonzero(json, "replicasBefore", item->replicas_before);
}

/* The rollout that the client is to follow. That of a repeated request may have ended since 'version'. */
static const struct registry_revision *find_rollout(const struct registry_unit *unit, uint64_t version,
                                                    bool repeated)
{
    for (size_t i = 0; i < unit->revision_count && repeated; i++)
        if (unit->revisions[i].since == version && unit->revisions[i].state != ROLLOUT_NONE)
            return &unit->revisions[i];
    return registry_rollout(unit);
}

/* The number of the release to which this version of the registry belongs; 0: the unit has no part in it. */
static unsigned find_release(const struct registry *registry, const struct registry_unit *unit,
                             uint64_t version)
{
    for (size_t i = unit->revision_count; i-- > 0;) {
        const struct registry_release *release = registry_release_of(registry, unit, &unit->revisions[i]);

        if (release != NULL && release->id <= version)
            return version <= release->version ? release->number : 0;
    }
    return 0;
}

static void add_warnings(json_t *json, const struct strlist *warnings)
{
    for (size_t i = 0; i < warnings->count; i++)
        http_json_add_text(json, "warnings", warnings->items[i]);
}

static json_t *add_findings(json_t *json, const struct unit_change *change)
{
    add_warnings(json, &change->warnings);
    http_json_set_if_true(json, "affectsOthers", change->affects_others);
    http_json_set_if_true(json, "missesData", change->misses_data);
    for (size_t i = 0; i < change->absent_data.count; i++)
        http_json_add_text(json, "absentData", change->absent_data.items[i]);
    http_json_set_if_true(json, "lacksServiceNetwork", change->lacks_service_network);
    return json;
}

static void set_diagnosis(json_t *json, const struct item *item)
{
    http_json_set_text(json, "failure", item->failure);
    http_json_set_text(json, "waiting", item->waiting);
    http_json_set_if_true(json, "waitsForNeeds", item->waits_for_needs);
}

/* A unit that is retried without a rollout counts as started. Older clients then wait for it, too. */
static const char *action_word(const struct item *item, const struct registry_unit *unit,
                               const struct registry_revision *rollout)
{
    const bool starts = batch_retries(item) && registry_wanted_state(unit) != UNIT_STATE_LOADED;

    return apply_action_word(starts && rollout == NULL ? APPLY_START : item->action);
}

static void set_application(json_t *json, const struct registry *registry, const struct registry_unit *unit)
{
    char id[REGISTRY_SET_KEY_SIZE];
    const char *directory;

    registry_application_of(registry, unit->name, id);
    directory = id[0] != '\0' ? registry_application_directory(registry, id) : NULL;
    if (directory == NULL)
        return;
    http_json_set_text(json, "application", id);
    http_json_set_text(json, "applicationName", application_name(directory));
}

/* Its revision waits for a restore point like a rollout, but the client is to wait for its run. */
static bool is_postponed_job(const struct batch *batch, const struct registry_unit *unit)
{
    return unit->requirements->job.run_once && registry_wanted_state(unit) == UNIT_STATE_LAUNCHED &&
           registry_open_point_of(batch->registry, unit->name) != NULL;
}

/* The name of the application that a dry run would stop. */
static void set_stop(json_t *json, const struct batch *batch, const struct item *item)
{
    const struct unit_change *change = &batch->changes.items[item - batch->items];

    if (change->begins_point)
        http_json_set_text(json, "stopsApplication",
                           change->directory != NULL && change->directory[0] != '\0'
                               ? application_name(change->directory)
                               : point_application_name(batch->registry, change->set ?: item->before->set));
}

static json_t *item_json(const struct batch *batch, const struct item *item, uint64_t version, bool repeated)
{
    const struct registry_unit *unit = registry_unit(batch->registry, item->name);
    const struct registry_revision *rollout = unit != NULL ? find_rollout(unit, version, repeated) : NULL;
    json_t *json = json_object();

    http_json_set_text(json, "name", item->name);
    if (item->destroy) {
        json_object_set_new(json, "destroyed", json_true());
        http_json_set_if_true(json, "handsOver",
                              item->may_hand_over && (repeated ? unit != NULL : item->hands_over));
        if (!repeated)
            add_findings(json, &batch->changes.items[item - batch->items]);
        return json;
    }
    if (item->text.text != NULL)
        http_json_set_text(json, "hash", item->text.hash);
    else if (unit != NULL)
        http_json_set_text(json, "hash", unit->content->hash);
    http_json_set_text(json, "desiredState", state_word(item, unit));
    if (unit != NULL)
        http_json_set_count(json, "generation", unit->generation);
    if (!repeated) /* For a repeated request this is unknown. */
        json_object_set_new(json, "created", json_boolean(item->created));
    if (item->apply && !repeated)
        http_json_set_text(json, "action", action_word(item, unit, rollout));
    if (unit != NULL && item->apply && !batch->dry_run && (repeated || item->action != APPLY_NOTHING))
        http_json_set_nonzero(json, "releaseNumber", find_release(batch->registry, unit, version));
    if (unit != NULL && item->apply && !batch->dry_run)
        set_application(json, batch->registry, unit);
    http_json_set_if_true(json, "retried", batch_retries(item));
    if (item->stays_paused && rollout != NULL)
        http_json_set_nonzero(json, "pausedAt", rollout->changed_wall_ms);
    set_diagnosis(json, item);
    http_json_set_text(json, "restartedBy", item->restarted_by);
    http_json_set_if_true(json, "taken", item->is_taken);
    if (item->action == APPLY_CHANGE && item->set == 0 && unit != NULL)
        http_json_set_text(json, "directory", application_directory(unit->directory));
    set_replicas(json, item, unit);
    /* A restart at once has no part in the rollout that the unit may have. */
    if (rollout != NULL && !is_postponed_job(batch, unit) &&
        (item->apply || (item->restart && rollout->restart > 0 && !batch->at_once)))
        http_json_set_count(json, "revision", rollout->number);
    if (rollout != NULL && item->restart && batch->at_once && rollout->state == ROLLOUT_PAUSED)
        http_json_set_count(json, "pausedRevision", rollout->number);
    if (batch->dry_run && !repeated)
        set_stop(json, batch, item);
    add_warnings(json, &item->warnings);
    if (!repeated)
        add_findings(json, &batch->changes.items[item - batch->items]);
    return json;
}

static json_t *units_json(struct batch *batch, uint64_t version, bool repeated)
{
    json_t *units = json_array();

    for (size_t i = 0; i < batch->count; i++)
        json_array_append_new(units, item_json(batch, &batch->items[i], version, repeated));
    for (size_t i = 0; i < batch->pruned.count; i++)
        json_array_append_new(
            units, add_findings(json_pack("{s:s, s:b}", "name", batch->pruned.items[i], "destroyed", 1),
                                &batch->changes.items[batch->count + i]));
    if (batch->dry_run && !repeated && !batch->skips_preview)
        batch_preview(batch, units);
    return units;
}

json_t *batch_describe_dry_run(struct batch *batch)
{
    return units_json(batch, registry_version(batch->registry), false);
}

/* A template of the request that lacks replicas, or NULL. A stop needs none. */
static const struct registry_unit *find_incomplete(const struct batch *batch)
{
    for (size_t i = 0; i < batch->count && !batch->dry_run; i++) {
        const struct registry_unit *unit = registry_unit(batch->registry, batch->items[i].name);

        if (unit != NULL && registry_replicas_missing(unit) > 0 && !batch->items[i].stop)
            return unit;
    }
    return NULL;
}

static uint64_t response_due_ms(const struct api_request *request)
{
    const struct batch *batch = request->work;

    return registry_is_growing(batch->registry) && find_incomplete(batch) != NULL ? UINT64_MAX
                                                                                  : batch->resume_ms;
}

/* Adds the next slice of diagnoses to the response. Returns whether it has all. */
static bool add_diagnoses(struct batch *batch)
{
    for (size_t i = 0; i < batch->count; i++) {
        struct item *item = &batch->items[i];

        if (!item->is_undiagnosed)
            continue;
        batch_diagnose(batch, item, registry_unit(batch->registry, item->name));
        if (item->is_undiagnosed)
            return false;
        set_diagnosis(json_array_get(json_object_get(batch->response, "units"), i), item);
    }
    return true;
}

static int send_response(struct api_request *request, struct err *err)
{
    struct batch *batch = request->work;
    const struct registry_unit *incomplete = find_incomplete(batch);

    if (response_due_ms(request) == UINT64_MAX || !add_diagnoses(batch)) {
        request->proposed = !batch->dry_run; /* Then no response may say that nothing was changed. */
        batch->diagnoses_left = BATCH_DIAGNOSES_MAX;
        batch->resume_ms = api_now_ms(request->api) + 1;
        return api_request_sleep(request, API_SLEEPERS, response_due_ms, send_response);
    }
    if (incomplete == NULL)
        return api_answer_json(request, TAKE_PTR(batch->response));
    return api_answer_error(request, 507,
                            "the change is stored, but %s lacks %u replicas, because the cluster has reached "
                            "its limit of units: destroy some",
                            incomplete->name, registry_replicas_missing(incomplete));
}

/* The response is built now, because other requests may change the units while it waits for replicas. */
static int respond(struct api_request *request, uint64_t version, bool repeated)
{
    struct batch *batch = request->work;

    batch->response = json_object();
    http_json_set_count(batch->response, "version", version);
    http_json_set_array(batch->response, "units", units_json(batch, version, repeated));
    for (size_t i = 0; i < batch->count && !batch->dry_run; i++)
        if (batch->items[i].apply || batch->items[i].text.text != NULL)
            api_point_describe_change(json_array_get(json_object_get(batch->response, "units"), i), request,
                                      batch->items[i].name, version);
    return send_response(request, NULL);
}

static int batch_applied(struct api_request *request, struct err *err)
{
    return respond(request, request->version, false);
}

/* ---- proposing ---- */

/* A new text or a restart reaches the instances by a rollout. */
static void fill_rollout(const struct batch *batch, const struct item *item, Fleet__UnitChange *change)
{
    const struct registry_revision *newest =
        item->before != NULL ? registry_newest_revision(item->before) : NULL;

    change->roll = true;
    change->at_once = batch->at_once;
    change->canary = batch_requirements(item)->update.canary > 0;
    /* A revision that has been healthy stays so, and its instances need no check. */
    change->was_healthy = !batch->dry_run && item->before != NULL && (newest == NULL || !newest->healthy) &&
                          apply_is_healthy(batch->registry, batch->scheduler, item->before);
}

static void fill_application(const struct item *item, Fleet__UnitChange *change)
{
    change->set = item->set;
    if (item->stored_directory != NULL)
        change->directory = item->stored_directory;
}

static void fill_change(const struct batch *batch, const struct item *item, Fleet__UnitChange *change)
{
    fleet__unit_change__init(change);
    change->name = (char *)item->name;
    change->destroy = item->destroy;
    change->restart = item->restart;
    change->again = item->again;
    change->keeps_result = item->apply && item->before != NULL && item->before->runs.finished != RUN_NONE &&
                           item->desired == FLEET__DESIRED_STATE__DESIRED_UNCHANGED &&
                           registry_level(batch->registry) >= FEATURE_LEVEL_NEEDED_JOBS;
    change->keep_run = item->keep_run && item->desired == FLEET__DESIRED_STATE__DESIRED_LOADED;
    fill_application(item, change);
    change->desired = item->desired;
    change->if_absent = item->if_absent;
    change->if_hash = (char *)item->if_hash;
    change->scale = item->replicas != UINT64_MAX;
    change->replicas = change->scale ? (uint32_t)item->replicas : 0;
    change->retried = item->retried.items;
    change->n_retried = item->retried.count;
    change->has_text = item->text.text != NULL;
    api_image_fill_change(&item->text, change);
    if (change->has_text)
        change->text = (ProtobufCBinaryData){.len = item->text.size, .data = (uint8_t *)item->text.text};
    if (!item->destroy)
        api_change_describe(batch->registry, batch_requirements(item), change);
}

/* Gives the event "scaled" its numbers. Older versions would ignore them, and have another history. */
static void fill_scaling(const struct batch *batch, struct item *item, Fleet__UnitChange *change)
{
    if (!change->scale || registry_level(batch->registry) < FEATURE_LEVEL_JOBS)
        return;
    item->scaling = xasprintf("replicas: from %u to %u%s%s",
                              item->before != NULL ? registry_replicas_wanted(item->before) : 0,
                              change->replicas, batch->message[0] != '\0' ? "; " : "", batch->message);
    change->reason = item->scaling;
}

/* Adds a change before the one that makes the unit loaded. A unit that is loaded already would not change;
 * this gives it a new generation, for which its hosts stop it once. All versions apply these two changes
 * alike. */
static void fill_stop(const struct item *item, Fleet__UnitChange *first)
{
    fleet__unit_change__init(first);
    first->name = (char *)item->name;
    first->restart = true;
}

/* Adds a change before that of a unit that becomes global (api_change_becomes_global()). */
static void fill_release(struct item *item, Fleet__UnitChange *release)
{
    fleet__unit_change__init(release);
    release->name = (char *)item->name;
    release->desired = FLEET__DESIRED_STATE__DESIRED_INACTIVE;
    if (item->desired == FLEET__DESIRED_STATE__DESIRED_UNCHANGED)
        item->desired = item->before->desired == UNIT_STATE_LOADED ? FLEET__DESIRED_STATE__DESIRED_LOADED
                                                                   : FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
}

/* An unchanged unit may still need a change: for its application, or for another attempt. */
static bool fill_unchanged(const struct item *item, Fleet__UnitChange *change)
{
    const bool joins = item->set != 0 && item->before != NULL &&
                       (item->before->set != item->set ||
                        !streq(item->before->directory ?: "", item->stored_directory ?: ""));

    fleet__unit_change__init(change);
    change->name = (char *)item->name;
    if (joins)
        fill_application(item, change);
    change->retries_rollout = item->retries_rollout;
    change->retried = item->retried.items;
    change->n_retried = item->retried.count;
    return joins || batch_retries(item);
}

/* "destroy" makes no release, but the units that "apply" prunes belong to its release. */
static bool is_apply(const struct batch *batch)
{
    for (size_t i = 0; i < batch->count; i++)
        if (batch->items[i].apply)
            return true;
    return batch->has_source;
}

/* A repeated "apply" must not destroy a unit that the return of its release would need. */
static bool awaits_verdict(const struct batch *batch, const char *name)
{
    return is_apply(batch) && registry_awaits_removal(batch->registry, name);
}

static int batch_propose(struct batch *batch, struct api_request *request)
{
    const size_t most = 2 * batch->count + batch->pruned.count;
    _cleanup_(freep) Fleet__UnitChange *changes = xcalloc(most, sizeof *changes);
    _cleanup_(freep) Fleet__UnitChange **list = xcalloc(most, sizeof *list);
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    size_t count = 0;

    for (size_t i = 0; i < batch->count; i++) {
        struct item *item = &batch->items[i];
        const struct unit_change *checked = &batch->changes.items[i];
        const bool defers = batch_defers(batch, item);

        if (item->hands_over || (item->destroy && awaits_verdict(batch, item->name)))
            continue;
        if (item->apply && item->action == APPLY_NOTHING) {
            count += fill_unchanged(item, &changes[count]);
            continue;
        }
        if (!defers && !checked->awaits_point && api_change_becomes_global(item->before, item->requirements))
            fill_release(item, &changes[count++]);
        if (item->stop)
            fill_stop(item, &changes[count++]);
        fill_change(batch, item, &changes[count++]);
        fill_scaling(batch, item, &changes[count - 1]);
        changes[count - 1].defers = defers;
        changes[count - 1].begins_point = checked->begins_point;
        changes[count - 1].forces_point = checked->begins_point && batch->changes.is_forced;
        if (batch_rolls(batch, item))
            fill_rollout(batch, item, &changes[count - 1]);
        if (!batch->dry_run)
            item->before = NULL;
    }
    for (size_t i = 0; i < batch->pruned.count; i++) {
        if (awaits_verdict(batch, batch->pruned.items[i]))
            continue;
        fleet__unit_change__init(&changes[count]);
        changes[count].name = batch->pruned.items[i];
        changes[count++].destroy = true;
    }
    if (count == 0)
        return respond(request, registry_version(batch->registry), false);
    for (size_t i = 0; i < count; i++)
        list[i] = &changes[i];
    body.n_changes = count;
    body.changes = list;
    if (registry_level(batch->registry) >= FEATURE_LEVEL_ROLLOUTS)
        body.message = (char *)batch->message;
    if (is_apply(batch))
        body.release = api_source_for_command(batch->registry, &batch->note);
    return (batch->dry_run ? api_propose_dry_run : api_propose)(request, &body.base, batch_applied);
}

static int answer_repeated(struct api_request *request, struct err *err)
{
    return respond(request, request->version, true);
}

static int answer_down(struct api_request *request, const struct batch *batch, const struct err *err)
{
    _cleanup_(freep) char *names = strlist_join(&batch->down, " ");

    return api_answer_reason(request, 409, API_REASON_REPLICAS_DOWN, names, err->text);
}

static int ask_for_parts(struct api_request *request, const struct batch *batch)
{
    _cleanup_(strbuf_done) struct strbuf loads = {0};

    for (size_t i = 0; i < batch->count; i++)
        strbuf_addf(&loads, "%s%zu", i > 0 ? " " : "", batch_load_of(batch, &batch->items[i]));
    return api_answer_reason(request, 413, API_REASON_TOO_MANY_REPLICAS, loads.text,
                             "the request changes too many replicas in one step: send it in parts");
}

static bool take_turn(const struct batch *batch, struct api_request *request,
                      const Fleet__ApiRequest *message)
{
    _cleanup_(strlist_done) struct strlist units = {0};

    for (size_t i = 0; i < batch->count && request->turn == NULL; i++) {
        const struct item *item = &batch->items[i];

        strlist_add(&units, item->name);
        api_add_turns(batch->registry, item->name, item->options, &units);
    }
    if (batch->prune)
        strlist_add(&units, API_LARGE_TURN);
    return api_request_take_turn(request, message, &units);
}

static void on_surveyed(struct api_request *request);
static void on_devices_reported(struct api_request *request);

static bool supplies_credentials(const struct api_request *request)
{
    return registry_has_credentials(api_registry(request)) ||
           (registry_level(api_registry(request)) >= FEATURE_LEVEL_APPLICATIONS &&
            request->api->backend.secure(request->api->data));
}

/* Asks the hosts for the credentials that the checks did not know. Returns 1 if the request waits for them.
 */
static int survey_hosts(struct batch *batch, struct api_request *request, const Fleet__ApiRequest *message,
                        struct err *err)
{
    if (batch->unsurveyed.count == 0)
        return 0;
    batch->survey = survey_begin(request, message, &batch->unsurveyed, on_surveyed);
    return batch->survey->queries.pending > 0 ? 1 : changes_check(&batch->changes, err);
}

/* Takes over 'survey', which may be NULL. */
static int decide(struct api_request *request, const Fleet__ApiRequest *message, batch_reader *read,
                  struct survey *survey, struct err *err)
{
    struct batch *batch = api_work_new(request, sizeof *batch, batch_free);
    int r;

    batch->read = read;
    batch->user = api_describe_user(request);
    batch->survey = survey;
    batch->may_survey = supplies_credentials(request);
    batch->diagnoses_left = BATCH_DIAGNOSES_MAX;
    batch->registry = api_registry(request);
    batch->scheduler = api_scheduler(request);
    batch->wall_ms = api_wall_ms(request->api);
    r = read(batch, request, message, err);
    if (r > 0)
        return 0;
    if (r >= 0 && api_earlier(request) != NULL)
        return api_answer_earlier(request, answer_repeated);
    if (r >= 0 && survey == NULL && request->turn == NULL)
        r = api_devices_await(request, batch, on_devices_reported, err);
    if (r > 0) {
        batch->awaiting = decode_copy(message);
        return 0;
    }
    if (r >= 0 && !batch->dry_run && !take_turn(batch, request, message))
        return 0;
    if (r >= 0)
        r = batch_check(batch, err);
    if (r >= 0)
        r = survey_hosts(batch, request, message, err);
    if (r > 0)
        return 0;
    if (batch->down.count > 0)
        return answer_down(request, batch, err);
    if (r >= 0)
        r = batch_check_load(batch, err);
    if (r < 0)
        return r;
    if (batch->dry_run && r > 0) /* Each part becomes a command of its own. */
        return respond(request, registry_version(batch->registry), false);
    return r > 0 ? ask_for_parts(request, batch) : batch_propose(batch, request);
}

/* The registry may have changed meanwhile, so the request is decided again, in a new turn. */
static void decide_again(struct api_request *request, const Fleet__ApiRequest *message, struct survey *survey)
{
    batch_reader *read = ((const struct batch *)request->work)->read;
    struct err err = {0};
    int r;

    api_request_end_work(request);
    api_request_hold(request);
    r = decide(request, message, read, survey, &err);
    if (r < 0)
        api_answer_failure(request, r, &err);
    if (!api_turn_waits(request->turn))
        api_turn_end(TAKE_PTR(request->turn));
    api_request_release(request);
}

static void on_surveyed(struct api_request *request)
{
    struct batch *batch = request->work;
    struct survey *survey = TAKE_PTR(batch->survey);

    decide_again(request, survey->message, survey);
}

static void on_devices_reported(struct api_request *request)
{
    struct batch *batch = request->work;
    Fleet__ApiRequest *message = TAKE_PTR(batch->awaiting);

    api_request_delist(request);
    decide_again(request, message, NULL);
    decode_free(message);
}

int batch_decide(struct api_request *request, const Fleet__ApiRequest *message, batch_reader *read,
                 struct err *err)
{
    return decide(request, message, read, NULL, err);
}

static int read_units(struct batch *batch, struct api_request *request, const Fleet__ApiRequest *message,
                      struct err *err)
{
    return batch_read(batch, message, err);
}

int api_units_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    return batch_decide(request, message, read_units, err);
}
