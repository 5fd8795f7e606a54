/* SPDX-License-Identifier: Apache-2.0 */
/* Where the units of "apply", "diff", "verify" and "plan" come from: unit files and their directories, or a
 * Compose file (docs/design/compose.md). A source gives the units, and knows where each was written, and how
 * its user spells an option. The stages call these functions, and never ask which source they have. */
#pragma once

#include "fleetctl/changes/findings.h"
#include "fleetctl/changes/local_files.h"
#include "fleetctl/ctl.h"
#include "units/notation.h"

struct apply_request;
struct apply_source;

struct apply_source_type {
    const struct notation *notation; /* NULL: that of unit files. */
    /* No script of an earlier version uses it. So a script is refused like a person, each change gets a dry
     * run first, and its URLs must serve. */
    bool is_strict;

    /* ---- places ---- */

    /* Where the file or directory at 'path', which the source has had read, was written. With 'unit', that is
     * the unit's file, and 'line' is as in its options, or 0. The caller owns the text. */
    char *(*locate)(struct apply_source *source, const char *path, const struct local_file *unit,
                    unsigned line);

    /* What the user calls the unit, for the middle of a sentence. Borrowed. */
    const char *(*title)(struct apply_source *source, const struct local_file *unit);

    /* The place for a text that knows a unit only by its name in the cluster, as those of the leader do. The
     * arguments are as in struct finding. Borrowed. NULL: that name is the best place. */
    const char *(*cite)(struct apply_source *source, const char *unit, const char *option, const char *value);

    /* Why the request destroys a stored unit: "its file is ...". Borrowed. */
    const char *(*why_pruned)(struct apply_source *source, const char *unit);

    /* ---- stages ---- */

    /* Reads: ends with apply_request_read_files(). Prints all errors, and returns an enum ctl_exit. */
    int (*read)(struct apply_source *source, struct apply_request *request, const struct strlist *args);

    /* Compares the built units with those of a cluster at this feature level, and may replace some. Reports
     * its findings. Fails with a text if the request must not be sent. */
    int (*compare)(struct apply_source *source, struct apply_request *request, json_int_t level,
                   struct err *err);

    /* Compares, last: adds to the request, which now has its units. */
    void (*complete)(struct apply_source *source, struct apply_request *request);

    /* Sends: a copy of the request's units that a dry run can accept. The caller owns it. */
    json_t *(*trial_units)(struct apply_source *source, const json_t *units);

    /* Sends: looks at the replies to the dry run, and reports its findings. Fails with a text if the request
     * must not be sent. 'is_dry_run': no change follows. May be NULL. */
    int (*check_trial)(struct apply_source *source, const json_t *trial, bool is_dry_run, struct err *err);

    /* Sends: stores what the units need, right before them. 'trial' has the replies to their dry run. */
    int (*store)(struct apply_source *source, struct apply_request *request, const json_t *trial,
                 struct err *err);

    /* Instead of that, in a dry run: prints what it would store. Returns whether there is any. */
    bool (*print_plan)(struct apply_source *source);

    /* Waits, last: the change has succeeded. */
    void (*tidy)(struct apply_source *source);

    void (*free)(struct apply_source *source);
};

/* A type may have it as a member of its own state. */
struct apply_source {
    const struct apply_source_type *type;
    struct ctl *ctl;
    bool wants_new_notes; /* Set by the caller: notes that an earlier change had are left out. */
    bool is_refused;      /* It has reported an error that the user has not overruled. */
    bool is_incomplete;   /* A request of its comparison has failed. */
    json_t *notes;        /* The member "notes" of the JSON output; NULL: the source has none. */
};

void apply_source_free(struct apply_source *source);

const char *apply_source_title(struct apply_source *source, const struct local_file *unit);

/* The place of a unit's name: that name, unless the source knows a better one. Borrowed. */
const char *apply_source_cite(struct apply_source *source, const char *unit);

/* Prints each finding behind its place. An error that the user's options overrule is a warning without its
 * remedy. */
void apply_source_report(struct apply_source *source, const struct findings *findings);

/* Asks a person once for all questions among the findings, unless --force or an error has settled them. Only
 * "yes" lets the command go on. */
void apply_source_ask(struct apply_source *source, const struct findings *findings);

/* Prints a warning about a unit. The format may have the marks of units/notation.h. */
void apply_source_warn(struct apply_source *source, const struct local_file *unit, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Prints warnings about the unit's lines. 'path' is for locate(). The object 'said' remembers what was
 * printed, so that a drop-in of many units is reported once. */
void apply_source_print_warnings(struct apply_source *source, const char *path, const struct local_file *unit,
                                 const struct unit_warnings *warnings, json_t *said);

/* Does that for the options that most likely do not mean what their author wants (units/warnings.h). 'name'
 * is the unit's. */
void apply_source_warn_of_slips(struct apply_source *source, const char *path, const struct local_file *unit,
                                const char *name, json_t *said);

/* If the error is the leader's refusal of one unit, puts the place of that unit before it. Returns 'r'. */
int apply_source_place_refusal(struct apply_source *source, int r, struct err *err);
