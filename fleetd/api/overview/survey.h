/* SPDX-License-Identifier: Apache-2.0 */
/* A survey has the condition of every unit, grouped by template. All readers of /overview share one. It is
 * made in slices, between which the cluster may change, so it refers to units and machines by name. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include <uthash.h>

#include "base/name_map.h"
#include "fleetd/api/applications/summary.h"
#include "fleetd/scheduler/problems/conditions.h"
#include "fleetd/scheduler/scheduler.h"

#define SURVEY_SLICE 2000u /* Instances in one turn of the event loop. */

/* A unit, or a global unit on one machine. */
struct survey_instance {
    char *name;
    char machine_id[MACHINE_ID_SIZE]; /* "": none. */
    enum condition condition;
    char *reason;              /* NULL: none. */
    bool is_wanted, is_active; /* As in the metrics (fleetd/api/monitoring/instances.h). */
    unsigned restarts;
};

/* A template with its instances, or another unit. */
struct survey_row {
    char *name;
    enum condition condition; /* Of the template itself, whose rollout may be stuck. */
    char *reason;
    struct survey_instance *instances;
    size_t count, capacity;
    UT_hash_handle hh;
};

struct unit_survey {
    struct name_map machines;     /* Machine id -> the number of its instances, for each condition. */
    struct name_map applications; /* ID -> struct application_summary. */
    struct survey_row *rows;      /* A hash by name, in the order of the units' names. */
    char *next; /* The unit with which the next slice begins; NULL: the survey is complete. */
};

struct unit_survey *unit_survey_new(void);
void unit_survey_free(struct unit_survey *survey);

/* Surveys the next slice. Returns whether the survey is complete. */
bool unit_survey_step(struct unit_survey *survey, const struct registry *registry,
                      const struct scheduler *scheduler);

/* A complete survey of one application's units. */
struct unit_survey *unit_survey_application(const struct registry *registry,
                                            const struct scheduler *scheduler, const char *id);

/* The number of instances on the machine, for each condition. */
const size_t *unit_survey_counts_on(const struct unit_survey *survey, const char *machine_id);

const char *condition_to_string(enum condition condition);
int condition_from_string(const char *word); /* -1: there is none. */
