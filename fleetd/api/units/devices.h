/* SPDX-License-Identifier: Apache-2.0 */
/* The machines report only the devices that they are asked for. So a request with a new device waits for
 * their reports, before any check or forecast looks for a machine. */
#pragma once

#include "fleetd/api/units/batch.h"

/* Has the machines asked for the devices of the batch, which was read but not checked. Returns 1 if the
 * request waits for them: then 'resume' is called, and is to call this again. -EAGAIN: the client must ask
 * again. A machine that stays silent counts as one without the devices. */
int api_devices_await(struct api_request *request, const struct batch *batch,
                      void (*resume)(struct api_request *request), struct err *err);
