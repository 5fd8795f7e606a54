/* SPDX-License-Identifier: Apache-2.0 */
/* The units of a pod that one request has changed go back together (docs/design/containers.md). */
#pragma once

#include "raftstore/registry/registry.h"

/* 'unit' has a rollout. If it is a pod or one of its containers, appends the names of the pod's other units
 * that got their newest revision with it, and have an earlier one that was healthy. */
void rollout_find_pod_units(const struct registry *registry, const struct registry_unit *unit,
                            struct strlist *ret);
