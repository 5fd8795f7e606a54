/* SPDX-License-Identifier: Apache-2.0 */
/* A network of IP addresses, as in 10.96.0.0/16. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

struct network {
    int family; /* AF_INET or AF_INET6; 0: none. */
    unsigned prefix;
    uint8_t bytes[16]; /* The first address. */
};

/* -EINVAL with a text: it is no network, or has bits behind its prefix. */
int network_parse(const char *text, struct network *ret, struct err *err);

/* The canonical form. The caller owns it. */
char *network_format(const struct network *network);

/* Whether the network has the address. False for a text that is none. */
bool network_has(const struct network *network, const char *address);

/* Returns 'address' or the host of 'host_port', the first one that the network has; NULL: it has neither. The
 * caller owns the text. */
char *network_find(const struct network *network, const char *address, const char *host_port);

bool network_overlaps(const struct network *a, const struct network *b);

/* Whether the network is within a range that the Internet does not route. */
bool network_is_private(const struct network *network);
bool network_address_is_private(const char *address);

enum address_scope {
    ADDRESS_HOST,     /* It leads to the same host from everywhere. */
    ADDRESS_LOOPBACK, /* It leads to the host that uses it. */
    ADDRESS_NO_HOST,  /* Unspecified, link-local, multicast, broadcast, IPv4 within IPv6, or no IP address. */
};
enum address_scope network_address_scope(const char *address);

/* The one spelling of an address that hosts compare. Any other text stays. The caller owns the result. */
char *network_address_normalize(const char *address);

/* How many addresses it has; UINT32_MAX: that many or more. */
uint32_t network_size(const struct network *network);

/* The address at 'index'. The caller owns it. */
char *network_address(const struct network *network, uint32_t index);
