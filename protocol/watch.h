/* SPDX-License-Identifier: Apache-2.0 */
/* Rules for WatchServices messages, which fleet-dns, fleet-forward and fleetd share. */
#pragma once

#include <stdbool.h>

#include "protocol/fleet.pb-c.h"

/* The most names in one message, and the most records in one response. Up to version 2.6.0, fleet cannot
 * decode many more short ones, and its leader responds to all names of a message at once. */
#define WATCH_PIECE_NAMES 256u

/* Whether a record can have this name: it is a service name, "HOSTNAME.machine", or an IP address. */
bool watch_name_is_valid(const char *name);

/* Calls 'send' with pieces of the message, at least one. Together they have the same effect. */
void watch_send_pieces(const Fleet__WatchServices *message,
                       void (*send)(Fleet__WatchServices *piece, void *data), void *data);
