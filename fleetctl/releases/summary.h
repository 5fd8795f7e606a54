/* SPDX-License-Identifier: Apache-2.0 */
/* The last lines of "apply", "release" and "rollback" about an application. They are for people, and go to
 * stderr. A line is left out if its request fails, so nothing here changes the exit status. */
#pragma once

#include "fleetctl/ctl.h"

#define SUMMARIES_MAX 8u /* Applications of one command. */

struct release_summary {
    char *application, *name; /* Its ID, and its name. */
    json_int_t number;        /* Of the command's release; 0: it has made none. */
};

/* All zero is an empty list. */
struct release_summaries {
    struct release_summary items[SUMMARIES_MAX];
    size_t count;
};

/* Adds the application, unless it is there, or the list is full. An older leader tells no ID: "". */
void summaries_add(struct release_summaries *summaries, const char *application, const char *name,
                   json_int_t number);
void summaries_done(struct release_summaries *summaries);

/* After a success: the release, and whether the application survives the loss of any one host. */
void summary_print_success(struct ctl *ctl, const struct release_summary *summary);

/* After a failure: what has become of the release, and what each URL serves now. Prints nothing unless the
 * release has failed or is paused. 'rolled_back' has the units that the leader has rolled back, as keys. */
void summary_print_failure(struct ctl *ctl, const struct release_summary *summary, const json_t *rolled_back);

/* ctl_api_expect() for summary_print_success() of each. */
void summaries_expect_success(struct ctl *ctl, const struct release_summaries *summaries);
