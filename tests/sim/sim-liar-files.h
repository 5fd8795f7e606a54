/* SPDX-License-Identifier: Apache-2.0 */
/* The liar's messages of PURPOSE_FILE_STORE and PURPOSE_FILE_TRANSFER. */
#pragma once

#include "fleetd/filestore/catalog/file_id.h"
#include "net/cluster_port.h"

struct sim_file {
    struct file_id id;
    char hash[FILE_HASH_SIZE];
    char *bytes;
};

void liar_files_begin(void);
/* In such a run, the liar stays a source of each file, and spoils each download. */
bool liar_files_spoils(void);
/* The liar claims this file from now on. It is borrowed until the end of the run. */
void liar_files_learn(const struct sim_file *file);
void liar_files_act(struct port *port); /* In each of the liar's ticks. */
/* For conn_callbacks.on_message of a host that has dialled the liar for a file. */
void liar_files_serve(struct conn *conn, const uint8_t *bytes, size_t size, void *data);
