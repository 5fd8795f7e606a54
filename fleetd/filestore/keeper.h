/* SPDX-License-Identifier: Apache-2.0 */
/* This host's connection to the leader's catalog (PURPOSE_FILE_STORE). It reports this host's copies, and
 * carries out the leader's orders. It decides nothing, and an order holds only as long as its connection. */
#pragma once

#include "fleetd/filestore/download.h"

struct keeper;

struct keeper_callbacks {
    void (*on_open)(void *data); /* Offers can be sent now. Earlier ones get no verdict. */
    void (*on_verdict)(const struct file_id *id, bool accepted, void *data);
};

struct keeper *keeper_new(struct local_store *store, struct downloads *downloads,
                          const struct keeper_callbacks *callbacks, void *data);
void keeper_stop(struct keeper *keeper);
void keeper_free(struct keeper *keeper); /* When the loop has ended. */

/* Once in each turn of the loop: connects to the leader at this address. "": to none. */
void keeper_follow(struct keeper *keeper, struct port *port, const char *address);

/* Does nothing without a connection, because the next one begins with a list of all copies. */
void keeper_report(struct keeper *keeper, Fleet__StoreReportKind kind, const struct file_id *id);
void keeper_report_space(struct keeper *keeper);
