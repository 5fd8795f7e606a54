/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the stops that a host's lease has caused into the event unit.lease-stopped. A host repeats a stop
 * until the leader confirms it, and the leader confirms it only when the registry has its event. So each stop
 * is one event, whichever of the two restarts meanwhile. */
#pragma once

#include "protocol/fleet.pb-c.h"
#include "protocol/lease_stops.h"

struct scheduler;

/* Queues an event for each new stop. Returns the number of stops that the host may forget, and writes them to
 * 'ret_noted', borrowed from 'message'. Below FEATURE_LEVEL_LEASE_STOPS, the host has to keep them all. */
size_t scheduler_note_lease_stops(struct scheduler *scheduler, const char *machine_id,
                                  const Fleet__LeaseStops *message,
                                  Fleet__LeaseStop *ret_noted[LEASE_STOPS_PER_MESSAGE_MAX]);
