/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whether a port of this host leads to a program. The program notices nothing: it accepts no
 * connection, and no socket unit is triggered. Blocks for a moment: call it in a thread. */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

/* Whether anything listens on a TCP port in the network of this process, beyond localhost. Sends nothing. */
bool reach_any_tcp(pid_t pid);

/* These return what is wrong, as a static text. NULL: nothing, or that cannot be found out. */

/* 'is_translated': Podman's firewall rules must lead the port to a container. No packet is sent unless an
 * interface of this host has 'address'. */
const char *reach_tcp(const char *address, unsigned port, bool is_translated);
/* Sends nothing, and so sees only the sockets of the host. */
const char *reach_udp(const char *address, unsigned port);
