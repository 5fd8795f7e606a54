/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/credentials/survey.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "protocol/decode.h"
#include "protocol/limits.h"

#define ASK_MS 2000u

struct survey *survey_begin(struct api_request *request, const Fleet__ApiRequest *message,
                            const struct strlist *names, void (*done)(struct api_request *request))
{
    struct survey *survey = NEW0(struct survey);
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    survey->queries = (struct ask_group){.request = request, .parse = ask_parse_object, .done = done};
    survey->message = decode_copy(message);
    query.question = FLEET__HOST_QUESTION__HOST_QUESTION_CREDSTORE;
    query.max_bytes = UNIT_ANSWER_MAX;
    query.credentials = names->items;
    query.n_credentials = names->count < SURVEY_NAMES_MAX ? names->count : SURVEY_NAMES_MAX;
    for (size_t i = 0; i < count; i++) {
        if (machines[i]->lost)
            continue;
        if (++survey->machine_count <= SURVEY_MACHINES_MAX &&
            scheduler_machine_state(api_scheduler(request), machines[i]->id) == MACHINE_READY)
            ask_group_add(&survey->queries, machines[i]->id, query, ASK_MS);
    }
    return survey;
}

void survey_free(struct survey *survey)
{
    if (survey == NULL)
        return;
    ask_group_done(&survey->queries);
    decode_free(survey->message);
    free(survey);
}

struct survey_result survey_result(const struct survey *survey, const char *name)
{
    struct survey_result result = {.unknown = survey->machine_count};

    NAME_MAP_FOREACH (struct ask_result, asked, &survey->queries.results) {
        const json_t *has = json_object_get(asked->json, name);

        if (json_is_false(has) && result.lacking++ == 0)
            result.first_lacking = name_map_name(asked);
        result.having += json_is_true(has);
        result.unknown -= json_is_boolean(has);
    }
    return result;
}
