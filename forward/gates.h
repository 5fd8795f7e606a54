/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the container behind each gate of this host (docs/design/discovery.md).
 *
 * A gate is a TCP port of the host that leads to every TCP port of one container. The client's host writes
 * the wanted port into the window field of the SYN, and our rules translate the connection to that port.
 *
 * The rules need the container's address, which Podman chooses at each start. So Podman publishes the gate's
 * number for UDP on loopback. This module sends a datagram there, and a rule reports where Podman's
 * translation has led it, and drops it. That needs neither fleetd nor a word of the container. */
#pragma once

#include <uv.h>

#include "base/err.h"
#include "base/str.h"

struct gates;

/* 'on_change' is called when a gate has got or lost its container. */
int gates_new(uv_loop_t *loop, void (*on_change)(void *data), void *data, struct gates **ret,
              struct err *err);

/* Takes the gates from the list of fleetd, and appends the entries for their containers (port_rules.h). */
void gates_complete(struct gates *gates, struct strlist *entries);

/* Searches now, and soon again. It is called by itself for a new gate, and when an interface changes. */
void gates_search(struct gates *gates);
