/* SPDX-License-Identifier: Apache-2.0 */
/* Uploads large files to the file store, and waits until a majority of the voters has them. Shows the
 * progress on standard error. A change of leader or a restart of fleetd only interrupts it. */
#pragma once

#include "fleetctl/ctl.h"

struct store_source {
    char *path;       /* On this computer. */
    const char *name; /* For people. */
    const char *hash;
    uint64_t size;
    bool is_of_image; /* Then 'fd' has its bytes, or is -1, and the caller reports the result. */
    int fd;
    /* store_upload() sets these. */
    bool was_missing;
    uint64_t sent_bytes;
};

/* Sends only the files that the cluster lacks. No hash may come twice. A dry run only checks that the files
 * fit into the store. Fails like ctl_api_call(). */
int store_upload(struct ctl *ctl, struct store_source *sources, size_t count, bool dry_run, struct err *err);
