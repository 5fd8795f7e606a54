/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/reboots/survey.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/queries/ask.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/problems/problems.h"

#define ASK_MS 2000u

struct asked {
    char machine_id[MACHINE_ID_SIZE]; /* The first member, for bsearch(). */
    struct reboot_survey *survey;
    struct api_ask *ask; /* The open query, or NULL. */
    enum reboot_need need;
};

struct reboot_survey {
    struct api_request *request;
    void (*done)(struct api_request *request);
    struct asked *asked; /* Sorted by machine id. */
    size_t count, pending;
};

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct asked *asked = data;
    struct reboot_survey *survey = asked->survey;
    _cleanup_(http_json_decrefp) json_t *json = NULL;
    const json_t *required = NULL;

    asked->ask = NULL;
    if (reply != NULL && http_json_parse_object(reply->json.data, reply->json.len, &json, NULL) >= 0)
        required = json_object_get(json, "required");
    if (json_is_boolean(required))
        asked->need = json_is_true(required) ? REBOOT_NEED_YES : REBOOT_NEED_NO;
    if (--survey->pending == 0)
        survey->done(survey->request);
}

struct reboot_survey *reboot_survey_new(struct api_request *request,
                                        void (*done)(struct api_request *request))
{
    struct reboot_survey *survey = NEW0(struct reboot_survey);
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &survey->count);

    survey->request = request;
    survey->done = done;
    survey->asked = xcalloc(survey->count, sizeof *survey->asked);
    for (size_t i = 0; i < survey->count; i++) {
        Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;
        struct asked *asked = &survey->asked[i];
        struct err err = {0};

        memcpy(asked->machine_id, machines[i]->id, sizeof asked->machine_id);
        asked->survey = survey;
        query.question = FLEET__HOST_QUESTION__HOST_QUESTION_REBOOT_REQUIRED;
        survey->pending +=
            api_ask(request, asked->machine_id, &query, ASK_MS, on_reply, asked, &asked->ask, &err) >= 0;
    }
    return survey;
}

void reboot_survey_free(struct reboot_survey *survey)
{
    if (survey == NULL)
        return;
    for (size_t i = 0; i < survey->count; i++)
        api_ask_cancel(survey->asked[i].ask);
    free(survey->asked);
    free(survey);
}

bool reboot_survey_is_open(const struct reboot_survey *survey)
{
    return survey->pending > 0;
}

static int compare_id(const void *id, const void *asked)
{
    return strcmp(id, asked);
}

enum reboot_need reboot_survey_result(const struct reboot_survey *survey, const char *machine_id)
{
    const struct scheduler *scheduler = api_scheduler(survey->request);
    const struct asked *asked =
        bsearch(machine_id, survey->asked, survey->count, sizeof *survey->asked, compare_id);

    if (asked != NULL && asked->need != REBOOT_NEED_UNKNOWN)
        return asked->need;
    if (!scheduler_knows_health(scheduler, machine_id))
        return REBOOT_NEED_UNKNOWN;
    return scheduler_reboot_required(scheduler, machine_id) ? REBOOT_NEED_YES : REBOOT_NEED_NO;
}
