/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/batch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/files/check.h"
#include "fleetd/api/images/digests.h"
#include "fleetd/api/releases/source.h"
#include "fleetd/api/request.h"
#include "fleetd/api/units/launch.h"
#include "fleetd/api/units/needs.h"
#include "fleetd/http/json.h"
#include "protocol/data_query.h"
#include "protocol/decode.h"
#include "protocol/limits.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/restore_points/points.h"
#include "units/name.h"

void batch_free(void *data)
{
    struct batch *batch = data;

    changes_done(&batch->changes);
    HASH_CLEAR(hh, batch->by_name);
    for (size_t i = 0; i < batch->count; i++) {
        free(batch->items[i].failure);
        free(batch->items[i].waiting);
        free(batch->items[i].scaling);
        free(batch->items[i].stored_directory);
        free(batch->items[i].restarted_by);
        strlist_done(&batch->items[i].warnings);
        strlist_done(&batch->items[i].expected_data);
        strlist_done(&batch->items[i].retried);
        api_text_done(&batch->items[i].text);
        requirements_free(batch->items[i].requirements);
    }
    free(batch->items);
    free(batch->user);
    decode_free(batch->awaiting);
    strlist_done(&batch->pruned);
    strlist_done(&batch->unsurveyed);
    strlist_done(&batch->down);
    survey_free(batch->survey);
    json_decref(batch->body);
    json_decref(batch->response);
    free(batch);
}

/* ---- reading ---- */

#define EXPECTED_DATA_MAX 256u /* Of one unit. */

static int read_expected_data(const json_t *names, struct item *item, struct err *err)
{
    const int r =
        json_array_size(names) > 0 ? api_check_list(names, "names of data", EXPECTED_DATA_MAX, err) : 0;

    if (r < 0)
        return r;
    for (size_t i = 0; i < json_array_size(names); i++)
        if (!json_is_string(json_array_get(names, i)))
            return err_set(err, -EINVAL, "expectedData must be a list of strings");
    for (size_t i = 0; i < json_array_size(names); i++)
        strlist_add(&item->expected_data, json_string_value(json_array_get(names, i)));
    return 0;
}

static int read_item(const json_t *json, struct item *item, struct err *err)
{
    const json_t *expected_data = NULL;
    const struct http_json_member members[] = {
        {"name", .text = &item->name},
        {"desiredState", .text = &item->state},
        {"ifHash", .text = &item->if_hash},
        {"ifLaunchedBy", .count = &item->if_launched_by},
        {"options", .array = &item->options},
        {"expectedData", .array = &expected_data},
        {"destroy", .flag = &item->destroy},
        {"handOver", .flag = &item->may_hand_over},
        {"ifAbsent", .flag = &item->if_absent},
        {"restart", .flag = &item->restart},
        {"again", .flag = &item->again},
        {"stop", .flag = &item->stop},
        {"apply", .flag = &item->apply},
        {"folder", .count = &item->directory, .otherwise = UINT64_MAX},
        {"replicas", .count = &item->replicas, .otherwise = UINT64_MAX},
    };
    int r;

    if (!json_is_object(json))
        return err_set(err, -EINVAL, "a unit must be an object");
    r = http_json_read(json, members, ARRAY_SIZE(members), err);
    return r < 0 ? r : read_expected_data(expected_data, item, err);
}

static int read_items(struct batch *batch, const json_t *units, struct err *err)
{
    const size_t count = json_array_size(units);
    int r = api_check_list(units, "units", CHANGES_PER_COMMAND_MAX, err);

    if (r < 0)
        return r;
    batch->items = xcalloc(count, sizeof *batch->items);
    for (; batch->count < count; batch->count++) {
        struct item *item = &batch->items[batch->count], *twin;

        r = read_item(json_array_get(units, batch->count), item, err);
        if (r < 0)
            return err_prefix(err, r, "unable to decode body: unit %zu", batch->count + 1);
        HASH_FIND_STR(batch->by_name, item->name, twin);
        if (twin != NULL)
            return err_set(err, -EINVAL, "unit %s: it is named twice", item->name);
        HASH_ADD_KEYPTR(hh, batch->by_name, item->name, strlen(item->name), item);
    }
    return 0;
}

int batch_read_json(struct batch *batch, json_t *body, struct err *err)
{
    const json_t *units;
    const struct http_json_member members[] = {
        {"divisible", .flag = &batch->is_divisible},
        {"noPreview", .flag = &batch->skips_preview},
        {"dryRun", .flag = &batch->dry_run},
        {"allAtOnce", .flag = &batch->at_once},
        {"prune", .flag = &batch->prune},
        {"force", .flag = &batch->force},
        {"allowSharing", .flag = &batch->allows_sharing},
        {"expectMachines", .flag = &batch->expects_machines},
        {"message", .text = &batch->message, .cut_at = CHANGE_MESSAGE_MAX},
        {"ifVersion", .count = &batch->if_version, .otherwise = UINT64_MAX},
        {"folders", .array = &batch->directories},
        {"origins", .array = &batch->origins},
        {"repositories", .array = &batch->repositories},
        {"units", .array = &units},
    };
    int r = http_json_read(body, members, ARRAY_SIZE(members), err);

    batch->body = body;
    if (r >= 0)
        r = api_source_read(body, &batch->note, err);
    batch->has_source = r > 0;
    return r < 0 ? err_prefix(err, r, "unable to decode body") : read_items(batch, units, err);
}

int batch_read(struct batch *batch, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    const int r = api_read_body(message, NULL, 0, &body, err);

    return r < 0 ? r : batch_read_json(batch, TAKE_PTR(body), err);
}

/* ---- checking ---- */

static int check_conditions(const struct batch *batch, const struct item *item, struct err *err)
{
    if (item->if_absent && item->before != NULL)
        return err_set(err, -EEXIST, "it exists already");
    if (item->if_hash[0] != '\0' &&
        (item->before == NULL || !streq(item->before->content->hash, item->if_hash)))
        return err_set(err, -ESTALE, "its unit file has changed in the meantime (hash %s)",
                       item->before != NULL ? item->before->content->hash : "none");
    if (item->before != NULL && api_launch_is_after(batch->registry, item->before, item->if_launched_by))
        return err_set(err, -ESTALE, "it was started again in the meantime");
    return 0;
}

static int check_destroy(const struct batch *batch, const struct item *item, struct err *err)
{
    const struct registry_unit *template = registry_replica_template(batch->registry, item->name);
    const struct item *template_item = NULL;

    if (item->before == NULL)
        return err_set(err, -ENOENT, "it does not exist");
    if (template != NULL)
        HASH_FIND_STR(batch->by_name, template->name, template_item);
    if (template != NULL && (template_item == NULL || !template_item->destroy))
        return api_change_check_replica(batch->registry, item->name, err);
    if (item->state[0] != '\0' || json_array_size(item->options) > 0 || item->restart || item->stop ||
        item->apply)
        return err_set(err, -EINVAL, "it cannot be destroyed and changed at once");
    return 0;
}

/* A restart in steps brings the newest content to all instances, and a paused rollout must not do that. */
static int check_paused(const struct batch *batch, const struct item *item, struct err *err)
{
    const struct registry_revision *rollout = registry_rollout(item->before);

    if (rollout == NULL || rollout->state != ROLLOUT_PAUSED || !batch_restarts_in_steps(batch, item))
        return 0;
    return err_set(
        err, -EINVAL,
        "the rollout of revision %u is paused. Resume it (fleetctl resume), roll it back (fleetctl "
        "rollback), or restart each instance with its current revision (fleetctl restart --all-at-once)",
        rollout->number);
}

/* A slice may hold the host's own units, and systemd cannot stop a device. Both are only started. */
static char *why_not_restarted(const struct batch *batch, const char *name)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status =
        unit_name_restarts(name) || str_has_suffix(name, ".target")
            ? NULL
            : scheduler_status_brief(batch->scheduler, name);

    if (status == NULL || status->outcome != OUTCOME_ACTIVE)
        return NULL;
    return xasprintf("%s was not restarted, because it is an active %s: restart the units that use it", name,
                     strrchr(name, '.') + 1);
}

static int check_restart(const struct batch *batch, struct item *item, struct err *err)
{
    if (item->state[0] != '\0' || json_array_size(item->options) > 0)
        return err_set(err, -EINVAL, "it cannot be restarted and changed at once");
    if (item->before == NULL)
        return err_set(err, -ENOENT, "it does not exist");
    if (registry_wanted_state(item->before) == UNIT_STATE_INACTIVE)
        return err_set(err, -EINVAL, "it is inactive: it cannot be restarted");
    item->desired = FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
    item->failure = why_not_restarted(batch, item->name);
    return point_check_start(batch->registry, item->before, err) ?: check_paused(batch, item, err);
}

/* Checks "stop". The item may also have the desired state "loaded", for leaders that do not know "stop". */
static int check_stop(struct item *item, struct err *err)
{
    if (item->restart || json_array_size(item->options) > 0 ||
        (item->state[0] != '\0' && !streq(item->state, unit_state_to_string(UNIT_STATE_LOADED))))
        return err_set(err, -EINVAL, "it cannot be stopped and changed at once");
    if (item->before == NULL)
        return err_set(err, -ENOENT, "it does not exist");
    if (registry_wanted_state(item->before) == UNIT_STATE_INACTIVE)
        return err_set(err, -EINVAL, "it is inactive: it cannot be stopped");
    item->desired = FLEET__DESIRED_STATE__DESIRED_LOADED;
    return 0;
}

/* Returns the text that a template will have after this request, or NULL. */
static const char *template_text(struct batch *batch, const char *name, size_t *ret_size)
{
    const struct registry_unit *stored = registry_unit(batch->registry, name);
    struct item *item;

    HASH_FIND_STR(batch->by_name, name, item);
    if (item != NULL && item->destroy)
        return NULL;
    if (item != NULL && item->text.text != NULL) {
        *ret_size = item->text.size;
        return item->text.text;
    }
    if (stored == NULL)
        return NULL;
    *ret_size = stored->content->text_size;
    return stored->content->text;
}

/* Gives an instance without options its template's text. */
static int instantiate(struct batch *batch, struct item *item, struct err *err)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(freep) char *template = unit_name_template(item->name);
    const char *text;
    size_t size;
    int r;

    if (template == NULL)
        return err_set(err, -ENOENT, "it does not exist, and no options are given");
    text = template_text(batch, template, &size);
    if (text == NULL)
        return err_set(err, -ENOENT, "it does not exist, and neither does its template %s", template);
    r = unit_file_parse(text, size, &file, err);
    if (r < 0)
        return err_prefix(err, r, "template %s", template);
    item->text.text = xstrndup(text, size);
    item->text.size = size;
    unit_hash(text, size, item->text.hash);
    item->requirements = requirements_new(file, item->name);
    return 0;
}

/* Checks only the item's own options. References to other units are checked when all items are read. */
static int check_options(const struct batch *batch, struct item *item, const struct registry_unit *model,
                         struct known_manifests *manifests, struct err *err)
{
    const struct api_image_source source = {batch->user ?: "", batch->is_release, model};
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    int r;

    if (item->destroy || json_array_size(item->options) == 0)
        return 0;
    r = api_change_read_options(item->options, &file, err);
    if (r < 0)
        return r;
    if (!api_image_set_text(batch->registry, item->name, file, &source, &item->text))
        strlist_add(&item->warnings, "it keeps its release instead of the digest that comes with the file "
                                     "(to change it: fleetctl release)");
    r = api_change_check_text(item->name, file, &item->text, err);
    if (r >= 0)
        r = api_files_check(batch->registry, item->name, file, batch->dry_run, manifests, err);
    if (r < 0)
        return r;
    requirements_free(item->requirements);
    item->requirements = requirements_new(file, item->name);
    return 0;
}

/* Otherwise a unit that is added or renamed would run the old tag of its file beside the released units, and
 * a service's new form could get another digest than the old one. */
static int inherit_releases(struct batch *batch, struct known_manifests *manifests, struct err *err)
{
    for (struct item *item = batch->items; item < batch->items + batch->count; item++) {
        const struct registry_unit *other_form = item->before == NULL ? batch_stored_form(batch, item) : NULL,
                                   *model = other_form ?: batch_find_released(batch, item);
        const int r = model != NULL ? check_options(batch, item, model, manifests, err) : 0;

        if (r < 0)
            return err_prefix(err, r, "unit %s", item->name);
    }
    return 0;
}

static int check_replicas(const struct item *item, struct err *err)
{
    if (item->replicas == UINT64_MAX)
        return 0;
    if (!unit_name_is_template(item->name))
        return err_set(err, -EINVAL, "it is not a template: only templates have replicas");
    if (item->replicas > REPLICAS_MAX)
        return err_set(err, -E2BIG, "a template has at most %d replicas", REPLICAS_MAX);
    return 0;
}

/* Whether the template has a number of replicas, by its unit file or by a command. */
static bool has_replicas(const struct item *item)
{
    const struct requirements *requirements = batch_requirements(item);

    if (requirements != NULL && requirements->global) /* The table of checks refuses one with replicas. */
        return item->before != NULL && item->before->replicas.desired != UNIT_STATE_INACTIVE;
    return item->replicas != UINT64_MAX || (requirements != NULL && requirements->has_replicas) ||
           (item->before != NULL &&
            (item->before->replicas.scaled || item->before->replicas.desired != UNIT_STATE_INACTIVE));
}

/* How many units the request adds as replicas of this template. Missing ones are counted already. */
static size_t added_replicas(const struct item *item)
{
    const size_t have = item->before != NULL ? registry_replicas_wanted(item->before) : 0,
                 count = batch_replicas_wanted(item);

    return count > have ? count - have : 0;
}

void batch_diagnose(struct batch *batch, struct item *item, const struct registry_unit *unit)
{
    item->is_undiagnosed = unit != NULL && unit->replicas.number_count > batch->diagnoses_left;
    if (item->is_undiagnosed)
        return;
    if (unit == NULL || !streq(registry_wanted_content(unit)->hash, item->text.hash)) {
        item->failure = xasprintf("%s was changed by another request in the meantime", item->name);
        return;
    }
    batch->diagnoses_left -= unit->replicas.number_count;
    item->failure = apply_failure(batch->registry, batch->scheduler, unit, &item->waiting);
    item->waits_for_needs =
        item->failure == NULL && api_waits_for_needs(batch->registry, batch->scheduler, unit);
}

static int check_apply(struct batch *batch, struct item *item, struct err *err)
{
    if (item->text.text == NULL)
        return err_set(err, -EINVAL, "\"apply\" needs options");
    item->replicas_before = item->before != NULL ? registry_replicas_goal(item->before) : 0;
    item->action = apply_compare(item->before, item->text.text, item->text.size, item->text.hash,
                                 item->requirements->job.run_once, &item->desired);
    if (item->action == APPLY_NOTHING) {
        batch_diagnose(batch, item, item->before);
        return 0;
    }
    return apply_check_version(item->before, batch->if_version, err);
}

static int check_item(struct batch *batch, struct item *item, struct err *err)
{
    int r;

    item->before = registry_unit(batch->registry, item->name);
    if (item->destroy)
        r = check_destroy(batch, item, err);
    else
        r = api_change_check_name(batch->registry, item->name, err);
    if (r >= 0)
        r = check_conditions(batch, item, err);
    if (r < 0 || item->destroy)
        return r;
    if (item->stop)
        return check_stop(item, err);
    if (item->restart)
        return check_restart(batch, item, err);
    r = check_replicas(item, err);
    if (r >= 0)
        r = api_change_check_state(item->name, has_replicas(item), item->state, &item->desired, err);
    if (r < 0)
        return r;
    if (item->again && item->desired != FLEET__DESIRED_STATE__DESIRED_LAUNCHED)
        return err_set(err, -EINVAL, "\"again\" requires the desired state launched");
    item->created = item->before == NULL;
    if (item->apply)
        return check_apply(batch, item, err);
    if (item->created && item->text.text == NULL)
        return instantiate(batch, item, err);
    if (!item->created && item->desired == FLEET__DESIRED_STATE__DESIRED_LAUNCHED)
        return point_check_start(batch->registry, item->before, err);
    return 0;
}

/* Returns whether the machines were asked. Otherwise notes that they must be asked for this name. */
static bool is_surveyed(struct batch *batch, const char *name)
{
    if (batch->survey == NULL && batch->unsurveyed.count < SURVEY_NAMES_MAX &&
        !strlist_has(&batch->unsurveyed, name))
        strlist_add(&batch->unsurveyed, name);
    return batch->survey != NULL;
}

static bool ask_hosts(void *data, const char *credential, struct survey_result *ret)
{
    struct batch *batch = data;

    if (!is_surveyed(batch, credential))
        return false;
    *ret = survey_result(batch->survey, credential);
    return true;
}

static bool ask_host(void *data, const char *machine_id, const char *name, struct program_result *ret)
{
    struct batch *batch = data;

    if (!is_surveyed(batch, name))
        return false;
    *ret = survey_program(batch->survey, machine_id, name);
    return true;
}

static bool find_data(void *data, const char *name, struct strlist *ret)
{
    _cleanup_(freep) char *asked = xasprintf(DATA_QUERY_PREFIX "%s", name);
    struct batch *batch = data;
    struct survey_result unused;

    if (!ask_hosts(batch, asked, &unused))
        return false;
    survey_find_having(batch->survey, asked, ret);
    return true;
}

static void list_changes(struct batch *batch)
{
    struct unit_changes *changes = &batch->changes;

    changes_init(changes, WAY_POST, batch->registry, batch->scheduler, batch->count + batch->pruned.count);
    changes->wall_ms = batch->wall_ms;
    changes->ask_hosts = batch->may_survey ? ask_hosts : NULL;
    changes->ask_host = ask_host;
    changes->data = batch;
    changes->find_data = find_data;
    changes->is_forced = batch->allows_sharing;
    changes->expects_machines = batch->expects_machines;
    for (const struct item *item = batch->items; item < batch->items + batch->count; item++)
        changes_add(changes, (struct unit_change){
                                 .name = item->name,
                                 .before = item->before,
                                 .destroy = item->destroy,
                                 .desired = item->desired,
                                 .replicas = (unsigned)batch_replica_count(item),
                                 .scales = item->replicas != UINT64_MAX,
                                 .restarts = item->restart,
                                 .set = item->set,
                                 .directory = item->stored_directory,
                                 .is_prefixed = item->is_prefixed,
                                 .is_from_copy = item->is_from_copy,
                                 .requirements = item->requirements,
                                 .text = item->text.text,
                                 .hash = item->text.hash,
                                 .text_size = item->text.size,
                                 .is_from_template = item->created && json_array_size(item->options) == 0,
                                 .applies = item->apply && item->requirements != NULL,
                                 .is_settled = item->action == APPLY_NOTHING,
                                 .at_once = batch->at_once,
                                 .expected_data = &item->expected_data,
                             });
    for (size_t i = 0; i < batch->pruned.count; i++)
        changes_add(changes,
                    (struct unit_change){.name = batch->pruned.items[i],
                                         .before = registry_unit(batch->registry, batch->pruned.items[i]),
                                         .destroy = true});
}

int batch_check(struct batch *batch, struct err *err)
{
    _cleanup_(known_manifests_done) struct known_manifests manifests = {0};
    size_t created = 0, destroyed = 0;
    int r;

    for (size_t i = 0; i < batch->count; i++) {
        r = check_options(batch, &batch->items[i], NULL, &manifests, err);
        if (r < 0)
            return err_prefix(err, r, "unit %s", batch->items[i].name);
    }
    for (size_t i = 0; i < batch->count; i++) {
        r = check_item(batch, &batch->items[i], err);
        if (r < 0)
            return err_prefix(err, r, "unit %s", batch->items[i].name);
        created += batch->items[i].created + added_replicas(&batch->items[i]);
        destroyed += batch->items[i].destroy;
    }
    r = batch_assign_directories(batch, err);
    if (r >= 0)
        r = inherit_releases(batch, &manifests, err);
    if (r < 0)
        return r;
    batch_load_timers(batch);
    list_changes(batch);
    r = changes_check(&batch->changes, err);
    if (r >= 0)
        r = batch_check_scale(batch, err);
    if (r < 0)
        return r;
    batch_find_successors(batch);
    batch_find_dependents(batch);
    batch_find_retries(batch);
    return api_change_check_room(batch->registry, created, destroyed, err);
}
