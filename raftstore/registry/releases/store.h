/* SPDX-License-Identifier: Apache-2.0 */
/* How the sources of this directory change the record. */
#pragma once

#include "raftstore/registry/releases/releases.h"

/* Appends a release without units, and with the next number. Copies and cuts the texts. The result is valid
 * until the next change of the application's list. */
struct registry_release *releases_append(struct registry *registry, uint64_t set, const char *user,
                                         const char *message, const Fleet__ReleaseNote *note);

/* Makes the release's snapshot record. Called after each change of the release. */
void release_seal(struct registry_release *release);

/* Forgets the oldest releases of the application, if it has too many. */
void releases_trim(struct registry *registry, const char *id);

/* The application has no unit any more. If 'heir' is not 0 and has no record, it gets this one. */
void releases_end(struct registry *registry, const char *id, uint64_t heir);

/* What 'previous' is for a release that has made this revision of a stored unit. */
unsigned release_previous(const struct registry_unit *unit, const struct registry_revision *revision);
