/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a query to a machine for a request, within the budget of the request's client. Handlers use this, not
 * the backend's ask(). */
#pragma once

#include "fleetd/api/request.h"

struct api_ask;

/* Returns -EAGAIN if the budget has no room at present, or -EIO if the machine cannot be queried; each with a
 * text. Otherwise 'done' is called once, after this call has returned, and the query in *ret is gone then. */
int api_ask(struct api_request *request, const char *machine_id, Fleet__HostRequest *query,
            uint64_t timeout_ms, api_host_done *done, void *data, struct api_ask **ret, struct err *err);

/* 'done' will not be called. 'ask' may be NULL. */
void api_ask_cancel(struct api_ask *ask);
