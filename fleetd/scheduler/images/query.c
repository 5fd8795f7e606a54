/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/images/query.h"

#include "fleetd/scheduler/images/registry_auth.h"
#include "units/quadlet/pull_arguments.h"

void image_query_init(struct image_query *query, const struct registry *registry, const char *machine_id,
                      const char *image, const struct unit_file *file, uint64_t wait_ms)
{
    Fleet__HostRequest *message = &query->message;

    *query = (struct image_query){FLEET__HOST_REQUEST__INIT,
                                  .auth = registry_auth_for(registry, machine_id, image)};
    quadlet_pull_arguments(file, &query->arguments);
    message->question = FLEET__HOST_QUESTION__HOST_QUESTION_PULL;
    message->image = (char *)image;
    if (query->auth != NULL)
        message->registry_auth = (ProtobufCBinaryData){strlen(query->auth), (uint8_t *)query->auth};
    message->pull_arguments = query->arguments.items;
    message->n_pull_arguments = query->arguments.count;
    message->wait_ms = wait_ms;
    message->max_bytes = UNIT_ANSWER_MAX;
}

void image_query_done(struct image_query *query)
{
    strlist_done(&query->arguments);
    free(query->auth);
}
