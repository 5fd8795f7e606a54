/* SPDX-License-Identifier: Apache-2.0 */
/* Runs this computer's Docker or Podman. Their output goes to standard error. */
#pragma once

#include <jansson.h>

#include "fleetctl/builds/recipe.h"
#include "fleetctl/files/image_files.h"

/* An image in the builder's storage. All zero is the initial state. */
struct build {
    const char *program;
    char *repository;        /* Of the tags that fleet gives the recipe's images. */
    char *tag;               /* "REPOSITORY:TIME-PID" */
    char id[FILE_HASH_SIZE]; /* The builder's. After builder_save(), the hash of the image's configuration. */
    /* Of the layers and of the settings for containers. Unlike the ID, it ignores the time and the provenance
     * of the build. */
    char fingerprint[IMAGE_FINGERPRINT_SIZE + 1];
    json_t *settings;         /* For containers: "Env", "Labels" and so on. */
    struct image_files saved; /* Empty before builder_save(). */
    bool is_first;            /* After builder_prune(): the builder has no other image of the recipe. */
};

void build_done(void *build);

/* Chooses the program by $FLEETCTL_BUILDER, or else among those that are installed. */
int builder_choose(struct build *build, const struct recipe *recipe, struct err *err);
bool builder_is_podman(const struct build *build);

struct build_options {
    const char *platform; /* The result is checked. */
    bool pulls;           /* Base images are pulled again. */
    bool is_copy;         /* For "apply --as". Such images do not displace those of the original. */
};

int builder_build(struct build *build, const struct recipe *recipe, const struct build_options *options,
                  struct err *err);

/* 'held' is as for archive_read(). */
int builder_save(struct build *build, const struct manifest *held, struct err *err);

/* Removes fleet's tags from the recipe's older images, but not from one whose ID is in the text 'in_use'. The
 * builder deletes an image with its last tag. */
void builder_prune(struct build *build, const char *in_use);
