/* SPDX-License-Identifier: Apache-2.0 */
/* fleet pulls an image apart from "podman run", so the pull needs those of the container's arguments that say
 * how to get the image. Pure. */
#pragma once

#include "base/str.h"
#include "units/file.h"

/* Appends the words of PodmanArgs= that "podman pull" takes, too, each flag with its value as one word. */
void quadlet_pull_arguments(const struct unit_file *file, struct strlist *ret);
