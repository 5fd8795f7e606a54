/* SPDX-License-Identifier: Apache-2.0 */
/* The body of POST /plan: the scenario, and the losses that are tried in addition to it, one at a time. */
#pragma once

#include "fleetd/api/units/batch.h"
#include "fleetd/scheduler/scenarios/scenario.h"

struct plan_loss {
    char *name;              /* A host name, or "KEY=VALUE". */
    struct strlist machines; /* Ids. */
};

struct plan_question {
    json_t *body;
    struct batch *batch; /* NULL: no unit changes. */

    /* Set by plan_question_resolve(). */
    struct forecast units;
    struct scenario scenario;
    struct plan_loss *losses; /* By name. */
    size_t loss_count, loss_capacity;
    bool by_key; /* Each loss is a value of a metadata key. */
};

/* Both fail with a negative errno and a text. Call plan_question_done() in any case. */
int plan_question_read(struct plan_question *question, const Fleet__ApiRequest *message, struct err *err);
/* Finds the machines (-ENOENT: there are none), and checks the units as POST /units does. */
int plan_question_resolve(struct plan_question *question, const struct api_request *request, struct err *err);
void plan_question_done(struct plan_question *question);
