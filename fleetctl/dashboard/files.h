/* SPDX-License-Identifier: Apache-2.0 */
/* The files of the page. make generates their definition from fleetctl/dashboard/page/ with embed.sh. */
#pragma once

#include <stddef.h>

struct dashboard_file {
    const char *name; /* "index.html" */
    const char *content_type;
    const unsigned char *bytes;
    size_t size;
};

/* The last entry has no name. */
extern const struct dashboard_file dashboard_files[];
