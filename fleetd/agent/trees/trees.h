/* SPDX-License-Identifier: Apache-2.0 */
/* Brings the files of a manifest to this host. A tree is the directory that has them; all units with the same
 * manifest share it (docs/design/files.md).
 *
 *     ask the leader --> fetch the large files that the host lacks --> build in a thread --> ready
 *
 * A tree is worked on while it has a request. After an error, or while the cluster lacks a file, the work is
 * repeated after a pause. No callback is called inside a function of this header that takes a request. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <uv.h>

#include "base/str.h"
#include "protocol/fleet.pb-c.h"

struct trees;
struct tree_request;

/* Where the bytes come from. */
struct trees_source {
    /* Sends a FilesRequest. trees_receive() gets the reply. False: there is no session. */
    bool (*ask)(const char *manifest_hash, void *data);
    /* Writes a large file to 'fd', verified and synced, and then calls 'done' from the loop. -ENOENT: the
     * cluster lacks the file; -EAGAIN: no host sends it at the moment. Returns a handle for cancel(), after
     * which nothing is called. */
    void *(*fetch)(const char *hash, uint64_t size, int fd, void (*progress)(const char *text, void *data),
                   void (*done)(int r, const char *why, void *data), void *done_data, void *data);
    void (*cancel)(void *handle, void *data);
};

enum tree_status {
    TREE_READY,
    TREE_WAITING,
    TREE_LACKING, /* It waits for a file that a user must upload again. */
    TREE_FAILED,
};

/* 'source' must outlive the result. */
struct trees *trees_new(uv_loop_t *loop, const char *directory, const struct trees_source *source,
                        void *data);

/* All requests must have been released. 'done' is called from the loop. */
void trees_close(struct trees *trees, void (*done)(void *data), void *data);

/* Where the tree is, or will be. The caller owns the path. */
char *trees_path(const struct trees *trees, const char *hash);

/* Keeps the tree on this host. 'wake' is called when its status or the text of that has changed, and must not
 * release a request. */
struct tree_request *trees_request(struct trees *trees, const char *hash, void (*wake)(void *data),
                                   void *data);
void tree_request_release(struct tree_request *request);

/* Before a start: if the tree may have changed, it waits until it has the bytes of its manifest again. */
void tree_request_verify(struct tree_request *request);

/* Whether a verified tree has large files, which it shares with other trees. */
bool trees_has_large(const struct trees *trees, const char *hash);

/* *ret_text says what the tree waits for, or why it has failed. It is borrowed until the loop runs again. */
enum tree_status tree_request_status(const struct tree_request *request, const char **ret_text);

/* Deletes the trees that have no request and are not in 'used', which is sorted. The others are checked
 * every few seconds, and restored if they vanish: a mount may hide them, or a user may delete them. */
void trees_collect(struct trees *trees, const struct strlist *used);

/* Verifies and repairs a tree that is in use. Returns whether it has vanished. */
bool trees_restore(struct trees *trees, const char *hash);

void trees_receive(struct trees *trees, const Fleet__FilesReply *reply);

/* A new session has opened. The previous leader will not reply any more. */
void trees_session_opened(struct trees *trees);
