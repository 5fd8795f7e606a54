/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/change.h"

#include <errno.h>

#define CONFLICT_PAUSE_MS 100 /* Each pause is this much longer than the one before. */
#define CONFLICT_RETRIES  3

/* Returns how many units from 'start' on fit into one request. */
static size_t chunk_size(const json_t *units, const json_t *replicas, size_t start)
{
    size_t bytes = 0, weight = 0, i;

    for (i = start; i < json_array_size(units); i++) {
        const json_t *count = json_object_get(replicas, ctl_api_text(json_array_get(units, i), "name"));

        weight += (size_t)json_integer_value(count) ?: 1;
        bytes += json_dumpb(json_array_get(units, i), NULL, 0, JSON_COMPACT) + 1;
        if ((bytes > CHANGE_BYTES_MAX || weight > CHANGE_UNITS_MAX) && i > start)
            break;
    }
    return i - start;
}

static int post_chunk(struct ctl_api *api, struct change_request *c, size_t start, size_t count, bool dry,
                      struct err *err)
{
    _cleanup_(json_decrefp) json_t *chunk = json_array(), *body = json_object(), *reply = NULL;
    int r;

    for (size_t i = start; i < start + count; i++)
        json_array_append(chunk, json_array_get(c->units, i));
    json_object_set(body, "units", chunk);
    if (c->more != NULL)
        json_object_update(body, c->more);
    if (dry)
        json_object_set_new(body, "dryRun", json_true());
    r = ctl_api_call(api, "POST", "units", body, 0, &reply, err);
    if (r < 0 || dry != c->dry_run)
        return r;
    json_array_extend(c->replies, json_object_get(reply, "units"));
    c->version = ctl_api_number(reply, "version");
    return 0;
}

static int post_all(struct ctl_api *api, struct change_request *c, bool dry, struct err *err)
{
    const size_t total = json_array_size(c->units);

    for (size_t start = 0, count; start < total; start += count) {
        int r;

        count = chunk_size(c->units, c->replicas, start);
        r = post_chunk(api, c, start, count, dry, err);
        if (r < 0 && start > 0 && !dry)
            return err_prefix(err, r, "the first %zu of %zu units were changed, the others %s", start, total,
                              ctl_api_is_unanswered(r) ? "may have been" : "were not");
        if (r < 0)
            return r;
    }
    return 0;
}

bool change_fits(const json_t *units)
{
    return chunk_size(units, NULL, 0) == json_array_size(units);
}

int change_send(struct ctl_api *api, struct change_request *c, struct err *err)
{
    if (!c->dry_run && chunk_size(c->units, c->replicas, 0) < json_array_size(c->units)) {
        int r = post_all(api, c, true, err);

        if (r < 0)
            return r;
    }
    return post_all(api, c, c->dry_run, err);
}

void change_collect(const json_t *replies, const char *key, json_t *ret)
{
    JSON_FOREACH (unit, replies)
        if (json_is_integer(json_object_get(unit, key)))
            json_object_set(ret, ctl_api_text(unit, "name"), json_object_get(unit, key));
}

int change_post(struct ctl_api *api, const json_t *units, json_t *generations, struct err *err)
{
    _cleanup_(json_decrefp) json_t *replies = json_array();
    struct change_request c = {.units = units, .replies = replies};
    const int r = change_send(api, &c, err);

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
