/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/cluster_units.h"

#include <errno.h>
#include <fnmatch.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/labels.h"
#include "fleetctl/output/output.h"
#include "fleetctl/quadlet/stored_names.h"
#include "units/instances.h"
#include "units/name.h"
#include "units/requirements.h"

#define LISTED_PER_NAME  100u  /* One GET by name is cheaper than listing this number of units. */
#define SINGLE_READS_MAX 2000u /* Templates can stand for far more units than were expected. */
#define NAMES_FEW        100u  /* One page. */
#define NAMES_PATH_SIZE  6000u /* Proxies allow a request line of 8 KiB. */

/* Abandons a list with far more than 'max' units. They are read by name then. */
static int read_list(struct cluster_units *s, size_t max, struct err *err)
{
    _cleanup_(freep) char *path = labels_path(s->ctl, "units");
    _cleanup_(json_decrefp) json_t *list = NULL, *index = NULL;
    int r;

    r = ctl_read_short(s->ctl, path, "units", max, &list, err);
    if (list == NULL)
        return r;
    index = ctl_api_index(list, "name");
    json_object_update_missing(s->units, index); /* Callers may have borrowed the others. */
    s->listed = true;
    return 0;
}

int cluster_units_init(struct cluster_units *s, struct ctl *ctl, size_t expected, struct err *err)
{
    *s = (struct cluster_units){.ctl = ctl, .units = json_object()};
    return expected > STORED_SINGLE_MAX ? read_list(s, expected * LISTED_PER_NAME, err) : 0;
}

/* Reads as many units as one path can name, from '*next' on. */
static int read_named(struct cluster_units *s, const struct strlist *names, size_t *next, struct err *err)
{
    _cleanup_(json_decrefp) json_t *list = NULL, *asked = json_object();
    _cleanup_(strbuf_done) struct strbuf path = {0};
    int r;

    strbuf_add(&path, "units?names=");
    while (*next < names->count && path.size < NAMES_PATH_SIZE) {
        const char *name = names->items[(*next)++];
        _cleanup_(freep) char *escaped = ctl_api_escape(name);

        if (unit_name_check(name, NULL) < 0) /* It may have a comma. */
            continue;
        strbuf_addf(&path, "%s,", escaped);
        json_object_set_new(asked, name, json_null());
    }
    r = ctl_read_short(s->ctl, path.text, "units", SIZE_MAX, &list, err);
    if (list == NULL)
        return r;
    JSON_FOREACH (unit, list) {
        /* An older server ignores the names, and lists all units. */
        s->listed = s->listed || json_object_get(asked, ctl_api_text(unit, "name")) == NULL;
        json_object_set(s->units, ctl_api_text(unit, "name"), (json_t *)unit);
    }
    json_object_update_missing(s->units, asked);
    return 0;
}

int cluster_units_init_named(struct cluster_units *s, struct ctl *ctl, const struct strlist *names,
                             struct err *err)
{
    const bool are_few = names->count <= NAMES_FEW;
    int r = cluster_units_init(s, ctl, are_few ? names->count : 0, err);

    for (size_t next = 0; !are_few && next < names->count && !s->listed && r == 0;)
        r = read_named(s, names, &next, err);
    for (size_t i = 0; i < names->count && are_few && !s->listed && r == 0; i++)
        ctl_api_expect_get(ctl->api, "units", names->items[i]);
    return r;
}

void cluster_units_done(struct cluster_units *s)
{
    json_decref(s->units);
    *s = (struct cluster_units){0};
}

int cluster_units_get(struct cluster_units *s, const char *name, const json_t **ret, struct err *err)
{
    json_t *unit = json_object_get(s->units, name);
    int r;

    if (unit == NULL && !s->listed && s->single_reads++ >= SINGLE_READS_MAX) {
        r = read_list(s, SIZE_MAX, err);
        if (r < 0)
            return r;
        unit = json_object_get(s->units, name);
    }
    if (unit == NULL && (!s->listed || s->ctl->selector.count > 0)) {
        r = ctl_api_get(s->ctl->api, "units", name, &unit, err);
        if (r < 0 && r != -ENOENT)
            return r;
        if (unit == NULL)
            unit = json_null();
        json_object_set_new_nocheck(s->units, name, unit);
    }
    *ret = json_is_object(unit) ? unit : NULL;
    return 0;
}

bool cluster_units_is_pattern(const char *arg)
{
    return strpbrk(arg, "*?[") != NULL || application_is_argument(arg);
}

bool cluster_units_is_choice(const struct ctl *ctl, const char *arg)
{
    return cluster_units_is_pattern(arg) || ctl->selector.count > 0;
}

char *cluster_units_choice_text(const struct ctl *ctl, const char *arg)
{
    _cleanup_(freep) char *labels = labels_text(ctl);

    if (labels[0] == '\0')
        return xstrdup(arg);
    return streq(arg, "*") ? TAKE_PTR(labels) : xasprintf("%s with %s", arg, labels);
}

void cluster_units_say_none(const struct ctl *ctl, const char *arg)
{
    _cleanup_(freep) char *text = cluster_units_choice_text(ctl, arg);

    print_error("No unit matches %s", text);
}

/* Matches like fnmatch(3), but a backslash is an ordinary character, as in systemctl: unit names may have
 * it ("a\\x2db.service"). */
static bool matches(const char *pattern, const char *name)
{
    return fnmatch(pattern, name, FNM_NOESCAPE) == 0;
}

/* "*.container" means the containers, not all services. */
static bool matches_quadlet(const char *pattern, const json_t *unit)
{
    return quadlet_kind_of(pattern) != QUADLET_NONE && matches(pattern, ctl_api_text(unit, "quadletFile"));
}

/* "web@" for web.service, if the cluster has web@.service. The caller owns it. NULL: it has not. */
static char *find_template(struct ctl *ctl, const char *name)
{
    const char *suffix = strrchr(name, '.');
    _cleanup_(freep) char *template = xasprintf("%.*s@%s", (int)(suffix - name), name, suffix);
    _cleanup_(json_decrefp) json_t *unit = NULL;

    if (strchr(name, '@') != NULL || ctl_api_get(ctl->api, "units", template, &unit, NULL) < 0)
        return NULL;
    return xstrndup(template, (size_t)(suffix - name) + 1);
}

bool cluster_units_has_alias(const json_t *unit, const char *alias)
{
    _cleanup_(unit_file_freep) struct unit_file *file = cluster_units_options(unit);
    _cleanup_(strlist_done) struct strlist aliases = {0};

    instances_find_aliases(file, ctl_api_text(unit, "name"), &aliases);
    return strlist_has(&aliases, alias);
}

char *cluster_units_find_aliased(struct ctl *ctl, const char *alias)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {.ctl = ctl, .units = json_object()};
    struct err err = {0};
    const char *name;
    json_t *unit;

    if (read_list(&stored, SIZE_MAX, &err) < 0)
        return NULL;
    json_object_foreach (stored.units, name, unit)
        if (cluster_units_has_alias(unit, alias))
            return xstrdup(name);
    return NULL;
}

void cluster_units_say_missing(struct ctl *ctl, const char *name)
{
    _cleanup_(json_decrefp) json_t *history = NULL;
    _cleanup_(freep) char *template = find_template(ctl, name);

    if (template != NULL)
        print_error("Unit %s does not exist (did you mean %s?)", name, template);
    else if (ctl_api_get(ctl->api, "history", name, &history, NULL) == -ENOENT &&
             ctl_api_detail(ctl->api)[0] != '\0')
        print_error("Unit %s does not exist: %s", name, ctl_api_detail(ctl->api));
    else
        print_error("Unit %s does not exist.", name);
}

int cluster_units_resolve(struct cluster_units *s, const char *arg, struct strlist *names, struct err *err)
{
    _cleanup_(freep) char *wanted =
        cluster_units_is_pattern(arg) ? xstrdup(arg) : stored_names_unit(s->ctl, arg);
    struct strlist found = {0};
    const char *name;
    json_t *unit;
    int r;

    if (!cluster_units_is_choice(s->ctl, arg)) {
        strlist_add(&found, wanted);
    } else {
        r = s->listed ? 0 : read_list(s, SIZE_MAX, err);
        if (r < 0)
            return r;
        json_object_foreach (s->units, name, unit)
            if (json_is_object(unit) &&
                (matches(wanted, name) || matches_quadlet(wanted, unit) ||
                 application_has(s->ctl, arg, name)) &&
                cluster_units_has_labels(s->ctl, unit))
                strlist_add(&found, name);
        strlist_sort(&found);
    }
    for (size_t i = 0; i < found.count; i++)
        if (!strlist_has(names, found.items[i]))
            strlist_add(names, found.items[i]);
    strlist_done(&found);
    return 0;
}

/* Whether patterns may match the unit. */
static bool is_meant(const struct cluster_units *s, const char *name, enum cluster_units_meant meant)
{
    const json_t *unit = json_object_get(s->units, name);

    if (meant == CLUSTER_UNITS_ALL)
        return true;
    if (meant == CLUSTER_UNITS_RUN && ctl_api_text(unit, "result")[0] != '\0')
        return true;
    return !unit_name_is_template(name) && !streq(ctl_api_text(unit, "desiredState"), "inactive") &&
           (ctl_api_text(unit, "machineID")[0] != '\0' || cluster_units_is_global(unit));
}

int cluster_units_resolve_all(struct cluster_units *s, const struct strlist *args,
                              enum cluster_units_meant meant, struct strlist *names, struct err *err)
{
    for (size_t i = 0; i < args->count; i++) {
        const bool pattern = cluster_units_is_pattern(args->items[i]);
        _cleanup_(strlist_done) struct strlist found = {0};
        size_t count = 0;
        int r = cluster_units_resolve(s, args->items[i], &found, err);

        if (r == 0 && meant != CLUSTER_UNITS_ALL && !pattern)
            r = cluster_units_expand_templates(s, &found, err);
        if (r < 0)
            return r;
        for (size_t j = 0; j < found.count; j++) {
            if (pattern && !is_meant(s, found.items[j], meant))
                continue;
            count++;
            if (!strlist_has(names, found.items[j]))
                strlist_add(names, found.items[j]);
        }
        if (count == 0)
            cluster_units_say_none(s->ctl, args->items[i]);
    }
    return 0;
}

bool cluster_units_matches(const struct strlist *args, const char *name)
{
    _cleanup_(freep) char *template = unit_name_template(name);

    for (size_t i = 0; i < args->count; i++) {
        _cleanup_(freep) char *mangled = unit_name_mangle(args->items[i]),
                              *service = quadlet_is_scheduled(quadlet_kind_of(args->items[i]))
                                             ? quadlet_service_name(args->items[i], NULL)
                                             : xstrdup(mangled);

        if (streq(service, name) ||
            (template != NULL && (streq(mangled, template) || streq(service, template))))
            return true;
        if (cluster_units_is_pattern(args->items[i]) ? matches(args->items[i], name) : streq(mangled, name))
            return true;
    }
    return args->count == 0;
}

bool cluster_units_add_replicas(const json_t *template, struct strlist *names)
{
    const json_t *replicas = json_object_get(template, "replicaUnits");
    const char *own = ctl_api_text(template, "name");
    const size_t prefix_size = strcspn(own, "@");
    _cleanup_(strlist_done) struct strlist known = {0}; /* 'names' may have the replicas of many templates. */

    for (size_t i = 0; i < names->count && replicas != NULL; i++)
        if (strncmp(names->items[i], own, prefix_size) == 0 && names->items[i][prefix_size] == '@')
            strlist_add(&known, names->items[i]);
    JSON_FOREACH (name, replicas)
        if (json_is_string(name) && !strlist_has(&known, json_string_value(name)))
            strlist_add(names, json_string_value(name));
    return json_object_get(template, "replicas") != NULL;
}

int cluster_units_add_members(struct cluster_units *s, struct strlist *names, struct err *err)
{
    const size_t count = names->count;
    int r = 0;

    for (size_t i = 0; i < count && r == 0; i++) {
        _cleanup_(freep) char *instance = unit_name_instance_of(names->items[i]);
        _cleanup_(unit_file_freep) struct unit_file *file = NULL;
        _cleanup_(strlist_done) struct strlist members = {0};
        const json_t *unit = NULL;

        r = cluster_units_get(s, names->items[i], &unit, err);
        if (quadlet_kind_of(ctl_api_text(unit, "quadletFile")) != QUADLET_POD)
            continue;
        file = cluster_units_options(unit);
        quadlet_list(file, QUADLET_SECTION, QUADLET_MEMBER_OPTION, &members);
        for (size_t j = 0; j < members.count && r == 0; j++) {
            _cleanup_(freep) char *name = unit_name_instance(members.items[j], instance);

            r = cluster_units_get(s, name, &unit, err);
            if (r == 0 && unit != NULL && !strlist_has(names, name))
                strlist_take(names, TAKE_PTR(name));
        }
    }
    return r;
}

int cluster_units_expand_templates(struct cluster_units *s, struct strlist *names, struct err *err)
{
    struct strlist expanded = {0};
    int r = 0;

    for (size_t i = 0; i < names->count && r == 0; i++) {
        const json_t *unit = NULL;

        if (unit_name_is_template(names->items[i]))
            r = cluster_units_get(s, names->items[i], &unit, err);
        if (r == 0 && json_object_get(unit, "replicas") != NULL) {
            cluster_units_add_replicas(unit, &expanded);
            if (json_array_size(json_object_get(unit, "replicaUnits")) == 0)
                print_error("%s currently has no replicas", names->items[i]);
        } else if (!strlist_has(&expanded, names->items[i]))
            strlist_add(&expanded, names->items[i]);
    }
    strlist_done(names);
    *names = expanded;
    return r;
}

struct unit_file *cluster_units_options(const json_t *unit)
{
    struct unit_file *file = unit_file_new();

    JSON_FOREACH (option, json_object_get(unit, "options"))
        unit_file_add(file, ctl_api_text(option, "section"), ctl_api_text(option, "name"),
                      ctl_api_text(option, "value"));
    return file;
}

json_t *cluster_units_write_options(const struct unit_file *file)
{
    json_t *options = json_array();

    for (size_t i = 0; i < file->count; i++)
        json_array_append_new(options,
                              json_pack("{s:s, s:s, s:s}", "section", file->options[i].section, "name",
                                        file->options[i].name, "value", file->options[i].value));
    return options;
}

void cluster_units_hash(const json_t *unit, char ret[static UNIT_HASH_SIZE])
{
    const char *hash = ctl_api_text(unit, "hash");
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(freep) char *text = NULL;
    size_t size;

    if (strlen(hash) == UNIT_HASH_SIZE - 1) {
        memcpy(ret, hash, UNIT_HASH_SIZE);
        return;
    }
    file = cluster_units_options(unit);
    text = unit_file_serialize(file, &size);
    unit_hash(text, size, ret);
}

bool cluster_units_has_hash(const json_t *unit, const char *hash)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(freep) char *text = NULL;
    char own[UNIT_HASH_SIZE];
    size_t size;

    cluster_units_hash(unit, own);
    if (streq(own, hash) || ctl_api_text(unit, "imageDigest")[0] == '\0')
        return streq(own, hash);
    file = cluster_units_options(unit);
    quadlet_set_digest(file, "");
    text = unit_file_serialize(file, &size);
    unit_hash(text, size, own);
    return streq(own, hash);
}

struct requirements *cluster_units_requirements(const json_t *unit, const char *name)
{
    _cleanup_(unit_file_freep) struct unit_file *file = cluster_units_options(unit);

    return requirements_new(file, name);
}

bool cluster_units_is_global(const json_t *unit)
{
    _cleanup_(requirements_freep) struct requirements *r = cluster_units_requirements(unit, NULL);

    return r->global;
}

bool cluster_units_is_job(const json_t *unit)
{
    _cleanup_(requirements_freep) struct requirements *r = cluster_units_requirements(unit, NULL);

    return r->job.run_once;
}

json_t *cluster_units_labels(const json_t *entity)
{
    const json_t *sent = json_object_get(entity, "labels");
    _cleanup_(requirements_freep) struct requirements *r = NULL;
    const struct label_list *labels;
    json_t *object;

    if (json_object_get(entity, "options") == NULL)
        return json_is_object(sent) ? json_deep_copy(sent) : json_object();
    /* An older server sends a unit's labels only as an option. */
    r = cluster_units_requirements(entity, ctl_api_text(entity, "name"));
    labels = &r->placement.labels;
    object = json_object();
    for (size_t i = 0; i < labels->count; i++)
        json_object_set_new(object, labels->items[i].key, json_string(labels->items[i].value));
    return object;
}

bool cluster_units_has_labels(const struct ctl *ctl, const json_t *entity)
{
    _cleanup_(json_decrefp) json_t *labels = ctl->selector.count > 0 ? cluster_units_labels(entity) : NULL;

    return labels_fit(ctl, labels);
}
