/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/rules.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/legacy.h"
#include "raftstore/registry/replicas.h"
#include "units/check.h"
#include "units/name.h"
#include "units/options.h"

/* Such a transaction takes about half of the time for which a busy leader keeps its role (store_fsm.c). */
#define REPLICAS_PER_TTL_S 2500u

static int read_option(const json_t *option, struct unit_file *file, struct err *err)
{
    const char *section, *name, *value;
    const struct http_json_member members[] = {
        {"section", .text = &section},
        {"name", .text = &name},
        {"value", .text = &value},
    };
    int r;

    if (!json_is_object(option))
        return err_set(err, -EINVAL, "an option must be an object");
    r = http_json_read(option, members, ARRAY_SIZE(members), err);
    if (r >= 0)
        unit_file_add(file, section, name, value);
    return r;
}

int api_change_read_options(const json_t *options, struct unit_file **ret, struct err *err)
{
    _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();

    if (json_array_size(options) > UNIT_FILE_OPTIONS_MAX)
        return err_set(err, -E2BIG, "the unit has %zu options, the limit is %d", json_array_size(options),
                       UNIT_FILE_OPTIONS_MAX);
    for (size_t i = 0; i < json_array_size(options); i++) {
        int r = read_option(json_array_get(options, i), file, err);

        if (r < 0)
            return err_prefix(err, r, "option %zu", i + 1);
    }
    *ret = TAKE_PTR(file);
    return 0;
}

json_t *api_change_write_options(const struct unit_file *file)
{
    json_t *options = json_array();

    for (size_t i = 0; i < file->count; i++) {
        json_t *option = json_object();

        http_json_set_text(option, "section", file->options[i].section);
        http_json_set_text(option, "name", file->options[i].name);
        http_json_set_text(option, "value", file->options[i].value);
        json_array_append_new(options, option);
    }
    return options;
}

void api_text_set(struct api_text *text, const struct unit_file *file)
{
    api_text_done(text);
    text->text = unit_file_serialize(file, &text->size);
    unit_hash(text->text, text->size, text->hash);
}

void api_text_done(struct api_text *text)
{
    free(text->text);
    text->text = NULL;
    while (text->resolution_count > 0)
        fleet__image_resolution__free_unpacked(text->resolutions[--text->resolution_count], NULL);
    free(TAKE_PTR(text->resolutions));
}

int api_change_check_name(const struct registry *registry, const char *name, struct err *err)
{
    if (quadlet_is_scheduled(quadlet_kind_of(name)))
        return err_set(err, -EINVAL,
                       "a Quadlet file is stored under the name of its service, with the option "
                       "[" QUADLET_SECTION "] " QUADLET_FILE_OPTION "=%.256s",
                       name);
    return registry_unit(registry, name) != NULL ? unit_name_check_stored(name, err)
                                                 : unit_name_check(name, err);
}

int api_change_check_text(const char *name, const struct unit_file *file, const struct api_text *text,
                          struct err *err)
{
    if (text->size > UNIT_FILE_SIZE_MAX)
        return err_set(err, -E2BIG, "the unit is %zu bytes, the limit is %d", text->size, UNIT_FILE_SIZE_MAX);
    return unit_check(name, file, err);
}

int api_change_check_state(const char *name, bool has_replicas, const char *word, Fleet__DesiredState *ret,
                           struct err *err)
{
    static const Fleet__DesiredState states[UNIT_STATE_COUNT] = {
        [UNIT_STATE_INACTIVE] = FLEET__DESIRED_STATE__DESIRED_INACTIVE,
        [UNIT_STATE_LOADED] = FLEET__DESIRED_STATE__DESIRED_LOADED,
        [UNIT_STATE_LAUNCHED] = FLEET__DESIRED_STATE__DESIRED_LAUNCHED,
    };
    enum unit_state state;
    int r;

    if (word[0] == '\0') {
        *ret = FLEET__DESIRED_STATE__DESIRED_UNCHANGED;
        return 0;
    }
    r = unit_state_from_string(word, &state, err);
    if (r < 0)
        return r;
    if (state != UNIT_STATE_INACTIVE && unit_name_is_template(name) && !has_replicas)
        return err_set(err, -EINVAL, "cannot activate template \"%s\"", name);
    *ret = states[state];
    return 0;
}

void api_change_describe_options(const struct requirements *requirements, Fleet__UnitChange *change)
{
    const enum requirements_era era =
        change->has_text && requirements != NULL ? requirements->era : REQUIREMENTS_FIRST;

    change->places = era >= REQUIREMENTS_PLACEMENT;
    change->runs = era >= REQUIREMENTS_JOBS;
    change->needs_jobs = era >= REQUIREMENTS_NEEDED_JOBS;
    change->is_application = era >= REQUIREMENTS_APPLICATIONS;
    change->is_quadlet = era >= REQUIREMENTS_CONTAINERS;
    change->has_names = era >= REQUIREMENTS_NAMES;
    change->has_releases = era >= REQUIREMENTS_RELEASES;
    change->has_replication = era >= REQUIREMENTS_REPLICATION;
    change->has_reach = era >= REQUIREMENTS_REACH;
}

void api_change_describe(const struct registry *registry, const struct requirements *requirements,
                         Fleet__UnitChange *change)
{
    api_change_describe_options(requirements, change);
    registry_legacy_describe(registry, change);
    if (unit_name_is_template(change->name) && requirements != NULL && requirements->has_replicas &&
        registry_level(registry) >= FEATURE_LEVEL_REPLICAS)
        change->file_replicas = requirements->replicas + 1;
}

int api_change_check_replica(const struct registry *registry, const char *name, struct err *err)
{
    const struct registry_unit *template = registry_replica_template(registry, name);

    if (template == NULL)
        return 0;
    return err_set(
        err, -EINVAL,
        "it is a replica of %s, which would create it again: scale the template down, or restart the replica",
        template->name);
}

int api_change_check_room(const struct registry *registry, size_t created, size_t destroyed, struct err *err)
{
    const unsigned limit = level_units_max(registry_level(registry));
    size_t count = registry_unit_count(registry);
    const struct registry_unit *template;

    REGISTRY_FOREACH (template, registry, INDEX_GROWING, "")
        count += registry_replicas_missing(template);
    if (created > destroyed && count + created - destroyed > limit)
        return err_set(err, -ENOSPC, "the cluster has %zu units, the limit is %u: destroy some first", count,
                       limit);
    return 0;
}

bool api_change_becomes_global(const struct registry_unit *before, const struct requirements *after)
{
    return before != NULL && before->desired != UNIT_STATE_INACTIVE && !before->requirements->global &&
           after != NULL && after->global;
}

static void add_turns(const char *name, const struct requirements *r, struct strlist *turns)
{
    _cleanup_(strlist_done) struct strlist services = {0};

    if (r->machine_of.count + r->service.known.count + r->service.jobs.count + r->publish.count > 0)
        strlist_add(turns, "/cycles");
    strlist_copy(&services, &r->service.known);
    service_add_names(&r->service, name, &services);
    for (size_t i = 0; i < services.count; i++)
        strlist_take(turns, xasprintf("/services/%s", services.items[i]));
    for (size_t i = 0; i < r->state.written.count; i++) {
        const char *data = r->state.written.items[i];

        /* A directory overlaps with those below it. */
        strlist_take(turns, xasprintf("/data/%.*s", (int)strcspn(data, data[0] == '/' ? "" : "/"), data));
    }
}

/* As in the checks, the first replica stands for a template. */
static void add_file_turns(const char *name, const struct unit_file *file, struct strlist *turns)
{
    _cleanup_(freep) char *instance = unit_name_is_template(name) ? registry_replica_name(name, 1) : NULL;
    _cleanup_(requirements_freep) struct requirements *requirements =
        requirements_new(file, instance ?: name);

    add_turns(name, requirements, turns);
}

static void add_content_turns(const char *name, const struct registry_content *content, struct strlist *turns)
{
    _cleanup_(unit_file_freep) struct unit_file *file = registry_content_parse(content);

    add_file_turns(name, file, turns);
}

void api_add_turns(const struct registry *registry, const char *name, const json_t *options,
                   struct strlist *turns)
{
    _cleanup_(freep) char *template_name =
        registry_unit(registry, name) == NULL ? unit_name_template(name) : NULL;
    const struct registry_unit *template =
        template_name != NULL ? registry_unit(registry, template_name) : NULL;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    if (json_array_size(options) == 0 && template != NULL)
        add_content_turns(name, template->content, turns);
    else if (json_array_size(options) > 0 && unit_name_check(name, NULL) >= 0 &&
             api_change_read_options(options, &file, NULL) >= 0)
        add_file_turns(name, file, turns);
}

void api_add_rollback_turns(const struct registry *registry, const char *name, struct strlist *turns)
{
    const struct registry_unit *unit = registry_unit(registry, name);

    for (size_t i = 0; unit != NULL && i < unit->revision_count; i++)
        add_content_turns(name, unit->revisions[i].content, turns);
}

int api_check_load(const struct registry *registry, const struct scheduler *scheduler, size_t replicas,
                   struct err *err)
{
    const size_t max = REPLICAS_PER_TTL_S * scheduler_ttl_ms(scheduler) / 1000;

    if (replicas <= max || registry_index_count(registry, INDEX_LEASED, "") == 0)
        return 0;
    return err_set(
        err, -E2BIG,
        "the request changes %zu replicas in one transaction; with more than %zu, units with "
        "OnDisconnect=stop could lose their leases: change fewer templates at a time, or raise agent_ttl",
        replicas, max);
}
