/* SPDX-License-Identifier: Apache-2.0 */
/* The query that lets a machine pull an image by its tag, and name the digest. */
#pragma once

#include "raftstore/registry/registry.h"

struct image_query {
    Fleet__HostRequest message;
    struct strlist arguments;
    char *auth;
};

/* 'file' has the container's options. 'image' is borrowed. The machine replies after 'wait_ms' at the latest.
 */
void image_query_init(struct image_query *query, const struct registry *registry, const char *machine_id,
                      const char *image, const struct unit_file *file, uint64_t wait_ms);
void image_query_done(struct image_query *query);
