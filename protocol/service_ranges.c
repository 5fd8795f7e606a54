/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/service_ranges.h"

#include <string.h>

#include "base/cleanup.h"

#define ROUTE_PREFIX_MIN 7u /* Of fc00::/7, the widest private range. */

/* The index is a part of the protocol: only append. */
static const char *const ranges[] = {
    "10.96.0.0/16",  "10.112.0.0/16",    "10.160.0.0/16", "10.208.0.0/16",
    "172.24.0.0/16", "172.29.0.0/16",    "198.18.0.0/16", "198.19.0.0/16",
    "100.96.0.0/16", "192.168.224.0/20", "fd00:96::/112", "fd6b:3e1c:96::/112",
};

uint32_t service_ranges_overlapped(const struct network *route)
{
    struct network range;
    uint32_t set = 0;

    for (size_t i = 0; i < ARRAY_SIZE(ranges) && route->prefix >= ROUTE_PREFIX_MIN; i++)
        if (network_parse(ranges[i], &range, NULL) == 0 && network_overlaps(&range, route))
            set |= 1u << i;
    return set;
}

const char *service_ranges_find_free(uint32_t overlapped, bool is_ipv6)
{
    for (size_t i = 0; i < ARRAY_SIZE(ranges); i++)
        if ((overlapped & 1u << i) == 0 && (strchr(ranges[i], ':') != NULL) == is_ipv6)
            return ranges[i];
    return NULL;
}
