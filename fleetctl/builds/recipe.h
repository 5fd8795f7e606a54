/* SPDX-License-Identifier: Apache-2.0 */
/* How to build one image: a "build" of a Compose file, or a .build file, as options of the builder. */
#pragma once

#include "base/err.h"
#include "base/str.h"

/* All zero is an empty one. It owns its texts. Paths are relative to the working directory. */
struct recipe {
    char *name;                  /* For people: "web". */
    char *path;                  /* Of the .build file; NULL: it is from a Compose file. */
    char *context;               /* A directory or URL. */
    char *file;                  /* The Dockerfile; NULL: the context's own, or 'text'. */
    char *text;                  /* A Dockerfile that is in no file, or NULL. */
    char *platform;              /* "linux/arm64"; NULL: that of the unit's machines. */
    char *podman_key;            /* A key that Docker does not support, or NULL. */
    char *unset_secret;          /* A variable that the build needs, and that has no value; or NULL. */
    bool is_preview;             /* It is from a Compose file with --as. */
    struct strlist secret_files; /* These must not get into the image. */
    struct strlist options;      /* Every user of this computer can read these. */
    struct strlist environment;  /* NAME=VALUE, for the builder. */
};

void recipe_done(void *recipe);

bool recipe_is_url(const char *context);

/* Adds a build argument. -EINVAL: other users of this computer would see a password. */
int recipe_add_argument(struct recipe *recipe, const char *name, const char *value, struct err *err);

/* Checks the context, and finds its Dockerfile. Fails with -EINVAL and a text. */
int recipe_complete(struct recipe *recipe, struct err *err);
