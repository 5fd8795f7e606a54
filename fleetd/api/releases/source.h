/* SPDX-License-Identifier: Apache-2.0 */
/* The member "source" of a request: what a client states about its command, for the record of releases. */
#pragma once

#include <jansson.h>

#include "raftstore/registry/registry.h"

/* Initialises the note, and reads the member of 'body' into it. The texts are cut, and borrowed from 'body'.
 * Returns whether the body has that member, or -EINVAL. */
int api_source_read(const json_t *body, Fleet__ReleaseNote *ret, struct err *err);

/* The note for a command: NULL below the feature level of the record. */
Fleet__ReleaseNote *api_source_for_command(const struct registry *registry, Fleet__ReleaseNote *note);
