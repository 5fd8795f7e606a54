/* SPDX-License-Identifier: Apache-2.0 */
/* Connections to hosts that have files (PURPOSE_FILE_TRANSFER). A link that is given back stays open for some
 * seconds, so that a directory of many files costs one TLS handshake. */
#pragma once

#include "fleetd/filestore/catalog/file_id.h"
#include "net/cluster_port.h"

/* {0} is an empty one. It is empty again when the port has closed. */
struct links {
    struct link *all;
};

/* No callback comes inside a call of this module. */
struct link_callbacks {
    void (*on_open)(void *data);
    void (*on_piece)(const Fleet__Piece *piece, void *data);
    void (*on_failed)(const char *why, void *data); /* The link is gone. */
};

void links_tick(struct links *links); /* Once a second. */

struct link *link_take(struct links *links, struct port *port, const char *address,
                       const struct link_callbacks *callbacks, void *data);
void link_give_back(struct link *link); /* NULL-safe. */

bool link_is_open(const struct link *link);
/* Asks for 'size' bytes, or with 0 for the list of the next chunks. */
void link_ask(struct link *link, const struct file_id *id, uint64_t offset, size_t size);
void link_complain(struct link *link, const struct file_id *id); /* The host may have a damaged copy. */
