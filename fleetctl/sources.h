/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the source of a command's units by its arguments. Nothing else asks which one it is. */
#pragma once

#include "fleetctl/changes/apply_source.h"

enum source_use {
    SOURCE_CHECK,   /* The command also works if no cluster responds. */
    SOURCE_COMPARE, /* It reads from the cluster. */
    SOURCE_APPLY,   /* It changes the cluster. */
};

/* The caller owns the result. */
struct apply_source *sources_open(struct ctl *ctl, const struct strlist *args, enum source_use use);
