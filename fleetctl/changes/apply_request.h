/* SPDX-License-Identifier: Apache-2.0 */
/* The request of "apply", from the arguments to the response, in the stages read, build, compare and send
 * (docs/design/compose.md). "apply --dry-run", "diff", "verify" and "plan" send the same one as a dry run, so
 * all of them read, warn and refuse alike. */
#pragma once

#include "fleetctl/changes/apply_files.h"
#include "fleetctl/changes/apply_source.h"
#include "fleetctl/changes/change.h"
#include "fleetctl/ctl.h"

#define APPLY_LEVEL_UNKNOWN (-1)

struct apply_request {
    struct apply_source *source;
    struct apply_files files;
    struct strlist repositories; /* For each directory: checkout_marks(). */
    json_t *units;
    json_t *warned; /* The cluster's warnings that were printed, as keys. */
    bool is_whole;  /* The units fit into one HTTP request. */
    /* Set by the caller: apply_request_send() fails if the request would take units from other applications,
     * or if a container lacks a service network. Otherwise both are warnings. */
    bool is_strict;
    bool allows_first_image; /* Set by the caller: FirstImage= may get used data. */
    bool may_take_units; /* Set by the source: the user has allowed that, even if the request is strict. */
    const char
        *if_refused; /* Set by the source: a line for the case that the leader refuses; or NULL. Static. */
    struct change_request change; /* Its members are owned here. */
};

/* Reads the options, and the files of the source, which it takes over. Starts no program. Prints all errors.
 * Returns an enum ctl_exit. */
int apply_request_read(struct apply_request *request, struct apply_source *source,
                       const struct strlist *args);

/* For the source: reads these unit files and directories. Returns an enum ctl_exit. */
int apply_request_read_files(struct apply_request *request, const struct strlist *paths);

/* Builds the images, and completes the units. Prints all errors and warnings. Returns an enum ctl_exit. */
int apply_request_build(struct apply_request *request, enum builds_mode mode);

/* Reads and builds, for a command that builds as "apply" does. */
int apply_request_load(struct apply_request *request, struct apply_source *source,
                       const struct strlist *args);

void apply_request_done(struct apply_request *request);

/* Compares the units with those of a cluster at this feature level, or at the newest one, and makes the
 * request. Fails with a text if it cannot be sent; the files are complete even then. */
int apply_request_compare(struct apply_request *request, struct ctl *ctl, json_int_t level, struct err *err);

/* Reads the cluster's feature level; 0 if fleetd is too old to tell. Fails like ctl_read(). */
int apply_request_read_level(struct ctl *ctl, json_int_t *ret, struct err *err);

/* Fails if the request would be refused even with all programs of RequiresProgram=. Otherwise --dry-run only
 * warns of missing ones. */
int apply_request_check_for_install(struct apply_request *request, struct ctl *ctl, struct err *err);

/* A copy of the units for a dry run or a plan. The caller owns it. */
json_t *apply_request_trial_units(const struct apply_request *request);

/* Sends the request, sets change.replies, and prints the cluster's warnings. Fails like change_send(). */
int apply_request_send(struct apply_request *request, struct ctl *ctl, bool dry_run, struct err *err);

/* Prints the cluster's warnings in the array 'replies', each only once. */
void apply_request_print_warnings(struct apply_request *request, const json_t *replies);

/* Prints that the unit of a dry run's response would be restarted, run again or destroyed, if it would. */
void apply_request_print_effect(const json_t *unit);

/* Prints an error if the unit of a dry run's response would find no machine. Returns whether it did. */
bool apply_request_print_unplaced(const struct apply_request *request, const json_t *unit);

/* For "diff" and "verify", whose exit status is about the files: compares the units, and sends them as
 * a dry run if the cluster can take it. A failure is a warning. */
void apply_request_preview(struct apply_request *request, struct ctl *ctl, json_int_t level);
