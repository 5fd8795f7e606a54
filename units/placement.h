/* SPDX-License-Identifier: Apache-2.0 */
/* Where a template's instances go in relation to each other, what a unit prefers, which labels it has, and
 * who places it: the options Labels=, MaxPer=, SpreadBy=, GatherBy=, Prefer= and Scheduler= of [X-Fleet]
 * (fleet.unit(5)). Plain data: constraints/ decides. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"
#include "base/str.h"
#include "units/notation.h"
#include "units/xfleet.h"

#define LABELS_MAX         64   /* Labels= */
#define PLACEMENT_KEYS_MAX 8    /* Of each other option. */
#define MAX_PER_MAX        1000 /* MaxPer=KEY=N */
#define SCHEDULER_NAME_MAX 64
#define PLACEMENT_SIZE_MAX (32 * 1024) /* The bytes of all values together, with specifiers replaced. */

struct label {
    char *key, *value;
};

struct label_list {
    struct label *items;
    size_t count, capacity;
};

struct max_per {
    char *key; /* A metadata key, or "machine". */
    unsigned count;
    bool in_all; /* In the whole cluster: the key is "cluster", and the unit a job. */
};

struct placement_rules {
    struct label_list labels;
    struct max_per *limits; /* At most so many instances of the template for each value of the key. */
    size_t limit_count, limit_capacity;
    struct strlist spread_by;    /* Metadata keys: as few instances as possible for each value. */
    struct strlist gather_by;    /* Metadata keys: all instances have the same value. */
    struct label_list preferred; /* Metadata. */
    char *scheduler;             /* The external scheduler that places the unit; NULL: fleet. */
};

/* Parsers for the table in options.h. */
const char *placement_parse_label(struct requirements *r, const char *value);
const char *placement_parse_max_per(struct requirements *r, const char *value);
const char *placement_parse_spread_by(struct requirements *r, const char *value);
const char *placement_parse_gather_by(struct requirements *r, const char *value);
const char *placement_parse_prefer(struct requirements *r, const char *value);
const char *placement_parse_scheduler(struct requirements *r, const char *value);

/* The unit is a job (RunOnce=yes). Only then does MaxPer=cluster=N mean the whole cluster: other units may
 * use a metadata key of this name, and older versions know no other meaning. To be called after all options.
 */
void placement_set_job(struct placement_rules *placement);
void placement_done(struct placement_rules *placement);

/* Refuses options that contradict each other, or Global=: -EINVAL. */
int placement_check(const struct placement_rules *placement, bool global, const struct notation *notation,
                    struct err *err);

/* Whether the instances of a template are placed in relation to each other. */
bool placement_relates(const struct placement_rules *placement);

/* Whether no machine may have two instances of the template. */
bool placement_keeps_apart(const struct placement_rules *placement);

/* The value of the label, or NULL. */
const char *label_find(const struct label_list *labels, const char *key);
