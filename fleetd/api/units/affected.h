/* SPDX-License-Identifier: Apache-2.0 */
/* Which units may stop working if others are changed or restarted. A template stands for its replicas. Pure.
 */
#pragma once

#include "base/name_set.h"
#include "raftstore/registry/registry.h"

/* Adds the units of the applications of 'units'. fleet cannot see how these use each other. */
void affected_add_applications(const struct registry *registry, const struct name_set *units,
                               struct name_set *to);

/* Adds 'changed', the units that depend on them, also through others, and the applications of all these. A
 * changed unit need not exist. */
void affected_add(const struct registry *registry, const struct name_set *changed, struct name_set *to);
