/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a query to a machine for a request, within the budget of the request's client. Handlers use this, not
 * the backend's ask(). */
#pragma once

#include "fleetd/api/request.h"

struct api_ask;

/* Returns NULL and a text if the machine cannot be queried. Otherwise 'done' is called once, after this call
 * has returned, and the query is gone then. */
struct api_ask *api_ask(struct api_request *request, const char *machine_id, Fleet__HostRequest *query,
                        uint64_t timeout_ms, api_host_done *done, void *data, struct err *err);

/* 'done' will not be called. 'ask' may be NULL. */
void api_ask_cancel(struct api_ask *ask);
