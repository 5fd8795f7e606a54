/* SPDX-License-Identifier: Apache-2.0 */
/* The results of a machine's attempt to connect to a port of another one (HOST_QUESTION_CONNECT). */
#pragma once

#define PORT_CHECK_MS       3000u /* For the connections, which are tried together. */
#define PORT_CHECK_REPLY_MS (PORT_CHECK_MS + 5000u)
#define PORT_CHECKS_MAX     32u /* Addresses in one query. */
/* The last port of the default dynamic_ports. It is usually free, so its host refuses the connection if no
 * firewall drops it. */
#define PORT_CHECK_DYNAMIC 29999u

#define PORT_OPEN      "open"
#define PORT_REFUSED   "refused"   /* Nothing listens there, or a firewall rejects the connection. */
#define PORT_TIMED_OUT "timed out" /* A firewall drops the packets, or the address is wrong. */
#define PORT_UNREACHABLE \
    "unreachable"              /* There is no route, the name has no address, or a firewall says so. */
#define PORT_UNKNOWN "unknown" /* No connection was tried. */
