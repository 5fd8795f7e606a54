/* SPDX-License-Identifier: Apache-2.0 */
/* The names of services on this host (docs/design/discovery.md): passes on to the leader which names
 * the clients of /run/fleet/names.sock watch, and to them the records that come back. It keeps the records,
 * so that a client that returns gets them at once, also while there is no leader. With each new session the
 * leader is told all names again. */
#pragma once

#include "protocol/fleet.pb-c.h"

struct worker;
struct names;

struct names *names_new(struct worker *worker); /* Opens the socket. */
void names_session_opened(struct names *names);
void names_received(struct names *names, const Fleet__ServiceRecords *message);

/* Has fleet-forward serve the addresses of these "NAME:ADDRESS" before their first packet, which the kernel
 * would drop. A container has them in its /etc/hosts, so no lookup does that. */
void names_need(struct names *names, char *const *hosts, size_t count);

/* 'done' may come from inside this call. */
void names_close(struct names *names, void (*done)(void *data), void *data);
