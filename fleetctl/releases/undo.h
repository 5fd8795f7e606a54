/* SPDX-License-Identifier: Apache-2.0 */
/* The rollback of one application (POST /rollbacks). The leader chooses what goes back. The functions that
 * return an int print their errors, and return an enum ctl_exit. */
#pragma once

#include "fleetctl/ctl.h"

struct undo {
    const char *arg;           /* As the user has named the application. */
    const json_t *application; /* Of ctl->applications. */
    json_t *releases;
    json_t *response;  /* That of the dry run, until the rollback is sent. */
    bool is_confirmed; /* A person has agreed to discard writes. */
    bool is_sent;
};

void undo_done(struct undo *undo);

/* Makes a dry run, which changes nothing. */
int undo_plan(struct undo *undo, struct ctl *ctl);

/* Whether a unit goes back. Otherwise there is nothing to send. */
bool undo_has_work(const struct undo *undo);

/* Whether it aborts an update in one stop, or returns to a restore point. Then 'response' stays the plan. */
bool undo_has_point(const struct undo *undo);

/* If the plan discards writes: says which, and asks a person. */
int undo_confirm(struct undo *undo, struct ctl *ctl);

/* Carries the plan out, unless another release has come meanwhile. */
int undo_send(struct undo *undo, struct ctl *ctl);

/* Says what goes back or would go back, and what stays. */
void undo_print(const struct undo *undo, struct ctl *ctl);
