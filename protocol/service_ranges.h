/* SPDX-License-Identifier: Apache-2.0 */
/* The ranges that fleet suggests as a service network. Each machine tells the leader which of them its routes
 * overlap, as a set with one bit for each range. */
#pragma once

#include "base/network.h"

/* The set of the ranges that a route overlaps. A default route overlaps none, nor do the halves of one. */
uint32_t service_ranges_overlapped(const struct network *route);

/* The first range of this family that is not in the set; NULL: there is none. Static. */
const char *service_ranges_find_free(uint32_t overlapped, bool is_ipv6);
