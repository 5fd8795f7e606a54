/* SPDX-License-Identifier: Apache-2.0 */
/* A service's key "x-fleet", which has the options of [X-Fleet]. routes.c reads Publish. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Checks the names. Comes before all other keys of the service. */
void fleet_keys_check(struct draft *d);

/* Ties the service to those of the project that its MachineOf names. Comes after the ties of volumes. */
void fleet_keys_tie(struct draft *d);

/* Replaces the converter's lines. Needs and MachineOf add to them, because the application needs those. */
void fleet_keys_write(struct draft *d);

/* Whether the Needs of the service's x-fleet names the other service. */
bool fleet_keys_need(const struct draft *d, const struct draft *other);

/* The number of services and jobs that its x-fleet adds to the unit's. */
unsigned fleet_keys_count_needs(const struct draft *d);
