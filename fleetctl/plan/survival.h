/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the leader whether an application survives the loss of any one host. */
#pragma once

#include "fleetctl/ctl.h"

/* Returns the response to GET /survival/ID, which the caller owns. NULL: there is nothing to say, because no
 * service is started, the leader is too old, or the request has failed. Prints nothing. */
json_t *survival_ask(struct ctl *ctl, const char *application_id);
