/* SPDX-License-Identifier: Apache-2.0 */
/* The volumes of a service's replicas, if no other service ties them to a machine. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Keeps the replicas on one machine if they are to share their data. Returns whether it has. */
bool replicas_gather(struct draft *d);
