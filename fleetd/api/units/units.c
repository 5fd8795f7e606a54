/* SPDX-License-Identifier: Apache-2.0 */
/* GET /units; GET, PUT and DELETE /units/NAME. */
#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "fleetd/api/files/check.h"
#include "fleetd/api/images/digests.h"
#include "fleetd/api/labels.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/needs.h"
#include "fleetd/api/units/restart_compat.h"
#include "fleetd/api/units/rules.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/checks/checks.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/restore_points/points.h"
#include "units/name.h"
#include "units/quadlet/databases.h"
#include "units/quadlet/release.h"

/* ---- reading ---- */

static json_t *options_json(const struct registry_unit *unit)
{
    _cleanup_(unit_file_freep) struct unit_file *file = registry_content_parse(unit->content);

    return api_change_write_options(file);
}

/* The unit's present state in the first fleet's words (§3.2). */
static enum unit_state current_state(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_report *report;

    if (unit->target[0] == '\0' || scheduler_machine_state(scheduler, unit->target) == MACHINE_LOST)
        return UNIT_STATE_INACTIVE;
    report = scheduler_report(scheduler, unit->target, unit->name);
    if (report == NULL)
        return UNIT_STATE_INACTIVE;
    return copy_is_launched(report) ? UNIT_STATE_LAUNCHED : UNIT_STATE_LOADED;
}

/* Adds why the unit is on its machine or, on the leader, why it has none. */
static void set_reason(json_t *json, const struct scheduler *scheduler, const struct registry_unit *unit)
{
    bool waits =
        unit->desired != UNIT_STATE_INACTIVE && unit->target[0] == '\0' && !unit->requirements->global;
    _cleanup_(scheduler_status_freep) struct scheduler_status *status =
        waits && scheduler_leads(scheduler) ? scheduler_status_brief(scheduler, unit->name) : NULL;

    api_need_set(json, scheduler, unit);
    if (unit->runs.finished != RUN_NONE && registry_last_run(unit) != NULL) {
        http_json_set_text(json, "reason",
                           unit->runs.finished == RUN_SUCCEEDED ? "the job has succeeded"
                                                                : registry_last_run(unit)->reason);
        return;
    }
    http_json_set_text(json, "reason",
                       status != NULL && status->reason[0] != '\0' ? status->reason : unit->reason);
}

static void set_replicas(json_t *json, const struct registry_unit *template)
{
    json_t *names = json_array();

    for (size_t i = 0; i < template->replicas.number_count; i++) {
        _cleanup_(freep) char *name = registry_replica_name(template->name, template->replicas.numbers[i]);

        json_array_append_new(names, http_json_text(name));
    }
    /* A template that was stored before the cluster had this feature level has told the registry nothing. */
    http_json_set_count(json, "replicas",
                        template->replicas.scaled || template->replicas.file > 0
                            ? registry_replicas_goal(template)
                            : template->requirements->replicas);
    http_json_set_array(json, "replicaUnits", names);
}

static bool writes_mount(const struct quadlet *quadlet)
{
    for (size_t i = 0; quadlet != NULL && i < quadlet->mount_count; i++)
        if (quadlet->mounts[i].is_writable && quadlet->mounts[i].source[0] != '\0')
            return true;
    return false;
}

/* A release starts from the newest revision, which the unit may not have yet. */
static void set_release_facts(json_t *json, const struct registry_unit *unit)
{
    const struct requirements *wanted = api_wanted_requirements(unit);
    _cleanup_(freep) char *image =
        quadlet_has_tag(wanted->quadlet) ? release_image(wanted->quadlet, "") : NULL;

    http_json_set_array(json, "releasedBy", http_json_texts(&wanted->released_by));
    http_json_set_text(json, "releaseImage", wanted->released_by.count > 0 ? image : NULL);
    http_json_set_text(json, "taggedImage", image);
    http_json_set_if_true(json, "autoUpdate", api_is_marked(unit));
    http_json_set_if_true(json, "tagSpansMajors", image != NULL && quadlet_tag_spans_majors(image));
    http_json_set_if_true(json, "writesMount", writes_mount(wanted->quadlet));
}

static json_t *unit_json(const struct api_request *request, const struct registry_unit *unit)
{
    const struct registry_unit *template = registry_replica_template(api_registry(request), unit->name);
    const struct scheduler *scheduler = api_scheduler(request);
    json_t *json = json_object();

    http_json_set_text(json, "name", unit->name);
    http_json_set_text(json, "desiredState", unit_state_to_string(registry_wanted_state(unit)));
    /* Only the leader knows the reports of other hosts, and a new leader only after they have called. */
    if (unit->target[0] == '\0' || scheduler_report(scheduler, unit->target, unit->name) != NULL ||
        (scheduler_leads(scheduler) && scheduler_machine_state(scheduler, unit->target) != MACHINE_EXPECTED))
        http_json_set_text(json, "currentState", unit_state_to_string(current_state(scheduler, unit)));
    http_json_set_text(json, "machineID", unit->target);
    http_json_set_text(json, "hash", unit->content->hash);
    http_json_set_count(json, "generation", unit->generation);
    http_json_set_array(json, "options", options_json(unit));
    api_labels_set(json, unit);
    api_image_describe(json, unit, unit->content);
    set_release_facts(json, unit);
    if (unit_name_is_template(unit->name) && (unit->requirements->has_replicas || unit->replicas.scaled))
        set_replicas(json, unit);
    if (template != NULL)
        http_json_set_text(json, "replicaOf", template->name);
    set_reason(json, scheduler, unit);
    http_json_set_text(json, "result", run_result_to_string(unit->runs.finished));
    return json;
}

/* 'unit' may be NULL. */
static void add_to_page(const struct api_request *request, const struct selector *selector,
                        const struct registry_unit *unit, struct api_page *page)
{
    if (unit != NULL && api_labels_fit(selector, unit) && api_sees(request, unit->name) &&
        api_page_wants(page, unit->name))
        api_page_add(page, unit_json(request, unit));
}

int api_units_list(struct api_request *request, struct err *err)
{
    _cleanup_(selector_done) struct selector selector = {0};
    _cleanup_(strlist_done) struct strlist names = {0};
    const struct registry_unit *unit;
    struct api_page page;

    if (api_labels_read(request, &selector, err) < 0 || api_request_page(request, &page, err) < 0)
        return -EINVAL;
    if (api_query_count(request, "names") == 0)
        for (struct ordered_cursor at = api_page_units(request, &page);
             !page.full && (unit = ordered_next_pointer(&at)) != NULL;)
            add_to_page(request, &selector, unit, &page);
    strlist_add_split(&names, api_query(request, "names"), ',');
    strlist_sort(&names);
    for (size_t i = 0; i < names.count && !page.full; i++)
        if (i == 0 || !streq(names.items[i - 1], names.items[i]))
            add_to_page(request, &selector, registry_unit(api_registry(request), names.items[i]), &page);
    return api_answer_json(request, api_page_end(&page, "units"));
}

/* The first fleet's response, to the byte: it has no "reason". */
static int answer_missing(struct api_request *request)
{
    return api_answer_reason(request, 404, "", "", "unit does not exist");
}

int api_unit_get(struct api_request *request, struct err *err)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), request->name);
    json_t *json;

    if (unit == NULL)
        return answer_missing(request);
    json = unit_json(request, unit);
    if (unit->requirements->global) /* The first fleet has no currentState here (§4.4). */
        json_object_del(json, "currentState");
    else if (request->first_fleet && api_restart_shows_launched(request->api, unit))
        http_json_set_text(json, "currentState", unit_state_to_string(UNIT_STATE_LAUNCHED));
    return api_answer_json(request, json);
}

/* 'options' may be NULL. */
static bool take_turn(struct api_request *request, const Fleet__ApiRequest *message, const json_t *options)
{
    _cleanup_(strlist_done) struct strlist turns = {0};

    strlist_add(&turns, request->name);
    api_add_turns(api_registry(request), request->name, options, &turns);
    return api_request_take_turn(request, message, &turns);
}

/* ---- destroying ---- */

static int delete_refused(struct api_request *request, const struct registry_result *result)
{
    return result->status == -ENOENT ? answer_missing(request) : api_answer_refused(request, result);
}

/* 'release': takes the unit's machine away first. */
static int propose_change(struct api_request *request, Fleet__UnitChange *change, bool release,
                          api_step *applied)
{
    Fleet__UnitChange released = FLEET__UNIT_CHANGE__INIT;
    Fleet__UnitChange *changes[] = {&released, change};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;

    change->name = released.name = request->name;
    released.desired = FLEET__DESIRED_STATE__DESIRED_INACTIVE;
    body.n_changes = release ? 2 : 1;
    body.changes = release ? changes : changes + 1;
    return api_propose(request, &body.base, applied);
}

int api_unit_delete(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;
    int r;

    if (!take_turn(request, message, NULL))
        return 0;
    change.destroy = true;
    request->refused = delete_refused;
    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, api_answer_done);
    if (registry_unit(api_registry(request), request->name) == NULL)
        return answer_missing(request);
    r = api_change_check_replica(api_registry(request), request->name, err);
    return r < 0 ? r : propose_change(request, &change, false, api_answer_done);
}

/* ---- creating and changing ---- */

#define TEXT_ABSENT "unit does not exist and options field empty"

/* A PUT body that was read, but not yet compared with the registry. */
struct put {
    json_t *body;
    const char *state; /* "": not given. Borrowed from 'body'. */
    struct unit_file *file;
    struct api_text text;
};

static void put_done(struct put *put)
{
    json_decref(put->body);
    unit_file_free(put->file);
    api_text_done(&put->text);
}

static int put_created(struct api_request *request, struct err *err)
{
    return api_answer_empty(request, 201);
}

static int put_updated(struct api_request *request, struct err *err)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), request->name);

    if (request->first_fleet_stop && unit != NULL)
        api_restart_note_stop(request->api, unit);
    return api_answer_empty(request, 204);
}

static int update_refused(struct api_request *request, const struct registry_result *result)
{
    return result->status == -ENOENT ? api_answer_error(request, 409, TEXT_ABSENT)
                                     : api_answer_refused(request, result);
}

/* Step 1 of §4.5. */
static bool content_type_fits(struct api_request *request, const Fleet__ApiRequest *message)
{
    const char *type = message->content_type + strspn(message->content_type, " \t");
    size_t size = strcspn(type, ";");

    while (size > 0 && strchr(" \t", type[size - 1]) != NULL)
        size--;
    if (message->content_type_count != 1)
        api_answer_error(request, 415, "expected 1 Content-Type, got %u", message->content_type_count);
    else if (size != strlen(CONTENT_TYPE_JSON) || strncmp(type, CONTENT_TYPE_JSON, size) != 0)
        api_answer_error(request, 415, "only acceptable Content-Type is " CONTENT_TYPE_JSON);
    else
        return true;
    return false;
}

/* Step 2. */
static int put_decode(struct put *put, const Fleet__ApiRequest *message, const char **ret_name,
                      struct err *err)
{
    const json_t *options;
    const char *unused; /* Only the type of such a member is checked. */
    const struct http_json_member members[] = {
        {"name", .text = ret_name},        {"desiredState", .text = &put->state},
        {"currentState", .text = &unused}, {"machineID", .text = &unused},
        {"options", .array = &options},
    };
    int r = api_read_body(message, members, ARRAY_SIZE(members), &put->body, err);

    if (r < 0)
        return r;
    r = api_change_read_options(options, &put->file, err);
    return r < 0 ? err_prefix(err, r, "unable to decode body") : 0;
}

/* Steps 2 to 4. */
static int put_read(struct put *put, struct api_request *request, const Fleet__ApiRequest *message,
                    struct err *err)
{
    _cleanup_(freep) char *user = api_describe_user(request);
    const char *name = "";
    int r = put_decode(put, message, &name, err);

    if (r >= 0 && name[0] != '\0' && !streq(name, request->name))
        r = err_set(err, -EINVAL, "name in URL \"%s\" differs from unit name in request body \"%s\"",
                    request->name, name);
    if (r >= 0)
        r = api_change_check_name(api_registry(request), request->name, err);
    if (r >= 0)
        api_image_set_text(api_registry(request), request->name, put->file,
                           &(struct api_image_source){.user = user}, &put->text);
    return r;
}

/* Adds the text to the change, even if the unit already has it: then the result is what the client
 * requested, whatever happens to the unit meanwhile. */
static void set_text(Fleet__UnitChange *change, const struct put *put)
{
    change->has_text = put->file->count > 0;
    api_image_fill_change(&put->text, change);
    change->text = (ProtobufCBinaryData){.len = put->text.size, .data = (uint8_t *)put->text.text};
}

static int put_check(const struct api_request *request, const struct put *put,
                     const struct registry_unit *before, const struct requirements *requirements,
                     Fleet__DesiredState desired, struct err *err)
{
    _cleanup_(changes_done) struct unit_changes changes;

    changes_init(&changes, WAY_PUT, api_registry(request), api_scheduler(request), 1);
    changes_add(&changes, (struct unit_change){
                              .name = request->name,
                              .before = before,
                              .desired = desired,
                              .replicas = change_replicas(before, requirements),
                              .requirements = requirements,
                              .text = put->text.text,
                              .hash = put->text.hash,
                              .text_size = put->text.size,
                          });
    return changes_check(&changes, err);
}

/* Creates or replaces the unit. The default state is inactive. */
static int put_create(struct put *put, struct api_request *request, const struct registry_unit *before,
                      struct err *err)
{
    _cleanup_(known_manifests_done) struct known_manifests manifests = {0};
    _cleanup_(requirements_freep) struct requirements *requirements =
        requirements_new(put->file, request->name);
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;
    int r = api_change_check_text(request->name, put->file, &put->text, err);

    if (r >= 0)
        r = api_files_check(api_registry(request), request->name, put->file, false, &manifests, err);
    if (r >= 0)
        r = api_change_check_state(request->name, requirements->has_replicas, put->state, &change.desired,
                                   err);
    if (r >= 0)
        r = api_change_check_room(api_registry(request), before == NULL, 0, err);
    if (r < 0)
        return r;
    if (change.desired == FLEET__DESIRED_STATE__DESIRED_UNCHANGED &&
        (before == NULL || before->replicas.desired == UNIT_STATE_INACTIVE)) /* New text stops no replica. */
        change.desired = FLEET__DESIRED_STATE__DESIRED_INACTIVE;
    r = put_check(request, put, before, requirements, change.desired, err);
    if (r < 0)
        return r;
    set_text(&change, put);
    change.name = request->name;
    api_change_describe(api_registry(request), requirements, &change);
    return propose_change(request, &change, api_change_becomes_global(before, requirements), put_created);
}

static bool is_first_fleet_stop(const struct api_request *request, const struct registry_unit *unit,
                                Fleet__DesiredState desired)
{
    return request->first_fleet && desired == FLEET__DESIRED_STATE__DESIRED_LOADED &&
           unit->desired == UNIT_STATE_LAUNCHED && !unit->requirements->global &&
           current_state(api_scheduler(request), unit) == UNIT_STATE_LAUNCHED;
}

/* Steps 8 to 10. */
static int put_update(struct put *put, struct api_request *request, const struct registry_unit *unit,
                      struct err *err)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;
    int r;

    if (put->state[0] == '\0')
        return api_answer_error(request, 409, "must provide DesiredState to update existing unit");
    r = api_change_check_state(request->name, unit->requirements->has_replicas, put->state, &change.desired,
                               err);
    if (r >= 0 && change.desired == FLEET__DESIRED_STATE__DESIRED_LAUNCHED)
        r = point_check_start(api_registry(request), unit, err);
    if (r < 0)
        return r;
    set_text(&change, put);
    change.name = request->name;
    api_change_describe(api_registry(request), unit->requirements, &change);
    request->first_fleet_stop = is_first_fleet_stop(request, unit, change.desired);
    return propose_change(request, &change, false, put_updated);
}

/* Steps 5 to 7. */
static int put_decide(struct put *put, struct api_request *request, struct err *err)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), request->name);
    bool has_options = put->file->count > 0;

    if (has_options && api_earlier(request) != NULL)
        return api_answer_earlier(request, put_created);
    if (has_options && (unit == NULL || !streq(unit->content->hash, put->text.hash)))
        return put_create(put, request, unit, err);
    request->refused = update_refused;
    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, put_updated);
    if (unit == NULL)
        return api_answer_error(request, 409, TEXT_ABSENT);
    return put_update(put, request, unit, err);
}

int api_unit_put(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(put_done) struct put put = {0};
    int r;

    if (!content_type_fits(request, message))
        return 0;
    r = put_read(&put, request, message, err);
    if (r < 0)
        return r;
    return take_turn(request, message, json_object_get(put.body, "options")) ? put_decide(&put, request, err)
                                                                             : 0;
}
