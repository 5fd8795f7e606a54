/* SPDX-License-Identifier: Apache-2.0 */
/* The drop-ins that a host has for a unit of the cluster, without fleet's own. systemd names them only for a
 * unit that it has loaded, and only as they were then. So its search path is searched, too, by the rules of
 * systemd.unit(5). The result is what systemd reads when it loads the unit's next revision. */
#pragma once

#include "base/err.h"
#include "base/str.h"
#include "units/file.h"

struct host_dropins {
    struct unit_file *options; /* In the order in which systemd applies them. */
    struct strlist general;    /* The file names of the drop-ins for all units of the type. */
};

struct dropin_search {
    const struct strlist *directories; /* systemd's search path. */
    const char *unit;
    const struct strlist *aliases; /* Those that the host's links give the unit are found, too. */
    const struct strlist *loaded;  /* systemd's DropInPaths. */
};

/* Fails if a drop-in may exist, and cannot be read. The caller ends *ret, also after a failure. */
int host_dropins_read(const struct dropin_search *search, struct host_dropins *ret, struct err *err);

static inline void host_dropins_done(struct host_dropins *dropins)
{
    unit_file_free(dropins->options);
    strlist_done(&dropins->general);
}
