/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/unit_plan.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/builds/builds.h"
#include "fleetctl/changes/directory_source.h"
#include "fleetctl/changes/dropin_files.h"
#include "fleetctl/changes/unit_directory.h"
#include "fleetctl/files/attach.h"
#include "fleetctl/files/upload.h"
#include "fleetctl/output/output.h"
#include "fleetctl/quadlet/local_names.h"
#include "fleetctl/quadlet/pods.h"
#include "fleetctl/quadlet/stored_names.h"
#include "units/name.h"
#include "units/requirements.h"

static void item_done(struct unit_plan_item *item)
{
    free(item->name);
    free(item->path);
    free(item->template_name);
    free(item->template_path);
    local_file_free(item->local);
    local_file_free(item->local_template);
}

void unit_plan_done(struct unit_plan *c)
{
    for (size_t i = 0; i < c->count; i++)
        item_done(&c->items[i]);
    free(c->items);
    cluster_units_done(&c->stored);
    json_decref(c->changes);
    json_decref(c->replies);
    strlist_done(&c->notes);
    strlist_done(&c->news);
}

static void __attribute__((format(printf, 2, 3))) say(struct strlist *lines, const char *format, ...)
{
    va_list ap;

    va_start(ap, format);
    strlist_take(lines, xvasprintf(format, ap));
    va_end(ap);
}

/* ---- local files ---- */

static enum builds_mode builds_mode_of(const struct ctl *ctl)
{
    return ctl->options.replace ? BUILDS_ALL : BUILDS_NEW;
}

static int read_source(struct ctl *ctl, const char *path, const char *name, struct local_file **ret,
                       struct err *err)
{
    const int r = files_read_and_build(ctl, path, name, builds_mode_of(ctl), ret, err);

    if (*ret == NULL)
        return r == -ENOENT ? 0 : err_prefix(err, r, "failed getting Unit(%s) from file", path);
    return r < 0 ? err_prefix(err, r, "%s", path) : 0;
}

static int refuse_template(const char *name, struct err *err)
{
    return err_set(
        err, -EINVAL,
        "cannot activate template \"%s\": name an instance, such as %.*s1%s, or set Replicas= in its "
        "[X-Fleet] section",
        name, (int)(strchr(name, '@') + 1 - name), name, strrchr(name, '.'));
}

/* An instance with drop-ins of its own gets them together with the local template, as its own file. */
static int read_template(struct ctl *ctl, struct unit_plan_item *item, struct err *err)
{
    _cleanup_(local_file_freep) struct local_file *own = NULL;
    int r = read_source(ctl, item->template_path, item->template_name, &item->local_template, err);

    if (r < 0 || item->local_template == NULL)
        return r;
    r = dropin_files_read_unit(item->template_path, item->name, NULL, &own, err);
    if (r < 0 || own->directories.count == item->local_template->directories.count)
        return r;
    r = files_read_and_build(ctl, item->template_path, item->name, builds_mode_of(ctl), &item->local, err);
    return r < 0 ? err_prefix(err, r, "%s", item->path) : 0;
}

static int read_item(const struct unit_plan *c, struct unit_plan_item *item, struct err *err)
{
    int r = unit_name_check(item->name, err);

    if (r < 0)
        return err_prefix(err, r, "unit \"%s\"", item->name);
    r = read_source(c->ctl, item->path, item->name, &item->local, err);
    if (r < 0)
        return r;
    item->template_name = unit_name_template(item->name);
    if (item->template_name == NULL)
        return 0;
    item->template_path =
        local_names_template_path(item->path) ?: local_file_template_path(item->path, item->template_name);
    /* The template is not used if the instance has its own file, so errors in it do not matter. */
    return item->local != NULL ? 0 : read_template(c->ctl, item, err);
}

static void warn_of_item(struct apply_source *files, const struct unit_plan_item *item, json_t *said)
{
    const struct local_file *source = item->local != NULL ? item->local : item->local_template;
    const char *name = item->local != NULL ? item->name : item->template_name;
    _cleanup_(freep) char *subject = source != NULL ? xasprintf("Unit %s", name) : NULL,
                          *dropins = xasprintf("%s.d", item->path);

    if (source != NULL)
        apply_source_warn_of_slips(files, subject, source, name, said);
    else if (access(dropins, F_OK) == 0)
        print_warning("%s: ignored: the unit's file is not beside it", dropins);
}

static void warn_of_items(const struct unit_plan *c)
{
    struct apply_source *files = directory_source_new(c->ctl);
    _cleanup_(json_decrefp) json_t *said = json_object();

    for (size_t i = 0; i < c->count; i++)
        warn_of_item(files, &c->items[i], said);
    apply_source_free(files);
}

static const struct unit_plan_item *find_item(const struct unit_plan *c, const char *name)
{
    for (size_t i = 0; i < c->count; i++)
        if (streq(c->items[i].name, name))
            return &c->items[i];
    return NULL;
}

/* Adds the unit that 'arg' names, unless it is there already. */
static int add_item(struct unit_plan *c, const char *arg, struct err *err)
{
    struct unit_plan_item item = {.path = local_names_path(arg)};
    const struct unit_plan_item *same;
    int r = local_names_check(item.path, err);

    if (r < 0 || local_names_is_companion(item.path)) {
        item_done(&item);
        return r < 0 ? err_prefix(err, r, "%s", arg) : 0;
    }
    /* A local Quadlet file says which unit it is. Without one, the cluster knows. */
    item.name =
        local_names_has_file(item.path) ? local_names_unit(item.path) : stored_names_unit(c->ctl, arg);
    same = find_item(c, item.name);
    if (same != NULL) {
        if (!streq(same->path, item.path))
            r = err_set(err, -EINVAL, "%s and %s are both unit %s", same->path, item.path, item.name);
        item_done(&item);
        return r;
    }
    GROW(c->items, c->capacity, c->count + 1);
    c->items[c->count++] = item;
    return read_item(c, &c->items[c->count - 1], err);
}

/* A pod comes as a whole, whichever of its files is named. */
static int add_local_pod(struct unit_plan *c, size_t index, struct err *err)
{
    const struct unit_plan_item *item = &c->items[index];
    const struct local_file *source = item->local != NULL ? item->local : item->local_template;
    _cleanup_(freep) char *instance = unit_name_instance_of(item->name);
    _cleanup_(strlist_done) struct strlist paths = {0};
    int r = source != NULL ? pods_find_files(source, &paths, err) : 0;

    for (size_t i = 0; i < paths.count && r == 0; i++) {
        _cleanup_(freep) char *file = unit_name_instance(local_file_name(paths.items[i]), instance),
                              *path = local_file_template_path(paths.items[i], file),
                              *name = local_names_unit(path);

        if (find_item(c, name) == NULL)
            r = add_item(c, path, err);
    }
    return r;
}

static int check_companion(const struct unit_plan *c, const char *arg, struct err *err)
{
    _cleanup_(freep) char *path = local_names_path(arg);

    if (!local_names_is_companion(path))
        return 0;
    for (size_t i = 0; i < c->count; i++) {
        const struct local_file *source = c->items[i].local ?: c->items[i].local_template;

        if (source != NULL && json_object_get(source->tree.texts, local_file_name(path)) != NULL)
            return 0;
    }
    return err_set(err, -EINVAL, "%s is not a unit: it is sent with the containers and pods that name it",
                   path);
}

static int complete_quadlets(struct unit_plan *c, const struct strlist *args, struct err *err)
{
    const size_t count = c->count;
    int r = 0;

    for (size_t i = 0; i < count && r == 0; i++)
        r = add_local_pod(c, i, err);
    for (size_t i = 0; i < args->count && r == 0; i++)
        r = check_companion(c, args->items[i], err);
    return r;
}

int unit_plan_read(struct unit_plan *c, const struct strlist *args)
{
    struct err why = {0};
    int result = 0;

    for (size_t i = 0; i < args->count; i++) {
        struct err err = {0};
        int r = add_item(c, args->items[i], &err);

        if (r < 0) {
            ctl_fail(&err, r, "Error creating units");
            result = -EINVAL;
        }
    }
    if (result == 0 && complete_quadlets(c, args, &why) < 0) {
        ctl_fail(&why, -EINVAL, "Error creating units");
        result = -EINVAL;
    }
    if (result == 0)
        warn_of_items(c);
    return result;
}

/* ---- changes ---- */

/* Adds a change for 'item'. Without a 'file' the stored content stays; a new instance uses the stored
 * template. */
static json_t *add_change(struct unit_plan *c, const struct unit_plan_item *item,
                          const struct unit_file *file)
{
    json_t *change = json_object();

    json_object_set_new(change, "name", json_string(item->name));
    json_object_set_new(change, "desiredState", json_string(unit_state_to_string(c->desired)));
    if (file != NULL)
        json_object_set_new(change, "options", cluster_units_write_options(file));
    json_array_append_new(c->changes, change);
    return change;
}

/* The item gets the options of 'file' or, without one, those of the stored 'unit'. */
static void note_options(struct unit_plan_item *item, const struct unit_file *file, const json_t *unit)
{
    _cleanup_(requirements_freep) struct requirements *r =
        file != NULL ? requirements_new(file, NULL) : cluster_units_requirements(unit, NULL);

    item->global = r->global;
    item->mirrored = r->mirror.interval_ms > 0;
}

/* Scripts make copies of a unit by links. But the name that "apply" has made an alias is taken. */
static int check_link(struct unit_plan *c, const struct unit_plan_item *item, struct err *err)
{
    _cleanup_(freep) char *target = unit_directory_alias_of(item->path);
    const json_t *unit = NULL;
    const int r = target != NULL ? cluster_units_get(&c->stored, target, &unit, err) : 0;

    if (r < 0 || target == NULL)
        return r;
    if (cluster_units_has_alias(unit, item->name))
        return err_set(err, -EINVAL, "%s is an alias of %s: use that name", item->name, target);
    say(&c->notes,
        "WARNING: %s is a link to %s, but becomes a second unit (fleetctl apply makes it an alias)",
        item->path, target);
    return 0;
}

/* Plans a unit that is not stored: from its own file, the stored template, or the local template, in this
 * order. */
static int plan_new(struct unit_plan *c, struct unit_plan_item *item, struct err *err)
{
    const struct local_file *source = item->local;
    const json_t *template = NULL;
    int r = check_link(c, item, err);

    if (r < 0)
        return r;
    if (source == NULL && item->template_name != NULL) {
        r = cluster_units_get(&c->stored, item->template_name, &template, err);
        if (r < 0)
            return err_prefix(err, r, "error retrieving Unit(%s) from Registry", item->template_name);
        if (template == NULL)
            source = item->local_template;
    }
    if (source == NULL && template == NULL && item->template_name != NULL)
        return err_set(
            err, -ENXIO,
            "failed getting Unit(%s) from template: unable to find template Unit(%s) in Registry or "
            "on filesystem",
            item->path, item->template_name);
    if (source == NULL && template == NULL) {
        _cleanup_(freep) char *misnamed = local_file_misnamed(item->path);

        return err_set(err, -ENXIO, "unable to find Unit(%s) in Registry or on filesystem%s", item->name,
                       misnamed);
    }

    item->created = true;
    item->sent = source;
    note_options(item, source != NULL ? source->file : NULL, template);
    json_object_set_new(add_change(c, item, source != NULL ? source->file : NULL), "ifAbsent", json_true());
    if (template == NULL || item->local_template == NULL)
        return 0;
    if (!cluster_units_has_hash(template, item->local_template->hash))
        say(&c->notes,
            "WARNING: Unit %s in registry differs from local template unit file %s. Add --replace to "
            "override.",
            item->template_name, item->local_template->path);
    return 0;
}

/* Whether this verb may replace a unit in that state. */
static bool may_replace(const struct unit_plan *c, const char *state_text)
{
    enum unit_state state;

    return unit_state_from_string(state_text, &state, NULL) < 0 || state <= c->desired;
}

/* A job that has finished is inactive, but it was launched. */
static bool has_wanted_state(const struct unit_plan *c, const json_t *unit)
{
    return streq(ctl_api_text(unit, "desiredState"), unit_state_to_string(c->desired)) ||
           (c->desired == UNIT_STATE_LAUNCHED && ctl_api_text(unit, "result")[0] != '\0');
}

static void plan_same(struct unit_plan *c, struct unit_plan_item *item, const json_t *unit)
{
    json_t *change;

    note_options(item, NULL, unit);
    if (c->desired == UNIT_STATE_INACTIVE)
        return; /* submit does not change a stored unit. */
    if (item->attempted && has_wanted_state(c, unit))
        return; /* A job must not run twice. */
    change = add_change(c, item, NULL);
    /* As with systemctl, "start" starts the unit even if it has failed or was stopped. */
    if (c->desired == UNIT_STATE_LAUNCHED)
        json_object_set_new(change, "again", json_true());
}

/* A template has the content of a paused rollout, although some of its replicas do not. */
static void note_paused_rollout(struct unit_plan *c, const char *name, const json_t *unit)
{
    _cleanup_(json_decrefp) json_t *rollout = NULL;

    if (json_object_get(unit, "replicas") != NULL &&
        ctl_api_get(c->ctl->api, "rollouts", name, &rollout, NULL) >= 0 &&
        streq(ctl_api_text(rollout, "state"), "paused"))
        say(&c->notes,
            "WARNING: the rollout of unit %s is paused, so its replicas keep their current revision (to "
            "continue: fleetctl resume %s)",
            name, name);
}

/* Plans --replace: the unit gets the content of its own file, the local template, or the stored template. */
static int plan_replace(struct unit_plan *c, struct unit_plan_item *item, const json_t *unit,
                        const char *old_hash, struct err *err)
{
    const struct local_file *source = item->local != NULL ? item->local : item->local_template;
    _cleanup_(unit_file_freep) struct unit_file *template_file = NULL;
    const json_t *template = NULL;
    char hash[UNIT_HASH_SIZE];
    int r;

    if (source == NULL && item->template_name != NULL) {
        r = cluster_units_get(&c->stored, item->template_name, &template, err);
        if (r < 0)
            return err_prefix(err, r, "error retrieving Unit(%s) from Registry", item->template_name);
    }
    if (source == NULL && template == NULL)
        return err_set(err, -EINVAL, "there is nothing to replace Unit(%s) with: no local file %s",
                       item->name, item->path);
    if (source != NULL)
        memcpy(hash, source->hash, sizeof hash);
    else
        cluster_units_hash(template, hash);
    if (cluster_units_has_hash(unit, hash)) {
        say(&c->news, "Found same Unit(%s) in Registry, nothing to do", item->name);
        note_paused_rollout(c, item->name, unit);
        plan_same(c, item, unit);
        return 0;
    }
    if (!may_replace(c, ctl_api_text(unit, "desiredState"))) {
        const char *state = ctl_api_text(unit, "desiredState");

        say(&c->notes,
            "Warning: can not replace Unit(%s) in state '%s', use the appropriate command (fleetctl %s "
            "--replace %s)",
            item->name, state, streq(state, "launched") ? "start" : "load", item->name);
        plan_same(c, item, unit);
        return 0;
    }
    if (source == NULL)
        template_file = cluster_units_options(template);
    item->created = true;
    item->sent = source;
    note_options(item, source != NULL ? source->file : template_file, NULL);
    json_object_set_new(add_change(c, item, source != NULL ? source->file : template_file), "ifHash",
                        json_string(old_hash));
    return 0;
}

static int plan_item(struct unit_plan *c, struct unit_plan_item *item, struct err *err)
{
    const struct local_file *source = item->local != NULL ? item->local : item->local_template;
    const json_t *unit;
    char hash[UNIT_HASH_SIZE];
    int r;

    item->created = false;
    item->sent = NULL;
    r = cluster_units_get(&c->stored, item->name, &unit, err);
    if (r < 0)
        return err_prefix(err, r, "error retrieving Unit(%s) from Registry", item->name);
    if (unit == NULL && c->desired != UNIT_STATE_INACTIVE && unit_name_is_template(item->name) &&
        source != NULL && !local_file_has_replicas(source))
        return refuse_template(item->name, err);
    if (unit == NULL)
        return plan_new(c, item, err);
    if (c->desired != UNIT_STATE_INACTIVE && unit_name_is_template(item->name) &&
        json_object_get(unit, "replicas") == NULL &&
        !(c->ctl->options.replace && source != NULL && local_file_has_replicas(source)))
        return refuse_template(item->name, err);
    cluster_units_hash(unit, hash);
    if (c->ctl->options.replace)
        return plan_replace(c, item, unit, hash, err);
    if (source != NULL && !cluster_units_has_hash(unit, source->hash))
        say(&c->notes,
            "WARNING: Unit %s in registry differs from local %sunit file %s. Add --replace to override.",
            item->name, source == item->local ? "" : "template ", source->path);
    plan_same(c, item, unit);
    return 0;
}

/* Adds the containers of the stored pods that have no local files. */
static int add_stored_pods(struct unit_plan *c, struct err *err)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    int r;

    for (size_t i = 0; i < c->count; i++) {
        const json_t *unit;

        if (c->items[i].local != NULL || c->items[i].local_template != NULL)
            continue;
        r = cluster_units_get(&c->stored, c->items[i].name, &unit, err);
        if (r < 0)
            return err_prefix(err, r, "error retrieving Unit(%s) from Registry", c->items[i].name);
        strlist_add(&names, c->items[i].name);
    }
    r = cluster_units_add_members(&c->stored, &names, err);
    for (size_t i = 0; i < names.count && r == 0; i++)
        if (find_item(c, names.items[i]) == NULL)
            r = add_item(c, names.items[i], err);
    return r;
}

int unit_plan_compute(struct unit_plan *c, const json_t *applied, struct err *err)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    int r;

    cluster_units_done(&c->stored);
    strlist_done(&c->notes);
    strlist_done(&c->news);
    json_decref(c->changes);
    c->changes = json_array();
    for (size_t i = 0; i < c->count; i++)
        strlist_add(&names, c->items[i].name);
    r = cluster_units_init_named(&c->stored, c->ctl, &names, err);
    if (r == 0)
        r = add_stored_pods(c, err);
    for (size_t i = 0; i < c->count && r == 0; i++) {
        struct unit_plan_item *item = &c->items[i];

        item->attempted = item->attempted || item->created || json_object_get(applied, item->name) != NULL;
        r = plan_item(c, item, err);
    }
    return r;
}

int unit_plan_send(struct unit_plan *c, json_t *generations, struct err *err)
{
    _cleanup_(freep) const struct local_file **units = xcalloc(c->count, sizeof(struct local_file *));
    struct change_request dry = {.units = c->changes, .dry_run = true};
    struct files_to_send sent = {.ctl = c->ctl, .units = units};
    int r;

    for (size_t i = 0; i < c->count; i++)
        if (c->items[i].sent != NULL)
            units[sent.count++] = c->items[i].sent;
    r = files_are_large(units, sent.count) ? change_send(c->ctl->api, &dry, err) : 0;
    if (r == 0)
        r = files_upload(&sent, false, err);
    json_decref(c->replies);
    c->replies = json_array();
    return r < 0 ? r : change_post_with_files(c->ctl->api, c->changes, &sent, generations, c->replies, err);
}
