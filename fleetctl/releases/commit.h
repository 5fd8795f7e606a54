/* SPDX-License-Identifier: Apache-2.0 */
/* The commit of a git checkout, and whether its files differ from it. The checkout may be somebody else's, so
 * no program runs that its configuration names: no hook, filter or file system monitor. */
#pragma once

#include "fleetctl/options.h"

struct commit {
    char *id; /* NULL: there is no checkout, no commit or no git. */
    enum tristate
        dirty; /* A tracked file has changed, or one of the directories has a file that git would add. */
};

/* A file among the paths stands for its directory. There is no commit unless all are in one checkout. */
struct commit commit_read(const struct strlist *paths);
void commit_done(struct commit *commit);
