/* SPDX-License-Identifier: Apache-2.0 */
/* POST /uploads: receives a file from a client of this host, piece by piece, into this host's store. The
 * voters then fetch it from here. So no piece passes a session, and a change of leader interrupts nothing.
 *
 * An upload begins only if the leader has a reservation for the file. So the leader has checked the client's
 * role, and the store's size. */
#pragma once

#include "fleetd/filestore/keeper.h"
#include "fleetd/http/server.h"

struct uploads;

struct uploads *uploads_new(struct disk_queue *queue, struct local_store *store, struct keeper *keeper);
void uploads_tick(struct uploads *uploads); /* Once a second. */
void uploads_stop(struct uploads *uploads); /* After all clients have gone. */
void uploads_free(struct uploads *uploads); /* When the loop has ended. */

size_t uploads_count(const struct uploads *uploads);

/* The caller has checked the client's role. */
void uploads_request(struct uploads *uploads, struct http_request *request);
void uploads_client_gone(struct uploads *uploads, const struct http_request *request);

/* For struct keeper_callbacks. */
void uploads_offer_all(struct uploads *uploads);
void uploads_verdict(struct uploads *uploads, const struct file_id *id, bool accepted);
