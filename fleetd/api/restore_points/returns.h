/* SPDX-License-Identifier: Apache-2.0 */
/* The part of POST /rollbacks that aborts an update in one stop, or returns to a restore point. */
#pragma once

#include "fleetd/api/restore_points/points.h"

struct return_wish {
    uint64_t point_id; /* Of the client's dry run; 0: not given. */
    unsigned release;  /* The one before which the point was taken; 0: not given. */
    bool with_state;   /* The user accepts that writes are discarded. */
    bool dry_run, force;
    const char *message;
};

/* Finds the point that the rollback is about; *ret is NULL if it is an ordinary one. */
int api_return_find(const struct api_request *request, const struct release_list *list,
                    const struct return_wish *wish, const struct registry_point **ret, struct err *err);

/* Checks the return, and proposes it. *ret_response is set before 'applied' is called. */
int api_return_propose(struct api_request *request, const Fleet__ApiRequest *message,
                       const struct release_list *list, const struct registry_point *point,
                       const struct return_wish *wish, json_t **ret_response, api_step *applied,
                       struct err *err);

/* The response to a repeated request, which has made the release 'made', or none; NULL: the request was about
 * no point, or that is forgotten. */
json_t *api_return_recall(const struct api_request *request, const struct release_list *list,
                          const struct return_wish *wish, const struct registry_release *made);
