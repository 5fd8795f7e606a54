/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's side of PURPOSE_FILE_STORE: gives the hosts' reports to the catalog, and sends its orders. */
#pragma once

#include "fleetd/filestore/catalog/catalog.h"
#include "raftstore/store.h"

struct coordinator;

struct coordinator *coordinator_new(void);
void coordinator_free(struct coordinator *coordinator); /* When the loop has ended. */

/* This host leads from now on. Both are borrowed until coordinator_yield(). */
void coordinator_lead(struct coordinator *coordinator, struct store *store, struct catalog *catalog);
void coordinator_yield(struct coordinator *coordinator); /* Ends all connections, and resets the catalog. */

void coordinator_turn(struct coordinator *coordinator); /* Once in each turn of the loop. */
void coordinator_tick(struct coordinator *coordinator); /* Once a second. */

/* For port_callbacks.on_accept. */
int coordinator_accept(struct coordinator *coordinator, struct conn *conn, const Fleet__Hello *hello,
                       const struct conn_callbacks **ret, void **ret_data, struct err *err);
