/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/overview/overview.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/monitoring/problems.h"
#include "fleetd/api/overview/view.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/rollouts.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/problems/problems.h"

#define WAIT_DEFAULT_MS 30000u
#define PAUSE_FACTOR    9u /* Surveys take a tenth of the leader's time at most. */

struct reader {
    struct api_request *request;
    struct overview_view view;
    const char *after;
    uint64_t deadline_ms; /* UINT64_MAX until the reader has seen a survey. */
    uint64_t wait_until_ms;
};

struct api_overview {
    struct unit_survey *survey; /* The latest complete one; NULL: none. */
    uint64_t survey_id;         /* The wall clock at its end, so that the surveys of two leaders differ. */
    uint64_t fresh_until_ms, keep_until_ms;
    size_t open_count; /* All readers: those that wait for a survey, and those in the queue of reads. */

    /* Of the survey that has begun last. */
    struct unit_survey *unfinished; /* NULL: it is complete. */
    uint64_t begin_ms, spent_ms, registry_version;
    bool has_changed;
};

/* ---- responses ---- */

static json_t *rollouts_json(const struct api_request *request)
{
    struct overview_list list = {.items = json_array(), .max = OVERVIEW_ROWS_MAX};

    for (const struct registry_unit *unit = registry_first_rollout(api_registry(request));
         unit != NULL && overview_list_has_room(&list); unit = registry_next_rollout(unit))
        if (api_rollout_is_open(unit))
            overview_list_add(&list, api_rollout_json(request, unit));
    return list.items;
}

static json_t *content_json(const struct overview_view *view, const struct unit_survey *survey)
{
    const struct api_request *request = view->request;
    json_t *json = api_problems_json(request, OVERVIEW_ROWS_MAX, OVERVIEW_LIST_BYTES_MAX / 6);

    overview_add_causes(view, json);
    if (view->lists_problems)
        json_object_set_new(json, "rollouts", rollouts_json(request));
    else /* Only the number of causes was needed. */
        json_object_update_new(json, api_problems_json(request, 0, 0));
    if (view->lists_problems || view->application_id[0] != '\0')
        overview_add_applications(view, survey, json);
    http_json_set_count(json, "index", registry_version(api_registry(request)));
    overview_add_machines(view, survey, json);
    overview_add_units(view, survey, json);
    return json;
}

static int answer(struct reader *reader, json_t *json, const char *version)
{
    http_json_set_text(json, "version", version);
    http_json_set_count(json, "now", api_wall_ms(reader->request->api));
    return api_answer_json(reader->request, json);
}

static void answer_unchanged(struct api_request *request)
{
    struct reader *reader = request->work;

    answer(reader, json_pack("{s:b}", "unchanged", true), reader->after);
}

static uint64_t due_ms(const struct api_request *request)
{
    return ((const struct reader *)request->work)->deadline_ms;
}

/* A version is "SURVEY-HASH". A reader gets one response from each survey at most, and none with the content
 * that it has. */
static int answer_or_wait(struct api_request *request, struct err *err)
{
    struct reader *reader = request->work;
    const struct api_overview *overview = request->api->overview;
    _cleanup_(freep) char *prefix = xasprintf("%" PRIx64 "-", overview->survey_id);

    if (!str_has_prefix(reader->after, prefix)) {
        _cleanup_(http_json_decrefp) json_t *json = content_json(&reader->view, overview->survey);
        size_t size;
        _cleanup_(freep) char *text = http_json_print(json, &size), *version = NULL;
        unsigned hash;

        HASH_VALUE(text, size, hash);
        version = xasprintf("%s%08x", prefix, hash);
        if (!str_has_suffix(reader->after, strchr(version, '-')))
            return answer(reader, TAKE_PTR(json), version);
    }
    reader->deadline_ms = reader->wait_until_ms;
    if (api_now_ms(request->api) >= reader->deadline_ms)
        answer_unchanged(request);
    else
        api_request_enlist(request, API_OVERVIEW_READERS, due_ms, answer_unchanged);
    return 0;
}

/* ---- surveys ---- */

/* When the latest survey is to be replaced, if there is a reader. */
static uint64_t outdated_ms(const struct api *api)
{
    const struct api_overview *overview = api->overview;
    const uint64_t refresh_ms = overview->begin_ms + OVERVIEW_REFRESH_MS;

    if (overview->survey == NULL || overview->unfinished != NULL)
        return 0;
    if (overview->has_changed || refresh_ms < overview->fresh_until_ms ||
        overview->registry_version != registry_version(api->backend.registry(api->data)))
        return overview->fresh_until_ms;
    return refresh_ms;
}

static void begin_survey(struct api *api, uint64_t now_ms)
{
    struct api_overview *overview = api->overview;

    overview->unfinished = unit_survey_new();
    overview->begin_ms = now_ms;
    overview->spent_ms = 0;
    overview->registry_version = registry_version(api->backend.registry(api->data));
    overview->has_changed = false;
}

static void end_survey(struct api *api)
{
    struct api_overview *overview = api->overview;
    const uint64_t wall_ms = api_wall_ms(api), pause_ms = PAUSE_FACTOR * overview->spent_ms;
    struct api_request *request;
    size_t count;

    unit_survey_free(overview->survey);
    overview->survey = TAKE_PTR(overview->unfinished);
    overview->survey_id = wall_ms > overview->survey_id ? wall_ms : overview->survey_id + 1;
    overview->fresh_until_ms =
        pause_ms < OVERVIEW_PAUSE_MS ? overview->begin_ms + OVERVIEW_PAUSE_MS : api_now_ms(api) + pause_ms;
    overview->keep_until_ms = overview->fresh_until_ms + OVERVIEW_REFRESH_MS;
    /* A reader that goes on waiting is appended again. */
    DL_COUNT(api->lists[API_OVERVIEW_READERS], request, count);
    while (count-- > 0 && (request = api->lists[API_OVERVIEW_READERS]) != NULL) {
        api_request_delist(request);
        api_request_queue(request, answer_or_wait);
    }
}

static void continue_survey(struct api *api)
{
    struct api_overview *overview = api->overview;
    const uint64_t begin_ms = api_now_ms(api);
    const bool is_complete = unit_survey_step(overview->unfinished, api->backend.registry(api->data),
                                              api->backend.scheduler(api->data));

    overview->spent_ms += api_now_ms(api) - begin_ms;
    if (is_complete)
        end_survey(api);
}

void api_overview_note_change(struct api *api)
{
    if (api->overview != NULL)
        api->overview->has_changed = true;
}

void api_overview_forget(struct api *api)
{
    if (api->overview == NULL || api->overview->open_count > 0)
        return;
    unit_survey_free(api->overview->survey);
    unit_survey_free(api->overview->unfinished);
    free(TAKE_PTR(api->overview));
}

void api_overview_tick(struct api *api, uint64_t now_ms)
{
    struct api_overview *overview = api->overview;

    if (overview == NULL)
        return;
    if (api->lists[API_OVERVIEW_READERS] != NULL && overview->unfinished == NULL &&
        outdated_ms(api) <= now_ms)
        begin_survey(api, now_ms);
    if (overview->unfinished != NULL)
        continue_survey(api);
    if (overview->unfinished == NULL && overview->keep_until_ms <= now_ms)
        api_overview_forget(api);
}

uint64_t api_overview_deadline_ms(const struct api *api)
{
    const struct api_overview *overview = api->overview;

    if (overview == NULL)
        return UINT64_MAX;
    if (api->lists[API_OVERVIEW_READERS] == NULL && overview->unfinished == NULL)
        return overview->open_count == 0 ? overview->keep_until_ms : UINT64_MAX;
    return outdated_ms(api);
}

/* ---- requests ---- */

static void reader_free(void *data)
{
    struct reader *reader = data;

    reader->request->api->overview->open_count--;
    overview_view_done(&reader->view);
    free(reader);
}

static struct reader *reader_new(struct api_request *request)
{
    struct reader *reader = api_work_new(request, sizeof *reader, reader_free);

    if (request->api->overview == NULL)
        request->api->overview = NEW0(struct api_overview);
    request->api->overview->open_count++;
    reader->request = request;
    reader->after = api_query(request, "after");
    reader->deadline_ms = UINT64_MAX;
    return reader;
}

int api_overview_get(struct api_request *request, struct err *err)
{
    struct reader *reader = reader_new(request);
    const uint64_t now_ms = api_now_ms(request->api);
    uint64_t wait_ms;

    if (overview_view_read(request, &reader->view, err) < 0 ||
        api_query_wait_ms(request, WAIT_DEFAULT_MS, &wait_ms, err) < 0)
        return -EINVAL;
    /* All units would seem to be down. The asked host retries. */
    if (scheduler_is_gathering(api_scheduler(request), now_ms))
        return api_answer_no_leader(request, "the new leader has not heard from all machines yet");
    reader->wait_until_ms = now_ms + wait_ms;
    if (outdated_ms(request->api) > now_ms)
        return answer_or_wait(request, err);
    api_request_enlist(request, API_OVERVIEW_READERS, due_ms, answer_unchanged);
    return 0;
}
