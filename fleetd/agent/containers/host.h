/* SPDX-License-Identifier: Apache-2.0 */
/* What the agent knows of Podman on its host (docs/design/containers.md). A part of struct agent. */
#pragma once

#include <stdbool.h>

#include "base/disk_space.h"
#include "base/name_map.h"
#include "fleetd/agent/containers/device_watch.h"

struct podman_task;
struct image_pull;
struct owned_thing;
struct tag_query;

struct agent_podman {
    const char *version;   /* Of the generator; "": there is none. Borrowed. */
    char *directory;       /* In /run, for tasks and generated units; NULL: this host runs no containers. */
    char *owned_directory; /* On disk (owned.h). */
    struct podman_task *tasks;
    struct image_pull *pulls;
    struct name_map seen;   /* Of struct image, by podman_image_key(). */
    struct name_map starts; /* The containers that wait for their first check, by unit (late_start.c). */
    struct owned_thing *owned;
    struct tag_query *queries;
    struct device_watch devices;
    struct podman_task *sweep; /* The present task of sweep.c; NULL: none. */
    bool sweep_removes;        /* Otherwise it lists the images. */
    struct disk_space disk;    /* Of Podman's storage. It is measured only while that matters. */
    uint64_t measure_ms;       /* When it is measured next. */
    uint64_t spares_ms;        /* Before it, no pull claims spare copies. */
};
