/* SPDX-License-Identifier: Apache-2.0 */
/* Which replicas go when a template gets fewer: those with the highest numbers. With SpreadBy=, from feature
 * level 5 on, first those without a machine, and then each time one of the value of the first key that has
 * the most replicas. */
#pragma once

#include "raftstore/registry/registry.h"

/* Fills 'numbers' with the numbers of 'count' replicas. */
void registry_find_surplus(const struct registry *registry, const struct registry_unit *template,
                           size_t count, uint32_t *numbers);
