/* SPDX-License-Identifier: Apache-2.0 */
/* The files of a template of which systemd makes instances (fleetd/agent/files/templates.h). The agent does
 * not know which revision such an instance runs. So the trees of old revisions stay until no instance
 * runs, and the template's file on the host names them for the next fleetd. */
#pragma once

#include <stddef.h>

#include "fleetd/agent/trees/trees.h"

struct template_trees {
    void (*wake)(void *data); /* Set by the owner, as for trees_request(). */
    void *data;
    struct strlist hashes;          /* The oldest first. */
    struct tree_request **requests; /* One for each hash. */
};

/* Keeps the tree of a stored text, and returns the text to write. The caller owns it. 'trees' may be NULL. */
char *template_trees_render(struct template_trees *kept, struct trees *trees, const char *text, size_t size,
                            size_t *ret_size);

/* Whether there are trees that only a running instance can need. */
bool template_trees_has_old(const struct template_trees *kept);
/* Releases those, and returns the written text without them. The caller owns it. */
char *template_trees_drop_old(struct template_trees *kept, const char *written, size_t size,
                              size_t *ret_size);

/* The size of the lines that template_trees_render() has put before the text. */
size_t template_trees_header_size(const char *text, size_t size);

/* Keeps the trees that a written text names. */
void template_trees_adopt(struct template_trees *kept, struct trees *trees, const char *text, size_t size);

/* Whether this tree is kept, and ready. */
bool template_trees_has(const struct template_trees *kept, const char *hash);

void template_trees_done(struct template_trees *kept);
