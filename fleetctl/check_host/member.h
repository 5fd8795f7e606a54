/* SPDX-License-Identifier: Apache-2.0 */
/* Tries the way to a member of a cluster, as "fleetctl join" would go it, but without a token. The member's
 * certificate cannot be verified, and serves only for hints. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "pki/pki.h"

struct member_facts {
    char *address;                /* "HOST:PORT"; NULL: the user has named no member. */
    char *error;                  /* Why there is no connection; NULL: there is one. */
    char *ip;                     /* That the connection has reached; NULL: none. */
    bool is_this_host;            /* It has reached its own source address. */
    char machine_id[PKI_ID_SIZE]; /* In the member's certificate; "": it has shown none of fleet's. */
    bool is_out_of_date;          /* By this host's clock, that certificate is not valid. */
};

/* The default port is 7390. Blocks for some seconds. */
void member_try(const char *address, struct member_facts *ret);
void member_facts_done(struct member_facts *facts);

/* Appends the default port to an address without one. An IPv6 address needs brackets. The caller owns it. */
char *member_with_port(const char *address);
