/* SPDX-License-Identifier: Apache-2.0 */
/* Follows an update in one stop, or a return, to its end (GET /restore-points), and reports the outcome. It
 * has no time limit but --deadline: the leader limits each phase. */
#pragma once

#include <jansson.h>

#include "fleetctl/wait/rollout.h"

/* What the command has asked for. */
enum point_aim { POINT_AIM_RELEASE, POINT_AIM_RETURN };

struct point_followers {
    enum point_aim aim;
    json_t *points;        /* An array of objects with "id" and "applicationName"; NULL: there is none. */
    struct strlist missed; /* The units whose new revisions do not run, so that nothing waits for them. */
};

void point_followers_done(struct point_followers *followers);

/* Adds the member "restorePoint" of a response or of its item, if it has a new one. */
void point_followers_add(struct point_followers *followers, const json_t *reply);

/* Returns an enum ctl_exit. With --no-block, it only says that the cluster goes on. 'rollouts' gets the
 * advice for the end of the command, and the units that have been rolled back. */
int point_followers_wait(struct point_followers *followers, struct rollout_follower *rollouts);
