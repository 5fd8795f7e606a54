/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/change.h"

#include <errno.h>
#include <stdlib.h>

#include "base/str.h"
#include "fleetctl/files/upload.h"
#include "fleetctl/output/output.h"
#include "protocol/api_reasons.h"
#include "units/name.h"
#include "units/options.h"

#define CONFLICT_PAUSE_MS 100 /* Each pause is this much longer than the one before. */
#define CONFLICT_RETRIES  3

#define TEMPLATES_FEW 2u /* Their replicas cannot keep the leader busy for long. */

struct sending {
    struct ctl_api *api;
    struct change_request *request;
    size_t changed; /* The units before this index are stored. */
};

enum post_mode { POST_DRY, POST_WHOLE, POST_DIVISIBLE };

/* Returns the units from 'start' on that fit into one request. 'weights' is a parallel array, or NULL. */
static json_t *chunk_at(const json_t *units, const json_t *weights, size_t start)
{
    json_t *chunk = json_array();
    size_t bytes = 0, weight = 0;

    for (size_t i = start; i < json_array_size(units); i++) {
        weight += (size_t)json_integer_value(json_array_get(weights, i)) ?: 1;
        bytes += json_dumpb(json_array_get(units, i), NULL, 0, JSON_COMPACT) + 1;
        if ((bytes > CHANGE_BYTES_MAX || weight > CHANGE_UNITS_MAX) && i > start)
            break;
        json_array_append(chunk, json_array_get(units, i));
    }
    return chunk;
}

static json_t *split(const json_t *units, const json_t *weights)
{
    json_t *chunks = json_array();

    for (size_t start = 0; start < json_array_size(units);) {
        json_t *chunk = chunk_at(units, weights, start);

        start += json_array_size(chunk);
        json_array_append_new(chunks, chunk);
    }
    return chunks;
}

static bool may_be_large(const json_t *chunk)
{
    size_t templates = 0;

    JSON_FOREACH (unit, chunk)
        templates += unit_name_is_template(ctl_api_text(unit, "name"));
    return templates > TEMPLATES_FEW;
}

/* Another client may destroy the last unit with a file that these units have, too, and the cluster then drops
 * that file. The refusal has no "reason", and a third client may have sent the file again since. So the first
 * refusal is always tried again, and a later one only if files were missing. */
static int post_body(struct ctl_api *api, const json_t *body, struct files_to_send *files, json_t **ret,
                     struct err *err)
{
    for (unsigned retries = 0;; retries++) {
        int r = ctl_api_call(api, "POST", "units", body, 0, ret, err);

        if (r != -EINVAL || ctl_api_reason(api)[0] != '\0' || files == NULL || !files->exist ||
            (retries > 0 && !files->were_missing) || retries == CONFLICT_RETRIES)
            return r;
        if (err != NULL)
            *err = (struct err){0};
        r = files_upload(files, false, err);
        if (r < 0)
            return r;
    }
}

static int post(struct sending *s, json_t *chunk, enum post_mode mode, struct err *err)
{
    _cleanup_(json_decrefp) json_t *body = json_object(), *reply = NULL;
    struct change_request *c = s->request;
    int r;

    json_object_set(body, "units", chunk);
    if (c->more != NULL)
        json_object_update(body, c->more);
    if (mode == POST_DRY)
        json_object_set_new(body, "dryRun", json_true());
    if (mode != POST_WHOLE && may_be_large(chunk))
        json_object_set_new(body, "divisible", json_true());
    if (mode == POST_DRY && !c->previews && may_be_large(chunk))
        json_object_set_new(body, "noPreview", json_true());
    r = post_body(s->api, body, mode == POST_DRY ? NULL : c->files, &reply, err);
    if (r < 0 || (mode == POST_DRY) != c->dry_run)
        return r;
    json_array_extend(c->replies, json_object_get(reply, "units"));
    c->version = ctl_api_number(reply, "version");
    s->changed += c->dry_run ? 0 : json_array_size(chunk);
    return 0;
}

static int post_each(struct sending *s, const json_t *chunks, enum post_mode mode, struct err *err)
{
    int r = 0;

    for (size_t i = 0; i < json_array_size(chunks) && r >= 0; i++)
        r = post(s, json_array_get(chunks, i), mode, err);
    return r;
}

/* The server has asked for parts. If a part is not valid alone, the chunk stays whole. */
static int post_divided(struct sending *s, json_t *chunk, struct err *err)
{
    _cleanup_(json_decrefp) json_t *weights = json_array(), *parts = NULL;
    char *next = (char *)ctl_api_detail(s->api);

    for (size_t i = 0; i < json_array_size(chunk); i++)
        json_array_append_new(weights, json_integer(strtol(next, &next, 10)));
    parts = split(chunk, weights);
    if (post_each(s, parts, POST_DRY, &(struct err){0}) < 0)
        return post(s, chunk, POST_WHOLE, err);
    return post_each(s, parts, POST_WHOLE, err);
}

static int commit_chunk(struct sending *s, json_t *chunk, struct err *err)
{
    const int r = post(s, chunk, POST_DIVISIBLE, err);

    if (r >= 0 || !streq(ctl_api_reason(s->api), API_REASON_TOO_MANY_REPLICAS))
        return r;
    if (err != NULL)
        *err = (struct err){0};
    return post_divided(s, chunk, err);
}

bool change_fits(const json_t *units)
{
    _cleanup_(json_decrefp) json_t *first = chunk_at(units, NULL, 0);

    return json_array_size(first) == json_array_size(units);
}

/* The first option among the units that is of this era, as "NAME="; NULL: there is none. The caller owns it.
 */
static char *find_new_option(const json_t *units, enum requirements_era era)
{
    enum xfleet_option kind;

    JSON_FOREACH (unit, units)
        JSON_FOREACH (option, json_object_get(unit, "options")) {
            if (!streq(ctl_api_text(option, "section"), XFLEET_SECTION) ||
                !xfleet_find(ctl_api_text(option, "name"), &kind))
                continue;
            if (xfleet_row(kind)->era == era)
                return xasprintf("%s=", xfleet_row(kind)->name);
            if (era == REQUIREMENTS_REACH && kind == XFLEET_PUBLISH &&
                str_has_prefix(ctl_api_text(option, "value"), PUBLISH_TCP_PREFIX))
                return xstrdup("Publish=" PUBLISH_TCP_PREFIX);
        }
    return NULL;
}

/* An older leader would accept such an option and ignore it, and so publish a site without its password. */
static int check_level(struct ctl_api *api, const json_t *units, struct err *err)
{
    static const struct {
        enum requirements_era era;
        json_int_t level;
        const char *version;
    } eras[] = {
        {REQUIREMENTS_REACH, 15, "3.3.0"},
        {REQUIREMENTS_REPLICATION, 14, "3.2.0"},
        {REQUIREMENTS_RELEASES, 13, "3.1.0"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(eras); i++) {
        _cleanup_(json_decrefp) json_t *level = NULL;
        _cleanup_(freep) char *option = find_new_option(units, eras[i].era);
        int r;

        if (option == NULL)
            continue;
        r = ctl_api_call(api, "GET", "level", NULL, 0, &level, err);
        if ((r < 0 && r != -ENOENT) || ctl_api_number(level, "level") >= eras[i].level)
            return r;
        return err_set(
            err, -EPROTO,
            "%s requires fleet %s or newer on all machines (fleetctl list-machines shows the older ones)",
            option, eras[i].version);
    }
    return 0;
}

int change_send(struct ctl_api *api, struct change_request *c, struct err *err)
{
    _cleanup_(json_decrefp) json_t *chunks = split(c->units, NULL);
    struct sending s = {.api = api, .request = c};
    int r = check_level(api, c->units, err);

    if (r >= 0 && (c->dry_run || json_array_size(chunks) > 1))
        r = post_each(&s, chunks, POST_DRY, err);
    for (size_t i = 0; i < json_array_size(chunks) && r >= 0 && !c->dry_run; i++)
        r = commit_chunk(&s, json_array_get(chunks, i), err);
    if (r < 0 && s.changed > 0)
        return err_prefix(err, r, "the first %zu of %zu units were changed, the others %s", s.changed,
                          json_array_size(c->units), ctl_api_is_unanswered(r) ? "may have been" : "were not");
    return r;
}

void change_collect(const json_t *replies, const char *key, json_t *ret)
{
    JSON_FOREACH (unit, replies)
        if (json_is_integer(json_object_get(unit, key)))
            json_object_set(ret, ctl_api_text(unit, "name"), json_object_get(unit, key));
}

void change_warn_of_others(const json_t *replies)
{
    JSON_FOREACH (unit, replies)
        JSON_FOREACH (warning, json_object_get(unit, "warnings"))
            if ((ctl_api_flag(unit, "affectsOthers") || ctl_api_flag(unit, "missesData")) &&
                json_is_string(warning))
                print_warning("%s: %s", ctl_api_text(unit, "name"), json_string_value(warning));
}

int change_post(struct ctl_api *api, const json_t *units, json_t *generations, struct err *err)
{
    _cleanup_(json_decrefp) json_t *replies = json_array();

    return change_post_with_files(api, units, NULL, generations, replies, err);
}

int change_post_with_files(struct ctl_api *api, const json_t *units, struct files_to_send *files,
                           json_t *generations, json_t *replies, struct err *err)
{
    struct change_request c = {.units = units, .replies = replies, .files = files};
    const int r = change_send(api, &c, err);

    change_warn_of_others(replies);
    change_collect(replies, "generation", generations);
    return r;
}

bool change_try_again(struct retry *retry, int r)
{
    retry->limit_ms = UINT64_MAX; /* One attempt with many units may take long. */
    retry->waits_max = CONFLICT_RETRIES;
    retry->pause_ms += CONFLICT_PAUSE_MS;
    return (r == -ENOENT || r == -EEXIST) && retry_wait(retry, r) == 0;
}
