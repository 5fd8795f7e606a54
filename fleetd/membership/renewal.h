/* SPDX-License-Identifier: Apache-2.0 */
/* Renews this host's certificate, and the authorities that it trusts, while fleetd runs. The leader tells
 * both in the session, and when to ask for a new certificate (fleetd/leader/joining/certificates.h). New
 * credentials apply to new connections. The cluster is told about them, since a rotation of the authority
 * waits for all hosts. */
#pragma once

#include "base/err.h"
#include "protocol/fleet.pb-c.h"

struct membership;

/* Gives the present credentials to the port and the listeners. */
int renewal_apply(struct membership *membership, struct err *err);

/* Does the same, and tells the leader. */
void renewal_announce(struct membership *membership);

void renewal_on_credentials(struct membership *membership, const Fleet__Credentials *message);
void renewal_on_certificate(struct membership *membership, const Fleet__Certificate *message);
