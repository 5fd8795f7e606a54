/* SPDX-License-Identifier: Apache-2.0 */
/* "fleetctl restart" of the first fleet's client sets a unit to loaded, waits until it sees the unit
 * *launched*, and then sets it to launched again (tests/COMPATIBILITY.md §1.6.6). That worked only because
 * the first cluster was slow: the client looks after 250 ms, when today's host has long stopped the unit, and
 * would wait forever.
 *
 * So after such a client has stopped a unit, clients of the first fleet, and no others, see the unit as
 * launched for a while. All of them do, because nobody knows which one is restarting the unit. A late client
 * sees it launched once. The client's restart then works, and its stop takes a second longer. */
#pragma once

#include "fleetd/api/request.h"

/* The first fleet's client has set 'unit' from launched to loaded. */
void api_restart_note_stop(struct api *api, const struct registry_unit *unit);

/* Whether the first fleet's client must still see 'unit' as launched. */
bool api_restart_shows_launched(struct api *api, const struct registry_unit *unit);

void api_restart_free(struct api *api);
