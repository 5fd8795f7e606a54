/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and deletes the state directories and Podman volumes of a unit on this host. Blocks: call it in a
 * thread of its own (unit_queries.h). */
#pragma once

#include <jansson.h>
#include <systemd/sd-bus.h>

#include "base/err.h"
#include "fleetd/worker/queries/podman_state.h"
#include "fleetd/worker/queries/unit_actions.h"
#include "protocol/fleet.pb-c.h"

/* An object that maps the path of each of the request's directories that exists to whether it may have data.
 * The key of a volume is "the volume NAME". */
json_t *unit_state_find(sd_bus *bus, const Fleet__HostRequest *request, int cancel_fd);

/* Adds the members of protocol/data_query.h. */
void unit_state_add_data(struct podman_asker *asker, const Fleet__HostRequest *request, json_t *response);

/* Deletes the request's directories, unless its unit runs here. fleetd's sandbox cannot, so a temporary
 * service runs fleet-clean. That also works for a unit that systemd no longer has. 'response' gets the number
 * of the deleted copies that restores had displaced, and the first ones as "displacedCopies". */
int unit_state_delete(sd_bus *bus, const Fleet__HostRequest *request, int cancel_fd, json_t *response,
                      struct err *err);

/* Runs the order's command to its end. If one of fleet's own programs fails, the error has its message. */
int unit_state_run(sd_bus *bus, struct unit_order order, struct err *err);
