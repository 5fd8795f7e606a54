/* SPDX-License-Identifier: Apache-2.0 */
/* Converts a service's "gpus" and "deploy.resources.reservations.devices" to CDI names. */
#pragma once

#include "fleetctl/convert/draft.h"

void gpus_add(struct draft *d);
