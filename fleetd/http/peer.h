/* SPDX-License-Identifier: Apache-2.0 */
/* Identifies the client of a connection without TLS, by what the kernel tells: on a Unix socket the user
 * and groups of the process that has connected, on TCP the address.
 *
 * The owners of a Unix socket are root, the user of fleetd, and the members of the socket file's group. */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "fleetd/security/access.h"

#define PEER_TEXT_SIZE 128u

struct peer {
    bool is_unix;
    struct access_caller caller;
    char text[PEER_TEXT_SIZE]; /* For the journal: "uid 0 pid 412" or "address:port". */
};

/* Identifies the client of an accepted socket. 'others_read': users who do not own a Unix socket may read.
 * 'role' is that of all TCP clients. With PKI_ROLE_NONE, the client of a Unix socket has its unit instead of
 * a role. */
void peer_read(int fd, bool others_read, enum pki_role role, struct peer *ret);

struct sockaddr_storage;
void peer_address_text(const struct sockaddr_storage *address, char ret[PEER_TEXT_SIZE]);
