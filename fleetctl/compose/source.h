/* SPDX-License-Identifier: Apache-2.0 */
/* A Compose file as the source of "apply", "diff", "verify" and "plan" (docs/design/compose.md). The
 * converter writes a temporary directory, which is then read and built like any other. */
#pragma once

#include "fleetctl/changes/apply_source.h"
#include "fleetctl/compose/cluster.h"

bool compose_is_named(const struct strlist *args);

/* 'cluster' is static; NULL: none is asked. The caller frees the result with apply_source_free(). */
struct apply_source *compose_source_new(struct ctl *ctl, const struct compose_cluster *cluster,
                                        bool may_pull);
