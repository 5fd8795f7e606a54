/* SPDX-License-Identifier: Apache-2.0 */
/* A contact is a way between a running unit and another party, as the kernel of its host shows it
 * (HOST_QUESTION_CONTACTS). The host lists them, and the leader decides which ones are leaks
 * (docs/design/restore-points.md).
 *
 * The response is {"contacts": [{"kind": N, "unit": NAME, "other": TEXT, "port": N, "udp": BOOLEAN}, ...]}.
 */
#pragma once

#include <stdbool.h>

#define CONTACTS_DNS_PORT 53u
#define CONTACTS_KEY      "contacts"
#define CONTACTS_MAX      2048u /* A host with more responds with an error. */

/* Responses have these numbers. */
enum contact_kind {
    CONTACT_LISTENER, /* Other hosts can send to 'port' of the unit, in its host's network. */
    CONTACT_PEER,     /* The unit has opened a connection to 'port' at 'other', an address of another host. */
    CONTACT_NEIGHBOUR, /* A container of the unit 'other' is in a network of the unit; "": it has no unit. */
    CONTACT_HIDDEN,    /* The kernel does not show all contacts of the unit. */
    /* Only programs on the host can connect to the unit: to TCP 'port', or to the Unix socket 'other'.
     * With neither, the kernel does not list Unix sockets. */
    CONTACT_LOCAL_LISTENER,
    CONTACT_LOOSE_CONTAINER, /* The host runs a container outside of all services. The unit may have started
                                it. */
    CONTACT_KIND_COUNT,
};

/* The texts are borrowed. */
struct contact {
    enum contact_kind kind;
    const char *unit, *other;
    unsigned port;
    bool udp;
};
