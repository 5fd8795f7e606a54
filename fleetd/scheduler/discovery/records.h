/* SPDX-License-Identifier: Apache-2.0 */
/* The record of a service: its active instances, with the addresses of their machines. */
#pragma once

#include "fleetd/scheduler/discovery/index.h"
#include "fleetd/scheduler/discovery/machine_address.h"

/* The service that has this name or this address; NULL: nobody announces or needs it. */
const struct service *service_behind(const struct scheduler *scheduler, const char *name);

/* The record as an encoded ServiceRecords message; several of them after each other are one message, too. The
 * caller frees it. */
uint8_t *service_record_encode(const struct scheduler *scheduler, const char *name, size_t *ret_size);

/* Whether the service surely has an active instance. */
bool service_is_active(const struct scheduler *scheduler, const struct service *service);

/* Whether the service has an active instance that stays for now, besides the unit's one on the host. */
bool service_has_other(const struct scheduler *scheduler, const struct service *service, const char *unit,
                       const struct host *host);

/* Whether a machine may have an instance and has not called this leader yet. */
bool service_is_unknown(const struct scheduler *scheduler, const struct service *service);
