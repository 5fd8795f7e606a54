/* SPDX-License-Identifier: Apache-2.0 */
/* A server for tests of the store: a cluster port on loopback and a store, on a given loop. Command number N
 * creates the unit "uN.service", which must not exist yet, with the request id N. So a command that is
 * applied twice is noticed. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <uv.h>

#include "protocol/limits.h"
#include "raftstore/store.h"
#include "tests/unit/support/remove-directory.h"

#define NODE_ELECTION_MS 500u
#define NODE_TEXT_SMALL  64u

struct node {
    uv_loop_t *loop;
    uint64_t id;
    char directory[160];
    char address[ADDRESS_MAX + 1]; /* Empty: node_listen() chooses one and keeps it. */
    bool bootstrap, has_log;
    uint8_t cluster; /* The first byte of the cluster id. */
    uint8_t boot;    /* The first byte of the boot id. */
    const struct store_move *moves;
    size_t move_count;
    uint64_t snapshot_log_bytes;
    unsigned election_ms; /* 0: NODE_ELECTION_MS. */
    struct port *port;
    struct store *store;
    /* Recorded from the store's callbacks. */
    bool leads;
    unsigned leads_count, changes, early_changes;
    bool opening;
    void (*on_event)(struct node *node); /* The role or the leadership has changed. May be NULL. */
    void (*on_fatal)(struct node *node, const char *why);
};

void node_listen(struct node *node);
int node_open(struct node *node, struct err *err);
/* Closes only the store; the port stays. */
void node_close(struct node *node, void (*done)(void *data), void *data);

void node_propose(struct node *node, unsigned number, size_t text_size, store_done *done, void *data);

/* The whole registry, for comparisons. The caller frees *ret. */
void node_registry(const struct node *node, uint8_t **ret, size_t *ret_size);
uint64_t node_registry_hash(const struct node *node);

/* The server's state in Raft and the guard's rules that were applied, in one line, for the message of a
 * failed test. The caller frees it. */
char *node_describe(const struct node *node);

/* Finds a file in the node's raft directory whose name begins with 'prefix'. Returns its path, which the
 * caller frees, or NULL. */
char *node_find_file(const struct node *node, const char *prefix);
void node_wipe(const struct node *node);

/* Makes a directory on a real disk. */
void make_test_directory(char *path, size_t size);
/* A text with the names, contents, modes and times of all files in a directory, for comparisons. The caller
 * frees it. */
char *directory_sum(const char *path);
