/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the kernel's tables of sockets, /proc/PID/net/tcp, tcp6, udp and udp6 (proc_net(5)). */
#pragma once

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

#include "base/str.h"

struct socket_row {
    struct in6_addr address, peer; /* An IPv4 address is a mapped one. */
    unsigned port, peer_port;
    bool listens; /* The kernel lists those first. */
    bool is_connected;
    uint64_t inode;
};

/* Returns false at the end of the table, and if 'table' is NULL. */
bool socket_table_next(FILE *table, struct socket_row *ret);

/* Reads an address as a row has it. Returns false for any other text. */
bool socket_address_parse(const char *text, struct in6_addr *ret);

/* Whether only the socket's own host or container can reach it. */
bool socket_row_is_loopback(const struct socket_row *row);

/* Adds each TCP socket that listens beyond localhost in the network of this process. Its name is the target
 * of its link in /proc/PID/fd: "socket:[4711]". */
void socket_table_add_listeners(pid_t pid, struct strlist *to);
