/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whose socket listens on a TCP port. A dynamic port is in a public file before the service binds
 * it, so any user of the host can be faster. No packet is sent. The health checker uses this, too. */
#pragma once

enum listener {
    LISTENER_NONE,
    LISTENER_OWN, /* Also if that cannot be found out. */
    LISTENER_STRANGER,
};

/* A socket is the service's own if a process of its control group has made it. So is one of a container, of a
 * container engine or of systemd, which listen for services. One stranger's socket, at any address, decides.
 * 'service' NULL: the caller's own service. */
enum listener port_listener(unsigned port, const char *service);

/* The same, but a socket of any other unit or container is a stranger's. 'service' is not NULL. */
enum listener port_listener_exactly(unsigned port, const char *service);
