/* SPDX-License-Identifier: Apache-2.0 */
/* GET /mirrors: each sticky unit with its mirror, and what the loss of its home would cost. */
#include <config.h>

#include "fleetd/api/move/mirrors.h"

#include <errno.h>

#include "base/cleanup.h"
#include "fleetd/api/routes.h"
#include "fleetd/scheduler/homes/replication.h"
#include "fleetd/scheduler/mirrors/outlook.h"

static void set_count_or_null(json_t *json, const char *key, bool is_known, uint64_t count)
{
    json_object_set_new(json, key, is_known ? json_integer((json_int_t)count) : json_null());
}

/* A replicated unit has no mirror, unless it shares that of another unit. */
static void set_replication(json_t *json, struct replication rest)
{
    _cleanup_(freep) char *reason = replication_describe(rest);

    http_json_set_text(json, "state", "replicated");
    http_json_set_text(json, "failover", rest.is_available ? "replicated" : "none");
    http_json_set_text(json, "reason", reason);
}

json_t *api_mirror_json(const struct api_request *request, const char *name)
{
    const struct registry *registry = api_registry(request);
    const struct registry_unit *unit = registry_unit(registry, name);
    const struct registry_home *home = unit != NULL ? registry_home_of(registry, unit) : NULL;
    struct mirror_outlook outlook;
    json_t *json;

    if (home == NULL)
        return NULL;
    outlook = mirror_outlook_of(api_scheduler(request), name);
    json = json_pack("{s:b}", "hasCopy", outlook.has_copy);
    http_json_set_if_true(json, "copyUnknown", outlook.is_copy_unknown);
    http_json_set_text(json, "unit", name);
    http_json_set_text(json, "state", outlook.state);
    http_json_set_text_or_empty(json, "home", registry_home_name(registry, home));
    http_json_set_text(json, "homeID", home->machine_id);
    http_json_set_text_or_empty(json, "mirror", outlook.mirror_name);
    http_json_set_text_or_empty(json, "mirrorID", outlook.mirror_id);
    set_count_or_null(json, "ageSeconds", outlook.has_age, (outlook.age_ms + 999) / 1000);
    http_json_set_text(json, "failover", outlook_kind_to_string(outlook.kind));
    set_count_or_null(json, "lossSeconds", outlook.loss_ms != MOVE_LOSS_UNKNOWN,
                      (outlook.loss_ms + 999) / 1000);
    http_json_set_text_or_empty(json, "reason", outlook.why.text);
    http_json_set_text_or_empty(json, "fault", outlook.fault.text);
    http_json_set_nonzero_or_null(json, "pauseMs", outlook.pause_ms);
    http_json_set_count(json, "doneBytes", outlook.progress.done_bytes);
    http_json_set_count(json, "totalBytes", outlook.progress.total_bytes);
    if (unit->requirements->state.is_replicated && registry_mirror_of(registry, name) == NULL)
        set_replication(json, replication_without(api_scheduler(request), registry, unit, NULL));
    return json;
}

int api_mirrors_get(struct api_request *request, struct err *err)
{
    const struct registry *registry = api_registry(request);
    const char *only = api_query(request, "unit");
    _cleanup_(strlist_done) struct strlist names = {0};
    struct api_page page;

    if (api_request_page(request, &page, err) < 0)
        return -EINVAL;
    for (const struct registry_home *home = registry_first_home(registry); home != NULL;
         home = registry_next_home(registry, home)) {
        const struct registry_unit *unit = registry_unit(registry, home->unit);

        if (unit != NULL && registry_home_of(registry, unit) != NULL &&
            (only[0] == '\0' || streq(only, unit->name)))
            strlist_add(&names, unit->name);
    }
    strlist_sort(&names);
    for (size_t i = 0; i < names.count && !page.full; i++)
        if (api_page_wants(&page, names.items[i]))
            api_page_add(&page, api_mirror_json(request, names.items[i]));
    return api_answer_json(request, api_page_end(&page, "mirrors"));
}
