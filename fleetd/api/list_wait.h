/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the GET of a list wait for a change, with the parameters "after" and "waitMs". A list has many
 * sources, so the leader compares its version once a second. That costs far less than a client's request. */
#pragma once

#include "fleetd/api/request.h"

struct waited_list {
    int (*build)(const struct api_request *request, json_t **ret, struct err *err);
    /* Appends all that makes a new version. */
    void (*summarize)(const struct api_request *request, struct strbuf *text);
};

/* Answers the request, now or later. 'list' must be static. */
int api_answer_list(struct api_request *request, const struct waited_list *list, struct err *err);
