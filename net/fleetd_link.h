/* SPDX-License-Identifier: Apache-2.0 */
/* The connection to this host's fleetd. It is opened again whenever it ends. Frames are those of net/frame.h.
 */
#pragma once

#include <uv.h>

#include "protocol/fleet.pb-c.h"

#define FLEETD_LINK_SOCKET "/run/fleet/names.sock"
/* fleet-forward tells fleetd with this file that it would serve any service address. */
#define FORWARD_READY_FILE "/run/fleet-forward/ready"

struct fleetd_link_callbacks {
    void (*on_connected)(void *data);
    void (*on_records)(const Fleet__ServiceRecords *records, void *data);
};

struct fleetd_link;

/* Begins to connect. 'callbacks' must outlive it. */
struct fleetd_link *fleetd_link_new(uv_loop_t *loop, const char *path,
                                    const struct fleetd_link_callbacks *callbacks, void *data);

/* Does nothing while there is no connection. */
void fleetd_link_send(struct fleetd_link *link, const Fleet__WatchServices *message);
