/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the sockets of this process's network with their owners (sock_diag(7)). */
#pragma once

#include <sys/types.h>

#include "base/socket_table.h"

struct owned_socket {
    struct socket_row row;
    uid_t uid;
    uint64_t group; /* The inode of the control group that has made it; 0: unknown. */
};

/* {0} is empty. */
struct socket_list {
    struct owned_socket *items;
    size_t count, capacity;
};

void socket_list_add(struct socket_list *list, const struct owned_socket *socket);
void socket_list_done(struct socket_list *list);

/* Adds the sockets with the local 'port', or all if that is 0. 'states' has a bit for each wanted state, such
 * as 1 << TCP_LISTEN; a UDP socket is in TCP_ESTABLISHED or TCP_CLOSE. Returns false if the kernel does not
 * tell. */
bool socket_list_ask(struct socket_list *list, uint8_t family, uint8_t protocol, uint32_t states,
                     unsigned port);

/* Reports each Unix socket that listens, with the user who has made it. The name is borrowed; an abstract one
 * begins with "@". Returns false if the kernel does not tell. */
bool socket_list_ask_unix(void (*on_listener)(const char *name, uid_t uid, void *data), void *data);
