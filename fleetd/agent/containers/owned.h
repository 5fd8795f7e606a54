/* SPDX-License-Identifier: Apache-2.0 */
/* The images that fleet has pulled to this host, and the Podman secrets and the networks of restricted units
 * that it has made. Nothing else is ever removed (sweep.h). The list is on disk, so it outlives fleetd and a
 * reboot: each thing has a file with the name of its token, such as "image=ID" or "secret=NAME". An image's
 * file has its tags and digests, or the hashes of the unit files that have used it. */
#pragma once

#include "fleetd/agent/containers/image.h"
#include "fleetd/agent/state.h"

#define OWNED_IMAGE   "image="
#define OWNED_SECRET  "secret="
#define OWNED_NETWORK "network="
#define KEPT_DIGEST   "digest=" /* The token of an image that a rollback would need. */
#define OLD_DIGEST    "old="    /* The same for history, which yields on a low disk. */

/* An unused image stays this long, because a unit that has just left may come back. A new image stays this
 * long even on a low disk, because a release pulls it before any unit has it. */
#define OWNED_IMAGE_DELAY_MS 30000u

enum owned_use { OWNED_UNUSED, OWNED_HISTORY, OWNED_NEEDED };

struct owned_thing {
    char *token;
    struct strlist names;    /* Of an image: its tags from fleet's pulls, its digests, and its unit files. */
    uint64_t due_ms;         /* When to remove it; 0: it is in use. */
    bool is_history;         /* Only old revisions use it. */
    uint64_t pulled_wall_ms; /* Of an image. */
    uint64_t spared_ms;      /* Its removal has failed, so it does not yield before this time. */
    bool is_leaving;         /* The present task of sweep.c removes it. */
    struct owned_thing *prev, *next;
};

void owned_load(struct agent *agent);
void owned_done(struct agent *agent);

/* Call it before the secret is made. */
int owned_add_secret(struct agent *agent, const char *name, struct err *err);

/* The same for a network. -EAGAIN, without a text: it is being removed. */
int owned_add_network(struct agent *agent, const char *name, struct err *err);

/* After a pull. 'listing' is from before it. An image that the host already had is not fleet's. */
void owned_note_pull(struct agent *agent, const struct image *image, const char *listing);

/* The unit file with this hash has used the image, which has no digest that the leader knows. 'source' has no
 * specifiers left. The second function returns the image's id, or NULL. */
void owned_note_revision(struct agent *agent, const char *id, const char *hash, const char *source);
const char *owned_image_of_revision(const struct agent *agent, const char *hash, const char *source);

void owned_forget(struct agent *agent, struct owned_thing *thing);

/* 'used' has the tokens of the step. */
enum owned_use owned_use_of(const struct owned_thing *thing, const struct strlist *used);

/* The image that a low disk loses next: an unused one, or else the oldest one of history. NULL: there is
 * none. 'now_ms' is the loop's time. */
struct owned_thing *owned_first_to_yield(const struct agent *agent, uint64_t now_ms, uint64_t now_wall_ms);
