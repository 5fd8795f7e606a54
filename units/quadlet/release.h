/* SPDX-License-Identifier: Apache-2.0 */
/* ReleasedBy=, and the release of a container: the digest of another tag of the repository in its Image=
 * (docs/design/releases.md). The stored unit file has the release as lines of QUADLET_SECTION, so a release
 * is an ordinary revision. Pure. */
#pragma once

#include "base/err.h"
#include "units/file.h"

struct quadlet;
struct requirements;

/* The parser for the table in options.h. */
const char *release_parse_clients(struct requirements *r, const char *value);

/* Refuses ReleasedBy= where there is no tag to resolve, and a release with an invalid tag: -EINVAL. */
int release_check(const struct requirements *r, struct err *err);

/* Whether the container has AutoUpdate=registry, or Podman's label for it. An operator may release a marked
 * container without ReleasedBy=. fleetd itself never acts on the mark. */
bool release_is_marked(const struct unit_file *file);

/* Refuses a text that cannot be the tag of an image: -EINVAL. */
int release_check_tag(const char *tag, struct err *err);

/* These two are for a container with a tag. The caller owns the result. */
/* 'tag'; if that is "", the tag of the last release; without one, the tag in Image=. */
char *release_tag(const struct quadlet *quadlet, const char *tag);
/* The image with that tag: the name that machines resolve. */
char *release_image(const struct quadlet *quadlet, const char *tag);

/* Replaces the file's digest and release. 'tag' and 'user' may be "". */
void release_set(struct unit_file *file, const char *digest, const char *tag, const char *user);
