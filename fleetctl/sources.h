/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the source of a command's units by its arguments. Nothing else asks which one it is. */
#pragma once

#include "fleetctl/changes/apply_source.h"

/* 'needs_cluster' is false for a command that also works if none responds. The caller owns the result. */
struct apply_source *sources_open(struct ctl *ctl, const struct strlist *args, bool needs_cluster);
