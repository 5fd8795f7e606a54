/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/credentials/survey.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "fleetd/api/queries/ask.h"
#include "protocol/decode.h"
#include "protocol/limits.h"

#define ASK_MS 2000u

struct asked {
    struct survey *survey;
    char machine_id[MACHINE_ID_SIZE];
    struct api_ask *ask; /* The open query, or NULL. */
    json_t *answer;      /* Name -> whether the host has it; NULL: there is none. */
};

struct survey {
    struct api_request *request;
    Fleet__ApiRequest *message;
    survey_done *done;
    struct asked asked[SURVEY_MACHINES_MAX];
    size_t count, pending;
    size_t left_out; /* Machines beyond the limit. */
};

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct asked *asked = data;
    struct survey *survey = asked->survey;

    asked->ask = NULL;
    if (reply != NULL && reply->json.len <= UNIT_ANSWER_MAX)
        asked->answer = json_loadb((const char *)reply->json.data, reply->json.len, 0, NULL);
    if (--survey->pending == 0)
        survey->done(survey->request, survey->message);
}

static void ask(struct survey *survey, const char *machine_id, const struct strlist *names)
{
    struct asked *asked = &survey->asked[survey->count++];
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;
    struct err err = {0};

    asked->survey = survey;
    memcpy(asked->machine_id, machine_id, MACHINE_ID_SIZE);
    query.question = FLEET__HOST_QUESTION__HOST_QUESTION_CREDSTORE;
    query.max_bytes = UNIT_ANSWER_MAX;
    query.credentials = names->items;
    query.n_credentials = names->count < SURVEY_NAMES_MAX ? names->count : SURVEY_NAMES_MAX;
    if (scheduler_machine_state(api_scheduler(survey->request), machine_id) == MACHINE_READY &&
        api_ask(survey->request, machine_id, &query, ASK_MS, on_reply, asked, &asked->ask, &err) >= 0)
        survey->pending++;
}

struct survey *survey_begin(struct api_request *request, const Fleet__ApiRequest *message,
                            const struct strlist *names, survey_done *done)
{
    struct survey *survey = NEW0(struct survey);
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    survey->request = request;
    survey->message = decode_copy(message);
    survey->done = done;
    for (size_t i = 0; i < count; i++) {
        if (machines[i]->lost)
            continue;
        if (survey->count < SURVEY_MACHINES_MAX)
            ask(survey, machines[i]->id, names);
        else
            survey->left_out++;
    }
    return survey;
}

bool survey_is_pending(const struct survey *survey)
{
    return survey->pending > 0;
}

void survey_free(struct survey *survey)
{
    if (survey == NULL)
        return;
    for (size_t i = 0; i < survey->count; i++) {
        api_ask_cancel(survey->asked[i].ask);
        json_decref(survey->asked[i].answer);
    }
    decode_free(survey->message);
    free(survey);
}

struct survey_result survey_result(const struct survey *survey, const char *name)
{
    struct survey_result result = {.unknown = survey->left_out};

    for (size_t i = 0; i < survey->count; i++) {
        const json_t *has = json_object_get(survey->asked[i].answer, name);

        if (json_is_false(has) && result.lacking++ == 0)
            result.first_lacking = survey->asked[i].machine_id;
        result.having += json_is_true(has);
        result.unknown += !json_is_boolean(has);
    }
    return result;
}
