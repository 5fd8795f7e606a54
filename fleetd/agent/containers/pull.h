/* SPDX-License-Identifier: Apache-2.0 */
/* Brings an image to this host. Each state is one task (task.h):
 *
 *      LOOKING --it is missing--> PULLING --> INSPECTING --> DESCRIBING --> COMPARING --> VERIFYING
 *
 * The last three find the digest of a tag. A host knows an image by each list that ever had it, and by a
 * digest of its own if it has built it. DESCRIBING asks the registry for the tag's list, COMPARING for that
 * of one digest, and VERIFYING pulls a digest with an equal list, unless the image has that name already. A
 * single image has an empty list. If PULLING fails on a nearly full disk, it is repeated after history has
 * made way, and once more after the mirrors' spare copies have. INSPECTING is left out if the image's record
 * (image_index.h) is as at an earlier inspection. */
#pragma once

#include "fleetd/agent/containers/commands.h"
#include "fleetd/agent/containers/image.h"
#include "fleetd/agent/containers/task.h"

struct image_request {
    const char *local;  /* The name under which the host may have the image; NULL: pull it in any case. */
    const char *source; /* What to pull if it is missing; NULL: fail then. */
    bool resolves;      /* 'source' has a tag, whose digest is wanted. */
    const struct podman_options *options;
    ProtobufCBinaryData registry_auth;
    void (*wake)(void *data); /* image_pull_advance() is due. */
    void *data;
};

enum pull_claim {
    PULL_CLAIM_NONE,
    PULL_CLAIM_HISTORY,
    PULL_CLAIM_SPARES,
};

/* What a pull claims after an attempt that has failed, and during which the disk had 'least_free' bytes.
 * Pure. */
enum pull_claim image_pull_next_claim(enum pull_claim latest, uint64_t least_free, bool may_take_spares);

/* Copies the request. */
struct image_pull *image_pull_new(struct agent *agent, const struct image_request *request);
void image_pull_free(struct image_pull *pull); /* Accepts NULL. */

/* *ret_text is the progress, or the reason of the failure. It belongs to the pull. */
enum prepare_result image_pull_advance(struct image_pull *pull, const char **ret_text);

/* When it is done: the image, and the digest if the request resolves. Borrowed. */
const struct image *image_pull_image(const struct image_pull *pull);
const char *image_pull_digest(const struct image_pull *pull);

/* The image that a pull has found under this local name, if its top layer is still there; otherwise NULL.
 * That spares a start the run of Podman. Borrowed. */
const struct image *image_seen(struct agent *agent, const struct podman_options *options, const char *local);

/* For sweep.h. A pull that waits for space is not busy. It goes on at a call of image_pulls_resume(), once
 * all keepers of history have had their time. */
bool image_pulls_are_busy(const struct agent *agent);
void image_pulls_note_disk(struct agent *agent); /* 'disk' of struct agent_podman is new. */
void image_pulls_resume(struct agent *agent);

/* NULL: all images. */
void image_forget_seen(struct agent *agent, const char *id);
