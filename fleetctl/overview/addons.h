/* SPDX-License-Identifier: Apache-2.0 */
/* The add-ons of the cluster, for its status. */
#pragma once

#include <jansson.h>

/* Returns [{name, version, shippedVersion}], with the oldest version among each add-on's units.
 * 'shippedVersion' is 0 if this fleetctl lacks the add-on. The caller owns it. */
json_t *overview_addons(const json_t *units);
