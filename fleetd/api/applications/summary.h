/* SPDX-License-Identifier: Apache-2.0 */
/* The state of an application, summed up from the conditions of its units. */
#pragma once

#include "fleetd/api/request.h"
#include "fleetd/scheduler/problems/conditions.h"

/* The worst last. */
enum application_state {
    APPLICATION_STOPPED,
    APPLICATION_FINISHED, /* Nothing runs, and it has only jobs. */
    APPLICATION_RUNNING,
    APPLICATION_CHANGING,
    APPLICATION_UNKNOWN,
    APPLICATION_DEGRADED,
    APPLICATION_STATE_COUNT,
};

/* All zero is an empty one. */
struct application_summary {
    enum application_state state;
    char *reason; /* NULL: the state needs none. */
    char *addon;  /* The AddOn= of one of its units, or NULL. */
    size_t counts[CONDITION_COUNT], wanted, active;
    struct strlist idle; /* The units that are not started, without commands that end. */
};

void application_summary_done(void *data);

/* Adds an instance, or a template's own condition. 'reason' may be NULL. */
void application_summary_add(struct application_summary *summary, const struct registry_unit *unit,
                             enum condition condition, const char *reason);

/* To be called once, after all units were added. */
void application_summary_finish(struct application_summary *summary, const struct registry *registry,
                                const char *id);

/* 'directory' is that of the application. The caller owns the result. */
json_t *application_summary_json(const struct api_request *request, const char *id, const char *directory,
                                 const struct application_summary *summary);

/* Takes out of that result what a releaser must not know. */
void application_summary_hide_reason(const struct api_request *request, json_t *application);
